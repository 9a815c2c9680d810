//! `angarium man`: one man page with all commands, generated from the command line.

use std::io;

use clap::{Arg, Command};
use clap_mangen::{
    Man,
    roff::{Roff, bold, roman},
};

use super::help;

const DESCRIPTION: &str = "\
Angarium receives and sends mail, filters spam, and serves mailboxes, calendars and contacts. \
The command serve runs the server. Most other commands administer a running server over the socket shell.sock in its data \
directory; many also work on the store of a stopped one.";

/// Options that nearly all commands have, and that the man page explains only once. A command with its own meaning of `--node` still
/// lists that option.
pub(super) const COMMON_OPTIONS: [(&str, &str); 4] = [
    ("--json", "Print the answer as JSON"),
    ("--dry-run", "Only check and show what a command would change"),
    ("--reason TEXT", "The reason for a change, for the audit log"),
    ("--node NAME", "Run it on this node of the cluster"),
];

const ENVIRONMENT: [(&str, &str); 3] = [
    (
        "SMTP_CONFIG_FILE",
        "The configuration file, unless --config names one",
    ),
    (
        "ANGARIUM__SECTION__KEY",
        "Overrides the setting section.key of the file, such as ANGARIUM__LOG__LEVEL",
    ),
    ("NO_COLOR", "Turns colours off"),
];

const FILES: [(&str, &str); 3] = [
    (
        crate::sources::INSTALLED,
        "The configuration of an installed server",
    ),
    ("/var/lib/angarium", "Its data directory"),
    (
        "/usr/share/doc/angarium/angarium.toml",
        "Every setting with its default, from the Debian package",
    ),
];

pub(super) const EXIT_CODES: [(&str, &str); 5] = [
    ("0", "Success"),
    ("1", "The command failed, or a check has findings"),
    ("2", "An error in the command line or the configuration"),
    ("3", "No server is running, or it does not answer"),
    ("4", "Permission denied"),
];

/// Renders the man page in roff format.
pub(super) fn page(program: Command) -> anyhow::Result<String> {
    let mut program = without_common_options(program)
        .long_about(DESCRIPTION)
        .subcommand_value_name("COMMAND")
        .disable_help_subcommand(true);
    program.build();
    let man = Man::new(program.clone()).title("ANGARIUM").manual("Angarium");

    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    write_list(&mut page, "WHERE TO START", &help::FIRST_STEPS)?;
    man.render_options_section(&mut page)?;
    write_list(&mut page, "OPTIONS OF MOST COMMANDS", &COMMON_OPTIONS)?;

    for (task, commands) in help::by_task(&program) {
        Roff::new()
            .control("SH", [task.to_uppercase().as_str()])
            .to_writer(&mut page)?;
        for command in commands {
            write_command(&mut page, command)?;
        }
    }

    write_list(&mut page, "ENVIRONMENT", &ENVIRONMENT)?;
    write_list(&mut page, "FILES", &FILES)?;
    write_list(&mut page, "EXIT STATUS", &EXIT_CODES)?;
    Ok(String::from_utf8(page)?)
}

/// Hides the common options in all subcommands, because the page explains them only once.
pub(super) fn without_common_options(command: Command) -> Command {
    let hide = |option: Arg| {
        let about = option.get_help().map(ToString::to_string).unwrap_or_default();
        let is_common = match option.get_long() {
            Some("config" | "data" | "set" | "json" | "dry-run" | "reason") => true,
            Some("node") => COMMON_OPTIONS.iter().any(|(_, common)| *common == about),
            _ => false,
        };
        option.hide(is_common)
    };
    command.mut_subcommands(|below| without_common_options(below.disable_help_flag(true).mut_args(hide)))
}

/// Writes the section for a command, followed by the sections for its subcommands.
fn write_command(page: &mut Vec<u8>, command: &Command) -> anyhow::Result<()> {
    // A command that requires a subcommand is only a group, and gets no section of its own.
    if !command.is_subcommand_required_set() {
        let usage = command.clone().render_usage().to_string();
        let usage = usage.lines().next().unwrap_or_default();
        let mut text = Roff::new();
        text.control("SS", [usage.trim_start_matches("Usage: ")]);

        let paragraphs = [command.get_about(), command.get_after_help()];
        for paragraph in paragraphs.into_iter().flatten() {
            for line in paragraph.to_string().lines() {
                text.text([roman(line)]).control("br", []);
            }
        }
        text.to_writer(page)?;

        // Write the options without their `.SH` heading, which would end the enclosing section.
        let mut options = Vec::new();
        Man::new(command.clone()).render_options_section(&mut options)?;
        let options = String::from_utf8(options)?;
        for line in options
            .split_inclusive('\n')
            .filter(|line| !line.starts_with(".SH"))
        {
            page.extend(line.as_bytes());
        }
    }

    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        write_command(page, below)?;
    }
    Ok(())
}

/// A section of terms and their explanations.
fn write_list(page: &mut Vec<u8>, heading: &str, items: &[(&str, &str)]) -> io::Result<()> {
    let mut text = Roff::new();
    text.control("SH", [heading]);
    for (term, explanation) in items {
        text.control("TP", [])
            .text([bold(*term)])
            .text([roman(*explanation)]);
    }
    text.to_writer(page)
}
