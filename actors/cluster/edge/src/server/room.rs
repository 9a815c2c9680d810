//! Counts the clients of an edge.
//!
//! The edge has connection limits of its own. Home stops counting a client when its session ends, but a client that does not read
//! its replies keeps its connection to the edge open.

use std::{
    collections::{HashMap, hash_map::Entry},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use config::Network;
use parking_lot::Mutex;

use crate::{
    link::MAX_CLIENTS,
    wire::{AddressLimit, NetworkLimit},
};

/// The counts of an edge's open client connections, with their limits. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Room(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    all: usize,
    by_origin: Tally,
    by_network: Tally,
    /// The mail server's connection limits for one client (an IPv4 address or an IPv6 /64) and for one network. 0 means no limit.
    per_origin: usize,
    per_network: NetworkLimit,
    exempt: Vec<Network>,
}

/// The number of open connections of each client or network, keyed by its first IP address.
#[derive(Default)]
struct Tally(HashMap<IpAddr, usize>);

/// A guard that counts as one open client connection until it is dropped.
pub(super) struct Place {
    room: Room,
    origin: IpAddr,
    network: IpAddr,
}

/// The addresses that one client can use: an IPv4 address, or an IPv6 /64.
pub(super) fn origin(address: IpAddr) -> IpAddr {
    first_of_network(address, 32, 64)
}

fn first_of_network(address: IpAddr, ipv4_prefix: u32, ipv6_prefix: u32) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            Ipv4Addr::from_bits(address.to_bits() & !u32::MAX.unbounded_shr(ipv4_prefix)).into()
        }
        IpAddr::V6(address) => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::MAX.unbounded_shr(ipv6_prefix)).into()
        }
    }
}

impl Tally {
    /// Whether another connection is within the limit. The edge allows twice as many connections as the mail server (home), so that a
    /// client at the limit still gets home's reply.
    fn has_room(&self, key: IpAddr, limit_of_home: usize) -> bool {
        let open = self.0.get(&key).copied().unwrap_or(0);
        limit_of_home == 0 || open < limit_of_home.saturating_mul(2)
    }

    fn add(&mut self, key: IpAddr) {
        *self.0.entry(key).or_default() += 1;
    }

    fn remove(&mut self, key: IpAddr) {
        if let Entry::Occupied(mut entry) = self.0.entry(key) {
            *entry.get_mut() -= 1;
            if *entry.get() == 0 {
                entry.remove();
            }
        }
    }
}

impl Room {
    pub(super) fn set_limit(&self, of_home: &AddressLimit) {
        let mut counts = self.0.lock();
        counts.per_origin = of_home.connections;
        counts.per_network = of_home.network;
        counts.exempt = of_home
            .exempt
            .iter()
            .filter_map(|network| network.parse().ok())
            .collect();
    }

    pub(super) fn clients(&self) -> usize {
        self.0.lock().all
    }

    /// Counts a new client; `None` if a limit is reached.
    pub(super) fn enter(&self, address: IpAddr) -> Option<Place> {
        let mut counts = self.0.lock();
        let origin = origin(address);
        let network = first_of_network(
            address,
            counts.per_network.ipv4_prefix,
            counts.per_network.ipv6_prefix,
        );

        let is_within_limits = counts.by_origin.has_room(origin, counts.per_origin)
            && counts
                .by_network
                .has_room(network, counts.per_network.connections);
        let is_allowed = is_within_limits || Network::any_contains(&counts.exempt, address);
        if !is_allowed || counts.all >= MAX_CLIENTS {
            return None;
        }

        counts.all += 1;
        counts.by_origin.add(origin);
        counts.by_network.add(network);
        Some(Place {
            room: self.clone(),
            origin,
            network,
        })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut counts = self.room.0.lock();
        counts.all -= 1;
        counts.by_origin.remove(self.origin);
        counts.by_network.remove(self.network);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_party_cannot_take_all_places() {
        let room = Room::default();
        room.set_limit(&AddressLimit {
            connections: 1,
            network: NetworkLimit::default(),
            exempt: vec!["192.0.2.0/24".to_owned()],
        });
        let enter = |address: &str| room.enter(address.parse().unwrap());

        let mut places = vec![enter("2001:db8::1").unwrap(), enter("2001:db8::2").unwrap()];
        assert!(enter("2001:db8::3").is_none() && enter("2001:db8:0:1::1").is_some());
        places.pop();
        assert!(enter("2001:db8::3").is_some());

        places.extend(std::iter::from_fn(|| enter("192.0.2.1")));
        assert_eq!(room.clients(), MAX_CLIENTS);
        places.clear();
        assert!(room.clients() == 0 && room.0.lock().by_origin.0.is_empty());
    }

    #[test]
    fn addresses_of_one_network_share_its_limit() {
        let room = Room::default();
        room.set_limit(&AddressLimit {
            connections: 5,
            network: NetworkLimit {
                connections: 1,
                ipv4_prefix: 24,
                ipv6_prefix: 48,
            },
            exempt: Vec::new(),
        });
        let enter = |address: &str| room.enter(address.parse().unwrap());

        let mut places = Vec::from(
            [
                "192.0.2.1",
                "::ffff:192.0.2.2",
                "2001:db8:0:1::1",
                "2001:db8:0:2::1",
            ]
            .map(|it| enter(it).unwrap()),
        );
        assert!(enter("192.0.2.3").is_none() && enter("2001:db8:0:3::1").is_none());
        assert!(enter("192.0.3.1").is_some() && enter("2001:db8:1::1").is_some());

        places.clear();
        assert!(enter("192.0.2.3").is_some());
        assert!(room.0.lock().by_network.0.is_empty());
    }
}
