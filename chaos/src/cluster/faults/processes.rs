//! Processes and actors that are killed, frozen or restarted.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use rand::{RngExt as _, seq::SliceRandom as _};
use rustix::process::Signal;
use testkit::{TestMember, pause, retry};

use crate::cluster::testbed::Testbed;

/// The node is started again at once, or when the others have gone on without it.
pub(super) async fn kill(testbed: &mut Testbed, [target, others @ ..]: [usize; 3]) -> Result<()> {
    pause(Duration::from_millis(testbed.rng.random_range(0..300))).await;
    testbed.node(target).kill().await?;
    if testbed.rng.random_ratio(2, 3) {
        testbed.accept(&others).await?;
    }
    testbed.node(target).start().await
}

/// The target is left alone, and accepts nothing until one of the others is back.
pub(super) async fn kill_majority(testbed: &mut Testbed, [target, second, third]: [usize; 3]) -> Result<()> {
    testbed.node(second).kill().await?;
    testbed.node(third).kill().await?;
    let time = Duration::from_millis(testbed.rng.random_range(500..7000));
    testbed.refuses_during(target, pause(time)).await?;
    testbed.node(second).start().await?;
    testbed.accept(&[target, second]).await?;
    testbed.node(third).start().await
}

/// All die at once. Two come back, and must have everything that was accepted without the help of the target.
pub(super) async fn kill_all(testbed: &mut Testbed, [target, others @ ..]: [usize; 3]) -> Result<()> {
    try_join_all(testbed.cluster.nodes.iter_mut().map(TestMember::kill)).await?;
    for node in others {
        testbed.node(node).start().await?;
    }
    testbed.accept(&others).await?;
    testbed.node(target).start().await
}

/// Kills `/cluster` and each actor below it, in random order.
pub(super) async fn kill_actors(testbed: &mut Testbed, [target, ..]: [usize; 3]) -> Result<()> {
    let tree = testbed.node(target).run("tree /cluster").await?;
    let rows = tree.as_array().context("no tree")?.iter();
    let mut paths: Vec<_> = rows.filter_map(|row| row["path"].as_str()).collect();
    ensure!(paths.len() > 1, "no actors in {tree}");
    paths.shuffle(&mut testbed.rng);
    for path in paths {
        let (node, line) = (&testbed.cluster.nodes[target], format!("actor kill {path}"));
        retry(&line, async || node.run(&line).await).await?;
        testbed.accept(&[target]).await.context(line)?;
    }
    Ok(())
}

/// A leader that continues after SIGSTOP does not know yet that it was replaced.
pub(super) async fn freeze(testbed: &mut Testbed, [target, others @ ..]: [usize; 3]) -> Result<()> {
    testbed.suspend(&[target]).await?;
    testbed.accept(&others).await?;
    pause(testbed.duration()).await;
    testbed.node(target).process()?.signal(Signal::CONT)
}

/// Hands leadership over to another node, and then to the target.
pub(super) async fn handover(testbed: &mut Testbed, [target, second, _]: [usize; 3]) -> Result<()> {
    testbed.cluster.hand_over(second).await?;
    testbed.cluster.hand_over(target).await
}

/// Stops one node after the other, the target last, and starts it with the build under test.
pub(super) async fn rolling_restart(testbed: &mut Testbed, nodes: [usize; 3]) -> Result<()> {
    for index in nodes.into_iter().rev() {
        let node = &mut testbed.cluster.nodes[index];
        node.stop().await?;
        let is_upgrade = node.program.path != Path::new(&testbed.program);
        node.program.path = testbed.program.clone().into();
        node.start().await?;
        let running = fs::read_link(format!("/proc/{}/exe", node.process()?.pid()?))?;
        ensure!(running == node.program.path, "{} runs {running:?}", node.name);
        testbed.accept(&nodes).await?;
        if is_upgrade {
            // Each build must be able to follow the other.
            for leader in [index, nodes[0]] {
                testbed.cluster.hand_over(leader).await?;
                testbed.accept(&nodes).await?;
            }
        }
    }
    Ok(())
}
