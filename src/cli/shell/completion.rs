//! Completes commands and options from their clap definitions, and values by asking the server.

use std::{ffi::OsString, path::Path, time::Duration};

use clap::{Arg, Command};
use operation_schema::{protocol::Request, words};
use serde_json::Map;

use crate::cli::{client::Client, habits};

/// How long completion waits for the server.
const COMPLETION_LIMIT: Duration = Duration::from_secs(3);

/// How the last word of a line can be completed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Completion {
    /// The byte offset in the line at which the last word starts.
    pub(super) start: usize,
    /// The commands, options or fixed values that can complete the word.
    pub(super) candidates: Vec<String>,
    /// If the server must supply candidates: the format of the value, such as `account`, and the prefix that has been typed.
    pub(super) value: Option<(String, String)>,
}

/// Completes the text before the cursor.
pub(super) fn complete(shell: &Command, before: &str) -> Option<Completion> {
    let mut words = words::split_partial(before).ok()?;
    let is_typed = |word: &words::ParsedWord| word.open.is_some() || !before.ends_with(char::is_whitespace);
    let last = words.pop_if(|word| is_typed(word));
    let (start, begun) = last.map_or((before.len(), String::new()), |word| (word.start, word.text));
    let words = habits::replace_synonyms(words.into_iter().map(|word| word.text.into()).collect());
    let (command, arguments, option) = position(shell, &words);
    let positionals: Vec<&Arg> = command.get_positionals().collect();
    let many = positionals
        .last()
        .filter(|arg| arg.get_num_args().is_some_and(|range| range.max_values() > 1));
    let argument = option.or_else(|| positionals.get(arguments).or(many).copied());
    let mut candidates: Vec<String> = Vec::new();
    let mut value = None;
    if begun.starts_with('-') && option.is_none() {
        candidates.extend(
            command
                .get_arguments()
                .filter_map(|arg| arg.get_long())
                .map(|long| format!("--{long}")),
        );
    } else if let Some(argument) = argument {
        let values = argument.get_possible_values();
        candidates.extend(values.iter().map(|value| value.get_name().to_owned()));
        let format = argument.get_value_names().and_then(<[_]>::first);
        value = format.map(|format| (format.to_lowercase(), begun.clone()));
    }
    if arguments == 0 && option.is_none() {
        let below = command.get_subcommands().filter(|below| !below.is_hide_set());
        candidates.extend(below.map(|below| below.get_name().to_owned()));
    }
    candidates.retain(|candidate| candidate.starts_with(&begun));
    candidates.sort();
    Some(Completion {
        start,
        candidates,
        value,
    })
}

/// Finds the parser's position after `words`: the current subcommand, the number of its arguments so far, and the option that expects
/// a value next.
fn position<'c>(shell: &'c Command, words: &[OsString]) -> (&'c Command, usize, Option<&'c Arg>) {
    let (mut command, mut arguments, mut option) = (shell, 0, None);
    for word in words {
        let word = word.to_string_lossy();
        let below = command
            .find_subcommand(&*word)
            .or_else(|| command.find_subcommand(habits::our_verb(&word)?));
        let options = || command.get_arguments().filter(|arg| arg.get_long().is_some());
        if option.take().is_some() {
            continue;
        }
        if let Some(name) = word.strip_prefix("--") {
            option = options().find(|arg| arg.get_long() == Some(name) && arg.get_action().takes_values());
        } else if let Some(below) = below.filter(|_| arguments == 0) {
            command = below;
        } else {
            arguments += 1;
        }
    }
    (command, arguments, option)
}

/// Asks the server for the values of a format, such as `account`, that start with `beginning`.
pub(super) fn values(data: &Path, format: &str, beginning: &str) -> Vec<String> {
    let Ok(mut client) = Client::connect(data) else {
        return Vec::new();
    };
    client.limit(COMPLETION_LIMIT);
    let request = [("format", format), ("beginning", beginning)];
    let request = request.map(|(name, value)| (name.to_owned(), value.into()));
    let request = Request::new("complete", Map::from_iter(request));
    let end = client.ask(&request, &mut |_| Ok(())).ok();
    let answer = end.and_then(|end| end.answer);
    answer
        .and_then(|answer| serde_json::from_value(answer).ok())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::arguments::of_shell;

    #[test]
    fn ends_of_lines_are_completed() {
        let shell = of_shell();
        let found = |line: &str| complete(&shell, line).unwrap();
        let candidates = |line: &str| found(line).candidates;
        assert!(candidates("").contains(&"account".to_owned()));
        assert_eq!(candidates("tre"), ["tree"]);
        assert_eq!(candidates("account app-"), ["app-password"]);
        assert_eq!(candidates("tree --de"), ["--depth"]);
        assert_eq!(candidates("account app-password add x y --protocol p"), ["pop3"]);
        let value = |format: &str, beginning: &str| Some((format.to_owned(), beginning.to_owned()));
        assert_eq!(found("account show al").value, value("account", "al"));
        assert_eq!(found("account remove al").value, value("account", "al"));
        assert_eq!(found("user show al").value, value("account", "al"));
        assert_eq!(candidates("dkim li"), ["list"]);
        assert_eq!(candidates("ban delete --dr"), ["--dry-run"]);
        assert_eq!(found("who --listener ").value, value("listener", ""));
        assert_eq!(found("queue release a b").value, value("message", "b"));
        assert_eq!(found("account show x ").value, None);
        assert_eq!(found("account show \"a b").start, 13);
    }
}
