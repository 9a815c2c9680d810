//! Checks that `bucket.url` points to the bucket that holds this store's objects. Nothing is written to the bucket.
//!
//! Only the store knows whether it has objects. Opening the store could convert its format, so a running server is asked instead.

use std::time::Duration;

use anyhow::{bail, ensure};
use config::Config;
use serde::Deserialize;
use tokio::time::timeout;

use super::Checked;
use crate::cli::{commands::ask_running_server, runtime};

/// How long the check waits for the server, and for the bucket.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The fields of `bucket status` that the check needs.
#[derive(Deserialize)]
struct BucketInUse {
    url: Option<String>,
    problem: Option<String>,
    objects: u64,
}

/// Fails if the server would not find the mail that it has moved to a bucket.
pub(super) fn check(config: &Config) -> anyhow::Result<Checked> {
    let answer = ask_running_server(&config.server.data, "bucket status", TIME_LIMIT);
    let in_use: Option<BucketInUse> = answer.and_then(|answer| serde_json::from_value(answer).ok());
    let objects = in_use.as_ref().map_or(0, |in_use| in_use.objects);

    let Some(url) = config.bucket.url.as_ref().map(ToString::to_string) else {
        ensure!(
            objects == 0,
            "bucket.url is not set, but the store has {objects} objects in a bucket"
        );
        return Ok(Checked::Yes);
    };
    let not_checked = |why: &str| Ok(Checked::No(format!("bucket.url is not checked: {why}")));

    let request = async { timeout(TIME_LIMIT, object_storage::is_prefix_used(config)).await };
    let is_used = match runtime()?.block_on(request) {
        Ok(Ok(is_used)) => is_used,
        Ok(Err(error)) => return not_checked(&error.to_string()),
        Err(_) => return not_checked("the bucket does not answer"),
    };
    if !is_used && objects > 0 {
        bail!(
            "bucket.url: the store has {objects} objects, but nothing of Angarium is at {url}; correct the bucket or the prefix"
        );
    }
    if !is_used {
        return not_checked(&format!(
            "nothing of Angarium is at {url}, which is right only if the store has no mail in a bucket yet"
        ));
    }

    match in_use.filter(|in_use| in_use.url.as_ref() == Some(&url)) {
        Some(BucketInUse { problem: None, .. }) => Ok(Checked::Yes),
        Some(BucketInUse {
            problem: Some(problem),
            ..
        }) => not_checked(&format!("the running server reports: {problem}")),
        None => not_checked(&format!(
            "a store has used {url}, but only a server that runs with this URL can tell whether it was this store"
        )),
    }
}
