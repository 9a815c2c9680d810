//! Sessions of SMTP, submission and LMTP. An [`SmtpSession`] runs the state machine [`SmtpServer`] for one connection and
//! handles its events.
//!
//! To follow a message, read `recipient.rs` (RCPT), `body.rs` (DATA) and `accept.rs` (the 250). They call the checks in
//! `login.rs`, `masks.rs`, `new_recipients.rs`, `offences.rs`, `quota.rs`, `relay.rs`, `screening.rs` and `scan.rs`.
//! [`direct`] runs a session without a connection.
//!
//! If a session crashes, the current command gets 451, and a SASL exchange 454. The rest of a message is discarded; the reply to
//! it is 250 if it had been accepted before the crash, and 451 if not.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod accept;
mod body;
pub mod composed;
pub mod direct;
mod list;
mod loading;
mod log;
mod login;
mod masks;
mod new_recipients;
mod offences;
mod provider;
mod quota;
mod recipient;
mod relay;
mod restriction;
mod scan;
mod screening;
mod settings;
mod text;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use auth::Login;
use config::{Network, RelayConfig};
use connection::{
    ConnectionState, ExpectedInput, Input, Next, ProtocolInfo, Session, SessionContext, SessionSettings,
    Turn,
    sasl::{Logins, Sasl},
    trace::TracedProtocol,
};
use directory::{DirectorySnapshot, Routes};
use message::{DomainName, HeaderLimits, MessageId, TenantId, Tick};
use refusals::Refusals;
use runtime::node::Node;
use sender_checks::{ClientChecks, Screener};
use smtp::{FutureRelease, Mail, Mode, SmtpEvent, SmtpReply, SmtpServer, SmtpSettings, reply::table};
use store::{command::DEFAULT_TENANT, record::directory::Protocol, space::Space};
use supervision::{ActorError, Inspection, Settings};
use tokio::time::Instant;

pub use self::{log::RefusedMail, settings::settings, text::header_limits};

/// The state of a session after a turn, from which it continues after a crash.
#[derive(Clone, Debug)]
struct Checkpoint {
    server: SmtpServer<Routes>,
    /// The address of the client, or the one that a trusted proxy has given with XCLIENT.
    peer: SocketAddr,
    /// Recipients of the transaction after the expansion of aliases.
    addressees: usize,
    /// Whether the only recipient is one of our SRS return paths although the sender is not `<>`. DATA is then refused.
    is_sender_probe: bool,
    /// The tenant to which the message of the transaction will belong: that of its sender, who has logged in, or of its first
    /// recipient.
    tenant: Option<TenantId>,
    /// Octets that the tenant of the last recipient with a quota had left.
    quota_left: Option<u64>,
    /// Reputation and SPF in this transaction.
    checks: Option<Arc<ClientChecks>>,
    /// The connected account through which the message of the transaction is sent.
    provider: Option<Arc<provider::ProviderSender>>,
}

impl connection::Checkpoint for Checkpoint {
    fn is_ready(&self, input: &[u8]) -> bool {
        self.server.is_ready(input)
    }

    fn is_in_message(&self) -> bool {
        !self.server.is_between_commands()
    }

    fn expects(&self) -> ExpectedInput {
        if self.server.is_authenticating() {
            ExpectedInput::Credentials
        } else if self.server.expects_command() {
            ExpectedInput::Command
        } else {
            ExpectedInput::Data
        }
    }
}

/// What every SMTP session of a listener needs.
#[derive(Clone)]
pub struct Parts {
    /// Limits and extensions.
    pub settings: SessionSettings<SmtpSettings>,
    /// The trusted proxies, which may use XCLIENT.
    pub proxies: Vec<Network>,
    /// How long submitted messages can be held; 0 if they cannot.
    pub max_hold: Duration,
    /// The limits of header sections.
    pub header: HeaderLimits,
    /// The name of this server. `postmaster` without a domain belongs to it.
    pub home: DomainName,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The accounts, log-ins and rate limits.
    pub logins: Logins,
    /// The checks of mail from other servers, on listeners that take it.
    pub screener: Option<Arc<Screener>>,
    /// The account of a user of this machine, who is known without AUTH.
    pub local_user: Option<Login>,
    /// `smtp.strict`, for the addresses of such a user.
    pub is_strict: bool,
    /// The networks that send without a login.
    pub relays: BTreeMap<String, RelayConfig>,
    /// Where refusals are remembered. A dry run has none, and logs none.
    pub refusals: Option<Refusals>,
    /// Other programs that check each message.
    pub scanners: Option<scanners::ScannerChain>,
}

impl Parts {
    /// The settings for a client.
    fn settings(&self, peer: IpAddr) -> Arc<SmtpSettings> {
        let mut settings = self.settings.for_client(peer, &self.logins.directory);
        if Network::any_contains(&self.proxies, peer) {
            // The clients of a proxy on this host are not on this host.
            settings = self
                .settings
                .for_client(std::net::Ipv4Addr::UNSPECIFIED.into(), &self.logins.directory);
            Arc::make_mut(&mut settings).xclient = true;
        }
        if self.relay(peer).is_some() {
            // Also on port 25 its mail is submitted: completed, checked against the account, and signed.
            let settings = Arc::make_mut(&mut settings);
            settings.mode = Mode::Submission;
            settings.dsn = true;
            settings.timeouts.greeting = Duration::ZERO;
        }
        if settings.mode == Mode::Submission && !self.max_hold.is_zero() {
            // The latest time is announced, too, so it differs between sessions.
            Arc::make_mut(&mut settings).future_release = Some(FutureRelease {
                max_interval: self.max_hold,
                max_until: self.node.clock.latest() + self.max_hold,
            });
        }
        settings
    }
}

/// An SMTP session.
pub struct SmtpSession {
    parts: Arc<Parts>,
    connection: Arc<ConnectionState>,
    state: Checkpoint,
    sasl: Sasl,
    body: Option<body::Body>,
    attempt: log::Attempt,
    /// When the session has noticed that its credential ended in the middle of a message.
    lost_login_at: Option<Tick>,
    /// In a session without a connection: the credential of the client that has asked for the message.
    direct_credential: Option<Box<directory::credentials::CredentialRef>>,
    /// In a session without a connection: what the client says about the message that it answers.
    answered: Option<Box<masks::AnsweredMail>>,
}

impl Session for SmtpSession {
    type Parts = Parts;

    const PROTOCOL: &'static ProtocolInfo = &ProtocolInfo {
        class: "smtp_session",
        traced: TracedProtocol::Smtp,
        session_lost: b"421 4.3.0 Local error, closing connection\r\n",
        refusals: offences::REFUSALS,
        opened: &telemetry::SMTP_CONNECTIONS_OPENED,
        open: &telemetry::SMTP_CONNECTIONS_OPEN,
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
                let (peer, now) = (connection.peer, parts.node.clock.tick());
                let server =
                    SmtpServer::new(parts.settings(peer.ip()), peer.ip(), connection.security(), now);
                Checkpoint {
                    server: server.with_login(parts.local_user.clone()),
                    peer,
                    addressees: 0,
                    is_sender_probe: false,
                    tenant: None,
                    quota_left: None,
                    checks: None,
                    provider: None,
                }
            }
        };
        let mut sasl = Sasl::new(&parts.logins, &connection, Protocol::Smtp);
        sasl.peer = state.peer;
        Self {
            parts,
            connection,
            state,
            sasl,
            direct_credential: None,
            answered: None,
            body: None,
            lost_login_at: None,
            attempt: log::Attempt::default(),
        }
    }

    async fn turn(&mut self, ctx: &SessionContext, input: Input) -> Result<Turn, ActorError> {
        let now = self.parts.node.clock.tick();
        let before = self.state.server.counters();
        if matches!(input, Input::Wake) && self.has_outstayed_login(now) {
            let output = table::LOGIN_ENDED.wire().into();
            return Ok(Turn {
                output,
                ..Turn::hang_up(now + login::MESSAGE_GRACE)
            });
        }

        let mut consumed = 0;
        self.look_up_relay().await;
        self.assume_relay_login();
        let asked = match &input {
            Input::Bytes(bytes) => self.note_input(bytes),
            _ => log::Asked::Other,
        };
        match input {
            Input::Bytes(_) | Input::Wake if self.must_end() => self.state.server.reply(table::LOGIN_ENDED),
            Input::Start | Input::Continue | Input::Wake | Input::Drain => {}
            Input::Bytes(bytes) => consumed = self.state.server.receive(&bytes, now),
            Input::Secured => self.state.server.tls_established(self.connection.security(), now),
            Input::Timeout => self.state.server.timeout(now),
            Input::Gone => self.body = None,
        }
        while let Some(event) = self.state.server.poll() {
            match event {
                SmtpEvent::BodyEnd { octets } => {
                    let ended = Instant::now();
                    // Boxed, so that it does not enlarge the future of every turn.
                    let reply = Box::pin(self.accept(ctx.path(), None)).await?;
                    telemetry::SMTP_MESSAGES_TIME.took(ended.elapsed());
                    self.log_end(&reply, Some(octets));
                    self.state.server.answer_message(reply);
                }
                event => self.answer(|| ctx.settings(), event).await,
            }
        }
        self.count_offences(before);
        let server = &self.state.server;
        if self.connection.is_draining() && server.is_between_commands() {
            self.state.server.reply(match self.has_lost_login() {
                true => table::LOGIN_ENDED,
                false => table::SHUTTING_DOWN,
            });
        }
        let output = self.state.server.output();
        self.log_reply(asked, &output);
        let server = &self.state.server;
        Ok(Turn {
            consumed,
            output,
            next: if server.has_ended() {
                Next::Close
            } else if server.awaits_tls() {
                Next::StartTls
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
        let server = &self.state.server;
        let activity = match server.transaction() {
            _ if self.body.is_some() => "receives a message",
            _ if server.is_authenticating() => "authenticates the client",
            Some(_) => "receives an envelope",
            None => "waits for a command",
        };
        let recipients = server.transaction().map_or(0, |it| it.recipients.len());
        self.sasl
            .inspect(server.login().map(|login| login.account))
            .with("helo", self.helo())
            .with("state", activity)
            .with("recipients", recipients)
            .with("body", self.body.is_some())
    }
}

impl SmtpSession {
    /// Whether the session must end. A message that is arriving is refused at its end.
    fn must_end(&self) -> bool {
        self.state.server.is_between_commands() && self.has_lost_login()
    }

    /// Handles all events but the end of a message, which a dry run must not accept.
    async fn answer(&mut self, settings: impl FnOnce() -> Settings, event: SmtpEvent) {
        match event {
            SmtpEvent::Mail(mail) => {
                (self.state.addressees, self.state.quota_left, self.state.checks) = (0, None, None);
                self.state.is_sender_probe = false;
                if let Err(reply) = self.look_up_sender(&mail.reverse_path).await {
                    return self.state.server.reply(reply);
                }
                self.state.tenant = self.tenant_of_login();
                if let Err(reply) = self.choose_provider(&mail).await {
                    return self.state.server.reply(reply);
                }

                match self.check_sender(settings, &mail).await {
                    Ok(()) => self.state.server.begin_transaction(mail),
                    Err(reply) => self.state.server.reply(reply),
                }
            }
            SmtpEvent::Recipient(named) => self.add_recipient(settings, named).await,
            SmtpEvent::BodyBegin => {
                let id = self.begin_body(settings).await;
                self.note_message(id.as_ref().ok().copied());
                self.state.server.answer_data(id);
            }
            SmtpEvent::Body(octets) => self.write(&octets).await,
            SmtpEvent::BodyAborted(reply) => {
                self.log_aborted(&reply);
                self.body = None;
            }
            SmtpEvent::BodyEnd { .. } => {}
            SmtpEvent::BodyLost => {
                let reply = self.recall().await;
                self.log_end(&reply, None);
                self.state.server.answer_message(reply);
            }
            SmtpEvent::Xclient(client) => self.switch_client(&client).await,
            SmtpEvent::Login(request) => self.state.server.answer_login(self.sasl.step(request).await),
        }
    }

    async fn check_sender(&self, settings: impl FnOnce() -> Settings, mail: &Mail) -> Result<(), SmtpReply> {
        self.check_relay(settings)?;
        self.check_sending_ban()?;
        self.check_restriction(&mail.reverse_path)?;
        self.screen_sender(&mail.reverse_path)?;
        if !self.may_send_as(&mail.reverse_path) {
            return Err(table::NOT_YOUR_ADDRESS);
        }
        if let message::ReversePath::Address(sender) = &mail.reverse_path
            && self.is_foreign_mask(sender).await?
        {
            return Err(table::NOT_YOUR_ADDRESS);
        }
        self.check_sending().await?;
        self.count_message(mail)?;
        match self.parts.node.space(mail.declared_size.unwrap_or(0)) {
            Space::Enough => Ok(()),
            Space::Low => Err(table::STORE_FULL),
        }
    }

    fn directory(&self) -> Arc<DirectorySnapshot> {
        self.parts.logins.directory.snapshot()
    }

    fn login(&self) -> Option<&Login> {
        self.state.server.login()
    }

    /// The name that the client has sent with EHLO; empty before that.
    fn helo(&self) -> &str {
        self.state.server.hello().map_or("", |hello| &hello.name)
    }

    /// The arguments of MAIL, during a transaction.
    fn mail(&self) -> Option<&Mail> {
        Some(&self.state.server.transaction()?.mail)
    }

    fn message_id(&self) -> Option<MessageId> {
        self.state.server.transaction()?.message_id()
    }

    /// The tenant to which the message belongs. A message that is discarded for all recipients belongs to none, so it is counted
    /// for the default tenant.
    fn tenant(&self) -> TenantId {
        self.state.tenant.unwrap_or(DEFAULT_TENANT)
    }
}
