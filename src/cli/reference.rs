//! Generates the manual's reference pages for settings and commands. This module is compiled only for tests, which compare the
//! generated pages with the files in docs/, or rewrite the files if `UPDATE_DOCS` is set.

mod commands;
mod settings;

use std::{env, fs, path::Path};

const UPDATE: &str = "UPDATE_DOCS=1 cargo test --workspace --lib cli::reference";

#[test]
fn the_page_of_settings_is_current() {
    compare_or_update("docs/reference/settings.md", &settings::page());
}

#[test]
fn the_page_of_commands_is_current() {
    compare_or_update("docs/reference/commands.md", &commands::page());
}

fn compare_or_update(file: &str, page: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    if env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, page).unwrap();
    }

    let is_current = fs::read_to_string(&path).is_ok_and(|saved| saved == page);
    assert!(is_current, "{file} is out of date; run: {UPDATE}");
}

/// Escapes plain text for Markdown. Text between backticks is left unchanged, as code.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    let mut is_code = false;
    for c in text.chars() {
        if c == '`' {
            is_code = !is_code;
        } else if !is_code && "\\*<~".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

/// Formats a Markdown table, preceded by an empty line. The cells must already be Markdown.
fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut text = format!("\n| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}
