//! Waiting for something to become true.

use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::time::Instant;

/// The longest wait of a test: a busy machine may be slow, and only a failure takes so long.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// For this long the first checks follow one another at once, so that what takes microseconds can be measured.
const EAGER_TIME: Duration = Duration::from_millis(2);

/// The most checks in that time. A paused clock moves only when the test sleeps.
const EAGER_CHECKS: u32 = 64;

/// Later pauses are a tenth of the time waited, within these bounds: a test that waits must leave the CPU to others.
const MIN_INTERVAL: Duration = Duration::from_millis(1);
const MAX_INTERVAL: Duration = Duration::from_millis(50);

/// Between two attempts of [`retry`], each of which makes work for a server.
const RETRY: Duration = Duration::from_millis(50);

/// Repeats a check until it returns a value; `None` when the time is over.
pub async fn until<T>(
    limit: Duration,
    mut check: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<Option<T>> {
    let start = Instant::now();
    let mut checks = 0;
    loop {
        if let Some(found) = check().await? {
            return Ok(Some(found));
        }
        let waited = start.elapsed();
        if waited >= limit {
            return Ok(None);
        }

        checks += 1;
        if checks < EAGER_CHECKS && waited < EAGER_TIME {
            tokio::task::yield_now().await;
        } else {
            pause((waited / 10).clamp(MIN_INTERVAL, MAX_INTERVAL)).await;
        }
    }
}

/// Waits until a condition holds.
pub async fn eventually(
    what: &str,
    mut holds: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let found = until(DEADLINE, async || Ok(holds().await?.then_some(()))).await?;
    ensure!(found.is_some(), "not within {DEADLINE:?}: {what}");
    Ok(())
}

/// Repeats an attempt until it succeeds. When the time is over, the error is that of the last one.
pub async fn retry<T>(what: &str, mut attempt: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let end = Instant::now() + DEADLINE;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < end => pause(RETRY).await,
            last => return last.with_context(|| format!("not within {DEADLINE:?}: {what}")),
        }
    }
}

/// Lets time pass between two faults or two messages.
pub async fn pause(time: Duration) {
    tokio::time::sleep(time).await;
}
