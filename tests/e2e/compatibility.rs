//! The promises of `docs/operate/upgrading.md`: what version 1 offers and has written is in `tests/stored/version-1`, and must
//! stay usable.

mod offered;

use std::{collections::BTreeMap, env, fs};

use anyhow::Result;

use crate::has;

const INTERFACE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/stored/version-1/interface.txt"
);
const BACKUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/version-1/backup");

const UPDATE: &str = "UPDATE_INTERFACE=1 cargo test --workspace --test e2e compatibility";

/// Words by what they describe. A later version may have more of both.
type Interface = BTreeMap<String, Vec<String>>;

#[tokio::test]
async fn the_interface_of_version_1_is_kept() -> Result<()> {
    let promised = parse(&fs::read_to_string(INTERFACE)?);
    let offered = offered::interface().await?;

    // This comes first, so that an update cannot take a promise back.
    let broken = broken_promises(&promised, &offered);
    assert!(broken.is_empty(), "removed or changed: {broken:#?}");

    if env::var_os("UPDATE_INTERFACE").is_some() {
        return Ok(fs::write(INTERFACE, format(&offered))?);
    }
    let new = additions(&promised, &offered);
    assert!(
        new.is_empty(),
        "not in interface.txt: {new:#?}\nTo promise these, run: {UPDATE}"
    );
    Ok(())
}

#[test]
fn each_kind_of_change_is_noticed() {
    let promised = parse("add\trequired(a,b) .a:string\n");
    let cases: [(&str, &[&str], &[&str]); 7] = [
        ("add\trequired(a,b) .a:string", &[], &[]),
        ("", &["add: required(a,b)", "add: .a:string"], &[]),
        (
            "add\trequired(a,b) .a:integer",
            &["add: .a:string"],
            &["add: .a:integer"],
        ),
        (
            "add\trequired(a,b,c) .a:string",
            &["add: required(a,b)"],
            &["add: required(a,b,c)"],
        ),
        ("add\trequired(a) .a:string", &[], &["add: required(a)"]),
        ("add\trequired(a,b) .a:string .c:string", &[], &["add: .c:string"]),
        (
            "add\trequired(a,b) .a:string\nlist\t--json",
            &[],
            &["list: --json"],
        ),
    ];

    for (text, broken, new) in cases {
        let offered = parse(text);
        assert_eq!(broken_promises(&promised, &offered), broken, "{text}");
        assert_eq!(additions(&promised, &offered), new, "{text}");
    }
}

/// `tests/stored/version-1/backup.sh` has made it.
#[tokio::test]
async fn a_backup_of_version_1_is_restored() -> Result<()> {
    let program = crate::program(&[])?;
    program.run(&format!("restore '{BACKUP}'")).await?;
    // Decodes every record.
    program.run("check store").await?;
    for (line, expected) in [
        ("account show alice@example.org", "works with PLAIN and SCRAM"),
        ("alias show sales@example.org", "alice@example.org"),
        ("mailbox check alice@example.org", "messages"),
        ("mailbox list alice@example.org", "Bills"),
        ("queue list", "friend@elsewhere.example"),
        ("mailing-list member list team@example.org", "bob@example.org"),
        ("sieve show alice@example.org main", "fileinto"),
        ("vacation show alice@example.org", "Away"),
        ("hold list", "tax-audit"),
        ("tenant list", "acme"),
    ] {
        has(program.json(line).await?, &[expected]);
    }
    Ok(())
}

fn broken_promises(promised: &Interface, offered: &Interface) -> Vec<String> {
    missing(promised, offered, |before, now| {
        now == before || requires_less(now, before)
    })
}

fn additions(promised: &Interface, offered: &Interface) -> Vec<String> {
    missing(offered, promised, |now, before| now == before)
}

/// The words of `wanted` for which `found` has no match under the same subject.
fn missing(wanted: &Interface, found: &Interface, matches: fn(&str, &str) -> bool) -> Vec<String> {
    let mut missing = Vec::new();
    for (subject, words) in wanted {
        let candidates = found.get(subject).map(Vec::as_slice).unwrap_or_default();
        for word in words {
            if !candidates.iter().any(|candidate| matches(word, candidate)) {
                missing.push(format!("{subject}: {word}"));
            }
        }
    }
    missing
}

/// A request that was complete still is if one of its fields has become optional.
fn requires_less(now: &str, before: &str) -> bool {
    match (required_fields(now), required_fields(before)) {
        (Some((object, now)), Some((same, before))) => object == same && before.starts_with(&now),
        _ => false,
    }
}

/// The object and the fields in a word such as `.rule:required(name,action)`.
fn required_fields(word: &str) -> Option<(&str, Vec<&str>)> {
    let (object, fields) = word.strip_suffix(')')?.split_once("required(")?;
    Some((object, fields.split_terminator(',').collect()))
}

fn parse(text: &str) -> Interface {
    let mut interface = Interface::new();
    for line in text.lines() {
        let (subject, words) = line.split_once('\t').unwrap();
        interface.insert(subject.to_owned(), words.split(' ').map(str::to_owned).collect());
    }
    interface
}

fn format(interface: &Interface) -> String {
    let mut text = String::new();
    for (subject, words) in interface {
        if !words.is_empty() {
            text += &format!("{subject}\t{}\n", words.join(" "));
        }
    }
    text
}
