//! Tracks the receiving sites that block this server's IP address, for example because it is on a DNS blocklist.
//!
//! A block begins with such a refusal, and ends when the site accepts a message. Meanwhile, mail that may take the fallback route
//! is offered to the site only at the intervals of `queue.retry`. Blocks are saved, so that every node can show them.
//!
//! If the refused mail was caused by a stranger (forwarded mail, bounces, automatic replies), no mail is diverted. Such a block is
//! shown only if it comes from a large provider or a smart host, because a stranger can run any number of servers that claim a
//! block.

use std::time::Duration;

use config::Config;
use message::Timestamp;
use mx::{ServerChoice, site_of};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    engine::StoreError,
    record::{
        outbound::SiteLimit,
        reason::{Reason, ReasonKind},
    },
    view::View,
};

use super::{
    authentication::is_of_large_provider,
    saved_refusals::{SavedRefusals, read_current},
    target::Target,
};
pub use crate::replies::block_texts::Blocker;
use crate::{
    attempt::truncate_for_record,
    schedule::{is_wait_running, retry_wait},
};

/// The key prefix of saved IP blocks. The rest of each key names the provider that blocks our IP address.
const STORE_KEY_PREFIX: &str = "blocked/";

/// Limits writes to the store: for this long after a block of our IP address was saved, the block is not saved again for refused
/// mail that outsiders can cause, such as forwarded mail and bounces.
const MIN_SAVE_INTERVAL: Duration = Duration::from_hours(1);

/// The blocks of this server's IP address, by receiving site. In each record, `since` is the time of the last refusal, and `until`
/// is the time of the next direct attempt. `failures` does not count refusals of mail that strangers have caused.
pub(super) struct Blocks(SavedRefusals);

impl Default for Blocks {
    fn default() -> Self {
        Self(SavedRefusals::new(STORE_KEY_PREFIX))
    }
}

/// Reads the receiving sites that currently block this server's IP address, each with its last refusal. Does blocking reads of the
/// store.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn current_blocks(view: &View, now: Timestamp) -> Result<Vec<(String, SiteLimit)>, StoreError> {
    read_current(view, STORE_KEY_PREFIX, now)
}

impl Blocks {
    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        self.0.load(node).await
    }

    /// Whether the server `host` is assumed to still block our IP address, so that it is too early to try direct delivery again in
    /// place of the fallback relay.
    pub(super) fn is_blocked_by(&self, target: &Target, host: &str, now: Timestamp) -> bool {
        let site = block_record_name(target, host);
        self.0
            .get(&site)
            .is_some_and(|block| is_wait_running(block.since, block.until, now))
    }

    /// Records that the server `host` has refused our IP address, and sets the time at which direct delivery is tried again in
    /// place of the fallback relay.
    pub(super) async fn record_refusal(
        &self,
        node: &Node,
        config: &Config,
        target: &Target,
        host: &str,
        reply: &str,
    ) {
        let now = node.clock.timestamp();
        if self.is_blocked_by(target, host, now) {
            return;
        }

        let site = block_record_name(target, host);
        let failures = self
            .0
            .get(&site)
            .map_or(0, |block| block.failures)
            .saturating_add(1);
        let block = SiteLimit {
            connections: 0,
            failures,
            since: now,
            until: now + retry_wait(config, failures),
            why: Reason::new(ReasonKind::Refused, truncate_for_record(reply.to_owned())),
        };
        tracing::warn!(target: "angarium::outbound", site, reply, "a site blocks the address of this server");
        self.0.insert(node, &site, block).await;
    }

    /// Records that the server `host` has refused our IP address for mail that outsiders can cause, such as forwarded mail and
    /// bounces. The record is only for display, and diverts no mail to the fallback relay.
    pub(super) async fn record_refusal_of_strangers_mail(
        &self,
        node: &Node,
        target: &Target,
        host: &str,
        reply: &str,
    ) {
        let is_smart_host = matches!(target.server, ServerChoice::SmartHost { .. });
        if !is_smart_host && !is_of_large_provider(host) {
            return;
        }

        let now = node.clock.timestamp();
        let site = block_record_name(target, host);
        let last = self.0.get(&site);
        if let Some(last) = &last
            && is_wait_running(last.since, last.until.max(last.since + MIN_SAVE_INTERVAL), now)
        {
            return;
        }

        let block = SiteLimit {
            connections: 0,
            failures: last.map_or(0, |last| last.failures),
            since: now,
            until: now,
            why: Reason::new(ReasonKind::Refused, truncate_for_record(reply.to_owned())),
        };
        tracing::warn!(target: "angarium::outbound", site, reply, "a site blocks the address of this server");
        self.0.insert(node, &site, block).await;
    }

    /// Ends the block by a receiving site, if there is one, because the site's server `host` has accepted a message.
    pub(super) async fn end_block(&self, node: &Node, target: &Target, host: &str) {
        if self.0.is_empty() {
            return;
        }

        let site = block_record_name(target, host);
        if self.0.remove(node, &site).await {
            tracing::info!(target: "angarium::outbound", site, "a site no longer blocks this server");
        }
    }
}

/// The name under which a block is saved: the group of servers that share a blocklist, and our source address. The name comes from
/// the server that actually replied, so that a domain cannot get a block attributed to a provider by naming that provider in its MX
/// records.
fn block_record_name(target: &Target, host: &str) -> String {
    let host = host.to_ascii_lowercase();
    let domain = site_of(&host);
    let site = match (&target.server, host.split_once('.')) {
        (ServerChoice::SmartHost { port, .. }, _) => format!("{host} port {port}"),
        // Use the host's parent domain, not the registered domain: Outlook.com and Microsoft 365 have separate blocklists, and a
        // hoster's customers have names below the hoster's domain.
        (_, Some((_, parent))) if parent.len() > domain.len() => parent.to_owned(),
        _ => domain,
    };
    match target.source.addresses.first() {
        Some(source) => format!("{site} from {source}"),
        None => site,
    }
}
