//! The line editor of the admin shell, with history and tab completion.

use std::{
    env,
    ffi::OsString,
    fs,
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use operation_schema::words::{self, quoted};
use rustyline::{
    CompletionType, Context, Helper,
    completion::Completer,
    error::ReadlineError,
    highlight::Highlighter,
    hint::Hinter,
    history::{FileHistory, History as _},
    validate::Validator,
};

use super::completion::{complete, values};
use crate::cli::arguments::{self, of_shell};

/// The maximum number of lines in the shell's history.
const HISTORY: usize = 5000;

pub(super) struct Editor {
    editor: rustyline::Editor<Candidates, FileHistory>,
    /// The lines of the history file. The editor's own history also has the lines that must not be saved.
    saved_lines: FileHistory,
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
        let mut saved_lines = FileHistory::with_config(&config);
        let mut editor = rustyline::Editor::with_config(config)?;
        editor.set_helper(Some(Candidates {
            commands: of_shell(),
            data: data.to_owned(),
        }));
        let history = history();
        if let Some(history) = &history {
            // An error is ignored, because the history file may not exist yet.
            drop(editor.load_history(history));
            drop(saved_lines.load(history));
        }
        Ok(Self {
            editor,
            saved_lines,
            history,
        })
    }

    /// Reads a line. The line can be recalled until the shell ends, but only [`Self::save`] writes it to the history file.
    pub(super) fn read(&mut self, prompt: &str) -> Result<String, ReadlineError> {
        let line = self.editor.readline(prompt)?;
        self.editor.add_history_entry(line.as_str())?;
        Ok(line)
    }

    /// Appends a line that has succeeded to the history file, unless it may contain a secret. A line that has failed must not get
    /// here, because it may have a password in a place where another mail server expects one.
    pub(super) fn save(&mut self, line: &str) -> Result<(), ReadlineError> {
        if let Some(history) = &self.history
            && words::split(line).is_ok_and(|words| is_free_of_secrets(words::join_sizes(words)))
            && self.saved_lines.add(line)?
        {
            // An error is ignored, because the home directory may be full or read-only.
            drop(self.saved_lines.append(history));
        }
        Ok(())
    }
}

/// Whether a command line has neither a value that the audit log omits, nor a URL, which can hold a password or be a secret itself.
fn is_free_of_secrets(words: Vec<OsString>) -> bool {
    if words.iter().any(|word| word.to_string_lossy().contains("://")) {
        return false;
    }
    let Ok(matches) = arguments::parse_for_shell(words) else {
        return false;
    };

    if let Some(watch) = matches.subcommand_matches("watch") {
        let watched = watch.get_many::<String>("command").into_iter().flatten();
        return is_free_of_secrets(watched.map(OsString::from).collect());
    }
    arguments::invocation(&matches).is_some_and(|(invocation, _)| !invocation.has_private_value())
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

#[cfg(test)]
mod tests {
    use super::*;

    fn may_be_saved(line: &str) -> bool {
        is_free_of_secrets(line.split(' ').map(OsString::from).collect())
    }

    #[test]
    fn lines_that_may_have_a_secret_stay_out_of_the_history_file() {
        for line in ["account add a@example.org", "user ls", "watch queue list"] {
            assert!(may_be_saved(line), "{line}");
        }
        for line in [
            "account add a@example.org --hash {PLAIN}secret",
            "user add a@example.org --hash {PLAIN}secret",
            "cluster join 192.0.2.1:2480 secret",
            "account password a@example.org secret",
            "doveadm pw -p secret",
            "watch account add a@example.org --hash {PLAIN}secret",
            "collection subscribe a@example.org https://example.org/secret.ics",
        ] {
            assert!(!may_be_saved(line), "{line}");
        }
    }
}
