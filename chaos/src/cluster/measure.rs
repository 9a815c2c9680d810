//! The figures of a cluster with default timeouts: three processes on loopback, with their stores in the temporary directory.

use std::{
    cell::Cell,
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use clap::Args;
use serde_json::Value;
use testkit::{Addresses, DEADLINE, TestCluster, TestMember, pause, until};

use super::replicas::wait_for_deliveries;
use crate::checks::percentile;

const LOAD: &str = "--sessions 200 --size 4KiB";
const RECIPIENT: &str = "alice@example.org";

/// The unit of CPU times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// Measures failover, handover, throughput and catching up in a cluster of three nodes
#[derive(Args)]
pub struct ClusterFigures {
    /// The path of angarium
    program: PathBuf,
    /// How often the leader is killed, hands over, and is stopped
    #[arg(long, default_value_t = 11)]
    times: u32,
    /// How long each rate is measured
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// The messages that a follower misses
    #[arg(long, default_value_t = 100_000)]
    missed: u64,
}

/// How a leader loses its role.
#[derive(Clone, Copy, Debug)]
enum Change {
    Kill,
    Handover,
    Stop,
}

/// Measures, and prints a line for each figure.
///
/// # Errors
/// When the cluster does not work.
pub fn run(options: &ClusterFigures) -> Result<()> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let program = super::absolute(&options.program)?;
            let mut cluster =
                TestCluster::on_loopback(&program, &["one", "two", "three"], &["log.level=warn"])?;
            for node in &cluster.nodes {
                node.program.home.unset("cluster.election_timeout");
            }
            cluster.nodes[0]
                .program
                .run_with(&format!("account add {RECIPIENT}"), "secret\n")
                .await?;
            cluster.form().await?;
            for change in [Change::Kill, Change::Handover, Change::Stop] {
                change_leaders(&mut cluster, change, options.times).await?;
            }
            for through_follower in [false, true] {
                rate(&mut cluster, through_follower, options.seconds).await?;
            }
            catch_up(&mut cluster, options.missed).await
        })
}

async fn change_leaders(cluster: &mut TestCluster, change: Change, times: u32) -> Result<()> {
    let mut gaps = Vec::new();
    for _ in 0..times {
        // A node that has just started has no connections yet.
        pause(Duration::from_secs(1)).await;
        let leader = cluster.settle().await?;
        let follower = Addresses::clone(&cluster.nodes[(leader + 1) % 3]);
        let leader = &mut cluster.nodes[leader];
        let changing = async {
            match change {
                Change::Kill => leader.kill().await,
                Change::Handover => leader.run("cluster handover").await.map(drop),
                Change::Stop => leader.stop().await.map(drop),
            }
        };
        gaps.push(longest_gap(&follower, changing).await?);
        if leader.server.is_none() {
            leader.start().await?;
        }
    }
    gaps.sort_unstable();
    let (median, most) = (percentile(&gaps, 50)?, percentile(&gaps, 100)?);
    println!(
        "{change:?} of the leader, {times} times: no 250 for {median:.2?} (median), {most:.2?} (maximum)"
    );
    Ok(())
}

/// The longest time between two 250s for a client that sends without pauses, from before an event until after it.
async fn longest_gap(node: &Addresses, event: impl Future<Output = Result<()>>) -> Result<Duration> {
    let is_over = Cell::new(false);
    let happening = async {
        pause(Duration::from_millis(200)).await;
        event.await.map(|()| is_over.set(true))
    };
    let sending = async {
        let send = async || {
            node.smtp()
                .await?
                .deliver(RECIPIENT, "Subject: now\r\n\r\n")
                .await
        };
        let mut longest = Duration::ZERO;
        loop {
            let (start, is_last) = (Instant::now(), is_over.get());
            until(DEADLINE, async || Ok(send().await.ok()))
                .await?
                .context("no mail is accepted")?;
            longest = longest.max(start.elapsed());
            if is_last {
                return Ok(longest);
            }
        }
    };
    Ok(tokio::try_join!(happening, sending)?.1)
}

async fn rate(cluster: &mut TestCluster, through_follower: bool, seconds: u64) -> Result<()> {
    let leader = cluster.settle().await?;
    let (role, entry) = match through_follower {
        true => ("a follower", (leader + 1) % 3),
        false => ("the leader", leader),
    };
    let first_term = term(&cluster.nodes[leader]).await?;
    let before = cpu_time(&mut cluster.nodes[leader])?;
    let (messages, report) = send_for(&cluster.nodes[entry], seconds).await?;
    wait_for_deliveries(&cluster.nodes[leader]).await?;
    let cpu = (cpu_time(&mut cluster.nodes[leader])? - before) / u32::try_from(messages)?;
    println!(
        "SMTP to {role} ({LOAD}): {:.0}/s, p99 {} ms, CPU of the leader {cpu:.0?} per delivered message, errors {}, {} elections",
        report["per_second"].as_f64().context("no rate")?,
        report["message_ms"]["p99"],
        report["errors"],
        term(&cluster.nodes[leader]).await? - first_term,
    );
    Ok(())
}

async fn catch_up(cluster: &mut TestCluster, at_least: u64) -> Result<()> {
    let leader = cluster.settle().await?;
    let [leader, follower] = cluster.nodes.get_disjoint_mut([leader, (leader + 1) % 3])?;
    follower.kill().await?;
    let mut missed = 0;
    while missed < at_least {
        missed += send_for(leader, 1).await?.0;
    }
    wait_for_deliveries(leader).await?;
    let (first_term, start) = (term(leader).await?, Instant::now());
    follower.start().await?;
    // A node answers 250 when it has applied the message itself, and so everything before it.
    follower.deliver("alice", "Subject: back\r\n\r\n").await?;
    let (time, elections) = (start.elapsed(), term(leader).await? - first_term);
    println!("A follower that missed {missed} messages: 250 after {time:.2?}, {elections} elections");
    Ok(())
}

/// Runs the load generator of the program, which may be optimised when this one is not. Returns the accepted messages and its report.
async fn send_for(node: &TestMember, seconds: u64) -> Result<(u64, Value)> {
    let line = format!(
        "bench smtp {} --to {RECIPIENT} {LOAD} --for {seconds}s --json",
        node.of("mx")?
    );
    let output = testkit::run(node.program.bare(&line.split(' ').collect::<Vec<_>>()), "").await?;
    let report: Value = serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))?;
    let messages = report["messages"].as_u64().filter(|count| *count > 0);
    Ok((
        messages.with_context(|| format!("no mail is accepted: {report}"))?,
        report,
    ))
}

async fn term(node: &TestMember) -> Result<u64> {
    node.run("cluster status").await?["term"]
        .as_u64()
        .context("no term")
}

/// User and system time: fields 14 and 15 of `stat`, whose second field ends with a parenthesis. proc_pid_stat(5)
fn cpu_time(node: &mut TestMember) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", node.process()?.pid()?))?;
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    Ok(TICK
        * fields
            .skip(11)
            .take(2)
            .map(str::parse::<u32>)
            .sum::<Result<u32, _>>()?)
}
