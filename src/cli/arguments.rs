//! Builds the clap definitions of all operations, for the program and for the admin shell, and turns parsed arguments into requests.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, Args as _, Command};
use operation_schema::{
    Effect, Server,
    command::{FILE, TEXT},
    grammar,
    protocol::Request,
};
use serde_json::Value;
use shell::table::OPERATIONS;

use super::{habits, help, offline};
use crate::{
    legacy::{JsonVersion, OldJson},
    sources::Overrides,
};

/// The name of the option `--json`, which every operation has.
const JSON: &str = "json";

/// A parsed command line: the operation, its request, and the output format.
#[derive(Clone)]
pub(super) struct Invocation {
    pub(super) operation: operation_schema::CommandSchema,
    pub(super) request: Request,
    pub(super) is_json: bool,
    /// Set if the answer must be printed in the JSON format of versions before 1.0.
    pub(super) old_json: Option<OldJson>,
}

impl Invocation {
    /// Chooses between the current and the pre-1.0 JSON format, if the command has `--json`.
    pub(super) fn with_json(self, version: JsonVersion) -> Self {
        let old_json = version.of(self.operation.spec.name).filter(|_| self.is_json);
        Self { old_json, ..self }
    }

    /// The command line without passwords.
    pub(super) fn line(&self) -> String {
        let Request {
            request,
            reason,
            dry_run,
            ..
        } = &self.request;
        self.operation.line(request, reason.as_deref(), *dry_run)
    }

    /// Whether the request has a value that the audit log leaves out, such as a password hash, a token or the text of a message.
    pub(super) fn has_private_value(&self) -> bool {
        let is_given = |name: &str| {
            self.request
                .request
                .get(name)
                .is_some_and(|value| !value.is_null())
        };
        let fields = self.operation.fields();
        fields
            .iter()
            .any(|field| field.has_format(TEXT) && is_given(&field.name))
    }

    /// Whether the command changes anything: it is neither read-only nor a dry run.
    pub(super) fn is_change(&self) -> bool {
        self.operation.spec.effect != Effect::Reads && !self.request.dry_run
    }

    /// The name of the secret field, such as `password`, for which the user must still be prompted.
    pub(super) fn secret(&self) -> Option<String> {
        let field = self.operation.secret_for(&self.request.request)?;
        // `setup` prompts for the password itself, and passes it in the request.
        let is_known = self
            .request
            .request
            .get(&field.name)
            .is_some_and(Value::is_string);
        (!self.request.dry_run && !is_known).then_some(field.name)
    }
}

/// All operations: those of the server, and those that run only while it is stopped.
pub(super) fn operations() -> Vec<operation_schema::CommandSchema> {
    let of_server = OPERATIONS.iter().map(|operation| operation.command);
    of_server.chain(offline::COMMANDS.iter().copied()).collect()
}

/// Builds the clap definition of the admin shell.
pub(super) fn of_shell() -> Command {
    let shell = Command::new("angarium")
        .no_binary_name(true)
        .infer_subcommands(true)
        .subcommand(watch(Command::new("watch")))
        .subcommand(Command::new("quit").about("Leave the shell"));
    help::for_shell(add(shell, "", &operations(), |command| command))
}

/// Parses the words of a line of the shell, which may use [familiar words](habits) of other mail servers.
pub(super) fn parse_for_shell(words: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    let mut shell = of_shell();
    habits::parse(words, 0, |words| shell.try_get_matches_from_mut(words))
}

/// Adds the operations to the program's clap definition. Building all of them is slow, so if `first` is a known command, only the
/// operations that begin with that word are added.
pub(super) fn of_program(program: Command, first: Option<&str>) -> Command {
    let program = program.subcommand(watch(Overrides::augment_args(Command::new("watch"))));
    let mut operations = operations();
    let is_first =
        |operation: &operation_schema::CommandSchema| operation.spec.name.split(' ').next() == first;
    let is_known = first.is_some_and(|first| program.find_subcommand(first).is_some());
    if is_known || operations.iter().any(is_first) {
        operations.retain(is_first);
    }
    add(program, "", &operations, Overrides::augment_args)
}

fn watch(watch: Command) -> Command {
    let every = Arg::new("every")
        .long("every")
        .value_name("DURATION")
        .default_value("2s");
    let command = Arg::new("command").required(true).num_args(1..);
    watch
        .about("Repeat a command until it is interrupted")
        .arg(every.help("The pause between two runs"))
        .arg(
            command
                .help("The command")
                .trailing_var_arg(true)
                .allow_hyphen_values(true),
        )
}

/// Adds, recursively, the operations whose names start with `words` as subcommands of `command`. `begin` adds the options that every
/// operation gets.
fn add(
    command: Command,
    words: &str,
    operations: &[operation_schema::CommandSchema],
    begin: fn(Command) -> Command,
) -> Command {
    let rest = |operation: &operation_schema::CommandSchema| operation.spec.name.strip_prefix(words);
    let mut next: Vec<&str> = operations
        .iter()
        .filter_map(|operation| rest(operation)?.split(' ').next())
        .collect();
    next.sort_unstable();
    next.dedup();
    if next.is_empty() {
        return command;
    }
    let command = next.into_iter().fold(command, |command, word| {
        let name = format!("{words}{word}");
        let below = |below: Command| {
            let operation = operations.iter().find(|operation| operation.spec.name == name);
            let below = add(below, &format!("{name} "), operations, begin);
            match operation {
                Some(operation) => fill(begin(below), *operation),
                None => match help::of_group(&name) {
                    Some(about) => below.about(about),
                    None => below,
                },
            }
        };
        match command.find_subcommand(word) {
            Some(_) => command.mut_subcommand(word, below),
            None => command.subcommand(below(Command::new(word.to_owned()))),
        }
    });
    let command = command.subcommand_required(true).arg_required_else_help(true);
    match words {
        "" => command,
        _ => command.infer_subcommands(true),
    }
}

/// Adds the arguments, the options and the help notes of an operation to its clap command.
fn fill(command: Command, operation: operation_schema::CommandSchema) -> Command {
    let spec = operation.spec;
    let with_input = |arg: Arg| match arg.get_help().filter(|_| arg.get_id() == spec.input) {
        Some(about) => {
            let help = format!("{about}: a file, or else standard input");
            arg.required(false).value_name("FILE").help(help)
        }
        None => arg,
    };
    let arguments = grammar::arguments(spec, &operation.fields());
    let command = command
        .about(operation.summary())
        .hide(spec.is_hidden)
        .subcommand_required(false)
        .arg_required_else_help(false)
        .args_conflicts_with_subcommands(true)
        .infer_long_args(true)
        .args(arguments.into_iter().map(with_input));
    let json = Arg::new(JSON).long(JSON).action(ArgAction::SetTrue);
    let mut notes = Vec::new();
    match spec.effect {
        Effect::Reads | Effect::Harmless => {}
        Effect::UndoneBy(undo) => notes.push(format!("Undo it with: {undo}")),
        Effect::Permanent(why) => notes.push(format!("Cannot be undone: {why}.")),
    }
    match spec.server {
        Server::Running => {}
        Server::Any => notes.push("Works while the server is running or stopped.".to_owned()),
        Server::Stopped => notes.push("Only while the server is stopped.".to_owned()),
    }
    if let Some(secret) = operation.secret() {
        let name = secret.name;
        notes.push(format!("The {name} is asked for, or read from standard input."));
    }
    command
        .arg(json.help("Print the answer as JSON"))
        .after_help(notes.join("\n"))
}

/// Turns parsed arguments into an operation and its request. Returns `None` for commands that are not operations, such as `serve`.
pub(super) fn invocation(matches: &ArgMatches) -> Option<(Invocation, &ArgMatches)> {
    let (mut name, mut matches) = (Vec::new(), matches);
    while let Some((word, below)) = matches.subcommand() {
        name.push(word);
        matches = below;
    }
    let name = name.join(" ");
    let operation = operations()
        .into_iter()
        .find(|operation| operation.spec.name == name)?;
    let fields = operation.fields();
    let mut request = grammar::request(operation.spec, &fields, matches);
    // Make file paths absolute, because the server has another working directory.
    for field in fields.iter().filter(|field| field.has_format(FILE)) {
        match request.request.get_mut(&field.name) {
            Some(Value::Array(paths)) => paths.iter_mut().for_each(make_absolute),
            Some(path) => make_absolute(path),
            None => {}
        }
    }
    let invocation = Invocation {
        operation,
        request,
        is_json: matches.get_flag(JSON),
        old_json: None,
    };
    Some((invocation, matches))
}

fn make_absolute(path: &mut Value) {
    if let Some(Ok(absolute)) = path.as_str().map(std::path::absolute) {
        *path = absolute.display().to_string().into();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(line: &str) -> Result<Invocation, String> {
        let words = operation_schema::words::split(line).unwrap();
        let matches = of_shell().try_get_matches_from(words);
        let matches = matches.map_err(|why| why.to_string())?;
        Ok(invocation(&matches).unwrap().0)
    }

    #[test]
    fn every_command_has_a_description() {
        let program = crate::cli::program(None);
        let mut commands = vec![&program];
        while let Some(command) = commands.pop() {
            assert!(command.get_about().is_some(), "{}", command.get_name());
            commands.extend(command.get_subcommands());
        }
    }

    #[test]
    fn lines_become_requests_and_lines_again() {
        of_shell().debug_assert();
        for (line, request, again) in [
            ("tree", json!({}), "tree"),
            (
                "tre --dep=2 /store",
                json!({"path": "/store", "depth": 2}),
                "tree --depth 2 /store",
            ),
            (
                "trace smtp --lines 5",
                json!({"lines": 5}),
                "trace smtp --lines 5",
            ),
            (
                "trace abc --follow",
                json!({"message": "abc", "follow": true}),
                "trace --follow abc",
            ),
            (
                "alias add a b 'c d' --reason new",
                json!({"address": "a", "targets": ["b", "c d"]}),
                "alias add --reason new a b 'c d'",
            ),
            (
                "account app-password add a b --protocol smtp --protocol pop3 --dry-run",
                json!({"address": "a", "name": "b", "protocol": ["smtp", "pop3"]}),
                "account app-password add --dry-run --protocol smtp --protocol pop3 a b",
            ),
            (
                "backup list /copies",
                json!({"directory": "/copies"}),
                "backup list /copies",
            ),
        ] {
            let invocation = parse(line).unwrap();
            assert_eq!(
                Value::Object(invocation.request.request.clone()),
                request,
                "{line}"
            );
            assert_eq!(invocation.line(), again);
            assert_eq!(parse(again).unwrap().line(), again);
        }
        for (line, expected) in [
            ("frobnicate", "unrecognized subcommand"),
            ("account", "Usage: "),
            ("tree /a /b", "unexpected argument"),
            ("tree --depth x", "invalid value 'x'"),
            ("account app-password add a b --protocol fax", "smtp, pop3, imap"),
            ("account add a --password x", "unexpected argument"),
        ] {
            let error = parse(line).map(|_| ()).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
