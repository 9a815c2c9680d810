//! Limits of new connections: their rate, and how many an address or a network has open. The connection limits of a listener and of
//! the server are in the crate `connection`.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use parking_lot::MutexGuard;

use crate::{
    Exceeded, Limits, LimitsState,
    counters::{CounterTable, Key},
    policy::{address_key, name_key},
};

/// The number of open connections of each address and network that has any.
#[derive(Default)]
pub(crate) struct OpenConnections {
    pub(crate) addresses: HashMap<Key, u32>,
    pub(crate) networks: HashMap<Key, u32>,
}

/// The limits of connections to one listener.
#[derive(Clone)]
pub struct ListenerLimits {
    limits: Limits,
    listener: Key,
}

/// Counts as an open connection of its address and network until it is dropped. Empty if the client has no limits.
#[derive(Default)]
pub struct AddressPermit(Option<(Arc<LimitsState>, Key, Key)>);

impl Limits {
    /// The limits of connections to a listener.
    #[must_use]
    pub fn listener(&self, name: &str) -> ListenerLimits {
        ListenerLimits {
            limits: self.clone(),
            listener: name_key(name),
        }
    }
}

impl ListenerLimits {
    /// Counts a new connection, unless a limit is exceeded.
    ///
    /// # Errors
    /// Fails with [`Exceeded`] if the address is banned, connects too often, or has too many open connections.
    pub fn admit(&self, peer: IpAddr) -> Result<AddressPermit, Exceeded> {
        let shared = &self.limits.shared;
        let policy = shared.policy.load();
        if self.limits.is_banned_by(&policy, peer) {
            return Err(self.limits.refuse(Exceeded::Banned));
        }
        if policy.is_exempt(peer) {
            return Ok(AddressPermit(None));
        }
        let (tables, limits) = (&policy.tables, &policy.limits);
        let now = policy.times(shared.clock.tick());
        let (address, network) = (address_key(peer), policy.network_key(peer));
        let rates = [
            (&tables.addresses, address, limits.connections_per_address),
            (&tables.networks, network, limits.connections_per_network),
            (&tables.listeners, self.listener, limits.connections_per_listener),
        ];
        let rates = rates.into_iter().filter(|(.., limit)| *limit != 0);
        let has_room = |(table, key, limit): (&CounterTable, Key, u32)| {
            table.get(&key).connections.has_room(now.connections, limit)
        };
        if !rates.clone().all(has_room) {
            return Err(self.limits.refuse(Exceeded::Connections));
        }
        if !shared.open().add(address, network, limits) {
            return Err(self.limits.refuse(Exceeded::Open));
        }
        for (table, key, _) in rates {
            table.change(&key, now, |counters| counters.connections.add(now.connections, 1));
        }
        Ok(AddressPermit(Some((Arc::clone(shared), address, network))))
    }
}

impl LimitsState {
    pub(crate) fn open(&self) -> MutexGuard<'_, OpenConnections> {
        self.open.lock()
    }
}

impl OpenConnections {
    fn add(&mut self, address: Key, network: Key, limits: &config::LimitsConfig) -> bool {
        let has_room = |open: &HashMap<Key, u32>, key: &Key, limit: u32| {
            limit == 0 || open.get(key).is_none_or(|open| *open < limit)
        };
        let is_allowed = has_room(&self.addresses, &address, limits.max_connections_per_address)
            && has_room(&self.networks, &network, limits.max_connections_per_network);
        if is_allowed {
            *self.addresses.entry(address).or_default() += 1;
            *self.networks.entry(network).or_default() += 1;
        }
        is_allowed
    }

    fn remove(&mut self, address: &Key, network: &Key) {
        for (open, key) in [(&mut self.addresses, address), (&mut self.networks, network)] {
            if let Some(count) = open.get_mut(key) {
                *count -= 1;
                if *count == 0 {
                    open.remove(key);
                }
            }
        }
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        if let Some((shared, address, network)) = &self.0 {
            shared.open().remove(address, network);
        }
    }
}
