//! The server side of one connection.
//!
//! The caller passes input to [`ManageSieveServer::receive`], answers the event if there is one, and sends the output. A command is
//! consumed only when it is complete, so a clone between two calls is small. It is the checkpoint for [`ManageSieveServer::recover`].

use std::{mem, sync::Arc, time::Duration};

use auth::{
    Login, LoginDenial, LoginRequest, LoginStep,
    sasl::lines::{self, ClientSecurity, LineError, MAX_LINE, Mechanisms},
};
use message::{AccountId, Tick};

use crate::{
    command::{ManageSieveCommand, ScriptAnswer, ScriptRefusal, ScriptRequest},
    wire::{self, CommandFrame, Token, string},
};

/// The largest oversized script, in bytes, that is still read and discarded so that the session can continue.
const MAX_DISCARDED: usize = 16 << 20;

/// What a listener offers and allows.
#[derive(Debug, Clone)]
pub struct ManageSieveSettings {
    /// Whether STARTTLS is offered.
    pub starttls: bool,
    /// The mechanisms of AUTHENTICATE.
    pub mechanisms: Mechanisms,
    /// The extensions of Sieve.
    pub extensions: &'static [&'static str],
    /// The most redirects in one run of a script.
    pub max_redirects: usize,
    /// The largest script, in bytes.
    pub max_script: usize,
    /// Refused commands after which the session is closed. Errors in scripts do not count.
    pub max_errors: u32,
    /// Wrong passwords after which the session is closed.
    pub max_failed_logins: u32,
    /// The time limit for the login.
    pub login_timeout: Duration,
    /// The longest time between two commands after the login. RFC 5804 §1.2: at least 30 minutes
    pub idle_timeout: Duration,
}

/// What the caller must decide or do.
#[derive(Debug, Clone)]
pub enum ManageSieveEvent {
    /// AUTHENTICATE. Answer with [`ManageSieveServer::answer_login`].
    Login(LoginRequest),
    /// A command of this account. Answer with [`ManageSieveServer::answer_script`].
    Script(AccountId, ScriptRequest),
}

/// The server side of one connection.
#[derive(Debug, Clone)]
pub struct ManageSieveServer {
    settings: Arc<ManageSieveSettings>,
    security: ClientSecurity,
    login: Option<Login>,
    expected: Expected,
    /// Whether the next command or response is refused, because the caller has crashed.
    has_crashed: bool,
    errors: u32,
    failed_logins: u32,
    /// When the time for the log-in began.
    started: Tick,
    last_command: Tick,
    event: Option<ManageSieveEvent>,
    output: String,
}

/// The input that the server expects next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Command,
    SaslResponse,
    /// This many bytes of a literal that is too large, then the rest of its command.
    Discarded(usize),
    TlsHandshake,
    End,
}

impl ManageSieveServer {
    /// A session with a client that has just connected. The output is the greeting.
    pub fn new(settings: Arc<ManageSieveSettings>, security: ClientSecurity, now: Tick) -> Self {
        let mut server = Self {
            settings,
            security,
            login: None,
            expected: Expected::Command,
            has_crashed: false,
            errors: 0,
            failed_logins: 0,
            started: now,
            last_command: now,
            event: None,
            output: String::new(),
        };
        server.capabilities();
        server
    }

    /// Whether [`Self::receive`] would consume any of this input.
    pub fn is_ready(&self, input: &[u8]) -> bool {
        match self.expected {
            Expected::Discarded(1..) => !input.is_empty(),
            _ => self.frame(input).is_some(),
        }
    }

    /// Processes at most one command. Returns how many octets were consumed.
    pub fn receive(&mut self, input: &[u8], now: Tick) -> usize {
        if let Expected::Discarded(left @ 1..) = self.expected {
            self.expected = Expected::Discarded(left.saturating_sub(input.len()));
            return left.min(input.len());
        }
        let may_discard = self.login.is_some() && self.expected == Expected::Command;
        match self.frame(input) {
            None => return 0,
            Some(CommandFrame::Complete(length)) => {
                self.last_command = now;
                self.receive_complete(input.get(..length).unwrap_or_default());
                if !self.has_ended() && !self.awaits_tls() {
                    return length;
                }
            }
            Some(CommandFrame::LargeLiteral { start, size }) if may_discard && size <= MAX_DISCARDED => {
                self.expected = Expected::Discarded(size);
                return start;
            }
            Some(CommandFrame::LargeLiteral { .. } | CommandFrame::Endless) => {
                self.errors += 1;
                self.close("BYE", "the command is too long");
            }
        }
        // Input between STARTTLS and the handshake could come from an attacker. RFC 5804 §2.2
        input.len()
    }

    /// The event to be answered before the next call.
    pub fn poll(&mut self) -> Option<ManageSieveEvent> {
        self.event.take()
    }

    /// The replies to be sent.
    pub fn output(&mut self) -> String {
        mem::take(&mut self.output)
    }

    /// Answers [`ManageSieveEvent::Login`].
    pub fn answer_login(&mut self, step: LoginStep) {
        match step {
            LoginStep::Challenge(challenge) => {
                self.expected = Expected::SaslResponse;
                self.send(&string(&lines::encode_challenge(&challenge)));
            }
            LoginStep::Accepted(login) => {
                self.login = Some(login);
                self.reply("OK", "logged in");
            }
            LoginStep::Denied(LoginDenial::Malformed) => self.refuse("NO", "malformed response"),
            LoginStep::Denied(LoginDenial::Temporary) => self.fail(&ScriptRefusal::Temporary),
            LoginStep::Denied(LoginDenial::Credentials) => {
                self.failed_logins += 1;
                match self.failed_logins < self.settings.max_failed_logins {
                    true => self.reply("NO", "wrong name or password"),
                    false => self.close("BYE", "wrong name or password"),
                }
            }
        }
    }

    /// Answers [`ManageSieveEvent::Script`].
    pub fn answer_script(&mut self, answer: Result<ScriptAnswer, ScriptRefusal>) {
        match answer {
            Err(why) => return self.fail(&why),
            Ok(ScriptAnswer::Done) => {}
            Ok(ScriptAnswer::Source(source)) => self.send(&wire::literal(&source)),
            Ok(ScriptAnswer::Names(names, active)) => {
                for name in &names {
                    let mark = if active.as_ref() == Some(name) {
                        " ACTIVE"
                    } else {
                        ""
                    };
                    self.send(&(string(name) + mark));
                }
            }
        }
        self.reply("OK", "done");
    }

    /// When [`Self::timeout`] must be called.
    pub fn deadline(&self) -> Tick {
        match self.login {
            None => self.started + self.settings.login_timeout,
            Some(_) => self.last_command + self.settings.idle_timeout,
        }
    }

    /// Closes the session if the client has taken too long.
    pub fn timeout(&mut self, now: Tick) {
        if now >= self.deadline() {
            self.close("BYE", "timeout");
        }
    }

    /// Closes the session and tells the client why.
    pub fn shut_down(&mut self, reason: &str) {
        self.close("BYE (TRYLATER)", reason);
    }

    /// Whether the connection must be closed after the output.
    pub fn has_ended(&self) -> bool {
        self.expected == Expected::End
    }

    /// Whether the client waits for the TLS handshake.
    pub fn awaits_tls(&self) -> bool {
        self.expected == Expected::TlsHandshake
    }

    /// Continues after the TLS handshake, with the capabilities. RFC 5804 §2.2
    pub fn tls_established(&mut self, security: ClientSecurity) {
        (self.security, self.expected) = (security, Expected::Command);
        self.capabilities();
    }

    /// Resumes the session from this saved copy after a crash of the caller. `is_interrupted` says that the crash happened while a
    /// command was processed: that command is received again, and refused. A SASL exchange in progress fails.
    pub fn recover(mut self, is_interrupted: bool) -> Self {
        self.has_crashed = self.is_authenticating() || (is_interrupted && self.expected == Expected::Command);
        self
    }

    /// Whether the next input is a response of SASL.
    pub fn is_authenticating(&self) -> bool {
        self.expected == Expected::SaslResponse
    }

    /// Whether the next input belongs to a command that is too large.
    pub const fn is_discarding(&self) -> bool {
        matches!(self.expected, Expected::Discarded(_))
    }

    /// The account that is logged in.
    pub fn account(&self) -> Option<AccountId> {
        self.login.as_ref().map(|login| login.account)
    }

    /// How many commands were refused. Wrong passwords and errors in scripts do not count.
    pub const fn errors(&self) -> u32 {
        self.errors
    }

    fn frame(&self, input: &[u8]) -> Option<CommandFrame> {
        match self.login {
            _ if self.has_ended() || self.awaits_tls() => None,
            None => wire::frame(input, MAX_LINE),
            Some(_) => wire::frame(input, MAX_LINE + self.settings.max_script),
        }
    }

    fn receive_complete(&mut self, text: &[u8]) {
        let has_crashed = mem::take(&mut self.has_crashed);
        match mem::replace(&mut self.expected, Expected::Command) {
            Expected::Discarded(_) => self.fail(&ScriptRefusal::TooLarge),
            _ if has_crashed => self.fail(&ScriptRefusal::Temporary),
            Expected::SaslResponse => match wire::tokens(text).as_deref() {
                Some([Token::Text(response)]) => self
                    .continue_login(lines::parse_response(response.as_bytes()).map(LoginRequest::Response)),
                _ => self.refuse("NO", "expected a string"),
            },
            _ => match ManageSieveCommand::parse(text) {
                Ok(command) => self.execute(command),
                Err(why) => self.refuse("NO", why),
            },
        }
    }

    fn execute(&mut self, command: ManageSieveCommand) {
        use ManageSieveCommand::*;
        match (self.account(), command) {
            (_, Capability) => self.capabilities(),
            (_, Logout) => self.close("OK", "bye"),
            (_, Noop(None)) => self.reply("OK", "done"),
            (_, Noop(Some(tag))) => self.reply(&format!("OK (TAG {})", string(&tag)), "done"),
            (_, StartTls) if self.offers_tls() => {
                self.reply("OK", "begin TLS");
                self.expected = Expected::TlsHandshake;
            }
            (_, StartTls) => self.refuse("NO", "STARTTLS is not available"),
            (None, Authenticate(name, initial)) => {
                let initial = initial.as_deref().map(str::as_bytes);
                let mechanisms = &self.settings.mechanisms;
                self.continue_login(mechanisms.begin(self.security, name.as_bytes(), initial));
            }
            (None, Unauthenticate | Script(_)) => self.refuse("NO", "log in first"),
            (Some(_), Authenticate(..)) => self.refuse("NO", "already logged in"),
            (Some(_), Unauthenticate) => {
                (self.login, self.started) = (None, self.last_command);
                self.reply("OK", "logged out");
            }
            (Some(account), Script(request)) => {
                let size = match &request {
                    ScriptRequest::HaveSpace(_, size) => *size,
                    ScriptRequest::Check(source) | ScriptRequest::Put(_, source) => source.len(),
                    _ => 0,
                };
                match size > self.settings.max_script {
                    true => self.fail(&ScriptRefusal::TooLarge),
                    false => self.event = Some(ManageSieveEvent::Script(account, request)),
                }
            }
        }
    }

    fn continue_login(&mut self, request: Result<LoginRequest, LineError>) {
        match request {
            Ok(request) => self.event = Some(ManageSieveEvent::Login(request)),
            Err(LineError::TlsRequired) => self.refuse("NO (ENCRYPT-NEEDED)", "use STARTTLS first"),
            Err(LineError::UnknownMechanism) => self.refuse("NO", "unknown mechanism"),
            Err(LineError::Cancelled) => self.refuse("NO", "the exchange is cancelled"),
            Err(LineError::NotBase64) => self.refuse("NO", "not base64"),
        }
    }

    /// Writes the capability response. RFC 5804 §1.7
    fn capabilities(&mut self) {
        self.reply("\"IMPLEMENTATION\"", "Angarium");
        self.reply("\"VERSION\"", "1.0");
        self.reply("\"SIEVE\"", &self.settings.extensions.join(" "));
        self.reply("\"NOTIFY\"", "mailto");
        self.reply("\"MAXREDIRECTS\"", &self.settings.max_redirects.to_string());
        self.send("\"UNAUTHENTICATE\"");
        match self.login.clone() {
            None => self.reply("\"SASL\"", &self.settings.mechanisms.names(self.security)),
            Some(login) => self.reply("\"OWNER\"", &login.name),
        }
        if self.offers_tls() {
            self.send("\"STARTTLS\"");
        }
        self.reply("OK", "ready");
    }

    fn offers_tls(&self) -> bool {
        self.settings.starttls && self.security == ClientSecurity::Clear && self.login.is_none()
    }

    fn send(&mut self, line: &str) {
        self.output.extend([line, "\r\n"]);
    }

    fn reply(&mut self, head: &str, text: &str) {
        self.send(&format!("{head} {}", string(text)));
    }

    /// Sends the error reply for a refused script command. It is not counted as a protocol error, because a correct client can get it
    /// too.
    fn fail(&mut self, why: &ScriptRefusal) {
        let (head, text) = why.reply();
        self.reply(head, text);
    }

    fn refuse(&mut self, head: &str, text: &str) {
        self.errors += 1;
        match self.errors < self.settings.max_errors {
            true => self.reply(head, text),
            false => self.close("BYE", "too many errors"),
        }
    }

    fn close(&mut self, head: &str, text: &str) {
        if mem::replace(&mut self.expected, Expected::End) != Expected::End {
            self.reply(head, text);
        }
    }
}
