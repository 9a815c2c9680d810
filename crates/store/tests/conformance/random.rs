//! The random numbers of the tests. They are the same in each run, unless `MODEL_SEED` or `MODEL_SEEDS` is set.

use std::env::{self, VarError};

use proptest::{
    prelude::*,
    test_runner::{RngSeed, TestRunner},
};
use rand::{SeedableRng as _, rngs::SmallRng};

use crate::generator::{Draw, Seed, Subject};

pub(crate) const FIXED_SEED: u64 = 1;

/// The seeds to test. Each is printed when its turn comes, so the output of a failed test ends with it.
pub(crate) fn seeds() -> impl Iterator<Item = u64> {
    let first = variable("MODEL_SEED", FIXED_SEED);
    let count = variable("MODEL_SEEDS", 1);
    assert!(count > 0, "MODEL_SEEDS must be at least 1");

    let seeds = (0..count).map(move |number| first.wrapping_add(number));
    seeds.inspect(|seed| println!("MODEL_SEED={seed}"))
}

fn variable(name: &str, default: u64) -> u64 {
    match env::var(name) {
        Err(VarError::NotPresent) => default,
        value => value
            .unwrap()
            .parse()
            .unwrap_or_else(|error| panic!("{name} must be a number: {error}")),
    }
}

/// Tests so many cases with each seed, and shrinks one that fails.
pub(crate) fn for_cases<S: Strategy>(cases: u32, strategy: &S, test: impl Fn(S::Value)) {
    for seed in seeds() {
        let config = ProptestConfig {
            cases,
            rng_seed: RngSeed::Fixed(seed),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(strategy, |case| {
            test(case);
            Ok(())
        });
        if let Err(error) = result {
            panic!("with MODEL_SEED={seed}: {error}");
        }
    }
}

/// Fewer than `length` commands, with the focus on any one subject.
pub(crate) fn any_draws(length: usize) -> impl Strategy<Value = Vec<Draw>> {
    let focus = proptest::sample::select(&Subject::ALL);
    let numbers = proptest::collection::vec(any::<(u8, Seed)>(), 1..length);
    (focus, numbers).prop_map(|(focus, numbers)| numbers.into_iter().map(|it| draw(focus, it)).collect())
}

/// Endless sequences of `length` commands, with the focus on each subject in turn.
pub(crate) fn sequences(seed: u64, length: usize) -> impl Iterator<Item = Vec<Draw>> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let subjects = Subject::ALL.into_iter().cycle();
    subjects.map(move |focus| (0..length).map(|_| draw(focus, rng.random())).collect())
}

/// Half of the commands are of one subject. In an even mix, too few would build on each other.
fn draw(focus: Subject, (number, seed): (u8, Seed)) -> Draw {
    let subject = match number {
        0..128 => focus,
        128..224 => Subject::Mail,
        _ => Subject::ALL[usize::from(number) % Subject::ALL.len()],
    };
    (subject, seed)
}
