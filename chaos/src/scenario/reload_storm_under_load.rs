//! The configuration is changed and reloaded again and again, several times at once, with mistakes, with an address that is
//! taken, and while actors are killed. The server must use either the whole new configuration or the whole old one.

use std::{
    net::{SocketAddr, TcpListener},
    time::{Duration, Instant},
};

use rand::{RngExt as _, rngs::StdRng, seq::IndexedRandom as _};
use supervision::Phase;
use testkit::{Node, RECOVERY, pause, until};

use crate::{
    checks::{Violation, violation},
    load::Tolerance,
    run::Run,
};

const PAUSE: Duration = Duration::from_millis(60);

/// One reload in n is requested three times at once.
const THREE_IN: u32 = 4;

/// During one reload in n an actor of these classes is killed, which no client notices.
const KILL_IN: u32 = 3;
const KILLED: [&str; 4] = ["local_delivery", "store_sweeper", "store_feed", "reloader"];

/// Kills of the root's children stay within its restart intensity.
const ROOT_KILLS: usize = 3;
const ROOT_PERIOD: Duration = Duration::from_secs(31);

const DELIVERIES: &str = "/tenants/default/queues/local/deliveries";

/// A configuration, and the outcomes that a reload of it may have.
#[derive(Debug)]
struct Variant {
    workers: u32,
    max_errors: u32,
    /// Whether there is one more listener.
    has_extra: bool,
    expected: &'static [&'static str],
    settings: Vec<String>,
}

impl Variant {
    fn random(taken: SocketAddr, may_fail: bool, rng: &mut StdRng) -> Self {
        let (workers, max_errors, has_extra) =
            (rng.random_range(2..24), rng.random_range(10..1000), rng.random());
        let (expected, pop3, bind): (&[_], _, _) = match rng.random_range(0..8) {
            0 if may_fail => (&["invalid"], "many", "127.0.0.1:0".to_owned()),
            1 if may_fail => (&["refused", "invalid"], "20", taken.to_string()),
            _ => (&["done"], "20", "127.0.0.1:0".to_owned()),
        };
        let is_taken = bind == taken.to_string();
        let settings = vec![
            format!("queue.workers={workers}"),
            format!("smtp.max_errors={max_errors}"),
            format!("pop3.max_errors={pop3}"),
            "listeners.extra.protocol=smtp".to_owned(),
            "listeners.extra.tls=none".to_owned(),
            format!("listeners.extra.bind={bind}"),
            format!("listeners.extra.enabled={}", has_extra || is_taken),
            format!("statsd.interval={}s", rng.random_range(1..10)),
        ];
        Self {
            workers,
            max_errors,
            has_extra,
            expected,
            settings,
        }
    }

    /// Whether this is what a server uses.
    fn check(&self, node: &Node) -> Result<(), Violation> {
        let used = node.settings(|config| (config.queue.workers, config.smtp.max_errors));
        let has_extra = node.server.ports().addresses().contains_key("extra");
        if (used, has_extra) == ((self.workers, self.max_errors), self.has_extra) {
            return Ok(());
        }
        violation(format!(
            "{used:?} is used, with another listener: {has_extra}; instead of {self:?}"
        ))
    }
}

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let other = TcpListener::bind("127.0.0.1:0")?;
    let taken = other.local_addr()?;
    let node = run.start_node(4).await?;
    let mut load = run.load();
    load.senders(6, 0..4, Tolerance::Nothing, &mut run.rng);
    (0..2).for_each(|account| load.reader(account, Tolerance::Nothing));
    let mut root_kills: Vec<Instant> = Vec::new();
    let (mut used, mut refused) = (None, 0);
    let end = run.end();
    loop {
        pause(run.between(Duration::ZERO, PAUSE)).await;
        let is_last = Instant::now() >= end;
        let next = Variant::random(taken, !is_last, &mut run.rng);
        run.home
            .set(&next.settings.iter().map(String::as_str).collect::<Vec<_>>());
        root_kills.retain(|at| at.elapsed() < ROOT_PERIOD);
        let mut rows = node.below("/");
        let is_child_of_root = |path: &str| path.matches('/').count() == 1;
        rows.retain(|row| {
            let is_allowed = root_kills.len() < ROOT_KILLS || !is_child_of_root(&row.path);
            KILLED.contains(&row.class) && row.phase == Phase::Up && is_allowed
        });
        let victim = rows
            .choose(&mut run.rng)
            .filter(|_| !is_last && run.rng.random_ratio(1, KILL_IN));
        let before = Instant::now();
        let mut outcomes = Vec::new();
        if let Some(victim) = victim {
            root_kills.extend(is_child_of_root(&victim.path).then(Instant::now));
            let after = run.between(Duration::ZERO, Duration::from_millis(20));
            let killing = async {
                pause(after).await;
                node.kill(&victim.path).await
            };
            // A reloader that is killed does not answer; the next reload shows what became of this one.
            let (_, killed) = tokio::join!(node.reload(&[]), killing);
            killed?;
            outcomes.push(node.reload(&[]).await?);
        } else if run.rng.random_ratio(1, THREE_IN) {
            let (one, two, three) = tokio::join!(node.reload(&[]), node.reload(&[]), node.reload(&[]));
            outcomes.extend([one?, two?, three?]);
        } else {
            outcomes.push(node.reload(&[]).await?);
        }
        run.fault(Some(before.elapsed()));
        if let Some(wrong) = outcomes
            .iter()
            .find(|outcome| !next.expected.contains(&outcome.outcome.word()))
        {
            return Err(Violation(format!("{next:?} ended as {wrong:?}")).into());
        }
        match next.expected {
            ["done"] => used = Some(next),
            _ => refused += 1,
        }
        if let Some(used) = &used {
            used.check(&node)?;
        }
        if is_last {
            break;
        }
    }
    // Surplus deliveries end when they are idle.
    let workers = used.map_or(0, |used| used.workers as usize);
    let adjusted = until(RECOVERY, async || {
        Ok((node.below(DELIVERIES).len() <= workers).then_some(()))
    })
    .await?;
    if adjusted.is_none() {
        return Err(Violation(format!(
            "{} deliveries run instead of at most {workers}",
            node.below(DELIVERIES).len()
        ))
        .into());
    }
    load.stop().await?;
    run.notes.push(format!("{refused} refused"));
    run.finish(node).await
}
