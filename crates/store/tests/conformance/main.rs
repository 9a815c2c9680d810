//! Compares the store with a simple model, for every engine.
//!
//! `generator.rs` turns random numbers into commands. `run.rs` gives them to the store and to the model in `model.rs`, and
//! compares the answers and, in the end, everything that can be read.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "tests fail by panicking"
)]

mod compare;
mod damage;
mod generator;
mod golden;
mod model;
mod postgres;
mod run;
mod salvages;
mod sharded;

use generator::Seed;
use proptest::prelude::*;
use rand::SeedableRng as _;
use run::Runner;
use store::{engine::memory::MemoryEngine, options::Options, store::Store};

fn seeds(length: usize) -> impl Strategy<Value = Vec<Seed>> {
    proptest::collection::vec(any::<Seed>(), 1..length)
}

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
fn all_outcomes_are_tested() {
    let mut rng = rand::rngs::SmallRng::seed_from_u64(9);
    let mut seen = std::collections::BTreeMap::<String, u32>::new();
    for round in 0..100 {
        if round >= 20 && REACHED.iter().all(|what| seen.contains_key(*what)) {
            break;
        }
        let seeds: Vec<Seed> = (0..320).map(|_| rng.random()).collect();
        let mut runner = Runner::new(memory());
        runner.run(&seeds);
        runner.check();
        runner
            .seen
            .iter()
            .for_each(|(what, times)| *seen.entry(what.clone()).or_default() += times);
    }
    let missing: Vec<_> = REACHED.iter().filter(|what| !seen.contains_key(**what)).collect();
    assert!(missing.is_empty(), "not reached: {missing:?} of {seen:#?}");
}

/// Outcomes that the generated commands must have.
const REACHED: &[&str] = &[
    "Accept Broken",
    "Accept NotPermitted",
    "Accept Ok",
    "AddAppPassword Exists",
    "AddAppPassword NotPermitted",
    "AddAppPassword Ok",
    "AddDkimKey Exists",
    "AddDkimKey NoSuchDomain",
    "AddDkimKey Ok",
    "AddIdentity Exists",
    "AddIdentity NoSuchDomain",
    "AddIdentity Ok",
    "Append NoSuchAccount",
    "Append NoSuchMailbox",
    "Append NoSuchMessage",
    "Append Ok",
    "Append OverQuota",
    "Ban Exists",
    "Ban Ok",
    "Ban TooLarge",
    "ChangeFlags Ok",
    "CopyMessages NoSuchMailbox",
    "CopyMessages Ok",
    "CopyMessages OverQuota",
    "CreateAccount Exists",
    "CreateAccount NoSuchDomain",
    "CreateAccount NotPermitted",
    "CreateAccount Ok",
    "CreateAlias Exists",
    "CreateAlias Ok",
    "CreateDomain Exists",
    "CreateDomain Ok",
    "CreateMailbox Exists",
    "CreateMailbox Ok",
    "CreateTenant Exists",
    "CreateTenant Ok",
    "DeleteAccount NotPermitted",
    "DeleteAccount Ok",
    "DeleteAccount Stale",
    "DeleteAlias Ok",
    "DeleteDomain NotEmpty",
    "DeleteDomain Ok",
    "DeleteMailbox NotPermitted",
    "DeleteMailbox Ok",
    "DeleteMailbox Stale",
    "DeleteTenant NotPermitted",
    "DeleteTenant Ok",
    "Deliver Exists",
    "Deliver NoSuchMailbox",
    "Deliver Ok",
    "Deliver OverQuota",
    "ExpireArchived Ok",
    "Expunge Ok",
    "ImportMessages NoSuchMessage",
    "ImportMessages NotPermitted",
    "ImportMessages Ok",
    "ImportMessages OverQuota",
    "KeepDecoyKey Exists",
    "KeepDecoyKey Ok",
    "LimitAccount Ok",
    "LimitTenant Ok",
    "MarkRecent Ok",
    "PauseDomain Ok",
    "Reap Ok",
    "WriteAuditEntry Exists",
    "WriteAuditEntry NotPermitted",
    "WriteAuditEntry Ok",
    "WriteAuditEntry TooLarge",
    "Remove NoSuchRecipient",
    "Remove Ok",
    "RemoveAppPassword NoSuchAppPassword",
    "RemoveAppPassword Ok",
    "RemoveIdentity NoSuchIdentity",
    "RemoveIdentity Ok",
    "RenameAccount Exists",
    "RenameAccount NoSuchDomain",
    "RenameAccount NotPermitted",
    "RenameAccount Ok",
    "RenameAccount Stale",
    "RenameMailbox Exists",
    "RenameMailbox NotPermitted",
    "RenameMailbox Ok",
    "RenameMailbox Stale",
    "RetireDkimKey NoSuchDkimKey",
    "RetireDkimKey Ok",
    "ResumeAccount NotSuspended",
    "ResumeAccount Ok",
    "SetAcl NoSuchAccount",
    "SetAcl NotPermitted",
    "SetAcl Ok",
    "SetCatchAll NoSuchDomain",
    "SetCatchAll Ok",
    "SetList Exists",
    "SetList Ok",
    "SetList Stale",
    "SetMetadata NotPermitted",
    "SetMetadata Ok",
    "SetPassword Ok",
    "Settle NoSuchMessage",
    "Settle Ok",
    "Settle Stale",
    "Settle+Accept NotPermitted",
    "Settle+Accept Ok",
    "Settle+Accept Stale",
    "Subscribe Ok",
    "SuspendAccount Exists",
    "SuspendAccount Ok",
    "Sweep NoSuchMailbox",
    "Sweep Ok",
    "Unban NoSuchBan",
    "Unban Ok",
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_store_in_memory_is_like_the_model(seeds in seeds(160)) {
        let mut runner = Runner::new(memory());
        runner.run(&seeds);
        runner.check();
        runner.reap_everything();
    }

    #[test]
    fn groups_of_any_size_leave_the_same_records(seeds in seeds(160), sizes in proptest::collection::vec(1_usize..40, 1..20)) {
        let mut runner = Runner::new(memory());
        let actions = runner.run(&seeds);
        let other = memory();
        run::run_in_groups(&other, &actions, &sizes);
        let (one_by_one, in_groups) = (run::dump(&runner.store), run::dump(&other));
        let only = |of: &[run::Row], not: &[run::Row]| of.iter().filter(|row| !not.contains(row)).cloned().collect::<Vec<_>>();
        prop_assert_eq!(only(&one_by_one, &in_groups), only(&in_groups, &one_by_one));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_store_on_disk_is_like_the_model(seeds in seeds(200)) {
        let dir = tempfile::tempdir().expect("a directory");
        let (store, _) = Store::open(dir.path(), options()).expect("a store on disk");
        let mut runner = Runner::new(store);
        runner.run(&seeds);
        runner.check();
        let before = run::dump(&runner.store);
        runner.store.close().expect("a clean stop");
        let model = runner.into_model();
        let (store, _) = Store::open(dir.path(), options()).expect("the same store");
        prop_assert_eq!(run::dump(&store), before);
        let mut runner = Runner::with(store, model);
        runner.check();
        runner.reap_everything();
    }
}
