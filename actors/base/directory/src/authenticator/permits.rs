//! Permits limit the logins in progress: in total, for each client IP address, and for each network. So one client cannot block the
//! others.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use auth::throttle::PeerPrefix;
use parking_lot::Mutex;

/// A whole network may have this many times as many logins in progress as one IP address.
const NETWORK_LIMIT_MULTIPLIER: u32 = 4;

/// A pool of login permits. Clones share the pool.
#[derive(Clone)]
pub(super) struct LoginPermits {
    issued: Arc<Mutex<IssuedPermits>>,
    limits: PermitLimits,
}

/// The most permits that may be in use at the same time. An IP address is "known" if the account has logged in from it before.
#[derive(Clone, Copy)]
pub(super) struct PermitLimits {
    /// The most logins in progress from all clients together.
    pub(super) all: u32,
    /// Once this many logins are in progress, no more are admitted from IP addresses from which the account has never logged in.
    pub(super) unknown: u32,
    /// The most logins in progress from one IP address from which the account has never logged in.
    pub(super) per_address: u32,
}

#[derive(Default)]
struct IssuedPermits {
    all: u32,
    by_source: HashMap<PeerPrefix, u32>,
}

/// A permit for one login in progress. Dropping it returns the permit to the pool.
pub struct LoginPermit {
    issued: Arc<Mutex<IssuedPermits>>,
    /// The client's IP address and network, against whose limits this login is counted. `None` if the account has logged in from this
    /// address before: such an address has no limit of its own.
    sources: Option<[PeerPrefix; 2]>,
}

impl LoginPermits {
    pub(super) fn new(limits: PermitLimits) -> Self {
        Self {
            issued: Arc::default(),
            limits,
        }
    }

    /// Issues a permit for one login in progress, unless a limit on concurrent logins is reached. `is_known_address` says whether the
    /// account has logged in from this IP address before.
    pub(super) fn take(&self, peer: IpAddr, is_known_address: bool) -> Option<LoginPermit> {
        let PermitLimits {
            all,
            unknown,
            per_address,
        } = self.limits;
        let mut issued = self.issued.lock();

        let sources = if is_known_address {
            None
        } else {
            Some([PeerPrefix::address(peer), PeerPrefix::network(peer)])
        };
        if let Some(sources) = &sources {
            let limits = [per_address, per_address.saturating_mul(NETWORK_LIMIT_MULTIPLIER)];
            let count = |source| issued.by_source.get(source).copied().unwrap_or(0);
            if issued.all >= unknown
                || sources
                    .iter()
                    .zip(limits)
                    .any(|(source, limit)| count(source) >= limit)
            {
                return None;
            }
        }
        if issued.all >= all {
            return None;
        }

        issued.all += 1;
        for source in sources.iter().flatten() {
            *issued.by_source.entry(*source).or_default() += 1;
        }
        Some(LoginPermit {
            issued: Arc::clone(&self.issued),
            sources,
        })
    }

    /// The number of permits in use.
    pub(super) fn count_in_use(&self) -> u32 {
        self.issued.lock().all
    }
}

impl Drop for LoginPermit {
    fn drop(&mut self) {
        let mut issued = self.issued.lock();
        issued.all = issued.all.saturating_sub(1);
        for source in self.sources.iter().flatten() {
            if let Some(count) = issued.by_source.get_mut(source) {
                *count -= 1;
                if *count == 0 {
                    issued.by_source.remove(source);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(all: u32, unknown: u32, per_address: u32) -> LoginPermits {
        LoginPermits::new(PermitLimits {
            all,
            unknown,
            per_address,
        })
    }

    fn take(permits: &LoginPermits, peer: &str) -> Option<LoginPermit> {
        permits.take(peer.parse().unwrap(), false)
    }

    #[test]
    fn an_address_and_its_network_are_limited() {
        let permits = permits(100, 100, 2);
        let address: Vec<_> = (0..100).map_while(|_| take(&permits, "192.0.2.1")).collect();
        assert_eq!(address.len(), 2);
        let network: Vec<_> = (0..100)
            .filter_map(|host| take(&permits, &format!("192.0.2.{host}")))
            .collect();
        assert_eq!(network.len(), 6);
        assert!(take(&permits, "192.0.3.1").is_some());
        drop((address, network));
        assert!(take(&permits, "192.0.2.1").is_some());
        assert!(permits.issued.lock().by_source.is_empty());
    }

    #[test]
    fn some_permits_are_reserved_for_known_addresses() {
        let permits = permits(10, 7, 2);
        let unknown: Vec<_> = (0..100)
            .filter_map(|net| take(&permits, &format!("10.0.{net}.1")))
            .collect();
        let known: Vec<_> = (0..100)
            .map_while(|_| permits.take([192, 0, 2, 1].into(), true))
            .collect();
        assert_eq!((unknown.len(), known.len()), (7, 3));
        drop((unknown, known));
        assert_eq!(permits.count_in_use(), 0);
    }
}
