//! A node starts while it cannot reach the shard b.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use message::id::{CommandId, TenantId};
use shards::{LazyDatabase, ShardDatabase, ShardedEngine};
use store::{
    engine::StoreError,
    feed::Feed,
    options::Options,
    read::{claims::tenant_names, directory::tenants},
    store::Store,
    verify::verify,
};

use crate::site::{SHARDS, Site, TENANTS, counter, until};

/// Returns the store, and the switch that lets the shard answer.
fn open_without_b(site: &Site) -> (Store, Arc<AtomicBool>) {
    let is_up = Arc::new(AtomicBool::new(false));
    let switch = Arc::clone(&is_up);
    let [main, b, c] = site.databases.clone();
    let b = LazyDatabase::new(move || {
        if is_up.load(SeqCst) {
            return Ok(b.clone());
        }
        Err(StoreError::Unavailable("down".to_owned()))
    });

    let engine = ShardedEngine::open(named(0, main), vec![named(1, b), named(2, c)]).unwrap();
    (Store::replica_over(engine, Options::default()).unwrap(), switch)
}

fn named(shard: usize, database: impl ShardDatabase) -> (String, Box<dyn ShardDatabase>) {
    (SHARDS[shard].to_owned(), Box::new(database))
}

fn available_tenants(store: &Store) -> Vec<TenantId> {
    let view = store.snapshot().skip_unavailable();
    let found = tenants(&view).unwrap();
    view.check_available().unwrap();
    found.into_iter().map(|(tenant, _)| tenant).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_other_tenants_work_and_the_missing_one_follows() {
    let [in_b, in_c, in_main] = TENANTS;
    let site = Site::start(1).await;
    let (store, is_up) = open_without_b(&site);
    let node = site.join(store.clone());

    node.add(&[(in_c, 1), (in_main, 2)]).await.unwrap();
    site.node(0).add(&[(in_b, 3)]).await.unwrap();
    assert_eq!(
        TENANTS.map(|tenant| store.is_available(tenant)),
        [false, true, true]
    );
    assert!(
        node.counter(in_b)
            .unwrap_err()
            .to_string()
            .contains("shard b: down")
    );
    assert_eq!(available_tenants(&store), [in_c, in_main]);
    assert_eq!(tenant_names(&store.snapshot()).unwrap().len(), 3);

    let command = CommandId::from_bytes(rand::random());
    assert!(store.committed_outcome(in_c, command).unwrap().is_none());
    assert!(store.committed_outcome(in_b, command).is_err());
    assert!(tenants(&store.snapshot()).is_err());
    assert!(verify(&store.snapshot(), |_| {}).is_err());

    let mut changes = store.changes();
    is_up.store(true, SeqCst);
    until("the shard is open", || store.is_available(in_b)).await;
    while !matches!(changes.next().await.unwrap(), Feed::Lagged(_)) {}

    node.add(&[(in_b, 1)]).await.unwrap();
    assert_eq!(node.counter(in_b).unwrap(), 4);
    assert_eq!(available_tenants(&store), TENANTS);
    site.settle().await;
    node.assert_consistent();
}

#[tokio::test(flavor = "multi_thread")]
async fn moves_are_followed_without_the_layout_of_the_missing_shard() {
    let [leaving, arriving, _] = TENANTS;
    let site = Site::start(1).await;
    let node = site.node(0);
    node.add(&[(leaving, 7)]).await.unwrap();
    node.shards.move_tenant(leaving, "c", &|_| {}).await.unwrap();
    node.shards.move_tenant(arriving, "b", &|_| {}).await.unwrap();

    let (store, _) = open_without_b(&site);
    assert_eq!(counter(&store, leaving).unwrap(), 7);
    assert!(matches!(
        counter(&store, arriving),
        Err(StoreError::Unavailable(_))
    ));
    assert!(!available_tenants(&store).contains(&arriving));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_that_returns_with_a_loss_is_never_used() {
    let site = Site::start(1).await;
    let (store, is_up) = open_without_b(&site);
    site.join(store.clone());

    site.databases[1].mark_lost("lost in a failover").unwrap();
    is_up.store(true, SeqCst);
    assert_eq!(store.poisoned().await, "shard b: lost in a failover");
    assert!(!store.is_available(TENANTS[0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_from_before_a_move_is_named() {
    let site = Site::start(1).await;
    assert!(site.open_store().outdated_shards().is_empty());

    for (shard, name) in SHARDS.into_iter().enumerate() {
        let mut databases = site.databases.clone();
        databases[shard] = Default::default();
        let [main, b, c] = databases;

        let engine = ShardedEngine::open(named(0, main), vec![named(1, b), named(2, c)]).unwrap();
        let store = Store::replica_over(engine, Options::default()).unwrap();
        assert_eq!(store.outdated_shards(), [name]);
    }
}
