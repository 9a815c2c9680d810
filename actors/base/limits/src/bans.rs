//! The bans of the store in memory, for a look-up at each connection.
//!
//! Unlike counters, bans are in the store, so that all nodes have the same. A banned SMTP client gets 421, not 554: an
//! honest server in a banned network then tries again later instead of returning its mail.
//!
//! Bans begin and end by the steady time, so that a jump of the clock neither ends nor prolongs one.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
};

use message::time::Timestamp;
use store::record::ban::{Ban, Network, Origin};

/// Banned networks.
#[derive(Default)]
pub(super) struct Bans {
    /// Until when each network is banned; `None`: forever.
    networks: HashMap<Network, Option<Timestamp>>,
    /// When each automatic ban began.
    automatic: HashMap<Network, Timestamp>,
    /// How many networks have each prefix length. A look-up tries each length once.
    prefixes: BTreeMap<u8, usize>,
}

impl Bans {
    /// Whether an address is banned. `now` is called only if the address has a ban with an end time.
    pub(super) fn contain(&self, peer: IpAddr, now: impl FnOnce() -> Timestamp) -> bool {
        let mut untils = self.prefixes.keys().filter_map(|prefix| {
            let network = Network::around(peer, *prefix)?;
            self.networks.get(&network).copied()
        });
        let Some(first) = untils.next() else {
            return false;
        };
        let now = now();
        std::iter::once(first)
            .chain(untils)
            .any(|until| until.is_none_or(|until| now < until))
    }

    /// Sets or removes the ban of a network.
    pub(super) fn set(&mut self, network: Network, ban: Option<&Ban>) {
        match ban.filter(|ban| ban.origin == Origin::Automatic) {
            Some(ban) => self.automatic.insert(network, ban.since),
            None => self.automatic.remove(&network),
        };

        let prefix = network.shared_bits();
        let before = match ban {
            Some(ban) => self.networks.insert(network, ban.until),
            None => self.networks.remove(&network),
        };
        match (before.is_some(), ban.is_some()) {
            (false, true) => *self.prefixes.entry(prefix).or_default() += 1,
            (true, false) => self.forget_prefix(prefix),
            (true, true) | (false, false) => {}
        }
    }

    /// Removes and returns the networks whose ban has ended.
    pub(super) fn remove_expired(&mut self, now: Timestamp) -> Vec<Network> {
        let has_ended = |until: &Option<Timestamp>| until.is_some_and(|until| until <= now);
        let expired = self.networks.iter().filter(|(_, until)| has_ended(until));
        let expired: Vec<_> = expired.map(|(network, _)| *network).collect();
        expired.iter().for_each(|network| self.set(*network, None));
        expired
    }

    /// The networks whose automatic ban began after a time.
    pub(super) fn automatic_after(&self, time: Timestamp) -> Vec<Network> {
        let later = self.automatic.iter().filter(|(_, since)| **since > time);
        later.map(|(network, _)| *network).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.networks.len()
    }

    fn forget_prefix(&mut self, prefix: u8) {
        if let Some(count) = self.prefixes.get_mut(&prefix) {
            *count -= 1;
            if *count == 0 {
                self.prefixes.remove(&prefix);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use store::record::ban::Origin;

    use super::*;

    fn ban(until: Option<u64>) -> Ban {
        Ban {
            since: Timestamp::from_secs(0),
            until: until.map(Timestamp::from_secs),
            reason: String::new(),
            origin: Origin::Operator,
            count: 0,
        }
    }

    fn network(text: &str) -> Network {
        text.parse().unwrap()
    }

    #[test]
    fn an_address_is_banned_if_one_of_its_networks_is() {
        let mut bans = Bans::default();
        bans.set(network("192.0.2.0/24"), Some(&ban(Some(100))));
        bans.set(network("192.0.2.7"), Some(&ban(Some(10))));
        bans.set(network("2001:db8::/64"), Some(&ban(None)));
        let contain =
            |bans: &Bans, peer: &str, at| bans.contain(peer.parse().unwrap(), || Timestamp::from_secs(at));
        for (peer, at, expected) in [
            ("192.0.2.7", 5, true),
            ("192.0.2.7", 50, true),
            ("::ffff:192.0.2.8", 99, true),
            ("192.0.2.7", 100, false),
            ("192.0.3.7", 5, false),
            ("2001:db8::1", 1_000_000, true),
            ("2001:db8:0:1::1", 5, false),
        ] {
            assert_eq!(contain(&bans, peer, at), expected, "{peer} {at}");
        }
        assert_eq!(
            bans.remove_expired(Timestamp::from_secs(10)),
            [network("192.0.2.7")]
        );
        assert_eq!((bans.len(), bans.prefixes.len()), (2, 2));
        bans.set(network("192.0.2.0/24"), None);
        bans.set(network("192.0.2.0/24"), None);
        assert!(!contain(&bans, "192.0.2.7", 5));
        assert_eq!((bans.len(), bans.prefixes.len()), (1, 1));
    }
}
