//! Compares the store with a simple model, for every engine.
//!
//! `generator.rs` turns random numbers into commands. `run.rs` gives them to the store and to the model in `model.rs`, and
//! compares the answers and, in the end, everything that can be read. `coverage.rs` checks that no command is left out.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "tests fail by panicking"
)]

mod compare;
mod coverage;
mod damage;
mod generator;
mod golden;
mod model;
mod postgres;
mod random;
mod rare;
mod run;
mod salvages;
mod sharded;

use coverage::with_every_command;
use random::{any_draws, for_cases};
use run::Runner;
use store::{engine::memory::MemoryEngine, options::Options, store::Store};

fn memory() -> Store {
    Store::over(MemoryEngine::default(), options()).expect("a store in memory")
}

fn options() -> Options {
    // Small messages then have many chunks.
    Options {
        chunk_octets: store::options::MIN_CHUNK_OCTETS,
        ..Options::default()
    }
}

#[test]
fn the_store_in_memory_is_like_the_model() {
    for_cases(96, &any_draws(160), |draws| {
        let mut runner = Runner::new(memory());
        runner.run(&draws);
        runner.check();
        runner.reap_everything();
    });
}

#[test]
fn groups_of_any_size_leave_the_same_records() {
    let sizes = proptest::collection::vec(1_usize..40, 1..20);
    for_cases(96, &(any_draws(160), sizes), |(draws, sizes)| {
        let mut runner = Runner::new(memory());
        let actions = runner.run(&draws);
        let other = memory();
        run::run_in_groups(&other, &actions, &sizes);
        run::assert_same(&run::dump(&runner.store), &run::dump(&other));
    });
}

#[test]
fn the_store_on_disk_is_like_the_model() {
    with_every_command(|draws| {
        let dir = tempfile::tempdir().expect("a directory");
        let (store, _) = Store::open(dir.path(), options()).expect("a store on disk");
        let mut runner = Runner::new(store);
        runner.run(draws);
        runner.check();
        let coverage = runner.coverage.clone();

        let before = run::dump(&runner.store);
        runner.store.close().expect("a clean stop");
        let model = runner.into_model();
        let (store, _) = Store::open(dir.path(), options()).expect("the same store");
        run::assert_same(&run::dump(&store), &before);
        let mut runner = Runner::with(store, model);
        runner.check();
        runner.reap_everything();
        coverage
    });
}
