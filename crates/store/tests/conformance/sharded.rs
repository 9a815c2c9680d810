//! The store over three shards in memory, while its tenants move between them.

use std::{sync::Arc, time::Duration};

use message::id::{NodeId, TenantId};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use shards::{MoveError, NoOtherNodes, Recovery, ShardedEngine, Shards, memory::MemoryDatabase};
use store::store::Store;
use tokio::{runtime::Runtime, time::sleep};

use crate::{
    coverage::{Coverage, with_every_command},
    generator::Draw,
    memory, options,
    run::{self, Runner},
};

const SHARDS: [&str; 3] = ["main", "b", "c"];

fn start(runtime: &Runtime) -> (Store, Shards) {
    let [main, others @ ..] = SHARDS.map(|name| (name.to_owned(), Box::new(MemoryDatabase::default()) as _));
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
    let (store, shards) = start(&runtime);
    let mut sharded = Runner::new(store);
    let mut whole = Runner::new(memory());
    whole.compares_rejected = false;

    for part in draws.chunks(25) {
        let tenant = TenantId::new(if rng.random() { 1 } else { rng.random_range(1..4) });
        let moved = runtime.block_on(shards.move_tenant(tenant, SHARDS[rng.random_range(0..3)], &|_| {}));
        assert!(matches!(moved, Ok(_) | Err(MoveError::Refused(_))), "{moved:?}");

        sharded.run(part);
        whole.run(part);
        sharded.check();
        run::assert_same(&run::dump(&sharded.store), &run::dump(&whole.store));
    }
    sharded.reap_everything();
    sharded.coverage
}
