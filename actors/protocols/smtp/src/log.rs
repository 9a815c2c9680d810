//! The log lines about incoming messages, on the target `angarium::message`. The field `message` is the id of the message, here
//! and in the lines about its deliveries.
//!
//! Refusals are recognised by their replies, so it does not matter whether the parser, the state machine or a check has decided.

use std::net::SocketAddr;

use auth::Login;
use bytes::Bytes;
use directory::{DirectorySnapshot, Routes};
use message::{
    DomainName, EmailAddress, ForwardPath, ReversePath,
    id::{ConnectionId, MessageId},
};
use refusals::{Owner, Refusal, Stage, escaped};
use smtp::{MailTransaction, Mode, SmtpReply};
use store::record::trail::MAX_TRAIL_RECIPIENTS;
use telemetry::{
    SMTP_MESSAGES_ACCEPTED, SMTP_MESSAGES_REFUSED, SMTP_MESSAGES_SIZE, SMTP_RECIPIENTS_REFUSED,
    SMTP_SENDERS_REFUSED,
};

use super::{Parts, SmtpSession};

/// Recipients of a refused message that its line names.
const MAX_LOGGED_RECIPIENTS: usize = 10;

/// What a session remembers of a transaction in order to describe a refusal.
#[derive(Default)]
pub(super) struct Attempt {
    /// The last refusal since MAIL. A client that sends its commands at once gets further errors because of it.
    refused: Option<Box<RefusedMail>>,
    /// From DATA or the first BDAT until the message is accepted or refused.
    incoming: Option<Incoming>,
}

/// A message whose text is arriving. When it is refused, the transaction may have ended already.
struct Incoming {
    id: Option<MessageId>,
    transaction: Option<MailTransaction<Routes>>,
}

/// What the next reply answers.
pub(super) enum Asked {
    /// EHLO, MAIL or RCPT, at the beginning of this input.
    Envelope(Stage, Bytes),
    /// DATA, BDAT, or the text of a message.
    Text,
    /// AUTH. Its line can contain a password, and is never logged.
    Login,
    /// Other lines can contain passwords or mail, and are never logged.
    Other,
}

/// A refused sender, recipient or message. Its texts are escaped when it is logged.
#[derive(Clone)]
pub struct RefusedMail {
    /// What was refused.
    pub stage: Stage,
    /// The session, if the mail has got that far.
    pub connection: Option<ConnectionId>,
    /// The id of the message, if its text had begun.
    pub message: Option<MessageId>,
    /// The address of the client.
    pub peer: SocketAddr,
    /// The name of the client.
    pub helo: String,
    /// Who has logged in.
    pub login: Option<Login>,
    /// The envelope sender; empty for `<>`.
    pub from: Option<String>,
    /// The recipients, as far as they are known.
    pub to: Vec<String>,
    /// The refused command.
    pub command: Option<String>,
    /// What the client is told.
    pub reason: String,
}

impl RefusedMail {
    /// A message of an account that is refused before it gets to a session.
    #[must_use]
    pub fn before_session(login: Login, peer: SocketAddr, client: &str, reason: String) -> Self {
        Self {
            stage: Stage::Message,
            connection: None,
            message: None,
            peer,
            helo: client.to_owned(),
            login: Some(login),
            from: None,
            to: Vec::new(),
            command: None,
            reason,
        }
    }

    /// Counts it, logs it, and remembers it for `angarium find`.
    pub fn log(&self, parts: &Parts) {
        let Some(refusals) = &parts.refusals else { return };
        match self.stage {
            Stage::Sender if self.to.is_empty() => SMTP_SENDERS_REFUSED.count(1),
            Stage::Sender | Stage::Recipient => SMTP_RECIPIENTS_REFUSED.count(1),
            Stage::Message => SMTP_MESSAGES_REFUSED.count(1),
            Stage::Client => {}
        }

        let directory = parts.logins.directory.snapshot();
        let account = self
            .login
            .as_ref()
            .map(|login| match directory.address(login.account) {
                Some(address) => address.shown().to_string(),
                None => escape(&login.name),
            });
        let refusal = Refusal {
            stage: self.stage,
            from: self.from.as_deref().map(escape),
            to: None,
            reason: escape(&self.reason),
            command: self.command.as_deref().map(escape),
            client: self.peer.ip().to_canonical(),
            helo: escape(&self.helo),
            owner: account.as_deref().and_then(|account| owner(&directory, account)),
            login: account,
        };
        if refusals.may_log(&refusal) {
            self.write_line(&refusal);
        }

        for to in self.to.iter().take(MAX_TRAIL_RECIPIENTS) {
            let mut of_recipient = refusal.clone();
            of_recipient.to = Some(escape(to));
            if self.login.is_none() {
                of_recipient.owner = owner(&directory, to);
            }
            refusals.add(&parts.node, of_recipient);
        }
        if self.to.is_empty() {
            refusals.add(&parts.node, refusal);
        }
    }

    fn write_line(&self, refusal: &Refusal) {
        let text = match self.stage {
            Stage::Client => "a client was refused",
            Stage::Sender => "a sender was refused",
            Stage::Recipient => "a recipient was refused",
            Stage::Message => "refused",
        };
        let named = self.to.iter().take(MAX_LOGGED_RECIPIENTS);
        let named = Vec::from_iter(named.map(|to| escape(to))).join(",");

        tracing::info!(
            target: "angarium::message",
            message = self.message.map(display),
            connection = self.connection.map(display),
            peer = %self.peer,
            helo = Some(&refusal.helo).filter(|helo| !helo.is_empty()),
            from = refusal.from.as_ref().map(|from| display(format!("<{from}>"))),
            recipient = (!self.to.is_empty()).then_some(named),
            recipients = (self.stage == Stage::Message).then_some(self.to.len()),
            login = self.login.as_ref().map(|login| &*login.name),
            command = refusal.command,
            reason = refusal.reason,
            "{text}",
        );
    }
}

impl SmtpSession {
    /// Notes what the client asks for, before the state machine gets its input.
    pub(super) fn note_input(&mut self, input: &Bytes) -> Asked {
        let server = &self.state.server;
        if !server.expects_command() {
            // Between commands it is data before the greeting, a response of SASL, or the rest of a line that is too long.
            let is_text = !server.is_between_commands();
            return if is_text { Asked::Text } else { Asked::Other };
        }

        let stage = match verb(input).as_ref() {
            Some(b"EHLO" | b"HELO" | b"LHLO") => Stage::Client,
            Some(b"MAIL") => Stage::Sender,
            Some(b"RCPT") => Stage::Recipient,
            Some(b"DATA" | b"BDAT") => {
                let transaction = server.transaction();
                let has_recipients = transaction.is_some_and(|it| !it.recipients.is_empty());
                if server.is_between_commands() && (has_recipients || self.attempt.refused.is_none()) {
                    self.attempt.incoming = Some(Incoming {
                        id: None,
                        transaction: transaction.cloned(),
                    });
                }
                return Asked::Text;
            }
            Some(b"AUTH") => return Asked::Login,
            _ => return Asked::Other,
        };

        if stage != Stage::Recipient {
            self.attempt.refused = None;
        }
        Asked::Envelope(stage, input.clone())
    }

    /// Notes the id of a message whose text begins.
    pub(super) fn note_message(&mut self, id: Option<MessageId>) {
        if let Some(incoming) = &mut self.attempt.incoming {
            incoming.id = id;
        }
    }

    /// Logs the first of these replies if it refuses what the client has asked for.
    pub(super) fn log_reply(&mut self, asked: Asked, replies: &[u8]) {
        let [b'4' | b'5', ..] = replies else { return };
        let reason = escaped(first_line(replies));

        match asked {
            Asked::Envelope(stage, input) => self.log_refused_command(stage, first_line(&input), reason),
            Asked::Text if self.attempt.incoming.is_some() => self.log_refused_message(reason),
            // This ends the session, so it is logged once.
            Asked::Login | Asked::Other if self.state.server.counters().has_talked_early => {
                self.refused(Stage::Client, reason).log(&self.parts);
            }
            Asked::Login => self.watch_missing_login(None),
            Asked::Text | Asked::Other => {}
        }
    }

    /// Logs the reply to a message.
    pub(super) fn log_end(&mut self, reply: &SmtpReply, octets: Option<u64>) {
        if reply.is_positive() {
            self.log_accepted(octets);
        }
        self.log_aborted(reply);
    }

    /// Logs why the text of a message is not needed any more, unless the reply is positive. The client may leave before it gets
    /// the reply.
    pub(super) fn log_aborted(&mut self, reply: &SmtpReply) {
        if reply.is_positive() {
            self.attempt = Attempt::default();
        } else {
            self.log_refused_message(reply.wire().trim_end().to_owned());
        }
    }

    fn log_accepted(&self, octets: Option<u64>) {
        SMTP_MESSAGES_ACCEPTED.count(1);
        octets
            .iter()
            .for_each(|octets| SMTP_MESSAGES_SIZE.record(*octets));
        let server = &self.state.server;
        let Some(transaction) = server.transaction() else {
            return;
        };
        tracing::info!(
            target: "angarium::message",
            message = transaction.message_id().map(display),
            connection = %self.connection.id,
            peer = %self.state.peer,
            from = %transaction.mail.reverse_path,
            recipients = transaction.recipients.len(),
            size = octets,
            tls = self.connection.tls().map(|tls| tls.version),
            login = server.login().map(|login| &*login.name),
            "accepted",
        );
    }

    fn log_refused_command(&mut self, stage: Stage, line: &[u8], reason: String) {
        let mut refused = self.refused(stage, reason);
        refused.command = Some(escaped(line));

        match stage {
            Stage::Sender => refused.from = Some(written_address(line)),
            Stage::Recipient => {
                refused.from = self.mail().map(|mail| sender(&mail.reverse_path));
                // The reply is "MAIL first", but whoever looks for this recipient needs to know why the sender was refused.
                if let Some(earlier) = &self.attempt.refused
                    && earlier.stage == Stage::Sender
                    && refused.from.is_none()
                {
                    refused = RefusedMail::clone(earlier);
                }
                refused.to = vec![written_address(line)];
            }
            Stage::Client | Stage::Message => {}
        }

        refused.log(&self.parts);
        self.watch_refused_command(stage, &refused);
        self.attempt.refused = Some(Box::new(refused));
    }

    /// Tells the watch after an adoption of a refused MAIL or RCPT.
    fn watch_refused_command(&self, stage: Stage, refused: &RefusedMail) {
        let Some(refusals) = &self.parts.refusals else {
            return;
        };
        let directory = self.directory();
        let is_local = |address: &str| owner(&directory, address).is_some();
        let sender = refused.from.as_deref();

        // After a refused MAIL, the refusal of RCPT only repeats that one.
        if stage != refused.stage {
            return;
        }
        if stage == Stage::Sender && sender.is_some_and(is_local) {
            self.watch_missing_login(sender);
        }
        for recipient in &refused.to {
            let now = self.parts.node.clock.timestamp();
            refusals.watch_recipient(recipient, self.state.peer.ip(), &directory, now);
            if !is_local(recipient) {
                self.watch_missing_login(sender);
            }
        }
    }

    /// Tells the watch after an adoption that a client was refused what a login allows, if this port offers none.
    fn watch_missing_login(&self, sender: Option<&str>) {
        if let Some(refusals) = &self.parts.refusals
            && self.state.server.settings().mode == Mode::Relay
            && self.login().is_none()
        {
            refusals.watch_port_25(self.state.peer.ip(), sender, self.parts.node.clock.timestamp());
        }
    }

    fn log_refused_message(&mut self, reason: String) {
        // A session that has crashed has only the state machine's transaction.
        let incoming = self.attempt.incoming.take().unwrap_or_else(|| Incoming {
            id: self.message_id(),
            transaction: self.state.server.transaction().cloned(),
        });

        let mut refused = self.refused(Stage::Message, reason);
        refused.message = incoming.id;
        if let Some(transaction) = incoming.transaction {
            let recipients = transaction.recipients.iter();
            let addresses = recipients.filter_map(|recipient| self.address(&recipient.named));
            refused.to = addresses.map(|address| address.shown().to_string()).collect();
            refused.from = Some(sender(&transaction.mail.reverse_path));
        }

        refused.log(&self.parts);
        self.attempt.refused = Some(Box::new(refused));
    }

    fn refused(&self, stage: Stage, reason: String) -> RefusedMail {
        RefusedMail {
            stage,
            connection: Some(self.connection.id),
            message: None,
            peer: self.state.peer,
            helo: self.helo().to_owned(),
            login: self.login().cloned(),
            from: None,
            to: Vec::new(),
            command: None,
            reason,
        }
    }
}

/// The first word of a command in upper case, if it has four letters.
fn verb(input: &[u8]) -> Option<[u8; 4]> {
    let (verb, rest) = first_line(input).trim_ascii_start().split_first_chunk::<4>()?;
    let has_ended = rest.first().is_none_or(|next| !next.is_ascii_alphanumeric());
    has_ended.then(|| verb.map(|letter| letter.to_ascii_uppercase()))
}

fn first_line(input: &[u8]) -> &[u8] {
    let line = input.split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// The address in MAIL or RCPT. If it is malformed, this is what stands in its place.
fn written_address(line: &[u8]) -> String {
    let after_colon = line.splitn(2, |byte| *byte == b':').last();
    let argument = after_colon.unwrap_or_default().trim_ascii();
    if let Ok((ForwardPath::Address(address), _)) = ForwardPath::parse_prefix(argument, true) {
        return address.shown().to_string();
    }

    let in_brackets = argument
        .splitn(2, |byte| *byte == b'<')
        .last()
        .unwrap_or_default();
    escaped(in_brackets.split(|byte| *byte == b'>').next().unwrap_or_default())
}

fn sender(path: &ReversePath) -> String {
    match path {
        ReversePath::Address(address) => address.shown().to_string(),
        ReversePath::Null => String::new(),
    }
}

/// To whom an address belongs, even if only its domain can be read.
fn owner(directory: &DirectorySnapshot, address: &str) -> Option<Owner> {
    let (_, domain) = address.rsplit_once('@')?;
    let domain = DomainName::parse_utf8(domain).ok()?;
    Some(Owner {
        tenant: directory.tenant_of_domain(&domain)?,
        domain,
        mailbox: EmailAddress::parse_utf8(address)
            .ok()
            .map(|address| address.lookup_key()),
    })
}

fn escape(text: &str) -> String {
    escaped(text.as_bytes())
}
