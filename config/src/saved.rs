//! The settings that `setting set` has saved. They override the configuration file, and the environment overrides them.
//!
//! The user of the server can write their file, and root reads it. So the file may contain nothing but [usual
//! settings](crate::UsualSetting).

use std::collections::BTreeMap;

use crate::{
    difference::Explained,
    draft::{ConfigError, Draft},
    source::{Content, SettingOrigin, Source},
    usual::UsualSetting,
};

/// The name of the file in the data directory.
pub const SAVED_SETTINGS_FILE: &str = "settings.toml";

const HEAD: &str = "# Written by `angarium setting set`. These values override the configuration file.\n";

/// The values saved by `setting set`. All are valid, and belong to settings that a command may change ([`UsualSetting`]).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SavedSettings {
    /// The values in TOML syntax, by the key of their setting.
    values: BTreeMap<&'static str, String>,
}

impl SavedSettings {
    /// Parses the file of saved settings.
    ///
    /// # Errors
    /// Fails for wrong values, and for settings that a command may not change.
    pub fn parse(file: &Source) -> Result<Self, Vec<ConfigError>> {
        let mut draft = Draft::default();
        draft.apply(file);

        let mut saved = Self::default();
        for (key, origin) in std::mem::take(&mut draft.origins) {
            if let Some(usual) = UsualSetting::named(&key) {
                saved.take(usual, &draft);
            } else {
                draft.error(origin, &key, "belongs in the configuration file".to_owned());
            }
        }

        let errors = draft.take_errors();
        if errors.is_empty() { Ok(saved) } else { Err(errors) }
    }

    /// Picks from `values` the settings that a command has saved.
    pub fn among(values: &[Explained]) -> Self {
        let mut saved = Self::default();
        for setting in values {
            if matches!(setting.origin, SettingOrigin::Saved(_))
                && let Some(usual) = UsualSetting::named(&setting.key)
                && let Some(value) = &setting.value
            {
                saved.values.insert(usual.key, value.clone());
            }
        }
        saved
    }

    /// The value of a setting as one types it in a command, if it is saved.
    pub fn get(&self, setting: &UsualSetting) -> Option<&str> {
        self.values.get(setting.key).map(|toml| toml.trim_matches('"'))
    }

    /// Sets a value, which is written as after `--set`.
    ///
    /// # Errors
    /// Fails if the value is invalid. Nothing has changed then.
    pub fn set(&mut self, setting: &UsualSetting, value: &str) -> Result<(), ConfigError> {
        let mut draft = Draft::default();
        draft.apply(&Source::setting(SettingOrigin::Default, setting.key, value));
        if let Some(error) = draft.take_errors().into_iter().next() {
            return Err(error);
        }

        self.take(setting, &draft);
        Ok(())
    }

    fn take(&mut self, setting: &UsualSetting, draft: &Draft) {
        if let Some(value) = draft.config.get(setting.key) {
            self.values.insert(setting.key, value);
        }
    }

    /// Removes the saved value, so that the configuration file decides again.
    pub fn remove(&mut self, setting: &UsualSetting) {
        self.values.remove(setting.key);
    }

    /// The content of the file of saved settings.
    pub fn text(&self) -> String {
        let mut text = HEAD.to_owned();
        for (key, value) in &self.values {
            text += &format!("{key} = {value}\n");
        }
        text
    }

    /// These settings as a source with the name of their file.
    pub fn source(&self, name: &str) -> Source {
        Source {
            origin: SettingOrigin::Saved(name.into()),
            content: Content::Toml(self.text()),
        }
    }

    /// A warning for each line of the configuration file that has no effect because of these settings.
    pub fn warnings(&self, file: &Source) -> Vec<String> {
        if self.values.is_empty() {
            return Vec::new();
        }

        let mut draft = Draft::default();
        draft.apply(file);

        let mut warnings = Vec::new();
        for (key, value) in &self.values {
            if let Some(origin) = draft.origins.get(*key)
                && draft.config.get(key).as_ref() != Some(value)
            {
                warnings.push(format!(
                    "{origin}: {key} has no effect until `setting reset {key}`, because {value} was set with a command"
                ));
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<SavedSettings, Vec<ConfigError>> {
        SavedSettings::parse(&Source::file(SAVED_SETTINGS_FILE, text))
    }

    #[test]
    fn what_is_written_is_read_again() {
        let mut saved = SavedSettings::default();
        for (key, value) in [
            ("smtp.max_message_size", " 80MiB "),
            ("smtp.max_recipients", "500"),
            ("inbound.greylisting", "true"),
            ("inbound.spf_fail", "\"junk\""),
        ] {
            let setting = UsualSetting::named(key).unwrap();
            saved.set(setting, value).unwrap();
            assert_eq!(saved.get(setting), Some(value.trim_matches([' ', '"'])));
        }

        assert_eq!(parse(&saved.text()), Ok(saved));
    }

    #[test]
    fn a_value_cannot_bring_another_setting() {
        let setting = UsualSetting::named("smtp.max_recipients").unwrap();
        let mut saved = SavedSettings::default();

        for value in ["500\nlog.file = 'x'", "'500'\nlog.file = 'x'", "{ a = 1 }", ""] {
            assert!(saved.set(setting, value).is_err(), "{value}");
        }
        assert_eq!(saved, SavedSettings::default());
    }

    #[test]
    fn the_file_can_have_only_usual_settings() {
        let errors = parse("log.file = 'x'\n").unwrap_err();
        assert_eq!(
            errors[0].to_string(),
            "settings.toml:1:12: log.file: belongs in the configuration file"
        );
        assert!(parse("[listeners.other]\n").is_err());
    }
}
