//! No usual request walks the directory: each reads as much on a server with 20,000 accounts as on one with 2,000.

mod counting;
mod organisation;
mod requests;

use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::pause;

use self::{
    organisation::{Organisation, Reads},
    requests::{Request, USUAL},
};

const SMALL: usize = 2_000;
const LARGE: usize = 20_000;
const ATTEMPTS: u32 = 11;

/// Returns the reads of both servers, unless they are equal.
///
/// Background work, such as the sweeper's, is counted too, so an attempt may have to be repeated. That cannot hide a walk, which adds
/// to every attempt: each follows a change of the directory.
async fn difference(
    [small, large]: &mut [Organisation; 2],
    request: Request,
    attempts: u32,
) -> Result<Option<[Reads; 2]>> {
    let mut last = None;
    for attempt in 0..attempts {
        pause(Duration::from_millis(5 << attempt)).await;
        let counted = tokio::try_join!(small.reads_of(request), large.reads_of(request));
        let reads: [Reads; 2] = counted.with_context(|| format!("{request:?}"))?.into();
        if reads[0] == reads[1] {
            return Ok(None);
        }
        last = Some(reads);
    }
    Ok(last)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usual_requests_read_as_much_with_ten_times_the_accounts() -> Result<()> {
    let mut servers = [
        Box::pin(Organisation::start(SMALL)).await?,
        Box::pin(Organisation::start(LARGE)).await?,
    ];

    let mut failures = Vec::new();
    for &request in USUAL {
        match Box::pin(difference(&mut servers, request, ATTEMPTS)).await {
            Ok(None) => {}
            Ok(Some(reads)) => failures.push(format!("{request:?} walks: {reads:?}")),
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    // Both counters notice a request that has to look at everything.
    let of_store = Box::pin(difference(&mut servers, Request::Command("alias list"), 1)).await?;
    assert!(
        of_store.is_some_and(|[_, large]| large.store > SMALL),
        "{of_store:?}"
    );
    let nobody = r#"{"filter": {"operator": "NOT", "conditions": [{"email": "@"}]}}"#;
    let negation = Request::Jmap("Principal/query", nobody, r#""ids":[]"#);
    let of_snapshot = Box::pin(difference(&mut servers, negation, 1)).await?;
    assert!(
        of_snapshot.is_some_and(|[_, large]| large.snapshot >= LARGE),
        "{of_snapshot:?}"
    );

    let conditions = vec![r#"{"text": "nobody"}"#; 200].join(",");
    let costly = format!(
        r#"{{"filter": {{"operator": "NOT", "conditions": [{conditions}]}}, "calculateTotal": true}}"#
    );
    let refused = Request::Jmap("Principal/query", costly.leak(), "comparisons");
    Box::pin(servers[1].reads_of(refused)).await?;

    for server in servers {
        server.node.stop().await?;
    }
    Ok(())
}
