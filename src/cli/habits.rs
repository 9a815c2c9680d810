//! Understands the words that administrators know from other mail servers, such as `user add`, `alias remove` or `postqueue -f`.
//!
//! A command line is rewritten only after clap has refused it for an unknown command, so no valid line or abbreviation changes its
//! meaning. The unknown word is then replaced by our name for the same thing, or the error gets a tip that names the right command.
//!
//! A guess must never destroy anything. So a command that deletes or cannot be undone is named in a tip, and is not run. Swapping
//! `remove` and `delete` is no guess, because our own commands use both verbs.

mod words;

use std::{ffi::OsString, path::Path};

use clap::{
    ArgMatches, Error,
    error::{ContextKind, ContextValue, ErrorKind},
};
use operation_schema::Effect;

use self::words::{BACKUP_VERBS, FOREIGN_PROGRAMS, SYNONYMS, TIPS, VERBS};
use super::arguments;

/// The two verbs with which our own commands delete something.
const DELETING_VERBS: [&str; 2] = ["delete", "remove"];

/// The most typing errors by which a command may differ from the unknown word, and still be suggested in its place.
const MAX_TYPING_ERRORS: usize = 2;

/// How a command from another mail server is handled: its first words are replaced by our command, or the user gets a tip.
enum Habit {
    /// The first `length` words stand for `replacement`.
    Synonym {
        length: usize,
        replacement: &'static str,
    },
    Tip(&'static str),
}

/// Parses a command line with `parser`, and tries the familiar words if the command is unknown. The command begins at the index
/// `start`, after the name of the program and its options.
pub(super) fn parse(
    mut words: Vec<OsString>,
    start: usize,
    mut parser: impl FnMut(&[OsString]) -> Result<ArgMatches, Error>,
) -> Result<ArgMatches, Error> {
    let asks_for_help = words.get(start).is_some_and(|word| word == "help");
    let start = start + usize::from(asks_for_help);

    let mut error = match parser(&words) {
        Ok(matches) => return refuse_verb_as_directory(words_from(&words, start)).map(|()| matches),
        Err(error) if is_unknown_command(&error) => error,
        Err(error) => return Err(hide_password(error, words_from(&words, start))),
    };

    // One line can need several steps: `user rm` becomes `account rm`, and then `account delete`.
    let mut is_guess = false;
    let mut unknown = unknown_word(&error);
    let mut tried_verbs = Vec::new();
    loop {
        match find_habit(words_from(&words, start)) {
            Some(Habit::Tip(tip)) => return Err(with_tip(error, tip)),
            Some(Habit::Synonym { length, replacement }) => {
                words.splice(start..start + length, replacement.split(' ').map(OsString::from));
                is_guess = true;
            }
            None => {
                let typed = words.iter_mut().skip(start).find(|word| **word == *unknown);
                let verb = our_verb(&unknown).filter(|verb| !tried_verbs.contains(verb));
                let (Some(typed), Some(verb)) = (typed, verb) else {
                    return Err(with_close_suggestions(error));
                };
                *typed = verb.into();
                tried_verbs.push(verb);
                is_guess |= !DELETING_VERBS.contains(&unknown.as_str());
            }
        }

        let next = match parser(&words) {
            Ok(matches) => return accept_if_safe(matches, words_from(&words, start), is_guess, error),
            Err(next) if is_unknown_command(&next) => next,
            Err(next) => return Err(hide_password(next, words_from(&words, start))),
        };

        // The error must name a word that the user has typed, and not a verb that was tried in its place.
        unknown = unknown_word(&next);
        if tried_verbs.is_empty() {
            error = next;
        }
    }
}

/// Our verb for a familiar one, such as `list` for `ls`.
pub(super) fn our_verb(word: &str) -> Option<&'static str> {
    let (_, ours) = VERBS.iter().find(|(familiar, _)| *familiar == word)?;
    Some(ours)
}

/// Replaces the first words of a command line by our names for them, such as `account` for `user`.
pub(super) fn replace_synonyms(mut words: Vec<OsString>) -> Vec<OsString> {
    while let Some(Habit::Synonym { length, replacement }) = find_habit(&words) {
        words.splice(..length, replacement.split(' ').map(OsString::from));
    }
    words
}

fn words_from(words: &[OsString], start: usize) -> &[OsString] {
    words.get(start..).unwrap_or_default()
}

fn is_unknown_command(error: &Error) -> bool {
    error.kind() == ErrorKind::InvalidSubcommand
}

/// The word that clap did not know as a command.
fn unknown_word(error: &Error) -> String {
    let word = error.get(ContextKind::InvalidSubcommand);
    word.map(ToString::to_string).unwrap_or_default()
}

/// The synonym or tip that matches the most words at the start of a command line.
fn find_habit(words: &[OsString]) -> Option<Habit> {
    let tip = longest_match(TIPS, words);

    if let [program, rest @ ..] = words
        && FOREIGN_PROGRAMS.iter().any(|name| program == name)
    {
        // `doveadm who` has a tip of its own, `doveadm quota` shares that of `quota`, and the rest get that of `doveadm`.
        let own_tip = tip.filter(|(length, _)| *length > 1);
        let shared_tip = || longest_match(TIPS, &replace_synonyms(rest.to_vec()));
        let (_, tip) = own_tip.or_else(shared_tip).or(tip)?;
        return Some(Habit::Tip(tip));
    }

    match longest_match(SYNONYMS, words) {
        Some((length, replacement)) if tip.is_none_or(|(tip_length, _)| tip_length < length) => {
            Some(Habit::Synonym { length, replacement })
        }
        _ => tip.map(|(_, tip)| Habit::Tip(tip)),
    }
}

/// The longest phrase of a table with which `words` begin: its number of words, and the second column of its row.
fn longest_match(table: &[(&str, &'static str)], words: &[OsString]) -> Option<(usize, &'static str)> {
    let mut matches = Vec::new();
    for (phrases, answer) in table {
        for phrase in phrases.split('|') {
            if begins_with(words, phrase) {
                matches.push((phrase.split(' ').count(), *answer));
            }
        }
    }
    matches.into_iter().max_by_key(|(length, _)| *length)
}

/// Whether the first of `words` are those of `phrase`, which has spaces between its words.
fn begins_with(words: &[OsString], phrase: &str) -> bool {
    let phrase: Vec<OsString> = phrase.split(' ').map(OsString::from).collect();
    words.starts_with(&phrase)
}

/// Lets a rewritten command line run, or else returns `error` with the name of the command as a tip.
fn accept_if_safe(
    matches: ArgMatches,
    words: &[OsString],
    is_guess: bool,
    error: Error,
) -> Result<ArgMatches, Error> {
    let Some((invocation, _)) = arguments::invocation(&matches) else {
        return Err(error);
    };
    let spec = invocation.operation.spec;
    let verb = spec.name.rsplit(' ').next().unwrap_or(spec.name);

    // clap expands abbreviations, but `user su` is too vague to suspend an account, and `space remove` is not `space deleted`.
    let typed_verb = words.get(spec.name.matches(' ').count());
    if typed_verb.is_none_or(|typed| typed != verb) {
        return Err(with_tip(error, &format!("you may mean `{}`", spec.name)));
    }

    // Even a deletion that can usually be undone may be final: `account delete --now` is, and `domain delete` loses the DKIM keys.
    let is_destructive = DELETING_VERBS.contains(&verb) || matches!(spec.effect, Effect::Permanent(_));
    if is_guess && is_destructive {
        let tip = format!(
            "a command that deletes or cannot be undone runs only under its own name: `{}`",
            spec.name
        );
        return Err(with_tip(error, &tip));
    }
    Ok(matches)
}

/// Refuses `backup delete` and the like, which would make a backup in a new directory of that name. If the directory exists, the word
/// is taken for its name.
fn refuse_verb_as_directory(words: &[OsString]) -> Result<(), Error> {
    let [command, directory, ..] = words else {
        return Ok(());
    };
    let is_verb = BACKUP_VERBS.iter().any(|verb| directory == verb);
    if command != "backup" || !is_verb || Path::new(directory).exists() {
        return Ok(());
    }

    let word = directory.display();
    let message = format!(
        "there is no command 'backup {word}'\n\n  tip: `backup DIRECTORY` makes a backup, its option --keep deletes older ones, and \
         `backup list` lists them; for a new directory of this name, write ./{word}\n"
    );
    Err(Error::raw(ErrorKind::InvalidValue, message))
}

/// Keeps a surplus argument out of the error if it may be a password. Other servers take passwords as arguments, as in
/// `account create ADDRESS PASSWORD`.
fn hide_password(mut error: Error, words: &[OsString]) -> Error {
    let surplus = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let may_be_password = surplus.is_some_and(|word| !word.starts_with('-') || word == "--password");
    if error.kind() != ErrorKind::UnknownArgument || !may_be_password {
        return error;
    }

    let secret = arguments::operations()
        .into_iter()
        .filter(|operation| begins_with(words, operation.spec.name))
        .find_map(|operation| operation.secret());
    let Some(secret) = secret else {
        return error;
    };

    error.remove(ContextKind::SuggestedArg);
    error.insert(ContextKind::InvalidArg, ContextValue::String("...".to_owned()));
    let tip = format!("the {} is asked for, or read from standard input", secret.name);
    with_tip(error, &tip)
}

/// Keeps only those of clap's suggestions that a typing error or an abbreviation explains. clap also suggests words that merely have
/// some letters in common, such as `release` for `freeze`.
fn with_close_suggestions(mut error: Error) -> Error {
    let typed = unknown_word(&error);
    let mut suggestions = match error.remove(ContextKind::SuggestedSubcommand) {
        Some(ContextValue::Strings(suggestions)) => suggestions,
        Some(ContextValue::String(suggestion)) => vec![suggestion],
        _ => Vec::new(),
    };
    suggestions.retain(|command| {
        command.starts_with(&typed) || strsim::damerau_levenshtein(command, &typed) <= MAX_TYPING_ERRORS
    });

    if !suggestions.is_empty() {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(suggestions),
        );
        return error;
    }

    // A word with a dot is an address or a domain, as in Dovecot's `user ADDRESS`.
    if typed.contains(['.', '@']) {
        return with_tip(
            error,
            "a verb such as `show` or `list` must come before this argument; --help lists the verbs",
        );
    }
    error
}

/// Puts a tip in place of clap's own suggestions, which go only by spelling.
fn with_tip(mut error: Error, tip: &str) -> Error {
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.to_owned().into()]),
    );
    error
}

#[cfg(test)]
mod tests;
