//! Limits the requests to a bucket that asks for fewer.
//!
//! Each refusal halves the number of requests at once, and answers raise it again slowly (AIMD). `Retry-After` holds back all
//! requests, because a provider counts them together.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

/// The limit is lifted when the bucket has refused nothing for this long.
const FORGET_AFTER: Duration = Duration::from_mins(1);

/// A longer `Retry-After` is shortened to this, so that one wrong answer cannot stop all reads for hours.
const MAX_PAUSE: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(crate) struct Throttle {
    state: Mutex<State>,
    /// This lock is held by the request that starts next. This lock is fair, so requests start in their order.
    next_in_line: tokio::sync::Mutex<()>,
    ended: Notify,
}

#[derive(Default)]
struct State {
    running: usize,
    limit: Option<Limit>,
    paused_until: Option<Instant>,
}

struct Limit {
    at_once: usize,
    lowered: Instant,
    /// The number of successful answers since `at_once` last changed.
    answers: usize,
}

/// The permission for one request.
pub(crate) struct Slot<'t> {
    throttle: &'t Throttle,
    begun: Instant,
}

impl Throttle {
    /// How many requests may run at once.
    pub(crate) fn limit(&self) -> usize {
        let mut state = self.state.lock();
        state
            .limit
            .take_if(|limit| limit.lowered.elapsed() > FORGET_AFTER);
        state.limit.as_ref().map_or(usize::MAX, |limit| limit.at_once)
    }

    /// Waits until a request may start. Cancel safe.
    pub(crate) async fn slot(&self) -> Slot<'_> {
        let _next = self.next_in_line.lock().await;
        loop {
            let paused_until = self.state.lock().paused_until;
            let running = self.state.lock().running;
            if let Some(end) = paused_until.filter(|end| *end > Instant::now()) {
                sleep_until(end).await;
            } else if running >= self.limit() {
                self.ended.notified().await;
            } else {
                break;
            }
        }

        self.state.lock().running += 1;
        Slot {
            throttle: self,
            begun: Instant::now(),
        }
    }
}

impl Slot<'_> {
    /// Notes that the bucket has served the request.
    pub(crate) fn served(&self) {
        if let Some(limit) = &mut self.throttle.state.lock().limit {
            limit.answers += 1;
            if limit.answers >= limit.at_once {
                limit.at_once += 1;
                limit.answers = 0;
            }
        }
    }

    /// Notes that the bucket has asked for fewer requests.
    pub(crate) fn refused(&self, retry_after: Option<Duration>) {
        telemetry::BUCKET_REQUESTS_THROTTLED.count(1);
        let now = Instant::now();
        let mut state = self.throttle.state.lock();
        if let Some(pause) = retry_after {
            state.paused_until = state.paused_until.max(Some(now + pause.min(MAX_PAUSE)));
        }

        // Requests that were sent together are refused together, and lower the limit once.
        if state
            .limit
            .as_ref()
            .is_none_or(|limit| limit.lowered < self.begun)
        {
            state.limit = Some(Limit {
                at_once: state.running.div_ceil(2),
                lowered: now,
                answers: 0,
            });
        }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.throttle.state.lock().running -= 1;
        self.throttle.ended.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, future::join_all};
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refusals_pause_and_halve_the_requests_until_the_bucket_recovers() {
        let throttle = Throttle::default();
        for slot in join_all((0..8).map(|_| throttle.slot())).await {
            slot.refused(Some(Duration::from_secs(3)));
        }
        advance(Duration::from_secs(2)).await;
        assert!(throttle.slot().now_or_never().is_none());

        let slots = join_all((0..4).map(|_| throttle.slot())).await;
        assert!(throttle.slot().now_or_never().is_none());
        slots.iter().for_each(Slot::served);
        assert_eq!(throttle.limit(), 5);

        advance(FORGET_AFTER).await;
        assert_eq!(throttle.limit(), usize::MAX);
    }
}
