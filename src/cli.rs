//! The command line. A few commands, such as `serve`, are defined here and have a module each. All others are operations
//! from [`::shell::table`]: `arguments` parses them, `commands` runs them, and `printer` prints their answers.

mod adopt;
mod arguments;
mod backup_choice;
mod bench;
mod check;
mod cluster;
mod commands;
mod completion;
mod domain_check;
mod edge;
mod filter;
mod habits;
mod help;
mod import;
mod input;
mod locked;
mod man;
mod offline;
mod password;
mod printer;
mod progress;
#[cfg(test)]
mod reference;
mod restriction;
mod sendmail;
mod serve;
mod setup;
mod shell;

use std::{ffi::OsString, io, path::Path, process::ExitCode, sync::LazyLock};

use ::shell::client;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use operation_schema::words::join_sizes;
use parking_lot::Mutex;

use self::commands::{Installation, perform, watch};
use crate::{
    legacy::{self, JsonVersion},
    sources::{ConfigErrors, Overrides},
};

/// The text of `angarium version`. It includes the commit, because all builds between two releases have the same version number.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("BUILT_COMMIT"), ")");

/// A self-hosted mail server
#[derive(Parser)]
#[command(name = "angarium", version)]
#[command(mut_args = |option| option.help_heading(None))]
struct Arguments {
    #[command(flatten)]
    overrides: Overrides,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Set up a new server: write the configuration, start it, add the first account and print the DNS records
    Setup(Box<setup::FirstSetup>),
    /// Take the place of Postfix and Dovecot, or of any IMAP server, with all passwords, mail and client caches
    Adopt(Box<adopt::Adopt>),
    /// Run the server until SIGTERM or SIGINT
    Serve(serve::Serve),
    /// Check the configuration or the store
    #[command(subcommand)]
    Check(check::Check),
    /// Run several nodes as one server that survives a failure
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Keep the mail at home, and use the public address of a rented server
    #[command(subcommand)]
    Edge(edge::EdgeCommand),
    /// Run commands interactively, with history and completion
    Shell(shell::Shell),
    /// Measure how many messages a mail server can handle
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Send a message from standard input, as programs do with the sendmail of Unix
    Sendmail(sendmail::Sendmail),
    /// Print the script that completes commands in bash, zsh or fish
    Completion(completion::Completion),
    /// Print the man page; read it with: angarium man | man -l -
    Man,
    /// Print the version, and the commit from which it was built
    Version,
}

/// Runs the program with the arguments of this process.
pub fn run() -> ExitCode {
    run_with(std::env::args_os())
}

/// Runs the program with these arguments. The first argument is the name of the program.
pub fn run_with(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    // Other programs call this one through symbolic links named sendmail, mailq and newaliases.
    let name = arguments.first().map(Path::new).and_then(Path::file_name);
    let implied: &[&str] = match name.and_then(|name| name.to_str()) {
        Some("sendmail") => &["sendmail"],
        Some("mailq") => &["sendmail", "-bp"],
        Some("newaliases") => &["sendmail", "-bi"],
        _ => &[],
    };
    for (position, word) in (1..).zip(implied) {
        arguments.insert(position, word.into());
    }
    // Double a leading `--`, because clap removes the first one. Without it, sendmail would take a recipient that begins with a dash
    // for an option.
    if matches!(arguments.as_slice(), [_, command, next, ..] if command == "sendmail" && next == "--") {
        arguments.insert(2, "--".into());
    }

    let start = start_of_command(&arguments);
    let command = match legacy::translate(arguments.split_off(start)) {
        Ok(command) => command,
        Err(exit) => return ExitCode::from(exit.0),
    };
    arguments.extend(join_sizes(command.words));

    let parsed = habits::parse(arguments, start, |words| {
        let first = words.get(start).and_then(|first| first.to_str());
        program(first).try_get_matches_from(words)
    });
    let matches = parsed.unwrap_or_else(|error| error.exit());
    run_matches(&matches, command.json).unwrap_or_else(|why| match why.downcast_ref::<ConfigErrors>() {
        Some(errors) => {
            eprintln!("angarium: the configuration has errors\n{errors}");
            ExitCode::from(operation_schema::Exit::USAGE.0)
        }
        None if is_output_closed(&why) => ExitCode::FAILURE,
        None => {
            eprintln!("angarium: {why:#}");
            ExitCode::FAILURE
        }
    })
}

/// Builds the clap definition of the program. To save time, it may omit the operations that do not begin with the word `first`.
fn program(first: Option<&str>) -> clap::Command {
    help::for_program(arguments::of_program(Arguments::command(), first))
}

/// The index of the first word after the name of the program and the options of [`Overrides`].
fn start_of_command(arguments: &[OsString]) -> usize {
    let mut start = 1;
    while let Some(word) = arguments.get(start).map(|word| word.to_string_lossy()) {
        let has_value = |prefix: &&str| word.starts_with(prefix);
        if matches!(&*word, "-c" | "--config" | "--data" | "--set") {
            start += 2;
        } else if ["-c", "--config=", "--data=", "--set="].iter().any(has_value) {
            start += 1;
        } else {
            break;
        }
    }
    start.min(arguments.len())
}

/// Whether the error is a broken pipe on standard output, as after `| head`. A broken socket does not match, because socket errors are
/// wrapped in a context.
fn is_output_closed(why: &anyhow::Error) -> bool {
    let outermost = why.chain().next().and_then(|why| why.downcast_ref::<io::Error>());
    outermost.is_some_and(|why| why.kind() == io::ErrorKind::BrokenPipe)
}

/// Parses a line of the admin shell into a request.
///
/// # Errors
/// Returns the error message if the line cannot be parsed, or does not name an operation.
pub fn parse_line(line: &str) -> Result<operation_schema::protocol::Request, String> {
    // Cached, because building the clap definitions of all operations takes far longer than parsing a line.
    static SHELL: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| Mutex::new(arguments::of_shell()));

    let words = operation_schema::words::split(line).map_err(|why| why.message)?;
    let matches = habits::parse(join_sizes(words), 0, |words| {
        SHELL.lock().try_get_matches_from_mut(words)
    });
    let matches = matches.map_err(|why| why.to_string())?;
    let (invocation, _) = arguments::invocation(&matches).ok_or("not an operation")?;
    Ok(invocation.request)
}

fn run_matches(matches: &ArgMatches, json: JsonVersion) -> anyhow::Result<ExitCode> {
    let leading = Overrides::from_arg_matches(matches)?;
    let target = |matches| {
        let mut overrides = Overrides::from_arg_matches(matches)?;
        overrides.inherit(&leading);
        anyhow::Ok(Installation::of(overrides))
    };

    let exit = match (arguments::invocation(matches), matches.subcommand()) {
        (Some((invocation, matches)), _) => perform(&target(matches)?, &invocation.with_json(json))?,
        (None, Some(("watch", matches))) => watch(&target(matches)?, matches, json)?,
        _ => return Arguments::from_arg_matches(matches)?.run(),
    };
    Ok(ExitCode::from(exit.0))
}

impl Arguments {
    /// Runs a command that is not an operation.
    fn run(mut self) -> anyhow::Result<ExitCode> {
        let leading = &self.overrides;
        match &mut self.command {
            Command::Serve(serve) => serve.sources.overrides.inherit(leading),
            Command::Adopt(adopt) => adopt.overrides.inherit(leading),
            Command::Check(check) => check.sources().overrides.inherit(leading),
            Command::Shell(shell) => shell.overrides.inherit(leading),
            // Refuse the options instead of ignoring them, or these commands would act on a different server than the user has named.
            Command::Setup(_) | Command::Sendmail(_) if *leading != Overrides::default() => {
                eprintln!("angarium: setup and sendmail do not take --config, --data or --set");
                return Ok(ExitCode::from(operation_schema::Exit::USAGE.0));
            }
            Command::Cluster(_) if *leading != Overrides::default() => {
                eprintln!("angarium: cluster try does not take --config, --data or --set");
                return Ok(ExitCode::from(operation_schema::Exit::USAGE.0));
            }
            Command::Edge(_) if *leading != Overrides::default() => {
                eprintln!("angarium: edge join, serve and leave do not take --config, --data or --set");
                return Ok(ExitCode::from(operation_schema::Exit::USAGE.0));
            }
            _ => {}
        }

        let text = match self.command {
            Command::Setup(setup) => return setup.run(),
            Command::Adopt(adopt) => return adopt.run(),
            Command::Serve(serve) => return serve.run(),
            Command::Check(check) => return check.run(),
            Command::Cluster(cluster::ClusterCommand::Try(trial)) => return trial.run(),
            Command::Edge(edge) => return edge.run(),
            Command::Shell(shell) => return shell.run(),
            Command::Bench(bench) => return bench.run(),
            Command::Sendmail(sendmail) => return Ok(sendmail.run()),
            Command::Completion(completion) => completion.script(&program(None))?,
            Command::Man => man::page(program(None))?,
            Command::Version => format!("angarium {VERSION}\n"),
        };
        printer::print(&text)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Builds the Tokio runtime for commands, which need only one worker thread.
fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?)
}
