//! The server side of one connection.
//!
//! The caller passes input to [`Pop3Server::receive`], answers the [`Pop3Event`] if there is one, and sends
//! [`Pop3Server::output`]. A long reply is continued with [`Pop3Server::continue_reply`] after its first part was sent. A clone of
//! the session between two calls is a checkpoint, from which [`Pop3Server::recover`] continues after a crash of the caller.

mod commands;

use std::sync::Arc;
use std::time::Duration;

use auth::sasl::lines::{self, ClientSecurity, Mechanisms};
use auth::{LoginDenial, LoginRequest};
use bytes::Bytes;
use message::Tick;
use message::line::{CommandLine, LineReader};

use crate::command::{CommandError, Pop3Command};
use crate::maildrop::{Maildrop, OpenMaildrop};
use crate::text::MessageText;

const TRY_LATER: &str = "[SYS/TEMP] not possible now, try again later";

/// What a listener offers and allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pop3Settings {
    /// The name of this server in its greeting.
    pub hostname: String,
    /// Whether STLS is offered.
    pub stls: bool,
    /// The mechanisms of AUTH. Where there is none, USER is not allowed either.
    pub mechanisms: Mechanisms,
    /// The longest command line in bytes, with its CRLF. RFC 2449 §4 allows 255.
    pub max_line: usize,
    /// Errors after which the session is closed.
    pub max_errors: u32,
    /// Wrong passwords after which the session is closed.
    pub max_failed_logins: u32,
    /// The longest time between two commands. RFC 1939 §3: at least ten minutes
    pub idle_timeout: Duration,
    /// The time limit for the login.
    pub login_timeout: Duration,
    /// The time limit for the whole session.
    pub session_timeout: Duration,
}

/// The server side of one connection.
#[derive(Debug, Clone)]
pub struct Pop3Server {
    settings: Arc<Pop3Settings>,
    security: ClientSecurity,
    /// The argument of USER.
    user: Option<String>,
    /// The open mailbox; `None` until the client has logged in.
    maildrop: Option<OpenMaildrop>,
    expected: Expected,
    lines: LineReader,
    /// Whether the client has ended a line with CRLF.
    uses_crlf: bool,
    /// Whether the next command or SASL response is refused, because the caller has crashed.
    has_crashed: bool,
    counters: Pop3Counters,
    failed_logins: u32,
    started: Tick,
    last_command: Tick,
    event: Option<Pop3Event>,
    output: Vec<u8>,
}

/// What the session expects next: input from the client, or the continuation of a reply.
#[derive(Debug, Clone)]
enum Expected {
    Command,
    SaslResponse,
    TlsHandshake,
    /// More of the reply to LIST or UIDL, after the message with this number.
    Listing {
        has_unique_ids: bool,
        last: usize,
    },
    /// More of the reply to RETR or TOP.
    Message {
        uid: u32,
        /// The first line of the reply.
        reply: String,
        part: u32,
        text: MessageText,
    },
    /// Nothing: the connection is closed.
    End,
}

/// The errors of a client. Wrong passwords are not counted here.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pop3Counters {
    /// The number of refused lines, unknown commands included.
    pub errors: u32,
    /// The number of unknown commands.
    pub unknown_commands: u32,
}

/// What the caller must decide or do.
#[derive(Debug, Clone)]
pub enum Pop3Event {
    /// USER and PASS, or AUTH. Answer with [`Pop3Server::answer_login`].
    Login(LoginRequest),
    /// RETR or TOP. Answer with [`Pop3Server::answer_message`].
    Retrieve {
        /// The UID of the message.
        uid: u32,
        /// The number of the part, from 0.
        part: u32,
    },
    /// QUIT: remove these messages. Answer with [`Pop3Server::answer_quit`].
    Remove(Vec<u32>),
}

/// The result of a step of a log-in.
#[derive(Debug, Clone)]
pub enum Pop3Login {
    /// Send this challenge, and wait for the response.
    Challenge(Vec<u8>),
    /// The client is logged in, and its mailbox is locked for this session.
    Opened(Arc<Maildrop>),
    /// Another session has locked the mailbox.
    InUse,
    /// The log-in has failed.
    Denied(LoginDenial),
}

/// A part of a message.
#[derive(Debug, Clone)]
pub struct MessagePart {
    /// The bytes of this part.
    pub octets: Bytes,
    /// Whether this is the last part of the message.
    pub is_last: bool,
}

impl Pop3Server {
    /// A session with a client that has just connected. The output is the greeting.
    pub fn new(settings: Arc<Pop3Settings>, security: ClientSecurity, now: Tick) -> Self {
        let mut server = Self {
            settings,
            security,
            user: None,
            maildrop: None,
            expected: Expected::Command,
            lines: LineReader::default(),
            uses_crlf: false,
            has_crashed: false,
            counters: Pop3Counters::default(),
            failed_logins: 0,
            started: now,
            last_command: now,
            event: None,
            output: Vec::new(),
        };
        // The greeting has no timestamp in angle brackets, which would announce APOP. RFC 1939 §7
        server.send(&format!("+OK {} POP3 ready", server.settings.hostname));
        server
    }

    /// Processes at most one line. Returns how many octets were consumed.
    pub fn receive(&mut self, input: &Bytes, now: Tick) -> usize {
        if !self.is_ready(input) {
            return 0;
        }
        let is_response = self.is_authenticating();
        let (line, consumed) = self.read_line(input);
        let Some(line) = line else { return consumed };
        self.last_command = now;
        let has_crashed = std::mem::take(&mut self.has_crashed);
        self.expected = Expected::Command;
        match line {
            CommandLine::Endless => self.close("-ERR line too long, closing connection"),
            CommandLine::BareLineFeed => self.refuse("lines must end with CRLF"),
            CommandLine::TooLong => self.refuse("line too long"),
            CommandLine::Complete(_) if has_crashed => self.fail(TRY_LATER),
            CommandLine::Complete(line) if is_response => {
                self.log_in(lines::parse_response(line).map(LoginRequest::Response))
            }
            CommandLine::Complete(line) => match Pop3Command::parse(line) {
                Ok(command) => self.execute(command),
                Err(CommandError::Octet) => self.refuse("only UTF-8 without control characters is allowed"),
                Err(CommandError::Keyword) => {
                    self.counters.unknown_commands += 1;
                    self.refuse("unknown command");
                }
                Err(CommandError::Arguments) => self.refuse("wrong arguments"),
            },
        }
        // Input after QUIT is ignored. Input between STLS and the handshake could come from an attacker. RFC 2595 §4
        if self.has_ended() || self.awaits_tls() {
            return input.len();
        }
        consumed
    }

    /// Reads the next line of input. A bare LF ends a line, too, except before the log-in of a client that has used CRLF: there it
    /// can only come from a name or a password that the client passes on, and what follows must not become a command.
    fn read_line<'i>(&mut self, input: &'i [u8]) -> (Option<CommandLine<'i>>, usize) {
        let (line, consumed) = self.lines.read(input, self.line_limit());
        self.uses_crlf |= matches!(line, Some(CommandLine::Complete(_)));

        if line == Some(CommandLine::BareLineFeed) && (self.maildrop.is_some() || !self.uses_crlf) {
            self.lines = LineReader::default();
            return (input.get(..consumed - 1).map(CommandLine::Complete), consumed);
        }
        (line, consumed)
    }

    /// The event to be answered before the next call.
    pub fn poll(&mut self) -> Option<Pop3Event> {
        self.event.take()
    }

    /// The replies to be sent.
    pub fn output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Whether [`Pop3Server::receive`] would consume any of this input.
    pub fn is_ready(&self, input: &[u8]) -> bool {
        let expects_line = matches!(self.expected, Expected::Command | Expected::SaslResponse);
        expects_line && self.lines.is_ready(input, self.line_limit())
    }

    /// Whether [`Pop3Server::continue_reply`] must be called after the output was sent.
    pub const fn has_more(&self) -> bool {
        matches!(self.expected, Expected::Listing { .. } | Expected::Message { .. })
    }

    /// Continues a long reply.
    pub fn continue_reply(&mut self, now: Tick) {
        self.last_command = now;
        match &self.expected {
            Expected::Listing { has_unique_ids, last } => self.list_after(*last, *has_unique_ids),
            Expected::Message { uid, part, .. } => {
                self.event = Some(Pop3Event::Retrieve {
                    uid: *uid,
                    part: *part,
                });
            }
            _ => {}
        }
    }

    /// When [`Pop3Server::timeout`] must be called.
    pub fn deadline(&self) -> Tick {
        let settings = &self.settings;
        let login = match self.maildrop {
            None => settings.login_timeout.min(settings.session_timeout),
            Some(_) => settings.session_timeout,
        };
        (self.started + login).min(self.last_command + settings.idle_timeout)
    }

    /// Closes the session if the client has taken too long. Nothing is sent, and no message removed. RFC 1939 §3
    pub fn timeout(&mut self, now: Tick) {
        if now >= self.deadline() {
            self.expected = Expected::End;
        }
    }

    /// Closes the session and tells the client why, unless a reply is incomplete. No message is removed.
    pub fn shut_down(&mut self, reason: &str) {
        if !self.has_more() && !self.has_ended() {
            self.fail(&format!("[SYS/TEMP] {reason}"));
        }
        self.expected = Expected::End;
    }

    /// Whether the connection must be closed after the output.
    pub fn has_ended(&self) -> bool {
        matches!(self.expected, Expected::End)
    }

    /// Whether the client waits for the TLS handshake. Unread input must be discarded: it was not encrypted.
    pub fn awaits_tls(&self) -> bool {
        matches!(self.expected, Expected::TlsHandshake)
    }

    /// Continues after the TLS handshake.
    pub fn tls_established(&mut self, security: ClientSecurity) {
        self.security = security;
        self.user = None;
        self.expected = Expected::Command;
    }

    /// Resumes the session from this saved copy after a crash of the caller. `is_interrupted` says that the crash happened while a
    /// command was processed: that command is received again, and refused. A SASL exchange in progress fails. A long reply cannot be
    /// continued, so the connection is closed.
    pub fn recover(mut self, is_interrupted: bool) -> Self {
        let expects_command = matches!(self.expected, Expected::Command) && !self.lines.is_skipping();
        self.has_crashed = self.is_authenticating() || (is_interrupted && expects_command);
        if self.has_more() {
            self.expected = Expected::End;
        }
        self
    }

    /// Whether the next line is a response of SASL.
    pub const fn is_authenticating(&self) -> bool {
        matches!(self.expected, Expected::SaslResponse)
    }

    /// The errors of the client.
    pub const fn counters(&self) -> Pop3Counters {
        self.counters
    }

    /// Gives messages of the open mailbox the unique-ids that clients know from another server, by UID. They must be printable
    /// ASCII without spaces.
    pub fn keep_unique_ids(&mut self, ids: std::collections::BTreeMap<u32, String>) {
        if let Some(maildrop) = &mut self.maildrop {
            maildrop.kept_ids = Arc::new(ids);
        }
    }

    /// Refuses DELE in the open mailbox.
    pub const fn forbid_deletion(&mut self) {
        if let Some(maildrop) = &mut self.maildrop {
            maildrop.is_read_only = true;
        }
    }

    /// Answers [`Pop3Event::Login`] for a right password that may not read the mailbox.
    pub fn refuse_mailbox(&mut self) {
        self.close("-ERR [SYS/PERM] this password may not read the INBOX");
    }

    /// Answers [`Pop3Event::Login`].
    pub fn answer_login(&mut self, answer: Pop3Login) {
        match answer {
            Pop3Login::Challenge(challenge) => {
                self.expected = Expected::SaslResponse;
                self.send(&format!("+ {}", lines::encode_challenge(&challenge)));
            }
            Pop3Login::Opened(maildrop) => {
                let maildrop = OpenMaildrop::new(maildrop);
                let (count, octets) = maildrop.total();
                self.maildrop = Some(maildrop);
                self.send(&format!("+OK {count} messages ({octets} octets)"));
            }
            Pop3Login::InUse => self.fail("[IN-USE] another session has this mailbox"),
            Pop3Login::Denied(LoginDenial::Malformed) => self.refuse("malformed response"),
            Pop3Login::Denied(LoginDenial::Temporary) => self.fail(TRY_LATER),
            Pop3Login::Denied(LoginDenial::Credentials) => {
                self.failed_logins += 1;
                if self.failed_logins >= self.settings.max_failed_logins {
                    self.close("-ERR [AUTH] wrong name or password, closing connection");
                } else {
                    self.fail("[AUTH] wrong name or password");
                }
            }
        }
    }

    /// Answers [`Pop3Event::Retrieve`]: `None` if the message cannot be read.
    pub fn answer_message(&mut self, answer: Option<MessagePart>) {
        let Expected::Message {
            reply, part, text, ..
        } = &mut self.expected
        else {
            return;
        };
        let is_first = *part == 0;
        let Some(answer) = answer else {
            // The client must not take a part of a message for the whole.
            self.expected = if is_first {
                Expected::Command
            } else {
                Expected::End
            };
            if is_first {
                self.fail("[SYS/TEMP] this message cannot be read now");
            }
            return;
        };
        if is_first {
            self.output.extend_from_slice(format!("{reply}\r\n").as_bytes());
        }
        *part += 1;
        if text.write(&answer.octets, &mut self.output) || answer.is_last {
            text.finish(&mut self.output);
            self.expected = Expected::Command;
        }
    }

    /// Answers [`Pop3Event::Remove`]: whether all messages are removed.
    pub fn answer_quit(&mut self, is_removed: bool) {
        self.close(match is_removed {
            true => "+OK bye",
            false => "-ERR [SYS/TEMP] some deleted messages not removed",
        });
    }

    fn line_limit(&self) -> usize {
        if self.is_authenticating() {
            lines::MAX_LINE
        } else {
            self.settings.max_line
        }
    }

    fn send(&mut self, line: &str) {
        self.output.extend_from_slice(line.as_bytes());
        self.output.extend_from_slice(b"\r\n");
    }

    /// Replies with an error that is not the fault of the client.
    fn fail(&mut self, reason: &str) {
        self.send(&format!("-ERR {reason}"));
    }

    fn refuse(&mut self, reason: &str) {
        self.counters.errors += 1;
        if self.counters.errors >= self.settings.max_errors {
            return self.close("-ERR too many errors, closing connection");
        }
        self.fail(reason);
    }

    fn close(&mut self, reply: &str) {
        self.send(reply);
        self.expected = Expected::End;
    }
}
