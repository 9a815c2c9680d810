//! The configured limits, and the counter tables, whose size the configuration sets.

use std::{net::IpAddr, sync::Arc, time::Duration};

use config::{Config, Network};
use message::{
    id::{AccountId, TenantId},
    time::Tick,
};
use store::record::ban::Network as BanNetwork;

use crate::{
    counters::{CounterTable, Key, Times},
    sliding_window::WindowTime,
};

/// The period for counting recipients on other servers.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

pub(super) struct Policy {
    pub(super) limits: config::LimitsConfig,
    pub(super) tables: Arc<Tables>,
    /// The networks of trusted proxies.
    proxies: Vec<Network>,
}

/// The counter tables, one for each kind of key.
pub(super) struct Tables {
    pub(super) addresses: CounterTable,
    pub(super) networks: CounterTable,
    pub(super) accounts: CounterTable,
    pub(super) domains: CounterTable,
    pub(super) listeners: CounterTable,
}

impl Tables {
    /// Divides the memory: most of it for addresses. Clients can invent sender domains, so these have a table of their
    /// own.
    pub(super) fn new(limits: &config::LimitsConfig) -> Self {
        let sixteenth = limits.memory.as_usize() / 16;
        Self {
            addresses: CounterTable::new(8 * sixteenth),
            networks: CounterTable::new(4 * sixteenth),
            accounts: CounterTable::new(2 * sixteenth),
            domains: CounterTable::new(2 * sixteenth),
            listeners: CounterTable::new(0),
        }
    }

    pub(super) const fn all(&self) -> [&CounterTable; 5] {
        let [addresses, networks, accounts, domains] = self.saved();
        [addresses, networks, accounts, domains, &self.listeners]
    }

    /// The counter tables that are saved on disk, in the order in which the file stores them.
    pub(super) const fn saved(&self) -> [&CounterTable; 4] {
        [&self.addresses, &self.networks, &self.accounts, &self.domains]
    }
}

impl Policy {
    pub(super) fn new(config: &Config, tables: Arc<Tables>) -> Self {
        let listeners = config.listeners.values();
        let proxies = listeners.flat_map(|listener| listener.proxy_from.iter().chain(&listener.xclient_from));
        Self {
            limits: config.limits.clone(),
            tables,
            proxies: proxies.chain(&config.web.proxies).copied().collect(),
        }
    }

    /// Whether the counter tables can be kept when the configuration changes to `limits`.
    pub(super) fn has_same_counters(&self, limits: &config::LimitsConfig) -> bool {
        let settings = |limits: &config::LimitsConfig| {
            (
                limits.memory,
                limits.connection_window,
                limits.message_window,
                limits.offence_window,
                limits.login_grace,
                limits.ipv4_network,
                limits.ipv6_network,
            )
        };
        settings(&self.limits) == settings(limits)
    }

    pub(super) fn times(&self, tick: Tick) -> Times {
        let limits = &self.limits;
        Times {
            connections: WindowTime::new(tick, limits.connection_window),
            messages: WindowTime::new(tick, limits.message_window),
            sent: WindowTime::new(tick, DAY),
            offences: WindowTime::new(tick, limits.offence_window),
            logins: WindowTime::new(tick, limits.login_grace),
        }
    }

    /// Whether an address is in `limits.allow`.
    pub(super) fn is_allowed(&self, peer: IpAddr) -> bool {
        Network::any_contains(&self.limits.allow, peer)
    }

    /// Whether an address has no limits.
    pub(super) fn is_exempt(&self, peer: IpAddr) -> bool {
        self.is_allowed(peer) || Network::any_contains(&self.proxies, peer)
    }

    /// The counter key of the network to which an IP address belongs.
    pub(super) fn network_key(&self, peer: IpAddr) -> Key {
        /// The length in bits of the prefix with which IPv4 addresses are mapped to IPv6. RFC 4291 §2.5.5.2
        const MAPPED_PREFIX: u32 = 96;
        let prefix = match peer.to_canonical() {
            IpAddr::V4(_) => MAPPED_PREFIX + self.limits.ipv4_network.min(32),
            IpAddr::V6(_) => self.limits.ipv6_network.min(128),
        };
        let mask = u128::MAX.checked_shl(128 - prefix).unwrap_or_default();
        (u128::from_be_bytes(address_key(peer)) & mask).to_be_bytes()
    }

    /// The network that is banned for the offences of an address. In IPv6 it is the network, because a host can use all its addresses.
    pub(super) fn network_to_ban(&self, peer: IpAddr) -> BanNetwork {
        match peer.to_canonical() {
            ipv4 @ IpAddr::V4(_) => BanNetwork::one(ipv4),
            ipv6 @ IpAddr::V6(_) => {
                BanNetwork::of(ipv6, u8::try_from(self.limits.ipv6_network).unwrap_or(u8::MAX))
            }
        }
    }
}

/// The counter key of an IP address. IPv4 addresses are mapped to IPv6.
pub(super) fn address_key(peer: IpAddr) -> Key {
    match peer {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    }
    .octets()
}

pub(super) fn account_key(account: AccountId) -> Key {
    account.id().to_bytes()
}

/// The counter key of a tenant in the table of accounts. Account ids begin with a timestamp, so no account has such a small key.
pub(super) fn tenant_key(tenant: TenantId) -> Key {
    (u128::from(tenant.get()) + 1).to_be_bytes()
}

/// The counter key of a sender domain or a listener. A cryptographic hash, so that nobody can find two domains with the same key.
pub(super) fn name_key(name: &str) -> Key {
    let hash = blake3::hash(name.as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use config::Profile;

    use super::*;

    #[test]
    fn addresses_of_a_network_have_the_same_network_key() {
        let config = Config::of(Profile::Development);
        let policy = Policy::new(&config, Arc::new(Tables::new(&config.limits)));
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        assert_eq!(address_key(ip("192.0.2.7")), address_key(ip("::ffff:192.0.2.7")));
        for (a, b, expected) in [
            ("192.0.2.7", "192.0.2.200", true),
            ("192.0.2.7", "::ffff:192.0.2.200", true),
            ("192.0.2.7", "192.0.3.7", false),
            ("2001:db8::1", "2001:db8::ffff:0:0:1", true),
            ("2001:db8::1", "2001:db8:0:1::1", false),
        ] {
            let is_same = policy.network_key(ip(a)) == policy.network_key(ip(b));
            assert_eq!(is_same, expected, "{a} {b}");
        }
    }
}
