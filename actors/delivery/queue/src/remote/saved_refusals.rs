//! Stores those refusals by other mail servers that outlast a delivery attempt, such as blocks of our IP address and requests to
//! slow down. They are kept in memory for deliveries, and saved so that they survive a restart and every node can show them.
//!
//! Each kind of refusal has its own key prefix in [`SITE_LIMITS`], so nodes that do not know a kind never read its records. If a
//! crash keeps a refusal from being saved, the refusal is recorded again when the receiving site repeats it.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use message::Timestamp;
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::node::Node;
use store::{
    engine::StoreError,
    key::{SYSTEM_TENANT, outbound::SITE_LIMITS},
    read::outbound::saved_after,
    record::outbound::SiteLimit,
    view::View,
};

use crate::schedule::is_wait_running;

/// A saved refusal expires when the receiving site has not repeated it for this long.
const REFUSAL_LIFETIME: Duration = Duration::from_hours(3 * 24);

/// The default number of refusals of one kind that are kept.
const MAX_REFUSALS: usize = 1000;

/// The saved refusals of one kind, by name. In each record, `since` is the time of the last recorded refusal.
pub(super) struct SavedRefusals {
    prefix: &'static str,
    /// The maximum number of refusals. Beyond it, the oldest refusal is evicted.
    capacity: usize,
    by_name: Mutex<BTreeMap<String, SiteLimit>>,
}

/// Whether a refusal is recent enough to count. A refusal that was recorded while the clock was ahead does not count.
pub(super) fn is_current(refusal: &SiteLimit, now: Timestamp) -> bool {
    is_wait_running(refusal.since, refusal.since + REFUSAL_LIFETIME, now)
}

/// Reads the unexpired refusals with this key prefix, each with its name. Does blocking reads of the store.
pub(super) fn read_current(
    view: &View,
    prefix: &str,
    now: Timestamp,
) -> Result<Vec<(String, SiteLimit)>, StoreError> {
    let mut refusals = read_all(view, prefix)?;
    refusals.retain(|(_, refusal)| is_current(refusal, now));
    Ok(refusals)
}

fn read_all(view: &View, prefix: &str) -> Result<Vec<(String, SiteLimit)>, StoreError> {
    let mut refusals = Vec::new();
    for row in saved_after(view, &SITE_LIMITS, SYSTEM_TENANT, Some(prefix)) {
        let (name, refusal) = row?;
        let Some(name) = name.strip_prefix(prefix) else {
            break;
        };
        refusals.push((name.to_owned(), refusal));
    }
    Ok(refusals)
}

impl SavedRefusals {
    pub(super) const fn new(prefix: &'static str) -> Self {
        Self::with_capacity(prefix, MAX_REFUSALS)
    }

    pub(super) const fn with_capacity(prefix: &'static str, capacity: usize) -> Self {
        Self {
            prefix,
            capacity,
            by_name: Mutex::new(BTreeMap::new()),
        }
    }

    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        let prefix = self.prefix;
        let saved = node
            .try_read(move |store| read_all(&store.snapshot(), prefix))
            .await?;
        *self.by_name.lock() = saved.into_iter().collect();
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.lock().is_empty()
    }

    pub(super) fn get(&self, name: &str) -> Option<SiteLimit> {
        self.by_name.lock().get(name).cloned()
    }

    /// Returns the refusals whose names start with `beginning`.
    pub(super) fn starting_with(&self, beginning: &str) -> Vec<(String, SiteLimit)> {
        self.by_name
            .lock()
            .range::<str, _>((Bound::Included(beginning), Bound::Unbounded))
            .take_while(|(name, _)| name.starts_with(beginning))
            .map(|(name, refusal)| (name.clone(), refusal.clone()))
            .collect()
    }

    pub(super) async fn insert(&self, node: &Node, name: &str, refusal: SiteLimit) {
        self.by_name.lock().insert(name.to_owned(), refusal.clone());
        self.save(node, name, Some(&refusal)).await;

        if let Some(oldest) = self.evict_oldest_if_over_capacity() {
            self.save(node, &oldest, None).await;
        }
    }

    /// Deletes a refusal from memory and from the store. Returns whether the refusal existed.
    pub(super) async fn remove(&self, node: &Node, name: &str) -> bool {
        let existed = self.by_name.lock().remove(name).is_some();
        if existed {
            self.save(node, name, None).await;
        }
        existed
    }

    fn evict_oldest_if_over_capacity(&self) -> Option<String> {
        let mut refusals = self.by_name.lock();
        if refusals.len() <= self.capacity {
            return None;
        }
        let oldest = refusals
            .iter()
            .min_by_key(|(_, refusal)| refusal.since)?
            .0
            .clone();
        refusals.remove(&oldest);
        Some(oldest)
    }

    async fn save(&self, node: &Node, name: &str, refusal: Option<&SiteLimit>) {
        let name = format!("{}{name}", self.prefix);
        if let Err(error) = Box::pin(node.save(SITE_LIMITS, SYSTEM_TENANT, &name, refusal)).await {
            tracing::warn!(target: "angarium::outbound", name, %error, "cannot save whether a site refuses mail of this server");
        }
    }
}

#[cfg(test)]
mod tests {
    use store::record::reason::{Reason, ReasonKind};

    use super::*;

    #[test]
    fn a_refusal_counts_from_its_time_until_the_end_of_its_lifetime() {
        let since = Timestamp::EPOCH + Duration::from_hours(365 * 24);
        let refusal = SiteLimit {
            connections: 0,
            failures: 1,
            since,
            until: since,
            why: Reason::new(ReasonKind::Refused, "blocked".to_owned()),
        };

        assert!(is_current(&refusal, since));
        assert!(!is_current(&refusal, since + REFUSAL_LIFETIME));
        assert!(
            !is_current(&refusal, Timestamp::EPOCH),
            "the clock was a year ahead"
        );
    }
}
