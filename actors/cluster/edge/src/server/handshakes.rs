//! The connections to the link's port that have not yet shown who they are.

use std::{collections::HashMap, net::IpAddr};

use supervision::Tasks;
use tokio::task::AbortHandle;

use super::room::origin;
use crate::relay::spawn_connection;

const MAX_HANDSHAKES: usize = 256;

/// The TLS handshakes in progress on the link's port. They are cancelled when this is dropped.
pub(super) struct Handshakes {
    tasks: Tasks,
    oldest_first: Vec<(IpAddr, AbortHandle)>,
}

impl Handshakes {
    /// Makes an empty set. Its handshakes will belong to the actor whose task calls this.
    pub(super) fn new() -> Self {
        Self {
            tasks: Tasks::nested(),
            oldest_first: Vec::new(),
        }
    }

    /// Starts a handshake. At the limit, the oldest handshake of the source with the most is cancelled, so that a flood on the port
    /// cannot keep the mail server (home) out.
    pub(super) fn start(&mut self, peer: IpAddr, handshake: impl Future<Output = ()> + Send + 'static) {
        self.oldest_first.retain(|(_, task)| !task.is_finished());
        if self.oldest_first.len() >= MAX_HANDSHAKES {
            self.end_one();
        }

        let task = spawn_connection(&mut self.tasks, "handshake", handshake);
        self.oldest_first.push((origin(peer), task));
    }

    fn end_one(&mut self) {
        let mut counts = HashMap::<IpAddr, usize>::new();
        for (origin, _) in &self.oldest_first {
            *counts.entry(*origin).or_default() += 1;
        }

        let most = counts.values().max();
        let mut origins = self.oldest_first.iter().map(|(origin, _)| origin);
        if let Some(position) = origins.position(|origin| counts.get(origin) == most) {
            self.oldest_first.remove(position).1.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_ends_only_its_own_handshakes() {
        let home = "192.0.2.1".parse().unwrap();
        let mut handshakes = Handshakes::new();
        handshakes.start(home, std::future::pending());
        for number in 0..2 * MAX_HANDSHAKES {
            handshakes.start(
                format!("2001:db8::{number:x}").parse().unwrap(),
                std::future::pending(),
            );
        }

        assert_eq!(handshakes.oldest_first.len(), MAX_HANDSHAKES);
        assert_eq!(handshakes.oldest_first[0].0, home);
    }

    #[tokio::test]
    async fn a_panic_ends_only_its_own_handshake() {
        let home = "192.0.2.1".parse().unwrap();
        let stranger = "192.0.2.2".parse().unwrap();
        let mut handshakes = Handshakes::new();
        handshakes.start(home, std::future::pending());
        handshakes.start(stranger, async { panic!("a bad handshake") });
        while !handshakes.oldest_first[1].1.is_finished() {
            tokio::task::yield_now().await;
        }

        handshakes.start(home, std::future::pending());
        let origins = Vec::from_iter(handshakes.oldest_first.iter().map(|(origin, _)| *origin));
        assert_eq!(origins, [home, home]);
    }
}
