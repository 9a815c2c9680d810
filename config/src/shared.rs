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

    /// This node's own settings, with those of the cluster instead of its shared ones.
    ///
    /// # Errors
    /// Settings that this version does not know, or that conflict with those of this node.
    pub fn with_shared(&self, shared: &BTreeMap<String, String>) -> Result<Self, Vec<ConfigError>> {
        let (mut draft, replaced) = (Draft::default(), self.shared());
        let is_removed = |table: &str| replaced.contains_key(table) && !shared.contains_key(table);
        for setting in self.values.iter().filter(|it| it.scope == SettingScope::Node) {
            if let Some(value) = setting.given()
                && !setting.table().is_some_and(is_removed)
            {
                draft.apply(&Source::setting(setting.origin.clone(), &setting.key, value));
                // The line in the file, not that in the source above.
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
    /// The value, unless it is the default.
    fn given(&self) -> Option<&str> {
        self.value
            .as_deref()
            .filter(|_| self.origin != SettingOrigin::Default)
    }

    /// The named section that the setting is in.
    fn table(&self) -> Option<&str> {
        let (table, _) = self.key.rsplit_once('.')?;
        table.contains('.').then_some(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Profile, SAMPLE, parse_sourced};

    fn read(text: &str) -> Sourced {
        parse_sourced(&[Source::file("a.toml", text)], Profile::Development).unwrap()
    }

    #[test]
    fn a_node_that_takes_its_own_shared_settings_does_not_change() {
        for text in ["", SAMPLE, include_str!("../production.toml")] {
            let own = read(text);
            assert_eq!(own.with_shared(&own.shared()).unwrap().config, own.config);
        }
    }

    #[test]
    fn only_shared_settings_are_replaced() {
        let shared = "smtp.max_errors = 7\nroutes.'a.test'.kind = 'discard'\ntiers.empty = {}\n";
        let local = "server.hostname = 'two.test'\nauth.workers = 9\n";
        let old = "smtp.max_recipients = 500\nroutes.'b.test'.sources = []\n";
        let one = read(&format!(
            "{shared}server.hostname = 'one.test'\nqueue.workers = 3"
        ));
        let two = read(&format!("{local}{old}")).with_shared(&one.shared()).unwrap();
        let expected: Config = read(&format!("{local}{shared}")).config;
        assert_eq!(two.config, expected);
        let origin = |key| {
            two.values
                .iter()
                .find(|it| it.key == key)
                .unwrap()
                .origin
                .to_string()
        };
        assert_eq!(origin("smtp.max_errors"), "cluster");
        assert_eq!(origin("auth.workers"), "a.toml:2:16");
    }

    #[test]
    fn a_setting_of_a_later_version_is_an_error() {
        let mut shared = read("").shared();
        shared.insert("smtp.xyz".to_owned(), "1".to_owned());
        assert_eq!(read("").with_shared(&shared).unwrap_err()[0].key, "smtp.xyz");
    }
}
