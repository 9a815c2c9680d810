//! What a backup keeps of the configuration: all settings in force, but no secret and no file that a setting names.
//!
//! Backups are copied to places that must not learn the master key, or a token that can change the zones of the domains.

use std::path::Path;

use config::{Config, ConfigText, EditError, Explained, MAX_FILE, Profile, SavedSettings, SettingOrigin};
use runtime::file::read_file;
use store::backup::BackupConfiguration;

/// The configuration of this process, for a backup.
#[derive(Default)]
pub(crate) struct SettingsInForce {
    /// All settings with their origins. Empty in a server that was not configured from files, variables or arguments.
    values: Vec<Explained>,
    /// The files and variables that a new machine needs besides the backup.
    left_out: Vec<String>,
    /// Whether the profile is `development`.
    /// A command that got only `--data` has the profile `development`, whatever the file of its stopped server says.
    is_for_development: bool,
}

impl SettingsInForce {
    pub(crate) fn new(values: Vec<Explained>, config: &Config) -> Self {
        let files = config.needed_files().into_iter();
        let mut left_out = Vec::from_iter(files.map(|(_, file)| file.display().to_string()));
        for (_, secret) in config.secret_references() {
            if matches!(secret, config::SecretReference::Variable(_)) {
                left_out.push(secret.to_string());
            }
        }

        left_out.sort();
        left_out.dedup();
        Self {
            values,
            left_out,
            is_for_development: config.server.profile == Profile::Development,
        }
    }

    /// The texts that a backup saves. Blocks.
    pub(crate) fn for_backup(&self) -> Result<Option<BackupConfiguration>, EditError> {
        if self.values.is_empty() {
            return Ok(None);
        }

        let file = ConfigText::of_values(&self.values, &self.read_file().unwrap_or_default())?;
        let saved = SavedSettings::among(&self.values);
        let saved = if saved == SavedSettings::default() {
            String::new()
        } else {
            saved.text()
        };
        Ok(Some(BackupConfiguration::new(file.to_string(), saved)))
    }

    /// The text of the configuration file. `None` if the file is gone, or was a pipe; the backup then lacks only the comments.
    fn read_file(&self) -> Option<String> {
        let name = self.values.iter().find_map(|setting| match &setting.origin {
            SettingOrigin::File(name, _) => Some(name),
            _ => None,
        })?;
        let content = read_file(Path::new(&**name), MAX_FILE as u64).ok()?;
        String::from_utf8(config::text::to_utf8(content)).ok()
    }

    /// The part of a backup's result that says what the backup has and lacks.
    pub(crate) fn describe(&self) -> String {
        if self.is_for_development {
            return "with the settings of the profile development, not those of an installed server (`--config` names one)".to_owned();
        }
        if self.left_out.is_empty() {
            return "with the configuration".to_owned();
        }
        format!(
            "with the configuration, but without the secrets and files that it names (keep them elsewhere: {})",
            self.left_out.join(", ")
        )
    }
}
