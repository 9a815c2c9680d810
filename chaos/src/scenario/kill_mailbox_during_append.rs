//! Mailboxes that are being read, and deliveries that append to them, are killed. An append is complete or did not happen.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rand::seq::IndexedRandom as _;
use supervision::Phase;
use testkit::{eventually, pause};

use crate::{load::Tolerance, run::Run};

const MAILBOXES: &str = "/tenants/default/mailboxes";
const DELIVERIES: &str = "/tenants/default/queues/local/deliveries";

const PAUSE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));

/// A mailbox may be restarted three times in ten seconds before it is parked.
const MAILBOX_KILLS: usize = 3;
const MAILBOX_PERIOD: Duration = Duration::from_secs(11);

/// Accounts besides account 0, whose mailbox is never killed.
const ACCOUNTS: usize = 7;

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let node = run.start_node(1 + ACCOUNTS).await?;
    let mut load = run.load();
    // The first mailbox that is open is that of account 0.
    load.reader(0, Tolerance::Nothing);
    let mut spared = None;
    eventually("a mailbox is open", async || {
        spared = node
            .below(MAILBOXES)
            .into_iter()
            .find(|row| row.phase == Phase::Up);
        Ok(spared.is_some())
    })
    .await?;
    load.senders(6, 0..1 + ACCOUNTS, Tolerance::Nothing, &mut run.rng);
    (1..=ACCOUNTS).for_each(|account| load.reader(account, Tolerance::Temporary));
    let mut killed: BTreeMap<String, Vec<Instant>> = BTreeMap::new();
    let end = run.end();
    while Instant::now() < end {
        pause(run.between(PAUSE.0, PAUSE.1)).await;
        let mut mailboxes = node.below(MAILBOXES);
        mailboxes.retain(|row| {
            let times = killed.entry(row.path.clone()).or_default();
            times.retain(|time| time.elapsed() < MAILBOX_PERIOD);
            let is_spared = spared.as_ref().is_some_and(|spared| spared.path == row.path);
            !is_spared && row.phase == Phase::Up && times.len() < MAILBOX_KILLS
        });
        if let Some(mailbox) = mailboxes.choose(&mut run.rng) {
            killed
                .entry(mailbox.path.clone())
                .or_default()
                .push(Instant::now());
            let recovery = node.kill(&mailbox.path).await?;
            run.fault(recovery);
        }
        let mut deliveries = node.below(DELIVERIES);
        deliveries.retain(|row| row.phase == Phase::Up && row.depth > 0);
        if let Some(delivery) = deliveries.choose(&mut run.rng) {
            let recovery = node.kill(&delivery.path).await?;
            run.fault(recovery);
        }
    }
    load.stop().await?;
    run.finish(node).await
}
