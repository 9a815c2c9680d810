//! What today's program offers: operations, commands, routes, settings and metrics.

use anyhow::{Result, ensure};
use operation_schema::command::Field;
use serde_json::Value;
use testkit::{Node, run};

use super::Interface;

pub(super) async fn interface() -> Result<Interface> {
    let mut all = Interface::new();
    add_operations(&mut all);
    add_commands(&mut all).await?;
    add_routes(&mut all).await?;

    // Other tests keep these two files equal to the code.
    let mut section = "";
    for line in include_str!("../../../config/angarium.toml").lines() {
        let line = line.strip_prefix('#').unwrap_or(line);
        if line.starts_with('[') {
            section = line;
        } else if let Some((key, _)) = line.split_once(" = ").filter(|(key, _)| !key.contains(' ')) {
            all.entry(format!("settings {section}"))
                .or_default()
                .push(key.to_owned());
        }
    }

    for line in include_str!("../../../docs/reference/metrics.md").lines() {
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

/// Also those that the help hides: routes and other commands use them.
fn add_operations(all: &mut Interface) {
    for command in shell::table::OPERATIONS.iter().map(|it| it.command) {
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
        add_fields("", &command.request(), Direction::Request, &mut takes);
        add_fields("", &command.answer(), Direction::Answer, &mut answers);
        all.insert(format!("request of {}", command.spec.name), takes);
        all.insert(format!("answer of {}", command.spec.name), answers);
    }
}

/// Reads the help of each command. Their names are from the manual, which another test keeps equal to the code.
async fn add_commands(all: &mut Interface) -> Result<()> {
    let program = crate::program(&[])?;
    let manual = include_str!("../../../docs/reference/commands.md");
    let headings = manual.lines().filter(|line| line.starts_with("###"));

    // The empty name is the program itself.
    for name in headings
        .map(|line| line.trim_start_matches(['#', ' ']))
        .chain([""])
    {
        let words: Vec<&str> = name.split_whitespace().chain(["--help"]).collect();
        let output = run(program.bare(&words), "").await?;
        ensure!(output.status.success(), "{name:?} has no help");
        let help = String::from_utf8(output.stdout)?;

        let name = if name.is_empty() { "angarium" } else { name };
        all.insert(format!("options of {name}"), options(&help));
        if !all.contains_key(&format!("request of {name}")) {
            all.insert(format!("usage of {name}"), vec![required_words(&help)]);
        }
    }
    Ok(())
}

/// The short and long options in a help text, and the fixed values of options and arguments.
fn options(help: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut described = "";
    let entries = help.lines().filter(|line| line.starts_with(' '));
    for line in entries.map(str::trim_start) {
        // A long help has a line for each value.
        if let Some(item) = line.strip_prefix("- ") {
            words.push(format!("{described}={}", item.split([':', ' ']).next().unwrap()));
            continue;
        }

        // Such as `-c, --config <FILE>`.
        let synopsis = line.split("  ").next().unwrap();
        let parts = synopsis
            .split([' ', ',', '[', '.'])
            .filter(|part| !part.is_empty());
        let names: Vec<&str> = parts.take_while(|part| part.starts_with('-')).collect();
        if let Some(last) = names.last() {
            described = last;
            words.push(described.to_owned());
            if !synopsis.contains(" <") {
                words.push(format!("{described}:flag"));
            }
            if synopsis.contains('<') {
                words.push(format!("{described}:value"));
            }
        }
        if let [short, long] = names[..] {
            words.push(format!("{short},{long}"));
        }

        if let Some((_, rest)) = line.split_once("[possible values: ") {
            for value in rest.split(']').next().unwrap().split(", ") {
                words.push(format!("{described}={value}"));
            }
        }
    }
    words
}

/// What the synopsis in a help text requires, as one word.
fn required_words(help: &str) -> String {
    let synopsis = help.lines().find(|line| line.starts_with("Usage: ")).unwrap();
    let required: Vec<&str> = synopsis
        .split(' ')
        .filter(|word| word.starts_with(['<', '-']))
        .collect();
    format!("required({})", required.join(","))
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

#[derive(Clone, Copy)]
enum Direction {
    Request,
    Answer,
}

/// Adds a word for each field of a JSON schema, with its types, and one for each of its fixed values.
fn add_fields(path: &str, schema: &Value, direction: Direction, words: &mut Vec<String>) {
    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    let types: Vec<_> = list("type")
        .chain([&schema["type"]])
        .filter_map(Value::as_str)
        .collect();
    if !types.is_empty() {
        words.push(format!("{path}:{}", types.join("|")));
    }
    let values = list("enum").chain([&schema["const"]]).filter_map(Value::as_str);
    words.extend(values.map(|value| format!("{path}={}", value.replace(' ', "_"))));

    let required: Vec<&str> = list("required").filter_map(Value::as_str).collect();
    match direction {
        // A request may not need more than before. Its top level has a word of its own.
        Direction::Request if !path.is_empty() && types.contains(&"object") => {
            words.push(format!("{path}:required({})", required.join(",")));
        }
        Direction::Request => {}
        // An answer may not leave out more than before.
        Direction::Answer => words.extend(required.iter().map(|name| format!("{path}.{name}:always"))),
    }

    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        add_fields(&format!("{path}.{name}"), field, direction, words);
    }
    if let Some(items) = schema.get("items") {
        add_fields(&format!("{path}[]"), items, direction, words);
    }
    for (index, item) in list("prefixItems").enumerate() {
        add_fields(&format!("{path}[{index}]"), item, direction, words);
    }
    if let Some(others) = schema.get("additionalProperties") {
        add_fields(&format!("{path}.*"), others, direction, words);
    }
    for choice in ["anyOf", "oneOf", "allOf"].into_iter().flat_map(list) {
        add_fields(path, choice, direction, words);
    }
}
