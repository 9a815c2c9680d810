//! Counts the clients of an edge.
//!
//! Home's limit for an address is not enough: it ends with the session, while the edge still has replies for a client that does
//! not read them.

use std::{
    collections::{HashMap, hash_map::Entry},
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
};

use config::Network;
use parking_lot::Mutex;

use crate::{link::MAX_CLIENTS, wire::AddressLimit};

/// Clones share it.
#[derive(Clone, Default)]
pub(super) struct Room(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    all: usize,
    by_origin: HashMap<IpAddr, usize>,
    /// 0 is no limit.
    per_origin: usize,
    exempt: Vec<Network>,
}

/// Counts as a client until it is dropped.
pub(super) struct Place {
    room: Room,
    origin: IpAddr,
}

/// What one party has: an IPv4 address, or a /64.
pub(super) fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

impl Room {
    /// Twice that of home, so that a client at the limit still gets home's reply.
    pub(super) fn set_limit(&self, of_home: &AddressLimit) {
        let mut counts = self.0.lock();
        counts.per_origin = of_home.connections.saturating_mul(2);
        counts.exempt = of_home
            .exempt
            .iter()
            .filter_map(|network| network.parse().ok())
            .collect();
    }

    pub(super) fn clients(&self) -> usize {
        self.0.lock().all
    }

    /// `None` at a limit.
    pub(super) fn enter(&self, address: IpAddr) -> Option<Place> {
        let origin = origin(address);
        let mut counts = self.0.lock();
        let is_limited = counts.per_origin > 0 && !Network::any_contains(&counts.exempt, address);
        let of_origin = counts.by_origin.get(&origin).copied().unwrap_or(0);
        if counts.all >= MAX_CLIENTS || (is_limited && of_origin >= counts.per_origin) {
            return None;
        }

        counts.all += 1;
        counts.by_origin.insert(origin, of_origin + 1);
        Some(Place {
            room: self.clone(),
            origin,
        })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut counts = self.room.0.lock();
        counts.all -= 1;
        if let Entry::Occupied(mut entry) = counts.by_origin.entry(self.origin) {
            *entry.get_mut() -= 1;
            if *entry.get() == 0 {
                entry.remove();
            }
        }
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
        assert!(room.clients() == 0 && room.0.lock().by_origin.is_empty());
    }
}
