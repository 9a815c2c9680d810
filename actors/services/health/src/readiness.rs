//! Tests whether the store commits. Requests that arrive during a test wait in the mailbox and share its result; there are at
//! most `http.max_connections` of them.
//!
//! Supervised by `/http` (permanent). When it dies, waiting requests get 503.

use std::time::Duration;

use config::Config;
use runtime::node::Node;
use supervision::{Actor, ActorError, Context, Reply};
use tokio::time::Instant;

/// How long a result is valid. The store is tested at most this often.
const VALID_FOR: Duration = Duration::from_secs(1);

/// `Ok` if the store can commit, or else the reason why it cannot.
type TestResult = Result<(), String>;

pub(crate) enum Msg {
    Test(Reply<TestResult>),
}

pub(crate) struct Readiness;

pub(crate) struct State {
    node: Node,
    last: Option<(Instant, TestResult)>,
}

impl Actor for Readiness {
    const CLASS: &'static str = "readiness";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(_: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        Ok(State { node, last: None })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Test(reply): Msg, state: &mut State) -> Result<(), ActorError> {
        let limit = ctx.settings().of::<Config>().http.ready_timeout;
        reply.send(state.test(limit).await);
        Ok(())
    }
}

impl State {
    async fn test(&mut self, limit: Duration) -> TestResult {
        if let Some((at, result)) = &self.last
            && at.elapsed() < VALID_FOR
        {
            return result.clone();
        }
        let started = Instant::now();
        let result = self.node.test_commit(limit).await;
        telemetry::HTTP_READINESS_TIME.took(started.elapsed());
        telemetry::HTTP_READINESS_FAILED.count(result.is_err().into());
        self.last = Some((Instant::now(), result.clone()));
        result
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use supervision::{Address, Settings, alone};
    use tokio::task::JoinSet;

    use super::*;
    use fixture::Fixture;

    fn readiness(fixture: &Fixture) -> Address<Msg> {
        let mut config = Config::clone(&fixture.config);
        config.http.ready_timeout = Duration::from_secs(30);
        alone::<Readiness>(Settings::shared(Arc::new(config)), fixture.node.clone())
    }

    async fn test(readiness: &Address<Msg>) -> TestResult {
        let result = readiness.call(Duration::from_secs(60), Msg::Test);
        result.await.unwrap()
    }

    #[tokio::test]
    async fn simultaneous_requests_share_one_sync() {
        let fixture = Fixture::new().await;
        let readiness = readiness(&fixture);
        let before = fixture.store.statistics();
        let mut tests = JoinSet::new();
        for _ in 0..100 {
            let readiness = readiness.clone();
            tests.spawn(async move { test(&readiness).await });
        }
        while let Some(result) = tests.join_next().await {
            assert_eq!(result.unwrap(), Ok(()));
        }
        let after = fixture.store.statistics();
        assert!(after.syncs > before.syncs, "nothing was synced");
        assert!(after.commands - before.commands <= 3, "{before:?} {after:?}");
    }

    #[tokio::test]
    async fn a_closed_store_is_not_ready() {
        let fixture = Fixture::new().await;
        fixture.store.close().unwrap();
        let result = test(&readiness(&fixture)).await;
        assert!(result.unwrap_err().starts_with("the store does not commit: "));
    }
}
