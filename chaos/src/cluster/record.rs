//! The results of the rounds of a run, each a line of JSON, and their totals.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{Read as _, Write as _},
    path::Path,
};

use anyhow::{Context, Result};
use serde_json::{Map, Value};

pub(super) struct Record {
    /// Locked, so that no round runs twice.
    file: File,
    rounds: Vec<Value>,
}

impl Record {
    pub(super) fn open(directory: &Path) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let path = directory.join("rounds.jsonl");
        let mut file = File::options().create(true).read(true).append(true).open(&path)?;
        file.try_lock().context("another run uses this record")?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        let rounds: Result<_, _> = text.lines().map(serde_json::from_str).collect();
        let rounds = rounds.with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self { file, rounds })
    }

    pub(super) fn has(&self, seed: u64) -> bool {
        self.rounds.iter().any(|round| round["seed"] == seed)
    }

    pub(super) fn add(&mut self, round: Value) -> Result<()> {
        self.file.write_all(format!("{round}\n").as_bytes())?;
        self.rounds.push(round);
        Ok(self.file.sync_data()?)
    }

    /// Prints the totals as Markdown, and returns whether all rounds have passed.
    pub(super) fn print(&self) -> bool {
        let (passed, failed): (Vec<_>, Vec<_>) =
            self.rounds.iter().partition(|round| round["passed"] == true);
        let mut totals = Map::new();
        for (column, rounds) in [&passed, &failed].into_iter().enumerate() {
            rounds
                .iter()
                .for_each(|round| add(&mut totals, column, "", &round["counts"]));
        }
        println!("\n| | rounds that passed | rounds that failed |\n|---|---:|---:|");
        println!("| rounds | {} | {} |", passed.len(), failed.len());
        for (name, sums) in &totals {
            println!("| {name} | {} | {} |", sums[0], sums[1]);
        }
        println!();
        for field in ["program", "ledger", "skipped"] {
            let values: BTreeSet<_> = self
                .rounds
                .iter()
                .filter_map(|round| round[field].as_str())
                .collect();
            values.iter().for_each(|value| println!("- {field}: {value}"));
        }
        for round in &failed {
            println!(
                "- FAILED seed {}, program {}: {:.400}",
                round["seed"],
                round["program"],
                round["error"].to_string()
            );
        }
        failed.is_empty()
    }
}

/// Adds every number to the row that is named after its path.
fn add(totals: &mut Map<String, Value>, column: usize, path: &str, counts: &Value) {
    for (name, count) in counts
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| *name != "seed")
    {
        let name = format!("{path}{name}");
        match count.as_u64() {
            Some(count) => {
                let sum = &mut totals.entry(name).or_insert_with(|| [0, 0].into())[column];
                *sum = (sum.as_u64().unwrap_or_default() + count).into();
            }
            None => add(totals, column, &format!("{name}: "), count),
        }
    }
}
