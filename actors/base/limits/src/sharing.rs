//! The counters in a cluster: each node decides by itself, and sends what it has counted to the others, which add it to their own
//! counters. Nothing is sent twice, so a lost request makes a limit less strict, never stricter.

use std::{net::IpAddr, time::Duration};

use runtime::node::Node;
use supervision::Tasks;
use tokio::time::sleep;

use crate::{
    Limits,
    file::{self, SavedRow},
    policy::address_key,
    sliding_window::SlidingWindow,
};

const SERVICE: &str = "rate limits";

/// How often counts are sent. A client can exceed a limit by what it does on other nodes in this time.
const INTERVAL: Duration = Duration::from_millis(250);

/// How long a node may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The new counts of the four tables: addresses, networks, accounts and sender domains.
type NewCounts = [Vec<SavedRow>; 4];

impl Limits {
    /// Accepts the counts of other nodes. The future sends those of this one, and never ends.
    pub(crate) fn share(&self, node: Node) -> impl Future<Output = ()> + use<> {
        let limits = self.clone();
        node.serve(SERVICE, move |counts| {
            limits.add_counts(&counts);
            async {}
        });
        let (limits, mut counts) = (self.clone(), self.take_counts());
        async move {
            // Requests run in tasks, so that a node that does not answer does not delay the others.
            let mut requests = Tasks::nested();
            loop {
                if counts.iter().any(|rows| !rows.is_empty()) {
                    let node = node.clone();
                    requests.spawn("counts", async move {
                        node.ask_others::<()>(SERVICE, &counts, ANSWER_LIMIT).await;
                    });
                }
                sleep(INTERVAL).await;
                counts = limits.take_counts();
            }
        }
    }

    fn take_counts(&self) -> NewCounts {
        self.shared.policy.load().tables.saved().map(file::take_new_rows)
    }

    fn add_counts(&self, counts: &NewCounts) {
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        for (table, rows) in policy.tables.saved().into_iter().zip(counts) {
            file::restore(table, rows, now, Duration::ZERO);
        }
    }

    /// Resets the offences of a banned address: offences that have led to a ban on another node must not count towards the next
    /// ban.
    pub(crate) fn forget_offences(&self, banned: IpAddr) {
        let policy = self.shared.policy.load();
        let now = policy.times(self.shared.clock.tick());
        policy
            .tables
            .addresses
            .change_unshared(&address_key(banned), now, |counters| {
                counters.offences = SlidingWindow::default()
            });
    }
}

#[cfg(test)]
mod tests {
    use config::Config;
    use fixture::Fixture;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_recipient_counts_once_on_every_node() {
        let fixture = Fixture::new().await;
        let mut config = Config::clone(&fixture.config);
        config.limits.sent_per_account = 7;
        let nodes = fixture.members::<3>().map(|(node, _)| {
            let limits = Limits::new(&config, node.clock);
            tokio::spawn(limits.share(node));
            limits
        });
        let send = |limits: &Limits| limits.sent(fixture.account, fixture.inbox.tenant, 1);
        for limits in nodes.iter().cycle().take(7) {
            send(limits).unwrap();
            sleep(3 * INTERVAL).await;
        }
        assert!(nodes.iter().all(|limits| send(limits).is_err()));
    }
}
