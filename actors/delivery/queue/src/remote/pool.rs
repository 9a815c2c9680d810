//! The pool of connections to other mail servers, shared by all queues. A delivery leases a connection when the connection limit of
//! its site (the servers of one provider) allows that.

mod connector;
mod hops;
pub mod keeper;
mod pauses;
mod reverse_names;
mod waiters;

use std::{collections::HashMap, net::IpAddr, ops::Deref, sync::Arc, time::Duration};

use config::Config;
use edge::Edges;
use message::time::Timestamp;
use mx::{ConnectAttempt, Connector, ServerChoice};
use net::WebClients;
use parking_lot::{Mutex, MutexGuard};
use runtime::node::Node;
use smtp::client::RecipientResult;
use store::record::reason::ReasonKind;
use tokio::{sync::Notify, time::Instant};

pub use self::hops::ChosenRoute;
pub(super) use self::reverse_names::version_of;
use self::{connector::CachedConnector, pauses::find_blamed_traffic, reverse_names::CheckedSources};
use super::{
    authentication::AuthenticationRefusals,
    blocks::Blocks,
    connection::{Connection, ConnectionKey},
    saved_refusals::SavedRefusals,
    site::{Permit, Site},
    target::{Target, Unreachable},
    traffic::{AwaitedLimit, MailOrigin, TrafficClass},
    uncommitted::UncommittedResults,
    warm_up::WarmUp,
};

/// A connection is closed after it has carried this many messages.
const MAX_MESSAGES_PER_CONNECTION: u32 = 50;
/// How many receiving sites (each the mail servers of one provider) the pool keeps in memory. Beyond this number, sites without
/// connections are evicted, and their limits are learned again.
const MAX_CACHED_SITES: usize = 16_384;
/// How many queues can be registered to be woken when a pause in sending to a provider ends early.
const MAX_WAITING_QUEUES: usize = 16_384;
/// A failed connection attempt that took at least this long shows that the receiving site does not answer. A refused connection
/// fails faster.
const UNRESPONSIVE_CONNECT_TIME: Duration = Duration::from_secs(10);

/// The pool of connections to other mail servers. Clones share the same pool.
#[derive(Clone)]
pub struct ConnectionPool(Arc<SharedPoolState>);

struct SharedPoolState {
    node: Node,
    connector: Mutex<Option<CachedConnector>>,
    sites: Mutex<HashMap<String, Arc<Site>>>,
    uncommitted: UncommittedResults,
    blocks: Blocks,
    /// The failure counts and pauses that apply only to forwarded mail or to one sending domain, keyed by [`TrafficClass::store_key_at`].
    partial_pauses: SavedRefusals,
    /// The queues that wait for a receiving site's pause to end, each with a copy of the pause record as it was when the wait
    /// began.
    waiters: SavedRefusals,
    /// Wakes the background task that checks whether the pauses for which the queues in `waiters` wait have ended.
    review: Notify,
    authentication: AuthenticationRefusals,
    checked_sources: CheckedSources,
    /// The SASL mechanism that has worked for each smart host. Trying a failing mechanism on every connection would get this server
    /// banned.
    mechanisms: Mutex<HashMap<Target, &'static str>>,
    warm_up: WarmUp,
    web: WebClients,
    edges: Edges,
}

/// The pool also provides the HTTP clients for requests to URLs that users have configured, such as webhooks.
impl Deref for ConnectionPool {
    type Target = WebClients;

    fn deref(&self) -> &WebClients {
        &self.0.web
    }
}

/// A connection that one delivery has borrowed from the pool.
pub(super) struct Lease {
    /// The connection is boxed, because a lease is moved through several futures for each message.
    pub(super) connection: Box<Connection>,
    /// The destination and the connection settings for which the connection was taken from the pool.
    pub(super) target: Target,
    /// Whether the target has further IP addresses that could be tried after a temporary failure.
    pub(super) has_other_servers: bool,
    permit: Permit,
    begun: Timestamp,
}

impl ConnectionPool {
    /// Creates a pool that has no connections yet.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self(Arc::new(SharedPoolState {
            node,
            connector: Mutex::default(),
            sites: Mutex::default(),
            uncommitted: UncommittedResults::default(),
            blocks: Blocks::default(),
            partial_pauses: SavedRefusals::new("paused/"),
            waiters: SavedRefusals::with_capacity("waiting/", MAX_WAITING_QUEUES),
            review: Notify::new(),
            authentication: AuthenticationRefusals::default(),
            checked_sources: CheckedSources::default(),
            mechanisms: Mutex::default(),
            warm_up: WarmUp::default(),
            web: WebClients::default(),
            edges: Edges::default(),
        }))
    }

    /// The edges (rented servers that lend us their public IP address) through which outgoing connections are made.
    #[must_use]
    pub fn edges(&self) -> &Edges {
        &self.0.edges
    }

    /// The delivery results that the store has not committed yet. The pool holds them because it outlives the queues.
    pub(super) fn uncommitted_results(&self) -> &UncommittedResults {
        &self.0.uncommitted
    }

    /// Leases a connection to a target, waiting until the connection limit for the target's provider allows another connection.
    /// Reuses an idle connection if possible. Returns `None` if too many queues are already waiting for the receiving site.
    ///
    /// `is_last` says that mail will bounce if this attempt fails. `avoided` is the address of a server that has just deferred the
    /// message.
    pub(super) async fn connect(
        &self,
        target: &Target,
        config: &Config,
        origin: MailOrigin<'_>,
        is_last: bool,
        avoided: Option<IpAddr>,
    ) -> Result<Option<Lease>, Unreachable> {
        let clock = self.0.node.clock;
        let connector = self.mail_connector(config)?;
        let settings = target.attempt_settings(config, is_last);
        let mut attempt = connector
            .attempt(&target.server, &settings, clock.steady())
            .await?;

        let has_other_servers = attempt.has_several_addresses();
        if let Some(address) = avoided {
            attempt.avoid(address);
        }
        self.avoid_missing_reverse_name(&connector, target, &mut attempt, clock.timestamp())
            .await;

        // Each of our source addresses has its own limits at a receiving site, so the address is part of the site's name.
        let source = target.source.addresses.first();
        let source = source.map(|source| format!(" from {source}"));
        let site = self
            .get_or_load_site(attempt.site() + &source.unwrap_or_default())
            .await;

        if let Some(retried_at) = origin.retried_at {
            self.end_pauses(&site, origin, retried_at).await;
        }
        self.check_pauses(&site, origin)?;
        let Some(permit) = site
            .acquire_permit(config.outbound.connections, origin.is_forwarded)
            .await
        else {
            return Ok(None);
        };
        // Check again, because the receiving site may have been paused while this delivery waited for a free connection slot.
        self.check_pauses(&site, origin)?;

        let begun = clock.timestamp();
        let started = clock.tick();
        let lease = |connection| Lease {
            connection: Box::new(connection),
            target: target.clone(),
            has_other_servers,
            permit,
            begun,
        };
        if avoided.is_none()
            && let Some((host, tls)) = attempt.best().await
            && let Some(connection) = site.take_idle_connection(&ConnectionKey::new(target, host, tls))
        {
            return Ok(Some(lease(connection)));
        }

        // Close an idle connection to the receiving site if the new connection would otherwise exceed the site's limit.
        if let Some(other) = site.take_surplus_connection() {
            Box::pin(other.quit()).await;
        }
        // Box the future of `open`, so that a delivery that reuses a connection does not carry the state for TLS and AUTH.
        match Box::pin(self.open(&connector, attempt, target)).await {
            // A backup MX that does not answer says nothing about the receiving site, so this failure is not counted.
            Err(unreachable) if avoided.is_some() => Err(unreachable),
            Ok(connection) => Ok(Some(lease(connection))),
            Err(mut unreachable) => {
                let is_silent = clock.tick() >= started + UNRESPONSIVE_CONNECT_TIME;
                if is_silent || unreachable.why.kind == ReasonKind::Throttled {
                    let why = unreachable.why.clone();
                    let awaited = self
                        .count_failure(&site, origin.widest_pausable_class(), begun, why)
                        .await;
                    unreachable.awaited = awaited.map(Box::new);
                }
                Err(unreachable)
            }
        }
    }

    /// Opens a new connection, and remembers the SASL mechanism with which its login has worked.
    pub(super) async fn open(
        &self,
        connector: &Connector,
        mut attempt: ConnectAttempt<'_>,
        target: &Target,
    ) -> Result<Connection, Unreachable> {
        attempt.use_edges(&self.0.edges);
        let known = self.0.mechanisms.lock().get(target).copied();
        let opened = Connection::open(connector, attempt, target, known, self.0.node.clock).await;

        let mut mechanisms = self.0.mechanisms.lock();
        match opened.as_ref().map(Connection::login_mechanism) {
            Ok(Some(mechanism)) => {
                mechanisms.insert(target.clone(), mechanism);
            }
            Err(unreachable) if unreachable.why.kind == ReasonKind::Login => {
                mechanisms.remove(target);
            }
            _ => {}
        }
        opened
    }

    pub(super) fn ip_blocks(&self) -> &Blocks {
        &self.0.blocks
    }

    pub(super) fn authentication_refusals(&self) -> &AuthenticationRefusals {
        &self.0.authentication
    }

    /// Loads the saved state of IP warm-up, pauses, waiting queues, authentication refusals and blocks from the store.
    async fn load_saved_state(&self) -> Result<(), operation_schema::Problem> {
        self.0.warm_up.load(&self.0.node).await?;
        self.0.partial_pauses.load(&self.0.node).await?;
        self.0.waiters.load(&self.0.node).await?;
        self.0.authentication.load(&self.0.node).await?;
        self.0.blocks.load(&self.0.node).await
    }

    /// Adjusts the receiving site's limits to the replies for a message, and counts an accepted message for the IP warm-up. Returns
    /// the site's throttling record if the replies ask us to slow down all mail to the site.
    pub(super) async fn learn_from_replies(
        &self,
        lease: &Lease,
        results: &[RecipientResult],
        origin: MailOrigin<'_>,
        warm_up: u32,
    ) -> Option<AwaitedLimit> {
        let site = &lease.permit.site;
        let connection = &lease.connection;
        if let Some((traffic, why)) = find_blamed_traffic(connection, results, origin) {
            // Choose the start time that is recorded for this attempt: a failure is ignored if its attempt began before the last
            // recorded failure. If all mail is throttled, use the time at which the connection was taken from the pool, so that
            // concurrent connections halve the connection limit only once. If only one class of mail is throttled, use the current
            // time, so that every refusal counts.
            let begun = if traffic == TrafficClass::All {
                lease.begun
            } else {
                self.0.node.clock.timestamp()
            };
            return Box::pin(self.count_failure(site, traffic, begun, why)).await;
        }

        if results.iter().any(Result::is_ok) {
            self.count_success(site, origin).await;
            self.0
                .blocks
                .end_block(&self.0.node, &lease.target, &connection.host)
                .await;
            // Only direct delivery counts for the IP warm-up, because smart hosts do not judge the reputation of our address.
            if let ServerChoice::Domain(_) = lease.target.server {
                self.0
                    .warm_up
                    .count_sent_message(&self.0.node, &lease.target.source, warm_up)
                    .await;
            }
        }
        None
    }

    fn sites(&self) -> MutexGuard<'_, HashMap<String, Arc<Site>>> {
        self.0.sites.lock()
    }

    async fn get_or_load_site(&self, name: String) -> Arc<Site> {
        if let Some(site) = self.sites().get(&name) {
            return Arc::clone(site);
        }

        // The receiving site is loaded without holding the lock. If another delivery has inserted the site meanwhile, that entry is
        // used.
        let site = Arc::new(Site::load(&self.0.node, name.clone()).await);
        let mut sites = self.sites();
        if sites.len() >= MAX_CACHED_SITES {
            sites.retain(|_, site| Arc::strong_count(site) > 1 || site.idle_connections() > 0);
        }
        Arc::clone(sites.entry(name).or_insert(site))
    }

    /// Removes and returns the idle connections that have not been used after `since`.
    pub(super) fn take_idle_connections(&self, since: Instant) -> Vec<Connection> {
        let sites: Vec<_> = self.sites().values().cloned().collect();
        sites
            .iter()
            .flat_map(|site| site.take_idle_connections(since))
            .collect()
    }
}

/// Whether a connection must carry no further message, even if the server would take one.
const fn is_used_up(connection: &Connection) -> bool {
    connection.messages >= MAX_MESSAGES_PER_CONNECTION || connection.has_secret_link
}

impl Lease {
    /// Ends the lease. The connection goes back to the pool if it can be reused, and is closed otherwise.
    pub(super) async fn end(self) {
        let Self {
            connection, permit, ..
        } = self;

        if !connection.is_open() {
            return;
        }
        if is_used_up(&connection) {
            // Box the future of `quit`, which holds the whole connection and would enlarge the task of every delivery.
            return Box::pin(connection.quit()).await;
        }
        permit.site.keep_idle_connection(*connection);
    }

    /// Marks the connection as used up, so that it begins no further message.
    pub(super) fn prevent_reuse(&mut self) {
        self.connection.messages = self.connection.messages.max(MAX_MESSAGES_PER_CONNECTION);
    }

    /// Whether the leased connection can carry another message.
    pub(super) fn is_usable(&self) -> bool {
        self.connection.has_begun || (self.connection.is_open() && !is_used_up(&self.connection))
    }

    /// Whether the connection may carry another message after the current message, so that the next envelope can be pipelined.
    pub(super) fn may_carry_next_message(&self) -> bool {
        self.connection.messages + 1 < MAX_MESSAGES_PER_CONNECTION
            && !self.permit.is_delaying_submitted_mail()
    }

    /// Whether forwarded mail must now yield this connection to waiting submitted mail. A pipelined envelope is completed first.
    pub(super) fn must_yield_to_submitted_mail(&self) -> bool {
        !self.connection.has_begun && self.permit.is_delaying_submitted_mail()
    }
}
