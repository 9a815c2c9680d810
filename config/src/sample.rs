//! The annotated sample configuration: every setting with its default.

use crate::{
    config::Config,
    profile::Profile,
    section::{Key, Section},
};

/// The sample, `config/angarium.toml`.
pub const SAMPLE: &str = include_str!("../angarium.toml");

/// Settings of a listener that are shown even where they have their default.
const ALWAYS_SET: [&str; 3] = ["protocol", "bind", "tls"];

const HEAD: &str = "\
# All settings of Angarium with their defaults, those of the development profile.
#
# To change a default, remove the # at the start of its line and write another value. Check the file with:
# angarium check config --config FILE
#
# Durations are written \"30s\", \"5m\", \"1h30m\" or \"14d\", sizes \"50MiB\" (1024) or \"50MB\" (1000).
#
# This file is generated: cargo run -p config --example sample > config/angarium.toml
";

/// Generates the sample.
pub fn sample() -> String {
    let config = Config::of(Profile::Development);
    let mut text = HEAD.to_owned();
    for (section, sections) in config.sections() {
        let default = sections.blank();
        text += "\n";
        comment(&mut text, default.doc());
        let all = sections.all();
        if all.is_empty() {
            text += &format!("#[{section}.example]\n");
            settings(&mut text, default.as_ref(), |_| false);
        }
        for (index, (name, table)) in all.into_iter().enumerate() {
            let is_set = |key: &Key| match name {
                "" => key.name == "profile",
                _ => ALWAYS_SET.contains(&key.name) || table.get(key.name) != default.get(key.name),
            };
            text += &match name {
                "" => format!("[{section}]\n"),
                _ if index == 0 => format!("[{section}.{name}]\n"),
                _ => format!("\n[{section}.{name}]\n"),
            };
            // Only the first section of a map gets the documentation of its settings.
            if index == 0 {
                settings(&mut text, table, is_set);
            } else {
                for key in table.keys().iter().filter(|key| is_set(key)) {
                    text += &format!("{} = {}\n", key.name, table.get(key.name).unwrap_or_default());
                }
            }
        }
    }
    text
}

fn comment(text: &mut String, lines: &[&str]) {
    for line in lines {
        text.push('#');
        text.push_str(line);
        text.push('\n');
    }
}

/// Appends all settings of a section to the sample configuration, each below its documentation.
fn settings(text: &mut String, section: &dyn Section, is_set: impl Fn(&Key) -> bool) {
    for key in section.keys() {
        text.push('\n');
        comment(text, key.doc);
        if key.needs_restart() {
            comment(text, &[" A change takes effect after a restart."]);
        }
        let value = section.get(key.name);
        if value.is_none() {
            comment(text, &[" Not set by default."]);
        }
        let mark = if is_set(key) { "" } else { "#" };
        let value = value.unwrap_or_else(|| example(key));
        *text += &format!("{mark}{} = {value}\n", key.name);
    }
}

/// An example value for a setting: for a URL the first one in the setting's documentation, otherwise the example of its type.
fn example(key: &Key) -> String {
    let mut quoted = key.doc.iter().flat_map(|line| line.split('`'));
    match quoted.find(|text| text.starts_with("http")) {
        Some(url) if key.example.starts_with("\"http") => format!("\"{url}\""),
        _ => key.example.split(" or ").next().unwrap_or_default().to_owned(),
    }
}
