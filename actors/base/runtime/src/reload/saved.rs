//! The file in which `setting set` saves its values, and the edit of one of them.
//!
//! An edit is a reload with the new content of the file, which is replaced only when everything else is prepared. The replacement
//! is atomic and decides the outcome: a server that is killed before it starts with the old value, and after it with the new one.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use config::{
    ConfigError, MAX_FILE, SAVED_SETTINGS_FILE, SavedSettings, SettingOrigin, Source, Sourced, UsualSetting,
    difference,
};
use operation_schema::Problem;

use super::{Loaded, Loader};
use crate::file::read_file;

/// The file is world-readable, because users with read access to the shell may run `check config`. The file has no secrets.
const FILE_MODE: u32 = 0o644;

/// Reads the saved settings. Without the file there are none. Blocks.
///
/// # Errors
/// When the file cannot be read, or has errors.
pub fn read(path: &Path) -> Result<SavedSettings, Vec<ConfigError>> {
    let name = path.display().to_string();
    match read_file(path, MAX_FILE as u64) {
        Ok(content) => SavedSettings::parse(&Source::file(&name, content)),
        Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(SavedSettings::default())
        }
        Err(why) => SavedSettings::parse(&Source::unreadable(&name, &why)),
    }
}

/// A new value for a setting.
#[derive(Clone, Debug)]
pub struct SettingEdit {
    /// The setting.
    pub setting: &'static UsualSetting,
    /// The new value; `None` returns the setting to its value in the configuration file.
    pub value: Option<String>,
}

/// What an edit changes. The values are as one types them in a command.
#[derive(Clone, Debug)]
pub struct EditEffect {
    /// The value in use before.
    pub old: String,
    /// The value in use afterwards.
    pub new: String,
    /// The value in the file of saved settings before the edit.
    pub old_saved: Option<String>,
    /// The value in the file of saved settings after the edit.
    pub new_saved: Option<String>,
}

/// An edit that was checked. As a [`Loader`] it gives the new configuration, and saves the file.
pub(super) struct CheckedEdit {
    pub(super) effect: EditEffect,
    loaded: Loaded,
    saved: SavedSettings,
    path: PathBuf,
}

impl SettingEdit {
    /// Reads all sources as they would be after the edit, so that the next start cannot fail because of it. Blocks.
    pub(super) fn check(&self, sources: &dyn Loader, in_use: &Sourced) -> Result<CheckedEdit, Problem> {
        let setting = self.setting;
        let path = in_use.config.server.data.join(SAVED_SETTINGS_FILE);
        let mut saved = read(&path).map_err(|errors| refusal(&errors))?;
        let old_saved = saved.get(setting).map(str::to_owned);

        match &self.value {
            Some(value) => saved
                .set(setting, value)
                .map_err(|why| Problem::usage(why.to_string()).in_field("value"))?,
            None => saved.remove(setting),
        }

        let loaded = sources.load_with(&saved).map_err(|errors| refusal(&errors))?;
        self.check_is_effective(&loaded.sourced)?;
        self.check_is_alone(in_use, &loaded.sourced)?;

        let effect = EditEffect {
            old: setting.value(&in_use.config),
            new: setting.value(&loaded.sourced.config),
            old_saved,
            new_saved: saved.get(setting).map(str::to_owned),
        };
        Ok(CheckedEdit {
            effect,
            loaded,
            saved,
            path,
        })
    }

    /// Fails if the edit would have no effect because another source overrides it. A setting's old spelling overrides all other
    /// sources, even from the configuration file.
    fn check_is_effective(&self, next: &Sourced) -> Result<(), Problem> {
        let key = self.setting.key;
        let value = next.values.iter().find(|value| value.key == key);

        if let Some(value) = value
            && self.value.is_some()
            && !matches!(value.origin, SettingOrigin::Saved(_))
        {
            return Err(Problem::failed(format!(
                "{key} is overridden by {}; remove it there first",
                value.origin
            )));
        }
        Ok(())
    }

    /// Fails if the edit would also change other settings. Somebody may be halfway through an edit of the configuration file, which
    /// a form in the console must not apply.
    fn check_is_alone(&self, in_use: &Sourced, next: &Sourced) -> Result<(), Problem> {
        let others: Vec<String> = difference(in_use, next)
            .into_iter()
            .filter(|other| other.key != self.setting.key && !other.needs_restart())
            .map(|other| other.key)
            .collect();

        if others.is_empty() {
            return Ok(());
        }
        Err(Problem::failed(format!(
            "the configuration has changes that are not in use yet ({}); run `reload` first",
            others.join(", ")
        )))
    }
}

impl Loader for CheckedEdit {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        Ok(self.loaded.clone())
    }

    fn commit(&self, _: &Loaded) -> Result<(), Vec<String>> {
        store::disk::write_file(&self.path, FILE_MODE, self.saved.text().as_bytes())
            .map_err(|why| vec![format!("cannot write {}: {why}", self.path.display())])
    }
}

/// The error for an edit that is refused, so that the old value stays.
pub(super) fn refusal(errors: &[impl ToString]) -> Problem {
    let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
    Problem::failed(format!("nothing was changed: {}", errors.join("; ")))
}
