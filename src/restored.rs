//! The files that a restore puts beside the store: the backup's saved settings, and the backup's name. Also tells which server has
//! made a backup.

use std::{collections::BTreeSet, fs, path::Path};

use config::{Config, Profile, SAVED_SETTINGS_FILE, SavedSettings, Source};
use store::{
    backup::{BackupConfiguration, BackupError, Manifest},
    disk,
};

use crate::sources::INSTALLED;

/// The file in the data directory that has the name of the backup. By this file, `setup --restore` recognises a store that it has restored.
const NAME_FILE: &str = "restored";

/// The result of restoring the settings that `setting set` has saved.
pub(crate) enum RestoredSettings {
    /// The backup has no saved settings.
    Absent,
    Written,
    /// The store is restored without the saved settings, for this reason.
    Lost(String),
}

/// The name of the backup from which the store in a data directory was restored.
pub(crate) fn backup_of(data: &Path) -> Option<String> {
    let line = fs::read_to_string(data.join(NAME_FILE)).ok()?;
    Some(line.trim_end().to_owned())
}

pub(crate) fn write_name(data: &Path, backup: &Manifest) -> Result<(), BackupError> {
    write(data, NAME_FILE, &format!("{}\n", backup.name()))
}

/// Copies the saved settings of a backup in `directory` into a data directory, unless the server could not start with those settings.
pub(crate) fn write_settings(
    data: &Path,
    directory: &Path,
    backup: &Manifest,
    config: &Config,
) -> Result<RestoredSettings, BackupError> {
    let text = match BackupConfiguration::read(directory, backup) {
        Ok(Some(saved)) if !saved.saved_settings.is_empty() => saved.saved_settings,
        Ok(_) => return Ok(RestoredSettings::Absent),
        Err(error) => return Ok(RestoredSettings::Lost(error.to_string())),
    };
    if config.cluster.address.is_some() {
        return Ok(RestoredSettings::Lost(
            "a cluster takes its settings only from the file".to_owned(),
        ));
    }
    if let Err(errors) = SavedSettings::parse(&Source::file(SAVED_SETTINGS_FILE, text.as_str())) {
        let errors = Vec::from_iter(errors.iter().map(ToString::to_string));
        return Ok(RestoredSettings::Lost(errors.join("; ")));
    }

    write(data, SAVED_SETTINGS_FILE, &text)?;
    Ok(RestoredSettings::Written)
}

/// The host name in the configuration of a backup; `None` if the backup has no usable configuration.
pub(crate) fn hostname_in(directory: &Path, backup: &Manifest) -> Option<String> {
    let saved = BackupConfiguration::read(directory, backup).ok()??;
    let config = config::parse(
        &[Source::file(INSTALLED, saved.file.as_str())],
        Profile::Production,
    )
    .ok()?;
    Some(config.server.hostname.to_string())
}

/// The host names in `all` backups, except for the host name of `backup`.
pub(crate) fn other_hostnames(directory: &Path, all: &[Manifest], backup: &Manifest) -> BTreeSet<String> {
    let mut others = BTreeSet::from_iter(all.iter().filter_map(|other| hostname_in(directory, other)));
    if let Some(own) = hostname_in(directory, backup) {
        others.remove(&own);
    }
    others
}

fn write(data: &Path, name: &str, text: &str) -> Result<(), BackupError> {
    let path = data.join(name);
    let written =
        disk::create_dir_all(data, 0o700).and_then(|()| disk::write_file(&path, 0o644, text.as_bytes()));
    written.map_err(|why| BackupError::Io { path, why })
}
