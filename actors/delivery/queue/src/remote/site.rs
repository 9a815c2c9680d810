//! A site is a group of servers that limit mail together: those of a provider, or a smart host. This enforces its limit of
//! connections, saves that limit, and keeps its idle connections.
//!
//! Forwarded mail leaves one connection to submitted mail, unless there is only one. While submitted mail waits, forwarded mail
//! sends one message in each of its turns.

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

/// Queues that use or await connections to one site. More would leave no room for the queues of other sites.
const MAX_DELIVERIES: usize = 128;

/// The same for forwarded mail, which is counted apart so that it cannot crowd out submitted mail.
const MAX_FORWARDING_DELIVERIES: usize = 80;

pub(super) struct Site {
    /// With the address of this machine, as sites limit each sender.
    name: String,
    /// Each delivery of submitted mail holds a clone while it waits for a connection.
    waiting_submissions: Arc<()>,
    state: Mutex<SiteState>,
}

struct SiteState {
    shaping: Shaping,
    /// The highest limit: `outbound.connections`.
    most: u32,
    connections: Slots,
    /// Forwarded mail needs one of these before it waits for one of `connections`.
    forwarding_share: Slots,
    /// The most recently used one is last.
    idle: Vec<(Connection, Instant)>,
}

/// A semaphore whose size follows a limit.
struct Slots {
    /// Connections that may be used now, whether they are open already or not.
    free: Arc<Semaphore>,
    /// Connections that are in use, and those that may be.
    total: u32,
}

/// The permission to use a connection to a site.
pub(super) struct Permit {
    pub(super) site: Arc<Site>,
    connection: Option<OwnedSemaphorePermit>,
    /// `None` for submitted mail.
    forwarding_share: Option<OwnedSemaphorePermit>,
}

impl Site {
    /// A site with the limit that was saved for it, if any.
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

    /// Why the site gets no mail now.
    pub(super) fn pause(&self, now: Timestamp) -> Option<SiteLimit> {
        self.lock().shaping.pause(now).cloned()
    }

    /// Ends a pause that began before an administrator's retry. Returns whether there was one.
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

    /// Waits for its turn. `None` if too many others of its class do.
    pub(super) async fn permit(self: &Arc<Self>, most: u32, is_forwarded: bool) -> Option<Permit> {
        let (connections, share) = {
            let mut state = self.lock();
            state.most = most;
            state.resize();

            // Each delivery of forwarded mail has a reference to the share, whether it waits or sends.
            let forwarding_users = Arc::strong_count(&state.forwarding_share.free) - 1;
            let is_crowded = if is_forwarded {
                forwarding_users >= MAX_FORWARDING_DELIVERIES
            } else {
                Arc::strong_count(self).saturating_sub(forwarding_users) > MAX_DELIVERIES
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

        // The clone marks this delivery as waiting, until the function returns.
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

    pub(super) fn take_idle(&self, key: &ConnectionKey) -> Option<Connection> {
        let idle = &mut self.lock().idle;
        let place = idle.iter().rposition(|(connection, _)| connection.key == *key)?;
        Some(idle.remove(place).0)
    }

    /// An idle connection that must be closed before another one is opened.
    pub(super) fn take_surplus(&self) -> Option<Connection> {
        let mut state = self.lock();
        let has_surplus = state.idle.len() > state.connections.free.available_permits();
        if has_surplus {
            Some(state.idle.remove(0).0)
        } else {
            None
        }
    }

    pub(super) fn keep_idle(&self, connection: Connection) {
        self.lock().idle.push((connection, Instant::now()));
    }

    /// Removes the connections that were not used since then.
    pub(super) fn take_unused(&self, since: Instant) -> Vec<Connection> {
        let idle = &mut self.lock().idle;
        let count = idle.partition_point(|(_, used)| *used <= since);
        idle.drain(..count).map(|(connection, _)| connection).collect()
    }

    pub(super) fn idle_connections(&self) -> usize {
        self.lock().idle.len()
    }

    /// The site has accepted a message. A reduced limit that was saved is deleted. Returns whether there was one.
    pub(super) async fn note_success(&self, node: &Node) -> bool {
        let had_failed = {
            let mut state = self.lock();
            let most = state.most;
            let had_failed = state.shaping.limit.failures > 0;
            if state.shaping.note_success(most) {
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

    /// The site has throttled a connection that was leased at `begun`, or has not answered it.
    pub(super) async fn note_failure(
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
                .note_failure(begun, node.clock.timestamp(), why, wants_long_pause)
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

    /// Follows the limit. Connections above it end with their lease.
    fn resize(&mut self, limit: u32) {
        match limit.checked_sub(self.total) {
            Some(more) => self.free.add_permits(more as usize),
            None => self.total -= self.free.forget_permits((self.total - limit) as usize) as u32,
        }
        self.total = self.total.max(limit);
    }

    /// Frees a slot, or removes it if there are more than the limit.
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
    /// Whether forwarded mail has this permit while submitted mail waits for one.
    pub(super) fn holds_up_submissions(&self) -> bool {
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
