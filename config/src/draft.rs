//! Applies sources over each other, and keeps where each setting comes from and all errors.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::{IpAddr, SocketAddr},
};

use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

use crate::{
    config::Config,
    profile::Profile,
    setting::{Invalid, Setting as _, quoted},
    source::{Content, SettingOrigin, Source},
    text::lookalike,
};

/// The most errors that are listed.
const MAX_ERRORS: usize = 100;
/// The most characters of a key that an error message quotes.
const MAX_SHOWN: usize = 120;
/// How similar a known setting must be to be suggested for an unknown one, from 0 to 1.
const SIMILAR: f64 = 0.8;
/// The port of the listener `mx` if only its host is given.
const SMTP_PORT: u16 = 25;

/// An error in the configuration, in one line: `angarium.toml:12:5: smtp.max_recipient: unknown setting; did you mean
/// smtp.max_recipients?`
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct ConfigError {
    /// The place of the error; [`SettingOrigin::Default`] if something is missing.
    pub origin: SettingOrigin,
    /// The setting or section; empty if the text is not TOML.
    pub key: String,
    /// What is wrong.
    pub message: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.origin != SettingOrigin::Default {
            write!(f, "{}: ", self.origin)?;
        }
        if !self.key.is_empty() {
            write!(f, "{:.MAX_SHOWN$}: ", self.key)?;
        }
        f.write_str(&self.message)
    }
}

/// A configuration while sources are applied.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    pub(crate) config: Config,
    /// Where settings and named sections were set; the others have their defaults.
    pub(crate) origins: BTreeMap<String, SettingOrigin>,
    /// Settings with a wrong value.
    pub(crate) wrong: BTreeSet<String>,
    pub(crate) errors: Vec<ConfigError>,
    /// Whether a part of a source could not be read, so that settings may seem to be missing.
    pub(crate) is_incomplete: bool,
}

impl Draft {
    pub(crate) fn of(profile: Profile) -> Self {
        let mut draft = Self::default();
        for text in profile.texts() {
            draft.apply(&Source {
                origin: SettingOrigin::Profile(profile),
                content: Content::Toml((*text).to_owned()),
            });
        }
        draft.config.server.profile = profile;
        draft
            .origins
            .insert("server.profile".to_owned(), SettingOrigin::Profile(profile));
        draft
    }

    pub(crate) fn apply(&mut self, source: &Source) {
        let text = match &source.content {
            Content::Toml(text) => text,
            Content::Hosts(hosts) => return self.set_hosts(&source.origin, hosts),
            Content::Port(port) => return self.set_port(&source.origin, port),
            Content::Unreadable(why) => {
                self.is_incomplete = true;
                return self.error(source.origin.clone(), "", why.clone());
            }
        };
        let (document, errors) = DeTable::parse_recoverable(text);
        let mut lines = LineIndex::new(&source.origin, text);
        for error in errors {
            let at = error.span().map_or(0, |span| span.start);
            if lines.broken.insert(lines.line(at)) {
                self.is_incomplete = true;
                let mut why = error.message().replace('\n', ", ");
                if let Some(cause) = lookalike(lines.text(text, at)) {
                    why = format!("{why}; {cause}");
                }
                self.error(lines.origin(at), "", why);
            }
        }
        for (name, value) in document.get_ref() {
            let section = name.get_ref().as_ref();
            let (at, is_map) = (
                name.span().start,
                self.config.section(section).map(|it| it.is_map()),
            );
            match (is_map, value.get_ref()) {
                (None, _) => self.unknown(lines.origin(at), &[section]),
                (Some(false), DeValue::Table(settings)) => self.set_all(&lines, section, "", settings),
                (Some(true), DeValue::Table(tables)) => {
                    for (name, value) in tables {
                        self.open(&lines, section, name, value);
                    }
                }
                _ => self.not_a_table(&lines, &[section], value),
            }
        }
    }

    /// Opens a named section of a map, such as `[listeners.mx]`.
    fn open(
        &mut self,
        lines: &LineIndex<'_>,
        section: &str,
        name: &Spanned<impl AsRef<str>>,
        value: &Spanned<DeValue<'_>>,
    ) {
        let (at, name) = (name.span().start, name.get_ref().as_ref());
        let DeValue::Table(settings) = value.get_ref() else {
            return self.not_a_table(lines, &[section, name], value);
        };
        let table = path(&[section, name]);
        match self
            .config
            .section_mut(section)
            .map(|sections| sections.open(name).err())
        {
            Some(Some(expected)) => self.error(lines.origin(at), &table, format!("expected {expected}")),
            _ => {
                self.origins.entry(table).or_insert_with(|| lines.origin(at));
            }
        }
        self.set_all(lines, section, name, settings);
    }

    fn set_all(&mut self, lines: &LineIndex<'_>, section: &str, name: &str, settings: &DeTable<'_>) {
        for (key, value) in settings {
            let at = key.span().start;
            let key = key.get_ref().as_ref();
            let path = path(&[section, name, key]);
            if lines.broken.contains(&lines.line(value.span().start)) {
                self.wrong.insert(path);
                continue;
            }
            let result = self.config.section_mut(section).and_then(|sections| {
                // The settings of a section with a wrong name are checked, too.
                let mut blank = sections.blank();
                sections.open(name).unwrap_or(blank.as_mut()).set(key, value)
            });
            match result {
                Some(Ok(())) => self.set(path, lines.origin(value.span().start)),
                Some(Err(Invalid { at, message })) => {
                    self.error(lines.origin(at), &path, message);
                    self.wrong.insert(path);
                }
                None => self.unknown(lines.origin(at), &[section, name, key]),
            }
        }
    }

    fn set(&mut self, path: String, origin: SettingOrigin) {
        self.wrong.remove(&path);
        self.origins.insert(path, origin);
    }

    /// Sets the IP addresses to which the SMTP listener named `mx` binds, and keeps its port.
    fn set_hosts(&mut self, origin: &SettingOrigin, hosts: &str) {
        let listener = self.config.listeners.entry("mx".to_owned()).or_default();
        let port = listener.bind.first().map_or(SMTP_PORT, SocketAddr::port);
        match Vec::<IpAddr>::read(&string(hosts)) {
            Ok(hosts) => {
                listener.bind = hosts
                    .into_iter()
                    .map(|host| SocketAddr::new(host, port))
                    .collect();
                // A new listener speaks SMTP.
                for key in ["listeners.mx", "listeners.mx.protocol"] {
                    self.origins
                        .entry(key.to_owned())
                        .or_insert_with(|| origin.clone());
                }
                self.set("listeners.mx.bind".to_owned(), origin.clone());
            }
            Err(invalid) => self.error(origin.clone(), "listeners.mx.bind", invalid.message),
        }
    }

    /// Sets the port of the SMTP listener named `mx`, and keeps its IP addresses.
    fn set_port(&mut self, origin: &SettingOrigin, port: &str) {
        let bind = self
            .config
            .listeners
            .get_mut("mx")
            .map(|listener| &mut listener.bind);
        match (u16::read(&string(port)), bind) {
            (Ok(port), Some(bind)) if !bind.is_empty() => {
                bind.iter_mut().for_each(|address| address.set_port(port));
                self.set("listeners.mx.bind".to_owned(), origin.clone());
            }
            (Ok(_), _) => {
                let message = "the listener has no address yet: set SMTP_HOST or --host, too";
                self.error(origin.clone(), "listeners.mx.bind", message.to_owned());
            }
            (Err(invalid), _) => self.error(origin.clone(), "listeners.mx.bind", invalid.message),
        }
    }

    fn not_a_table(&mut self, lines: &LineIndex<'_>, names: &[&str], value: &Spanned<DeValue<'_>>) {
        let path = path(names);
        let invalid = Invalid::new(value, &format!("a table such as [{path}]"));
        self.error(lines.origin(invalid.at), &path, invalid.message);
    }

    fn unknown(&mut self, origin: SettingOrigin, names: &[&str]) {
        if self.errors.len() > MAX_ERRORS {
            return;
        }
        let path = path(names);
        let similar = (path.len() < MAX_SHOWN)
            .then(|| self.similar(names, &path))
            .flatten();
        let message = match similar {
            Some(known) => format!("unknown setting; did you mean {known}?"),
            None => "unknown setting".to_owned(),
        };
        self.error(origin, &path, message);
    }

    /// The section or setting with the most similar name.
    fn similar(&self, names: &[&str], unknown: &str) -> Option<String> {
        let mut known: Vec<String> = Vec::new();
        for (section, sections) in self.config.sections() {
            known.push(section.to_owned());
            let name = match names {
                [_, name, _] if sections.is_map() => name,
                _ => "",
            };
            if sections.is_map() && name.is_empty() {
                continue;
            }
            let keys = sections.blank().keys().iter();
            known.extend(keys.map(|key| path(&[section, name, key.name])));
        }
        // A setting of another section with the same name is most likely the one that was meant.
        let last = names.last()?;
        if let Some(same) = known.iter().find(|known| known.rsplit('.').next() == Some(last)) {
            return Some(same.clone());
        }
        let rated = known
            .into_iter()
            .map(|known| (strsim::jaro_winkler(unknown, &known), known));
        let (similarity, best) = rated.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
        (similarity >= SIMILAR).then_some(best)
    }

    pub(crate) fn error(&mut self, origin: SettingOrigin, key: &str, message: String) {
        if self.errors.len() <= MAX_ERRORS {
            let key = key.to_owned();
            self.errors.push(ConfigError { origin, key, message });
        }
    }

    /// All errors, in the order of their positions in the sources.
    pub(crate) fn take_errors(&mut self) -> Vec<ConfigError> {
        let mut errors = std::mem::take(&mut self.errors);
        errors.sort_by(|a, b| a.origin.cmp(&b.origin));
        if errors.len() > MAX_ERRORS {
            errors.truncate(MAX_ERRORS);
            errors.push(ConfigError {
                origin: SettingOrigin::Default,
                key: String::new(),
                message: format!("there are more than {MAX_ERRORS} errors"),
            });
        }
        errors
    }
}

/// Finds the line of an offset in a text.
struct LineIndex<'o> {
    origin: &'o SettingOrigin,
    /// The byte offset at which each line starts.
    starts: Vec<usize>,
    /// The lines that have a TOML syntax error.
    broken: BTreeSet<usize>,
}

impl<'o> LineIndex<'o> {
    fn new(origin: &'o SettingOrigin, text: &str) -> Self {
        let ends = text.match_indices('\n').map(|(at, _)| at + 1);
        Self {
            origin,
            starts: std::iter::once(0).chain(ends).collect(),
            broken: BTreeSet::new(),
        }
    }

    fn line(&self, at: usize) -> usize {
        self.starts.partition_point(|start| *start <= at)
    }

    /// The line of `text` that has this position.
    fn text<'t>(&self, text: &'t str, at: usize) -> &'t str {
        let start = self.starts.get(self.line(at).saturating_sub(1));
        let rest = start.and_then(|start| text.get(*start..));
        rest.and_then(|rest| rest.lines().next()).unwrap_or_default()
    }

    fn origin(&self, at: usize) -> SettingOrigin {
        let SettingOrigin::File(name, _) = self.origin else {
            return self.origin.clone();
        };
        let line = self.line(at);
        let start = self
            .starts
            .get(line.saturating_sub(1))
            .copied()
            .unwrap_or_default();
        SettingOrigin::File(name.clone(), Some((line, at - start + 1)))
    }
}

/// Joins names into a dotted TOML key, such as `routes."example.org".kind`. Empty names are left out.
pub(crate) fn path(names: &[&str]) -> String {
    let is_bare = |name: &str| {
        name.bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    let name = |name: &&str| {
        if is_bare(name) {
            (*name).to_owned()
        } else {
            quoted(name)
        }
    };
    let names: Vec<String> = names.iter().filter(|name| !name.is_empty()).map(name).collect();
    names.join(".")
}

fn string(text: &str) -> Spanned<DeValue<'static>> {
    Spanned::new(0..0, DeValue::String(text.to_owned().into()))
}
