//! Removes the settings from before version 1.0 from the sources of a configuration, and passes their values to the settings that
//! replace them (their successors).
//!
//! If any source sets a successor explicitly, the successor wins, whichever source has the old setting.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use config::{
    ConfigError, OutboundConfig, SettingOrigin, Source, StoreConfig, parse_duration, print_duration,
};
use serde_json::Value;
use toml::de::{DeTable, DeValue};

const RETRY_FIRST: &str = "queue.retry_first";
const RETRY_LONGEST: &str = "queue.retry_longest";
const RETRY_FOR: &str = "queue.retry_for";
const IDEMPOTENCE: &str = "store.idempotence_retention";
const MAX_FEED: &str = "store.max_feed";
const OLD: [&str; 5] = [RETRY_FIRST, RETRY_LONGEST, RETRY_FOR, IDEMPOTENCE, MAX_FEED];

const RETRY: &str = "queue.retry";
const EXPIRE: &str = "outbound.expire";
const WARN_AFTER: &str = "outbound.warn_after";
const TRAIL: &str = "store.trail_retention";
const SUCCESSORS: [&str; 4] = [RETRY, EXPIRE, WARN_AFTER, TRAIL];

/// The warning for a route of the old kind "local". That kind meant "deliver as if there were no route", which is called "mx" today.
const LOCAL_ROUTE: &str = "is of the old kind \"local\", which is now \"mx\", as without a route; remove it";

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// The value of a setting, and the source that has set it.
#[derive(Clone)]
struct Given {
    /// The value, or an empty string if the value is not a TOML string.
    value: String,
    origin: SettingOrigin,
}

/// Collects old settings. Sources must be passed in the order in which they override each other.
#[derive(Default)]
pub(crate) struct OldSettings {
    /// Old settings and their successors, each from the last source that has it.
    given: BTreeMap<&'static str, Given>,
    /// The empty tables below `routes` in the file. They were local routes, because the default of `kind` used to be "local".
    empty_routes: Vec<(String, SettingOrigin)>,
    translated: Translated,
}

/// The result of translating the old settings: replacement values, warnings and errors.
#[derive(Default)]
pub(crate) struct Translated {
    /// Sources that set the successors. They must be applied after all other sources.
    pub(crate) sources: Vec<Source>,
    /// One warning for each old setting that was found.
    pub(crate) warnings: Vec<String>,
    /// Old settings with wrong values.
    pub(crate) errors: Vec<ConfigError>,
}

impl OldSettings {
    /// Collects the old settings of a configuration file, and overwrites them with spaces in `content`, so that errors in other
    /// settings keep their line and column numbers.
    pub(crate) fn take_from_file(&mut self, name: &str, content: &mut [u8]) {
        // Ignore a file that cannot be parsed here: the real configuration parser reports the error later.
        let Ok(text) = String::from_utf8(content.to_vec()) else {
            return;
        };
        let (document, _) = DeTable::parse_recoverable(&text);
        let section = |name: &str| document.get_ref().get(name)?.get_ref().as_table();

        for setting in OLD.into_iter().chain(SUCCESSORS) {
            let found = setting
                .split_once('.')
                .and_then(|(table, key)| section(table)?.get_key_value(key));
            let Some((key, value)) = found.filter(|(_, value)| value.get_ref().as_table().is_none()) else {
                continue;
            };

            let given = Given {
                value: value.get_ref().as_str().unwrap_or_default().to_owned(),
                origin: place(name, &text, key.span().start),
            };
            self.given.insert(setting, given);
            if OLD.contains(&setting) {
                blank(content, key.span().start..value.span().end);
            }
        }

        for (route, settings) in section("routes").into_iter().flatten() {
            let origin = place(name, &text, route.span().start);
            // Quote the route's name as a JSON string, which is also a valid TOML string.
            let route = format!("routes.{}", Value::from(route.get_ref().as_ref()));
            let settings = settings.get_ref();

            if let Some(kind) = settings.get("kind")
                && kind.get_ref().as_str() == Some("local")
                && let Some(value) = content.get_mut(kind.span())
            {
                value.fill(b' ');
                value.iter_mut().zip(b"'mx'").for_each(|(old, new)| *old = *new);
                self.warn_of_route(&origin, &route);
            } else if settings.as_table().is_some_and(DeTable::is_empty) {
                self.empty_routes.push((route, origin));
            }
        }
    }

    /// Removes old settings from the variables of the environment.
    pub(crate) fn take_from_environment(&mut self, variables: &mut Vec<(String, String)>) {
        variables.retain_mut(|(name, value)| {
            let Some(key) = name.strip_prefix("ANGARIUM__") else {
                return true;
            };
            let key = key.to_lowercase().replace("__", ".");
            !self.take(&key, value, SettingOrigin::Environment(name.as_str().into()))
        });
    }

    /// Removes old settings from the values of `--set`.
    pub(crate) fn take_from_command_line(&mut self, settings: &mut Vec<String>) {
        settings.retain_mut(|setting| {
            let Some((key, value)) = setting.split_once('=') else {
                return true;
            };
            let plain_key = key.replace(['"', '\'', ' '], "");
            let mut value = value.to_owned();

            let is_old = self.take(&plain_key, &mut value, SettingOrigin::CommandLine("--set".into()));
            *setting = format!("{key}={value}");
            !is_old
        });
    }

    /// Records a setting from the environment or the command line, and rewrites the route kind "local" in `value`. Returns whether the
    /// setting is an old one that the caller must remove.
    fn take(&mut self, key: &str, value: &mut String, origin: SettingOrigin) -> bool {
        // The value may be quoted as in TOML.
        let parsed = DeValue::parse(value.trim()).ok();
        let unquoted = parsed.as_ref().and_then(|parsed| parsed.get_ref().as_str());
        let unquoted = unquoted.unwrap_or(value.trim()).to_owned();
        drop(parsed);

        if key.starts_with("routes") {
            // This setting may fill a route table that is empty in the file, so empty tables no longer count as old local routes.
            self.empty_routes.clear();
            if let Some(route) = key.strip_suffix(".kind")
                && unquoted == "local"
            {
                "mx".clone_into(value);
                self.warn_of_route(&origin, route);
            }
        }

        let Some(setting) = OLD.into_iter().chain(SUCCESSORS).find(|setting| *setting == key) else {
            return false;
        };
        self.given.insert(
            setting,
            Given {
                value: unquoted,
                origin,
            },
        );
        OLD.contains(&setting)
    }

    /// Translates the collected old settings into their successors.
    pub(crate) fn translate(mut self) -> Translated {
        self.translate_waits();
        self.translate_expiry();
        self.translate_retention();
        self.warn(MAX_FEED, "has no effect any more; remove it");

        for (route, origin) in std::mem::take(&mut self.empty_routes) {
            let kind = source(&origin, &format!("{route}.kind"), &"mx".into());
            self.translated.sources.push(kind);
            self.warn_of_route(&origin, &route);
        }
        self.translated
    }

    /// Translates the old exponential backoff, which doubled from `retry_first` up to `retry_longest`, into the list `queue.retry`.
    fn translate_waits(&mut self) {
        let first = self.duration(RETRY_FIRST, SECOND, DAY);
        let longest = self.duration(RETRY_LONGEST, SECOND, DAY);
        if first.is_none() && longest.is_none() {
            return;
        }
        let mut wait = first.unwrap_or(30 * SECOND);
        let longest = longest.unwrap_or(HOUR);
        if wait > longest {
            let message = format!("{RETRY_FIRST} is more than {RETRY_LONGEST}");
            return self.error(
                if first.is_some() {
                    RETRY_FIRST
                } else {
                    RETRY_LONGEST
                },
                message,
            );
        }

        let mut waits = vec![print_duration(wait)];
        while wait < longest {
            wait = longest.min(2 * wait);
            waits.push(print_duration(wait));
        }

        let waits = Value::from(waits);
        self.replace(RETRY_FIRST, RETRY, &waits, "");
        self.replace(RETRY_LONGEST, RETRY, &waits, "");
    }

    fn translate_expiry(&mut self) {
        let Some(time) = self.duration(RETRY_FOR, MINUTE, 30 * DAY) else {
            return;
        };
        let value = Value::from(print_duration(time));
        let note = " (mail is returned to its sender after that time, no longer held)";
        self.replace(RETRY_FOR, EXPIRE, &value, note);

        // Lower `outbound.warn_after` too, so that the delay warning to the sender is not due after the message has expired.
        let is_free = |key: &str| !self.given.contains_key(key);
        if time < OutboundConfig::default().warn_after && is_free(EXPIRE) && is_free(WARN_AFTER) {
            self.replace(RETRY_FOR, WARN_AFTER, &value, "");
        }
    }

    /// Translates `store.idempotence_retention` into `store.trail_retention`, because duplicate deliveries are now detected by a
    /// message's trail. The old setting can lengthen the retention, but never shortens it.
    fn translate_retention(&mut self) {
        let Some(time) = self.duration(IDEMPOTENCE, HOUR, 3_650 * DAY) else {
            return;
        };
        let time = time.max(StoreConfig::default().trail_retention);
        self.replace(IDEMPOTENCE, TRAIL, &print_duration(time).into(), "");
    }

    /// Parses an old setting as a duration. Records an error, and returns `None`, if the value is not between `least` and `most`.
    fn duration(&mut self, key: &str, least: Duration, most: Duration) -> Option<Duration> {
        let duration = parse_duration(&self.given.get(key)?.value);
        let duration = duration.filter(|duration| (least..=most).contains(duration));
        if duration.is_none() {
            let [least, most] = [least, most].map(print_duration);
            self.error(key, format!("expected a duration from \"{least}\" to \"{most}\""));
        }
        duration
    }

    /// Sets the successor `new` of the setting `old`, unless a source sets the successor explicitly. Warns in both cases.
    fn replace(&mut self, old: &str, new: &str, value: &Value, note: &str) {
        if self.given.contains_key(new) {
            return self.warn(
                old,
                &format!("is ignored, because its successor {new} is set; remove it"),
            );
        }
        if let Some(given) = self.given.get(old) {
            self.translated.sources.push(source(&given.origin, new, value));
            self.warn(
                old,
                &format!("now stands for {new} = {value}{note}; write that instead"),
            );
        }
    }

    fn warn(&mut self, key: &str, text: &str) {
        if let Some(Given { origin, .. }) = self.given.get(key) {
            self.translated.warnings.push(format!("{origin}: {key} {text}"));
        }
    }

    fn warn_of_route(&mut self, origin: &SettingOrigin, route: &str) {
        self.translated
            .warnings
            .push(format!("{origin}: {route} {LOCAL_ROUTE}"));
    }

    fn error(&mut self, key: &str, message: String) {
        if let Some(given) = self.given.get(key) {
            self.translated.errors.push(ConfigError {
                origin: given.origin.clone(),
                key: key.to_owned(),
                message,
            });
        }
    }
}

/// Builds a source that sets one successor, with the origin of the old setting, so that errors point to the right option or line.
fn source(origin: &SettingOrigin, key: &str, value: &Value) -> Source {
    match origin {
        SettingOrigin::File(name, Some((line, _))) => {
            let lines_before = "\n".repeat(line.saturating_sub(1));
            Source::file(name, format!("{lines_before}{key} = {value}"))
        }
        _ => Source::option(&origin.to_string(), key, &value.to_string()),
    }
}

fn place(file: &str, text: &str, at: usize) -> SettingOrigin {
    let before = text.get(..at).unwrap_or_default();
    let line = before.matches('\n').count() + 1;
    let column = before.rsplit('\n').next().unwrap_or_default().len() + 1;
    SettingOrigin::File(file.into(), Some((line, column)))
}

/// Overwrites a setting with spaces. The setting may be `key = value` in a table, `section.key = value`, or an entry of an inline
/// table with its comma.
fn blank(content: &mut [u8], setting: Range<usize>) {
    let before = content.get(..setting.start).unwrap_or_default();
    let separator = before.iter().rposition(|byte| b"\n{,".contains(byte));
    let start = separator.map_or(0, |at| at + 1);

    let after = content.get(setting.end..).unwrap_or_default();
    let rest = after.trim_ascii_start().strip_prefix(b",").unwrap_or(after);
    let end = content.len() - rest.len();

    for byte in content.get_mut(start..end).unwrap_or_default() {
        if *byte != b'\n' {
            *byte = b' ';
        }
    }
}

#[cfg(test)]
mod tests {
    use config::{Config, Profile};

    use super::*;

    /// Parses a configuration file and `--set` options. Returns the configuration with its warnings, or the errors.
    fn read(file: &str, set: &[&str]) -> Result<(Config, String), String> {
        let mut content = file.as_bytes().to_vec();
        let mut set: Vec<String> = set.iter().map(|setting| (*setting).to_owned()).collect();
        let mut old = OldSettings::default();
        old.take_from_file("file", &mut content);
        old.take_from_command_line(&mut set);
        let translated = old.translate();
        if let Some(error) = translated.errors.first() {
            return Err(error.to_string());
        }

        let mut sources = vec![Source::file("file", content)];
        sources.extend(set.iter().map(|setting| Source::command_line(setting)));
        sources.extend(translated.sources);
        let config = config::parse(&sources, Profile::Development).map_err(|errors| errors[0].to_string())?;
        Ok((config, translated.warnings.join("\n")))
    }

    #[test]
    fn every_way_to_write_a_key_is_found() {
        for file in [
            "[queue]\nretry_first = '20m' # {,\nworkers = 3",
            "[queue]\r\n\"retry_first\" = \"\"\"\r\n20m\"\"\"\r\nworkers = 3\r\n",
            "queue . retry_first = '20m'\nqueue.workers = 3",
            "queue = { retry_first = '20m', workers = 3 }",
            "queue = { workers = 3, retry_first = '20m' }",
            "queue = { retry_longest = '1h', workers = 3, retry_first = '20m' }",
        ] {
            let (config, _) = read(file, &[]).unwrap();
            assert_eq!(config.queue.retry, [20 * MINUTE, 40 * MINUTE, HOUR], "{file}");
            assert_eq!(config.queue.workers, 3);
        }
    }

    #[test]
    fn later_sources_override_and_a_successor_counts() {
        let file = "[queue]\nretry_first = '1s'\nretry_longest = '3s'";
        let (config, _) = read(file, &["queue.retry_first=\"2s\""]).unwrap();
        assert_eq!(config.queue.retry, [2 * SECOND, 3 * SECOND]);

        let (config, warnings) = read(file, &["queue.retry=1h"]).unwrap();
        assert_eq!(config.queue.retry, [HOUR]);
        assert!(
            warnings.contains("file:2:1: queue.retry_first is ignored"),
            "{warnings}"
        );
    }

    #[test]
    fn other_settings_stay_valid_and_trails_are_not_shortened() {
        let (config, _) = read("queue.retry_for = '2h'\nstore.idempotence_retention = '1h'", &[]).unwrap();
        assert_eq!(
            [config.outbound.expire, config.outbound.warn_after],
            [2 * HOUR; 2]
        );
        assert_eq!(config.store.trail_retention, 14 * DAY);
    }

    #[test]
    fn a_local_route_is_as_none() {
        let empty = "[routes.'example.org']";
        let local = "routes.'example.org'.kind = 'local'";
        let discard = "routes.'example.org'.kind = 'discard'";
        for (file, set, expected) in [
            (empty, &[][..], "mx"),
            (
                empty,
                &["routes.'example.org'.host=relay.example.org"],
                "smarthost",
            ),
            (local, &[], "mx"),
            (local, &[discard], "discard"),
            (discard, &[local], "mx"),
        ] {
            let (config, _) = read(file, set).unwrap();
            assert_eq!(config.routes.values().next().unwrap().kind.word(), expected);
        }
    }

    #[test]
    fn errors_have_their_places() {
        for (file, expected) in [
            (
                "[queue]\nretry_for = 'long'",
                "file:2:1: queue.retry_for: expected a duration from",
            ),
            (
                "[queue]\nretry_first = 5",
                "file:2:1: queue.retry_first: expected a duration from",
            ),
            (
                "[queue]\nretry_first = '2h'",
                "file:2:1: queue.retry_first: queue.retry_first is more",
            ),
            (
                "[queue.retry_first]",
                "file:1:8: queue.retry_first: unknown setting",
            ),
            (
                "[store]\nmax_feed = 1\nfeed = 2",
                "file:3:1: store.feed: unknown setting",
            ),
        ] {
            let error = read(file, &[]).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
