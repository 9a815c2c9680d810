//! The client's side of one connection, for SMTP (RFC 5321) and LMTP (RFC 2033).
//!
//! The caller passes input to [`SmtpClient::receive`], handles each [`ClientEvent`], and then sends
//! [`SmtpClient::output`]. After [`ClientEvent::Ready`] it can send a message, keep the connection for the next one, or
//! quit. Whatever the server does, each message ends with [`ClientEvent::Finished`], and a session that fails with
//! [`ClientEvent::Failed`].

mod dialogue;
mod extensions;
mod login;
mod reply;
mod transaction;

use std::collections::VecDeque;
use std::time::Duration;
use std::{fmt, mem};

use auth::sasl::Bindings;
use bytes::Bytes;
use message::{EmailAddress, Greeting, RecipientOptions, Tick};
use thiserror::Error;

pub use extensions::ServerExtensions;
pub use login::{ClientLogin, LoginProof};
pub use reply::{MAX_LINE, MAX_REPLY, MAX_TEXT, ReplyError, ReplyReader, ServerReply};
pub use transaction::{DeliveryFailure, RecipientResult};

use self::login::LoginExchange;
use self::transaction::{ClientTransaction, EnvelopeCommand};
use crate::command::Mail;

/// How long the server can take for the greeting, and for the reply to a command. RFC 5321 §4.5.3.2.1 to 3
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The same for DATA. RFC 5321 §4.5.3.2.4
const DATA_TIMEOUT: Duration = Duration::from_secs(2 * 60);
/// How long the server can take to read a piece of the text. RFC 5321 §4.5.3.2.5
const TEXT_TIMEOUT: Duration = Duration::from_secs(3 * 60);
/// How long the server can take to store the message. With less, messages are sent twice. RFC 5321 §4.5.3.2.6
const END_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long a transaction can take until the end of its text.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);
/// How long the server can take to answer QUIT.
const QUIT_TIMEOUT: Duration = Duration::from_secs(10);

/// What a session needs to know.
#[derive(Debug, Clone)]
pub struct ClientSettings {
    /// The name of this host in EHLO.
    pub hostname: String,
    /// Whether the server speaks LMTP.
    pub is_lmtp: bool,
    /// Whether STARTTLS is used.
    pub start_tls: StartTls,
    /// How to log in.
    pub login: Option<ClientLogin>,
}

/// Whether STARTTLS is used. RFC 3207
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartTls {
    /// No. Without TLS even passwords are sent in clear text.
    Never,
    /// If the server offers and accepts it. Passwords are sent under TLS only.
    IfOffered,
    /// Without it the session fails.
    Required,
}

/// The client's side of one connection.
pub struct SmtpClient {
    settings: ClientSettings,
    /// The channel bindings, if the connection is encrypted.
    tls: Option<Bindings>,
    phase: ClientPhase,
    /// The greeting that was sent last.
    hello: Greeting,
    offered: ServerExtensions,
    login: Option<LoginExchange>,
    /// The mechanism of the last AUTH.
    mechanism: Option<&'static str>,
    untried_mechanisms: VecDeque<&'static str>,
    /// Why EHLO was refused. A server that blocks this one may say so only once, and hang up at HELO.
    ehlo_refusal: Option<ServerReply>,
    transaction: ClientTransaction,
    /// The transaction of the message that follows.
    next: Option<ClientTransaction>,
    /// The number of the recipient whose reply is awaited.
    recipient: usize,
    /// Whether the server can have an unfinished transaction.
    needs_reset: bool,
    replies: ReplyReader,
    now: Tick,
    deadline: Tick,
    transaction_end: Tick,
    events: VecDeque<ClientEvent>,
    output: Vec<u8>,
}

/// What the caller must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// Begin the TLS handshake, and then call [`SmtpClient::tls_established`].
    StartTls,
    /// The server can take a message: call [`SmtpClient::send`] or [`SmtpClient::quit`] at any time.
    Ready,
    /// Send the text of the message with [`SmtpClient::text`] and [`SmtpClient::end_text`].
    SendText,
    /// What happened to the recipients of a message, in the order in which they were given.
    Finished(Vec<RecipientResult>),
    /// The session has ended, and in which phase.
    Failed(ClientPhase, ClientError),
}

/// Why a session has ended.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ClientError {
    /// The server refuses the session, or ends it with 421.
    #[error("refused: {0}")]
    Refused(ServerReply),
    /// The server does not follow the protocol.
    #[error("unexpected reply: {0}")]
    Unexpected(ServerReply),
    /// What the server sends is not an SMTP reply.
    #[error(transparent)]
    Malformed(#[from] ReplyError),
    /// TLS is required, and STARTTLS is not offered.
    #[error("the server does not offer STARTTLS")]
    TlsNotOffered,
    /// There is no mechanism of AUTH with which the client can log in. All messages must wait.
    #[error("the server offers no usable mechanism to log in")]
    LoginNotOffered,
    /// The server refuses the log-in. All messages must wait.
    #[error("the log-in was refused: {0}")]
    LoginRefused(ServerReply),
    /// The server does not follow the mechanism of AUTH, or could not prove that it knows the password. All messages
    /// must wait.
    #[error("the server could not prove its identity in the log-in")]
    LoginUnproven,
    /// The server was too slow.
    #[error("timed out")]
    TimedOut,
    /// The connection was lost.
    #[error("connection lost")]
    Disconnected,
}

/// What a session waits for. Displays as the command, or what comes closest to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientPhase {
    /// The greeting of the server.
    Greeting,
    /// The reply to EHLO, HELO or LHLO.
    Hello,
    /// The reply to STARTTLS.
    StartTls,
    /// The TLS handshake.
    Handshake,
    /// A reply in AUTH.
    Login,
    /// The next message.
    Idle,
    /// The reply to RSET.
    Reset,
    /// The reply to MAIL.
    Mail,
    /// The reply to RCPT.
    Recipient,
    /// The reply to DATA.
    Data,
    /// The text of the message from the caller.
    Text,
    /// The reply to the message.
    EndOfText,
    /// The reply to QUIT.
    Quit,
    /// Nothing: the session has ended.
    Closed,
}

impl SmtpClient {
    /// A session over a new connection. `tls` are its channel bindings, if it is encrypted from the beginning.
    pub fn new(settings: ClientSettings, tls: Option<Bindings>, now: Tick) -> Self {
        let mut client = Self {
            settings,
            tls,
            phase: ClientPhase::Greeting,
            hello: Greeting::Ehlo,
            offered: ServerExtensions::default(),
            login: None,
            mechanism: None,
            untried_mechanisms: login::MECHANISMS.into(),
            ehlo_refusal: None,
            transaction: ClientTransaction::default(),
            next: None,
            recipient: 0,
            needs_reset: false,
            replies: ReplyReader::default(),
            now,
            deadline: now,
            transaction_end: Tick::MAX,
            events: VecDeque::new(),
            output: Vec::new(),
        };
        client.restart_timeout();
        client
    }

    /// Allows only one mechanism of AUTH, such as `PLAIN`.
    pub fn log_in_only_with(&mut self, mechanism: &str) {
        self.untried_mechanisms
            .retain(|known| known.eq_ignore_ascii_case(mechanism));
    }

    /// The mechanism of the last AUTH: after [`ClientEvent::Ready`], the one that has worked.
    pub const fn login_mechanism(&self) -> Option<&'static str> {
        self.mechanism
    }

    /// Whether EHLO was refused for the time being, so that [`Self::extensions`] is not all that the server can do.
    pub fn has_deferred_ehlo(&self) -> bool {
        self.ehlo_refusal.as_ref().is_some_and(|reply| reply.code < 500)
    }

    /// Processes what the server has sent. To prove a password with SCRAM can take half a second of CPU time if the
    /// server wants the most iterations.
    pub fn receive(&mut self, input: &[u8], now: Tick) {
        self.now = now;
        let mut rest = input;
        // What comes before the TLS handshake was not encrypted, and could be from an attacker.
        while !rest.is_empty() && !matches!(self.phase, ClientPhase::Handshake | ClientPhase::Closed) {
            match self.replies.receive(rest) {
                Ok((consumed, reply)) => {
                    rest = rest.get(consumed..).unwrap_or_default();
                    if let Some(reply) = reply {
                        self.receive_reply(reply);
                        self.restart_timeout();
                    }
                }
                Err(why) => self.fail(why.into()),
            }
        }
    }

    /// The next event.
    pub fn poll(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// What must be sent.
    pub fn output(&mut self) -> Bytes {
        mem::take(&mut self.output).into()
    }

    /// Whether the connection must be closed after the output.
    pub fn has_ended(&self) -> bool {
        self.phase == ClientPhase::Closed
    }

    /// What the session waits for.
    pub const fn phase(&self) -> ClientPhase {
        self.phase
    }

    /// What the server offers.
    pub const fn extensions(&self) -> &ServerExtensions {
        &self.offered
    }

    /// When [`SmtpClient::timeout`] must be called. Until then the output must be sent, too.
    pub const fn deadline(&self) -> Tick {
        self.deadline
    }

    /// Ends the session if the server has taken too long.
    pub fn timeout(&mut self, now: Tick) {
        if now >= self.deadline {
            self.fail(ClientError::TimedOut);
        }
    }

    /// The connection was lost, or the caller gives up. If it cannot send, it should first pass on what it can still
    /// receive: that can be the reason.
    pub fn disconnected(&mut self) {
        // An acceptance counts without its line end, too.
        if self.phase == ClientPhase::EndOfText {
            self.receive(b"\n", self.now);
        }

        let refusal = self.ehlo_refusal.take_if(|_| self.phase == ClientPhase::Hello);
        self.fail(refusal.map_or(ClientError::Disconnected, ClientError::Refused));
    }

    /// Continues after the TLS handshake. What the server has said before is forgotten. RFC 3207 §4.2
    pub fn tls_established(&mut self, bindings: Bindings, now: Tick) {
        if self.phase == ClientPhase::Handshake {
            self.now = now;
            self.tls = Some(bindings);
            self.greet();
            self.restart_timeout();
        }
    }

    /// Sends a message. In `mail` the size is that of the text, and the other fields say what the message needs, not
    /// what its client has announced. What the server does not offer is left out, or [`ClientEvent::Finished`] tells
    /// that it is needed.
    pub fn send(&mut self, mail: &Mail, recipients: &[(EmailAddress, RecipientOptions)], now: Tick) {
        if self.phase != ClientPhase::Idle {
            let results = vec![Err(DeliveryFailure::Unsent); recipients.len()];
            return self.events.push_back(ClientEvent::Finished(results));
        }
        self.now = now;
        self.transaction_end = now + TRANSACTION_TIMEOUT;
        let (offered, has_tls) = (&self.offered, self.tls.is_some());
        self.transaction = ClientTransaction::new(mail, recipients, offered, has_tls, self.needs_reset);
        self.continue_envelope();
        self.restart_timeout();
    }

    /// Adds to the text of the message, which consists of lines that end in CRLF. Send the output before the next
    /// piece.
    pub fn text(&mut self, octets: &[u8], now: Tick) {
        if self.phase == ClientPhase::Text {
            self.now = now;
            self.transaction.text.add(octets, &mut self.output);
            self.restart_timeout();
        }
    }

    /// Sends the envelope of the next message together with the end of this text, which saves a round trip. RFC 2920
    /// §3.1 Its events come after [`ClientEvent::Finished`] of this one, without a call to [`SmtpClient::send`]. Returns
    /// false if the server does not allow that.
    pub fn follow(&mut self, mail: &Mail, recipients: &[(EmailAddress, RecipientOptions)]) -> bool {
        let is_allowed = self.phase == ClientPhase::Text && self.offered.pipelining;
        if is_allowed {
            let has_tls = self.tls.is_some();
            self.next = Some(ClientTransaction::new(
                mail,
                recipients,
                &self.offered,
                has_tls,
                false,
            ));
        }
        is_allowed
    }

    /// Ends the text of the message. From now on it may be delivered.
    pub fn end_text(&mut self, now: Tick) {
        if self.phase == ClientPhase::Text {
            self.now = now;
            self.transaction.text.end(&mut self.output);
            if let Some(next) = &mut self.next {
                next.send(true, &mut self.output);
            }
            self.phase = ClientPhase::EndOfText;
            self.restart_timeout();
        }
    }

    /// Ends the session.
    pub fn quit(&mut self, now: Tick) {
        if self.phase != ClientPhase::Idle {
            return self.disconnected();
        }
        self.now = now;
        self.command(ClientPhase::Quit, "QUIT");
        self.restart_timeout();
    }

    fn become_ready(&mut self) {
        self.settings.login = None;
        self.phase = ClientPhase::Idle;
        self.events.push_back(ClientEvent::Ready);
    }

    /// Waits for the reply to the next command of the envelope, or ends the transaction if nobody is left to send it
    /// to.
    fn continue_envelope(&mut self) {
        let next = self.transaction.next(self.offered.pipelining, &mut self.output);
        match next {
            Some(EnvelopeCommand(phase, recipient)) => {
                self.needs_reset = true;
                (self.phase, self.recipient) = (phase, recipient);
            }
            None => self.finish(),
        }
    }

    fn finish(&mut self) {
        let results = self.transaction.end(&DeliveryFailure::Unsent);
        self.events.push_back(ClientEvent::Finished(results));
        let Some(next) = self.next.take() else {
            return self.become_ready();
        };
        self.transaction = next;
        self.transaction_end = self.now + TRANSACTION_TIMEOUT;
        self.continue_envelope();
    }

    fn command(&mut self, phase: ClientPhase, line: &str) {
        self.output.extend_from_slice(line.as_bytes());
        self.output.extend_from_slice(b"\r\n");
        self.phase = phase;
    }

    fn fail(&mut self, why: ClientError) {
        let phase = mem::replace(&mut self.phase, ClientPhase::Closed);
        self.deadline = Tick::MAX;
        let undecided = match phase {
            ClientPhase::Quit | ClientPhase::Closed => return,
            ClientPhase::Text => DeliveryFailure::Interrupted,
            ClientPhase::EndOfText => DeliveryFailure::Unconfirmed,
            _ => DeliveryFailure::Unsent,
        };
        let results = self.transaction.end(&undecided);
        if !results.is_empty() {
            self.events.push_back(ClientEvent::Finished(results));
        }
        if let Some(mut next) = self.next.take() {
            let results = next.end(&DeliveryFailure::Unsent);
            self.events.push_back(ClientEvent::Finished(results));
        }
        self.events.push_back(ClientEvent::Failed(phase, why));
    }

    fn restart_timeout(&mut self) {
        let (timeout, end) = match self.phase {
            ClientPhase::Idle | ClientPhase::Closed => (Duration::MAX, Tick::MAX),
            ClientPhase::Quit => (QUIT_TIMEOUT, Tick::MAX),
            ClientPhase::Reset | ClientPhase::Mail | ClientPhase::Recipient => {
                (COMMAND_TIMEOUT, self.transaction_end)
            }
            ClientPhase::Data => (DATA_TIMEOUT, self.transaction_end),
            ClientPhase::Text => (TEXT_TIMEOUT, self.transaction_end),
            ClientPhase::EndOfText => (END_TIMEOUT, Tick::MAX),
            _ => (COMMAND_TIMEOUT, Tick::MAX),
        };
        self.deadline = (self.now + timeout).min(end);
    }
}

impl fmt::Display for ClientPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Greeting => "greeting",
            Self::Hello => "EHLO",
            Self::StartTls => "STARTTLS",
            Self::Handshake => "TLS handshake",
            Self::Login => "AUTH",
            Self::Idle => "idle connection",
            Self::Reset => "RSET",
            Self::Mail => "MAIL",
            Self::Recipient => "RCPT",
            Self::Data => "DATA",
            Self::Text => "text",
            Self::EndOfText => "message",
            Self::Quit => "QUIT",
            Self::Closed => "closed connection",
        })
    }
}
