//! `angarium shell`: runs commands that are typed, or given with `--command`.

mod completion;
mod editor;

use std::{
    io::{self, IsTerminal as _},
    process::{Command, ExitCode},
};

use operation_schema::{Exit, words};
use rustyline::error::ReadlineError;
use tokio::signal::unix::{SignalKind, signal};

use self::editor::Editor;
use super::{
    arguments,
    client::Client,
    commands::{Installation, perform, usage, watch},
    runtime,
};
use crate::{legacy, sources::Overrides};

/// Run commands interactively, with history and completion
#[derive(clap::Args)]
#[command(mut_arg("config", |config| config.short(None)))]
pub(super) struct Shell {
    /// Run this command and exit; may be repeated, and stops at the first that fails
    #[arg(short = 'c', long = "command", value_name = "LINE")]
    lines: Vec<String>,
    #[command(flatten)]
    pub(super) overrides: Overrides,
}

impl Shell {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let target = Installation::of(self.overrides.clone());
        let mut exit = Exit::DONE;
        if self.lines.is_empty() {
            exit = self.interactive(&target)?;
        }
        for line in &self.lines {
            exit = perform_line(&target, line)?;
            if exit != Exit::DONE {
                break;
            }
        }
        Ok(ExitCode::from(exit.0))
    }

    /// Reads lines until the end of input or `quit`.
    fn interactive(&self, target: &Installation) -> anyhow::Result<Exit> {
        if let Err(why) = Client::connect(&target.data) {
            let problem = why.problem(&target.data);
            eprintln!("angarium: {problem}");
            return Ok(problem.exit());
        }
        // Catch SIGINT, so that Ctrl-C ends only the running command, which has its own process, and not the shell.
        let runtime = runtime()?;
        let _entered = runtime.enter();
        let _handled = signal(SignalKind::interrupt())?;
        let mut editor = Editor::new(&target.data)?;
        let mut exit = Exit::DONE;
        loop {
            let line = match editor.read("angarium> ") {
                Ok(line) => line,
                Err(ReadlineError::Interrupted) => continue,
                Err(ReadlineError::Eof) => return Ok(exit),
                Err(why) => return Err(why.into()),
            };
            match line.trim() {
                "" => continue,
                "quit" => return Ok(exit),
                _ => {}
            }
            exit = if io::stdin().is_terminal() {
                self.spawn(&line)?
            } else {
                // Without a terminal, run the command in this process, because it may read a password from the next line of input.
                perform_line(target, &line)?
            };
            if exit == Exit::DONE {
                editor.save(&line)?;
            }
        }
    }

    /// Runs a line in a new process of this program.
    fn spawn(&self, line: &str) -> io::Result<Exit> {
        // /proc/self/exe names the running program even after an upgrade has replaced its file. Only Linux has that link.
        let mut command = if cfg!(target_os = "linux") {
            Command::new("/proc/self/exe")
        } else {
            Command::new(std::env::current_exe()?)
        };
        command.args(["shell", "--command", line]);
        let Overrides { config, data, set } = &self.overrides;
        for (option, value) in [("--config", config), ("--data", data)] {
            command.args(
                value
                    .iter()
                    .flat_map(|value| [option.as_ref(), value.as_os_str()]),
            );
        }
        command.args(set.iter().flat_map(|set| ["--set", set]));
        let code = command.status()?.code().and_then(|code| u8::try_from(code).ok());
        // The child process has no exit code if a signal such as Ctrl-C has ended it.
        Ok(code.map_or(Exit::DONE, Exit))
    }
}

fn perform_line(target: &Installation, line: &str) -> anyhow::Result<Exit> {
    let words = match words::split(line) {
        Ok(words) => words,
        Err(problem) => {
            eprintln!("angarium: {problem}");
            return Ok(problem.exit());
        }
    };
    let command = match legacy::translate(words.into_iter().map(Into::into).collect()) {
        Ok(command) => command,
        Err(exit) => return Ok(exit),
    };

    match arguments::parse_for_shell(words::join_sizes(command.words)) {
        Ok(matches) => match (arguments::invocation(&matches), matches.subcommand()) {
            (Some((invocation, _)), _) => perform(target, &invocation.with_json(command.json)),
            (None, Some(("watch", matches))) => watch(target, matches, command.json),
            _ => Ok(Exit::DONE),
        },
        Err(why) => usage(&why),
    }
}
