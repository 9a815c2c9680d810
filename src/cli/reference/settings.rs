//! Generates docs/reference/settings.md from the sample configuration that the crate `config` generates. The sample has the values of
//! the development profile, so the production defaults come from parsing a minimal configuration.

use config::{Explained, Profile, SettingOrigin, Source};

use super::{UPDATE, escape, table};

/// The minimal production configuration: the required settings, plus an example of each named section for which the sample shows only
/// a profile's values.
const MINIMAL: &str = r#"
server.hostname = "mail.example.org"
tls = { certificate = "chain.pem", key = "key.pem" }
listeners.example = { protocol = "smtp", bind = "0.0.0.0:25" }
tiers.example = {}
"#;

/// Sentences that the sample configuration appends to the description of a setting.
const RESTART: &str = "A change takes effect after a restart.";
const NOT_SET: &str = "Not set by default.";

/// A TOML table of the sample configuration.
struct Section<'s> {
    name: &'s str,
    /// The user-chosen part of the table's name, such as `mx` in `[listeners.mx]`.
    instance: Option<&'s str>,
    /// Whether the development profile really has this table. Otherwise the table is a commented-out example.
    is_active: bool,
    /// The description of the section. Of several tables with one name, only the first has a description.
    about: Vec<&'s str>,
    settings: Vec<Setting<'s>>,
}

struct Setting<'s> {
    name: &'s str,
    value: &'s str,
    is_active: bool,
    about: Vec<&'s str>,
}

pub(super) fn page() -> String {
    let sample = config::sample();
    let sections = read_sample(&sample);
    let kinds: Vec<&[Section<'_>]> = sections.chunk_by(|a, b| a.name == b.name).collect();

    let minimal = [Source::file("minimal.toml", MINIMAL)];
    let production = config::parse_sourced(&minimal, Profile::Production)
        .unwrap()
        .values;

    let mut text = format!(
        "# Settings\n\n\
         Generated from `config/src/sections/` with `{UPDATE}`.\n\n\
         [Configuration](../operate/configuration.md) explains how to change a setting, and\n\
         [config/angarium.toml](../../config/angarium.toml) has them all as a file.\n\n\
         - `angarium reload` applies a change, unless the setting is marked **Needs a restart**.\n\
         - Defaults are those of production, the profile of a server with a configuration file.\n\
         - Durations are written `\"30s\"`, `\"5m\"`, `\"1h30m\"` or `\"14d\"`, sizes `\"50 MB\"` (1000) or `\"50 MiB\"` (1024).\n\
         - A section with `NAME` can appear several times, under names that you choose.\n\n"
    );
    let link = |kind: &&[Section<'_>]| format!("[{0}](#{0})", kind[0].name);
    text += &format!(
        "Sections: {}\n",
        Vec::from_iter(kinds.iter().map(link)).join(", ")
    );

    for kind in kinds {
        text += &describe(&kind[0], &production);
        text += &predefined(kind, &production);
    }
    text
}

/// Splits the sample configuration into its tables. A comment describes the line below it. A `#` without a following space marks a
/// commented-out setting or table.
fn read_sample(sample: &str) -> Vec<Section<'_>> {
    let mut sections: Vec<Section<'_>> = Vec::new();
    let mut comment = Vec::new();
    for line in sample.lines() {
        if line.is_empty() {
            comment.clear();
            continue;
        }
        if line == "#" || line.starts_with("# ") {
            comment.push(line.trim_start_matches('#').trim());
            continue;
        }

        let about = std::mem::take(&mut comment);
        let is_active = !line.starts_with('#');
        let line = line.trim_start_matches('#');
        if let Some((name, value)) = line.split_once(" = ") {
            let setting = Setting {
                name,
                value,
                is_active,
                about,
            };
            sections.last_mut().unwrap().settings.push(setting);
        } else {
            let mut parts = line.trim_matches(['[', ']']).split('.');
            sections.push(Section {
                name: parts.next().unwrap(),
                instance: parts.next(),
                is_active,
                about,
                settings: Vec::new(),
            });
        }
    }
    sections
}

fn describe(section: &Section<'_>, production: &[Explained]) -> String {
    let name = section.name;
    let heading = if section.instance.is_some() {
        format!("[{name}.NAME]")
    } else {
        format!("[{name}]")
    };
    let text = format!("\n## {name}\n\n`{heading}`: {}\n", prose(&section.about));

    let row = |setting: &Setting<'_>| {
        let mut meaning = prose(&setting.about);
        if setting.about.contains(&RESTART) {
            meaning += " **Needs a restart.**";
        }
        [
            format!("`{}`", setting.name),
            default(section, setting, production),
            meaning,
        ]
    };
    text + &table(
        ["setting", "default", "meaning"],
        section.settings.iter().map(row),
    )
}

fn default(section: &Section<'_>, setting: &Setting<'_>, production: &[Explained]) -> String {
    if setting.about.join(" ").contains(". Required.") {
        return "required".to_owned();
    }

    let show = |value: Option<&str>| value.map_or("not set".to_owned(), |value| format!("`{value}`"));
    let in_sample = (!setting.about.contains(&NOT_SET)).then_some(setting.value);
    let instance = if section.instance.is_some() {
        ".example"
    } else {
        ""
    };
    let key = format!("{}{instance}.{}", section.name, setting.name);

    // A value that `MINIMAL` sets is not a default.
    let is_default = |it: &&Explained| it.key == key && !matches!(it.origin, SettingOrigin::File(..));
    let Some(found) = production.iter().find(is_default) else {
        return show(in_sample);
    };

    let in_production = found.value.as_deref();
    if in_production == in_sample || section.instance.is_some() {
        show(in_production)
    } else {
        format!("{}; in development {}", show(in_production), show(in_sample))
    }
}

/// Describes the named sections that a profile predefines, such as the listeners for development.
fn predefined(kind: &[Section<'_>], production: &[Explained]) -> String {
    let first = &kind[0];
    let Some(instance) = first.instance.filter(|_| first.is_active) else {
        return String::new();
    };

    let prefix = format!("{}.{instance}.", first.name);
    let is_in_production = production.iter().any(|it| it.key.starts_with(&prefix));
    let profile = if is_in_production {
        "Every profile"
    } else {
        "The development profile"
    };

    let row = |section: &Section<'_>| {
        let set = section.settings.iter().filter(|setting| setting.is_active);
        let set: Vec<String> = set.map(|it| format!("`{} = {}`", it.name, it.value)).collect();
        [format!("`{}`", section.instance.unwrap()), set.join(", ")]
    };
    format!(
        "\n{profile} has these:\n{}",
        table(["name", "settings"], kind.iter().map(row))
    )
}

/// Joins the lines of a description into one paragraph, and turns paths of manual pages into links.
fn prose(lines: &[&str]) -> String {
    let lines = lines.iter().filter(|line| ![RESTART, NOT_SET].contains(line));
    let text = escape(&Vec::from_iter(lines.copied()).join(" "));

    let link = |word: &str| match word.strip_prefix("docs/").and_then(|rest| rest.split_once(".md")) {
        Some((page, punctuation)) => format!("[{page}](../{page}.md){punctuation}"),
        None => word.to_owned(),
    };
    Vec::from_iter(text.split(' ').map(link)).join(" ")
}
