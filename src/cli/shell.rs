//! `angarium shell`: runs commands that are typed, or given with `--command`.

mod editor;

use std::{
    io::{self, IsTerminal as _},
    path::PathBuf,
    process::{Command, ExitCode},
};

use operations::{Exit, words};
use rustyline::error::ReadlineError;
use tokio::signal::unix::{SignalKind, signal};

use self::editor::Editor;
use super::{
    arguments,
    client::Client,
    commands::{Site, perform, usage, watch},
    runtime,
};
use crate::sources::Overrides;

/// Run commands interactively, with history and completion
#[derive(clap::Args)]
pub(super) struct Shell {
    /// Run this command and exit; may be repeated, and stops at the first that fails
    #[arg(short = 'c', long = "command", value_name = "LINE")]
    lines: Vec<String>,
    /// The configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The data directory of the server
    #[arg(long, value_name = "DIRECTORY")]
    data: Option<PathBuf>,
    /// Override a setting, such as smtp.max_errors=5; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
}

impl Shell {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let site = Site::of(Overrides {
            config: self.config.clone(),
            data: self.data.clone(),
            set: self.set.clone(),
        });
        let mut exit = Exit::DONE;
        if self.lines.is_empty() {
            exit = self.interactive(&site)?;
        }
        for line in &self.lines {
            exit = perform_line(&site, line)?;
            if exit != Exit::DONE {
                break;
            }
        }
        Ok(ExitCode::from(exit.0))
    }

    /// Reads lines until the end of input or `quit`.
    fn interactive(&self, site: &Site) -> anyhow::Result<Exit> {
        if let Err(why) = Client::connect(&site.data) {
            let problem = why.problem(&site.data);
            eprintln!("angarium: {problem}");
            return Ok(problem.exit());
        }
        // Ctrl-C ends the command, which runs in its own process, but not the shell.
        let runtime = runtime()?;
        let _entered = runtime.enter();
        let _handled = signal(SignalKind::interrupt())?;
        let mut editor = Editor::new(&site.data)?;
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
                // The command may read a password from the next line.
                perform_line(site, &line)?
            };
        }
    }

    /// Runs a line in a new process of this program.
    fn spawn(&self, line: &str) -> io::Result<Exit> {
        let mut command = Command::new("/proc/self/exe");
        command.args(["shell", "--command", line]);
        for (option, value) in [("--config", &self.config), ("--data", &self.data)] {
            command.args(
                value
                    .iter()
                    .flat_map(|value| [option.as_ref(), value.as_os_str()]),
            );
        }
        command.args(self.set.iter().flat_map(|set| ["--set", set]));
        let code = command.status()?.code().and_then(|code| u8::try_from(code).ok());
        // It has no exit code if it was interrupted.
        Ok(code.map_or(Exit::DONE, Exit))
    }
}

fn perform_line(site: &Site, line: &str) -> anyhow::Result<Exit> {
    let words = match words::split(line) {
        Ok(words) => words,
        Err(problem) => {
            eprintln!("angarium: {problem}");
            return Ok(problem.exit());
        }
    };
    match arguments::of_shell().try_get_matches_from(words) {
        Ok(matches) => match (arguments::invocation(&matches), matches.subcommand()) {
            (Some((invocation, _)), _) => perform(site, &invocation),
            (None, Some(("watch", matches))) => watch(site, matches),
            _ => Ok(Exit::DONE),
        },
        Err(why) => usage(&why),
    }
}
