//! The server side of one connection. RFC 5321
//!
//! The caller passes input to [`SmtpServer::receive`], handles each [`SmtpEvent`] and calls the method that answers it, and then
//! sends [`SmtpServer::output`]. One call of `receive` processes at most one command or one piece of a message. A clone of the
//! session between two calls is a checkpoint, from which [`SmtpServer::recover`] continues after a crash of the caller.

mod commands;
mod login;
mod transaction;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use auth::sasl::lines;
use auth::{Login, LoginRequest};
use bytes::Bytes;
use message::line::LineReader;
use message::received::{Greeting, protocol_keyword};
use message::time::Tick;

use self::transaction::MessageBody;
use crate::command::{self, Chunk, Mail, RecipientPath, Xclient, has_verb};
use crate::reply::{SmtpReply, table};
use crate::settings::{Mode, SmtpSettings};

/// The session is closed once the deferred recipients reach this multiple of [`SmtpSettings::max_recipients`]. The factor is
/// generous, because a pipelining client sends all its recipients before it sees the first 452, and must still reach DATA.
/// RFC 5321 §4.5.3.1.10
const DEFERRED_RECIPIENTS_FACTOR: usize = 10;

/// The server side of one connection.
///
/// `R` is the caller's type for the route of an accepted recipient: where its mail goes.
#[derive(Debug, Clone)]
pub struct SmtpServer<R> {
    settings: Arc<SmtpSettings>,
    peer: IpAddr,
    security: lines::ClientSecurity,
    /// Whether XCLIENT was used.
    is_proxied: bool,
    login: Option<Login>,
    hello: Option<Hello>,
    transaction: Option<MailTransaction<R>>,
    /// The number of transactions that this session has begun.
    transactions: u32,
    counters: SessionCounters,
    expected: Expected,
    lines: LineReader,
    /// Whether the client has ended its first EHLO with a bare LF. Such a client may end every command with a bare LF.
    uses_line_feeds: bool,
    /// Whether the code that drives this state machine crashed on the command that is about to be received again. That command is
    /// then refused.
    has_crashed: bool,
    /// Whether more input follows the current command.
    has_more_input: bool,
    now: Tick,
    deadline: Tick,
    session_end: Tick,
    events: VecDeque<SmtpEvent>,
    output: Vec<u8>,
}

/// The kind of input that the server expects next from the client.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Expected {
    /// No input: the client must wait for the server's delayed greeting.
    Greeting,
    Command,
    /// A response to a SASL challenge. `is_lost` is set if the code that drives this state machine has crashed, and so has lost
    /// the state of the SASL exchange.
    SaslResponse {
        is_lost: bool,
    },
    /// The message text that follows DATA.
    Text,
    /// The remaining `left` bytes of a BDAT chunk. If BDAT came outside a transaction, `refusal` is the reply to send after the
    /// chunk.
    Chunk {
        left: u64,
        is_last: bool,
        refusal: Option<SmtpReply>,
    },
    TlsHandshake,
    /// No input: the session has ended.
    End,
}

/// The state of the protocol when a command arrives. RFC 5321 §4.1.4
enum Stage {
    /// The server has greeted, and requires EHLO or LHLO before any transaction.
    Greeted,
    /// No transaction is in progress, and the client may send MAIL.
    Ready,
    /// MAIL was accepted, and the client is sending recipients.
    Envelope,
    /// The first BDAT chunk has arrived, and the message is not complete yet.
    Chunks,
}

/// The name that a client has sent with EHLO, HELO or LHLO. It is not verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// The client's host name, which may be empty. Bytes other than letters, digits and `-._:[]` are replaced by `?`.
    pub name: Arc<str>,
    /// Whether the client has used EHLO, HELO or LHLO.
    pub greeting: Greeting,
}

/// A transaction: from MAIL to the reply to its message.
#[derive(Debug, Clone)]
pub struct MailTransaction<R> {
    /// The arguments of MAIL.
    pub mail: Arc<Mail>,
    /// The accepted recipients.
    pub recipients: Arc<Vec<Arc<AcceptedRecipient<R>>>>,
    body: Option<MessageBody>,
}

/// A recipient whose RCPT got a positive reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedRecipient<R> {
    /// The arguments of RCPT.
    pub named: RecipientPath,
    /// Where mail for this recipient goes, as the caller has decided at RCPT.
    pub route: R,
}

/// Counts of a client's commands and errors since its last accepted message, for the limits against abuse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SessionCounters {
    /// Commands refused with 5xx, unknown commands included.
    pub errors: u32,
    /// Commands whose verb is unknown. Each also counts in `errors`.
    pub unknown_commands: u32,
    /// Recipients refused with 5xx.
    pub refused_recipients: u32,
    /// Recipients refused with 4xx.
    pub deferred_recipients: u32,
    /// All commands, except RCPT within a transaction and BDAT with a large chunk.
    pub commands: u32,
    /// Whether the client has sent data before the server's greeting.
    pub has_talked_early: bool,
    /// Whether the client has used XCLIENT without permission.
    pub has_forged_xclient: bool,
}

/// An event that the caller of [`SmtpServer`] must handle.
#[derive(Debug, Clone)]
pub enum SmtpEvent {
    /// The client has sent MAIL. Answer with [`SmtpServer::begin_transaction`] or [`SmtpServer::reply`].
    Mail(Mail),
    /// The client has sent RCPT. Answer with [`SmtpServer::answer_recipient`].
    Recipient(RecipientPath),
    /// The text of a message follows. Answer with [`SmtpServer::answer_data`].
    BodyBegin,
    /// The next part of the message text.
    Body(Bytes),
    /// The message was refused or cancelled, so the caller can discard its text. The value is the reply that the client gets,
    /// which is 2xx if the client itself has cancelled the message.
    BodyAborted(SmtpReply),
    /// The text is complete. Answer with [`SmtpServer::answer_message`], positively only if the message is durable.
    BodyEnd {
        /// The size of the text, in bytes.
        octets: u64,
    },
    /// The message text is complete, but the caller crashed while it was arriving. Answer with [`SmtpServer::answer_message`],
    /// positively only if the message had been accepted before the crash.
    BodyLost,
    /// The client has sent AUTH or a SASL response. Answer with [`SmtpServer::answer_login`].
    Login(LoginRequest),
    /// A trusted proxy describes its client. Answer with [`SmtpServer::restart`] or [`SmtpServer::reply`].
    Xclient(Xclient),
}

impl<R> SmtpServer<R> {
    /// A session with a client that has just connected. If the settings delay the greeting, [`SmtpServer::timeout`] sends it.
    pub fn new(
        settings: Arc<SmtpSettings>,
        peer: IpAddr,
        security: lines::ClientSecurity,
        now: Tick,
    ) -> Self {
        let session_end = now + settings.timeouts.session_total;
        let greeting_delay = settings.timeouts.greeting;

        let mut server = Self {
            settings,
            peer,
            security,
            is_proxied: false,
            login: None,
            hello: None,
            transaction: None,
            transactions: 0,
            counters: SessionCounters::default(),
            expected: Expected::Greeting,
            lines: LineReader::default(),
            uses_line_feeds: false,
            has_crashed: false,
            has_more_input: false,
            now,
            deadline: (now + greeting_delay).min(session_end),
            session_end,
            events: VecDeque::new(),
            output: Vec::new(),
        };

        if greeting_delay.is_zero() {
            server.greet();
        }
        server
    }

    /// Sets the login for a client whose account is known without AUTH.
    pub fn with_login(self, login: Option<Login>) -> Self {
        Self { login, ..self }
    }

    /// Processes at most one command, or one piece of a message. Returns how many bytes were consumed.
    pub fn receive(&mut self, input: &Bytes, now: Tick) -> usize {
        if !self.is_ready(input) {
            return 0;
        }

        self.now = now;
        let was_skipping = self.lines.is_skipping();
        let consumed = match self.expected {
            Expected::TlsHandshake | Expected::End => 0,
            Expected::Greeting => {
                self.counters.has_talked_early = true;
                self.close(self.settings.early_talker.clone());
                input.len()
            }
            Expected::Command | Expected::SaslResponse { .. } => self.receive_line(input),
            Expected::Text => self.receive_text(input),
            Expected::Chunk { .. } => self.receive_chunk(input),
        };

        // Reading the rest of an overlong line does not restart the command timeout.
        let is_still_skipping = was_skipping && self.lines.is_skipping();
        if !is_still_skipping {
            self.restart_timeout();
        }
        consumed
    }

    /// Takes the next event. The caller must handle all events before it passes more input.
    pub fn poll(&mut self) -> Option<SmtpEvent> {
        let event = self.events.pop_front();
        if self.events.is_empty() {
            // Free the queue's buffer, so that an idle session holds no memory for events.
            self.events = VecDeque::new();
        }
        event
    }

    /// Takes the replies that the caller must send to the client.
    pub fn output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Whether [`SmtpServer::receive`] would consume any of this input.
    pub fn is_ready(&self, input: &[u8]) -> bool {
        match self.expected {
            Expected::TlsHandshake | Expected::End => false,
            Expected::Command | Expected::SaslResponse { .. } => {
                self.lines.is_ready(input, self.line_limit(input))
            }
            Expected::Greeting | Expected::Text | Expected::Chunk { .. } => !input.is_empty(),
        }
    }

    /// The time at which the caller must call [`SmtpServer::timeout`].
    pub const fn deadline(&self) -> Tick {
        self.deadline
    }

    /// Closes the session if the client has taken too long, or sends the delayed greeting.
    pub fn timeout(&mut self, now: Tick) {
        if now < self.deadline {
            return;
        }

        self.now = now;
        match self.expected {
            Expected::End => {}
            Expected::Greeting => self.greet(),
            _ => self.close(table::TIMED_OUT),
        }
    }

    /// Sends a reply. After 421 the session is closed.
    pub fn reply(&mut self, reply: SmtpReply) {
        if reply.closes() {
            self.close(reply);
        } else {
            self.send(&reply);
        }
    }

    /// Whether the caller must close the connection after sending the remaining output.
    pub fn has_ended(&self) -> bool {
        self.expected == Expected::End
    }

    /// Whether the client waits for the TLS handshake. Unread input must be discarded: it was not encrypted.
    pub fn awaits_tls(&self) -> bool {
        self.expected == Expected::TlsHandshake
    }

    /// Continues after the TLS handshake, and forgets everything that the client has sent in clear text. RFC 3207 §4.2
    pub fn tls_established(&mut self, security: lines::ClientSecurity, now: Tick) {
        self.now = now;
        self.security = security;
        self.forget_client();
        self.expected = Expected::Command;
        self.restart_timeout();
    }

    /// Restarts the session after XCLIENT, with the settings, address and login of the client behind the proxy.
    pub fn restart(&mut self, settings: Arc<SmtpSettings>, peer: IpAddr, login: Option<Login>) {
        self.settings = settings;
        self.peer = peer;
        self.is_proxied = true;
        self.forget_client();
        self.login = login;
        self.greet();
    }

    /// Continues the session from this saved copy of its state after a crash of the caller. `is_interrupted` says that the crash
    /// happened in [`SmtpServer::receive`] or while an event was answered. The caller then passes the same input again.
    ///
    /// The command that caused the crash is refused. The rest of a message is discarded, and at its end [`SmtpEvent::BodyLost`]
    /// asks the caller whether the message had been accepted. A SASL exchange in progress fails.
    pub fn recover(mut self, is_interrupted: bool) -> Self {
        self.has_crashed = is_interrupted && self.expects_command();
        if let Expected::SaslResponse { is_lost } = &mut self.expected {
            *is_lost = true;
        }
        if let Some(body) = self.body() {
            body.mark_lost();
        }
        self
    }

    /// Whether the session can be closed without losing a message.
    pub fn is_between_commands(&self) -> bool {
        let is_idle = matches!(
            self.expected,
            Expected::Command | Expected::SaslResponse { .. } | Expected::Greeting
        );
        let is_in_message = self
            .transaction()
            .is_some_and(|transaction| transaction.body.is_some());
        is_idle && !is_in_message
    }

    /// Whether the next line is a command.
    pub fn expects_command(&self) -> bool {
        self.expected == Expected::Command && !self.lines.is_skipping()
    }

    /// Whether the client's next line is its response to a SASL challenge.
    pub const fn is_authenticating(&self) -> bool {
        matches!(self.expected, Expected::SaslResponse { .. })
    }

    /// The settings of this session, which [`SmtpServer::restart`] replaces.
    pub fn settings(&self) -> &SmtpSettings {
        &self.settings
    }

    /// The address of the client, or the one given with XCLIENT.
    pub const fn peer(&self) -> IpAddr {
        self.peer
    }

    /// The client's login, if it has one.
    pub const fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// The name that the client has given, if it has sent EHLO, HELO or LHLO.
    pub const fn hello(&self) -> Option<&Hello> {
        self.hello.as_ref()
    }

    /// The mail transaction in progress, if any. It lasts from MAIL until the final reply to the message.
    pub const fn transaction(&self) -> Option<&MailTransaction<R>> {
        self.transaction.as_ref()
    }

    /// The commands and errors of the client since its last accepted message.
    pub const fn counters(&self) -> SessionCounters {
        self.counters
    }

    /// The protocol for the `with` clause of a Received field.
    pub fn protocol(&self) -> String {
        let greeting = self.hello.as_ref().map_or(Greeting::Helo, |hello| hello.greeting);
        protocol_keyword(greeting, self.has_tls(), self.login.is_some(), self.is_utf8())
    }

    fn forget_client(&mut self) {
        self.login = None;
        self.hello = None;
        self.transaction = None;
        self.counters = SessionCounters::default();
    }

    fn has_tls(&self) -> bool {
        self.security != lines::ClientSecurity::Clear
    }

    fn is_utf8(&self) -> bool {
        self.transaction()
            .is_some_and(|transaction| transaction.mail.options.utf8)
    }

    fn line_limit(&self, input: &[u8]) -> usize {
        if self.is_authenticating() || has_verb(input, b"AUTH") {
            lines::MAX_LINE
        } else {
            command::MAX_COMMAND_LINE_BYTES
        }
    }

    /// Counts a command. If the client has exceeded a limit on errors or commands, returns the 421 reply that ends the session.
    fn count_command_and_check_limits(&mut self) -> Option<SmtpReply> {
        let counters = &mut self.counters;
        let settings = &self.settings;

        if counters.errors >= settings.max_errors
            || counters.unknown_commands >= settings.max_unknown_commands
            || counters.refused_recipients >= settings.max_refused_recipients
        {
            return Some(table::TOO_MANY_ERRORS);
        }
        if counters.deferred_recipients as usize / DEFERRED_RECIPIENTS_FACTOR >= settings.max_recipients {
            return Some(table::TOO_MANY_DEFERRED);
        }
        if counters.commands >= settings.max_commands_without_mail {
            return Some(table::TOO_MANY_COMMANDS);
        }

        counters.commands += 1;
        None
    }

    fn restart_timeout(&mut self) {
        let timeouts = &self.settings.timeouts;
        let timeout = match self.expected {
            Expected::Text | Expected::Chunk { .. } => timeouts.data_block,
            _ => timeouts.command,
        };

        // A message that has begun may be completed even after the session's time limit, so its own deadline applies.
        let body = self
            .transaction()
            .and_then(|transaction| transaction.body.as_ref());
        let latest = body.map_or(self.session_end, |body| body.deadline);
        self.deadline = (self.now + timeout).min(latest);
    }

    fn send(&mut self, reply: &SmtpReply) {
        self.output.extend_from_slice(reply.wire().as_bytes());
    }

    /// Sends a reply, which counts as an error of the client if it is permanent.
    fn refuse(&mut self, reply: SmtpReply) {
        self.count_error(&reply);
        self.send(&reply);
    }

    fn count_error(&mut self, reply: &SmtpReply) {
        // Every chunk after a refused chunk is refused too. Only the first refusal counts as an error.
        if reply.is_permanent() && *reply != table::CHUNK_REFUSED_BEFORE {
            self.counters.errors += 1;
        }
        if *reply == table::UNKNOWN_COMMAND {
            self.counters.unknown_commands += 1;
        }
    }

    fn close(&mut self, reply: SmtpReply) {
        self.send(&reply);
        self.abort_body(reply);
        self.expected = Expected::End;
    }
}
