//! Several nodes over databases in memory. Each tenant has a counter; what is taken from one is added to another.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "tests fail by panicking"
)]

mod outage;
mod site;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use message::id::{CommandId, TenantId};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use shards::{MAIN, MoveError, ShardDatabase as _, memory::CommitFault};
use store::{
    apply::{Change, Rejected},
    command::{Command, CreateDomain},
    feed::Feed,
    key::{KeyRange, Keyspace},
    propose::ProposeError,
};
use tokio::{task::JoinSet, time::sleep};

use self::site::{SHARDS, Site, TENANTS, until};

fn domain(tenant: TenantId, name: &str) -> Command {
    Command::CreateDomain(CreateDomain {
        tenant,
        name: name.parse().unwrap(),
        catch_all: None,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn new_tenants_are_spread_and_every_node_reads_and_hears_all() {
    let site = Site::start(3).await;
    let mut changes = site.node(2).store.changes();

    site.node(0)
        .propose(domain(TENANTS[1], "example.org"))
        .await
        .unwrap();
    site.node(2).shards.catch_up().await.unwrap();
    assert_eq!(
        TENANTS.map(|tenant| site.node(2).shards.shard_of(tenant)),
        [1, 2, MAIN]
    );

    let Some(Feed::Committed(group)) = changes.ready() else {
        panic!("no change");
    };
    assert!(matches!(group[0].changes[..], [Change::Domain(..)]));
    site.settle().await;
    site.node(1).assert_consistent();
}

#[tokio::test(flavor = "multi_thread")]
async fn of_tenants_on_different_shards_one_gets_a_domain() {
    let site = Site::start(3).await;
    for round in 0..10 {
        let mut attempts = JoinSet::new();
        for (number, tenant) in TENANTS.into_iter().enumerate() {
            let node = site.node(number);
            attempts.spawn(async move { node.propose(domain(tenant, &format!("d{round}.example"))).await });
        }

        let answers = attempts.join_all().await;
        let exists = |answer: &&_| matches!(answer, Err(ProposeError::Rejected(Rejected::Exists(_))));
        assert_eq!(answers.iter().filter(|it| it.is_ok()).count(), 1, "{answers:?}");
        assert_eq!(answers.iter().filter(exists).count(), 2, "{answers:?}");
    }
    site.node(0).assert_consistent();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_commit_gets_its_true_answer() {
    let site = Site::start(2).await;
    let node = site.node(1);
    let tenant = TENANTS[2];

    for (fault, is_done) in [
        (CommitFault::LostReply, true),
        (CommitFault::LostRequest, true),
        (CommitFault::Refused, false),
    ] {
        site.settle().await;
        let before = node.counter(tenant).unwrap();
        site.databases[MAIN].fail_next_commit(fault);

        let answer = node.add(&[(tenant, 1)]).await;
        assert_eq!(answer.is_ok(), is_done, "{fault:?}: {answer:?}");
        assert_eq!(node.counter(tenant).unwrap(), before + i64::from(is_done));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_leaves_nothing_behind_and_can_be_undone() {
    let site = Site::start(2).await;
    let node = site.node(0);
    let tenant = TENANTS[0];
    node.propose(domain(tenant, "example.org")).await.unwrap();
    node.add(&[(tenant, 7)]).await.unwrap();

    let refused = node.shards.move_tenant(tenant, "b", &|_| {}).await;
    assert!(matches!(refused, Err(MoveError::Refused(_))), "{refused:?}");

    for (from, to) in [(1, 2), (2, MAIN), (MAIN, 1)] {
        node.shards
            .move_tenant(tenant, SHARDS[to], &|_| {})
            .await
            .unwrap();
        assert_eq!(site.node(1).counter(tenant).unwrap(), 7);
        site.node(1).assert_consistent();

        site.settle().await;
        let has_rows = |shard: usize| {
            let snapshot = site.databases[shard].snapshot();
            let mut spaces = Keyspace::with_tables();
            spaces.any(|space| {
                snapshot
                    .keys(&KeyRange::prefix(space, tenant.get().to_be_bytes()))
                    .next()
                    .is_some()
            })
        };
        assert_eq!((has_rows(from), has_rows(to)), (false, true));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_is_repeated_after_a_move_gets_its_first_outcome() {
    let site = Site::start(1).await;
    let node = site.node(0);
    let id = CommandId::from_bytes(rand::random());
    let command = domain(TENANTS[0], "example.org");
    let first = node.propose_as(id, command.clone()).await.unwrap();

    for shard in [2, MAIN, 1] {
        node.shards
            .move_tenant(TENANTS[0], SHARDS[shard], &|_| {})
            .await
            .unwrap();
        site.settle().await;
        assert_eq!(node.propose_as(id, command.clone()).await.unwrap(), first);
    }
    node.assert_consistent();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_not_heard_of_a_move_finds_the_tenant() {
    let site = Site::start(1).await;
    let tenant = TENANTS[0];
    site.node(0).add(&[(tenant, 3)]).await.unwrap();
    let deaf = site.open_store();

    site.node(0)
        .shards
        .move_tenant(tenant, "c", &|_| {})
        .await
        .unwrap();
    site.settle().await;
    assert_eq!(site::counter(&deaf, tenant).unwrap(), 3);
    assert_eq!(
        store::read::directory::tenants(&deaf.snapshot()).unwrap().len(),
        TENANTS.len()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_missed_entries_tells_its_subscribers() {
    let site = Site::start(1).await;
    let late = site.open_store();
    let mut changes = late.changes();

    site.node(0)
        .propose(domain(TENANTS[2], "example.org"))
        .await
        .unwrap();
    site.databases[MAIN].trim_log();
    site.join(late).shards.catch_up().await.unwrap();
    assert!(matches!(changes.ready(), Some(Feed::Lagged(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_commits_end_every_node_and_keep_new_ones_out() {
    let site = Site::start(2).await;
    site.settle().await;
    site.databases[1].lose_commit();

    for node in 0..2 {
        assert!(site.node(node).store.poisoned().await.contains("has lost data"));
    }
    assert!(site.databases[1].progress(None).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_add_up_through_faults_and_moves() {
    let site = Arc::new(Site::start(3).await);
    let is_over = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for seed in 0..4 {
        clients.spawn(transfer(Arc::clone(&site), seed, Arc::clone(&is_over)));
    }

    let mut rng = SmallRng::seed_from_u64(62);
    let mut moves = JoinSet::new();
    for round in 0..60 {
        let shard = rng.random_range(0..SHARDS.len());
        let database = &site.databases[shard];
        match round % 6 {
            0 => database.revoke_lock(),
            1 => database.fail_next_commit(CommitFault::LostReply),
            2 => database.fail_next_commit(CommitFault::LostRequest),
            3 => database.fail_next_commit(CommitFault::Refused),
            4 => site.lose_messages(3),
            _ if round % 12 == 5 => site.replace_node(rng.random_range(0..3)).await,
            _ => {}
        }

        let node = site.node(rng.random_range(0..3));
        let tenant = TENANTS[rng.random_range(0..TENANTS.len())];
        moves.spawn(async move {
            node.shards
                .move_tenant(tenant, SHARDS[shard], &|_| {})
                .await
                .is_ok()
        });
        sleep(Duration::from_millis(rng.random_range(20..200))).await;
    }

    is_over.store(true, SeqCst);
    let tallies = clients.join_all().await;
    assert!(moves.join_all().await.contains(&true), "no move was done");
    site.settle().await;

    // Each transfer adds one more than it takes.
    let sum: i64 = TENANTS
        .iter()
        .map(|tenant| site.node(0).counter(*tenant).unwrap())
        .sum();
    let done: i64 = tallies.iter().map(|(done, _)| done).sum();
    let unknown: i64 = tallies.iter().map(|(_, unknown)| unknown).sum();
    assert!(
        done > 0 && (done..=done + unknown).contains(&sum),
        "{sum} of {done} and {unknown} unknown"
    );
    until("all nodes agree", || {
        let shards = |node| TENANTS.map(|tenant| site.node(node).shards.shard_of(tenant));
        shards(0) == shards(1) && shards(1) == shards(2)
    })
    .await;
    site.node(1).assert_consistent();
}

/// Returns how many were acknowledged, and how many have no known outcome.
async fn transfer(site: Arc<Site>, seed: u64, is_over: Arc<AtomicBool>) -> (i64, i64) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let (mut done, mut unknown) = (0, 0);
    while !is_over.load(SeqCst) {
        let from = rng.random_range(0..TENANTS.len());
        let to = (from + 1) % TENANTS.len();
        let both = [(TENANTS[from], -1_000_000), (TENANTS[to], 1_000_001)];
        let changes = if rng.random() {
            &both[..]
        } else {
            &[(TENANTS[from], 1)]
        };

        match site.node(rng.random_range(0..3)).add(changes).await {
            Ok(()) => done += 1,
            Err(ProposeError::Unknown) => unknown += 1,
            Err(ProposeError::Overloaded | ProposeError::Rejected(Rejected::Stale(_))) => {}
            Err(why) => panic!("{why}"),
        }
        sleep(Duration::from_millis(1)).await;
    }
    (done, unknown)
}
