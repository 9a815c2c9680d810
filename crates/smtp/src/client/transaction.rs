//! A transaction of the client: its commands, its text, and what happens to each recipient.

use std::collections::VecDeque;

use memchr::memmem;
use message::long_lines::LineBreaker;
use message::{BodyKind, EmailAddress, MailOptions, RecipientOptions, ReversePath};
use thiserror::Error;

use super::ClientPhase;
use super::extensions::ServerExtensions;
use super::reply::ServerReply;
use crate::command::Mail;

/// The most commands that are sent before their replies are read. With more, client and server could deadlock, each waiting for
/// the other to read. RFC 2920 §3.1
const MAX_PIPELINED_COMMANDS: usize = 100;

/// Why a message was not delivered to a recipient, or why its delivery is uncertain.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DeliveryFailure {
    /// The server has refused the command of this phase, permanently if the code is 5xx. A refusal of MAIL, DATA or the text
    /// applies to the whole message, not just to one recipient.
    #[error("{0} was refused: {1}")]
    Refused(ClientPhase, ServerReply),
    /// An address or the header is internationalised, and SMTPUTF8 is not offered. Nothing was sent. RFC 6531 §3.2
    #[error("the server does not support internationalised addresses")]
    Utf8NotOffered,
    /// The message is not 7-bit, and 8BITMIME is not offered: convert it. Nothing was sent. RFC 6152 §3
    #[error("the server accepts 7-bit messages only")]
    EightBitNotOffered,
    /// REQUIRETLS is not offered, or there is no TLS. Nothing was sent. RFC 8689 §4.2.1
    #[error("the server does not support REQUIRETLS")]
    RequireTlsNotOffered,
    /// The message exceeds the server's size limit, which is given here in bytes. Nothing was sent. RFC 1870 §6.1
    #[error("the server accepts messages of at most {0} octets")]
    TooLarge(u64),
    /// The session ended before the text was sent, so the message is not at fault. If the connection was being reused, retry at
    /// once on a new connection.
    #[error("the session ended before the message was sent")]
    Unsent,
    /// The session ended while the text was being sent, so the message was not delivered. Its content may be the cause.
    #[error("the session ended while the message was sent")]
    Interrupted,
    /// The session ended after the final dot but before the server's reply, so the message may have been delivered.
    #[error("the session ended before the message was confirmed; it may have been delivered")]
    Unconfirmed,
}

/// What happened to a recipient: the reply that accepts the message, or why there is none.
pub type RecipientResult = Result<ServerReply, DeliveryFailure>;

/// One mail transaction of the client. An empty `results` means that no transaction is in progress.
#[derive(Default)]
pub(super) struct ClientTransaction {
    /// The result for each recipient, or `None` while that recipient is undecided.
    results: Vec<Option<RecipientResult>>,
    unsent: VecDeque<(EnvelopeCommand, String)>,
    /// Pipelined commands whose replies are outstanding, except the command whose reply comes next.
    awaited: VecDeque<EnvelopeCommand>,
    /// Whether the server has accepted any recipient.
    pub(super) has_recipients: bool,
    pub(super) text: TextEncoder,
}

/// A command of the envelope: the phase that awaits its reply, and for RCPT the index of the recipient.
#[derive(Clone, Copy)]
pub(super) struct EnvelopeCommand(pub(super) ClientPhase, pub(super) usize);

impl ClientTransaction {
    /// Prepares the commands from MAIL to DATA, preceded by RSET if `needs_reset`. A recipient fails at once, without a RCPT, if
    /// the message needs an extension that the server lacks. `has_tls` says whether the connection is encrypted.
    pub(super) fn new(
        mail: &Mail,
        recipients: &[(EmailAddress, RecipientOptions)],
        offered: &ServerExtensions,
        has_tls: bool,
        needs_reset: bool,
    ) -> Self {
        let results: Vec<_> = recipients
            .iter()
            .map(|(address, _)| {
                check_server_support(mail, address, offered, has_tls)
                    .err()
                    .map(Err)
            })
            .collect();

        let is_utf8 = needs_utf8(mail) || recipients.iter().any(|(address, _)| address.needs_utf8());
        let is_utf8 = is_utf8 && offered.utf8;

        let mut unsent = VecDeque::new();
        let mut add = |phase, recipient, line| unsent.push_back((EnvelopeCommand(phase, recipient), line));
        if needs_reset {
            add(ClientPhase::Reset, 0, "RSET\r\n".to_owned());
        }
        add(ClientPhase::Mail, 0, mail_line(mail, offered, is_utf8));
        for (number, ((address, options), result)) in recipients.iter().zip(&results).enumerate() {
            if result.is_none() {
                let line = recipient_line(address, options, offered, is_utf8);
                add(ClientPhase::Recipient, number, line);
            }
        }
        add(ClientPhase::Data, 0, "DATA\r\n".to_owned());

        Self {
            results,
            unsent,
            ..Self::default()
        }
    }

    /// Returns the command whose reply comes next, and first sends more commands if all earlier ones are answered. Returns `None`
    /// if no command or no recipient is left.
    pub(super) fn next_awaited_command(
        &mut self,
        is_pipelined: bool,
        output: &mut Vec<u8>,
    ) -> Option<EnvelopeCommand> {
        self.write_next_commands(is_pipelined, output);
        self.awaited.pop_front()
    }

    /// Adds the next command to the output, or the next batch if `is_pipelined`. Does nothing while replies are outstanding.
    pub(super) fn write_next_commands(&mut self, is_pipelined: bool, output: &mut Vec<u8>) {
        if self.awaited.is_empty() && !self.has_all_results() {
            let count = if is_pipelined { MAX_PIPELINED_COMMANDS } else { 1 };
            for (command, line) in self.unsent.drain(..count.min(self.unsent.len())) {
                output.extend_from_slice(line.as_bytes());
                self.awaited.push_back(command);
            }
        }
    }

    /// Whether every recipient has its final result.
    pub(super) fn has_all_results(&self) -> bool {
        self.results.iter().all(Option::is_some)
    }

    /// Sets the result of one recipient, unless it already has a result.
    pub(super) fn set_result(&mut self, recipient: usize, result: RecipientResult) {
        if let Some(undecided @ None) = self.results.get_mut(recipient) {
            *undecided = Some(result);
        }
    }

    /// Sets the result of the first undecided recipient, since LMTP replies in the order of the recipients. RFC 2033 §4.2
    pub(super) fn set_next_result(&mut self, result: RecipientResult) {
        if let Some(undecided) = self.results.iter_mut().find(|result| result.is_none()) {
            *undecided = Some(result);
        }
    }

    /// Sets the result of all recipients that have none yet.
    pub(super) fn set_remaining_results(&mut self, result: &RecipientResult) {
        for undecided in self.results.iter_mut().filter(|result| result.is_none()) {
            *undecided = Some(result.clone());
        }
    }

    /// Ends the transaction and returns the result of each recipient. Undecided recipients fail with `undecided_failure`.
    pub(super) fn end(&mut self, undecided_failure: &DeliveryFailure) -> Vec<RecipientResult> {
        let results = std::mem::take(self).results.into_iter();
        results
            .map(|result| result.unwrap_or_else(|| Err(undecided_failure.clone())))
            .collect()
    }
}

fn needs_utf8(mail: &Mail) -> bool {
    let has_utf8_path = matches!(&mail.reverse_path, ReversePath::Address(address) if address.needs_utf8());
    mail.options.utf8 || has_utf8_path
}

/// Checks that the server's size limit and extensions allow this message to this recipient.
fn check_server_support(
    mail: &Mail,
    recipient: &EmailAddress,
    offered: &ServerExtensions,
    has_tls: bool,
) -> Result<(), DeliveryFailure> {
    let size = mail.declared_size.unwrap_or(0);
    if let Some(limit @ 1..) = offered.size
        && size > limit
    {
        return Err(DeliveryFailure::TooLarge(limit));
    }
    if mail.options.require_tls && !(has_tls && offered.require_tls) {
        return Err(DeliveryFailure::RequireTlsNotOffered);
    }
    if (needs_utf8(mail) || recipient.needs_utf8()) && !offered.utf8 {
        return Err(DeliveryFailure::Utf8NotOffered);
    }

    match mail.body {
        BodyKind::SevenBit => Ok(()),
        BodyKind::EightBitMime if offered.eight_bit_mime => Ok(()),
        BodyKind::EightBitMime | BodyKind::BinaryMime => Err(DeliveryFailure::EightBitNotOffered),
    }
}

fn mail_line(mail: &Mail, offered: &ServerExtensions, is_utf8: bool) -> String {
    let size = mail.declared_size.filter(|_| offered.size.is_some());
    let body = match mail.body {
        BodyKind::EightBitMime => " BODY=8BITMIME",
        BodyKind::SevenBit | BodyKind::BinaryMime => "",
    };
    let options = MailOptions {
        utf8: is_utf8,
        ret: mail.options.ret.filter(|_| offered.dsn),
        envelope_id: mail.options.envelope_id.clone().filter(|_| offered.dsn),
        require_tls: mail.options.require_tls,
        // The parameter AUTH= is not passed on, since this server does not vouch for the submitter. Nor is HOLDFOR or HOLDUNTIL,
        // since this server's queue has already held the message.
        submitter: None,
        hold: None,
    };

    let size = size.map(|size| format!(" SIZE={size}")).unwrap_or_default();
    let line = format!("MAIL FROM:{}{size}{body} {options}", mail.reverse_path);
    format!("{}\r\n", line.trim_end())
}

fn recipient_line(
    address: &EmailAddress,
    options: &RecipientOptions,
    offered: &ServerExtensions,
    is_utf8: bool,
) -> String {
    let mut line = format!("RCPT TO:<{address}>");
    if offered.dsn && !options.is_empty() {
        for character in format!(" {options}").chars() {
            if character.is_ascii() || is_utf8 {
                line.push(character);
            } else {
                // Without SMTPUTF8, escape non-ASCII characters. Only ORCPT can contain them. RFC 6533 §3
                line.push_str(&format!("\\x{{{:X}}}", u32::from(character)));
            }
        }
    }
    line + "\r\n"
}

/// Encodes the message text for DATA: doubles leading dots, and breaks overlong lines. RFC 5321 §4.5.2, §4.5.3.1.6
pub(super) struct TextEncoder {
    breaker: LineBreaker,
    /// The last two bytes that were written. They begin as CRLF, because the text begins at the start of a line.
    last: [u8; 2],
}

impl Default for TextEncoder {
    fn default() -> Self {
        Self {
            breaker: LineBreaker::default(),
            last: *b"\r\n",
        }
    }
}

impl TextEncoder {
    /// Encodes a piece of the message text into `output`. An incomplete last line is held back until its line end arrives.
    pub(super) fn add(&mut self, text: &[u8], output: &mut Vec<u8>) {
        let mut lines = Vec::with_capacity(text.len());
        self.breaker.feed(text, &mut lines);
        self.write_dot_stuffed(&lines, output);
    }

    /// Writes text, and doubles each dot at the start of a line. A dot after a bare LF is doubled too, so that a server which
    /// accepts LF as a line end cannot mistake the dot for the end of the message (SMTP smuggling, CVE-2023-51764).
    fn write_dot_stuffed(&mut self, text: &[u8], output: &mut Vec<u8>) {
        if self.last.ends_with(b"\n") && text.starts_with(b".") {
            output.push(b'.');
        }

        let mut rest = text;
        while let Some(end) = memmem::find(rest, b"\n.") {
            let (line, behind) = rest.split_at(end + 1);
            output.extend_from_slice(line);
            output.push(b'.');
            rest = behind;
        }
        output.extend_from_slice(rest);

        for byte in text.iter().skip(text.len().saturating_sub(2)) {
            self.last = [self.last[1], *byte];
        }
    }

    /// Writes the final dot, preceded by CRLF if the text does not end with one.
    pub(super) fn end(&mut self, output: &mut Vec<u8>) {
        let mut last_line = Vec::new();
        self.breaker.finish(&mut last_line);
        self.write_dot_stuffed(&last_line, output);

        if self.last != *b"\r\n" {
            output.extend_from_slice(b"\r\n");
        }
        output.extend_from_slice(b".\r\n");
    }
}
