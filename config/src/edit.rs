//! Changes the text of a configuration file, and keeps its comments.

use std::fmt;

use toml_edit::{DocumentMut, Item, Key, Table, TableLike, Value};

use crate::{
    difference::Explained,
    profile::Profile,
    read::parse_sourced,
    saved::{SAVED_SETTINGS_FILE, SavedSettings},
    source::{SettingOrigin, Source},
};

/// Why the text of a configuration cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EditError(String);

impl EditError {
    fn because(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// The text of a configuration file. Keys are written as in `--set`, such as `routes."*".host`.
#[derive(Debug, Clone, Default)]
pub struct ConfigText(DocumentMut);

impl ConfigText {
    /// Parses the text of a configuration file.
    ///
    /// # Errors
    /// Fails if the text is not TOML.
    pub fn parse(text: &str) -> Result<Self, EditError> {
        text.parse().map(Self).map_err(EditError::because)
    }

    /// Builds one configuration file with all `values`, also those of the environment and the command line, except for the saved settings.
    ///
    /// The result keeps the comments of `file`, the present text of the configuration file, unless that text has errors or
    /// other values. Either can happen when the file was edited after the last reload.
    ///
    /// # Errors
    /// Fails if a value is not TOML.
    pub fn of_values(values: &[Explained], file: &str) -> Result<Self, EditError> {
        let is_not_from_file = |origin: &SettingOrigin| !matches!(origin, SettingOrigin::File(..));
        let commented = Self::parse(file).and_then(|text| text.with_values(values, is_not_from_file));
        match commented {
            Ok(text) if text.has_values(values) => Ok(text),
            _ => Self::default().with_values(values, |_| true),
        }
    }

    fn with_values(
        mut self,
        values: &[Explained],
        is_wanted: impl Fn(&SettingOrigin) -> bool,
    ) -> Result<Self, EditError> {
        for setting in values {
            let is_given = match &setting.origin {
                SettingOrigin::Default | SettingOrigin::Saved(_) => false,
                // A file that names no profile has the profile production.
                SettingOrigin::Profile(profile) => {
                    setting.key == "server.profile" && *profile != Profile::Production
                }
                origin => is_wanted(origin),
            };
            if let Some(value) = setting.value.as_deref().filter(|_| is_given) {
                self.set(&setting.key, value)?;
            }

            // A named section such as `tiers.free` exists even if nothing in it is set.
            let names = Key::parse(&setting.key).map_err(EditError::because)?;
            if let [section, name, _] = names.as_slice() {
                self.open(&[section.clone(), name.clone()])?;
            }
        }
        Ok(self)
    }

    fn has_values(&self, values: &[Explained]) -> bool {
        let sources = [
            Source::file("angarium.toml", self.to_string()),
            SavedSettings::among(values).source(SAVED_SETTINGS_FILE),
        ];
        let Ok(read) = parse_sourced(&sources, Profile::Production) else {
            return false;
        };

        let found = read.values.iter().map(|it| (&it.key, &it.value));
        found.eq(values.iter().map(|it| (&it.key, &it.value)))
    }

    /// Sets a setting to a value in TOML. The text stays as it is if the setting has that value.
    ///
    /// # Errors
    /// Fails if the key or the value is not TOML, or the key leads through something other than a table.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), EditError> {
        let mut new: Value = value.parse().map_err(EditError::because)?;
        let (table, name) = self.open_parent(key)?;

        match table.get_mut(&name).and_then(Item::as_value_mut) {
            Some(old) => {
                *new.decor_mut() = old.decor().clone();
                *old = new;
            }
            None => drop(table.insert(&name, Item::Value(new))),
        }
        Ok(())
    }

    /// Removes a setting, or a section such as `routes."*"`.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::set`].
    pub fn remove(&mut self, key: &str) -> Result<(), EditError> {
        let (table, name) = self.open_parent(key)?;
        table.remove(&name);
        Ok(())
    }

    /// The table that a key is in, and the last name of the key.
    fn open_parent(&mut self, key: &str) -> Result<(&mut dyn TableLike, String), EditError> {
        let mut names = Key::parse(key).map_err(EditError::because)?;
        let last = names
            .pop()
            .ok_or_else(|| EditError::because("the key is empty"))?;
        Ok((self.open(&names)?, last.get().to_owned()))
    }

    /// The table at the path `names`. A missing table is added.
    fn open(&mut self, names: &[Key]) -> Result<&mut dyn TableLike, EditError> {
        let mut table: &mut dyn TableLike = self.0.as_table_mut();
        for (depth, name) in names.iter().enumerate() {
            if !table.contains_key(name.get()) {
                // A section that has only other sections needs no heading.
                let mut new = Table::new();
                new.set_implicit(depth == 0);
                table.insert(name.get(), Item::Table(new));
            }

            let below = table.get_mut(name.get()).and_then(Item::as_table_like_mut);
            table = below.ok_or_else(|| EditError(format!("{} is not a table", name.get())))?;
        }
        Ok(table)
    }
}

impl fmt::Display for ConfigText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = include_str!("../production.toml");

    fn values(sources: &[Source]) -> Vec<Explained> {
        parse_sourced(sources, Profile::Production).unwrap().values
    }

    #[test]
    fn settings_are_changed_and_comments_stay() {
        let mut text = ConfigText::parse(FILE).unwrap();
        text.set("server.hostname", "\"mail.example.org\"").unwrap();
        text.remove("routes.\"*\"").unwrap();
        assert_eq!(text.to_string(), FILE);

        text.set("server.hostname", "\"mx.example.org\"").unwrap();
        assert_eq!(text.to_string(), FILE.replace("mail.example", "mx.example"));

        text.set("routes.\"*\".host", "\"relay.example.net\"").unwrap();
        assert!(
            text.to_string()
                .contains("\n[routes.\"*\"]\nhost = \"relay.example.net\"\n")
        );
    }

    #[test]
    fn one_file_has_the_values_of_all_sources() {
        let saved = Source::file(SAVED_SETTINGS_FILE, "smtp.max_recipients = 177\n");
        let in_use = values(&[
            Source::file("angarium.toml", format!("{FILE}[tiers.free]\n")),
            SavedSettings::parse(&saved).unwrap().source(SAVED_SETTINGS_FILE),
            Source::command_line("smtp.max_errors=7"),
        ]);
        let edited = FILE.replace("= 200", "= 300");

        for (file, has_comments) in [
            (FILE, true),
            (edited.as_str(), false),
            ("[broken", false),
            ("", false),
        ] {
            let text = ConfigText::of_values(&in_use, file).unwrap();
            assert!(text.has_values(&in_use), "{text}");
            assert_eq!(text.to_string().contains("# Mail from your users."), has_comments);
            assert!(!text.to_string().contains("177"), "{text}");
        }
    }
}
