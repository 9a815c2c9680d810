//! Traffic shaping: learns from a receiving site's replies how many concurrent connections the site accepts, and when to pause.
//! Does no I/O, and takes the time as an argument.

use std::time::Duration;

use message::time::Timestamp;
use store::record::{outbound::SiteLimit, reason::Reason};
use supervision::Backoff;

/// The connection limit for a receiving site about which nothing is known yet.
const INITIAL_CONNECTIONS: u32 = 2;
/// A receiving site's connection limit grows by one each time it has accepted this many messages.
const MESSAGES_PER_ADDED_CONNECTION: u32 = 20;
/// After this many consecutive failures, sending to a provider's mail servers is paused with exponential backoff.
const FAILURES_BEFORE_PAUSE: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10 * 60);
const LONGEST_PAUSE: Duration = Duration::from_secs(2 * 60 * 60);
const PAUSE_BACKOFF: Backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);

/// Spreads the retries after a receiving site's pause. A message that was deferred 100 seconds into the pause is due one second
/// after the pause ends, so the messages keep their order.
const RETRY_SPREAD_DIVISOR: u32 = 100;

/// The retry time for mail that a pause defers now. Mail that has waited longer goes first, so that a few messages that are always
/// refused cannot start every new pause before other mail has had its turn.
pub(super) fn retry_time_after_pause(pause: &SiteLimit, now: Timestamp) -> Timestamp {
    pause.until + now.since(pause.since) / RETRY_SPREAD_DIVISOR
}

/// The adaptive connection limit and the pause (backoff) for the mail servers of one provider. Also used for a pause of only some
/// mail to that provider, such as forwarded mail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shaping {
    /// The connection limit, the failure count and the pause. Only this field is saved in the store.
    pub(super) limit: SiteLimit,
    /// How many messages the receiving site has accepted since the connection limit last changed.
    messages: u32,
}

impl Shaping {
    /// Starts from the connection limit and pause that were saved for a provider, or from the initial connection limit if nothing
    /// was saved.
    pub(super) fn new(saved: Option<SiteLimit>) -> Self {
        let first = || SiteLimit {
            connections: INITIAL_CONNECTIONS,
            ..SiteLimit::default()
        };
        Self {
            limit: saved.unwrap_or_else(first),
            messages: 0,
        }
    }

    /// Records that the receiving site has accepted a message, which ends its pause. Returns whether the connection limit has
    /// grown. The limit grows only up to `most`.
    pub(super) fn record_success(&mut self, most: u32) -> bool {
        self.limit.failures = 0;
        self.limit.until = self.limit.since;
        self.messages += 1;
        let is_more = self.messages >= MESSAGES_PER_ADDED_CONNECTION && self.limit.connections < most;
        if is_more {
            self.limit.connections += 1;
            self.messages = 0;
        }
        is_more
    }

    /// Records that the receiving site throttles this server or does not answer: halves the connection limit, and may start a
    /// pause. Returns `false` and changes nothing if the connection began before the last recorded failure, because it then brings
    /// no new information.
    pub(super) fn record_failure(
        &mut self,
        begun: Timestamp,
        now: Timestamp,
        why: Reason,
        wants_long_pause: bool,
    ) -> bool {
        let limit = &mut self.limit;
        // A last failure that lies in the future was recorded while the clock was ahead, and does not hide new failures.
        if limit.failures > 0 && begun < limit.since && limit.since <= now {
            return false;
        }
        self.messages = 0;
        limit.connections = (limit.connections / 2).max(1);
        limit.failures = limit.failures.saturating_add(1);
        limit.since = now;

        let pause = if wants_long_pause {
            LONGEST_PAUSE
        } else {
            PAUSE_BACKOFF.wait_after(limit.failures.saturating_sub(FAILURES_BEFORE_PAUSE - 1))
        };
        limit.until = now + pause;
        limit.why = why;
        true
    }

    /// Ends the current pause if it began before an administrator's `queue retry`. Returns whether a pause was ended.
    pub(super) fn end_pause(&mut self, retried_at: Timestamp, now: Timestamp) -> bool {
        let is_concerned = self
            .active_pause(now)
            .is_some_and(|pause| pause.since <= retried_at);
        if is_concerned {
            self.limit.until = now;
        }
        is_concerned
    }

    /// Returns the record with the pause's end and reason, if sending to the provider is paused at the time `now`.
    pub(super) fn active_pause(&self, now: Timestamp) -> Option<&SiteLimit> {
        // A pause that begins in the future was saved while the clock was ahead, and does not count.
        Some(&self.limit).filter(|limit| limit.since <= now && now < limit.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replies::asks_for_long_pause;

    const MOST: u32 = 4;

    #[test]
    fn a_site_gets_what_it_takes() {
        let mut shaping = Shaping::new(None);
        let mut now = Timestamp::EPOCH + LONGEST_PAUSE;
        // Each step has a number of accepted messages or a failure with its reply, then the expected connection limit and pause in
        // minutes.
        let (taken, fails) = (Some, None::<u32>);
        let steps = [
            (taken(19), "", 2, 0),
            (taken(1), "", 3, 0),
            (taken(100), "", 4, 0),
            (fails, "421 4.7.0 slow down", 2, 0),
            (taken(1), "", 2, 0),
            (fails, "451 4.7.1 slow down", 1, 0),
            (fails, "timed out", 1, 0),
            (fails, "timed out", 1, 10),
            (fails, "timed out", 1, 20),
            (fails, "timed out", 1, 40),
            (fails, "timed out", 1, 80),
            (fails, "timed out", 1, 120),
            (fails, "timed out", 1, 120),
            (taken(20), "", 2, 0),
            (fails, "421 4.7.0 [TSS04] Messages temporarily deferred", 1, 120),
        ];
        for (taken, why, connections, minutes) in steps {
            let begun = now;
            now = now + Duration::from_secs(1);
            match taken {
                Some(count) => {
                    for _ in 0..count {
                        shaping.record_success(MOST);
                    }
                }
                None => {
                    let is_long = asks_for_long_pause(why);
                    assert!(shaping.record_failure(begun, now, why.into(), is_long), "{why}");
                    // The same failure on another connection that was already open changes nothing.
                    assert!(!shaping.record_failure(begun, now, why.into(), is_long));
                }
            }
            let until = shaping.active_pause(now).map_or(now, |pause| pause.until);
            let pause = (shaping.limit.connections, until.since(now).as_secs() / 60);
            assert_eq!(pause, (connections, minutes), "{taken:?} {why}");
            now = until;
        }
    }

    #[test]
    fn a_success_or_a_later_retry_ends_a_pause() {
        let second = Duration::from_secs(1);
        let refused_at = Timestamp::EPOCH + LONGEST_PAUSE;
        let now = refused_at + second;
        let mut paused = Shaping::new(None);
        paused.record_failure(refused_at, refused_at, "slow down".into(), true);

        let mut retried = paused.clone();
        assert!(!retried.end_pause(refused_at - second, now));
        assert!(retried.active_pause(now).is_some());
        assert!(retried.end_pause(now, now));
        assert_eq!((retried.active_pause(now), retried.limit.failures), (None, 1));

        assert!(
            retry_time_after_pause(&paused.limit, refused_at) < retry_time_after_pause(&paused.limit, now)
        );
        paused.record_success(MOST);
        assert_eq!((paused.active_pause(now), paused.limit.failures), (None, 0));
    }
}
