//! Reads command lines, and dispatches each command by the stage of the session. Also handles the commands that concern the
//! session itself: EHLO, STARTTLS and XCLIENT.

use bytes::Bytes;
use message::Greeting;
use message::line::{CommandLine, LineReader};

use super::{Expected, Hello, SmtpEvent, SmtpServer, Stage};
use crate::command::{SmtpCommand, Syntax, Xclient, has_verb};
use crate::reply::{SmtpReply, table};
use crate::settings::Mode;

impl<R> SmtpServer<R> {
    /// Reads one line, which is a command or a SASL response, and returns the number of consumed bytes.
    pub(super) fn receive_line(&mut self, input: &Bytes) -> usize {
        let is_response = self.is_authenticating();
        let is_auth = is_response || has_verb(input, b"AUTH");

        let (mut line, consumed) = self.lines.read(input, self.line_limit(input));
        if line == Some(CommandLine::BareLineFeed) && self.allows_bare_line_feed(input) {
            self.lines = LineReader::default();
            self.uses_line_feeds = true;
            line = input.get(..consumed - 1).map(CommandLine::Complete);
        }

        self.has_more_input = consumed < input.len();
        match line {
            None => {}
            Some(CommandLine::Complete(line)) if is_response => self.receive_response(line),
            Some(CommandLine::Complete(line)) => self.receive_command(line),
            Some(CommandLine::Endless) => self.close(table::ENDLESS_LINE),
            Some(_) if !is_response && has_verb(input, b"BDAT") => {
                self.refuse_chunk_and_close(table::BAD_ARGUMENT)
            }
            Some(refused) => {
                self.expected = Expected::Command;
                self.has_crashed = false;
                match self.count_command_and_check_limits() {
                    Some(reply) => self.close(reply),
                    None if refused == CommandLine::BareLineFeed => self.refuse(table::BARE_LINE_FEED),
                    None if is_auth => self.refuse(table::AUTH_LINE_TOO_LONG),
                    None => self.refuse(table::LINE_TOO_LONG),
                }
            }
        }

        // Input after QUIT is ignored. Input between STARTTLS and the handshake could come from an attacker.
        if self.has_ended() || self.awaits_tls() {
            return input.len();
        }
        consumed
    }

    /// Whether a bare LF may end this command. A script that ends its first EHLO with a bare LF uses no other line end. If a
    /// client has used CRLF, however, an LF can only come from an address that the client passes on, and accepting it would allow
    /// command injection.
    fn allows_bare_line_feed(&self, input: &[u8]) -> bool {
        let is_first = self.hello.is_none() && self.transactions == 0;
        let is_hello = [b"EHLO", b"HELO", b"LHLO"]
            .into_iter()
            .any(|verb| has_verb(input, verb));
        self.uses_line_feeds || (!self.settings.strict && is_first && is_hello)
    }

    fn receive_command(&mut self, line: &[u8]) {
        // Trimming also removes the extra CR of a client that writes CRLF to a stream in Windows text mode.
        let line = if self.settings.strict {
            line
        } else {
            line.trim_ascii()
        };

        if let Some(reply) = self.count_command_and_check_limits() {
            return self.close(reply);
        }

        // After a crash of the caller, the command that caused the crash arrives again, and is refused.
        if std::mem::take(&mut self.has_crashed) && !line.eq_ignore_ascii_case(b"QUIT") {
            // Do not parse the line, because the parser may be what crashed. BDAT is the exception: its length is needed to skip
            // the chunk.
            if !has_verb(line, b"BDAT") {
                self.refuse(table::LOCAL_ERROR);
                return self.close_if_text_follows_refused_data(line);
            }
            if self.body().is_none() {
                self.refuse_chunks(table::LOCAL_ERROR);
            }
        }

        let syntax = Syntax {
            settings: &self.settings,
            is_extended: self
                .hello
                .as_ref()
                .is_none_or(|hello| hello.greeting != Greeting::Helo),
            has_tls: self.has_tls(),
            has_auth: self.login.is_some()
                || self.settings.mechanisms.offered(self.security).next().is_some(),
            is_utf8: self.is_utf8(),
        };

        match SmtpCommand::parse(line, syntax) {
            Ok(command) => self.execute(command),
            Err(reply) if has_verb(line, b"BDAT") => self.refuse_chunk_and_close(reply),
            Err(reply) => self.refuse(reply),
        }
        self.close_if_text_follows_refused_data(line);
    }

    /// Closes the session if DATA was refused but the client has already sent its message, without waiting for 354. That message
    /// would otherwise be executed as commands. RFC 5321 §4.1.1.4
    fn close_if_text_follows_refused_data(&mut self, line: &[u8]) {
        let is_accepted = matches!(self.events.back(), Some(SmtpEvent::BodyBegin));
        if self.has_more_input && has_verb(line, b"DATA") && !is_accepted && !self.has_ended() {
            self.close(table::UNSYNCHRONIZED);
        }
    }

    fn stage(&self) -> Stage {
        let needs_hello = self.settings.strict || self.settings.mode == Mode::Lmtp;
        match &self.transaction {
            None if needs_hello && self.hello.is_none() => Stage::Greeted,
            None => Stage::Ready,
            Some(transaction) if transaction.body.is_none() => Stage::Envelope,
            Some(_) => Stage::Chunks,
        }
    }

    /// Executes a command if the stage of the session allows it, and refuses it otherwise. RFC 5321 §4.1.4
    fn execute(&mut self, command: SmtpCommand<'_>) {
        match (self.stage(), command) {
            (_, SmtpCommand::Hello { name, greeting }) => self.answer_hello(&name, greeting),
            (_, SmtpCommand::Noop) => self.send(&table::OK),
            (_, SmtpCommand::Help) => self.send(&table::HELP),
            (_, SmtpCommand::Verify) => self.send(&table::CANNOT_VERIFY),
            (_, SmtpCommand::Reset) => {
                self.end_transaction();
                self.send(&table::OK);
            }
            (_, SmtpCommand::Quit) => self.close(table::BYE),
            (_, SmtpCommand::OtherProtocol) => self.close(table::NOT_SMTP),
            (_, SmtpCommand::Xclient(argument)) => self.handle_xclient(argument),
            (stage, SmtpCommand::Chunk(chunk)) => self.begin_chunk(chunk, &stage),
            (Stage::Greeted, _) => self.refuse(table::HELLO_FIRST),
            (Stage::Chunks, SmtpCommand::Mail(_)) => self.refuse(table::MAIL_GIVEN),
            (Stage::Chunks, _) => self.refuse(table::CHUNKS_BEGUN),
            (_, SmtpCommand::StartTls) => self.start_tls(),
            (Stage::Ready, SmtpCommand::Auth { mechanism, initial }) => self.authenticate(mechanism, initial),
            (Stage::Envelope, SmtpCommand::Auth { .. }) => self.refuse(table::AUTH_IN_TRANSACTION),
            (Stage::Ready, SmtpCommand::Mail(mail)) => self.handle_mail(mail),
            (Stage::Envelope, SmtpCommand::Mail(_)) => self.refuse(table::MAIL_GIVEN),
            (Stage::Ready, SmtpCommand::Recipient(_) | SmtpCommand::Data) => self.refuse(table::MAIL_FIRST),
            (Stage::Envelope, SmtpCommand::Recipient(named)) => self.handle_recipient(named),
            (Stage::Envelope, SmtpCommand::Data) => self.handle_data(),
        }
    }

    /// Sends the 220 greeting. RFC 5321 §4.3.1
    pub(super) fn greet(&mut self) {
        let protocol = if self.settings.mode == Mode::Lmtp {
            "LMTP"
        } else {
            "ESMTP"
        };
        self.send(&SmtpReply::new(
            "220",
            &format!("{} {protocol}", self.settings.hostname),
        ));
        self.expected = Expected::Command;
        self.restart_timeout();
    }

    fn answer_hello(&mut self, name: &str, greeting: Greeting) {
        match greeting {
            Greeting::Lhlo if self.settings.mode != Mode::Lmtp => return self.refuse(table::UNKNOWN_COMMAND),
            Greeting::Helo | Greeting::Ehlo if self.settings.mode == Mode::Lmtp => {
                return self.refuse(table::LHLO_FIRST);
            }
            Greeting::Helo => self.send(&SmtpReply::new("250", &self.settings.hostname)),
            Greeting::Ehlo | Greeting::Lhlo => self.send(&self.ehlo_reply()),
        }

        self.end_transaction();
        self.hello = Some(Hello {
            name: name.into(),
            greeting,
        });
    }

    /// The reply to EHLO: the host name, and then each extension that this client may use.
    fn ehlo_reply(&self) -> SmtpReply {
        let settings = &self.settings;
        let size = format!("SIZE {}", settings.max_message_size);
        let mechanisms = settings.mechanisms.names(self.security);
        let auth = (!mechanisms.is_empty()).then(|| format!("AUTH {mechanisms}"));
        let future_release = settings.future_release.as_ref().map(|limits| {
            let interval = limits.max_interval.as_secs();
            let until = limits.max_until.rfc3339();
            format!("FUTURERELEASE {interval} {until}")
        });
        let limits = format!(
            "LIMITS MAILMAX={} RCPTMAX={}",
            settings.max_transactions, settings.max_recipients
        );

        let offers_verp = settings.mode == Mode::Submission && self.login.is_some();
        let lines = [
            Some(settings.hostname.as_str()),
            Some("PIPELINING"),
            Some(size.as_str()),
            Some("8BITMIME"),
            (settings.starttls && !self.has_tls()).then_some("STARTTLS"),
            auth.as_deref(),
            Some("CHUNKING"),
            self.allows_xclient().then_some(Xclient::EHLO_LINE),
            settings.binary_mime.then_some("BINARYMIME"),
            settings.utf8.then_some("SMTPUTF8"),
            settings.dsn.then_some("DSN"),
            offers_verp.then_some("XVERP"),
            future_release.as_deref(),
            (settings.require_tls && self.has_tls()).then_some("REQUIRETLS"),
            Some(limits.as_str()),
            Some("ENHANCEDSTATUSCODES"),
        ];
        SmtpReply::new_ehlo_reply(&Vec::from_iter(lines.into_iter().flatten()))
    }

    /// XCLIENT is allowed only once in a session, because afterwards the proxy may pass on commands of its untrusted client.
    fn allows_xclient(&self) -> bool {
        self.settings.xclient && !self.is_proxied
    }

    fn handle_xclient(&mut self, argument: &[u8]) {
        if !self.allows_xclient() {
            self.counters.has_forged_xclient = true;
            self.refuse(table::XCLIENT_DENIED);
            self.close(table::UNTRUSTED);
        } else if self.transaction.is_some() {
            self.refuse(table::XCLIENT_IN_TRANSACTION);
        } else if let Some(client) = Xclient::parse(argument) {
            self.events.push_back(SmtpEvent::Xclient(client));
        } else {
            self.refuse(table::BAD_ARGUMENT);
        }
    }

    fn start_tls(&mut self) {
        if self.has_tls() {
            self.refuse(table::TLS_ALREADY);
        } else if self.settings.starttls {
            self.send(&table::TLS_READY);
            self.expected = Expected::TlsHandshake;
        } else {
            self.refuse(table::NOT_IMPLEMENTED);
        }
    }
}
