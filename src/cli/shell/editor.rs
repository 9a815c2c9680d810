//! The line editor of the admin shell, with history and tab completion.

use std::{
    env, fs,
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use operation_schema::words::quoted;
use rustyline::{
    CompletionType, Context, Helper, completion::Completer, error::ReadlineError, highlight::Highlighter,
    hint::Hinter, history::FileHistory, validate::Validator,
};

use super::completion::{complete, values};
use crate::cli::arguments::of_shell;

/// The maximum number of lines in the shell's history.
const HISTORY: usize = 5000;

pub(super) struct Editor {
    editor: rustyline::Editor<Candidates, FileHistory>,
    history: Option<PathBuf>,
}

impl Editor {
    pub(super) fn new(data: &Path) -> anyhow::Result<Self> {
        let config = rustyline::Config::builder()
            .max_history_size(HISTORY)?
            .history_ignore_dups(true)?
            .history_ignore_space(true)
            .completion_type(CompletionType::List)
            .build();
        let mut editor = rustyline::Editor::with_config(config)?;
        editor.set_helper(Some(Candidates {
            commands: of_shell(),
            data: data.to_owned(),
        }));
        let history = history();
        if let Some(history) = &history {
            // An error is ignored, because the history file may not exist yet.
            drop(editor.load_history(history));
        }
        Ok(Self { editor, history })
    }

    /// Reads a line, and writes it to the history at once.
    pub(super) fn read(&mut self, prompt: &str) -> Result<String, ReadlineError> {
        let line = self.editor.readline(prompt)?;
        if self.editor.add_history_entry(line.as_str())?
            && let Some(history) = &self.history
        {
            // An error is ignored, because the home directory may be full or read-only.
            drop(self.editor.append_history(history));
        }
        Ok(line)
    }
}

/// Creates the history file so that other users cannot read it, and returns its path. `None` without a usable home directory.
fn history() -> Option<PathBuf> {
    let named = |name: &str| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state = named("XDG_STATE_HOME").or_else(|| Some(named("HOME")?.join(".local/state")))?;
    let directory = state.join("angarium");
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)
        .ok()?;
    let file = directory.join("history");
    fs::OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(&file)
        .ok()?;
    Some(file)
}

/// Completes commands, options and values.
struct Candidates {
    commands: clap::Command,
    data: PathBuf,
}

impl Completer for Candidates {
    type Candidate = String;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let Some(found) = complete(&self.commands, line.get(..at).unwrap_or(line)) else {
            return Ok((at, Vec::new()));
        };
        let mut candidates = found.candidates;
        let mut is_whole = true;
        if let Some((format, beginning)) = found.value {
            let values = values(&self.data, &format, &beginning);
            candidates.extend(values.iter().map(|value| quoted(value)));
            // Append no space after an actor path, because the user may go on to a child actor.
            is_whole = format != "actor";
        }
        if let ([candidate], true) = (candidates.as_mut_slice(), is_whole) {
            candidate.push(' ');
        }
        Ok((found.start, candidates))
    }
}

impl Hinter for Candidates {
    type Hint = String;
}

impl Highlighter for Candidates {}

impl Validator for Candidates {}

impl Helper for Candidates {}
