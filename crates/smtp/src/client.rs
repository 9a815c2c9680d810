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

/// Timeout for the server's greeting, and for its reply to a command. RFC 5321 §4.5.3.2.1 to §4.5.3.2.3
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Timeout for the server's reply to DATA. RFC 5321 §4.5.3.2.4
const DATA_TIMEOUT: Duration = Duration::from_secs(2 * 60);
/// Timeout for the server to read one piece of the message text. RFC 5321 §4.5.3.2.5
const TEXT_TIMEOUT: Duration = Duration::from_secs(3 * 60);
/// Timeout for the server's reply to the end of the message. A shorter timeout would cause duplicates, because the client would
/// retry a message that the server is still storing. RFC 5321 §4.5.3.2.6
const FINAL_REPLY_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Time limit for a transaction, from its first command to the end of the message text.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);
/// Timeout for the server's reply to QUIT.
const QUIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings of one outgoing SMTP or LMTP session.
#[derive(Debug, Clone)]
pub struct ClientSettings {
    /// The name of this host in EHLO.
    pub hostname: String,
    /// Whether the server speaks LMTP.
    pub is_lmtp: bool,
    /// Whether STARTTLS is used.
    pub start_tls: StartTls,
    /// The credentials for AUTH, or `None` to send without logging in.
    pub login: Option<ClientLogin>,
}

/// Whether STARTTLS is used. RFC 3207
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartTls {
    /// STARTTLS is never sent. Unless the connection is encrypted from the start, even passwords are sent in clear text.
    Never,
    /// STARTTLS is used if the server offers and accepts it. Passwords are sent only under TLS.
    IfOffered,
    /// The session fails if the server does not offer or accept STARTTLS.
    Required,
}

/// The client's side of one connection.
pub struct SmtpClient {
    settings: ClientSettings,
    /// The channel bindings, if the connection is encrypted.
    tls: Option<Bindings>,
    phase: ClientPhase,
    /// Which of EHLO, HELO and LHLO was sent last.
    hello: Greeting,
    offered: ServerExtensions,
    login: Option<LoginExchange>,
    /// The SASL mechanism of the last AUTH command.
    mechanism: Option<&'static str>,
    untried_mechanisms: VecDeque<&'static str>,
    /// The reply that refused EHLO. A server that blocks our host may give its reason only once, and then hang up at HELO.
    ehlo_refusal: Option<ServerReply>,
    transaction: ClientTransaction,
    /// The transaction of the next message, whose envelope is pipelined after the text of the current message.
    next: Option<ClientTransaction>,
    /// Index of the recipient whose reply to RCPT is awaited.
    recipient: usize,
    /// Whether the server may still have an unfinished transaction, so that RSET must precede the next MAIL.
    needs_reset: bool,
    replies: ReplyReader,
    now: Tick,
    deadline: Tick,
    transaction_end: Tick,
    events: VecDeque<ClientEvent>,
    output: Vec<u8>,
}

/// An event that the caller of [`SmtpClient`] must handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// Begin the TLS handshake, and then call [`SmtpClient::tls_established`].
    StartTls,
    /// The server can take a message: call [`SmtpClient::send`] or [`SmtpClient::quit`] at any time.
    Ready,
    /// Send the text of the message with [`SmtpClient::text`] and [`SmtpClient::end_text`].
    SendText,
    /// The delivery result for each recipient of a message, in the order in which the recipients were given.
    Finished(Vec<RecipientResult>),
    /// The session has failed in the given phase, with the given error.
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
    /// The server has sent something that is not an SMTP reply.
    #[error(transparent)]
    Malformed(#[from] ReplyError),
    /// TLS is required, and STARTTLS is not offered.
    #[error("the server does not offer STARTTLS")]
    TlsNotOffered,
    /// The server offers no SASL mechanism that the client can use. All messages must stay in the queue.
    #[error("the server offers no usable mechanism to log in")]
    LoginNotOffered,
    /// The server refuses the login. All messages must stay in the queue.
    #[error("the log-in was refused: {0}")]
    LoginRefused(ServerReply),
    /// The server violates the SASL mechanism, or could not prove that it knows the password. All messages must stay in the
    /// queue.
    #[error("the server could not prove its identity in the log-in")]
    LoginUnproven,
    /// The server did not reply, or did not read our data, before the timeout.
    #[error("timed out")]
    TimedOut,
    /// The connection was lost.
    #[error("connection lost")]
    Disconnected,
}

/// The step of the SMTP dialogue at which the client is waiting. It is displayed as the pending command, or as a short
/// description.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientPhase {
    /// Waiting for the server's 220 greeting.
    Greeting,
    /// Waiting for the reply to EHLO, HELO or LHLO.
    Hello,
    /// Waiting for the reply to STARTTLS.
    StartTls,
    /// Waiting for the caller to complete the TLS handshake.
    Handshake,
    /// Waiting for a challenge or the final reply of AUTH.
    Login,
    /// Waiting for the caller to send a message or to quit.
    Idle,
    /// Waiting for the reply to RSET.
    Reset,
    /// Waiting for the reply to MAIL.
    Mail,
    /// Waiting for the reply to RCPT.
    Recipient,
    /// Waiting for the reply to DATA.
    Data,
    /// Waiting for the caller to supply the message text.
    Text,
    /// Waiting for the reply to the dot that ends the message.
    EndOfText,
    /// Waiting for the reply to QUIT.
    Quit,
    /// The session has ended.
    Closed,
}

impl SmtpClient {
    /// Starts a session on a new connection. `tls` holds the channel bindings if the connection is encrypted from the start.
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

    /// The SASL mechanism of the last AUTH command. After [`ClientEvent::Ready`], this is the mechanism that succeeded.
    pub const fn login_mechanism(&self) -> Option<&'static str> {
        self.mechanism
    }

    /// Whether the server answered EHLO with a temporary error (4xx), so that [`Self::extensions`] may lack extensions that it
    /// supports.
    pub fn has_deferred_ehlo(&self) -> bool {
        self.ehlo_refusal.as_ref().is_some_and(|reply| reply.code < 500)
    }

    /// Processes input from the server. During a SCRAM login this can take half a second of CPU time, if the server asks for the
    /// highest allowed iteration count.
    pub fn receive(&mut self, input: &[u8], now: Tick) {
        self.now = now;
        let mut rest = input;
        // Input between the reply to STARTTLS and the TLS handshake is dropped: it was not encrypted, so an attacker could have
        // injected it.
        while !rest.is_empty() && !matches!(self.phase, ClientPhase::Handshake | ClientPhase::Closed) {
            match self.replies.receive(rest) {
                Ok((consumed, reply)) => {
                    rest = rest.get(consumed..).unwrap_or_default();
                    if let Some(reply) = reply {
                        self.receive_reply(reply);
                        self.restart_timeout();
                    }
                }
                Err(error) => self.fail(error.into()),
            }
        }
    }

    /// Takes the next event that the caller must handle.
    pub fn poll(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Takes the bytes that the caller must send to the server.
    pub fn output(&mut self) -> Bytes {
        mem::take(&mut self.output).into()
    }

    /// Whether the caller must close the connection after sending the remaining output.
    pub fn has_ended(&self) -> bool {
        self.phase == ClientPhase::Closed
    }

    /// The step of the SMTP dialogue at which the client is waiting.
    pub const fn phase(&self) -> ClientPhase {
        self.phase
    }

    /// The extensions that the server has listed in its reply to EHLO or LHLO.
    pub const fn extensions(&self) -> &ServerExtensions {
        &self.offered
    }

    /// The time at which the caller must call [`SmtpClient::timeout`]. This deadline also applies to sending the output.
    pub const fn deadline(&self) -> Tick {
        self.deadline
    }

    /// Ends the session if the server has taken too long.
    pub fn timeout(&mut self, now: Tick) {
        if now >= self.deadline {
            self.fail(ClientError::TimedOut);
        }
    }

    /// Ends the session because the connection was lost or the caller gives up. After a failed write, the caller should first
    /// pass any input that is still readable to [`Self::receive`], because that input may hold the server's reason for hanging
    /// up.
    pub fn disconnected(&mut self) {
        // Complete a last reply that lacks its line end: if that reply accepts the message, a retry would deliver a duplicate.
        if self.phase == ClientPhase::EndOfText {
            self.receive(b"\n", self.now);
        }

        let refusal = self.ehlo_refusal.take_if(|_| self.phase == ClientPhase::Hello);
        self.fail(refusal.map_or(ClientError::Disconnected, ClientError::Refused));
    }

    /// Continues after the TLS handshake with a new EHLO, which replaces the extensions that were offered in clear text.
    /// RFC 3207 §4.2
    pub fn tls_established(&mut self, bindings: Bindings, now: Tick) {
        if self.phase == ClientPhase::Handshake {
            self.now = now;
            self.tls = Some(bindings);
            self.send_hello();
            self.restart_timeout();
        }
    }

    /// Begins to send a message. In `mail`, the size is the real size of the text, and the other fields say which extensions the
    /// message needs, whatever its original sender announced. A parameter that the server does not offer is left out. If the
    /// message cannot do without that parameter, [`ClientEvent::Finished`] reports a failure.
    pub fn send(&mut self, mail: &Mail, recipients: &[(EmailAddress, RecipientOptions)], now: Tick) {
        if self.phase != ClientPhase::Idle {
            let results = vec![Err(DeliveryFailure::Unsent); recipients.len()];
            return self.events.push_back(ClientEvent::Finished(results));
        }

        self.now = now;
        self.transaction_end = now + TRANSACTION_TIMEOUT;

        let offered = &self.offered;
        let has_tls = self.tls.is_some();
        self.transaction = ClientTransaction::new(mail, recipients, offered, has_tls, self.needs_reset);
        self.continue_envelope();
        self.restart_timeout();
    }

    /// Adds a piece of the message text, whose lines end in CRLF. The caller must send the output before it adds the next piece.
    pub fn text(&mut self, bytes: &[u8], now: Tick) {
        if self.phase == ClientPhase::Text {
            self.now = now;
            self.transaction.text.add(bytes, &mut self.output);
            self.restart_timeout();
        }
    }

    /// Pipelines the envelope of the next message after the end of the current text, which saves a round trip (RFC 2920 §3.1).
    /// The events of the next message follow [`ClientEvent::Finished`] of the current message, without a call to
    /// [`SmtpClient::send`].
    ///
    /// Returns false if the server does not offer PIPELINING, or if no text is being sent.
    pub fn follow(&mut self, mail: &Mail, recipients: &[(EmailAddress, RecipientOptions)]) -> bool {
        if self.phase != ClientPhase::Text || !self.offered.pipelining {
            return false;
        }

        let has_tls = self.tls.is_some();
        let needs_reset = false;
        let next = ClientTransaction::new(mail, recipients, &self.offered, has_tls, needs_reset);
        self.next = Some(next);
        true
    }

    /// Ends the message text with the final dot. From now on the server may deliver the message.
    pub fn end_text(&mut self, now: Tick) {
        if self.phase == ClientPhase::Text {
            self.now = now;
            self.transaction.text.end(&mut self.output);
            if let Some(next) = &mut self.next {
                next.write_next_commands(true, &mut self.output);
            }
            self.phase = ClientPhase::EndOfText;
            self.restart_timeout();
        }
    }

    /// Ends the session: with QUIT if the client is idle, and otherwise as if the connection had been lost.
    pub fn quit(&mut self, now: Tick) {
        if self.phase != ClientPhase::Idle {
            return self.disconnected();
        }

        self.now = now;
        self.send_command(ClientPhase::Quit, "QUIT");
        self.restart_timeout();
    }

    fn become_ready(&mut self) {
        self.settings.login = None;
        self.phase = ClientPhase::Idle;
        self.events.push_back(ClientEvent::Ready);
    }

    /// Advances to the next command of the envelope, or finishes the transaction if no recipient is left.
    fn continue_envelope(&mut self) {
        let next = self
            .transaction
            .next_awaited_command(self.offered.pipelining, &mut self.output);
        match next {
            Some(EnvelopeCommand(phase, recipient)) => {
                self.needs_reset = true;
                self.phase = phase;
                self.recipient = recipient;
            }
            None => self.finish_transaction(),
        }
    }

    /// Reports the results of the current transaction, and continues with the pipelined next transaction, if there is one.
    fn finish_transaction(&mut self) {
        let results = self.transaction.end(&DeliveryFailure::Unsent);
        self.events.push_back(ClientEvent::Finished(results));

        let Some(next) = self.next.take() else {
            return self.become_ready();
        };

        self.transaction = next;
        self.transaction_end = self.now + TRANSACTION_TIMEOUT;
        self.continue_envelope();
    }

    fn send_command(&mut self, phase: ClientPhase, line: &str) {
        self.output.extend_from_slice(line.as_bytes());
        self.output.extend_from_slice(b"\r\n");
        self.phase = phase;
    }

    /// Closes the session, and reports a result for every recipient that has none yet.
    fn fail(&mut self, error: ClientError) {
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

        self.events.push_back(ClientEvent::Failed(phase, error));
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
            ClientPhase::EndOfText => (FINAL_REPLY_TIMEOUT, Tick::MAX),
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
