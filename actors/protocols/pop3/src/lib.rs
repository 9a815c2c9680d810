//! POP3 sessions. A [`Pop3Session`] runs the state machine [`Pop3Server`] for one connection and handles its events:
//! `maildrop.rs` locks the INBOX and removes messages, `retrieve.rs` reads them.
//!
//! If a session crashes, the mailbox stays locked and the current command gets `-ERR [SYS/TEMP]`. In the middle of a reply the
//! connection is closed instead, so that no client takes a part of a message for the whole.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod maildrop;
mod retrieve;

use std::{collections::BTreeMap, sync::Arc};

use auth::LoginStep;
use config::{Config, Listener};
use connection::{
    ConnectionState, ExpectedInput, Input, Next, ProtocolInfo, Security, Session, SessionContext,
    SessionSettings, Turn,
    listener::refusal::RefusalReplies,
    sasl::{Logins, Sasl},
    trace::TracedProtocol,
};
use limits::Offence;
use mailbox::{FindMailbox, Lease};
use pop3::{Pop3Counters, Pop3Event, Pop3Login, Pop3Server, Pop3Settings};
use runtime::node::{NamedLock, Node};
use store::{key::mailbox::MailboxKey, record::directory::Protocol};
use supervision::{ActorError, Inspection};

use self::retrieve::Retrieval;

/// The settings of the sessions of a listener.
#[must_use]
pub fn settings(config: &Config, listener: &Listener, security: &Security) -> SessionSettings<Pop3Settings> {
    let pop3 = &config.pop3;
    SessionSettings::new(config, listener, |mechanisms| Pop3Settings {
        hostname: config.server.hostname.as_str().to_owned(),
        stls: security.is_starttls(),
        mechanisms,
        max_line: usize::try_from(pop3.max_line_size.as_bytes()).unwrap_or(usize::MAX),
        max_errors: pop3.max_errors,
        max_failed_logins: pop3.max_failed_logins,
        idle_timeout: pop3.idle_timeout,
        login_timeout: pop3.login_timeout,
        session_timeout: pop3.session_timeout,
    })
}

/// The state of a session after it has handled a command. A crashed session continues from this state.
#[derive(Clone, Debug)]
struct Checkpoint {
    server: Pop3Server,
    /// The mailbox that is open.
    opened: Option<MailboxKey>,
    /// Locks the mailbox as long as the connection exists.
    lease: Arc<Lease>,
    /// Locks the mailbox on the other nodes of a cluster.
    cluster_lock: Option<Arc<NamedLock>>,
}

impl connection::Checkpoint for Checkpoint {
    fn is_ready(&self, input: &[u8]) -> bool {
        self.server.is_ready(input)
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
pub struct Parts {
    /// Limits and mechanisms.
    pub settings: SessionSettings<Pop3Settings>,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The accounts, log-ins and rate limits.
    pub logins: Logins,
    /// Finds the actors of mailboxes.
    pub mailboxes: FindMailbox,
}

/// A POP3 session.
pub struct Pop3Session {
    parts: Arc<Parts>,
    connection: Arc<ConnectionState>,
    state: Checkpoint,
    sasl: Sasl,
    retrieval: Option<Retrieval>,
}

impl Session for Pop3Session {
    type Parts = Parts;

    const PROTOCOL: &'static ProtocolInfo = &ProtocolInfo {
        class: "pop3_session",
        traced: TracedProtocol::Pop3,
        session_lost: b"-ERR [SYS/TEMP] local error, closing connection\r\n",
        refusals: RefusalReplies {
            too_busy: b"-ERR [SYS/TEMP] too busy, try again later\r\n",
            banned: b"-ERR [SYS/TEMP] your address is refused at present\r\n",
            unavailable: b"-ERR [SYS/TEMP] service not available, try again later\r\n",
        },
        opened: &telemetry::POP3_CONNECTIONS_OPENED,
        open: &telemetry::POP3_CONNECTIONS_OPEN,
        keepalive: false,
        quick_ack: false,
    };

    fn start(parts: Arc<Parts>, connection: Arc<ConnectionState>) -> Self {
        let state = match connection.checkpoint::<Checkpoint>() {
            Some(checkpoint) => Checkpoint {
                server: checkpoint.server.recover(connection.is_interrupted()),
                ..checkpoint
            },
            None => {
                let settings = parts
                    .settings
                    .for_client(connection.peer.ip(), &parts.logins.directory);
                Checkpoint {
                    server: Pop3Server::new(settings, connection.security(), parts.node.clock.tick()),
                    opened: None,
                    cluster_lock: None,
                    lease: Arc::new(maildrop::lease(&connection)),
                }
            }
        };
        Self {
            sasl: Sasl::new(&parts.logins, &connection, Protocol::Pop3),
            parts,
            connection,
            state,
            retrieval: None,
        }
    }

    async fn turn(&mut self, _: &SessionContext, input: Input) -> Result<Turn, ActorError> {
        let now = self.parts.node.clock.tick();
        let before = self.state.server.counters();
        let mut consumed = 0;
        match input {
            Input::Continue if self.has_lost_login() => return Ok(Turn::hang_up(now)),
            Input::Bytes(_) | Input::Wake if self.has_lost_login() => {
                self.state.server.shut_down(self.reason_to_end())
            }
            Input::Start | Input::Drain | Input::Wake | Input::Gone => {}
            Input::Bytes(bytes) => consumed = self.state.server.receive(&bytes, now),
            Input::Continue => self.state.server.continue_reply(now),
            Input::Secured => self.state.server.tls_established(self.connection.security()),
            Input::Timeout => self.state.server.timeout(now),
        }
        while let Some(event) = self.state.server.poll() {
            self.answer(event).await?;
        }
        self.count_offences(before);
        if self.connection.is_draining() && !self.state.server.has_more() {
            self.state.server.shut_down(self.reason_to_end());
        }
        if self.state.server.has_ended() {
            self.release();
        }
        let server = &mut self.state.server;
        Ok(Turn {
            consumed,
            output: server.output(),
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
        })
    }

    fn checkpoint(&self) -> Box<dyn connection::Checkpoint> {
        Box::new(self.state.clone())
    }

    fn inspect(&self) -> Inspection {
        let opened = self.state.opened;
        let activity = match (&self.retrieval, opened) {
            (Some(_), _) => "sends a message",
            (None, Some(_)) => "waits for a command",
            (None, None) => "waits for a log-in",
        };
        self.sasl
            .inspect(opened.map(|it| it.account))
            .with(
                "mailbox",
                opened.map_or_else(String::new, |it| it.mailbox.to_string()),
            )
            .with("state", activity)
            .with("sending", self.retrieval.is_some())
    }
}

impl Pop3Session {
    /// Counts the errors of the client for its address. Wrong passwords are counted by [`Sasl`].
    fn count_offences(&self, before: Pop3Counters) {
        let after = self.state.server.counters();
        let unknown = after.unknown_commands - before.unknown_commands;
        let errors = after.errors - before.errors - unknown;
        let (limits, peer) = (&self.parts.logins.limits, self.connection.peer.ip());
        limits.offences(peer, Offence::UnknownCommand, unknown);
        limits.offences(peer, Offence::ErrorReply, errors);
    }

    /// What the client is told when the server ends its session.
    fn reason_to_end(&self) -> &'static str {
        // The directory may know of a deleted account before the mailbox's actor does.
        let directory = self.parts.logins.directory.snapshot();
        let is_deleted = self
            .state
            .opened
            .is_some_and(|opened| directory.tenant(opened.account).is_none());

        if is_deleted || self.state.lease.is_revoked() {
            "the mailbox is gone"
        } else if self.has_lost_login() {
            "your log-in has ended"
        } else {
            "shutting down"
        }
    }

    fn has_lost_login(&self) -> bool {
        self.state.opened.is_some() && self.parts.logins.has_ended(&self.connection)
    }

    async fn answer(&mut self, event: Pop3Event) -> Result<(), ActorError> {
        match event {
            Pop3Event::Login(request) => {
                let answer = match self.sasl.step(request).await {
                    LoginStep::Challenge(challenge) => Pop3Login::Challenge(challenge),
                    LoginStep::Denied(denial) => Pop3Login::Denied(denial),
                    LoginStep::Accepted(login) if !self.may_read_inbox(login.account) => {
                        self.state.server.refuse_mailbox();
                        return Ok(());
                    }
                    LoginStep::Accepted(login) => self.open(login.account).await,
                };
                let kept_ids = match answer {
                    Pop3Login::Opened(_) => self.kept_unique_ids().await?,
                    _ => BTreeMap::new(),
                };
                self.state.server.answer_login(answer);
                self.state.server.keep_unique_ids(kept_ids);
                if !self.may_delete() {
                    self.state.server.forbid_deletion();
                }
            }
            Pop3Event::Retrieve { uid, part } => {
                let part = self.retrieve(uid, part).await?;
                self.state.server.answer_message(part);
                // Drop the retrieval once the reply is complete. TOP can end before the message's last part.
                self.retrieval.take_if(|_| !self.state.server.has_more());
            }
            Pop3Event::Remove(removed) => {
                let is_removed = self.remove(&removed).await?;
                self.state.server.answer_quit(is_removed);
            }
        }
        Ok(())
    }
}
