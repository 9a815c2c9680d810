//! IMAP sessions. An [`ImapSession`] passes each input to an [`ImapServer`], on the thread pool. `backend.rs` connects that server to
//! the store, and `commits.rs` changes messages. The crate [`mailbox`] has the messages' content, the in-memory message lists that
//! sessions share, and the notifications of changes.
//!
//! If a session crashes, the current command gets `NO [SERVERBUG]`, except an APPEND, COPY or MOVE that was committed. A message
//! that is being sent continues at the same byte, and IDLE goes on.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod assistant_keyword;
mod backend;
mod commits;
mod empty_inbox;
mod errors;
mod metadata;
mod own_seen;

use std::{sync::Arc, task::Wake};

use config::{Config, Listener};
use connection::{
    ConnectionState, ExpectedInput, Input, Next, ProtocolInfo, Security, Session, SessionContext,
    SessionSettings, Turn, listener::refusal::RefusalReplies, sasl::Sasl, trace::TracedProtocol,
};
use directory::credentials::access::Access;
use imap::{AfterTurn, ImapInput, ImapOutput, ImapServer, ImapSettings};
use limits::Offence;
use message::Tick;
use parking_lot::Mutex;
use store::record::directory::Protocol;
use supervision::{ActorError, Inspection};

pub use self::backend::Parts;
use self::{
    backend::StoreBackend,
    commits::{CommandJournal, Commits},
};
pub use mailbox::{
    content::TenantMessages,
    views::{ViewCache, message_row},
    watchers::{SessionWatch, Watchers},
};

/// The settings of the sessions of a listener.
#[must_use]
pub fn settings(config: &Config, listener: &Listener, security: &Security) -> SessionSettings<ImapSettings> {
    let imap = &config.imap;
    SessionSettings::new(config, listener, |mechanisms| ImapSettings {
        hostname: config.server.hostname.as_str().to_owned(),
        starttls: security.is_starttls(),
        mechanisms,
        max_line: imap.max_line_size.as_bytes() as usize,
        max_message: imap.max_message_size.as_bytes(),
        max_errors: imap.max_errors,
        max_failed_logins: imap.max_failed_logins,
        login_timeout: imap.login_timeout,
        idle_timeout: imap.idle_timeout,
        keepalive: imap.keepalive,
    })
}

/// A copy of the IMAP session's state, taken after each handled input. A crashed session is restarted from this copy.
#[derive(Clone)]
struct Checkpoint {
    server: Arc<ImapServer>,
    journal: CommandJournal,
}

impl connection::Checkpoint for Checkpoint {
    fn is_ready(&self, input: &[u8]) -> bool {
        self.server.is_ready(input)
    }

    fn expects(&self) -> ExpectedInput {
        if self.server.is_authenticating() {
            ExpectedInput::Credentials
        } else if self.server.is_in_literal() {
            ExpectedInput::Data
        } else {
            ExpectedInput::Command
        }
    }
}

/// The actor state of one IMAP connection.
pub struct ImapSession {
    parts: Arc<Parts>,
    connection: Arc<ConnectionState>,
    state: Checkpoint,
    /// The session's access to the store. It is `None` while an input is being handled, because it is then moved to the thread
    /// pool.
    backend: Option<Box<StoreBackend>>,
}

impl Session for ImapSession {
    type Parts = Parts;

    const PROTOCOL: &'static ProtocolInfo = &ProtocolInfo {
        class: "imap_session",
        traced: TracedProtocol::Imap,
        session_lost: b"* BYE [SERVERBUG] internal error\r\n",
        refusals: RefusalReplies {
            too_busy: b"* BYE [UNAVAILABLE] too busy, try again later\r\n",
            banned: b"* BYE [UNAVAILABLE] your address is refused at present\r\n",
            unavailable: b"* BYE [UNAVAILABLE] service not available, try again later\r\n",
        },
        opened: &telemetry::IMAP_CONNECTIONS_OPENED,
        open: &telemetry::IMAP_CONNECTIONS_OPEN,
        keepalive: true,
        quick_ack: true,
    };

    fn start(parts: Arc<Parts>, connection: Arc<ConnectionState>) -> Self {
        let mut state = connection.checkpoint().unwrap_or_else(|| {
            let settings = parts
                .settings
                .for_client(connection.peer.ip(), &parts.logins.directory);
            Checkpoint {
                server: Arc::new(ImapServer::new(settings, parts.node.clock.tick())),
                journal: CommandJournal::default(),
            }
        });

        let has_crashed = connection.is_interrupted();
        if has_crashed {
            Arc::make_mut(&mut state.server).recover();
        }

        let mut backend = Box::new(StoreBackend {
            parts: Arc::clone(&parts),
            user: None,
            access: Access::nothing(),
            connection: Arc::clone(&connection),
            sasl: Sasl::new(&parts.logins, &connection, Protocol::Imap),
            waker: Arc::clone(&connection).into(),
            watch: parts.watchers.watch(Arc::clone(&connection).into()),
            subscription: None,
            own_view: Mutex::default(),
            own_seen: Default::default(),
            commits: Commits::new(parts.node.clone(), state.journal.clone(), has_crashed),
        });
        if let Some(account) = state.server.user() {
            backend.set_user(account);

            // The session was restarted after a crash. Wake it, so that it subscribes to its mailbox's changes again.
            connection.wake_by_ref();
        }

        Self {
            parts,
            connection,
            state,
            backend: Some(backend),
        }
    }

    async fn turn(&mut self, _: &SessionContext, input: Input) -> Result<Turn, ActorError> {
        let now = self.parts.node.clock.tick();

        // Hang up in the middle of a long reply if the login has become invalid, because one FETCH can send a whole mailbox. BYE
        // cannot be sent inside a message.
        if matches!(input, Input::Continue) && !self.state.server.is_searching() && self.has_lost_login() {
            return Ok(Turn::hang_up(now));
        }

        let is_command = matches!(input, Input::Bytes(_));
        let output = self.run_turn(input, now).await?;
        let parts = &self.parts;
        let connection = &self.connection;
        let server = &self.state.server;
        if is_command {
            telemetry::IMAP_COMMANDS_TIME.took(parts.node.clock.tick().since(now));
        }

        // Count malformed commands only before the login, so that one user's faulty client cannot get a whole office's IP address
        // banned.
        if output.is_malformed && server.user().is_none() {
            let limits = &parts.logins.limits;
            limits.offence(connection.peer.ip(), Offence::ErrorReply);
        }

        // A shutdown that began during an APPEND was postponed. Wake the session, so that it ends now.
        if output.then == AfterTurn::Read && connection.is_draining() && !server.is_appending() {
            connection.wake_by_ref();
        }

        Ok(Turn {
            consumed: output.consumed,
            output: output.octets,
            next: match output.then {
                AfterTurn::Read => Next::Read,
                AfterTurn::Continue => Next::Continue,
                AfterTurn::StartTls => Next::StartTls,
                AfterTurn::Compress => Next::Compress,
                AfterTurn::Close => Next::Close,
            },
            deadline: output.deadline,
        })
    }

    fn checkpoint(&self) -> Box<dyn connection::Checkpoint> {
        Box::new(self.state.clone())
    }

    fn inspect(&self) -> Inspection {
        let server = &self.state.server;
        let activity = match server.user() {
            None => "waits for a log-in",
            Some(_) if server.is_idle() => "waits in IDLE",
            Some(_) if server.is_searching() => "searches",
            Some(_) if server.is_appending() => "receives a message",
            Some(_) => "waits for a command",
        };
        let client = self
            .backend
            .as_ref()
            .map(|backend| backend.sasl.inspect(server.user()));
        client
            .unwrap_or_default()
            .with("mailbox", server.mailbox().map(|mailbox| mailbox.id.to_string()))
            .with("state", activity)
    }
}

impl ImapSession {
    /// Passes one input to the IMAP state machine, and returns its output. After the login this may block on store reads, so it
    /// runs on the thread pool.
    async fn run_turn(&mut self, input: Input, now: Tick) -> Result<ImapOutput, ActorError> {
        let mut server = ImapServer::clone(&self.state.server);
        let backend = self.backend.take();
        let mut backend = backend.ok_or_else(|| ActorError::because("two turns at once"))?;
        let security = self.connection.security();
        let end_reason = self.reason_to_end();

        let turn = Box::pin(async move {
            let input = match (&input, end_reason) {
                (_, Some(reason)) if !matches!(input, Input::Continue) || server.is_searching() => {
                    ImapInput::End(reason)
                }
                (Input::Continue, _) => ImapInput::Continue,
                (Input::Start, _) => ImapInput::Connected(security),
                (Input::Secured, _) => ImapInput::Secured(security),
                (Input::Bytes(octets), _) => ImapInput::Received(octets),
                (Input::Timeout, _) => ImapInput::Timeout,
                (Input::Wake | Input::Drain | Input::Gone, _) => ImapInput::Changed,
            };
            let output = server.turn(input, now, &mut *backend).await;
            (output, Arc::new(server), backend)
        });

        let (output, server, mut backend) = match self.state.server.user() {
            Some(account) => self.parts.node.drive_for(account, turn).await?,
            None => turn.await,
        };
        backend.end_turn();
        self.state.server = server;
        self.backend = Some(backend);
        Ok(output)
    }

    fn has_lost_login(&self) -> bool {
        self.state.server.user().is_some() && self.parts.logins.has_ended(&self.connection)
    }

    /// The reason for which the session must end now, if any. A shutdown waits while a message is being appended.
    fn reason_to_end(&self) -> Option<&'static str> {
        let server = &self.state.server;
        if self.has_lost_login() {
            return Some("your log-in has ended");
        }
        if self.connection.is_draining() && !server.is_appending() {
            return Some("[UNAVAILABLE] shutting down");
        }
        None
    }
}
