//! The promises of `docs/operate/upgrading.md`: what version 1.0 offers and has written is in `tests/stored/version-1`, and must stay usable.

use std::{collections::BTreeMap, fs};

use anyhow::Result;
use operation_schema::command::Field;
use serde_json::Value;
use testkit::{Node, run};

use crate::has;

const INTERFACE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/stored/version-1/interface.txt"
);
const BACKUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/version-1/backup");

/// Commands that are not in the table of operations.
const OTHER_COMMANDS: &str = "serve,setup,shell,check config,check upgrade,restore,salvage,cluster recover";

/// Words by what they describe. A later version may have more of both.
type Interface = BTreeMap<String, Vec<String>>;

#[tokio::test]
async fn the_interface_of_version_1_is_kept() -> Result<()> {
    let (current, mut missing) = (interface().await?, Vec::new());
    for line in fs::read_to_string(INTERFACE)?.lines() {
        let (subject, words) = line.split_once('\t').unwrap();
        let is_kept = |word: &&str| {
            current
                .get(subject)
                .is_some_and(|kept| kept.iter().any(|it| it == word || requires_less(it, word)))
        };
        let lost = words.split(' ').filter(|word| !is_kept(word));
        missing.extend(lost.map(|word| format!("{subject}: {word}")));
    }
    assert!(missing.is_empty(), "removed or changed: {missing:#?}");
    Ok(())
}

/// A request that was complete still is if one of its fields has become optional.
fn requires_less(now: &str, before: &str) -> bool {
    let fields = |word: &str| {
        Some(
            word.strip_prefix("required(")?
                .strip_suffix(')')?
                .split_terminator(',')
                .map(str::to_owned)
                .collect::<Vec<_>>(),
        )
    };
    fields(now)
        .zip(fields(before))
        .is_some_and(|(now, before)| before.starts_with(&now))
}

#[tokio::test]
#[ignore = "adds what is new to tests/stored/version-1/interface.txt, before a release"]
async fn write_the_interface() -> Result<()> {
    let lines = interface()
        .await?
        .into_iter()
        .filter(|(_, words)| !words.is_empty());
    let lines = lines.map(|(subject, words)| format!("{subject}\t{}\n", words.join(" ")));
    Ok(fs::write(INTERFACE, lines.collect::<String>())?)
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

async fn interface() -> Result<Interface> {
    let mut all = Interface::new();
    add_commands(&mut all).await?;
    add_routes(&mut all).await?;
    // Other tests keep these two files equal to the code.
    let mut section = "";
    for line in include_str!("../../config/angarium.toml").lines() {
        let line = line.strip_prefix('#').unwrap_or(line);
        if line.starts_with('[') {
            section = line;
        } else if let Some((key, _)) = line.split_once(" = ").filter(|(key, _)| !key.contains(' ')) {
            all.entry(format!("settings {section}"))
                .or_default()
                .push(key.to_owned());
        }
    }
    for line in include_str!("../../docs/reference/metrics.md").lines() {
        let cells: Vec<_> = line
            .split('|')
            .map(|cell| cell.trim_matches([' ', '`']))
            .collect();
        if let ["", statsd, prometheus, kind, ..] = cells[..]
            && prometheus.starts_with("angarium_")
        {
            all.insert(
                format!("metric {statsd}"),
                vec![prometheus.to_owned(), kind.to_owned()],
            );
        }
    }
    Ok(all)
}

async fn add_commands(all: &mut Interface) -> Result<()> {
    let commands = shell::table::OPERATIONS.iter().map(|it| it.command);
    for command in commands.filter(|it| !it.spec.is_hidden) {
        let fields = command.fields();
        let names = |is_chosen: fn(&Field) -> bool| {
            let chosen = fields.iter().filter(|field| is_chosen(field));
            chosen.map(|field| &*field.name).collect::<Vec<_>>().join(",")
        };
        // One word each, so that neither a further required field nor another order passes.
        let mut takes = vec![
            format!("arguments({})", names(|field| field.is_argument)),
            format!("required({})", names(|field| field.is_required)),
        ];
        let mut answers = Vec::new();
        add_fields("", &command.request(), &mut takes);
        add_fields("", &command.answer(), &mut answers);
        all.insert(format!("request of {}", command.spec.name), takes);
        all.insert(format!("answer of {}", command.spec.name), answers);
    }
    let program = crate::program(&[])?;
    for command in OTHER_COMMANDS.split(',') {
        let words: Vec<_> = command.split(' ').chain(["--help"]).collect();
        let help = String::from_utf8(run(program.bare(&words), "").await?.stdout)?;
        let options = help.lines().filter(|line| line.trim_start().starts_with('-'));
        let options = options.filter_map(|line| line.split([' ', '[']).find(|word| word.starts_with("--")));
        all.insert(
            format!("options of {command}"),
            options.map(str::to_owned).collect(),
        );
    }
    Ok(())
}

/// The fields of a route are those of its command.
async fn add_routes(all: &mut Interface) -> Result<()> {
    let node = Node::new(&[]).await?;
    let description = node.web()?.get("/api/v1/openapi.json").await?.expect(200)?;
    for (path, methods) in description["paths"].as_object().unwrap() {
        for (method, route) in methods.as_object().unwrap() {
            let statuses = route["responses"].as_object().unwrap().keys();
            let mut words = vec![route["operationId"].as_str().unwrap().to_owned()];
            words.extend(statuses.filter(|status| status.starts_with('2')).cloned());
            all.insert(format!("route {path} {method}"), words);
        }
    }
    node.stop().await
}

/// Adds a word for each field of a JSON schema, with its types, and one for each of its fixed values.
fn add_fields(path: &str, schema: &Value, words: &mut Vec<String>) {
    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    let types: Vec<_> = list("type")
        .chain([&schema["type"]])
        .filter_map(Value::as_str)
        .collect();
    if !types.is_empty() && types != ["object"] {
        words.push(format!("{path}:{}", types.join("|")));
    }
    let values = list("enum").chain([&schema["const"]]).filter_map(Value::as_str);
    words.extend(values.map(|value| format!("{path}={}", value.replace(' ', "_"))));
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        add_fields(&format!("{path}.{name}"), field, words);
    }
    if let Some(items) = schema.get("items") {
        add_fields(&format!("{path}[]"), items, words);
    }
    for choice in ["anyOf", "oneOf", "allOf"].into_iter().flat_map(list) {
        add_fields(path, choice, words);
    }
}
