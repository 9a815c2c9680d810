//! The sites that refuse mail because of the address of this server.
//!
//! A block begins with such a refusal, and ends when the site takes a message. Meanwhile mail that may take the fallback route is
//! offered to the site only at the intervals of `queue.retry`. Blocks are saved, so that every node can show them.

mod texts;

use std::{collections::HashMap, time::Duration};

use config::Config;
use message::Timestamp;
use mx::{ServerChoice, site_of};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::node::Node;
use store::{
    engine::StoreError,
    key::{SYSTEM_TENANT, outbound::SITE_LIMITS},
    read::outbound::saved_after,
    record::{
        outbound::SiteLimit,
        reason::{Reason, ReasonKind},
    },
    view::View,
};

pub use self::texts::Blocker;
pub(crate) use self::texts::is_block;
use super::target::Target;
use crate::{
    attempt::shortened,
    schedule::{is_waiting, retry_wait},
};

/// Precedes the name of the site in [`SITE_LIMITS`].
const PREFIX: &str = "blocked/";

/// A block that no refusal has confirmed for so long is no longer shown.
const LIFETIME: Duration = Duration::from_hours(3 * 24);

/// With more, the oldest is forgotten.
const MAX_BLOCKS: usize = 1000;

/// The blocks by site. `since` is the last refusal, and `until` the next direct attempt.
#[derive(Default)]
pub(super) struct Blocks(Mutex<HashMap<String, SiteLimit>>);

/// The sites that block this server, each with its last refusal. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn current_blocks(view: &View, now: Timestamp) -> Result<Vec<(String, SiteLimit)>, StoreError> {
    let mut blocks = read_all(view)?;
    blocks.retain(|(_, block)| now < block.since + LIFETIME);
    Ok(blocks)
}

fn read_all(view: &View) -> Result<Vec<(String, SiteLimit)>, StoreError> {
    let mut blocks = Vec::new();
    for row in saved_after(view, &SITE_LIMITS, SYSTEM_TENANT, Some(PREFIX)) {
        let (name, block) = row?;
        let Some(site) = name.strip_prefix(PREFIX) else {
            break;
        };
        blocks.push((site.to_owned(), block));
    }
    Ok(blocks)
}

impl Blocks {
    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        let saved = node.try_read(|store| read_all(&store.snapshot())).await?;
        *self.0.lock() = saved.into_iter().collect();
        Ok(())
    }

    /// Whether a server is taken to block this one without asking it again.
    pub(super) fn holds(&self, target: &Target, host: &str, now: Timestamp) -> bool {
        let site = site(target, host);
        self.0
            .lock()
            .get(&site)
            .is_some_and(|block| is_waiting(block.since, block.until, now))
    }

    /// A server has refused the address of this one.
    pub(super) async fn refused(
        &self,
        node: &Node,
        config: &Config,
        target: &Target,
        host: &str,
        reply: &str,
    ) {
        let now = node.clock.timestamp();
        if self.holds(target, host, now) {
            return;
        }

        let site = site(target, host);
        let failures = self
            .0
            .lock()
            .get(&site)
            .map_or(0, |block| block.failures)
            .saturating_add(1);
        let block = SiteLimit {
            connections: 0,
            failures,
            since: now,
            until: now + retry_wait(config, failures),
            why: Reason::new(ReasonKind::Refused, shortened(reply.to_owned())),
        };
        tracing::warn!(target: "angarium::outbound", site, reply, "a site blocks the address of this server");
        self.0.lock().insert(site.clone(), block.clone());
        save(node, &site, Some(&block)).await;

        if let Some(oldest) = self.take_excess() {
            save(node, &oldest, None).await;
        }
    }

    /// A server has taken a message.
    pub(super) async fn accepted(&self, node: &Node, target: &Target, host: &str) {
        if self.0.lock().is_empty() {
            return;
        }

        let site = site(target, host);
        let ended = self.0.lock().remove(&site);
        if ended.is_some() {
            tracing::info!(target: "angarium::outbound", site, "a site no longer blocks this server");
            save(node, &site, None).await;
        }
    }

    fn take_excess(&self) -> Option<String> {
        let mut blocks = self.0.lock();
        if blocks.len() <= MAX_BLOCKS {
            return None;
        }
        let oldest = blocks.iter().min_by_key(|(_, block)| block.since)?.0.clone();
        blocks.remove(&oldest);
        Some(oldest)
    }
}

/// The servers that block together, and the source address. It follows from the server that has replied, so that no domain can
/// speak for a provider by naming it in its MX records.
fn site(target: &Target, host: &str) -> String {
    let host = host.to_ascii_lowercase();
    let domain = site_of(&host);
    let site = match (&target.server, host.split_once('.')) {
        (ServerChoice::SmartHost { port, .. }, _) => format!("{host} port {port}"),
        // Outlook.com and Microsoft 365 have separate lists, and a hoster's customers have names below its domain.
        (_, Some((_, parent))) if parent.len() > domain.len() => parent.to_owned(),
        _ => domain,
    };
    match target.source.addresses.first() {
        Some(source) => format!("{site} from {source}"),
        None => site,
    }
}

async fn save(node: &Node, site: &str, block: Option<&SiteLimit>) {
    if let Err(error) =
        Box::pin(node.save(SITE_LIMITS, SYSTEM_TENANT, &format!("{PREFIX}{site}"), block)).await
    {
        tracing::warn!(target: "angarium::outbound", site, %error, "cannot save whether a site blocks this server");
    }
}
