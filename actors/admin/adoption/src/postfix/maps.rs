//! The lookup tables of Postfix. `postmap` says what is live in them, also if their source files are newer.

use std::collections::BTreeMap;

use super::Postfix;
use crate::{database::is_database, plan::Plan, program};

/// The types whose keys are patterns, which only their files show.
const PATTERN_TYPES: [&str; 3] = ["regexp", "pcre", "cidr"];

/// A line of a map.
pub(super) struct MapEntry {
    pub(super) key: String,
    pub(super) value: String,
    /// Whether the key is a regular expression.
    pub(super) is_pattern: bool,
}

/// The words of a list. Commas and spaces separate them, except in quotes and braces.
pub(super) fn words(list: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut depth = 0_u32;
    let mut is_quoted = false;
    for character in list.chars() {
        match character {
            '"' => is_quoted = !is_quoted,
            '{' if !is_quoted => depth += 1,
            '}' if !is_quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        match words.last_mut() {
            Some(_) if depth == 0 && !is_quoted && (character == ',' || character.is_whitespace()) => {
                words.push(String::new())
            }
            Some(word) => word.push(character),
            None => {}
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// The lines of a file without comments. A line that begins with a space continues the previous one.
pub(super) fn logical_lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
    {
        match lines.last_mut().filter(|_| line.starts_with([' ', '\t'])) {
            Some(last) => *last += line,
            None => lines.push(line.to_owned()),
        }
    }
    lines
}

pub(super) fn has_patterns(map: &str) -> bool {
    PATTERN_TYPES
        .iter()
        .any(|kind| map.split(':').next() == Some(kind))
}

impl Postfix {
    /// The lookup tables that a parameter names, each in the form in which this command can read it.
    pub(super) fn maps(&self, parameter: &str) -> Vec<String> {
        words(self.get(parameter))
            .iter()
            .map(|map| self.readable(map))
            .collect()
    }

    pub(super) fn readable(&self, map: &str) -> String {
        let direct = map.strip_prefix("proxy:").unwrap_or(map);
        self.replacements
            .get(direct)
            .or(self.replacements.get(map))
            .map_or(direct, String::as_str)
            .to_owned()
    }

    /// The lines of all maps of a parameter. A map that cannot be listed gets an item.
    pub(super) fn entries(&self, plan: &mut Plan, parameter: &str) -> Vec<MapEntry> {
        let maps = self.maps(parameter).into_iter();
        maps.flat_map(|map| self.entries_of(plan, &map, parameter == "alias_maps"))
            .collect()
    }

    pub(super) fn entries_of(&self, plan: &mut Plan, map: &str, has_aliases: bool) -> Vec<MapEntry> {
        // Ignore the NIS map in Debian's default configuration, because most machines have no NIS.
        if map == "nis:mail.aliases" {
            return Vec::new();
        }
        self.listed(map, has_aliases).unwrap_or_else(|why| {
            plan.impossible(format!("map:{map}"), unlisted(map, &why));
            Vec::new()
        })
    }

    /// Whether these are maps that can be listed, and have no line.
    pub(super) fn are_empty(&self, maps: &str) -> bool {
        self.all_values(maps, |_| false)
    }

    /// Whether these are maps that can be listed, and each of their values passes a test.
    pub(super) fn all_values(&self, maps: &str, passes: impl Fn(&str) -> bool) -> bool {
        words(maps).iter().all(|map| {
            self.listed(&self.readable(map), false)
                .is_ok_and(|entries| entries.iter().all(|entry| passes(&entry.value)))
        })
    }

    /// The lines of these maps; `None` if one cannot be listed.
    pub(super) fn all_entries(&self, maps: &str) -> Option<Vec<MapEntry>> {
        let mut entries = Vec::new();
        for map in words(maps) {
            entries.extend(self.listed(&self.readable(&map), false).ok()?);
        }
        Some(entries)
    }

    fn listed(&self, map: &str, has_aliases: bool) -> Result<Vec<MapEntry>, String> {
        let (kind, path) = map.split_once(':').unwrap_or(("hash", map));
        if is_database(map) {
            return self
                .database_entries(kind, path)
                .map_err(|error| error.to_string());
        }
        if kind == "unionmap" {
            return self.union_entries(path);
        }
        if has_patterns(map) {
            let lines = logical_lines(&self.read_text(path)?);
            return Ok(lines
                .iter()
                .map(|line| split_pattern(line, kind != "cidr"))
                .collect());
        }

        // postalias takes only the types of files that it writes.
        let program = if has_aliases && kind != "texthash" {
            "postalias"
        } else {
            "postmap"
        };
        let text = program::text(self.command(program, &["-s", map])).map_err(|why| why.to_string())?;
        let mut entries = Vec::from_iter(text.lines().filter_map(|line| line.split_once('\t')).map(
            |(key, value)| {
                MapEntry {
                    key: if has_aliases {
                        key.trim_end_matches(':')
                    } else {
                        key
                    }
                    .to_owned(),
                    value: value.trim().to_owned(),
                    is_pattern: false,
                }
            },
        ));
        // Drop the entries `@` and `YP_…`, which `postalias` adds for Sendmail and NIS.
        entries.retain(|entry| !has_aliases || entry.key != "@" && !entry.key.starts_with("YP_"));
        entries.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(entries)
    }

    /// Lists a `unionmap`. `members` is written like `{ldap:a.cf, hash:b}`. The values of a key are joined.
    fn union_entries(&self, members: &str) -> Result<Vec<MapEntry>, String> {
        let members = members
            .strip_prefix('{')
            .and_then(|rest| rest.strip_suffix('}'))
            .unwrap_or(members);
        let mut values = BTreeMap::<_, Vec<String>>::new();
        for member in words(members) {
            for entry in self.listed(&self.readable(&member), false)? {
                values
                    .entry((entry.key, entry.is_pattern))
                    .or_default()
                    .push(entry.value);
            }
        }
        Ok(values
            .into_iter()
            .map(|((key, is_pattern), values)| MapEntry {
                key,
                value: values.join(","),
                is_pattern,
            })
            .collect())
    }

    /// The names in a list of domains or networks, which may also have files and maps.
    pub(super) fn list(&self, parameter: &str) -> Result<Vec<String>, String> {
        let mut names = Vec::new();
        for word in self.maps(parameter) {
            if word.starts_with('/') {
                names.extend(
                    logical_lines(&self.read_text(&word)?)
                        .iter()
                        .flat_map(|line| words(line)),
                );
            } else if word.contains(':') && !word.starts_with(['[', '!']) {
                let entries = self.listed(&word, false).map_err(|why| unlisted(&word, &why))?;
                // Take only the keys that are domains, because by default Postfix uses the table of all aliases as its list of alias
                // domains.
                names.extend(
                    entries
                        .into_iter()
                        .filter(|entry| !entry.is_pattern && !entry.key.contains('@'))
                        .map(|entry| entry.key),
                );
            } else {
                names.push(word);
            }
        }
        Ok(names.iter().map(|name| name.to_lowercase()).collect())
    }
}

fn unlisted(map: &str, why: &str) -> String {
    format!(
        "it cannot be listed ({why}); export its keys and values to a file, and give --map '{map}=texthash:FILE'"
    )
}

/// Splits a line of a map into its key and value. A regular expression ends at its second delimiter, and may have spaces before that.
fn split_pattern(line: &str, is_pattern: bool) -> MapEntry {
    let closing = line
        .match_indices('/')
        .map(|(index, _)| index)
        .skip(1)
        .find(|index| !line.split_at(*index).0.ends_with('\\'));
    let start = closing.filter(|_| is_pattern).unwrap_or(0);
    let end = line
        .split_at(start)
        .1
        .find(char::is_whitespace)
        .map_or(line.len(), |space| start + space);

    let (key, value) = line.split_at(end);
    MapEntry {
        key: key.to_owned(),
        value: value.trim().to_owned(),
        is_pattern,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_split_as_postfix_does() {
        assert_eq!(
            words("a@b.c,  d\te, \"|cat >x\" inline:{ a=b, c=d },"),
            ["a@b.c", "d", "e", "\"|cat >x\"", "inline:{ a=b, c=d }"]
        );
        assert_eq!(logical_lines("a b,\r\n# c\n\n  d\ne f\n"), ["a b,  d", "e f"]);

        let entry = split_pattern(r"/^a b\/c@d$/i  x, y", true);
        assert_eq!([entry.key, entry.value], [r"/^a b\/c@d$/i", "x, y"]);
    }
}
