//! Faults in a cluster of three processes.
//!
//! A run consists of rounds. Each has a seed, a new cluster, and a process in namespaces of its own, whose network, mounts and
//! servers disappear with it. So rounds can run at the same time, and a run can be resumed at any of them.

#![expect(
    clippy::indexing_slicing,
    reason = "there are always three nodes, and JSON gives null"
)]

mod faults;
pub mod measure;
mod network;
mod replicas;
mod testbed;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Context, anyhow};
use clap::{Args, builder::PossibleValuesParser, value_parser};
use futures_util::{StreamExt as _, stream};
use rand::{SeedableRng as _, rngs::StdRng};
use tokio::{
    signal::unix::{SignalKind, signal},
    task::spawn_blocking,
};

use self::{faults::Fault, testbed::Testbed};

/// The most faults in a round. It limits the mail that is kept in memory.
const ROUND: usize = 50;

/// Injects faults into a cluster of three nodes under load
#[derive(Args)]
pub struct ClusterFaults {
    /// The path of angarium
    program: PathBuf,
    /// An earlier build, from which every round upgrades first
    #[arg(long, value_name = "PROGRAM")]
    previous: Option<PathBuf>,
    /// How many faults; by default each kind once
    #[arg(long)]
    faults: Option<usize>,
    /// Only faults of these kinds
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(Fault::ALL.iter().map(|fault| fault.name)))]
    only: Vec<String>,
    /// The seed of the first round; random when it is not given
    #[arg(long)]
    seed: Option<u32>,
    /// The most messages per second for each cluster
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    /// Rounds that run at the same time
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u8).range(1..))]
    jobs: u8,
    /// The seed and the number of faults of the round that this process runs
    #[arg(long, hide = true, num_args = 2)]
    round: Vec<u64>,
}

/// Runs all rounds, prints a line for each fault, and returns whether all checks held.
///
/// # Errors
/// When a round cannot begin.
pub fn run(options: &ClusterFaults, chaos: &Path) -> anyhow::Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    match options.round[..] {
        [seed, faults] => runtime.block_on(run_round(options, seed, faults.try_into()?)),
        _ => runtime.block_on(run_rounds(options, chaos)),
    }
}

async fn run_rounds(options: &ClusterFaults, chaos: &Path) -> anyhow::Result<bool> {
    let first = u64::from(options.seed.unwrap_or_else(|| rand::random::<u16>().into()));
    let total = options
        .faults
        .unwrap_or_else(|| Fault::named(&options.only).len());
    println!("seed {first}");
    let rounds = (first..)
        .zip((1..=total).rev().step_by(ROUND))
        .map(|(seed, left)| {
            let faults = left.min(ROUND);
            let mut command = in_namespaces(chaos);
            command.args(env::args_os().skip(1));
            command.args(["--round", &seed.to_string(), &faults.to_string()]);
            spawn_blocking(move || (seed, faults, left - faults, command.status()))
        });
    let mut rounds = stream::iter(rounds).buffered(options.jobs.into());
    let (start, mut failed) = (Instant::now(), 0);
    while let Some(ended) = rounds.next().await {
        let (seed, faults, left, status) = ended?;
        if !status.context("cannot run unshare")?.success() {
            failed += 1;
            println!("REPRODUCE: the same command with --seed {seed} --faults {faults}");
        }
        if left > 0 {
            println!("to resume from here: --seed {} --faults {left}", seed + 1);
        }
    }
    let (rounds, time) = (total.div_ceil(ROUND), start.elapsed());
    println!("{total} faults, {failed} of {rounds} rounds failed, {time:.0?}");
    Ok(failed == 0)
}

fn in_namespaces(program: &Path) -> Command {
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
        .args(["--net", "--pid", "--mount-proc", "--kill-child"])
        .arg(program);
    command
}

async fn run_round(options: &ClusterFaults, seed: u64, count: usize) -> anyhow::Result<bool> {
    // The first process of a namespace gets only the signals that it handles.
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let mut testbed = Testbed::new(&absolute(&options.program)?, seed)?;
    let done = tokio::select! {
        done = inject_and_check(&mut testbed, options, seed, count) => done,
        _ = interrupt.recv() => return Ok(false),
        _ = terminate.recv() => return Ok(false),
    };
    if let Err(why) = &done {
        println!("FAILED seed {seed}: {why:#}");
        testbed.keep()?;
    }
    Ok(done.is_ok())
}

async fn inject_and_check(
    testbed: &mut Testbed,
    options: &ClusterFaults,
    seed: u64,
    count: usize,
) -> anyhow::Result<()> {
    let previous = options.previous.as_deref().map(absolute).transpose()?;
    testbed.start(previous.as_deref()).await.context("at the start")?;
    let loads = testbed.load(options.rate);
    if previous.is_some() {
        faults::upgrade(testbed).await.context("the upgrade")?;
    }
    let schedule = faults::schedule(
        Fault::named(&options.only),
        count,
        &mut StdRng::seed_from_u64(seed),
    );
    for (number, (fault, choices)) in (1..).zip(schedule) {
        let start = Instant::now();
        let (name, target) = (fault.name, fault.inject(testbed, choices).await?);
        println!(
            "seed {seed} fault {number:>2}  {name:<20} {target:<8} {:>5.1} s",
            start.elapsed().as_secs_f64()
        );
    }
    for load in loads {
        load.stop().await?;
    }
    replicas::check_mail(testbed).await?;
    let records = replicas::compare_stores(testbed).await?;
    testbed.check_logs()?;
    let (accepted, sent) = (testbed.history.accepted(), testbed.history.sent());
    println!(
        "seed {seed}: {accepted} of {sent} messages accepted, each once on every node; {records} records equal"
    );
    Ok(())
}

/// The path of a program, for use in other directories.
fn absolute(program: &Path) -> anyhow::Result<String> {
    let path = fs::canonicalize(program).with_context(|| format!("cannot find {}", program.display()))?;
    path.into_os_string()
        .into_string()
        .map_err(|path| anyhow!("{path:?} is not UTF-8"))
}
