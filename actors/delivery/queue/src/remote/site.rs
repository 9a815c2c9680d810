//! A site is a group of servers that share their limits for incoming mail: the servers of one provider, or a smart host. This
//! module enforces and saves a site's connection limit, and keeps its idle connections.
//!
//! Forwarded mail leaves one connection free for submitted mail, unless the limit is one connection. While submitted mail waits,
//! forwarded mail sends only one message each time that it gets a connection.

use std::sync::Arc;

use message::time::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use runtime::node::Node;
use store::{
    key::{SYSTEM_TENANT, outbound::SITE_LIMITS},
    record::{outbound::SiteLimit, reason::Reason},
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use super::{
    connection::{Connection, ConnectionKey},
    shaping::Shaping,
};

/// How many deliveries of submitted mail may use or await connections to one receiving site. With more, no room would be left for
/// the queues of other sites.
const MAX_SUBMISSION_DELIVERIES: usize = 128;

/// How many deliveries of forwarded mail may use or await connections to one receiving site. They are counted separately, so that
/// they cannot crowd out submitted mail.
const MAX_FORWARDING_DELIVERIES: usize = 80;

pub(super) struct Site {
    /// The receiving site's name, followed by our source address if one is configured, because sites limit each sending IP address
    /// separately.
    name: String,
    /// Counts the deliveries of submitted mail that wait for a connection: each holds a clone of this `Arc` while it waits.
    waiting_submissions: Arc<()>,
    state: Mutex<SiteState>,
}

struct SiteState {
    shaping: Shaping,
    /// The upper bound for the connection limit, from the setting `outbound.connections`.
    most: u32,
    connections: Slots,
    /// A second semaphore, which limits how many of the connections forwarded mail may use. Forwarded mail must pass this semaphore
    /// before it waits for `connections`.
    forwarding_share: Slots,
    /// The idle connections with the time of their last use. The most recently used connection is last.
    idle: Vec<(Connection, Instant)>,
}

/// A semaphore of connection slots that can be resized to follow a changing limit.
struct Slots {
    /// The unused slots. Each slot allows using one connection, whether that is already open or not.
    free: Arc<Semaphore>,
    /// The number of slots, both used and unused.
    total: u32,
}

/// The right to use one connection to a receiving site. Dropping the permit frees the slot.
pub(super) struct Permit {
    pub(super) site: Arc<Site>,
    connection: Option<OwnedSemaphorePermit>,
    /// The permit of the additional semaphore that limits forwarded mail, or `None` for submitted mail.
    forwarding_share: Option<OwnedSemaphorePermit>,
}

impl Site {
    /// Creates the state for one provider's mail servers, with the connection limit that the store has saved for them, if any.
    pub(super) async fn load(node: &Node, name: String) -> Self {
        let saved = node.read_saved(SITE_LIMITS, SYSTEM_TENANT, &name).await;
        let saved = saved.unwrap_or_else(|error| {
            tracing::error!(target: "angarium::outbound", site = name, why = %error, "cannot read the limit of a site");
None
});

        Self {
            name,
            waiting_submissions: Arc::default(),
            state: Mutex::new(SiteState {
                shaping: Shaping::new(saved),
                most: 0,
                connections: Slots::new(),
                forwarding_share: Slots::new(),
                idle: Vec::new(),
            }),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn limit(&self) -> SiteLimit {
        self.lock().shaping.limit.clone()
    }

    /// Returns the record with the pause's end and reason, if all mail to this provider is paused at the time `now`.
    pub(super) fn active_pause(&self, now: Timestamp) -> Option<SiteLimit> {
        self.lock().shaping.active_pause(now).cloned()
    }

    /// Ends the receiving site's pause if it began before an administrator's `queue retry`. Returns whether a pause was ended.
    pub(super) async fn end_pause(&self, node: &Node, retried_at: Timestamp) -> bool {
        let has_ended = self.lock().shaping.end_pause(retried_at, node.clock.timestamp());
        if has_ended {
            self.save(node, Some(&self.limit())).await;
        }
        has_ended
    }

    fn lock(&self) -> MutexGuard<'_, SiteState> {
        self.state.lock()
    }

    /// Waits for a free connection slot. Returns `None` at once if too many deliveries of the same class (submitted or forwarded)
    /// already use or await the receiving site.
    pub(super) async fn acquire_permit(self: &Arc<Self>, most: u32, is_forwarded: bool) -> Option<Permit> {
        let (connections, share) = {
            let mut state = self.lock();
            state.most = most;
            state.resize();

            // The reference count gives the number of deliveries of forwarded mail: each holds a reference to this semaphore,
            // whether it waits or sends.
            let forwarding_users = Arc::strong_count(&state.forwarding_share.free) - 1;
            let is_crowded = if is_forwarded {
                forwarding_users >= MAX_FORWARDING_DELIVERIES
            } else {
                Arc::strong_count(self).saturating_sub(forwarding_users) > MAX_SUBMISSION_DELIVERIES
            };
            if is_crowded {
                return None;
            }

            let share = if is_forwarded {
                Some(Arc::clone(&state.forwarding_share.free))
            } else {
                None
            };
            (Arc::clone(&state.connections.free), share)
        };

        // A delivery of submitted mail counts as waiting while it holds a clone of `waiting_submissions`, which is until this
        // function returns.
        let _waiting = if is_forwarded {
            None
        } else {
            Some(Arc::clone(&self.waiting_submissions))
        };
        let mut permit = Permit {
            site: Arc::clone(self),
            connection: None,
            forwarding_share: None,
        };
        if let Some(share) = share {
            permit.forwarding_share = Some(share.acquire_owned().await.ok()?);
        }
        permit.connection = Some(connections.acquire_owned().await.ok()?);
        Some(permit)
    }

    pub(super) fn take_idle_connection(&self, key: &ConnectionKey) -> Option<Connection> {
        let idle = &mut self.lock().idle;
        let place = idle.iter().rposition(|(connection, _)| connection.key == *key)?;
        Some(idle.remove(place).0)
    }

    /// Removes the oldest idle connection if opening a new connection would otherwise exceed the receiving site's limit. The caller
    /// closes it.
    pub(super) fn take_surplus_connection(&self) -> Option<Connection> {
        let mut state = self.lock();
        let has_surplus = state.idle.len() > state.connections.free.available_permits();
        if has_surplus {
            Some(state.idle.remove(0).0)
        } else {
            None
        }
    }

    pub(super) fn keep_idle_connection(&self, connection: Connection) {
        self.lock().idle.push((connection, Instant::now()));
    }

    /// Removes and returns the idle connections that have not been used after `since`.
    pub(super) fn take_idle_connections(&self, since: Instant) -> Vec<Connection> {
        let idle = &mut self.lock().idle;
        let count = idle.partition_point(|(_, used)| *used <= since);
        idle.drain(..count).map(|(connection, _)| connection).collect()
    }

    pub(super) fn idle_connections(&self) -> usize {
        self.lock().idle.len()
    }

    /// Records that the receiving site has accepted a message, and deletes the reduced limit that earlier failures have saved.
    /// Returns whether there were such failures.
    pub(super) async fn record_success(&self, node: &Node) -> bool {
        let had_failed = {
            let mut state = self.lock();
            let most = state.most;
            let had_failed = state.shaping.limit.failures > 0;
            if state.shaping.record_success(most) {
                state.resize();
                let connections = state.shaping.limit.connections;
                tracing::debug!(target: "angarium::outbound", site = self.name, connections, "sending more to a site");
            }
            had_failed
        };
        if had_failed {
            self.save(node, None).await;
        }
        had_failed
    }

    /// Records that the receiving site has throttled or not answered a connection that was leased at `begun`, and saves the reduced
    /// limit.
    pub(super) async fn record_failure(
        &self,
        node: &Node,
        begun: Timestamp,
        why: Reason,
        wants_long_pause: bool,
    ) {
        let limit = {
            let mut state = self.lock();
            if !state
                .shaping
                .record_failure(begun, node.clock.timestamp(), why, wants_long_pause)
            {
                return;
            }
            state.resize();
            state.shaping.limit.clone()
        };

        let connections = limit.connections;
        let until = limit.until;
        let why = &limit.why;
        tracing::info!(target: "angarium::outbound", site = self.name, connections, %until, %why, "sending less to a site");
        self.save(node, Some(&limit)).await;
    }

    async fn save(&self, node: &Node, limit: Option<&SiteLimit>) {
        if let Err(error) = Box::pin(node.save(SITE_LIMITS, SYSTEM_TENANT, &self.name, limit)).await {
            tracing::warn!(target: "angarium::outbound", site = self.name, why = %error, "cannot save the limit of a site");
        }
    }
}

impl SiteState {
    fn connection_limit(&self) -> u32 {
        self.shaping.limit.connections.min(self.most)
    }

    fn forwarding_limit(&self) -> u32 {
        self.connection_limit().saturating_sub(1).max(1)
    }

    fn resize(&mut self) {
        self.connections.resize(self.connection_limit());
        self.forwarding_share.resize(self.forwarding_limit());
    }
}

impl Slots {
    fn new() -> Self {
        Self {
            free: Arc::new(Semaphore::new(0)),
            total: 0,
        }
    }

    /// Changes the number of slots to `limit`. Surplus slots that are in use disappear when their deliveries give them back.
    fn resize(&mut self, limit: u32) {
        match limit.checked_sub(self.total) {
            Some(more) => self.free.add_permits(more as usize),
            None => self.total -= self.free.forget_permits((self.total - limit) as usize) as u32,
        }
        self.total = self.total.max(limit);
    }

    /// Returns a slot to the semaphore, or removes the slot if there are more slots than `limit`.
    fn give_back(&mut self, slot: Option<OwnedSemaphorePermit>, limit: u32) {
        if let Some(slot) = slot
            && self.total > limit
        {
            slot.forget();
            self.total -= 1;
        }
    }
}

impl Permit {
    /// Whether forwarded mail occupies this connection slot while mail that local users have submitted is waiting for one.
    pub(super) fn is_delaying_submitted_mail(&self) -> bool {
        self.forwarding_share.is_some() && Arc::strong_count(&self.site.waiting_submissions) > 1
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.site.lock();
        let connection_limit = state.connection_limit();
        let forwarding_limit = state.forwarding_limit();
        state
            .connections
            .give_back(self.connection.take(), connection_limit);
        state
            .forwarding_share
            .give_back(self.forwarding_share.take(), forwarding_limit);
    }
}
