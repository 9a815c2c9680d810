//! Throttling of password guessing.
//!
//! Failed log-ins are counted for the address of the client, its network and the account, and expire one after the other.
//! An address with too many failures must pause before each further attempt, longer every time, however many connections it
//! has. An account with many failures delays clients from unknown addresses, up to a limit, so that its owner can log in
//! from anywhere. An address from which an account has logged in before is known to that account: it is not delayed, and its
//! failures are not counted until there are too many.

use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use message::Tick;

use crate::expiring_map::ExpiringMap;
use crate::login::LoginName;

/// The most addresses and networks whose failures are tracked. Each takes about 150 bytes.
pub const MAX_PEERS: usize = 100_000;
/// The most accounts whose failures are tracked. Each takes about 120 bytes.
pub const MAX_ACCOUNTS: usize = 100_000;
/// The most IP addresses that are remembered for a successful login. Each takes about 180 bytes.
pub const MAX_KNOWN_ADDRESSES: usize = 100_000;

/// How long an address stays known after the last log-in.
const KNOWN_LIFETIME: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How many failed logins are not counted if the account has logged in from the address before.
const KNOWN_FAILURES: u32 = 10;
/// How many times as many failures a network may have as an address.
const NETWORK_FACTOR: u32 = 8;
/// The first pause; each further failure doubles it.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// Failures that are counted beyond the free ones: enough for the longest pause.
const MAX_COUNTED: u32 = 12;
/// The longest wait for a login attempt. An attempt that would have to wait longer is refused.
pub const MAX_WAIT: Duration = Duration::from_secs(10);

/// The settings of a throttle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ThrottleLimits {
    /// How many failed logins cause no delay.
    pub free_failures: u32,
    /// The time after which one failure expires.
    pub forget: Duration,
    /// The longest pause between two attempts of an address.
    pub address_pause: Duration,
    /// The longest delay for a login to an account from an address that the account has not used before.
    pub account_delay: Duration,
}

/// When an attempt may be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// Now: the account has logged in from this address before.
    KnownAddress,
    /// After this time, which may be zero.
    After(Duration),
    /// Not now: the address would have to wait longer than [`MAX_WAIT`].
    Refused,
}

/// Failed log-ins, and the known addresses of accounts.
#[derive(Debug)]
pub struct LoginThrottle {
    limits: ThrottleLimits,
    peers: ExpiringMap<PeerPrefix, Failures>,
    accounts: ExpiringMap<AccountKey, Failures>,
    known: ExpiringMap<(PeerPrefix, AccountKey), Failures>,
}

/// A hash of the login name, which can be very long.
type AccountKey = [u8; 16];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Failures {
    /// When the last failure expires. Each further failure moves this time later.
    expiry: Tick,
    /// When the next attempt is allowed.
    next: Tick,
}

impl LoginThrottle {
    /// A throttle without failures.
    pub fn new(limits: ThrottleLimits) -> Self {
        Self {
            limits,
            peers: ExpiringMap::new(MAX_PEERS),
            accounts: ExpiringMap::new(MAX_ACCOUNTS),
            known: ExpiringMap::new(MAX_KNOWN_ADDRESSES),
        }
    }

    /// Changes the limits.
    pub const fn configure(&mut self, limits: ThrottleLimits) {
        self.limits = limits;
    }

    /// Decides when a login attempt may be made. Unless the attempt is refused, it is counted as made.
    pub fn admit(&mut self, now: Tick, peer: IpAddr, name: &LoginName) -> Admission {
        let account = account_key(name);
        if self.is_known(now, peer, account) {
            return Admission::KnownAddress;
        }
        let mut at = now;
        for (prefix, _) in self.prefixes(peer) {
            at = at.max(self.peers.get(now, &prefix).map_or(now, |failures| failures.next));
        }
        if at - now > MAX_WAIT {
            return Admission::Refused;
        }
        for (prefix, free) in self.prefixes(peer) {
            if let Some(failures) = self.peers.get(now, &prefix) {
                let next = at + pause(self.count(now, failures), free, self.limits.address_pause);
                let expiry = failures.expiry.max(next);
                self.peers
                    .insert(now, prefix, expiry, Failures { next, ..failures });
            }
        }
        let delay = self
            .accounts
            .get(now, &account)
            .map_or(Duration::ZERO, |failures| {
                let free = self.limits.free_failures;
                pause(self.count(now, failures), free, self.limits.account_delay)
            });
        Admission::After(delay.max(at - now))
    }

    /// Counts a failed attempt.
    pub fn fail(&mut self, now: Tick, peer: IpAddr, name: &LoginName) {
        let account = account_key(name);
        let key = (PeerPrefix::address(peer), account);
        if let Some(failures) = self.known.get(now, &key) {
            let is_known = self.is_known(now, peer, account);
            let failures = self.add_failure(now, Some(failures), KNOWN_FAILURES);
            self.known.insert(now, key, now + KNOWN_LIFETIME, failures);
            if is_known {
                return;
            }
        }
        for (prefix, free) in self.prefixes(peer) {
            let failures = self.add_failure(now, self.peers.get(now, &prefix), free);
            let expiry = failures.expiry.max(failures.next);
            self.peers.insert(now, prefix, expiry, failures);
        }
        let failures = self.add_failure(now, self.accounts.get(now, &account), self.limits.free_failures);
        self.accounts.insert(now, account, failures.expiry, failures);
    }

    /// Records a successful login, so that the account counts this IP address as known. Earlier failures stay counted, or an attacker
    /// with an account could reset them by logging in.
    pub fn succeed(&mut self, now: Tick, peer: IpAddr, name: &LoginName) {
        let key = (PeerPrefix::address(peer), account_key(name));
        let none = Failures {
            expiry: now,
            next: now,
        };
        let failures = self.known.get(now, &key).unwrap_or(none);
        self.known.insert(now, key, now + KNOWN_LIFETIME, failures);
    }

    /// The number of addresses and networks with failures.
    pub fn peers(&self) -> usize {
        self.peers.len()
    }

    fn is_known(&self, now: Tick, peer: IpAddr, account: AccountKey) -> bool {
        let failures = self.known.get(now, &(PeerPrefix::address(peer), account));
        failures.is_some_and(|failures| self.count(now, failures) <= KNOWN_FAILURES)
    }

    /// The address and the network under which a peer's failures are counted, each with the number of failures that cause no delay.
    fn prefixes(&self, peer: IpAddr) -> [(PeerPrefix, u32); 2] {
        let free = self.limits.free_failures;
        [
            (PeerPrefix::address(peer), free),
            (PeerPrefix::network(peer), free.saturating_mul(NETWORK_FACTOR)),
        ]
    }

    /// The number of failures that have not expired.
    fn count(&self, now: Tick, failures: Failures) -> u32 {
        let left = (failures.expiry - now).as_micros();
        let each = self.limits.forget.as_micros().max(1);
        u32::try_from(left.div_ceil(each)).unwrap_or(u32::MAX)
    }

    fn add_failure(&self, now: Tick, before: Option<Failures>, free: u32) -> Failures {
        let forget = self.limits.forget;
        let latest = now + forget.saturating_mul(free.saturating_add(MAX_COUNTED));
        let expiry = before.map_or(now, |before| before.expiry.max(now)) + forget;
        Failures {
            expiry: expiry.min(latest),
            next: before.map_or(now, |before| before.next),
        }
    }
}

fn pause(failures: u32, free: u32, longest: Duration) -> Duration {
    match failures.checked_sub(free) {
        None | Some(0) => Duration::ZERO,
        Some(more) => FIRST_PAUSE
            .saturating_mul(2_u32.saturating_pow(more - 1))
            .min(longest),
    }
}

fn account_key(name: &LoginName) -> AccountKey {
    let hash = blake3::hash(name.key().as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

/// The part of an IP address that is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerPrefix {
    /// One IPv4 address, or the /64 of IPv6 that one customer has.
    Address(Ipv6Addr),
    /// The /24 of IPv4, or the /48 of IPv6.
    Network(Ipv6Addr),
}

impl PeerPrefix {
    /// The address of a peer.
    pub fn address(peer: IpAddr) -> Self {
        match peer.to_canonical() {
            IpAddr::V4(address) => Self::Address(address.to_ipv6_mapped()),
            IpAddr::V6(address) => Self::Address(prefix(address, 64)),
        }
    }

    /// The network of a peer.
    pub fn network(peer: IpAddr) -> Self {
        match peer.to_canonical() {
            IpAddr::V4(address) => Self::Network(prefix(address.to_ipv6_mapped(), 96 + 24)),
            IpAddr::V6(address) => Self::Network(prefix(address, 48)),
        }
    }
}

fn prefix(address: Ipv6Addr, bits: u32) -> Ipv6Addr {
    Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << (u128::BITS - bits)))
}

#[cfg(test)]
mod tests;
