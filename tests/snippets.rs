//! The snippets of the manual: its configuration is valid, and its commands and their options exist.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use config::{Profile, Source};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Another test keeps it equal to what the program offers.
const INTERFACE: &str = include_str!("stored/version-1/interface.txt");

#[test]
fn configuration_is_valid() -> Result<()> {
    let snippets = snippets("toml")?;
    ensure!(snippets.len() > 20, "only {} snippets", snippets.len());

    let mut errors = Vec::new();
    for (page, text) in snippets {
        // The profile supplies the host name and the listeners, which most snippets leave out.
        let file = Source::file(&page.display().to_string(), text);
        if let Err(found) = config::parse(&[file], Profile::Development) {
            errors.extend(found.iter().map(ToString::to_string));
        }
    }

    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

#[test]
fn commands_and_options_exist() -> Result<()> {
    let offered = offered_commands();

    let mut checked = 0;
    let mut errors = Vec::new();
    for (page, text) in snippets("sh")? {
        for words in calls(&text) {
            checked += 1;
            if let Err(error) = check_call(&offered, &words) {
                errors.push(format!("{}: {}: {error}", page.display(), words.join(" ")));
            }
        }
    }

    ensure!(checked > 200, "only {checked} commands");
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

#[test]
fn wrong_commands_are_noticed() {
    let offered = offered_commands();
    let script = "angarium account add bob@example.org \\\n  --dry-run    # --no\n\
                  angarium acount list\n\
                  cat file | ./angarium account ad --json\n\
                  angarium account list --jsno | grep --count bob\n";

    let results = Vec::from_iter(
        calls(script)
            .iter()
            .map(|words| check_call(&offered, words).is_ok()),
    );
    assert_eq!(results, [true, false, false, false]);
}

/// The blocks of a language in the README and in `docs`, each with its page.
fn snippets(language: &str) -> Result<Vec<(PathBuf, String)>> {
    let mut snippets = Vec::new();
    for page in pages()? {
        let markdown = fs::read_to_string(Path::new(ROOT).join(&page))?;

        let mut block = None::<String>;
        for event in Parser::new(&markdown) {
            match event {
                Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))) if *name == *language => {
                    block = Some(String::new());
                }
                Event::Text(text) => block.iter_mut().for_each(|block| *block += &text),
                Event::End(TagEnd::CodeBlock) => {
                    snippets.extend(block.take().map(|text| (page.clone(), text)))
                }
                _ => {}
            }
        }
    }
    Ok(snippets)
}

fn pages() -> Result<Vec<PathBuf>> {
    let mut pages = vec![PathBuf::from("README.md")];
    let mut directories = vec![PathBuf::from("docs")];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(Path::new(ROOT).join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    Ok(pages)
}

/// The options of each command, and of each group of commands.
fn offered_commands() -> BTreeMap<&'static str, Vec<&'static str>> {
    let mut commands = BTreeMap::new();
    for line in INTERFACE.lines() {
        if let Some((name, options)) = line
            .strip_prefix("options of ")
            .and_then(|it| it.split_once('\t'))
        {
            commands.insert(name, Vec::from_iter(options.split(' ')));
        }
    }
    commands
}

/// The arguments of each call of the program in a script.
fn calls(script: &str) -> Vec<Vec<String>> {
    let mut calls = Vec::new();
    for line in script.replace("\\\n", " ").lines() {
        let code = line.split(" #").next().unwrap_or_default();
        for command in code.split(['|', ';', '&', '(', ')']) {
            let mut words = command.split_whitespace();
            if words
                .next()
                .is_some_and(|program| Path::new(program).ends_with("angarium"))
            {
                calls.push(words.map(str::to_owned).collect());
            }
        }
    }
    calls
}

fn check_call(offered: &BTreeMap<&str, Vec<&str>>, words: &[String]) -> Result<()> {
    if words.first().is_some_and(|word| word == "help") {
        return Ok(());
    }

    let mut beginnings = (1..=words.len())
        .rev()
        .map(|length| words.split_at(length).0.join(" "));
    let name = beginnings
        .find(|name| offered.contains_key(name.as_str()))
        .context("no such command")?;
    let options = &offered[name.as_str()];

    // Some commands, such as `backup`, have both arguments and subcommands.
    let has_subcommands = offered.keys().any(|other| other.starts_with(&format!("{name} ")));
    let has_own_options = options.iter().any(|option| !option.contains("--help"));
    ensure!(has_own_options || !has_subcommands, "no such subcommand");

    for word in words.iter().filter(|word| word.starts_with("--")) {
        let option = word.split('=').next().unwrap_or_default();
        ensure!(options.contains(&option), "no option {option}");
    }
    Ok(())
}
