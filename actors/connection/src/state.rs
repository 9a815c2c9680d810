//! ConnectionState: what the session actor and the I/O task of a connection share.
//!
//! The session stores the result of each turn here as a whole. The I/O task takes from it what to do, and a restarted
//! session begins with its checkpoint. So wherever the session crashes, both agree on whether a turn has happened.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::sync::Notify;

use crate::{Checkpoint, Handshake, Turn, trace::ExpectedInput};

/// What the session actor and the I/O task of a connection share.
pub struct ConnectionState<C> {
    peer: SocketAddr,
    turns: Mutex<Turns<C>>,
    /// Whether a turn has begun and not finished. If it is set when a session starts, the session before has crashed on
    /// the command at the beginning of the unread input.
    is_in_turn: AtomicBool,
    is_draining: AtomicBool,
    drain: Notify,
    wake: Notify,
}

struct Turns<C> {
    checkpoint: Option<C>,
    /// The last turn, until the I/O task has taken it.
    finished: Option<Turn<()>>,
    tls: Option<Arc<Handshake>>,
}

impl<C: Checkpoint> ConnectionState<C> {
    /// The state of a new connection.
    #[must_use]
    pub fn new(peer: SocketAddr) -> Self {
        Self {
            peer,
            turns: Mutex::new(Turns {
                checkpoint: None,
                finished: None,
                tls: None,
            }),
            is_in_turn: AtomicBool::new(false),
            is_draining: AtomicBool::new(false),
            drain: Notify::new(),
            wake: Notify::new(),
        }
    }

    /// The session after its last turn; `None` before the first.
    #[must_use]
    pub fn checkpoint(&self) -> Option<C> {
        self.turns().checkpoint.clone()
    }

    /// The TLS handshake, if the connection uses TLS.
    #[must_use]
    pub fn tls(&self) -> Option<Arc<Handshake>> {
        self.turns().tls.clone()
    }

    /// The session begins a turn. Returns `false` if the I/O task has not taken the last one yet: that turn is the
    /// answer to this request, too, because it may have consumed the same input.
    pub fn begin_turn(&self) -> bool {
        let may_begin = self.turns().finished.is_none();
        if may_begin {
            self.is_in_turn.store(true, Ordering::Release);
        }
        may_begin
    }

    /// The session has finished a turn.
    pub fn finish_turn(&self, turn: Turn<C>) {
        let mut turns = self.turns();
        turns.checkpoint = Some(turn.checkpoint);
        turns.finished = Some(Turn {
            consumed: turn.consumed,
            output: turn.output,
            next: turn.next,
            deadline: turn.deadline,
            checkpoint: (),
        });
        self.is_in_turn.store(false, Ordering::Release);
    }

    /// Whether a turn has begun and not finished.
    #[must_use]
    pub fn is_interrupted(&self) -> bool {
        self.is_in_turn.load(Ordering::Acquire)
    }

    /// Ends the connection when no command is in progress.
    pub fn drain(&self) {
        self.is_draining.store(true, Ordering::Release);
        self.drain.notify_one();
    }

    /// Whether the connection is to end.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Acquire)
    }

    /// Gives the session [`Input::Wake`](crate::Input::Wake) as soon as the I/O task waits for the client. Calls until then
    /// count as one.
    pub fn wake(&self) {
        self.wake.notify_one();
    }

    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    pub(crate) async fn drain_requested(&self) {
        self.drain.notified().await;
    }

    pub(crate) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Takes the last turn, once.
    pub(crate) fn take_turn(&self) -> Option<Turn<()>> {
        self.turns().finished.take()
    }

    pub(crate) fn set_tls(&self, tls: Arc<Handshake>) {
        self.turns().tls = Some(tls);
    }

    pub(crate) fn is_ready(&self, input: &[u8]) -> bool {
        let turns = self.turns();
        !input.is_empty() && turns.checkpoint.as_ref().is_some_and(|it| it.is_ready(input))
    }

    pub(crate) fn is_between_commands(&self) -> bool {
        let turns = self.turns();
        turns.checkpoint.as_ref().is_none_or(C::is_between_commands)
    }

    pub(crate) fn expects(&self) -> ExpectedInput {
        let turns = self.turns();
        turns
            .checkpoint
            .as_ref()
            .map_or(ExpectedInput::Command, C::expects)
    }

    fn turns(&self) -> MutexGuard<'_, Turns<C>> {
        self.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use message::time::Tick;

    use super::*;
    use crate::Next;

    #[derive(Clone)]
    struct Lines(usize);

    impl Checkpoint for Lines {
        fn is_ready(&self, input: &[u8]) -> bool {
            input.contains(&b'\n')
        }

        fn is_between_commands(&self) -> bool {
            true
        }

        fn expects(&self) -> ExpectedInput {
            ExpectedInput::Command
        }
    }

    fn turn(lines: usize) -> Turn<Lines> {
        Turn {
            consumed: lines,
            output: Vec::new(),
            next: Next::Read,
            deadline: Tick::MAX,
            checkpoint: Lines(lines),
        }
    }

    #[test]
    fn after_a_crash_both_sides_agree_on_the_last_turn() {
        let state = ConnectionState::<Lines>::new(SocketAddr::from(([127, 0, 0, 1], 1)));
        let after_restart = || (state.checkpoint().map(|lines| lines.0), state.is_interrupted());
        assert!(state.begin_turn());
        state.finish_turn(turn(1));
        assert!(state.take_turn().is_some());
        // A crash during a turn: it has not happened.
        assert!(state.begin_turn());
        assert_eq!(after_restart(), (Some(1), true));
        assert!(state.take_turn().is_none());
        // A crash after a turn, before the I/O task has taken it: it has happened.
        assert!(state.begin_turn());
        state.finish_turn(turn(2));
        assert_eq!(after_restart(), (Some(2), false));
        assert!(!state.begin_turn(), "the input would be handled twice");
        assert_eq!(state.take_turn().map(|turn| turn.consumed), Some(2));
        assert!(state.begin_turn());
    }
}
