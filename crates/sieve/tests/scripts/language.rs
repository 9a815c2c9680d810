//! Tests, actions that store, errors and bounds.

use message::mailbox::{Flags, Keyword, SystemFlags};
use sieve::{MAX_SCRIPT_OCTETS, Script};

use crate::account::{Alice, compile};

#[test]
fn conditions() {
    let cases = include_str!("conditions.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let wrong = Vec::from_iter(cases.filter(|line| {
        let (expected, script) = line.split_once(' ').unwrap();
        let plan = Alice::new().run(&[&format!("{} {{ discard; }}", script.replace('⏎', "\n"))]);
        plan.has_failed || plan.stored.is_empty() != (expected == "yes")
    }));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (source, expected) in [
        ("keep;\n/*\n*/ foo;", "line 3: unknown command \"foo\""),
        ("keep", "line 1: expected ';', found the end of the script"),
        ("\nfileinto \"a\";", "line 2: fileinto needs require \"fileinto\""),
        (
            "redirect :copy \"a@b.c\";",
            "line 1: :copy needs require \"copy\"",
        ),
        ("redirect\n\"a\";", "line 2: \"a\" is not an email address"),
        ("redirect \"a\n\n", "line 1: the string has no closing quote"),
        ("require \"x\";", "line 1: \"x\" is not a supported extension"),
        (
            "if header \"a\" {}",
            "line 1: expected the keys for header, found '{'",
        ),
        ("if header :is :matches", "line 1: :matches cannot follow :is"),
    ] {
        assert_eq!(Script::compile(source).unwrap_err().to_string(), expected);
    }
    for (source, expected) in [
        ("keep; require \"copy\";", "must come before"),
        ("if true {} else {} else {}", "must follow"),
        ("}", "expected a command"),
        ("if anyof () {}", "expected a test"),
        ("if size 1 {}", ":over or :under"),
        ("if size :over 99999999999G {}", "too large"),
        (r#"fileinto ["a"];"#, "one string"),
        (r#"set "1" "a";"#, "name of a variable"),
        (r#"set "a" "${b.c}";"#, "unknown namespace"),
        (r#"set "a" "${unicode:d800}";"#, "not a Unicode"),
        (r#"include "${a}";"#, "cannot be used"),
        (r#"addheader "a:" "b";"#, "name of a header"),
        (r#"if string :regex "" "(a{999}){999}" {}"#, "regular expression"),
        (
            r#"if string :contains :comparator "i;ascii-numeric" "" "" {}"#,
            "cannot match",
        ),
        (&"if true {".repeat(9999), "nested"),
        (&format!("if {}", "not ".repeat(9999)), "nested"),
        (&" ".repeat(MAX_SCRIPT_OCTETS), "bytes"),
    ] {
        let why = compile(source).unwrap_err();
        assert!(why.contains(expected), "{expected}: {why}");
    }
}

#[test]
fn the_next_stage_runs_while_the_message_is_to_be_kept() {
    let work = r#"fileinto "Work";"#;
    for (sources, expected) in [
        (["keep;", work], "Work"),
        (["keep;", "discard;"], ""),
        (["keep;", "keep;"], "INBOX"),
        (["stop;", work], "Work"),
        (["discard;", work], ""),
        ([r#"fileinto "INBOX";"#, work], "INBOX"),
        ([r#"fileinto "INBOX"; keep;"#, work], "INBOX Work"),
        ([r#"fileinto "Spam"; keep;"#, ""], "Spam INBOX"),
    ] {
        let [first, second] = sources.map(|source| [("main".to_owned(), compile(source).unwrap())]);
        let plan = Alice::new().run_stages(&[&first, &second]);

        let found = Vec::from_iter(plan.stored.iter().map(|copy| copy.mailbox.as_str()));
        assert_eq!(found.join(" "), expected, "{sources:?}");
    }
}

#[test]
fn where_the_message_is_stored() {
    for (scripts, expected) in [
        (&[""][..], "INBOX"),
        (&["discard;"], ""),
        (&[r#"keep; discard; fileinto "inbox";"#], "INBOX"),
        (&[r#"fileinto :copy "Work";"#], "Work INBOX"),
        (&[r#"fileinto :specialuse "\\junk" "Work";"#], "Spam"),
        (&[r#"fileinto :specialuse "\\Sent" "Work";"#], "Work"),
        (&[r#"if specialuse_exists "Spam" "\\Junk" { discard; }"#], ""),
        (
            &[
                r#"include "count"; include :once "count"; include "count"; fileinto :create "${global.n}${own}";"#,
            ],
            "xx",
        ),
        (
            &[
                r#"include :optional "absent"; include "stop"; discard;"#,
                "discard;",
            ],
            "INBOX",
        ),
        (&["return; keep;", r#"fileinto "Work";"#], "Work"),
        (&[r#"redirect "a@b.c";"#], ""),
        (&[r#"redirect "refused@b.c"; discard;"#], "INBOX"),
    ] {
        let plan = Alice::new().run(scripts);
        let found = Vec::from_iter(plan.stored.iter().map(|copy| copy.mailbox.as_str()));
        assert_eq!(
            (&*found.join(" "), plan.has_failed),
            (expected, false),
            "{scripts:?}"
        );
    }
}

#[test]
fn a_copy_has_the_flags_and_the_header_of_its_moment() {
    let plan = Alice::new().run(&[r#"addflag "\\seen \\Recent a(b"; fileinto :copy :flags "own" "Work"; addheader "A" "1${hex:0d 0a}B: 2";"#]);
    assert_eq!(
        plan.stored[0].flags,
        Flags::new(SystemFlags::NONE, Keyword::new("own"))
    );
    assert_eq!(plan.stored[1].flags, Flags::new(SystemFlags::SEEN, []));
    assert_eq!(plan.stored[0].header, None);
    assert!(
        plan.stored[1]
            .header
            .as_ref()
            .unwrap()
            .starts_with(b"A: 1 B: 2\r\nReceived:")
    );
}

#[test]
fn a_script_that_fails_only_keeps_the_message() {
    let many =
        |command: &str| String::from_iter((0..300).map(|number| command.replace('#', &number.to_string())));
    let long = format!(r#"set "a" "a"; {}"#, many(r#"set "a" "${a}${a}";"#));
    for (script, expected) in [
        (
            "\nfileinto \"Absent\";",
            "\"main\" failed: line 2: there is no mailbox",
        ),
        (r#"fileinto :create "Other Users/a";"#, "other users"),
        (
            r#"include "loop";"#,
            "\"loop\" failed: line 2: the script \"loop\" includes itself",
        ),
        (r#"include "deep";"#, "8 scripts within each other"),
        (r#"include :global "count";"#, "no global script"),
        (r#"redirect "${absent}";"#, "not an email address"),
        (
            r#"addheader "From" "boss@example.org"; redirect "b@b.c";"#,
            "From was changed",
        ),
        (r#"reject "no";"#, "cannot be combined"),
        (r#"vacation "a"; vacation "b";"#, "twice"),
        (&many(r#"include "count";"#), "64 included"),
        (&many(r#"redirect "a#@b.c";"#), "4 redirects"),
        (&many(r#"notify "mailto:a#@b.c";"#), "4 notifications"),
        (&many(r#"fileinto :create "a#";"#), "16 mailboxes"),
        (&many(r#"addheader "a" "b";"#), "64 changes"),
        (&many(r#"set "a#" "";"#), "256 variables"),
        (&many(r#"if duplicate :handle "a#" {}"#), "8 tests"),
        (
            &format!(r#"{long} set "b" "{}";"#, many("${a}")),
            "bytes from variables",
        ),
        (
            &(long.clone() + r#"if string :matches "${a}${a}${a}" "*${a}b" {}"#),
            "steps",
        ),
        (
            &(long.clone() + r#"if string :regex "${a}${a}${a}${a}${a}" "a{999}b" {}"#),
            "steps",
        ),
    ] {
        let plan = Alice::new().run(&[&format!(
            r#"if duplicate {{}} addflag "a"; redirect "a@b.c"; {script}"#
        )]);
        assert!(
            plan.has_failed && plan.notes[0].contains(expected),
            "{expected}: {:?}",
            plan.notes
        );
        assert!(plan.sent.is_empty() && plan.remembered.is_empty());
        assert!(
            matches!(&*plan.stored, [copy] if copy.mailbox.is_inbox() && copy.flags == Flags::default() && copy.header.is_none())
        );
    }
}

#[test]
fn duplicates_are_known_by_handle_and_identifier() {
    let mut alice = Alice::new();
    for (arguments, is_duplicate, remembered) in [
        ("", false, 1),
        ("", true, 0),
        (":last", true, 1),
        (r#":uniqueid "<1@desert.example>""#, true, 0),
        (r#":handle "other""#, false, 1),
        (r#":header "absent""#, false, 0),
        (":seconds 0", false, 0),
    ] {
        let plan = alice.run(&[&format!("if duplicate {arguments} {{ discard; }}")]);
        assert_eq!(
            (plan.stored.is_empty(), plan.remembered.len()),
            (is_duplicate, remembered),
            "{arguments}"
        );
    }
}
