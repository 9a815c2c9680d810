//! The interactive questions of `angarium setup`. A question is skipped if its option was given. Without a terminal, the default
//! answer is used.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};

use anyhow::{Context as _, ensure};

/// The longest answer to a question, in bytes.
const MAX_ANSWER: u64 = 1024;

/// The value of an option, or else the answer on a terminal, or else the default.
pub(super) fn answer(
    given: Option<&str>,
    option: &str,
    question: &str,
    default: Option<&str>,
) -> anyhow::Result<String> {
    parsed_answer(given, option, question, default, |text| Ok(text.to_owned()))
}

/// Like [`answer`], with the value converted by `parse`. On a terminal, the question is repeated after a wrong answer.
pub(super) fn parsed_answer<T>(
    given: Option<&str>,
    option: &str,
    question: &str,
    default: Option<&str>,
    parse: impl Fn(&str) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    if given.is_some() || !io::stdin().is_terminal() {
        let text = or_default(given.unwrap_or_default(), default);
        return parse(text.with_context(|| format!("--{option} is required"))?);
    }

    loop {
        match default {
            Some(default) => eprint!("{question} [{default}]: "),
            None => eprint!("{question}: "),
        }
        let mut line = String::new();
        let length = io::stdin().lock().take(MAX_ANSWER).read_line(&mut line)?;
        ensure!(length > 0, "interrupted");

        let text = or_default(&line, default).context("an answer is required");
        match text.and_then(&parse) {
            Ok(value) => return Ok(value),
            Err(error) => eprintln!("{error:#}"),
        }
    }
}

/// Like [`parsed_answer`], for a question whose default is "none".
pub(super) fn optional_answer<T>(
    given: Option<&str>,
    option: &str,
    question: &str,
    parse: impl Fn(&str) -> anyhow::Result<T>,
) -> anyhow::Result<Option<T>> {
    parsed_answer(given, option, question, Some("none"), |text| {
        if text == "none" {
            return Ok(None);
        }
        parse(text).map(Some)
    })
}

fn or_default<'t>(line: &'t str, default: Option<&'t str>) -> Option<&'t str> {
    Some(line.trim()).filter(|text| !text.is_empty()).or(default)
}
