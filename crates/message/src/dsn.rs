//! Delivery status notifications: tell the sender that a message failed, waits or arrived. RFC 3461, RFC 3464, RFC 6533
//!
//! They are sent with `<>` as return path, and never to `<>`.

mod text;

use std::fmt::{self, Write};
use std::str::FromStr;

use crate::address::{DomainName, EmailAddress};
use crate::compose::{append_part, field, is_seven_bit};
use crate::envelope::{MailOptions, Notify, OriginalRecipient, RecipientOptions, Return, xtext};
use crate::field::{append_header, split_field, split_header};
use crate::id::MessageId;
use crate::time::Timestamp;

/// The most bytes of the original message's header that a report returns.
const MAX_RETURNED: usize = 32 * 1024;
/// The longest Message-ID that a report quotes, in bytes. Real ones have less than 200.
const MAX_MESSAGE_ID: usize = 500;

/// What happened to a message for one recipient. RFC 3464 §2.3.3
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeliveryAction {
    /// The message cannot be delivered.
    Failed,
    /// The message waits in the queue, and is tried again until this time.
    Delayed(Timestamp),
    /// The message was delivered to a mailbox.
    Delivered,
    /// The message was given to a server that does not support NOTIFY.
    Relayed,
    /// The address leads to several others, to which the message goes.
    Expanded,
}

impl DeliveryAction {
    /// Whether the sender wants a report. Without NOTIFY those of failures and delays are sent. RFC 3461 §4.1
    pub const fn is_wanted(self, notify: Option<Notify>) -> bool {
        match (self, notify) {
            (_, Some(Notify::Never)) => false,
            (Self::Failed, Some(Notify::On(on))) => on.failure,
            (Self::Delayed(_), Some(Notify::On(on))) => on.delay,
            (Self::Delivered | Self::Relayed | Self::Expanded, Some(Notify::On(on))) => on.success,
            (Self::Failed | Self::Delayed(_), None) => true,
            (Self::Delivered | Self::Relayed | Self::Expanded, None) => false,
        }
    }
}

impl fmt::Display for DeliveryAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Failed => "failed",
            Self::Delayed(_) => "delayed",
            Self::Delivered => "delivered",
            Self::Relayed => "relayed",
            Self::Expanded => "expanded",
        })
    }
}

/// An enhanced status code, such as `5.1.1`. RFC 3463 §2
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct EnhancedCode {
    /// The first number, 2, 4 or 5: success, temporary or permanent failure.
    pub class: u8,
    /// The second number, which says what the status is about: 1 is the address, 7 the policy.
    pub subject: u16,
    /// The third number, which names the specific case within the subject.
    pub detail: u16,
}

impl EnhancedCode {
    /// The code with these numbers.
    pub const fn new(class: u8, subject: u16, detail: u16) -> Self {
        Self {
            class,
            subject,
            detail,
        }
    }
}

impl fmt::Display for EnhancedCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.class, self.subject, self.detail)
    }
}

impl FromStr for EnhancedCode {
    type Err = NotACode;

    fn from_str(text: &str) -> Result<Self, NotACode> {
        let number = |digits: &str| {
            let is_number = digits.len() <= 3 && digits.bytes().all(|octet| octet.is_ascii_digit());
            digits.parse::<u16>().ok().filter(|_| is_number)
        };
        match text.split('.').map(number).collect::<Option<Vec<_>>>().as_deref() {
            Some([class @ (2 | 4 | 5), subject, detail]) => Ok(Self::new(*class as u8, *subject, *detail)),
            _ => Err(NotACode),
        }
    }
}

/// The text is not an enhanced status code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not an enhanced status code")]
pub struct NotACode;

/// Why a message has its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Diagnosis<'a> {
    /// The status comes from the reply of another server.
    Reply {
        /// The other server's name or address.
        host: &'a str,
        /// The other server's reply on one line, with its codes.
        reply: &'a str,
    },
    /// This server has found the cause itself, for example that a domain does not exist.
    Reason(&'a str),
}

/// Rewrites another server's reply so that it does not reveal the `target` of an alias: the address that the sender has `named` takes
/// its place.
pub fn hide_alias_target(reply: &str, target: &EmailAddress, named: &str) -> String {
    let target = target.to_string().to_ascii_lowercase();
    let mut hidden = reply.to_owned();
    for (start, found) in reply.to_ascii_lowercase().rmatch_indices(&target) {
        hidden.replace_range(start..start + found.len(), named);
    }
    hidden
}

/// What is reported about one recipient.
#[derive(Debug, Clone, Copy)]
pub struct RecipientReport<'a> {
    /// The address to which the sender wrote. The target of an alias is not reported, because it can be a secret.
    pub address: &'a EmailAddress,
    /// The parameters of RCPT.
    pub options: &'a RecipientOptions,
    /// What happened to the message for this recipient.
    pub action: DeliveryAction,
    /// The status, with the class of the action.
    pub status: EnhancedCode,
    /// The cause of the status, if there is more to say than its code.
    pub diagnosis: Option<Diagnosis<'a>>,
    /// The time of the last delivery attempt.
    pub tried: Option<Timestamp>,
}

/// A report about a message.
#[derive(Debug, Clone, Copy)]
pub struct DeliveryReport<'a> {
    /// The id of the report itself.
    pub id: MessageId,
    /// When the report is written.
    pub at: Timestamp,
    /// The name of this host.
    pub host: &'a DomainName,
    /// The address of the mail system, in a domain for which this host may sign.
    pub from: &'a EmailAddress,
    /// The return path of the message. If it needs SMTPUTF8, the report does, too.
    pub to: &'a EmailAddress,
    /// When the message was accepted.
    pub accepted: Timestamp,
    /// The parameters of MAIL.
    pub options: &'a MailOptions,
    /// The recipients. Those about whom the sender wants no report are left out.
    pub recipients: &'a [RecipientReport<'a>],
    /// The beginning of the message: its header is returned.
    pub original: &'a [u8],
    /// Whether `original` is the whole message: then RET=FULL returns it, if it has only ASCII.
    pub is_whole: bool,
}

impl DeliveryReport<'_> {
    /// Composes the report as a message, in ASCII unless [`to`](Self::to) is not; `None` if the sender wants no report.
    pub fn compose(&self) -> Option<Vec<u8>> {
        let mut recipients: Vec<_> = self.recipients.iter().collect();
        recipients.retain(|recipient| recipient.action.is_wanted(recipient.options.notify));
        recipients.sort_by_key(|recipient| recipient.action);
        let worst = recipients.first()?.action;

        let header = returned_header(self.original);
        let boundary = format!("=_{}", self.id);
        let mut out = self.header(worst, &header, &boundary).into_bytes();
        // RET is about failures only. RFC 3461 §4.3
        let is_full = worst == DeliveryAction::Failed && self.options.ret == Some(Return::Full);
        let is_full = is_full && self.is_whole && is_seven_bit(self.original);
        let text = text::explain(self, &recipients, is_full);
        append_part(&boundary, "text/plain; charset=utf-8", text.as_bytes(), &mut out);
        let status = self.status(&recipients);
        append_part(&boundary, "message/delivery-status", status.as_bytes(), &mut out);
        if is_full {
            append_part(&boundary, "message/rfc822", self.original, &mut out);
        } else if header.is_ascii() || std::str::from_utf8(&header).is_err() {
            append_part(&boundary, "text/rfc822-headers", &header, &mut out);
        } else {
            append_part(&boundary, "message/global-headers", &header, &mut out);
        }
        out.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());
        Some(out)
    }

    fn header(&self, worst: DeliveryAction, original: &[u8], boundary: &str) -> String {
        let mut fields = format!(
            "From: Mail Delivery System <{}>\r\nTo: {}\r\nSubject: {}\r\nDate: {}\r\nMessage-ID: <{}@{}>\r\n",
            self.from,
            self.to,
            text::subject(worst),
            self.at.rfc5322(),
            self.id,
            self.host,
        );
        // With these fields, mail clients show the report in the same thread as the original message.
        if let Some(id) = message_id(original) {
            fields.push_str(&format!("In-Reply-To: {id}\r\nReferences: {id}\r\n"));
        }
        fields.push_str("Auto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\n");
        let kind = "Content-Type: multipart/report; report-type=delivery-status;";
        fields.push_str(&format!("{kind}\r\n\tboundary=\"{boundary}\"\r\n\r\n"));
        fields
    }

    /// The machine-readable part of the report. RFC 3464 §2
    fn status(&self, recipients: &[&RecipientReport<'_>]) -> String {
        let mut fields = field("Reporting-MTA:", &format!("dns; {}", self.host));
        let envelope_id = self.options.envelope_id.as_ref().map(ToString::to_string);
        if let Some(id) = envelope_id.and_then(|id| xtext::decode(id.as_bytes())) {
            fields.push_str(&field("Original-Envelope-Id:", &String::from_utf8_lossy(&id)));
        }
        fields.push_str(&field("Arrival-Date:", &self.accepted.rfc5322()));
        for recipient in recipients {
            fields.push_str("\r\n");
            recipient.append_status(&mut fields);
        }
        fields
    }
}

impl RecipientReport<'_> {
    fn append_status(&self, fields: &mut String) {
        if let Some(original) = self.options.original.as_ref().and_then(original_address) {
            fields.push_str(&field("Original-Recipient:", &original));
        }
        let address = self.address.to_string();
        fields.push_str(&field(
            "Final-Recipient:",
            &if address.is_ascii() {
                format!("rfc822; {address}")
            } else {
                format!("utf-8; {}", escape(&address, &[' ', '+', '=', '\\']))
            },
        ));
        fields.push_str(&field("Action:", &self.action.to_string()));
        fields.push_str(&field("Status:", &self.status.to_string()));
        match self.diagnosis {
            Some(Diagnosis::Reply { host, reply }) => {
                fields.push_str(&field("Remote-MTA:", &format!("dns; {host}")));
                fields.push_str(&field("Diagnostic-Code:", &format!("smtp; {reply}")));
            }
            Some(Diagnosis::Reason(reason)) => {
                fields.push_str(&field("Diagnostic-Code:", &format!("x-angarium; {reason}")));
            }
            None => {}
        }
        if let Some(tried) = self.tried {
            fields.push_str(&field("Last-Attempt-Date:", &tried.rfc5322()));
        }
        if let DeliveryAction::Delayed(until) = self.action {
            fields.push_str(&field("Will-Retry-Until:", &until.rfc5322()));
        }
    }
}

/// Original-Recipient: ORCPT decoded, but still in ASCII. RFC 3464 §2.3.1, RFC 6533 §3
fn original_address(original: &OriginalRecipient) -> Option<String> {
    let original = original.to_string();
    let (kind, address) = original.split_once(';')?;
    let address = if kind.eq_ignore_ascii_case("utf-8") {
        escape(address, &[])
    } else {
        String::from_utf8(xtext::decode(address.as_bytes())?).ok()?
    };
    Some(format!("{kind}; {address}"))
}

/// Writes characters that are `special` or not ASCII as `\x{…}`. RFC 6533 §3
fn escape(text: &str, special: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_ascii() && !special.contains(&character) {
            escaped.push(character);
        } else {
            // Writing to a String cannot fail.
            let _ = write!(escaped, "\\x{{{:02X}}}", u32::from(character));
        }
    }
    escaped
}

/// The complete fields of a header, up to [`MAX_RETURNED`].
fn returned_header(message: &[u8]) -> Vec<u8> {
    let mut header = Vec::new();
    if let Some(end) = append_header(&mut header, message) {
        header.truncate(end);
    }
    let mut length = 0;
    for field in split_header(&header) {
        if length + field.len() > MAX_RETURNED || !field.ends_with(b"\r\n") {
            break;
        }
        length += field.len();
    }
    header.truncate(length);
    header
}

/// The Message-ID of a message that begins with `header`, with its angle brackets.
fn message_id(header: &[u8]) -> Option<&str> {
    let mut fields = split_header(header)
        .take_while(|field| *field != b"\r\n")
        .filter_map(split_field);
    let (_, id) = fields.find(|(name, _)| name == b"message-id")?;
    let id = std::str::from_utf8(id).ok()?.trim();
    let is_id = id.starts_with('<') && id.ends_with('>') && id.bytes().all(|octet| octet.is_ascii_graphic());
    (is_id && id.len() <= MAX_MESSAGE_ID).then_some(id)
}

#[cfg(test)]
mod tests;
