//! Rate limits, connection limits for each address and account, and bans.
//!
//! [`Limits`] counts in memory of a fixed size and answers at once. [`actor::LimitsActor`] bans offenders and saves the
//! counters. The configuration is read at each use. Clients in `limits.allow` are not limited; trusted proxies are not
//! either, because the address of their client counts.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod actor;
mod audit;
mod bans;
mod connections;
mod counters;
mod file;
mod logins;
mod offence;
pub mod operations;
mod policy;
mod sharing;
mod sliding_window;

use std::{
    net::IpAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use config::Config;
use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use runtime::clock::Clock;
use store::record::ban::Network;
use supervision::Address;

use self::{
    bans::Bans,
    connections::OpenConnections,
    counters::{CounterTable, Counters, Key, Times},
    file::SavedCounters,
    logins::OpenLogins,
    offence::BAN_POINTS,
    policy::{Policy, Tables, account_key, address_key, name_key, tenant_key},
    sliding_window::{SlidingWindow, WindowTime},
};
pub use self::{
    connections::{AddressPermit, ListenerLimits},
    logins::{AccountPermit, TooManyConnections},
    offence::Offence,
};

/// The limits of this server. Clones share the counters.
#[derive(Clone)]
pub struct Limits {
    shared: Arc<LimitsState>,
}

struct LimitsState {
    clock: Clock,
    policy: ArcSwap<Policy>,
    open: Mutex<OpenConnections>,
    logins: Mutex<OpenLogins>,
    bans: RwLock<Bans>,
    /// The address of the actor that bans offenders.
    actor: OnceLock<Address<actor::Msg>>,
    refused: AtomicU64,
    is_restored: AtomicBool,
}

/// Where a message comes from.
#[derive(Clone, Copy, Debug)]
pub struct MailSender<'a> {
    /// The address of the client.
    pub peer: IpAddr,
    /// The account that has logged in.
    pub account: Option<AccountId>,
    /// The tenant of the account that has logged in.
    pub tenant: Option<TenantId>,
    /// The domain of the reverse-path.
    pub domain: Option<&'a DomainName>,
}

/// Which limit is exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// The address is banned.
    #[error("the address is banned")]
    Banned,
    /// Open connections of an address or network.
    #[error("too many open connections from this address or network")]
    Open,
    /// The rate of connections.
    #[error("connection rate limit exceeded")]
    Connections,
    /// The rate of messages. Another message is allowed after this time.
    #[error("message rate limit exceeded")]
    Messages(Duration),
    /// The rate of recipients. Another recipient is allowed after this time.
    #[error("recipient rate limit exceeded")]
    Recipients(Duration),
}

/// The most offenders that may wait in the actor's mailbox to be banned. A further offender is banned only after reaching the
/// threshold again.
const MAX_WAITING: u64 = 1_024;

impl Limits {
    /// Starts with empty counters.
    #[must_use]
    pub fn new(config: &Config, clock: Clock) -> Self {
        let tables = Arc::new(Tables::new(&config.limits));
        Self {
            shared: Arc::new(LimitsState {
                clock,
                policy: ArcSwap::from_pointee(Policy::new(config, tables)),
                open: Mutex::default(),
                logins: Mutex::default(),
                bans: RwLock::default(),
                actor: OnceLock::new(),
                refused: AtomicU64::new(0),
                is_restored: AtomicBool::new(false),
            }),
        }
    }

    /// Uses another configuration. Counters are kept, also if windows or memory have another size.
    fn configure(&self, config: &Config) {
        let previous = self.shared.policy.load_full();
        if previous.has_same_counters(&config.limits) {
            let tables = Arc::clone(&previous.tables);
            return self.shared.policy.store(Arc::new(Policy::new(config, tables)));
        }
        let policy = Policy::new(config, Arc::new(Tables::new(&config.limits)));
        let tick = self.shared.clock.tick();
        let (before, now) = (previous.times(tick), policy.times(tick));
        for (from, to) in previous.tables.all().into_iter().zip(policy.tables.all()) {
            file::restore(to, &file::rows(from, before), now, Duration::ZERO);
        }
        self.shared.policy.store(Arc::new(policy));
    }

    /// Counts a new message, unless a limit is exceeded.
    ///
    /// # Errors
    /// [`Exceeded::Messages`], or [`Exceeded::Banned`] if the address was banned after it has connected.
    pub fn message(&self, source: MailSender<'_>) -> Result<(), Exceeded> {
        let policy = self.shared.policy.load();
        if self.is_banned_by(&policy, source.peer) {
            return Err(self.refuse(Exceeded::Banned));
        }
        let limits = &policy.limits;
        let maxima = [
            limits.messages_per_address,
            limits.messages_per_network,
            limits.messages_per_account,
            0,
            limits.messages_per_sender_domain,
        ];
        self.count_source(&policy, source, maxima, |counters| &mut counters.messages)
            .map_err(|wait| self.refuse(Exceeded::Messages(wait)))
    }

    /// Counts a recipient, unless a limit is exceeded.
    ///
    /// # Errors
    /// Fails with [`Exceeded::Recipients`] if a rate limit for recipients is reached.
    pub fn recipient(&self, source: MailSender<'_>) -> Result<(), Exceeded> {
        let policy = self.shared.policy.load();
        let limits = &policy.limits;
        let maxima = [
            limits.recipients_per_address,
            limits.recipients_per_network,
            limits.recipients_per_account,
            limits.recipients_per_tenant,
            limits.recipients_per_sender_domain,
        ];
        self.count_source(&policy, source, maxima, |counters| &mut counters.recipients)
            .map_err(|wait| self.refuse(Exceeded::Recipients(wait)))
    }

    /// Counts recipients on other servers, unless the account or its tenant has sent to too many.
    ///
    /// # Errors
    /// Fails with [`Exceeded::Recipients`] if the daily limit of the account or its tenant is reached.
    pub fn sent(&self, account: AccountId, tenant: TenantId, recipients: u32) -> Result<(), Exceeded> {
        let policy = self.shared.policy.load();
        let (limits, accounts) = (&policy.limits, &policy.tables.accounts);
        let now = policy.times(self.shared.clock.tick());
        let counted = [
            (accounts, account_key(account), limits.sent_per_account),
            (accounts, tenant_key(tenant), limits.sent_per_tenant),
        ];
        count(counted, now, now.sent, recipients, |counters| &mut counters.sent)
            .map_err(|wait| self.refuse(Exceeded::Recipients(wait)))
    }

    /// Counts a recipient to whom an account has never written. Returns false if the account has exceeded its limit of new
    /// recipients.
    #[must_use]
    pub fn admits_new_recipient(&self, account: AccountId) -> bool {
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        let key = name_key(&format!("new recipients of {account}"));

        let counted = [(
            &policy.tables.accounts,
            key,
            policy.limits.new_recipients_per_account,
        )];
        count(counted, now, now.sent, 1, |counters| &mut counters.sent).is_ok()
    }

    /// Counts a client's request for a link that resets a password.
    ///
    /// # Errors
    /// Fails if the client has made too many requests. The error is the time that the client must wait.
    pub fn reset_request(&self, peer: IpAddr) -> Result<(), Duration> {
        let policy = self.shared.policy.load();
        if policy.is_exempt(peer) {
            return Ok(());
        }

        // Anybody can cause new entries for reset requests, as for sender domains, so these entries must not evict the counters of
        // accounts.
        let key = name_key(&format!(
            "reset requests of {}",
            policy.network_to_ban(peer).first()
        ));
        let counted = [(
            &policy.tables.domains,
            key,
            policy.limits.reset_requests_per_address,
        )];
        let now = policy.times(self.shared.clock.tick());
        count(counted, now, now.messages, 1, |counters| &mut counters.messages)
    }

    /// The limit of new recipients of the account with this address, if it has one.
    #[must_use]
    pub fn most_new_recipients(&self, address: Option<&EmailAddress>) -> Option<u32> {
        let limits = &self.shared.policy.load().limits;
        let is_own = |bulk: &EmailAddress| address.is_some_and(|it| it.lookup_key() == bulk.lookup_key());
        Some(limits.new_recipients_per_account)
            .filter(|most| *most > 0 && !limits.bulk_senders.iter().any(is_own))
    }

    /// Counts recipients on other servers of a mailing list, for `limits.sent_per_tenant`.
    ///
    /// # Errors
    /// Fails with [`Exceeded::Recipients`] if the tenant's limit is reached.
    pub fn sent_by_list(&self, tenant: TenantId, recipients: u32) -> Result<(), Exceeded> {
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        let counted = [(
            &policy.tables.accounts,
            tenant_key(tenant),
            policy.limits.sent_per_tenant,
        )];
        count(counted, now, now.sent, recipients, |counters| &mut counters.sent)
            .map_err(|wait| self.refuse(Exceeded::Recipients(wait)))
    }

    /// Counts a message that the server writes for an account, and its recipients, as if the account had submitted it.
    ///
    /// # Errors
    /// Fails with [`Exceeded::Messages`] or [`Exceeded::Recipients`] if the corresponding rate limit is reached.
    pub fn composed(&self, account: AccountId, tenant: TenantId, recipients: usize) -> Result<(), Exceeded> {
        let policy = self.shared.policy.load();
        let (limits, accounts) = (&policy.limits, &policy.tables.accounts);
        let now = policy.times(self.shared.clock.tick());
        let counted = [(accounts, account_key(account), limits.messages_per_account)];
        count(counted, now, now.messages, 1, |counters| &mut counters.messages)
            .map_err(|wait| self.refuse(Exceeded::Messages(wait)))?;
        let counted = [
            (accounts, account_key(account), limits.recipients_per_account),
            (accounts, tenant_key(tenant), limits.recipients_per_tenant),
        ];
        (0..recipients)
            .try_for_each(|_| count(counted, now, now.messages, 1, |counters| &mut counters.recipients))
            .map_err(|wait| self.refuse(Exceeded::Recipients(wait)))
    }

    /// Counts an event against the limits of the sender's IP address, network, account, tenant and domain.
    fn count_source(
        &self,
        policy: &Policy,
        source: MailSender<'_>,
        maxima: [u32; 5],
        window: impl Fn(&mut Counters) -> &mut SlidingWindow,
    ) -> Result<(), Duration> {
        let (tables, now) = (&policy.tables, policy.times(self.shared.clock.tick()));
        let [address, network, account, tenant, domain] = maxima;
        let peer = (!policy.is_exempt(source.peer)).then_some(source.peer);
        let counted = [
            peer.map(|peer| (&tables.addresses, address_key(peer), address)),
            peer.map(|peer| (&tables.networks, policy.network_key(peer), network)),
            source
                .account
                .map(|id| (&tables.accounts, account_key(id), account)),
            source.tenant.map(|id| (&tables.accounts, tenant_key(id), tenant)),
            peer.and(source.domain)
                .map(|name| (&tables.domains, name_key(name.as_str()), domain)),
        ];
        count(counted.into_iter().flatten(), now, now.messages, 1, window)
    }

    /// Counts an offence of a client. After enough of them it is banned, unless somebody has logged in from its address
    /// lately.
    pub fn offence(&self, peer: IpAddr, offence: Offence) {
        self.offences(peer, offence, 1);
    }

    /// Counts several offences of a client.
    pub fn offences(&self, peer: IpAddr, offence: Offence, times: u32) {
        if times == 0 {
            return;
        }
        let Some(network) = self.count_offences(peer, offence, times) else {
            return;
        };
        if let Some(actor) = self.shared.actor.get()
            && actor.depth() < MAX_WAITING
        {
            let _ = actor.cast(actor::Msg::Ban(network, offence));
        }
    }

    /// Returns the network that has to be banned, if there were enough offences.
    fn count_offences(&self, peer: IpAddr, offence: Offence, times: u32) -> Option<Network> {
        offence.counter().count(u64::from(times));
        let policy = self.shared.policy.load();
        let points = offence.points(&policy.limits).saturating_mul(times);
        // The unspecified address stands for all clients that a proxy has not named.
        if points == 0 || policy.is_exempt(peer) || peer.is_unspecified() {
            return None;
        }
        let now = policy.times(self.shared.clock.tick());
        let network = policy.network_to_ban(peer);
        let key = address_key(network.first());
        let is_enough = policy.tables.addresses.change(&key, now, |counters| {
            let is_enough = counters.offences.add(now.offences, points) >= BAN_POINTS
                && counters.logins.is_empty(now.logins);
            if is_enough {
                counters.offences = SlidingWindow::default();
            }
            is_enough
        });
        (is_enough == Some(true)).then_some(network)
    }

    /// Records a successful login from this IP address, which protects the address from bans for `limits.login_grace`.
    pub fn authenticated(&self, peer: IpAddr) {
        let policy = self.shared.policy.load();
        if policy.is_exempt(peer) {
            return;
        }
        let now = policy.times(self.shared.clock.tick());
        let key = address_key(policy.network_to_ban(peer).first());
        policy.tables.addresses.change(&key, now, |counters| {
            if counters.logins.count(now.logins) == 0 {
                counters.logins.add(now.logins, 1);
            }
        });
    }

    /// Whether an address is banned.
    #[must_use]
    pub fn is_banned(&self, peer: IpAddr) -> bool {
        self.is_banned_by(&self.shared.policy.load(), peer)
    }

    fn is_banned_by(&self, policy: &Policy, peer: IpAddr) -> bool {
        !policy.is_allowed(peer) && self.bans().contain(peer, || self.shared.clock.steady())
    }

    fn bans(&self) -> RwLockReadGuard<'_, Bans> {
        self.shared.bans.read()
    }

    fn bans_mut(&self) -> RwLockWriteGuard<'_, Bans> {
        self.shared.bans.write()
    }

    /// A snapshot of the counters, to be saved in the file.
    fn save(&self, at: Timestamp) -> SavedCounters {
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        SavedCounters {
            at,
            tables: policy.tables.saved().map(|table| file::rows(table, now)),
        }
    }

    /// Adds counters from the file, once: a restarted actor must not add them again.
    fn restore(&self, saved: &SavedCounters, at: Timestamp) {
        if self.shared.is_restored.swap(true, Relaxed) {
            return;
        }
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        for (table, rows) in policy.tables.saved().into_iter().zip(&saved.tables) {
            file::restore(table, rows, now, at.since(saved.at));
        }
    }

    fn refuse(&self, why: Exceeded) -> Exceeded {
        self.shared.refused.fetch_add(1, Relaxed);
        match why {
            Exceeded::Banned => telemetry::LIMITS_REFUSED_BANNED.count(1),
            Exceeded::Open => telemetry::LIMITS_REFUSED_OPEN.count(1),
            Exceeded::Connections => telemetry::LIMITS_REFUSED_RATE.count(1),
            Exceeded::Messages(_) => telemetry::LIMITS_REFUSED_MESSAGES.count(1),
            Exceeded::Recipients(_) => telemetry::LIMITS_REFUSED_RECIPIENTS.count(1),
        }
        why
    }
}

/// Counts events in all the given counters (table, key and limit), or in none if any of them has reached its limit. The error is then the
/// time to wait.
fn count<'t>(
    counted: impl IntoIterator<Item = (&'t CounterTable, Key, u32), IntoIter: Clone>,
    now: Times,
    time: WindowTime,
    events: u32,
    window: impl Fn(&mut Counters) -> &mut SlidingWindow,
) -> Result<(), Duration> {
    // 0 means no limit, and nothing is counted.
    let counted = counted.into_iter().filter(|(.., limit)| *limit != 0);
    let full = counted.clone().filter_map(|(table, key, limit)| {
        let window = *window(&mut table.get(&key));
        (!window.has_room(time, limit)).then(|| window.wait(time, limit))
    });
    if let Some(wait) = full.max() {
        return Err(wait);
    }
    for (table, key, _) in counted {
        table.change(&key, now, |counters| window(counters).add(time, events));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
