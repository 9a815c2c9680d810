//! Where each value comes from, and how two configurations differ.

use std::collections::BTreeMap;

use crate::{
    config::Config,
    draft::{Draft, path},
    section::SettingScope,
    source::{SettingOrigin, Source},
};

/// A configuration, and where each of its values comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sourced {
    /// The configuration.
    pub config: Config,
    /// All values in the order of the sample, also those of listeners that are not opened.
    pub values: Vec<Explained>,
}

/// A setting with its value and where that comes from. No setting is a secret: passwords and keys are in files or in the
/// store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explained {
    /// The setting, such as `smtp.max_recipients`.
    pub key: String,
    /// The value in TOML, which is also JSON; `None` if it is not set.
    pub value: Option<String>,
    /// Where the value comes from.
    pub origin: SettingOrigin,
    /// Where the setting applies.
    pub scope: SettingScope,
    /// Whether a running server keeps the old value until it is restarted.
    pub needs_restart: bool,
}

impl Explained {
    pub(crate) fn all(draft: &Draft) -> Vec<Self> {
        let mut all = Vec::new();
        for (section, sections) in draft.config.sections() {
            for (name, table) in sections.all() {
                all.extend(table.keys().iter().map(|key| {
                    let path = path(&[section, name, key.name]);
                    Self {
                        value: table.get(key.name),
                        origin: draft
                            .origins
                            .get(&path)
                            .cloned()
                            .unwrap_or(SettingOrigin::Default),
                        scope: key.scope(),
                        needs_restart: key.needs_restart(),
                        key: path,
                    }
                }));
            }
        }
        all
    }
}

impl Config {
    /// All settings with their values. A `Config` does not know their origins, so each is given as the default.
    pub fn values(&self) -> Vec<Explained> {
        Explained::all(&Draft {
            config: self.clone(),
            ..Draft::default()
        })
    }
}

/// A setting that has another value than before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The setting, such as `listeners.mx.bind`.
    pub key: String,
    /// The old value; `None` if the listener or other section is new.
    pub old: Option<Explained>,
    /// The new value; `None` if the section was removed.
    pub new: Option<Explained>,
}

impl Difference {
    /// Whether a running server keeps the old value until it is restarted.
    pub fn needs_restart(&self) -> bool {
        self.old.iter().chain(&self.new).any(|value| value.needs_restart)
    }
}

/// All settings with another value, in alphabetical order.
pub fn difference(old: &Sourced, new: &Sourced) -> Vec<Difference> {
    let mut sides: BTreeMap<&str, [Option<&Explained>; 2]> = BTreeMap::new();
    for (side, sourced) in [old, new].into_iter().enumerate() {
        for value in &sourced.values {
            if let Some(place) = sides.entry(&value.key).or_default().get_mut(side) {
                *place = Some(value);
            }
        }
    }
    let value = |side: Option<&Explained>| side.and_then(|side| side.value.clone());
    let differs = sides
        .into_iter()
        .filter(|(_, [old, new])| value(*old) != value(*new));
    differs
        .map(|(key, [old, new])| Difference {
            key: key.to_owned(),
            old: old.cloned(),
            new: new.cloned(),
        })
        .collect()
}

impl Sourced {
    /// This configuration, but with the values of `running` for the settings that only a restart can change.
    #[must_use]
    pub fn with_restart_settings_of(self, running: &Self) -> Self {
        let Self { config, mut values } = self;
        let mut draft = Draft {
            config,
            ..Draft::default()
        };
        for value in values.iter_mut().filter(|value| value.needs_restart) {
            let Some(before) = running.values.iter().find(|before| before.key == value.key) else {
                continue;
            };
            let text = before.value.as_deref().unwrap_or_default();
            draft.apply(&Source::setting(before.origin.clone(), &before.key, text));
            value.clone_from(before);
        }
        Self {
            config: draft.config,
            values,
        }
    }
}
