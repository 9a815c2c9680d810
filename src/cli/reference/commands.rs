//! Generates docs/reference/commands.md from the same clap definitions as the help and the man page.

use clap::{Arg, ArgAction, Command};

use super::{UPDATE, escape, table};
use crate::cli::{help, man, program};

pub(super) fn page() -> String {
    let mut program = man::without_common_options(program(None))
        .disable_help_flag(true)
        .disable_version_flag(true)
        .disable_help_subcommand(true);
    program.build();
    let tasks = help::by_task(&program);

    let mut text = format!(
        "# Commands\n\n\
         Generated from the command line of the program with `{UPDATE}`.\n\n\
         `angarium help COMMAND` and `man angarium` say the same. [Administration](../operate/administration.md) explains how\n\
         commands reach the server. In a synopsis, `<NAME>` is required, `[NAME]` is optional, and `...` means one or more.\n"
    );
    let contents = tasks
        .iter()
        .map(|(task, commands)| [link(task, task), links(commands, "")]);
    text += &table(["task", "commands"], contents);

    text += "\n## Options of most commands\n";
    let common = man::COMMON_OPTIONS.map(term);
    text += &table(
        ["option", "meaning"],
        program.get_arguments().map(argument).chain(common),
    );

    text += "\n## Exit status\n";
    text += &table(["status", "meaning"], man::EXIT_CODES.map(term));

    for (task, commands) in tasks {
        text += &format!("\n## {task}\n");
        for command in commands {
            text += &describe(command, "");
        }
    }
    text
}

/// Describes a command and its subcommands in Markdown. `above` has the names of the parent commands, each followed by a space.
fn describe(command: &Command, above: &str) -> String {
    let name = format!("{above}{}", command.get_name());
    let level = if above.is_empty() { "###" } else { "####" };
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let mut text = format!("\n{level} {name}\n\n{}\n", escape(&about.to_string()));

    // A command that requires a subcommand is only a group, and has no synopsis of its own.
    if !command.is_subcommand_required_set() {
        text += &usage(command);
    }
    if let Some(notes) = command.get_after_help() {
        text += &paragraph(&notes.to_string());
    }

    let above = format!("{name} ");
    let below: Vec<&Command> = command
        .get_subcommands()
        .filter(|below| !below.is_hide_set())
        .collect();
    if !below.is_empty() {
        text += &format!("\nSubcommands: {}\n", links(&below, &above));
    }
    for command in below {
        text += &describe(command, &above);
    }
    text
}

/// The synopsis, the arguments and the options.
fn usage(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let synopsis = usage.lines().next().unwrap().trim_start_matches("Usage: ");
    let mut text = format!("\n```text\n{synopsis}\n```\n");

    let mut visible: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_hide_set()).collect();
    visible.sort_by_key(|arg| !arg.is_positional());
    if !visible.is_empty() {
        text += &table(["argument", "meaning"], visible.into_iter().map(argument));
    }
    text
}

/// The table row for an argument or option: its name and its meaning.
fn argument(arg: &Arg) -> [String; 2] {
    let name = match arg.get_short() {
        Some(short) if arg.get_long().is_some() => format!("`-{short}`, `{arg}`"),
        _ => format!("`{arg}`"),
    };
    let help = arg.get_long_help().or(arg.get_help());
    let mut sentences = Vec::from_iter(help.map(|help| escape(help.to_string().trim_end_matches('.'))));

    if arg.get_action().takes_values() {
        let choices = arg.get_possible_values();
        let choices = choices.iter().filter(|choice| !choice.is_hide_set());
        let choices: Vec<String> = choices.map(|choice| format!("`{}`", choice.get_name())).collect();
        if !choices.is_empty() {
            sentences.push(format!("One of {}", choices.join(", ")));
        }
        if let Some(default) = arg.get_default_values().first() {
            sentences.push(format!("Default: `{}`", default.display()));
        }
    }

    let is_repeatable = !arg.is_positional() && matches!(arg.get_action(), ArgAction::Append);
    if is_repeatable && !sentences.iter().any(|sentence| sentence.contains("repeated")) {
        sentences.push("May be repeated".to_owned());
    }
    [name, sentences.join(". ")]
}

fn term((name, meaning): (&str, &str)) -> [String; 2] {
    [format!("`{name}`"), escape(meaning)]
}

/// Formats the notes that follow the help of a command. Notes with indented lines become a code block; otherwise each line is a
/// sentence.
fn paragraph(notes: &str) -> String {
    if notes.is_empty() {
        return String::new();
    }
    if notes.lines().any(|line| line.starts_with(' ')) {
        return format!("\n```text\n{}\n```\n", notes.trim_end());
    }

    let sentence = |line: &str| match line.strip_prefix("Undo it with: ") {
        Some(undo) => format!("Undo it with `{undo}`."),
        None => escape(line),
    };
    format!("\n{}\n", Vec::from_iter(notes.lines().map(sentence)).join("\n"))
}

fn links(commands: &[&Command], above: &str) -> String {
    let to_command = |command: &&Command| link(command.get_name(), &format!("{above}{}", command.get_name()));
    Vec::from_iter(commands.iter().map(to_command)).join(", ")
}

fn link(text: &str, heading: &str) -> String {
    let anchor = heading.to_lowercase().replace(',', "").replace(' ', "-");
    format!("[{text}](#{anchor})")
}
