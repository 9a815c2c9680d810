//! Runs a range of seeds. Each result is a line of a file, so the same command continues after any interruption.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read as _, Write as _},
    ops::Range,
    path::PathBuf,
    process::Command,
    sync::{Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

/// Seeds that are multiples of this run twice, and must have the same event log.
const REPEAT_EVERY: u64 = 20;

#[derive(clap::Args)]
pub(crate) struct Seeds {
    /// FIRST..END, without the end
    #[arg(value_parser = parse_range)]
    range: Range<u64>,
    /// Keeps the results in this file, and skips the seeds that it has
    #[arg(long)]
    state: Option<PathBuf>,
    /// Processes at the same time
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Begins no seed after this time
    #[arg(long)]
    minutes: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SeedResult {
    pub(crate) seed: u64,
    /// Of the event log.
    pub(crate) hash: String,
    pub(crate) failure: Option<String>,
    pub(crate) counts: BTreeMap<String, u64>,
}

fn parse_range(text: &str) -> Result<Range<u64>> {
    let (first, end) = text.split_once("..").context("expected FIRST..END")?;
    Ok(first.parse()?..end.parse()?)
}

impl Seeds {
    /// Returns whether all seeds have passed, including those of earlier runs.
    pub(crate) fn run(self) -> Result<bool> {
        let open = |path| File::options().read(true).append(true).create(true).open(path);
        let (mut state, mut lines) = (self.state.as_ref().map(open).transpose()?, String::new());
        if let Some(file) = &mut state {
            file.try_lock().context("another run uses this state")?;
            file.read_to_string(&mut lines)?;
            // Ends a line that was not written completely. Its seed runs again.
            writeln!(file)?;
        }
        let earlier = lines
            .lines()
            .filter_map(|line| serde_json::from_str::<SeedResult>(line).ok());
        let earlier = BTreeMap::from_iter(earlier.map(|result| (result.seed, result)));
        let deadline = self
            .minutes
            .map(|minutes| Instant::now() + Duration::from_secs(minutes * 60));
        let seeds = self.range.filter(|seed| !earlier.contains_key(seed));
        let seeds = &Mutex::new(seeds.take_while(|_| deadline.is_none_or(|at| Instant::now() < at)));
        let (mut results, (sender, finished)) = (BTreeMap::new(), mpsc::channel());
        thread::scope(|scope| {
            for sender in std::iter::repeat_n(sender, self.jobs) {
                let next = std::iter::from_fn(|| seeds.lock().ok()?.next());
                scope.spawn(move || next.map(run_seed).try_for_each(|result| sender.send(result).ok()));
            }
            for result in finished {
                let result = result?;
                if let Some(file) = &mut state {
                    file.write_all((serde_json::to_string(&result)? + "\n").as_bytes())?;
                }
                results.insert(result.seed, result);
            }
            anyhow::Ok(())
        })?;
        results.extend(earlier);
        print_report(&results);
        Ok(results.values().all(|result| result.failure.is_none()))
    }
}

fn run_seed(seed: u64) -> Result<SeedResult> {
    let run = || {
        // This is the same program even if its file has been replaced.
        let output = Command::new("/proc/self/exe")
            .args(["seed", &seed.to_string()])
            .output()?;
        anyhow::Ok(serde_json::from_slice(&output.stdout).unwrap_or_else(|_| {
            let errors = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
            let failure = Some(format!("no result: {}: {errors:.300}", output.status));
            SeedResult {
                seed,
                failure,
                ..SeedResult::default()
            }
        }))
    };
    let mut result = run()?;
    if seed.is_multiple_of(REPEAT_EVERY) {
        result.counts.insert("seeds run twice".to_owned(), 1);
        if run()?.hash != result.hash {
            result
                .failure
                .get_or_insert("not deterministic: two runs have different event logs".to_owned());
        }
    }
    Ok(result)
}

fn print_report(results: &BTreeMap<u64, SeedResult>) {
    let seeds = Vec::from_iter(results.keys().copied());
    let ranges = seeds.chunk_by(|one, next| one + 1 == *next);
    let ranges = Vec::from_iter(ranges.map(|run| format!("{}..{}", run[0], run[0] + run.len() as u64)));
    let failures = Vec::from_iter(
        results
            .values()
            .filter_map(|it| Some((it.seed, it.failure.as_ref()?))),
    );
    let mut counts = BTreeMap::<_, u64>::new();
    for (what, count) in results.values().flat_map(|result| &result.counts) {
        *counts.entry(what).or_default() += count;
    }
    println!("| | |\n|---|---:|\n| seeds | {} |", ranges.join(", "));
    println!(
        "| **seeds that failed** | **{} of {}** |",
        failures.len(),
        seeds.len()
    );
    counts
        .iter()
        .for_each(|(what, count)| println!("| {what} | {count} |"));
    for (seed, failure) in failures {
        println!("\n`simulate seed {seed} --log`: {failure}");
    }
}
