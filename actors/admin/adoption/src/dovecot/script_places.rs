//! Where Dovecot looks for a user's scripts, by its settings and by the user's fields that override them.

use std::collections::{BTreeMap, BTreeSet};

use super::Dovecot;

/// The default file of the active Sieve script. A relative path starts from the home directory.
pub(super) const USUAL_ACTIVE_FILE: &str = ".dovecot.sieve";

/// Where scripts are. Paths may have variables.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Location {
    /// A file, or a directory of scripts.
    Path(String),
    /// The file of the active script. If the path is a directory, that file is `~/.dovecot.sieve`.
    ActiveFile(String),
    /// A dictionary of Dovecot 2.3, and the name of the script in it.
    Dictionary { uri: String, name: String },
    /// A section `sieve_script` of Dovecot 2.4 that has a dictionary or LDAP, and the name of the script in it.
    Storage { section: String, name: String },
    /// A location of Dovecot 2.3 that cannot be asked, such as LDAP.
    Other(String),
}

/// The locations of the scripts of one user.
#[derive(Default)]
pub(super) struct Places {
    before: Vec<Location>,
    after: Vec<Location>,
    /// `None` if the user's own scripts are no files.
    pub(super) active_file: Option<Location>,
    pub(super) default: Option<Location>,
    /// The name under which the default Sieve script is listed among the user's own scripts, if it is listed.
    pub(super) default_name: Option<String>,
    /// The locations for `include :global`, each with the name of its setting.
    pub(super) included: Vec<(String, Location)>,
}

impl Places {
    /// The locations of the scripts of a stage, in the order in which they run. `stage` is `before` or `after`.
    pub(super) fn of_stage(&self, stage: &str) -> &[Location] {
        if stage == "before" {
            &self.before
        } else {
            &self.after
        }
    }
}

impl Location {
    /// The location's path, if that is the same for every user.
    pub(super) fn fixed_path(&self) -> Option<&str> {
        match self {
            Self::Path(path) if path.starts_with('/') && !path.contains('%') => Some(path),
            _ => None,
        }
    }

    /// Reads a value of Dovecot 2.3, such as `file:~/sieve;name=main`.
    fn parse(value: &str) -> Self {
        let place = value.split(';').next().unwrap_or_default();
        let name = option(value, "name");

        if let Some(uri) = place.strip_prefix("dict:") {
            let name = name.unwrap_or("default").to_owned();
            return Self::Dictionary {
                uri: uri.to_owned(),
                name,
            };
        }
        if place.starts_with("ldap:") {
            return Self::Other(value.to_owned());
        }
        Self::Path(place.strip_prefix("file:").unwrap_or(place).to_owned())
    }
}

impl Dovecot {
    /// The locations of a user's scripts. `fields` are the user's fields in the user database.
    pub(super) fn script_places(&self, fields: &BTreeMap<String, String>) -> Places {
        if self.is_2_4 {
            self.places_of_2_4(fields)
        } else {
            self.places_of_2_3(fields)
        }
    }

    fn places_of_2_3(&self, fields: &BTreeMap<String, String>) -> Places {
        let of_delivery = format!("protocol {}", self.delivery_service());
        let get = |name: &str| {
            let of_user = fields.get(name).or(fields.get(&format!("plugin/{name}")));
            let written = self
                .written
                .iter()
                .find(|written| written.section == of_delivery && written.name == name);
            let value = of_user.or(written.map(|written| &written.value));
            let value = value.map_or(self.get(&format!("plugin/{name}")), String::as_str);
            Some(value.to_owned()).filter(|value| !value.is_empty())
        };
        // The settings are named like `sieve_before`, `sieve_before2` and so on. The first missing number ends the sequence.
        let sequence = |first: &str| {
            let names =
                std::iter::once(first.to_owned()).chain((2..).map(|number| format!("{first}{number}")));
            Vec::from_iter(names.map_while(|name| Some(Location::parse(&get(&name)?))))
        };

        let own = get("sieve").unwrap_or(USUAL_ACTIVE_FILE.to_owned());
        let active_file = match Location::parse(&own) {
            Location::Path(path) => Some(Location::ActiveFile(
                option(&own, "active").map_or(path, str::to_owned),
            )),
            _ => None,
        };
        let included = ["sieve_global", "sieve_global_dir"]
            .map(|name| Some((name.to_owned(), Location::parse(&get(name)?))));
        Places {
            before: sequence("sieve_before"),
            after: sequence("sieve_after"),
            active_file,
            default: get("sieve_default")
                .or(get("sieve_global_path"))
                .map(|value| Location::parse(&value)),
            default_name: get("sieve_default_name"),
            included: included.into_iter().flatten().collect(),
        }
    }

    fn places_of_2_4(&self, fields: &BTreeMap<String, String>) -> Places {
        let get = |section: &str, name: &str| {
            let path = format!("sieve_script/{section}");
            let full_name = format!("sieve_script_{name}");
            let of_user = fields
                .get(&format!("{path}/{full_name}"))
                .or(fields.get(&format!("{path}/{name}")));
            of_user
                .map_or(self.inherited(&path, &full_name), String::as_str)
                .to_owned()
        };

        let mut sections = Vec::from_iter(self.sections("sieve_script"));
        let of_user = BTreeSet::from_iter(
            fields
                .keys()
                .filter_map(|name| name.strip_prefix("sieve_script/")?.split('/').next()),
        );
        for section in of_user {
            if !sections.contains(&section) {
                sections.push(section);
            }
        }
        sections.sort_by_key(|section| get(section, "precedence").parse().unwrap_or(u64::MAX));

        let mut places = Places::default();
        let mut has_personal = false;
        for section in sections {
            let cause = get(section, "cause");
            if !cause.is_empty() && !cause.contains("delivery") {
                continue;
            }

            let name = Some(get(section, "name")).filter(|name| !name.is_empty());
            let location = match get(section, "driver").as_str() {
                "" | "file" => Location::Path(get(section, "path")),
                _ => Location::Storage {
                    section: section.to_owned(),
                    name: name.clone().unwrap_or("default".to_owned()),
                },
            };
            match get(section, "type").as_str() {
                "before" => places.before.push(location),
                "after" => places.after.push(location),
                "global" => places.included.push(("sieve_global".to_owned(), location)),
                "default" if places.default.is_none() => {
                    places.default = Some(location);
                    places.default_name = name;
                }
                "" | "personal" if !has_personal => {
                    has_personal = true;
                    if let Location::Path(path) = location {
                        let paths = [get(section, "active_path"), path, USUAL_ACTIVE_FILE.to_owned()];
                        places.active_file = paths
                            .into_iter()
                            .find(|path| !path.is_empty())
                            .map(Location::ActiveFile);
                    }
                }
                _ => {}
            }
        }
        places
    }
}

/// The value of an option such as `;active=PATH` in a location of Dovecot 2.3.
fn option<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    value
        .split(';')
        .skip(1)
        .find_map(|option| option.strip_prefix(name)?.strip_prefix('='))
}
