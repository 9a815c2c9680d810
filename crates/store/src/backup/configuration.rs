//! The configuration of the server, saved beside each backup.
//!
//! Each backup has the folder `configuration/<name of the backup>`, with files that people can read and copy. The folder is
//! written before the manifest, so a kill leaves no backup without its folder. Older versions ignore these folders.

use std::{fs, io::ErrorKind, path::Path};

use super::{BackupError, Manifest, list_directory};
use crate::disk;

const CONFIGURATION_FOLDER: &str = "configuration";
const CONFIGURATION_FILE: &str = "angarium.toml";
const SAVED_SETTINGS: &str = "settings.toml";
/// The name of the file with the checksums. Without a checksum, a configuration file that is cut short could pass as valid.
const CHECKSUM_FILE: &str = "checksum";

/// The configuration that a server had when a backup was taken. Settings only refer to secrets, so it contains no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupConfiguration {
    /// The text of the configuration file.
    pub file: String,
    /// The text of the file in which the command `angarium setting set` saves changed settings; empty if no setting was changed
    /// that way.
    pub saved_settings: String,
}

impl BackupConfiguration {
    /// Makes a configuration from the texts of its two files.
    #[must_use]
    pub const fn new(file: String, saved_settings: String) -> Self {
        Self { file, saved_settings }
    }

    /// Reads the configuration saved with a backup; `None` if the backup was taken without its configuration. Blocks.
    ///
    /// # Errors
    /// Fails if the files of the configuration are damaged or cannot be read.
    pub fn read(dir: &Path, backup: &Manifest) -> Result<Option<Self>, BackupError> {
        let folder = dir.join(CONFIGURATION_FOLDER).join(backup.name());
        if !folder.try_exists().map_err(BackupError::io(&folder))? {
            return Ok(None);
        }

        let read = |name: &str| {
            let path = folder.join(name);
            fs::read_to_string(&path).map_err(BackupError::io(&path))
        };
        let found = Self::new(read(CONFIGURATION_FILE)?, read(SAVED_SETTINGS)?);
        if read(CHECKSUM_FILE)? != found.checksum() {
            return Err(BackupError::unusable(
                &folder,
                "the configuration is damaged or was edited",
            ));
        }
        Ok(Some(found))
    }

    pub(super) fn save(&self, dir: &Path, backup: &Manifest) -> Result<(), BackupError> {
        let folder = dir.join(CONFIGURATION_FOLDER).join(backup.name());
        disk::create_dir_all(&folder, 0o700).map_err(BackupError::io(&folder))?;

        for (name, text) in [
            (CONFIGURATION_FILE, &self.file),
            (SAVED_SETTINGS, &self.saved_settings),
            (CHECKSUM_FILE, &self.checksum()),
        ] {
            let path = folder.join(name);
            disk::write_file(&path, 0o600, text.as_bytes()).map_err(BackupError::io(&path))?;
        }
        Ok(())
    }

    /// The content of the checksum file: a line for each of the two files, as `b3sum` prints it.
    fn checksum(&self) -> String {
        let file = blake3::hash(self.file.as_bytes());
        let saved_settings = blake3::hash(self.saved_settings.as_bytes());
        format!("{file}  {CONFIGURATION_FILE}\n{saved_settings}  {SAVED_SETTINGS}\n")
    }
}

/// Deletes the configurations of all backups except those in `kept`.
pub(super) fn delete_all_except(dir: &Path, kept: &[Manifest]) -> Result<(), BackupError> {
    let folders = match list_directory(&dir.join(CONFIGURATION_FOLDER)) {
        Err(BackupError::Io { why, .. }) if why.kind() == ErrorKind::NotFound => return Ok(()),
        folders => folders?,
    };

    for folder in folders {
        if folder.is_dir() && !kept.iter().any(|backup| folder.ends_with(backup.name())) {
            fs::remove_dir_all(&folder).map_err(BackupError::io(&folder))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The BLAKE3 hash of empty input, from the official test vectors.
    const EMPTY: &str = "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262";

    #[test]
    fn the_first_layout_is_read_and_damage_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let backup = Manifest::default();
        assert_eq!(BackupConfiguration::read(dir.path(), &backup).unwrap(), None);

        let folder = dir.path().join("configuration/0000000000000000-0");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("angarium.toml"), "").unwrap();
        fs::write(folder.join("settings.toml"), "").unwrap();
        let checksum = format!("{EMPTY}  angarium.toml\n{EMPTY}  settings.toml\n");
        fs::write(folder.join("checksum"), checksum).unwrap();
        assert!(BackupConfiguration::read(dir.path(), &backup).unwrap().is_some());

        fs::write(folder.join("settings.toml"), "#").unwrap();
        assert!(BackupConfiguration::read(dir.path(), &backup).is_err());
    }
}
