//! The engine in PostgreSQL: `tests/interop/lib/database.py cargo test --workspace --test conformance -- --ignored postgres`

use std::time::Duration;

use postgres_engine::{DatabaseError, PostgresEngine, PostgresOptions};
use proptest::prelude::*;
use rand::{SeedableRng as _, rngs::SmallRng};
use store::{
    engine::{Engine, Group, StoreError, memory::MemoryEngine, remote::MAX_KEY_BYTES},
    key::{Key, KeyRange, Keyspace},
    store::Store,
};
use testdb::TestDatabase;

use crate::{
    coverage::{Coverage, with_every_command},
    generator::Draw,
    options,
    run::{self, Runner},
};

const CACHE: u64 = 32 << 20;

fn database() -> TestDatabase {
    TestDatabase::create().unwrap().expect("TEST_POSTGRES")
}

fn try_open(database: &TestDatabase, cache_bytes: u64) -> Result<PostgresEngine, DatabaseError> {
    let url = database.url();
    PostgresEngine::open(PostgresOptions {
        url: Box::new(move || Ok(url.clone())),
        readers: 16,
        timeout: Duration::from_secs(120),
        cache_bytes,
    })
}

/// The connection of the engine before may still be closing.
fn open(database: &TestDatabase, cache_bytes: u64) -> PostgresEngine {
    let mut attempts = (0..60).map(|_| try_open(database, cache_bytes));
    attempts
        .find(|it| !matches!(it, Err(DatabaseError::Locked)))
        .unwrap()
        .unwrap()
}

fn put(engine: &dyn Engine, key: &Key, value: &'static str) -> Result<(), StoreError> {
    engine.write(Group::new(vec![(key.clone(), Some(value.into()))], true))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_store_is_like_the_model_with_any_cache_and_groups() {
    let mut number = 0;
    with_every_command(|draws| {
        number += 1;
        compare_with_model(draws, number)
    });
}

fn compare_with_model(draws: &[Draw], number: u32) -> Coverage {
    // Each sequence meets both caches: one with single commands, the other with groups.
    let [cache, other_cache] = if number.is_multiple_of(2) {
        [CACHE, 4096]
    } else {
        [4096, CACHE]
    };
    let store = |database: &TestDatabase, cache| Store::over(open(database, cache), options()).unwrap();

    let first = database();
    let mut runner = Runner::new(store(&first, cache));
    // It reads the whole database for each refusal.
    runner.compares_rejected = number.is_multiple_of(3);
    let actions = runner.run(draws);
    runner.check();
    let coverage = runner.coverage.clone();
    let records = run::dump(&runner.store);

    let second = database();
    let grouped = store(&second, other_cache);
    run::run_in_groups(&grouped, &actions, &[1, 40, 7]);
    run::assert_same(&run::dump(&grouped), &records);

    let model = runner.into_model();
    let mut runner = Runner::with(store(&first, cache), model);
    run::assert_same(&run::dump(&runner.store), &records);
    runner.check();
    runner.reap_everything();
    coverage
}

#[test]
#[ignore = "needs PostgreSQL"]
fn ranges_are_read_from_both_ends_as_in_memory() {
    let mut rng = SmallRng::seed_from_u64(62);
    let bytes = |rng: &mut SmallRng, most: usize| {
        Vec::from_iter(
            (0..rng.random_range(0..=most)).map(|_| [0_u8, 1, 128, 255][rng.random_range(0..4_usize)]),
        )
    };
    let mut keys = Vec::from_iter((0..2000).map(|_| bytes(&mut rng, 7)));
    keys.push((0..MAX_KEY_BYTES).map(|_| rng.random::<u8>()).collect());
    let writes = keys
        .into_iter()
        .map(|key| (Key::new(Keyspace::Trail, &*key), Some(key.into())));
    let group = Group::new(writes.collect(), true);

    let database = database();
    let engines: [&dyn Engine; 2] = [&open(&database, CACHE), &MemoryEngine::default()];
    let [ours, model] = engines.map(|engine| {
        engine.write(group.clone()).unwrap();
        engine.snapshot()
    });

    for _ in 0..300 {
        let range = KeyRange::prefix(Keyspace::Trail, bytes(&mut rng, 4));
        let count = [1, 40, usize::MAX][rng.random_range(0..3_usize)];
        let [found, expected] =
            [&ours, &model].map(|it| Vec::from_iter(it.keys(&range).take(count).map(Result::unwrap)));
        assert_eq!(found, expected);

        let share_of_front = rng.random();
        let mut scans = [ours.rows(&range), model.rows(&range)];
        loop {
            let is_front = rng.random_bool(share_of_front);
            let rows = scans
                .each_mut()
                .map(|scan| if is_front { scan.next() } else { scan.next_back() });
            let [found, expected] = rows.map(|row| row.transpose().unwrap());
            assert_eq!(found, expected);
            if found.is_none() {
                break;
            }
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_snapshot_keeps_the_moment_of_its_first_read_or_fails() {
    let database = database();
    let engine = open(&database, CACHE);
    let key = Key::new(Keyspace::Trail, b"key");

    // Later rounds find the statement prepared.
    for _ in 0..20 {
        put(&engine, &key, "old").unwrap();
        let snapshot = engine.snapshot();
        assert!(snapshot.has(&key).unwrap());
        put(&engine, &key, "new").unwrap();
        assert_eq!(snapshot.get(&key).unwrap().unwrap(), "old");
    }

    let snapshot = engine.snapshot();
    assert!(snapshot.has(&key).unwrap());
    let readers = "pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'";
    database
        .execute(&format!("SELECT pg_terminate_backend(pid, 60000) FROM {readers}"))
        .unwrap();
    for _ in 0..2 {
        assert!(matches!(snapshot.get(&key), Err(StoreError::Unavailable(_))));
    }
    assert!(snapshot.check_available().is_err());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_writer_of_an_earlier_epoch_changes_nothing() {
    let database = database();
    let engine = open(&database, CACHE);
    let [changed, deleted] = [b"a", b"b"].map(|key| Key::new(Keyspace::Trail, key));
    put(&engine, &changed, "old").unwrap();
    put(&engine, &deleted, "old").unwrap();

    database
        .execute("UPDATE angarium.shard SET owner = 0, epoch = epoch + 1")
        .unwrap();
    let writes = vec![(changed.clone(), Some("new".into())), (deleted.clone(), None)];
    assert!(matches!(
        engine.write(Group::new(writes, true)),
        Err(StoreError::Poisoned(_))
    ));

    let next = open(&database, CACHE);
    for key in [changed, deleted] {
        assert_eq!(next.get(&key).unwrap().unwrap(), "old");
    }
}
