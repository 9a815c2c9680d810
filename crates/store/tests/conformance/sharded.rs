//! The store over three shards in memory, while its tenants move between them.

use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use message::id::{CommandId, NodeId, TenantId};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use shards::{
    MoveError, NoOtherNodes, Recovery, ShardDatabase as _, ShardedEngine, Shards, memory::MemoryDatabase,
};
use store::{
    apply::Rejected,
    command::{Bulk, BulkAction, Command, Proposal},
    key::{Key, mailbox::MailboxKey},
    propose::ProposeError,
    record::bulk::{BulkRemoval, BulkStep},
    shard::{KeyHome, object_lists},
    store::Store,
};
use tokio::{runtime::Runtime, time::sleep};

use crate::{
    coverage::{Coverage, with_every_command},
    generator::{Draw, START},
    memory, options,
    run::{self, Runner},
};

const SHARDS: [&str; 3] = ["main", "b", "c"];

fn start(runtime: &Runtime, databases: &[MemoryDatabase; 3]) -> (Store, Shards) {
    let [main, others @ ..] =
        [0, 1, 2].map(|shard| (SHARDS[shard].to_owned(), Box::new(databases[shard].clone()) as _));
    let store = Store::replica_over(ShardedEngine::open(main, others.into()).unwrap(), options()).unwrap();

    let _entered = runtime.enter();
    let shards = Shards::start(&store, NodeId::new(1), Arc::new(NoOtherNodes), &[]).unwrap();
    for shard in shards.indexes() {
        let mut owner = runtime.block_on(shards.claim(shard)).unwrap().unwrap();
        runtime.spawn(async move { while owner.step().await.is_ok() {} });
    }

    let mut recovery = Recovery::new(shards.clone());
    runtime.spawn(async move {
        loop {
            recovery.round().await;
            sleep(Duration::from_millis(20)).await;
        }
    });
    (store, shards)
}

#[test]
fn the_store_is_like_the_model_while_its_tenants_move() {
    with_every_command(compare_while_moving);
}

fn compare_while_moving(draws: &[Draw]) -> Coverage {
    let (_, [seed, ..]) = draws[0];
    let mut rng = SmallRng::seed_from_u64(seed.into());
    let runtime = Runtime::new().unwrap();
    let databases = Default::default();
    let (store, shards) = start(&runtime, &databases);
    let mut sharded = Runner::new(store);
    let mut whole = Runner::new(memory());
    whole.compares_rejected = false;

    for part in draws.chunks(25) {
        let tenant = TenantId::new(if rng.random() { 1 } else { rng.random_range(1..4) });
        let source = &databases[shards.shard_of(tenant)];
        let moved = runtime.block_on(shards.move_tenant(tenant, SHARDS[rng.random_range(0..3)], &|_| {}));
        assert!(matches!(moved, Ok(_) | Err(MoveError::Refused(_))), "{moved:?}");
        if moved.is_ok() {
            wait_until_unlisted(source, tenant);
        }

        sharded.run(part);
        whole.run(part);
        sharded.check();
        run::assert_same(&run::dump(&sharded.store), &run::dump(&whole.store));
    }
    sharded.reap_everything();
    sharded.coverage
}

/// The shard that a tenant has left lists its pending and unused objects until it has deleted the old records. That only makes the
/// offloader repeat a step, but the model has no such rows.
fn wait_until_unlisted(source: &MemoryDatabase, tenant: TenantId) {
    let deadline = Instant::now() + Duration::from_mins(1);
    for list in object_lists() {
        let is_of_tenant = |(key, value): (Bytes, _)| {
            KeyHome::of_write(&(Key::new(list.space, &*key), Some(value))) == KeyHome::Tenant(tenant)
        };
        while source
            .snapshot()
            .rows(&list)
            .map(Result::unwrap)
            .any(is_of_tenant)
        {
            assert!(
                Instant::now() < deadline,
                "the old records of a tenant are not deleted"
            );
            thread::sleep(Duration::from_millis(5));
        }
    }
}

#[test]
fn a_repeated_step_of_a_large_change_gets_its_first_outcome() {
    let runtime = Runtime::new().unwrap();
    let (store, shards) = start(&runtime, &Default::default());
    let runner = Runner::new(store);
    let (&(tenant, account), owner) = runner.model.accounts.first_key_value().unwrap();
    let mailbox = MailboxKey {
        tenant,
        account,
        mailbox: *owner.mailboxes.keys().next().unwrap(),
    };
    runtime
        .block_on(shards.move_tenant(tenant, "b", &|_| {}))
        .unwrap();

    let propose = |id, action| {
        let job = CommandId::from_bytes([0; 16]);
        let command = Command::Bulk(Box::new(Bulk { job, action }));
        runtime.block_on(
            runner
                .store
                .propose(Proposal::new(CommandId::from_bytes([id; 16]), START, command)),
        )
    };
    let step = BulkStep {
        mailbox,
        uids: Vec::new(),
        removal: BulkRemoval::Expunge,
    };
    propose(1, BulkAction::Plan(vec![step])).unwrap();

    let first = propose(2, BulkAction::Run(0)).unwrap();
    assert_eq!(propose(2, BulkAction::Run(0)), Ok(first));
    assert!(matches!(
        propose(3, BulkAction::Run(0)),
        Err(ProposeError::Rejected(Rejected::Stale(_)))
    ));
}
