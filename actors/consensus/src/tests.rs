//! Raft over the store, in a [`Simulation`]. All waiting is on a paused clock.

#[path = "../../../crates/store/tests/engine/fixture.rs"]
#[expect(dead_code, reason = "these tests need a part of what those of the store need")]
mod fixture;
mod simulation;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{FutureExt as _, future::join_all};
use message::id::NodeId;
use rand::RngExt as _;
use store::{
    propose::{Answer, ProposeError},
    store::Store,
};
use tokio::{task::JoinSet, time::sleep};

use self::simulation::{NODES, Simulation, until};
use crate::{
    RaftFailure,
    encoding::{Ballot, Request, encode},
    log::{LogPosition, LogRecord, MAX_RECORD_OCTETS},
    state_machine::lock,
};

async fn accept(store: &Store, n: u64, octets: usize) -> Answer {
    let blob = fixture::write_blob(store, n, &fixture::noise(n, octets)).await;
    store.propose(fixture::accept(n, blob)).await
}

/// Sends messages to a node without end, and notes the answers.
async fn send(cluster: Simulation, node: NodeId, answers: Arc<Mutex<BTreeMap<u64, Answer>>>) {
    loop {
        let (store, _) = until(|| lock(&cluster.0).running.get(&node).cloned()).await;
        let n = lock(&answers).len() as u64;
        lock(&answers).insert(n, Err(ProposeError::Unknown));
        let answer = accept(&store, n, 100).await;
        lock(&answers).insert(n, answer);
        sleep(Duration::from_millis(200)).await;
    }
}

async fn random_fault(cluster: &Simulation) {
    let leader = cluster.leader().await;
    let random = |limit: usize| lock(&cluster.0).rng.random_range(0..limit);
    let victim = NODES.get(random(5)).copied().unwrap_or(leader);
    let mut stopped = Vec::new();
    match random(6) {
        0 => stopped.push(victim),
        1 => stopped.extend(NODES),
        2 => cluster.isolate(victim),
        3 => lock(&cluster.0).cut.extend(NODES.map(|from| (from, victim))),
        4 => lock(&cluster.0).cut.extend(NODES.map(|to| (victim, to))),
        _ => drop(cluster.consensus(leader).transfer(victim).await),
    }
    join_all(stopped.iter().map(|node| cluster.cut_power(*node))).await;
    sleep(Duration::from_millis(random(9000) as u64)).await;
    lock(&cluster.0).cut.clear();
    join_all(stopped.iter().map(|node| cluster.start(*node))).await;
    sleep(Duration::from_millis(random(4000) as u64)).await;
    for node in NODES {
        let failure = cluster.consensus(node).failed().now_or_never();
        assert!(failure.is_none(), "node {node}: {failure:?}");
    }
}

/// `ANGARIUM_SIMULATIONS` sets the number of seeds. They decide the faults, but not yet the timeouts of elections.
#[tokio::test(start_paused = true)]
async fn every_answer_is_true_and_no_command_is_applied_twice() {
    for seed in 0..std::env::var("ANGARIUM_SIMULATIONS").map_or(3, |seeds| seeds.parse().unwrap()) {
        println!("seed {seed}");
        let cluster = Simulation::new(seed, u64::MAX).await;
        let (before, answers) = (cluster.store(NODES[0]).statistics().sequence, Arc::default());
        lock(&cluster.0).unreliability = 0.01;
        let mut senders =
            JoinSet::from_iter(NODES.map(|node| send(cluster.clone(), node, Arc::clone(&answers))));
        for _ in 0..20 {
            random_fault(&cluster).await;
        }
        assert!(senders.try_join_next().is_none());
        senders.shutdown().await;
        lock(&cluster.0).unreliability = 0.0;
        sleep(Duration::from_secs(20)).await;
        cluster.compare().await;
        let (store, mut stored) = (cluster.store(NODES[0]), 0);
        for (n, answer) in lock(&answers).iter() {
            let is_stored = fixture::spooled(&store, *n).is_some();
            assert!(
                is_stored == answer.is_ok() || *answer == Err(ProposeError::Unknown),
                "{n}: {answer:?}"
            );
            stored += u64::from(is_stored);
        }
        assert!(stored > 20);
        // A command that is applied again gets another number.
        assert_eq!(store.statistics().sequence - before, stored);
        join_all(NODES.map(|node| cluster.cut_power(node))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_forwards_more_than_fits_one_entry_and_reads_its_own_writes() {
    let cluster = Simulation::new(1, u64::MAX).await;
    let store = &cluster.store(NODES[1]);
    let mut changes = cluster.store(NODES[2]).changes();
    let accepted = (0..50).map(|n| async move {
        accept(store, n, 250 << 10).await.unwrap();
        assert!(fixture::spooled(store, n).is_some());
    });
    join_all(accepted).await;
    assert!(matches!(
        store.propose(fixture::append(99)).await,
        Err(ProposeError::Rejected(_))
    ));
    cluster.compare().await;
    assert!(changes.ready().is_some());
    assert_eq!(fixture::findings(store), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn writes_continue_through_a_handover() {
    let cluster = Simulation::new(2, u64::MAX).await;
    let write = async |node: NodeId| {
        for n in 0..20 {
            accept(&cluster.store(node), n * 3 + u64::from(node.get()), 100)
                .await
                .unwrap();
        }
    };
    let first = cluster.consensus(NODES[0]);
    tokio::join!(join_all(NODES.map(write)), first.transfer(NODES[2]))
        .1
        .unwrap();
    assert_eq!(cluster.leader().await, NODES[2]);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_leader_neither_writes_nor_reads() {
    let cluster = Simulation::new(3, u64::MAX).await;
    let (store, old) = (cluster.store(NODES[0]), cluster.consensus(NODES[0]));
    until(|| old.status().is_current.then_some(())).await;
    cluster.isolate(NODES[0]);
    let (read, written) = tokio::join!(old.catch_up(), accept(&store, 0, 100));
    assert!(read.is_err() && !old.has_lease() && !old.status().is_current);
    assert_eq!(written, Err(ProposeError::Unknown));
    assert_eq!(accept(&store, 1, 100).await, Err(ProposeError::Overloaded));
    accept(&cluster.store(cluster.leader().await), 2, 100)
        .await
        .unwrap();
    lock(&cluster.0).cut.clear();
    cluster.compare().await;
    assert_eq!(
        store.recall(fixture::TENANT, fixture::message(0)).await,
        Ok(false)
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_behind_the_retention_is_rebuilt_without_an_election() {
    let cluster = Simulation::new(4, 1 << 20).await;
    let (store, term) = (cluster.store(NODES[0]), cluster.consensus(NODES[0]).status().term);
    cluster.cut_power(NODES[2]).await;
    for n in 0..30 {
        accept(&store, n, 100 << 10).await.unwrap();
    }
    sleep(Duration::from_secs(20)).await;
    cluster.start(NODES[2]).await;
    let failure = until(|| cluster.consensus(NODES[2]).failed().now_or_never()).await;
    assert!(matches!(failure, RaftFailure::NeedsSnapshot(_)), "{failure}");
    cluster.cut_power(NODES[2]).await;
    cluster.rebuild(NODES[2]).await;
    accept(&store, 30, 100).await.unwrap();
    cluster.compare().await;
    assert_eq!(cluster.consensus(NODES[2]).status().term, term);
}

#[tokio::test(start_paused = true)]
async fn a_slow_node_does_not_keep_the_log_from_being_purged() {
    let cluster = Simulation::new(7, 1 << 20).await;
    lock(&cluster.0).slow = Some(NODES[2]);
    for n in 0..400 {
        accept(&cluster.store(NODES[0]), n, 100 << 10).await.unwrap();
        sleep(Duration::from_millis(40)).await;
        if let Some(failure) = cluster.consensus(NODES[2]).failed().now_or_never() {
            return assert!(matches!(failure, RaftFailure::NeedsSnapshot(_)), "{failure}");
        }
    }
    panic!("the leader has kept 40 times the retention");
}

/// In real time, because the read blocks a thread.
#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::await_holding_lock, reason = "the lock is the fault")]
async fn a_leader_whose_reads_hang_is_not_current() {
    let cluster = Simulation::new(8, u64::MAX).await;
    let leader = cluster.leader().await;
    let is_current = || cluster.consensus(leader).status().is_current;
    until(|| is_current().then_some(())).await;
    let (reads, store) = (cluster.reads(leader), cluster.store(leader));
    let hanging = lock(&reads);
    tokio::spawn(async move { accept(&store, 0, 100).await });
    until(|| (!is_current()).then_some(())).await;
    drop(hanging);
    until(|| is_current().then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn the_last_node_recovers_what_only_its_log_has() {
    let cluster = Simulation::new(5, u64::MAX).await;
    cluster.cut_power(NODES[2]).await;
    accept(&cluster.store(NODES[0]), 0, 100).await.unwrap();
    join_all([cluster.cut_power(NODES[0]), cluster.cut_power(NODES[1])]).await;
    cluster.recover(NODES[1]).await;
    let store = cluster.store(NODES[1]);
    store.propose(fixture::append(0)).await.unwrap();
    assert_eq!(fixture::findings(&store), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn forged_terms_and_oversized_entries_are_refused() {
    let cluster = Simulation::new(6, u64::MAX).await;
    cluster.compare().await;
    let [leader, other, victim] = NODES;
    let victim = cluster.consensus(victim);
    let before = victim.status();
    let (now, index) = (before.term, before.applied);
    for (from, node, term, step, octets, refusal) in [
        (other, leader, now + 1, 1, 0, "it is in the name of another node"),
        (other, other, u64::MAX, 1, 0, "its term is too far ahead"),
        (other, other, now, 1, 0, "its term has another leader"),
        (leader, leader, now, 2, 0, "its entries are out of order"),
        (
            leader,
            leader,
            now,
            1,
            MAX_RECORD_OCTETS + 1,
            "an entry is too large",
        ),
    ] {
        let position = LogPosition {
            term,
            index: index + step,
        };
        let request = Request::Append {
            vote: Ballot {
                term,
                node,
                is_elected: true,
            },
            previous: Some(LogPosition { term: now, index }),
            committed: None,
            is_heartbeat: false,
            records: vec![LogRecord {
                position,
                kind: 1,
                data: vec![0; octets].into(),
            }],
        };
        let answer = victim.handle(from, encode(&request).unwrap()).await;
        assert_eq!(answer.unwrap_err().to_string(), refusal);
    }
    cluster.compare().await;
    assert_eq!(victim.status().term, now);
}
