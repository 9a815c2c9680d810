//! Decides when the streams of a link may write, so that a download fills the line, but no queue in front of it.
//!
//! Bytes that yamux has taken cannot be overtaken: not in its buffers, not in the socket, and not in the router, where TCP piles up
//! as much as fits. So large writes wait here, and take turns. Their bytes in flight are limited by the [`Window`], and spread over
//! the round trip. Small writes, such as commands and their replies, go first.
//!
//! Each side measures its direction on a stream of its own. It sends a probe of one byte behind the data, and the other side
//! answers with the time of arrival: microseconds by a clock of its choice, in eight bytes. An answer confirms the data before the
//! probe.

use std::{collections::VecDeque, convert::Infallible, io, time::Duration};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split},
    sync::{Notify, oneshot},
    time::{Instant, timeout_at},
};

use super::window::{Delays, Window};

/// The most bytes that a stream writes in one turn.
pub(super) const TURN_BYTES: usize = 16 << 10;

/// The largest write that goes ahead of the waiting streams.
const SMALL_WRITE: usize = 4 << 10;

/// The bytes by which small writes may exceed the window. Beyond this they wait too, or a download in small pieces would have no limit.
const SMALL_WRITE_RESERVE: u64 = 32 << 10;

/// A probe follows this many bytes. It is less than the smallest window, so a full window always has a probe under way.
const PROBE_DISTANCE: u64 = 8 << 10;

/// How often large writes pause for a round trip, so that a probe measures the empty line.
const PERIOD: Duration = Duration::from_secs(4);

/// The time between the probe of the empty line and the next turn. In one TLS record with data, the probe would be as slow as the data.
const HEAD_START: Duration = Duration::from_millis(5);

/// How far turns may catch up after a late timer.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// Paces one direction of a link. Waiting streams are released when it is dropped.
pub(super) struct Pacer {
    state: Mutex<State>,
    /// Tells [`Self::schedule`] that a probe or a turn may be due.
    changed: Notify,
}

struct State {
    window: Window,
    /// The bytes that all streams have written.
    written: u64,
    /// The part of `written` that a probe has followed.
    probed: u64,
    /// The part of `written` that has arrived.
    confirmed: u64,
    /// The probes without an answer, oldest first.
    probes: VecDeque<Probe>,
    /// The streams that wait for a turn, oldest first, with the size of their writes.
    waiting: VecDeque<(usize, oneshot::Sender<()>)>,
    next_turn: Instant,
    /// From this time, no turn is given until all probes are answered. The next probe then starts a period.
    period_end: Instant,
}

struct Probe {
    sent: Instant,
    /// The value of [`State::written`] when the probe was sent.
    written: u64,
    in_flight: u64,
    starts_period: bool,
}

impl Pacer {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let state = State {
            window: Window::new(),
            written: 0,
            probed: 0,
            confirmed: 0,
            probes: VecDeque::new(),
            waiting: VecDeque::new(),
            next_turn: now,
            period_end: now,
        };
        Self {
            state: Mutex::new(state),
            changed: Notify::new(),
        }
    }

    /// Asks for a turn to write `bytes`. Returns `None` if the stream may write at once, and otherwise what it must wait for.
    pub(super) fn ask_for_turn(&self, bytes: usize) -> Option<oneshot::Receiver<()>> {
        let mut state = self.state.lock();
        let now = Instant::now();
        if bytes <= SMALL_WRITE && state.has_reserve(now) {
            return None;
        }
        if state.waiting.is_empty() && state.take_turn(bytes, now) {
            return None;
        }

        let (grant, turn) = oneshot::channel();
        state.waiting.push_back((bytes, grant));
        self.changed.notify_one();
        Some(turn)
    }

    /// Counts bytes that yamux has taken.
    pub(super) fn count_written(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.written += bytes as u64;
        if state.written - state.probed >= PROBE_DISTANCE {
            self.changed.notify_one();
        }
    }

    /// Sends probes on `stream` and gives turns, until the stream fails.
    pub(super) async fn run(&self, stream: impl AsyncRead + AsyncWrite) -> io::Result<Infallible> {
        let (answers, probes) = split(stream);
        tokio::select! {
            biased;
            failed = self.read_answers(answers) => failed,
            failed = self.schedule(probes) => failed,
        }
    }

    async fn schedule(&self, mut probes: impl AsyncWrite + Unpin) -> io::Result<Infallible> {
        loop {
            let is_probe_due = self.state.lock().start_probe(Instant::now());
            if is_probe_due {
                probes.write_u8(0).await?;
            }

            let next_look = self.state.lock().give_turns(Instant::now());
            // Both the deadline and a change lead to the next look.
            let _ = timeout_at(next_look, self.changed.notified()).await;
        }
    }

    async fn read_answers(&self, mut answers: impl AsyncRead + Unpin) -> io::Result<Infallible> {
        let epoch = Instant::now();
        loop {
            let arrival = Duration::from_micros(answers.read_u64().await?);
            let now = Instant::now();

            let mut state = self.state.lock();
            let Some(probe) = state.probes.pop_front() else {
                return Err(io::Error::other(
                    "the other side has answered a probe that was not sent",
                ));
            };
            let delays = Delays {
                round_trip: now - probe.sent,
                one_way: arrival.as_secs_f64() - (probe.sent - epoch).as_secs_f64(),
            };

            state.confirmed = probe.written;
            if probe.starts_period {
                state.window.start_period(delays);
            } else {
                state.window.adjust(probe.in_flight, delays, now);
            }
            self.changed.notify_one();
        }
    }
}

impl State {
    fn in_flight(&self) -> u64 {
        self.written - self.confirmed
    }

    /// Whether a small write may go ahead.
    fn has_reserve(&self, now: Instant) -> bool {
        if now < self.period_end {
            self.in_flight() < self.window.bytes() + SMALL_WRITE_RESERVE
        } else {
            self.written - self.probed < SMALL_WRITE_RESERVE
        }
    }

    /// Whether only [`Self::next_turn`] can delay a turn.
    fn has_room(&self, now: Instant) -> bool {
        now < self.period_end && self.in_flight() < self.window.bytes()
    }

    /// Books a turn for `bytes`, if one is due.
    fn take_turn(&mut self, bytes: usize, now: Instant) -> bool {
        if !self.has_room(now) || now < self.next_turn {
            return false;
        }
        let lateness = TIMER_SLACK.min(now - self.next_turn);
        self.next_turn = now + self.window.time_for(bytes) - lateness;
        true
    }

    /// Releases the waiting streams whose turn has come. Returns the time at which to look again, unless something changes before.
    fn give_turns(&mut self, now: Instant) -> Instant {
        while let Some(&(bytes, _)) = self.waiting.front()
            && self.take_turn(bytes, now)
            && let Some((_, grant)) = self.waiting.pop_front()
        {
            // The stream may have ended while it waited.
            let _ = grant.send(());
        }

        if !self.waiting.is_empty() && self.has_room(now) {
            self.next_turn
        } else if now < self.period_end {
            self.period_end
        } else {
            // The answer to the last probe ends the pause.
            now + PERIOD
        }
    }

    /// Records a probe, if one is due. The caller then sends it.
    fn start_probe(&mut self, now: Instant) -> bool {
        let starts_period = now >= self.period_end;
        let is_due = if starts_period {
            self.probes.is_empty()
        } else {
            self.written - self.probed >= PROBE_DISTANCE
        };
        if !is_due {
            return false;
        }

        if starts_period {
            self.period_end = now + PERIOD;
            self.next_turn = now + HEAD_START;
        }
        self.probed = self.written;
        self.probes.push_back(Probe {
            sent: now,
            written: self.written,
            in_flight: self.in_flight(),
            starts_period,
        });
        true
    }
}

/// Answers the probes of the other side, until their stream fails.
pub(super) async fn answer_probes(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<Infallible> {
    let epoch = Instant::now();
    loop {
        stream.read_u8().await?;
        stream.write_u64(epoch.elapsed().as_micros() as u64).await?;
    }
}
