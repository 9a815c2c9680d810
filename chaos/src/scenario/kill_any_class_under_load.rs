//! Actors of every class are killed, and every supervisor with all that is below it, one at a time and two at once. A class
//! that ran and was never killed fails the scenario, so that new actors are covered from the beginning.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use rand::{RngExt as _, rngs::StdRng, seq::IndexedRandom as _};
use supervision::{Phase, Row};
use testkit::pause;

use crate::{checks::Violation, load::Tolerance, run::Run};

const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(40));

/// One round in n kills two actors at once.
const TWO_IN: u32 = 5;

/// How long to go on for the classes that have not been killed when the time is over.
const LONGER: Duration = Duration::from_secs(60);

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let mut node = run.start_node(4).await?;
    let mut load = run.load();
    load.senders(6, 0..4, Tolerance::Anything, &mut run.rng);
    (0..4).for_each(|account| load.reader(account, Tolerance::Anything));
    (0..2).for_each(|account| load.imap_user(account, Tolerance::Anything, &mut run.rng));
    load.operators(2, Tolerance::Anything);
    let mut kills = Kills::default();
    let end = run.end();
    loop {
        pause(run.between(PAUSE.0, PAUSE.1)).await;
        let mut rows = node.below("/");
        for row in &rows {
            kills.counts.entry(kind(row)).or_default();
        }
        rows.retain(|row| row.phase == Phase::Up);
        let missing = kills.missing();
        let is_over = Instant::now() >= end && kills.counts.values().sum::<u64>() >= run.effort.kills;
        if is_over {
            if missing.is_empty() || Instant::now() >= end + LONGER {
                break;
            }
            rows.retain(|row| missing.contains(&kind(row)));
        }
        let victims = kills.choose(&rows, &mut run.rng);
        if victims.is_empty() && is_over && !rows.is_empty() {
            // A restart resets the restart intensity of the root.
            run.mark_server_down();
            node.stop().await?;
            node = run.start_node(0).await?;
            kills.recent.clear();
        }
        let killing = victims.iter().map(|row| node.kill(&row.path));
        for (row, recovery) in victims.iter().zip(join_all(killing).await) {
            let recovery = recovery?;
            // An actor that had ended by itself was not killed.
            *kills.counts.entry(kind(row)).or_default() += u64::from(recovery.is_some());
            run.fault(recovery);
        }
    }
    load.stop().await?;
    run.notes
        .push(format!("{} classes and supervisors", kills.counts.len()));
    match kills.missing() {
        missing if missing.is_empty() => run.finish(node).await,
        missing => Err(Violation(format!("never killed: {missing:?}")).into()),
    }
}

pub(super) fn is_supervisor(row: &Row) -> bool {
    matches!(row.class, "supervisor" | "dynamic_supervisor")
}

/// What is counted: actors by their class, supervisors by their path.
fn kind(row: &Row) -> String {
    if is_supervisor(row) {
        row.path.clone()
    } else {
        row.class.to_owned()
    }
}

#[derive(Default)]
struct Kills {
    /// How often each kind was killed and came back.
    counts: BTreeMap<String, u64>,
    /// What was killed in this server, and when.
    recent: Vec<(String, Instant)>,
}

impl Kills {
    /// The kinds that were never killed.
    fn missing(&self) -> BTreeSet<String> {
        let missing = self.counts.iter().filter(|(_, count)| **count == 0);
        missing.map(|(kind, _)| kind.clone()).collect()
    }

    /// One of the kinds that were killed least, or two.
    fn choose(&mut self, rows: &[Row], rng: &mut StdRng) -> Vec<Row> {
        let mut victims: Vec<Row> = Vec::new();
        for _ in 0..if rng.random_ratio(1, TWO_IN) { 2 } else { 1 } {
            let is_known = |row: &&Row| victims.iter().any(|victim| victim.path == row.path);
            let allowed: Vec<_> = rows
                .iter()
                .filter(|row| !is_known(row) && self.may_kill(&row.path))
                .collect();
            let count = |row: &Row| self.counts.get(&kind(row)).copied();
            let least = allowed.iter().map(|row| count(row)).min();
            let least: Vec<_> = allowed
                .into_iter()
                .filter(|row| Some(count(row)) == least)
                .collect();
            let Some(victim) = least.choose(rng) else {
                break;
            };
            self.recent.push((victim.path.clone(), Instant::now()));
            victims.push(Row::clone(victim));
        }
        victims
    }

    /// Whether the supervisor of a path allows another crash. If it crashed itself, that would count above; the end of the
    /// root ends the process.
    fn may_kill(&self, path: &str) -> bool {
        let parent = |path: &str| {
            path.rsplit_once('/')
                .map_or(String::new(), |(parent, _)| parent.to_owned())
        };
        let above = parent(path);
        // Crashes, the seconds within which they count, and whether each child has its own count.
        let (crashes, seconds, is_each) = match above.rsplit('/').next().unwrap_or_default() {
            "" => (4, 31, false),
            "connections" => (8, 61, true),
            "mailboxes" => (3, 11, true),
            "deliveries" => (60, 11, false),
            "store" => (8, 11, false),
            _ if above.starts_with("/listeners/") => (8, 11, false),
            _ => (3, 11, false),
        };
        let counts = |(killed, at): &&(String, Instant)| {
            let is_same = if is_each {
                killed == path
            } else {
                parent(killed) == above
            };
            is_same && at.elapsed() < Duration::from_secs(seconds)
        };
        self.recent.iter().filter(counts).count() < crashes
    }
}
