//! The settings that the nodes of a cluster share, and how a node combines them with its own.

use std::collections::BTreeMap;

use crate::{
    difference::{Explained, Sourced},
    draft::{ConfigError, Draft},
    read::finish,
    section::SettingScope,
    source::{SettingOrigin, Source},
};

/// The value that stands for a named section such as `tiers.free`, which exists even if nothing in it is set.
const TABLE: &str = "{}";

impl Sourced {
    /// The shared settings with their values in TOML. Defaults are left out, so that a node of an earlier version meets a new
    /// setting only if somebody has set it.
    pub fn shared(&self) -> BTreeMap<String, String> {
        let mut shared = BTreeMap::new();
        for setting in self.values.iter().filter(|it| it.scope == SettingScope::Shared) {
            shared.extend(setting.table().map(|table| (table.to_owned(), TABLE.to_owned())));
            shared.extend(
                setting
                    .given()
                    .map(|value| (setting.key.clone(), value.to_owned())),
            );
        }
        shared
    }

    /// Combines this node's own (per-node) settings with the cluster-wide settings in `shared`, which replace the node's local values
    /// of those settings.
    ///
    /// # Errors
    /// Fails for settings that this version does not know, or that conflict with those of this node.
    pub fn with_shared(&self, shared: &BTreeMap<String, String>) -> Result<Self, Vec<ConfigError>> {
        let (mut draft, replaced) = (Draft::default(), self.shared());
        let is_removed = |table: &str| replaced.contains_key(table) && !shared.contains_key(table);
        for setting in self.values.iter().filter(|it| it.scope == SettingScope::Node) {
            if let Some(value) = setting.given()
                && !setting.table().is_some_and(is_removed)
            {
                draft.apply(&Source::setting(setting.origin.clone(), &setting.key, value));
                // Errors should point to the setting's line in the configuration file, not in the temporary source built above.
                draft.origins.insert(setting.key.clone(), setting.origin.clone());
            }
        }
        for (key, value) in shared {
            draft.apply(&Source::setting(SettingOrigin::Cluster, key, value));
        }
        finish(draft)
    }
}

impl Explained {
    /// The setting's value in TOML; `None` if the setting is unset or just has its built-in default.
    fn given(&self) -> Option<&str> {
        self.value
            .as_deref()
            .filter(|_| self.origin != SettingOrigin::Default)
    }

    /// The named section that contains this setting, such as `tiers.free`; `None` for a plain section such as `smtp`.
    fn table(&self) -> Option<&str> {
        let (table, _) = self.key.rsplit_once('.')?;
        table.contains('.').then_some(table)
    }
}
