//! Traffic shaping: how many connections a site takes at once, learnt from its replies. Pure code: the time is an argument.

use std::time::Duration;

use message::time::Timestamp;
use store::record::{outbound::SiteLimit, reason::Reason};
use supervision::Backoff;

/// Connections to a site at first.
const INITIAL_CONNECTIONS: u32 = 2;
/// Messages that a site takes before it gets one connection more.
const MESSAGES_PER_INCREASE: u32 = 20;
/// With so many failures in a row, no more connections are made for a while.
const FAILURES_BEFORE_PAUSE: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10 * 60);
const LONGEST_PAUSE: Duration = Duration::from_secs(2 * 60 * 60);
const PAUSE_BACKOFF: Backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);

/// Mail that a pause holds back is due after it in the order in which it came, with the distances divided by this.
const TURN_DIVISOR: u32 = 100;

/// When mail is tried that a pause holds back now. Mail that has waited longer goes first, so that a few messages that are refused
/// each time cannot begin every new pause before the others have had their turn.
pub(super) fn retry_time_after_pause(pause: &SiteLimit, now: Timestamp) -> Timestamp {
    pause.until + now.since(pause.since) / TURN_DIVISOR
}

/// The limit of a site, or the pause of a part of its mail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shaping {
    /// What is saved.
    pub(super) limit: SiteLimit,
    /// Messages since the limit has changed.
    messages: u32,
}

impl Shaping {
    /// Begins with what was saved.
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

    /// The site has taken a message, which ends its pause. Returns whether it gets more connections, of which there are at most `most`.
    pub(super) fn note_success(&mut self, most: u32) -> bool {
        self.limit.failures = 0;
        self.limit.until = self.limit.since;
        self.messages += 1;
        let is_more = self.messages >= MESSAGES_PER_INCREASE && self.limit.connections < most;
        if is_more {
            self.limit.connections += 1;
            self.messages = 0;
        }
        is_more
    }

    /// The site is throttling this server, or does not answer. Returns whether that is new: connections that had begun before its last failure
    /// tell nothing more.
    pub(super) fn note_failure(
        &mut self,
        begun: Timestamp,
        now: Timestamp,
        why: Reason,
        wants_long_pause: bool,
    ) -> bool {
        let limit = &mut self.limit;
        // A failure in the future was noted while the clock was ahead.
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

    /// Ends a pause that began before an administrator's retry. Returns whether there was one.
    pub(super) fn end_pause(&mut self, retried_at: Timestamp, now: Timestamp) -> bool {
        let is_concerned = self.pause(now).is_some_and(|pause| pause.since <= retried_at);
        if is_concerned {
            self.limit.until = now;
        }
        is_concerned
    }

    /// Why no connection is made now.
    pub(super) fn pause(&self, now: Timestamp) -> Option<&SiteLimit> {
        // One that was saved while the clock was ahead does not count.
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
        // Messages that are taken, or a failure; the connections after that, and the pause in minutes.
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
                        shaping.note_success(MOST);
                    }
                }
                None => {
                    let is_long = asks_for_long_pause(why);
                    assert!(shaping.note_failure(begun, now, why.into(), is_long), "{why}");
                    // Other connections are told the same.
                    assert!(!shaping.note_failure(begun, now, why.into(), is_long));
                }
            }
            let until = shaping.pause(now).map_or(now, |pause| pause.until);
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
        paused.note_failure(refused_at, refused_at, "slow down".into(), true);

        let mut retried = paused.clone();
        assert!(!retried.end_pause(refused_at - second, now));
        assert!(retried.pause(now).is_some());
        assert!(retried.end_pause(now, now));
        assert_eq!((retried.pause(now), retried.limit.failures), (None, 1));

        assert!(
            retry_time_after_pause(&paused.limit, refused_at) < retry_time_after_pause(&paused.limit, now)
        );
        paused.note_success(MOST);
        assert_eq!((paused.pause(now), paused.limit.failures), (None, 0));
    }
}
