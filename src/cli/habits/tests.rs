//! Familiar words, against the real commands of the program and of the shell.

use clap::Command;

use super::*;
use crate::cli::{
    arguments::{of_shell, operations},
    program,
};

/// The program and the shell, both without a leading program name.
fn parsers() -> [Command; 2] {
    [program(None).no_binary_name(true), of_shell()]
}

/// The name of the operation that a line would run, or the text of the error.
fn resolve(parser: &mut Command, line: &str) -> Result<&'static str, String> {
    let words = line.split(' ').map(OsString::from).collect();
    let matches = parse(words, 0, |words| parser.try_get_matches_from_mut(words));
    let matches = matches.map_err(|error| error.to_string())?;
    Ok(arguments::invocation(&matches).unwrap().0.operation.spec.name)
}

fn find_command<'p>(program: &'p Command, name: &str) -> Option<&'p Command> {
    name.split(' ')
        .try_fold(program, |command, word| command.find_subcommand(word))
}

fn phrases(table: &[(&'static str, &str)]) -> Vec<&'static str> {
    table.iter().flat_map(|(phrases, _)| phrases.split('|')).collect()
}

#[test]
fn delete_and_remove_work_everywhere() {
    for mut parser in parsers() {
        for operation in operations() {
            let name = operation.spec.name;
            let Some((group, "delete" | "remove")) = name.rsplit_once(' ') else {
                continue;
            };
            let required = operation
                .fields()
                .iter()
                .filter(|field| field.is_required)
                .count();

            for verb in ["delete", "remove"] {
                let line = format!("{group} {verb}{}", " 1".repeat(required));
                assert_eq!(resolve(&mut parser, &line), Ok(name), "{line}");
            }
        }
    }
}

#[test]
fn familiar_words_run_our_commands() {
    for mut parser in parsers() {
        for (line, name) in [
            ("user add a", "account add"),
            ("user display a", "account show"),
            ("users ls", "account list"),
            ("config account add a", "account add"),
            ("domain dkim ls a", "domain key list"),
            ("domain create a", "domain add"),
            ("dkim list a", "domain key list"),
            ("dns a", "domain dns"),
            ("dns check a", "domain check"),
            ("spam show a", "filter show"),
            ("config list", "setting list"),
            ("cert list", "certificate list"),
            ("mailq", "queue list"),
        ] {
            assert_eq!(resolve(&mut parser, line), Ok(name), "{line}");
        }
    }
}

#[test]
fn other_words_name_the_right_command() {
    for mut parser in parsers() {
        for (line, expected) in [
            ("queue flush", "`queue retry`"),
            ("postqueue -f", "`queue retry`"),
            ("postsuper -d ALL", "`queue delete`"),
            ("account quota a", "`account limit --size`"),
            ("user quota a", "`account limit --size`"),
            ("user passwd a", "`account password`"),
            ("doveadm quota get -u a", "`account limit --size`"),
            ("doveadm who", "`who`"),
            ("doveadm frobnicate", "`help`"),
            ("config test", "`check config`"),
            ("dkim remove a b", "`domain key retire`"),
            ("dns publish a", "`domain publish`"),
            ("user remove a", "own name: `account delete`"),
            ("config account rm a", "own name: `account delete`"),
            ("ban rm 192.0.2.1", "own name: `ban remove`"),
            ("vacation rm a", "`vacation off`"),
            ("config rm a", "`setting reset`"),
            ("mox config test", "`check config`"),
            ("mox dkim gen", "`domain key add`"),
            ("mailbox create a b", "folders"),
            ("backup delete", "./delete"),
            ("exim -bt a", "`whatif`"),
            ("user add a --password=b", "standard input"),
            ("exim -qff", "`queue retry`"),
            ("postsuper -r ALL", "`queue retry`"),
            ("queue freeze 1", "`queue hold`"),
            ("user a@example.org", "a verb such as `show`"),
            ("acount list", "'account'"),
            ("help ban delete", "ban remove"),
            ("tier rm a", "unrecognized subcommand 'rm'"),
            ("logs", "journalctl"),
            ("user", "app-password"),
            ("help user", "app-password"),
            ("help queue remove", "queue delete"),
            ("account remove", "account delete"),
            ("tier remove a", "unrecognized subcommand 'remove'"),
            ("frobnicate", "unrecognized subcommand 'frobnicate'"),
        ] {
            let error = resolve(&mut parser, line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}

#[test]
fn valid_lines_and_abbreviations_keep_their_meaning() {
    for mut parser in parsers() {
        for (line, name) in [
            ("fetch re a b", "fetch resume"),
            ("webhook rep 1", "webhook replay"),
            ("sender de a", "sender deny"),
            ("backup ./remove", "backup"),
            ("account show remove", "account show"),
            ("find user", "find"),
        ] {
            assert_eq!(resolve(&mut parser, line), Ok(name), "{line}");
        }
    }
}

#[test]
fn a_guess_runs_nothing_destructive_and_nothing_abbreviated() {
    for mut parser in parsers() {
        for line in [
            "token r 1",
            "queue rem 1",
            "queue rm 1",
            "mail rm a b",
            "user erase a",
            "user su a",
            "user su a --reason suspend",
            "user delete a --now",
            "account rm a --now",
            "domains rm a",
            "account app-password d a b",
            "ban del 192.0.2.1",
            "dkim retire a b",
            "space remove",
            "doveadm kick a",
            "mox account delete a",
        ] {
            assert!(resolve(&mut parser, line).is_err(), "{line}");
        }
    }
}

#[test]
fn an_error_does_not_repeat_a_password() {
    for mut parser in parsers() {
        for line in [
            "account add a hunter2",
            "account create a hunter2",
            "user passwd a hunter2",
        ] {
            let error = resolve(&mut parser, line).unwrap_err();
            assert!(
                !error.contains("hunter2") && error.contains("standard input"),
                "{line}: {error}"
            );
        }

        let error = resolve(&mut parser, "account add a --hsah").unwrap_err();
        assert!(error.contains("--hsah"), "{error}");
    }
}

#[test]
fn a_command_that_only_looks_alike_is_not_suggested() {
    for mut parser in parsers() {
        let error = resolve(&mut parser, "queue freezes").unwrap_err();
        assert!(!error.contains("similar"), "{error}");
    }
}

#[test]
fn the_options_of_the_program_may_come_first() {
    let words = ["angarium", "--data", "remove", "alias", "remove", "user"].map(OsString::from);
    let matches = parse(words.to_vec(), 3, |words| {
        program(Some("alias")).try_get_matches_from(words)
    });

    let (invocation, _) = arguments::invocation(matches.as_ref().unwrap()).unwrap();
    assert_eq!(invocation.line(), "alias delete user");
}

#[test]
fn every_tip_and_synonym_names_a_command_that_exists() {
    let mut program = program(None);
    // Adds the command `help`.
    program.build();

    for (_, replacement) in SYNONYMS {
        assert!(find_command(&program, replacement).is_some(), "{replacement}");
    }
    for (_, tip) in TIPS {
        assert!(tip.contains('`'), "{tip}");
        for quoted in tip.split('`').skip(1).step_by(2) {
            let mut parts = quoted.split(" --");
            let command = find_command(&program, parts.next().unwrap()).expect(quoted);
            for option in parts.filter_map(|part| part.split(' ').next()) {
                let mut options = command.get_arguments();
                assert!(options.any(|known| known.get_long() == Some(option)), "{quoted}");
            }
        }
    }
}

/// Fails when a new command takes the name of a familiar phrase, whose entry would then be dead.
#[test]
fn every_phrase_is_listed_once_and_is_no_command() {
    let mut program = program(None).no_binary_name(true);
    let mut all = [phrases(SYNONYMS), phrases(TIPS)].concat();
    all.sort_unstable();
    assert!(
        all.is_sorted_by(|first, second| first < second),
        "a phrase is listed twice"
    );

    for phrase in all {
        let error = program.try_get_matches_from_mut(phrase.split(' ')).unwrap_err();
        assert!(is_unknown_command(&error), "{phrase}: {error}");
    }
    for phrase in phrases(TIPS) {
        let error = resolve(&mut program, phrase).unwrap_err();
        assert!(error.contains('`'), "{phrase}: {error}");
    }
}
