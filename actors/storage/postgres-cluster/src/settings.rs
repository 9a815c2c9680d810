//! Finds the settings in which nodes differ. Each node reads its own file, so nothing else keeps them equal.
//!
//! A node's report has one digest of all its settings. Only when that differs do other nodes ask for a digest of each setting. No
//! value leaves a node, since a URL may contain a token.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    future::ready,
    sync::Arc,
    time::Duration,
};

use config::{Config, SettingScope};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{LOG, node::SharedNode, roster::Member};

const SERVICE: &str = "setting digests";
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The pause between two calls of [`ask_other_nodes`].
pub(crate) const INTERVAL: Duration = Duration::from_millis(500);

/// A further setting that must be equal on all nodes here. Members of a Raft cluster do not share this setting, because they have
/// no shards.
const PLACEMENT: &str = "store.placement";

/// The setting for the bucket. Each node sets it for itself, but all need the same bucket.
const BUCKET: &str = "bucket.url";

/// The settings that must be equal on all nodes, whether they were set or have their default.
#[derive(Debug, Serialize, Deserialize)]
struct Digests {
    of_all: u64,
    by_setting: BTreeMap<String, u64>,
}

/// What a node knows of its own settings and of those of the others.
pub(crate) struct NodeSettings {
    own: Mutex<Arc<Digests>>,
    /// The digests of other nodes' settings, by the overall digest in their reports.
    others: Mutex<HashMap<u64, Digests>>,
}

impl Digests {
    fn of(config: &Config) -> Self {
        let mut by_setting = BTreeMap::new();
        let mut all = Vec::new();
        for setting in config.values() {
            if setting.scope == SettingScope::Shared || setting.key == PLACEMENT || setting.key == BUCKET {
                let line = format!("{} = {}\n", setting.key, setting.value.unwrap_or_default());
                by_setting.insert(setting.key, digest(line.as_bytes()));
                all.extend_from_slice(line.as_bytes());
            }
        }

        Self {
            of_all: digest(&all),
            by_setting,
        }
    }

    /// The settings with another value, and the named sections that only one side has. Any other setting that only one side has
    /// is unknown to the other version of the program, and is no difference.
    fn differences(&self, other: &Self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (name, digest) in &self.by_setting {
            if other.by_setting.get(name).is_some_and(|other| other != digest) {
                names.insert(name.clone());
            }
        }
        for section in self
            .named_sections()
            .symmetric_difference(&other.named_sections())
        {
            names.insert((*section).to_owned());
        }
        names
    }

    /// Sections such as `tiers.free`.
    fn named_sections(&self) -> BTreeSet<&str> {
        let sections = self
            .by_setting
            .keys()
            .filter_map(|name| Some(name.rsplit_once('.')?.0));
        sections.filter(|section| section.contains('.')).collect()
    }
}

fn digest(text: &[u8]) -> u64 {
    let mut first = [0; 8];
    blake3::Hasher::new().update(text).finalize_xof().fill(&mut first);
    u64::from_be_bytes(first)
}

impl NodeSettings {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            own: Mutex::new(Arc::new(Digests::of(config))),
            others: Mutex::default(),
        }
    }

    /// The digest for the report of this node.
    pub(crate) fn digest(&self) -> u64 {
        self.own.lock().of_all
    }

    /// The names of the settings in which a node differs from this one. A node of an earlier version reports no digest.
    pub(crate) fn differences(&self, member: &Member) -> BTreeSet<String> {
        let own = Arc::clone(&self.own.lock());
        let others = self.others.lock();
        match member.report.settings.and_then(|digest| others.get(&digest)) {
            Some(other) => own.differences(other),
            None => BTreeSet::new(),
        }
    }
}

impl SharedNode {
    /// Tells the other nodes of the settings after a reload.
    pub fn announce_settings(&self, config: &Config) {
        *self.settings.own.lock() = Arc::new(Digests::of(config));
    }
}

/// From now on, other nodes can ask for the digests of this node's settings.
pub(crate) fn answer_other_nodes(node: &SharedNode) {
    let settings = Arc::clone(&node.settings);
    node.node()
        .serve(SERVICE, move |()| ready(Arc::clone(&settings.own.lock())));
}

/// Fetches the digests of the nodes whose settings differ, unless they are known already.
pub(crate) async fn ask_other_nodes(node: SharedNode) {
    let mut differing = HashMap::new();
    for member in node.roster().alive() {
        if let Some(digest) = member.report.settings
            && digest != node.settings.digest()
        {
            differing.insert(digest, member.number);
        }
    }
    node.settings
        .others
        .lock()
        .retain(|digest, _| differing.remove(digest).is_some());

    for other in differing.into_values() {
        match node
            .node()
            .ask::<Digests>(other, SERVICE, &(), ANSWER_LIMIT)
            .await
        {
            Ok(digests) => drop(node.settings.others.lock().insert(digests.of_all, digests)),
            // Only logged at `debug`, because a node that does not answer is reported as a separate concern.
            Err(error) => {
                tracing::debug!(target: LOG, %error, "cannot compare the settings with another node")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differences(change: impl FnOnce(&mut Config)) -> Vec<String> {
        let mut config = Config::default();
        let before = Digests::of(&config);
        change(&mut config);
        let after = Digests::of(&config);

        let names = before.differences(&after);
        assert_eq!(names, after.differences(&before));
        assert_eq!(names.is_empty(), before.of_all == after.of_all);
        Vec::from_iter(names)
    }

    #[test]
    fn only_settings_of_the_whole_server_count() {
        assert!(differences(|config| config.store.readers += 1).is_empty());
        assert_eq!(
            differences(|config| config.store.tier_after *= 2),
            ["store.tier_after"]
        );
        assert_eq!(
            differences(|config| config.store.placement.push("east".to_owned())),
            [PLACEMENT]
        );
    }

    #[test]
    fn a_further_section_counts_but_a_setting_of_a_later_version_does_not() {
        let old = Digests::of(&Config::default());
        let mut new = Digests::of(&Config::default());
        for name in ["smtp.novelty", "tiers.gold.size", "tiers.gold.accounts"] {
            new.by_setting.insert(name.to_owned(), 1);
        }
        assert_eq!(Vec::from_iter(old.differences(&new)), ["tiers.gold"]);
    }
}
