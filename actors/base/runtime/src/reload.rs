//! Replaces the configuration of a running server, or leaves everything as it was.

mod host_name;
pub mod operation;
pub mod reloader;
pub mod saved;
mod secrets;
pub mod settings;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use config::{Config, Difference, Explained, SavedSettings, Sourced, difference};
use message::{id::ReceiptId, time::Timestamp};

/// Where configurations come from: files, environment and command line, as the program reads them.
pub trait Loader: Send + Sync + 'static {
    /// Reads and validates all sources. Blocks.
    ///
    /// # Errors
    /// Fails with a list of all errors, including those in files that the configuration names.
    fn load(&self) -> Result<Loaded, Vec<String>>;

    /// Like [`Self::load`], but with these settings in place of the saved ones. Blocks.
    ///
    /// # Errors
    /// Fails like [`Self::load`], and also if this loader does not use saved settings.
    fn load_with(&self, _saved: &SavedSettings) -> Result<Loaded, Vec<String>> {
        Err(vec!["this server does not use saved settings".to_owned()])
    }

    /// Called when everything that a loaded configuration needs is prepared, just before the switch. A cluster stores its shared
    /// settings here. Blocks.
    ///
    /// # Errors
    /// Fails with the reasons why the old configuration must stay.
    fn commit(&self, _loaded: &Loaded) -> Result<(), Vec<String>> {
        Ok(())
    }
}

/// A configuration that was read.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The settings, and where each comes from.
    pub sourced: Sourced,
    /// The hash of each file that a setting names: a renewed certificate has the same name.
    pub contents: BTreeMap<String, [u8; 32]>,
    /// Warnings about valid settings that are probably mistakes.
    pub warnings: Vec<String>,
}

/// A callback for a component that depends on the configuration. It acquires the resources of a new configuration, such as sockets and
/// files, while the old ones stay in use, and returns the function that switches over. Both steps may block. If that function is dropped
/// instead of called, nothing has changed.
pub type ConfigSubscriber = Arc<dyn Fn(&Arc<Config>) -> Result<Switch, Vec<String>> + Send + Sync>;

/// Switches to a prepared configuration.
pub type Switch = Box<dyn FnOnce() + Send>;

/// Makes a subscriber that has nothing to prepare, and so cannot fail.
pub fn follow(switch: impl Fn(&Config) + Clone + Send + Sync + 'static) -> ConfigSubscriber {
    Arc::new(move |config| {
        let (config, switch) = (Arc::clone(config), switch.clone());
        Ok(Box::new(move || switch(&config)))
    })
}

/// What differs between two configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChanges {
    /// Settings with another value.
    pub settings: Vec<Difference>,
    /// Settings that name the same file as before, which has other content.
    pub files: Vec<String>,
    /// Warnings about the new configuration.
    pub warnings: Vec<String>,
}

impl ConfigChanges {
    fn between(old: &Loaded, new: &Loaded) -> Self {
        let settings = difference(&old.sourced, &new.sourced);
        let differs = |key: &String| settings.iter().any(|difference| difference.key == *key);
        let has_changed =
            |key: &String, hash: &[u8; 32]| old.contents.get(key).is_some_and(|old| old != hash);
        let files = new
            .contents
            .iter()
            .filter(|(key, hash)| has_changed(key, hash) && !differs(key));

        let mut warnings = new.warnings.clone();
        warnings.extend(host_name::next_steps(&old.sourced.config, &new.sourced.config));
        Self {
            files: files.map(|(key, _)| key.clone()).collect(),
            warnings,
            settings,
        }
    }

    /// One line for each change: `smtp.max_errors: 20 (default) -> 7 (angarium.toml:3:14)`.
    pub fn lines(&self) -> Vec<String> {
        let side = |side: &Option<Explained>| match side {
            None => "nothing".to_owned(),
            Some(side) => format!("{} ({})", side.value.as_deref().unwrap_or("not set"), side.origin),
        };
        let settings = self.settings.iter().map(|it| {
            let restart = if it.needs_restart() {
                "; needs a restart"
            } else {
                ""
            };
            format!("{}: {} -> {}{restart}", it.key, side(&it.old), side(&it.new))
        });
        let files = self
            .files
            .iter()
            .map(|key| format!("{key}: the file has changed"));
        let warnings = self.warnings.iter().map(|warning| format!("warning: {warning}"));
        settings.chain(files).chain(warnings).collect()
    }
}

/// The result of a reload.
#[derive(Clone, Debug)]
pub struct Reloaded {
    /// The reload's id in the audit log.
    pub id: ReceiptId,
    /// When the reload was requested.
    pub at: Timestamp,
    /// What the new configuration changes; empty if it has errors.
    pub changes: ConfigChanges,
    /// How the reload ended.
    pub outcome: ReloadOutcome,
    /// How long the reload took.
    pub took: Duration,
}

/// How a reload ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReloadOutcome {
    /// The reload was a dry run, which only lists the changes.
    Planned,
    /// The new configuration is in use.
    Done,
    /// The sources have errors; nothing has changed.
    Invalid(Vec<String>),
    /// Something that the new configuration needs could not be acquired; nothing has changed.
    Refused(Vec<String>),
}

impl ReloadOutcome {
    /// The outcome as one word, such as `planned`.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Done => "done",
            Self::Invalid(_) => "invalid",
            Self::Refused(_) => "refused",
        }
    }

    /// The errors that have prevented the reload; empty if there were none.
    pub fn errors(&self) -> &[String] {
        match self {
            Self::Invalid(errors) | Self::Refused(errors) => errors,
            Self::Planned | Self::Done => &[],
        }
    }
}
