//! The log lines about incoming messages, on the target `angarium::message`. The field `message` is the id of the message, here
//! and in the lines about its deliveries.
//!
//! Refusals are recognised by their reply codes, so they are logged alike whether the parser, the state machine or a check caused
//! them.

mod refused_mail;

use bytes::Bytes;
use directory::Routes;
use message::{ForwardPath, ReversePath, id::MessageId};
use refusals::{Stage, escaped};
use smtp::{MailTransaction, Mode, SmtpReply};
use telemetry::{SMTP_MESSAGES_ACCEPTED, SMTP_MESSAGES_SIZE};

pub use self::refused_mail::RefusedMail;
use self::refused_mail::owner_of_address;
use super::SmtpSession;

/// What a session remembers of a transaction in order to describe a refusal.
#[derive(Default)]
pub(super) struct RefusalLogState {
    /// The last refusal since MAIL. It explains the follow-on errors that a pipelining client gets for its later commands.
    refused: Option<Box<RefusedMail>>,
    /// The message in progress, from DATA or the first BDAT until it is accepted or refused.
    incoming: Option<IncomingMessageLog>,
}

/// A message whose text is arriving, with a copy of its transaction, because the state machine may have dropped the original by
/// the time a refusal is logged.
struct IncomingMessageLog {
    id: Option<MessageId>,
    transaction: Option<MailTransaction<Routes>>,
}

/// The kind of client input that the next reply answers. It decides how a refusal is logged.
pub(super) enum InputKind {
    /// An EHLO, MAIL or RCPT command, with the input that begins with that command.
    Envelope(Stage, Bytes),
    /// DATA, BDAT, or the text of a message.
    Text,
    /// An AUTH command. Its line can contain a password, and is never logged.
    Login,
    /// Any other line. It can contain a password or mail, and is never logged.
    Other,
}

impl SmtpSession {
    /// Classifies the client's input before the state machine gets it, so that a refusal can be logged with the right details.
    pub(super) fn classify_input_for_log(&mut self, input: &Bytes) -> InputKind {
        let server = &self.state.server;
        if !server.expects_command() {
            // Outside a message, input that is no command is early data before the greeting, a SASL response, or the rest of an
            // overlong line.
            let is_text = !server.is_between_commands();
            return if is_text {
                InputKind::Text
            } else {
                InputKind::Other
            };
        }

        let stage = match parse_verb(input).as_ref() {
            Some(b"EHLO" | b"HELO" | b"LHLO") => Stage::Client,
            Some(b"MAIL") => Stage::Sender,
            Some(b"RCPT") => Stage::Recipient,
            Some(b"DATA" | b"BDAT") => {
                let transaction = server.transaction();
                let has_recipients =
                    transaction.is_some_and(|transaction| !transaction.recipients.is_empty());
                if server.is_between_commands() && (has_recipients || self.attempt.refused.is_none()) {
                    self.attempt.incoming = Some(IncomingMessageLog {
                        id: None,
                        transaction: transaction.cloned(),
                    });
                }
                return InputKind::Text;
            }
            Some(b"AUTH") => return InputKind::Login,
            _ => return InputKind::Other,
        };

        if stage != Stage::Recipient {
            self.attempt.refused = None;
        }
        InputKind::Envelope(stage, input.clone())
    }

    /// Remembers the id of a message whose text begins to arrive, for the log line about its acceptance or refusal.
    pub(super) fn remember_message_for_log(&mut self, id: Option<MessageId>) {
        if let Some(incoming) = &mut self.attempt.incoming {
            incoming.id = id;
        }
    }

    /// Logs the first reply in `replies` if it is a refusal (4xx or 5xx).
    pub(super) fn log_reply_if_refusal(&mut self, input_kind: InputKind, replies: &[u8]) {
        let [b'4' | b'5', ..] = replies else { return };
        let reason = escaped(first_line(replies));

        match input_kind {
            InputKind::Envelope(stage, input) => self.log_refused_command(stage, first_line(&input), reason),
            InputKind::Text if self.attempt.incoming.is_some() => self.log_refused_message(reason),
            // A client that talks before the greeting is disconnected, so this refusal is logged only once.
            InputKind::Login | InputKind::Other if self.state.server.counters().has_talked_early => {
                self.describe_refusal(Stage::Client, reason).log(&self.parts);
            }
            InputKind::Login => self.report_missing_login_to_migration_monitor(None),
            InputKind::Text | InputKind::Other => {}
        }
    }

    /// Logs the final reply to a message, as an acceptance or a refusal.
    pub(super) fn log_message_result(&mut self, reply: &SmtpReply, octets: Option<u64>) {
        if reply.is_positive() {
            self.log_accepted(octets);
        }
        self.log_aborted(reply);
    }

    /// Stops tracking the current message, and logs the reply if it is a refusal. This happens as soon as the message is aborted,
    /// because the client may disconnect before it gets the reply.
    pub(super) fn log_aborted(&mut self, reply: &SmtpReply) {
        if reply.is_positive() {
            self.attempt = RefusalLogState::default();
        } else {
            self.log_refused_message(reply.wire().trim_end().to_owned());
        }
    }

    fn log_accepted(&self, octets: Option<u64>) {
        SMTP_MESSAGES_ACCEPTED.count(1);
        if let Some(size) = octets {
            SMTP_MESSAGES_SIZE.record(size);
        }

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
        let mut refused = self.describe_refusal(stage, reason);
        refused.command = Some(escaped(line));

        match stage {
            Stage::Sender => refused.from = Some(written_address(line)),
            Stage::Recipient => {
                refused.from = self.mail().map(|mail| format_sender(&mail.reverse_path));
                // After a refused MAIL, RCPT only gets "MAIL first". Log the sender's refusal instead, so that a search for this
                // recipient shows the real reason.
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
        self.report_refusal_to_migration_monitor(stage, &refused);
        self.attempt.refused = Some(Box::new(refused));
    }

    /// Reports a refused MAIL or RCPT to the monitoring that runs after a migration from another mail server. That monitoring
    /// looks for mail that the old server would have accepted.
    fn report_refusal_to_migration_monitor(&self, stage: Stage, refused: &RefusedMail) {
        let Some(refusals) = &self.parts.refusals else {
            return;
        };
        let directory = self.directory();
        let is_local = |address: &str| owner_of_address(&directory, address).is_some();
        let sender = refused.from.as_deref();

        // After a refused MAIL, a refused RCPT only repeats the refusal of the sender, which is already reported.
        if stage != refused.stage {
            return;
        }
        if stage == Stage::Sender && sender.is_some_and(is_local) {
            self.report_missing_login_to_migration_monitor(sender);
        }
        for recipient in &refused.to {
            let now = self.parts.node.clock.timestamp();
            refusals.watch_recipient(recipient, self.state.peer.ip(), &directory, now);
            if !is_local(recipient) {
                self.report_missing_login_to_migration_monitor(sender);
            }
        }
    }

    /// Reports that a client without a login was refused on port 25, and may have needed to log in. The report goes to the
    /// monitoring that, after a migration, looks for mail that the old server would have accepted.
    fn report_missing_login_to_migration_monitor(&self, sender: Option<&str>) {
        if let Some(refusals) = &self.parts.refusals
            && self.state.server.settings().mode == Mode::Relay
            && self.login().is_none()
        {
            refusals.watch_port_25(self.state.peer.ip(), sender, self.parts.node.clock.timestamp());
        }
    }

    fn log_refused_message(&mut self, reason: String) {
        // A crash of the session loses the saved copy of the transaction (`incoming`), so fall back to the state machine's
        // transaction.
        let incoming = self
            .attempt
            .incoming
            .take()
            .unwrap_or_else(|| IncomingMessageLog {
                id: self.message_id(),
                transaction: self.state.server.transaction().cloned(),
            });

        let mut refused = self.describe_refusal(Stage::Message, reason);
        refused.message = incoming.id;
        if let Some(transaction) = incoming.transaction {
            let recipients = transaction.recipients.iter();
            let addresses =
                recipients.filter_map(|recipient| self.effective_recipient_address(&recipient.named));
            refused.to = addresses.map(|address| address.shown().to_string()).collect();
            refused.from = Some(format_sender(&transaction.mail.reverse_path));
        }

        refused.log(&self.parts);
        self.attempt.refused = Some(Box::new(refused));
    }

    fn describe_refusal(&self, stage: Stage, reason: String) -> RefusedMail {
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
fn parse_verb(input: &[u8]) -> Option<[u8; 4]> {
    let (verb, rest) = first_line(input).trim_ascii_start().split_first_chunk::<4>()?;
    let has_ended = rest.first().is_none_or(|next| !next.is_ascii_alphanumeric());
    if !has_ended {
        return None;
    }
    Some(verb.map(|letter| letter.to_ascii_uppercase()))
}

fn first_line(input: &[u8]) -> &[u8] {
    let line = input.split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// The address in a MAIL or RCPT line. For a malformed address, returns the escaped text between the angle brackets.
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

fn format_sender(path: &ReversePath) -> String {
    match path {
        ReversePath::Address(address) => address.shown().to_string(),
        ReversePath::Null => String::new(),
    }
}
