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
mod replies;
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

/// A copy of the SMTP session's state, taken after each handled input. A crashed session is restarted from this copy.
#[derive(Clone, Debug)]
struct Checkpoint {
    server: SmtpServer<Routes>,
    /// The address of the client, or the one that a trusted proxy has given with XCLIENT.
    peer: SocketAddr,
    /// The number of recipients in the transaction after the expansion of aliases.
    addressees: usize,
    /// Whether this transaction is a sender verification probe: its only recipient is one of our SRS return paths, although the
    /// sender is not `<>`. DATA is then refused.
    is_sender_probe: bool,
    /// The tenant that will own the message of this transaction: the tenant of the logged-in sender, or else of the first
    /// recipient.
    tenant: Option<TenantId>,
    /// The bytes of storage quota that the tenant had left at the last RCPT with a quota check.
    quota_left: Option<u64>,
    /// The results of the reputation and SPF checks in this transaction.
    checks: Option<Arc<ClientChecks>>,
    /// Set if the sender address belongs to a user's account at another mail provider, through which the message is then sent.
    provider: Option<Arc<provider::ProviderSender>>,
}

impl Checkpoint {
    /// The state of a session whose client has just connected.
    fn new(parts: &Parts, connection: &ConnectionState) -> Self {
        let peer = connection.peer;
        let now = parts.node.clock.tick();
        let server = SmtpServer::new(parts.settings(peer.ip()), peer.ip(), connection.security(), now);

        Self {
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

/// The settings and services that all SMTP sessions of one listener share.
#[derive(Clone)]
pub struct Parts {
    /// The SMTP limits and the extensions that the listener offers.
    pub settings: SessionSettings<SmtpSettings>,
    /// The trusted proxies, which may use XCLIENT.
    pub proxies: Vec<Network>,
    /// The longest time for which a client may schedule a message ahead (FUTURERELEASE). Zero turns scheduling off.
    pub max_hold: Duration,
    /// The limits that the header section of an incoming message must stay within.
    pub header: HeaderLimits,
    /// The domain name of this server, which is appended to the recipient `postmaster` if that has no domain.
    pub home: DomainName,
    /// This node's store, clock, id generator and thread pools.
    pub node: Node,
    /// The directory of accounts, the check of credentials, and the rate limits.
    pub logins: Logins,
    /// The checks for mail from untrusted servers, such as reputation, SPF and DMARC. `None` if the listener takes no such mail.
    pub screener: Option<Arc<Screener>>,
    /// The login of a local Unix user, who is identified without AUTH.
    pub local_user: Option<Login>,
    /// The setting `smtp.strict`, which applies to the addresses that a local Unix user gives.
    pub is_strict: bool,
    /// The configured relays by name: networks whose clients may send without logging in.
    pub relays: BTreeMap<String, RelayConfig>,
    /// Where refusals are recorded for `angarium find`. `None` in a dry run, which neither records nor logs refusals.
    pub refusals: Option<Refusals>,
    /// External programs that check each message, such as virus and spam scanners.
    pub scanners: Option<scanners::ScannerChain>,
}

impl Parts {
    /// The listener's settings, adjusted for a client that is a trusted proxy or belongs to a relay.
    fn settings(&self, peer: IpAddr) -> Arc<SmtpSettings> {
        let mut settings = self.settings.for_client(peer, &self.logins.directory);
        if Network::any_contains(&self.proxies, peer) {
            // A proxy on localhost serves remote clients, so they must not get the privileges of localhost.
            settings = self
                .settings
                .for_client(std::net::Ipv4Addr::UNSPECIFIED.into(), &self.logins.directory);
            Arc::make_mut(&mut settings).xclient = true;
        }

        if self.relay(peer).is_some() {
            // Mail from a relay counts as submitted even on port 25: its header is completed, its sender is checked against the
            // relay's account, and it is signed.
            let settings = Arc::make_mut(&mut settings);
            settings.mode = Mode::Submission;
            settings.dsn = true;
            settings.timeouts.greeting = Duration::ZERO;
        }

        if settings.mode == Mode::Submission && !self.max_hold.is_zero() {
            // FUTURERELEASE also announces the latest allowed date, so these limits are computed for each session.
            Arc::make_mut(&mut settings).future_release = Some(FutureRelease {
                max_interval: self.max_hold,
                max_until: self.node.clock.latest() + self.max_hold,
            });
        }
        settings
    }
}

/// The actor state of one SMTP, submission or LMTP connection.
pub struct SmtpSession {
    parts: Arc<Parts>,
    connection: Arc<ConnectionState>,
    state: Checkpoint,
    sasl: Sasl,
    body: Option<body::Body>,
    attempt: log::RefusalLogState,
    /// The time at which the session noticed, in the middle of a message, that its credential was no longer valid.
    lost_login_at: Option<Tick>,
    /// In a session without a connection: the credential of the client that has asked for the message.
    direct_credential: Option<Box<directory::credentials::CredentialRef>>,
    /// In a session without a connection: which message the client says it is replying to.
    answered: Option<Box<masks::AnsweredMail>>,
}

impl Session for SmtpSession {
    type Parts = Parts;

    const PROTOCOL: &'static ProtocolInfo = &ProtocolInfo {
        class: "smtp_session",
        traced: TracedProtocol::Smtp,
        session_lost: b"421 4.3.0 Local error, closing connection\r\n",
        refusals: offences::CONNECTION_REFUSAL_REPLIES,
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
            None => Checkpoint::new(&parts, &connection),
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
            attempt: log::RefusalLogState::default(),
        }
    }

    async fn turn(&mut self, ctx: &SessionContext, input: Input) -> Result<Turn, ActorError> {
        let now = self.parts.node.clock.tick();
        let before = self.state.server.counters();
        if matches!(input, Input::Wake) && self.is_invalid_login_grace_over(now) {
            let output = table::LOGIN_ENDED.wire().into();
            return Ok(Turn {
                output,
                ..Turn::hang_up(now + login::INVALID_LOGIN_GRACE)
            });
        }

        let mut consumed = 0;
        self.load_relay_account().await;
        self.assume_relay_login();
        let input_kind = match &input {
            Input::Bytes(bytes) => self.classify_input_for_log(bytes),
            _ => log::InputKind::Other,
        };

        // Pass the input to the state machine.
        match input {
            Input::Bytes(_) | Input::Wake if self.must_end() => self.state.server.reply(table::LOGIN_ENDED),
            Input::Start | Input::Continue | Input::Wake | Input::Drain => {}
            Input::Bytes(bytes) => consumed = self.state.server.receive(&bytes, now),
            Input::Secured => self.state.server.tls_established(self.connection.security(), now),
            Input::Timeout => self.state.server.timeout(now),
            Input::Gone => self.body = None,
        }

        // Answer the events that the input has caused.
        while let Some(event) = self.state.server.poll() {
            match event {
                SmtpEvent::BodyEnd { octets } => {
                    let ended = Instant::now();
                    // The future of `accept` is large. Boxing it saves that memory for all the inputs that do not end a message.
                    let reply = Box::pin(self.accept(ctx.path(), None)).await?;
                    telemetry::SMTP_MESSAGES_TIME.took(ended.elapsed());
                    self.log_message_result(&reply, Some(octets));
                    self.state.server.answer_message(reply);
                }
                event => self.handle_event(|| ctx.settings(), event).await,
            }
        }

        self.count_offences(before);
        let server = &self.state.server;
        if self.connection.is_draining() && server.is_between_commands() {
            let reply = if self.has_lost_login() {
                table::LOGIN_ENDED
            } else {
                table::SHUTTING_DOWN
            };
            self.state.server.reply(reply);
        }

        let output = self.state.server.output();
        self.log_reply_if_refusal(input_kind, &output);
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
        let recipients = server
            .transaction()
            .map_or(0, |transaction| transaction.recipients.len());
        self.sasl
            .inspect(server.login().map(|login| login.account))
            .with("helo", self.helo())
            .with("state", activity)
            .with("recipients", recipients)
            .with("body", self.body.is_some())
    }
}

impl SmtpSession {
    /// Whether the session must be closed now because its login is no longer valid. A message in progress is not cut off here: it
    /// is refused when its text ends.
    fn must_end(&self) -> bool {
        self.state.server.is_between_commands() && self.has_lost_login()
    }

    /// Handles an event of the state machine, except `BodyEnd`. That event is left to the caller, because a dry run must not
    /// commit.
    async fn handle_event(&mut self, settings: impl FnOnce() -> Settings, event: SmtpEvent) {
        match event {
            SmtpEvent::Mail(mail) => {
                self.state.addressees = 0;
                self.state.quota_left = None;
                self.state.checks = None;
                self.state.is_sender_probe = false;

                if let Err(reply) = self.load_sender_entries(&mail.reverse_path).await {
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
                self.remember_message_for_log(id.as_ref().ok().copied());
                self.state.server.answer_data(id);
            }
            SmtpEvent::Body(octets) => self.write(&octets).await,
            SmtpEvent::BodyAborted(reply) => {
                self.log_aborted(&reply);
                self.body = None;
            }
            SmtpEvent::BodyEnd { .. } => {}
            SmtpEvent::BodyLost => {
                let reply = self.reply_after_crash().await;
                self.log_message_result(&reply, None);
                self.state.server.answer_message(reply);
            }
            SmtpEvent::Xclient(client) => self.switch_to_proxied_client(&client).await,
            SmtpEvent::Login(request) => self.state.server.answer_login(self.sasl.step(request).await),
        }
    }

    /// Runs the checks at MAIL: whether this client may send as this sender, and whether limits and disk space allow a message.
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

        self.check_tenant_may_send().await?;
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
