//! Runs operations on the running server, or on the store of a stopped one.

use std::{
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use clap::ArgMatches;
use config::Sourced;
use operation_schema::{
    Exit, Problem, Role, Server,
    protocol::{End, JsonAnswer, Request},
};
use postgres_engine::DatabaseError;
use runtime::{
    admin::{AdminContext, Call, Caller, Input, Output},
    clock::{self, Clock},
};
use rustix::{io::Errno, process::geteuid};
use shell::table;
use store::open::OpenError;

use super::{
    arguments::{self, Invocation},
    client::{Client, Unreachable},
    cluster, domain_check, filter,
    import::Files,
    input, locked, offline, password,
    printer::{Printer, print},
    restriction, runtime,
};
use crate::{
    boot::has_store,
    legacy::JsonVersion,
    privileges,
    sources::{INSTALLED, Overrides, Sources},
};

/// The shortest pause before `watch` or `top` tries again after finding no server.
const RETRY: Duration = Duration::from_secs(1);

/// The data directory and the configuration that a command is for.
pub(super) struct Installation {
    pub(super) data: PathBuf,
    sources: Sources,
}

impl Installation {
    pub(super) fn of(overrides: Overrides) -> Self {
        let sources = Sources::from(overrides).or_file(INSTALLED.as_ref());
        Self {
            data: sources.data_directory(),
            sources,
        }
    }
}

/// Runs an operation and prints its answer. A few operations need extra steps in the client, which are chosen here.
pub(super) fn perform(target: &Installation, invocation: &Invocation) -> anyhow::Result<Exit> {
    let is_page = io::stdout().is_terminal() && !invocation.is_json;
    match invocation.operation.spec.name {
        // `top` needs no pause between runs, because each run waits for its own measuring interval.
        "top" if is_page => repeat(target, invocation, Duration::ZERO),
        "domain check" if !invocation.is_json => check_domain(target, invocation, is_page),
        "domain publish" if is_page && !invocation.request.dry_run => publish_domain(target, invocation),
        "filter score" => perform_once(target, &filter::score(invocation)?, None),
        "filter signals" => perform_once(target, &filter::signals(invocation)?, None),
        "restore" => perform_once(
            target,
            offline::of_account(invocation)?.as_ref().unwrap_or(invocation),
            None,
        ),
        "filter learn" => learn(target, invocation),
        "cluster init" | "cluster join" if Client::connect(&target.data).is_ok() => {
            let exit = perform_once(target, invocation, None)?;
            if exit == Exit::DONE && !invocation.request.dry_run {
                cluster::await_restart(&target.data);
            }
            Ok(exit)
        }
        _ => perform_once(target, invocation, None),
    }
}

/// Runs an operation without printing its answer, and returns whether it succeeded.
pub(super) fn succeeds(target: &Installation, invocation: &Invocation) -> anyhow::Result<bool> {
    Ok(ask(target, invocation)?.exit == Exit::DONE)
}

/// Runs an operation, and returns its answer.
pub(super) fn ask(target: &Installation, invocation: &Invocation) -> anyhow::Result<End> {
    execute(target, invocation, &mut Printer::new(invocation, None))
}

/// Runs an operation without arguments on the running server. Returns `None` if there is no answer within `limit`.
pub(super) fn ask_running_server(data: &Path, operation: &str, limit: Duration) -> Option<serde_json::Value> {
    let mut client = Client::connect(data).ok()?;
    client.limit(limit);
    let request = Request::new(operation, serde_json::Map::new());
    client.ask(&request, &mut |_| Ok(())).ok()?.answer
}

/// Runs `domain publish`. On a terminal, the DNS changes are first shown in a dry run, and the user must confirm them.
fn publish_domain(target: &Installation, invocation: &Invocation) -> anyhow::Result<Exit> {
    if io::stdin().is_terminal() {
        let mut trial = invocation.clone();
        trial.request.dry_run = true;
        let exit = perform_once(target, &trial, None)?;
        if exit != Exit::DONE {
            return Ok(exit);
        }

        eprint!("Publish? [y/N] ");
        let mut line = String::new();
        io::stdin().read_line(&mut line)?;
        if !matches!(line.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
            return Ok(Exit::FAILED);
        }
    }
    perform_once(target, invocation, None)
}

/// Runs `domain check`. In a pipe, the conclusion goes to standard error, because scripts read standard output as a table.
fn check_domain(target: &Installation, invocation: &Invocation, is_page: bool) -> anyhow::Result<Exit> {
    let mut printer = Printer::new(invocation, None);
    let end = execute(target, invocation, &mut printer)?;
    let Some(serde_json::Value::Array(rows)) = &end.answer else {
        return printer.end(end);
    };

    let conclusion = domain_check::conclusion(rows);
    if is_page {
        print(&format!("{}\n{conclusion}\n", domain_check::summary(rows)))?;
        return Ok(end.exit);
    }
    let exit = printer.end(end)?;
    eprintln!("{conclusion}");
    Ok(exit)
}

/// Runs the batches of `filter learn`, and prints the last answer with the total number of messages.
fn learn(target: &Installation, invocation: &Invocation) -> anyhow::Result<Exit> {
    let mut printer = Printer::new(invocation, None);
    let (mut end, mut total) = (End::of(Exit::DONE, serde_json::Value::Null), 0);
    for batch in filter::learn(invocation, Client::connect(&target.data).is_ok())? {
        end = execute(target, &batch, &mut printer)?;
        if end.exit != Exit::DONE {
            break;
        }
        if let Some(count) = end
            .answer
            .as_mut()
            .and_then(|it| it.pointer_mut("/receipt/touches"))
        {
            total += count.as_u64().unwrap_or(0);
            *count = total.into();
        }
    }
    printer.end(end)
}

/// Runs an operation once and prints its answer. If `title` is set, the screen is cleared first.
fn perform_once(target: &Installation, invocation: &Invocation, title: Option<&str>) -> anyhow::Result<Exit> {
    let mut printer = Printer::new(invocation, title);
    let end = execute(target, invocation, &mut printer)?;
    printer.end(end)
}

fn execute(target: &Installation, invocation: &Invocation, printer: &mut Printer<'_>) -> anyhow::Result<End> {
    let server = invocation.operation.spec.server;
    let mut request = input::request(invocation)?;
    let files = Files::of(&mut request)?;
    if let Some(end) = crate::old_data::answer(&request)? {
        return Ok(end);
    }
    Ok(match Client::connect(&target.data) {
        Ok(_) if server == Server::Stopped => {
            let data = target.data.display();
            Problem::failed(format!("a server is running on {data}: stop it first")).into()
        }
        Ok(client) => match files {
            Some(files) => files.send_to(client, &request, printer)?,
            None => on_server(target, client, request, invocation, printer)?,
        },
        Err(Unreachable::NotRunning) if server != Server::Running => {
            without_server(target, request, files, invocation, printer)?
        }
        Err(why) => {
            // Report errors in the configuration first, because they may be the reason why the data directory is wrong.
            target.sources.read()?;
            why.problem(&target.data).into()
        }
    })
}

fn on_server(
    target: &Installation,
    mut client: Client,
    mut request: Request,
    invocation: &Invocation,
    printer: &mut Printer<'_>,
) -> anyhow::Result<End> {
    if let Some(field) = invocation.secret() {
        // Check the request before the user types a password.
        let mut check = request.clone();
        check.dry_run = true;
        let end = client.ask(&check, &mut |_| Ok(()))?;
        if end.exit != Exit::DONE {
            return Ok(end);
        }
        request
            .request
            .insert(field.clone(), password::ask(&field)?.into());
        // Reconnect, because the server may have closed the idle connection while the user was typing.
        client = match Client::connect(&target.data) {
            Ok(client) => client,
            Err(why) => return Ok(why.problem(&target.data).into()),
        };
    }
    if restriction::is_wanted(&request)
        && let Some(refusal) = restriction::refusal(&mut client, &request)?
    {
        return Ok(refusal);
    }

    let mut end = client.ask(&request, &mut |frame| printer.frame(frame))?;
    // Explain a "permission denied" from the server, which surprises a caller such as root who can open the file.
    let denials = [Errno::ACCESS, Errno::ROFS].map(|errno| io::Error::from(errno).to_string());
    if let Some(error) = &mut end.error
        && denials.iter().any(|denial| error.ends_with(denial))
    {
        error.push_str(
            "; the server opens files itself, as its own user. Its systemd unit hides /home, /root and /tmp, and lets it write to /var/backups/angarium",
        );
    }
    Ok(end)
}

/// Runs an operation directly on the store of a stopped server, with the same code that a running server uses.
fn without_server(
    target: &Installation,
    mut request: Request,
    files: Option<Files>,
    invocation: &Invocation,
    printer: &mut Printer<'_>,
) -> anyhow::Result<End> {
    let sourced = target.sources.read()?;
    let spec = invocation.operation.spec;
    if !locked::is_recovery_of_member(&target.data, &request)
        && let Some(refusal) = cluster::refuse_offline_change(&target.data, spec, &request)
    {
        return Ok(refusal.into());
    }
    if let Some(refusal) = offline::refuse_unnamed_place(&target.sources, &request) {
        return Ok(refusal.into());
    }
    // Only commands that add something create a store: a wrong directory must not look like an empty store.
    let creates = spec.name.ends_with("add")
        || matches!(spec.name, "cluster init" | "cluster join")
        || spec.server == Server::Stopped;
    if !creates && !has_store(&sourced.config) {
        let data = target.data.display();
        return Ok(Problem::failed(format!("there is no store in {data}")).into());
    }
    if let Some(field) = invocation.secret() {
        request
            .request
            .insert(field.clone(), password::ask(&field)?.into());
    }
    let uid = geteuid().as_raw();
    let caller = Caller::local(uid, format!("uid {uid}"), Role::Administrator);
    // Start reading the files before privileges are dropped, so that they are read with the caller's permissions.
    let input = files.map(Files::into_input).transpose()?;
    let work = || on_store(sourced, caller, request, input, invocation, printer);
    match spec.name {
        // `salvage` keeps the caller's privileges, because the owner of the old data directory may be unable to create the new one.
        "salvage" => work(),
        // `restore` keeps the right to read all files, because the backups may be readable only by root.
        "restore" => privileges::as_owner_reading_all(&target.data, work),
        _ => privileges::as_owner(&target.data, work),
    }
}

fn on_store(
    sourced: Sourced,
    caller: Caller,
    request: Request,
    input: Option<Input>,
    invocation: &Invocation,
    printer: &mut Printer<'_>,
) -> anyhow::Result<End> {
    secrets::read_all(&sourced.config)?;

    // A command can start a retention period, as `account delete` does, so it must know of a clock jump that the server has seen.
    clock::record::load(Clock::system(), &sourced.config.server.data);

    if locked::is_recovery_of_member(&sourced.config.server.data, &request) {
        return locked::recover_member(&sourced.config, &request);
    }

    let (output, mut frames) = Output::channel();
    let runtime = runtime()?;
    #[expect(
        clippy::disallowed_methods,
        reason = "a command without a server has no actors; this thread prints its output, and then joins the task"
    )]
    let work: tokio::task::JoinHandle<anyhow::Result<End<JsonAnswer>>> =
        match invocation.operation.spec.server {
            Server::Stopped => {
                let call = Call::of_request(&invocation.operation, &request, caller, output);
                runtime.spawn(offline::run(sourced.config, call, request))
            }
            _ => {
                let store = locked::open_for(&sourced.config, &request)
                    .map_err(|error| advise_if_in_use(error, &sourced.config.server.data))?;
                let context = AdminContext::stopped(store.clone(), sourced.config.into());
                context.explain(sourced.values);
                runtime.spawn(async move {
                    let end = table::execute_with_input(&context, caller, request, input, &output).await;
                    drop(context);
                    supervision::blocking(move || store.close())
                        .await
                        .context("cannot close the store")?;
                    Ok(end)
                })
            }
        };
    while let Some(line) = frames.blocking_recv() {
        printer.frame(serde_json::from_str(&line)?)?;
    }
    let end = runtime.block_on(work)??;
    Ok(serde_json::from_str(&serde_json::to_string(&end)?)?)
}

/// Adds advice to the error if no server answers, but another process has the store open.
fn advise_if_in_use(error: anyhow::Error, data: &Path) -> anyhow::Error {
    let advice = if matches!(error.downcast_ref(), Some(DatabaseError::Locked)) {
        "If a server runs on another node or with another data directory, run the command there"
    } else if matches!(error.downcast_ref(), Some(OpenError::InUse { .. })) {
        "Repeat the command when that process has ended, or is a server that has finished starting"
    } else {
        return error;
    };
    anyhow::anyhow!("no server answers on {}, and {error:#}. {advice}", data.display())
}

/// Repeats the command that follows `watch`.
pub(super) fn watch(target: &Installation, matches: &ArgMatches, json: JsonVersion) -> anyhow::Result<Exit> {
    let every = matches
        .get_one::<String>("every")
        .and_then(|every| config::parse_duration(every));
    let words = matches.get_many::<String>("command").into_iter().flatten();
    let watched = match arguments::parse_for_shell(words.map(Into::into).collect()) {
        Ok(watched) => watched,
        Err(why) => return usage(&why),
    };
    let problem = match (every, arguments::invocation(&watched)) {
        (Some(every), Some((watched, _))) if !watched.is_change() => {
            return repeat(target, &watched.with_json(json), every);
        }
        (None, _) => "--every: expected a duration such as 2s",
        _ => "only commands that change nothing can be watched",
    };
    eprintln!("angarium: {problem}");
    Ok(Exit::USAGE)
}

/// Prints the help or an error of the command line.
pub(super) fn usage(why: &clap::Error) -> anyhow::Result<Exit> {
    why.print()?;
    Ok(Exit(u8::try_from(why.exit_code()).unwrap_or(Exit::USAGE.0)))
}

/// Repeats an operation until the program is interrupted.
fn repeat(target: &Installation, invocation: &Invocation, pause: Duration) -> anyhow::Result<Exit> {
    let title = format!("{}   (Ctrl-C quits)", invocation.line());
    loop {
        match perform_once(target, invocation, Some(&title))? {
            exit @ (Exit::USAGE | Exit::NOT_ALLOWED) => return Ok(exit),
            Exit::NO_SERVER => std::thread::sleep(pause.max(RETRY)),
            _ => std::thread::sleep(pause),
        }
    }
}
