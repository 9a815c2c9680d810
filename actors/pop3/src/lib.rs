//! Pop3Session: runs the POP3 server of one connection, and answers its questions.
//!
//! Owner:    /listeners/<name>/connections (dynamic, transient, beside its I/O task)
//! Accepts:  Msg::Turn
//! Calls:    the authenticator, the mailbox, the store, the pool of readers
//! Owns:     the session, and the message that is being sent
//! On death: the I/O task keeps the connection and the lock of the mailbox; the session is started again
//!           from the last turn. The command during which it crashed is answered -ERR [SYS/TEMP]. In the middle of a reply
//!           the connection is closed, so that no client takes a part of a message for the whole.
//! Limits:   config.pop3, config.listeners.<name>, EXPUNGE_AT_ONCE

mod lock;
mod login;
mod retrieve;

use std::{sync::Arc, time::Duration};

use connection::{
    self, Input, Next, Protocol, Request, Security, Turn,
    listener::refusal::RefusalReplies,
    sasl::{self, Channel, Logins, Sasl},
    trace::{ExpectedInput, TracedProtocol},
};
use limits::Offence;
use mailbox::{self, FindMailbox, Lease};
use message::time::Tick;
use pop3::{Pop3Counters, Pop3Event, Pop3Server, Pop3Settings};
use ractor_cluster_derive::RactorMessage;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Command, Expunge, Proposal},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    record::mailbox::Uid,
};
use supervision::{Actor, ActorError, Context, Drained, Inspection};
use tokio::time::Instant;

use self::retrieve::Retrieval;

/// The time for opening a mailbox.
const OPEN_LIMIT: Duration = Duration::from_secs(30);

/// Messages that one command of the store removes.
const EXPUNGE_AT_ONCE: usize = 500;

/// The reason for closing the session of an account that was suspended.
const LOGIN_ENDED: &str = "your log-in has ended";

/// The protocol of a listener.
pub struct Pop3;

impl Protocol for Pop3 {
    type Session = Pop3Session;
    type Msg = Msg;
    type Parts = Parts;
    type Checkpoint = Checkpoint;
    const TRACED: TracedProtocol = TracedProtocol::Pop3;
    const SESSION_LOST: &'static [u8] = b"-ERR [SYS/TEMP] local error, closing connection\r\n";
    const REFUSALS: RefusalReplies = RefusalReplies {
        too_busy: b"-ERR [SYS/TEMP] too busy, try again later\r\n",
        banned: b"-ERR [SYS/TEMP] your address is refused at present\r\n",
        closing: b"-ERR [SYS/TEMP] shutting down\r\n",
    };
    const OPENED: &'static telemetry::metric::Counter = &telemetry::POP3_CONNECTIONS_OPENED;
    const OPEN: &'static telemetry::metric::Gauge = &telemetry::POP3_CONNECTIONS_OPEN;
}

/// The settings for clients of a listener, or for its clients on this machine.
#[must_use]
pub fn settings(
    config: &config::Config,
    listener: &config::Listener,
    security: &Security,
    loopback: bool,
) -> Pop3Settings {
    let pop3 = &config.pop3;
    Pop3Settings {
        hostname: config.server.hostname.as_str().to_owned(),
        stls: matches!(security, Security::StartTls(_)),
        mechanisms: sasl::mechanisms(config, listener, loopback),
        max_line: usize::try_from(pop3.max_line_size.as_bytes()).unwrap_or(usize::MAX),
        max_errors: pop3.max_errors,
        max_failed_logins: pop3.max_failed_logins,
        idle_timeout: pop3.idle_timeout,
        login_timeout: pop3.login_timeout,
        session_timeout: pop3.session_timeout,
    }
}

/// The messages of a POP3 session.
#[derive(RactorMessage)]
pub enum Msg {
    /// The client has sent something, or something has happened to the connection.
    Turn(Request),
}

impl From<Request> for Msg {
    fn from(request: Request) -> Self {
        Self::Turn(request)
    }
}

/// The state of a session after a turn, from which it continues after a crash.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    server: Pop3Server,
    /// The mailbox that is open.
    opened: Option<MailboxKey>,
    /// Locks the mailbox as long as the connection exists.
    lease: Arc<Lease>,
}

impl connection::Checkpoint for Checkpoint {
    fn is_ready(&self, input: &[u8]) -> bool {
        self.server.is_ready(input)
    }

    fn is_between_commands(&self) -> bool {
        // Deleted messages are removed in one turn, that of QUIT.
        true
    }

    fn expects(&self) -> ExpectedInput {
        if self.server.is_authenticating() {
            ExpectedInput::Credentials
        } else {
            ExpectedInput::Command
        }
    }
}

/// What every POP3 session of a listener needs.
#[derive(Clone)]
pub struct Parts {
    /// Limits and mechanisms.
    pub settings: Arc<Pop3Settings>,
    /// The same for clients on this machine.
    pub loopback_settings: Arc<Pop3Settings>,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The accounts, log-ins and rate limits.
    pub logins: Logins,
    /// Finds the actors of mailboxes.
    pub mailboxes: FindMailbox,
}

/// What one POP3 session needs.
pub type Args = connection::Args<Pop3>;

/// A POP3 session.
pub struct Pop3Session;

/// The state of a POP3 session.
pub struct State {
    args: Args,
    session: Checkpoint,
    sasl: Sasl,
    retrieval: Option<Retrieval>,
}

impl Actor for Pop3Session {
    const CLASS: &'static str = "pop3_session";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(_: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let now = args.parts.node.clock.tick();
        let session = match args.shared.checkpoint() {
            None => greet(&args, now),
            Some(checkpoint) => Checkpoint {
                server: checkpoint.server.recover(args.shared.is_interrupted()),
                ..checkpoint
            },
        };
        Ok(State {
            sasl: login::sasl(&args),
            args,
            session,
            retrieval: None,
        })
    }

    async fn handle(_: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Turn(Request { input, reply }) => {
                if state.args.shared.begin_turn() {
                    let turn = state.turn(input).await?;
                    state.args.shared.finish_turn(turn);
                }
                reply.send(());
            }
        }
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        // The I/O task ends the session at the next command boundary, and with itself this actor.
        state.args.shared.drain();
        Ok(Drained::Later)
    }

    fn inspect(state: &State) -> Inspection {
        let opened = state.session.opened;
        sasl::inspect(&state.args.parts.logins, opened.map(|opened| opened.account))
            .with("peer", state.args.peer.to_string())
            .with("connection", state.args.connection.to_string())
            .with(
                "mailbox",
                opened.map_or_else(String::new, |opened| opened.mailbox.to_string()),
            )
            .with("state", activity(state))
            .with("sending", state.retrieval.is_some())
    }
}

/// For `inspect`.
fn activity(state: &State) -> &'static str {
    match (&state.retrieval, state.session.opened) {
        (Some(_), _) => "sends a message",
        (None, Some(_)) => "waits for a command",
        (None, None) => "waits for a log-in",
    }
}

fn greet(args: &Args, now: Tick) -> Checkpoint {
    let parts = &args.parts;
    let is_local = args.peer.ip().to_canonical().is_loopback();
    let settings = if is_local {
        &parts.loopback_settings
    } else {
        &parts.settings
    };
    Checkpoint {
        server: Pop3Server::new(
            Arc::clone(settings),
            sasl::security(args.shared.tls().as_deref()),
            now,
        ),
        opened: None,
        lease: Arc::new(lock::lease(&args.shared)),
    }
}

impl State {
    async fn turn(&mut self, input: Input) -> Result<Turn<Checkpoint>, ActorError> {
        let now = self.args.parts.node.clock.tick();
        let before = self.session.server.counters();
        let mut consumed = 0;
        match input {
            // With implicit TLS the handshake comes after the start of this actor.
            Input::Start if self.args.shared.tls().is_some() => self.session = greet(&self.args, now),
            Input::Start | Input::Drain | Input::Wake | Input::Gone => {}
            Input::Bytes(_) if self.has_lost_login() => self.session.server.shut_down(LOGIN_ENDED),
            Input::Bytes(bytes) => consumed = self.session.server.receive(&bytes, now),
            Input::Continue => self.session.server.continue_reply(now),
            Input::Secured(info) => self.session.server.tls_established(sasl::security(Some(&info))),
            Input::Timeout => self.session.server.timeout(now),
        }
        while let Some(event) = self.session.server.poll() {
            self.answer(event).await?;
        }
        self.count_offences(before);
        let has_lost_login = self.has_lost_login();
        let server = &mut self.session.server;
        if self.args.shared.is_draining() && !server.has_more() {
            server.shut_down(match (self.session.lease.is_revoked(), has_lost_login) {
                (true, _) => "the mailbox is gone",
                (false, true) => LOGIN_ENDED,
                (false, false) => "shutting down",
            });
        }
        if self.session.server.has_ended() {
            self.release();
        }
        let server = &mut self.session.server;
        Ok(Turn {
            consumed,
            output: vec![server.output()],
            next: if server.has_ended() {
                Next::Close
            } else if server.awaits_tls() {
                Next::StartTls
            } else if server.has_more() {
                Next::Continue
            } else {
                Next::Read
            },
            deadline: server.deadline(),
            checkpoint: self.session.clone(),
        })
    }

    /// Counts the errors of the client for its address. Wrong passwords are counted by [`Sasl`].
    fn count_offences(&self, before: Pop3Counters) {
        let after = self.session.server.counters();
        let unknown = after.unknown_commands - before.unknown_commands;
        let errors = after.errors - before.errors - unknown;
        for (offence, times) in [(Offence::UnknownCommand, unknown), (Offence::ErrorReply, errors)] {
            if times > 0 {
                self.args
                    .parts
                    .logins
                    .limits
                    .offences(self.args.peer.ip(), offence, times);
            }
        }
    }

    /// Whether the account of the client was suspended or removed.
    fn has_lost_login(&self) -> bool {
        let opened = self.session.opened.as_ref();
        opened.is_some_and(|opened| self.args.parts.logins.directory.is_suspended(opened.account))
    }

    async fn answer(&mut self, event: Pop3Event) -> Result<(), ActorError> {
        match event {
            Pop3Event::Login { name, password } => {
                let step = self.sasl.password(&name, password, "USER").await;
                self.answer_login(step).await;
            }
            Pop3Event::Authenticate { mechanism, initial } => {
                let offered = &self.args.parts.settings.mechanisms;
                let channel = Channel::of(self.args.shared.tls().as_deref(), offered);
                let step = self.sasl.begin(mechanism, initial.as_ref(), channel).await;
                self.answer_login(step).await;
            }
            Pop3Event::SaslResponse(response) => {
                let step = self.sasl.respond(&response).await;
                self.answer_login(step).await;
            }
            Pop3Event::Retrieve { uid, part } => {
                let part = self.retrieve(uid, part).await?;
                self.session.server.answer_message(part);
            }
            Pop3Event::Remove(removed) => {
                let is_removed = self.remove(&removed).await?;
                self.session.server.answer_quit(is_removed);
            }
        }
        Ok(())
    }

    /// Removes messages, in several commands if there are many. After a crash the client repeats QUIT and all are removed
    /// again, which has no effect on those that are gone.
    async fn remove(&mut self, removed: &[u32]) -> Result<bool, ActorError> {
        let Some(opened) = self.session.opened else {
            return Err(ActorError::because("messages are removed from no mailbox"));
        };
        // After a crash of the mailbox's actor another session may have locked it: then nothing is removed.
        if self.lock(opened).await.is_err() {
            return Ok(false);
        }
        for uids in removed.chunks(EXPUNGE_AT_ONCE) {
            if !self.expunge(opened, uids).await? {
                return Ok(false);
            }
            telemetry::POP3_MESSAGES_REMOVED.count(uids.len() as u64);
        }
        Ok(true)
    }

    async fn expunge(&self, mailbox: MailboxKey, uids: &[u32]) -> Result<bool, ActorError> {
        let node = &self.args.parts.node;
        let uids = uids.iter().copied().map(Uid::new).collect();
        let expunge = Command::Expunge(Expunge {
            mailbox,
            uids,
            only_deleted: false,
        });
        let proposal = Proposal::new(node.ids.id(), node.clock.timestamp(), expunge);
        let read = node.read(move |store| {
            store.read_ahead(&proposal);
            proposal
        });
        match node.store.propose(read.await?).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Rejected(Rejected::Broken(why))) => Err(ActorError::because(why)),
            Err(why) => {
                tracing::warn!(target: "angarium::pop3", connection = %self.args.connection, %why, "nothing was removed");
                Ok(false)
            }
        }
    }
}
