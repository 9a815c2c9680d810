//! Whether the generated commands reach every command of the store, and its refusals.

use std::collections::BTreeSet;

use serde::{
    Deserialize as _,
    de::{self, value::StrDeserializer},
};
use store::command::{Command, Settle};

use crate::{
    generator::{Draw, Subject},
    memory,
    random::{FIXED_SEED, seeds, sequences},
    run::{Runner, variant},
};

/// What so many sequences do not reach is missing from the generator, or too rare in it.
const MAX_SEQUENCES: usize = 140;

/// The answers on which a store and the model have agreed: the name of a command, and `Ok` or a refusal.
#[derive(Clone, Default)]
pub(crate) struct Coverage(BTreeSet<(String, &'static str)>);

impl Coverage {
    pub(crate) fn note(&mut self, command: &Command, answer: &'static str) {
        let name = variant(command);
        let name = match command {
            Command::Settle(Settle { accept: Some(_), .. }) => format!("{name}/Accept"),
            Command::Bulk(it) => format!("{name}/{}", variant(&it.action)),
            Command::ChangeCollection(it) => format!("{name}/{}", variant(&it.change)),
            Command::ChangeOutbox(it) => format!("{name}/{}", variant(&it.change)),
            Command::ChangeScripts(it) => format!("{name}/{}", variant(&it.change)),
            Command::Emit(it) => format!("{name}/{}", variant(&it.to)),
            Command::Erase(it) => format!("{name}/{}", variant(it)),
            Command::Offload(it) => format!("{name}/{}", variant(it)),
            Command::Train(it) => format!("{name}/{}", variant(&it.change)),
            _ => name,
        };
        self.0.insert((name, answer));
    }

    fn add(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }

    fn missing_commands(&self) -> Vec<&'static str> {
        let mut missing = command_names().to_vec();
        for (name, _) in self.0.iter().filter(|(_, answer)| *answer == "Ok") {
            missing.retain(|command| name.split('/').next() != Some(command));
        }
        missing
    }

    fn assert_every_command_succeeded(&self) {
        let missing = self.missing_commands();
        assert!(
            missing.is_empty(),
            "{missing:?} never succeeded: each command needs a case in generator.rs and an effect in model.rs"
        );
    }

    fn missing_answers(&self) -> Vec<(String, &'static str)> {
        let mut missing = Vec::new();
        for line in include_str!("answers.txt")
            .lines()
            .filter(|line| !line.starts_with('#'))
        {
            let (command, answers) = line.split_once(' ').unwrap();
            missing.extend(
                answers
                    .split_whitespace()
                    .map(|answer| (command.to_owned(), answer)),
            );
        }
        missing.retain(|answer| !self.0.contains(answer));
        missing
    }
}

/// The variants of `Command`. A `match` cannot check them, because the type is `non_exhaustive`; but serde lists them
/// when it meets an unknown one.
fn command_names() -> &'static [&'static str] {
    let Variants(names) = Command::deserialize(StrDeserializer::new("")).unwrap_err();
    names
}

#[derive(Debug, thiserror::Error)]
#[error("not one of {0:?}")]
struct Variants(&'static [&'static str]);

impl de::Error for Variants {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        panic!("serde has not listed the variants: {message}")
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self(expected)
    }
}

/// Tests an engine with a sequence of commands for each subject, and with more until every command has succeeded.
pub(crate) fn with_every_command(mut test: impl FnMut(&[Draw]) -> Coverage) {
    for seed in seeds() {
        let mut coverage = Coverage::default();
        for (count, draws) in (1..=MAX_SEQUENCES).zip(sequences(seed, 150)) {
            coverage.add(&test(&draws));
            if count >= Subject::ALL.len() && coverage.missing_commands().is_empty() {
                break;
            }
        }
        coverage.assert_every_command_succeeded();
    }
}

#[test]
fn every_command_and_listed_answer_is_tested() {
    let mut coverage = Coverage::default();
    for (count, draws) in (1..=MAX_SEQUENCES).zip(sequences(FIXED_SEED, 320)) {
        let mut runner = Runner::new(memory());
        for part in draws.chunks(160) {
            runner.run(part);
            runner.check();
        }

        coverage.add(&runner.coverage);
        if count >= 2 * Subject::ALL.len() && coverage.missing_answers().is_empty() {
            break;
        }
    }

    coverage.assert_every_command_succeeded();
    assert_eq!(coverage.missing_answers(), [], "these answers were never given");
}
