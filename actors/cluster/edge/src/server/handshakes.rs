//! The connections to the link's port that have not yet shown who they are.

use std::{collections::HashMap, net::IpAddr};

use supervision::boxed;
use tokio::task::{AbortHandle, JoinSet};

use super::room::origin;

const MAX_HANDSHAKES: usize = 256;

/// They end when this is dropped.
#[derive(Default)]
pub(super) struct Handshakes {
    tasks: JoinSet<()>,
    oldest_first: Vec<(IpAddr, AbortHandle)>,
}

impl Handshakes {
    /// At the limit it ends the oldest of the party that has the most, so a stranger who floods the port cannot keep home out.
    pub(super) fn start(&mut self, peer: IpAddr, handshake: impl Future<Output = ()> + Send + 'static) {
        while self.tasks.try_join_next().is_some() {}
        self.oldest_first.retain(|(_, task)| !task.is_finished());
        if self.oldest_first.len() >= MAX_HANDSHAKES {
            self.end_one();
        }

        self.oldest_first
            .push((origin(peer), self.tasks.spawn(boxed(handshake))));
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
        let mut handshakes = Handshakes::default();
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
}
