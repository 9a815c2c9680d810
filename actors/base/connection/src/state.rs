//! What the session actor and the I/O task of a connection share.
//!
//! The session stores the result of each turn here as a whole. The I/O task takes its next step from the result, and a restarted
//! session begins with the result's checkpoint. So wherever the session crashes, both agree on whether a turn has happened.

use std::{
    any::Any,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    task::Wake,
};

use auth::sasl::lines::ClientSecurity;
use directory::credentials::{
    CredentialRef,
    access::Access,
    connections::{HeldCredential, Holder},
};
use limits::AccountPermit;
use message::{Timestamp, id::ConnectionId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::{Checkpoint, ExpectedInput, Handshake, Turn};

/// What the session actor and the I/O task of a connection share.
pub struct ConnectionState {
    /// The id of the connection.
    pub id: ConnectionId,
    /// The address of the client.
    pub peer: SocketAddr,
    tls: OnceLock<Box<Handshake>>,
    /// The end of the validity of the client's certificate, if it has one.
    pub(crate) certificate_expires: OnceLock<Timestamp>,
    turns: Mutex<Turns>,
    /// Counts the connection against its account's limit. It is kept here because a login outlasts a crash of the session.
    login: Mutex<Option<AccountPermit>>,
    credential: Mutex<Option<HeldCredential>>,
    is_draining: AtomicBool,
    /// How often the connection has been told to close because its cluster node is cut off. The second time, it hangs up at once.
    close_calls: AtomicU32,
    drain: Notify,
    wake: Notify,
}

#[derive(Default)]
struct Turns {
    checkpoint: Option<Box<dyn Checkpoint>>,
    /// The session's response to the last input, until the I/O task has taken that response.
    finished: Option<Turn>,
    /// Whether the session has begun to handle an input (a turn), and has not finished.
    is_in_turn: bool,
}

impl ConnectionState {
    /// The state of a new connection.
    #[must_use]
    pub fn new(id: ConnectionId, peer: SocketAddr) -> Self {
        Self {
            peer,
            id,
            tls: OnceLock::new(),
            certificate_expires: OnceLock::new(),
            turns: Mutex::default(),
            login: Mutex::default(),
            credential: Mutex::default(),
            is_draining: AtomicBool::new(false),
            close_calls: AtomicU32::new(0),
            drain: Notify::new(),
            wake: Notify::new(),
        }
    }

    /// The copy of its protocol state that the session has made after its last input; `None` before the first input.
    #[must_use]
    pub fn checkpoint<C: Checkpoint + Clone>(&self) -> Option<C> {
        let turns = self.turns();
        let checkpoint: &dyn Any = turns.checkpoint.as_deref()?;
        checkpoint.downcast_ref().cloned()
    }

    pub(crate) fn has_checkpoint(&self) -> bool {
        self.turns().checkpoint.is_some()
    }

    /// The TLS handshake, if the connection uses TLS.
    #[must_use]
    pub fn tls(&self) -> Option<&Handshake> {
        self.tls.get().map(Box::as_ref)
    }

    /// Whether the connection has TLS and a client certificate.
    #[must_use]
    pub fn security(&self) -> ClientSecurity {
        match self.tls() {
            None => ClientSecurity::Clear,
            Some(tls) if tls.client.is_none() => ClientSecurity::Encrypted,
            Some(_) => ClientSecurity::Certified,
        }
    }

    /// Records that the session begins to handle an input (a turn). Returns `false` if the I/O task has not taken the previous [`Turn`]
    /// yet. That turn then answers this request, too, because it may have consumed the same input.
    pub(crate) fn begin_turn(&self) -> bool {
        let mut turns = self.turns();
        turns.is_in_turn = turns.finished.is_none();
        turns.is_in_turn
    }

    pub(crate) fn finish_turn(&self, turn: Turn, checkpoint: Box<dyn Checkpoint>) {
        *self.turns() = Turns {
            checkpoint: Some(checkpoint),
            finished: Some(turn),
            is_in_turn: false,
        };
    }

    /// Whether the previous session actor crashed while it handled an input. A restarted session then gets that input again.
    #[must_use]
    pub fn is_interrupted(&self) -> bool {
        self.turns().is_in_turn
    }

    /// Ends the connection when no command is in progress.
    pub fn drain(&self) {
        self.is_draining.store(true, Ordering::Release);
        self.drain.notify_one();
    }

    /// Whether the connection has been asked to close once no command is in progress.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Acquire)
    }

    /// Whether the connection must close at once, even in the middle of a command.
    pub(crate) fn must_hang_up(&self) -> bool {
        self.close_calls.load(Ordering::Acquire) > 1
    }

    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    pub(crate) async fn drain_requested(&self) {
        self.drain.notified().await;
    }

    /// Takes the session's response to the last input; `None` if the response has been taken already.
    pub(crate) fn take_turn(&self) -> Option<Turn> {
        self.turns().finished.take()
    }

    /// Sets the permit that counts this connection against the limit of an account. `None` releases the permit.
    pub(crate) fn set_login(&self, permit: Option<AccountPermit>) {
        *self.login.lock() = permit;
    }

    /// The credential with which the client has logged in.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialRef> {
        self.held_credential()
            .as_ref()
            .map(|held| held.credential().clone())
    }

    /// What the credential of the login may do within its account. Before a login, nothing is allowed.
    #[must_use]
    pub fn access(&self) -> Access {
        let held = self.held_credential();
        held.as_ref()
            .map_or_else(Access::nothing, |held| held.access().clone())
    }

    pub(crate) fn held_credential(&self) -> MutexGuard<'_, Option<HeldCredential>> {
        self.credential.lock()
    }

    pub(crate) fn set_tls(&self, tls: Handshake) {
        self.tls.get_or_init(|| Box::new(tls));
    }

    pub(crate) fn is_ready(&self, input: &[u8]) -> bool {
        let turns = self.turns();
        !input.is_empty() && turns.checkpoint.as_ref().is_some_and(|it| it.is_ready(input))
    }

    pub(crate) fn is_in_message(&self) -> bool {
        let turns = self.turns();
        turns.checkpoint.as_deref().is_some_and(Checkpoint::is_in_message)
    }

    pub(crate) fn expects(&self) -> ExpectedInput {
        let turns = self.turns();
        let checkpoint = turns.checkpoint.as_deref();
        checkpoint.map_or(ExpectedInput::Command, Checkpoint::expects)
    }

    fn turns(&self) -> MutexGuard<'_, Turns> {
        self.turns.lock()
    }
}

/// Gives the session [`Input::Wake`](crate::Input::Wake) as soon as the I/O task waits for the client. Several wake-ups before that
/// are merged into one.
impl Wake for ConnectionState {
    fn wake(self: Arc<Self>) {
        self.wake.notify_one();
    }
}

impl Holder for ConnectionState {
    fn recheck(&self) {
        self.wake.notify_one();
    }

    /// The first call closes the connection between two commands. A client can drag a command out, so the second call hangs up at
    /// once.
    fn close(&self) {
        self.close_calls.fetch_add(1, Ordering::AcqRel);
        self.drain();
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

        fn expects(&self) -> ExpectedInput {
            ExpectedInput::Command
        }
    }

    fn turn(lines: usize) -> Turn {
        Turn {
            consumed: lines,
            output: Vec::new(),
            next: Next::Read,
            deadline: Tick::MAX,
        }
    }

    #[test]
    fn after_a_crash_both_sides_agree_on_the_last_turn() {
        let state = ConnectionState::new(ConnectionId::from_bytes([1; 16]), ([127, 0, 0, 1], 1).into());
        let after_restart = || (state.checkpoint().map(|Lines(it)| it), state.is_interrupted());
        assert!(state.begin_turn());
        state.finish_turn(turn(1), Box::new(Lines(1)));
        assert!(state.take_turn().is_some());
        // A crash during a turn: it has not happened.
        assert!(state.begin_turn());
        assert_eq!(after_restart(), (Some(1), true));
        assert!(state.take_turn().is_none());
        // A crash after a turn, before the I/O task has taken it: it has happened.
        assert!(state.begin_turn());
        state.finish_turn(turn(2), Box::new(Lines(2)));
        assert_eq!(after_restart(), (Some(2), false));
        assert!(!state.begin_turn(), "the input would be handled twice");
        assert_eq!(state.take_turn().map(|turn| turn.consumed), Some(2));
        assert!(state.begin_turn());
    }
}
