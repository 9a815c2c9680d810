//! Rewrites commands and options from before version 1.0. A command that was only renamed is replaced without a warning, because cron
//! mails whatever a job prints.

use std::{
    ffi::OsString,
    io::{self, Write as _},
};

use operation_schema::Exit;

use super::{
    json::{self, JsonVersion},
    words::Words,
};

const NO_ROLLBACK: &str = "earlier configurations are no longer kept. \
\"audit list\" shows the reloads, and \"audit show RECEIPT\" the values that one has changed; \
put the old values into the file and run \"reload\"";

const NO_REPAIR: &str = "a store is no longer repaired in place, so this only checks it. \
If there are findings, stop the server, and copy what can be read with \"salvage --to DIRECTORY\"";

/// A command line in today's spelling.
pub(crate) struct Translation {
    pub(crate) words: Vec<OsString>,
    /// The JSON format that the caller expects: the current format, or the format of an old command.
    pub(crate) json: JsonVersion,
}

/// The result of rewriting a command line. The first string of a variant is the name of the old command.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// The line uses no old spelling, and is unchanged.
    Current,
    /// The line used an old spelling, and the new command behaves in the same way.
    Renamed(&'static str),
    /// The line used an old command whose replacement behaves differently. The second string explains the difference to the user.
    Changed(&'static str, &'static str),
    /// The old command has no replacement. The second string tells the user what to do instead.
    Gone(&'static str, &'static str),
}

/// Translates a command line, starting at the name of the command, into today's spelling. Prints a note if the behaviour has changed.
///
/// # Errors
/// Returns the exit code if the line uses an old command that has no replacement.
pub(crate) fn translate(words: Vec<OsString>) -> Result<Translation, Exit> {
    let mut words = Words(words);
    let json = match rewrite(&mut words) {
        Outcome::Current => JsonVersion::of_environment(),
        Outcome::Renamed(verb) => JsonVersion::OfVerb(verb),
        Outcome::Changed(verb, note) => {
            eprintln!("angarium: {note}");
            JsonVersion::OfVerb(verb)
        }
        Outcome::Gone(verb, note) => {
            if words.has("--json") {
                let refusal = json::envelope(verb, Vec::new(), None, Exit::USAGE, Some(note));
                // A write error is ignored: if standard output is closed, the exit code still reports the failure.
                drop(writeln!(io::stdout(), "{refusal}"));
            }
            eprintln!("angarium: {note}");
            return Err(Exit::USAGE);
        }
    };
    Ok(Translation { words: words.0, json })
}

fn rewrite(words: &mut Words) -> Outcome {
    let arguments = words.arguments();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["upkeep", rest @ ..] => {
            words.replace_argument(0, &["maintenance"]);
            Outcome::Renamed(if rest.is_empty() { "upkeep" } else { "upkeep end" })
        }
        ["overview"] => {
            words.replace_argument(0, &["top"]);
            Outcome::Renamed("overview")
        }
        ["log", "level"] if !words.has("--help") && !words.has("-h") => {
            words.replace_argument(1, &["list"]);
            remove_options_of_changes(words);
            Outcome::Renamed("log level")
        }
        ["audit", "list", ..] if words.rename("--before", "--after") => Outcome::Renamed("audit list"),
        ["backup", "verify", _, _] => {
            words.argument_to_option(3, "--name");
            Outcome::Renamed("backup verify")
        }
        ["bench", ..] if words.remove("--no-ceiling") => Outcome::Renamed("bench"),
        ["reload", "list"] => Outcome::Gone("reload list", NO_ROLLBACK),
        ["reload"] if words.has("--rollback") => Outcome::Gone("reload", NO_ROLLBACK),
        ["migrate"] => migrate(words),
        ["check", "store"] => check_store(words),
        ["actor", rest @ ..] => actor(words, rest),
        ["watch", _, ..] => watch(words),
        ["help", "upkeep", ..] => {
            words.replace_argument(1, &["maintenance"]);
            Outcome::Renamed("help")
        }
        ["help", "migrate"] => {
            words.replace_argument(1, &["check", "store"]);
            Outcome::Renamed("help")
        }
        _ => Outcome::Current,
    }
}

/// Removes `--reason` and `--dry-run`, which read-only commands no longer take. Returns whether either was present.
fn remove_options_of_changes(words: &mut Words) -> bool {
    let had_reason = words.remove("--reason");
    words.remove("--dry-run") || had_reason
}

/// Rewrites `migrate` to `check store`. That command opens the store, and opening a store converts it.
fn migrate(words: &mut Words) -> Outcome {
    words.remove("--reason");
    if !words.remove("--dry-run") {
        words.replace_argument(0, &["check", "store"]);
        return Outcome::Renamed("migrate");
    }

    words.remove("--json");
    words.replace_argument(0, &["check", "upgrade"]);
    let note = "migrate --dry-run is now \"angarium check upgrade\", which has no JSON";
    Outcome::Changed("migrate", note)
}

fn check_store(words: &mut Words) -> Outcome {
    let had_reason = words.remove("--reason");
    let had_repair = words.remove("--repair");
    let had_apply = words.remove("--apply");

    if had_repair || had_apply {
        Outcome::Changed("check store", NO_REPAIR)
    } else if had_reason {
        Outcome::Renamed("check store")
    } else {
        Outcome::Current
    }
}

/// `actor PATH [VERB]` is now `actor [VERB] PATH`.
fn actor(words: &mut Words, arguments: &[&str]) -> Outcome {
    let is_change = |word: &str| matches!(word, "suspend" | "resume" | "restart" | "kill");
    match *arguments {
        [first, ..] if is_change(first) || first == "help" => return Outcome::Current,
        [_, verb] if is_change(verb) => {
            words.replace_argument(2, &[]);
            words.replace_argument(0, &["actor", verb]);
        }
        [_, "state"] => {
            words.replace_argument(2, &[]);
            remove_options_of_changes(words);
        }
        [_] if remove_options_of_changes(words) => {}
        _ => return Outcome::Current,
    }
    Outcome::Renamed("actor")
}

/// Rewrites the command that follows `watch`, which may have an old spelling too, and moves `--json` from `watch` to that command.
fn watch(words: &mut Words) -> Outcome {
    let mut watched = words.split_off(1);
    // `watch watch …` is refused later; it must not lead to a deep recursion here.
    let is_nested = watched.0.first().is_some_and(|word| word == "watch");
    let outcome = if is_nested {
        Outcome::Current
    } else {
        rewrite(&mut watched)
    };

    if words.remove("--json") {
        watched.add("--json");
    }
    words.0.append(&mut watched.0);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(line: &str) -> (String, Outcome) {
        let mut words = Words(line.split(' ').map(OsString::from).collect());
        let outcome = rewrite(&mut words);
        let words: Vec<&str> = words.0.iter().map(|word| word.to_str().unwrap()).collect();
        (words.join(" "), outcome)
    }

    #[test]
    fn options_may_stand_anywhere() {
        for (old, new) in [
            (
                "actor --data d /a --reason kill suspend",
                "actor suspend --data d /a --reason kill",
            ),
            ("actor -c f -- /a kill", "actor kill -c f -- /a"),
            ("actor /a --reason=r state --dry-run", "actor /a"),
            (
                "audit list --limit 1 --before=x",
                "audit list --limit 1 --after=x",
            ),
            (
                "check store --reason repair --apply --data d",
                "check store --data d",
            ),
            ("log level --set a=b --reason r", "log list --set a=b"),
            (
                "backup verify --aside a -- d n",
                "backup verify --aside a --name=n -- d",
            ),
            ("migrate --reason", "check store"),
            (
                "watch --json --every 1s upkeep",
                "watch --every 1s maintenance --json",
            ),
            ("watch --json tree -- /a", "watch tree --json -- /a"),
        ] {
            assert_eq!(rewritten(old).0, new);
        }
    }

    #[test]
    fn current_lines_are_not_changed() {
        for line in [
            "actor /a --json",
            "actor kill state",
            "actor suspend kill --dry-run",
            "actor susp /a --dry-run",
            "audit list --after x",
            "backup verify d --name n --aside a",
            "log level --dry debug",
            "log level --help",
            "reload --reason list",
            "reload --rea list",
            "sendmail --json upkeep",
            "tree upkeep",
            "watch tree --json",
            "watch",
            "",
        ] {
            assert_eq!(rewritten(line), (line.to_owned(), Outcome::Current));
        }
    }
}
