//! Complaints that mail providers forward when a recipient calls a message spam. RFC 5965

use crate::address::EmailAddress;
use crate::field::{split_field, split_header};
use crate::id::MessageId;
use crate::structure::{MimePart, Structure};

/// The most recipients and ids that are read of one complaint. Real ones have one recipient.
const MAX_NAMES: usize = 100;

/// What a complaint says. Anybody can write one: check who sent it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Complaint {
    /// Feedback-Type in lower case: `abuse`, `fraud`, `not-spam`, …
    pub kind: String,
    /// Who received the message, if the provider tells.
    pub recipients: Vec<EmailAddress>,
    /// The ids in the Received fields of the message. If it came from this server, its id here is among them.
    pub messages: Vec<MessageId>,
}

impl Complaint {
    /// Whether a message that begins with these octets may be a complaint.
    pub fn is_possible(beginning: &[u8]) -> bool {
        memchr::memmem::find(beginning, b"feedback-report").is_some()
    }

    /// Reads a message; `None` if it is not a complaint.
    pub fn parse(message: &[u8]) -> Option<Self> {
        let structure = Structure::of(message);
        let content = |part: &MimePart| {
            let (start, end) = (usize::try_from(part.body_start), usize::try_from(part.body_end));
            message.get(start.ok()?..end.ok()?)
        };
        let find = |media: &[&str]| {
            let mut parts = structure.parts.iter();
            parts
                .find(|part| media.contains(&part.media.as_str()))
                .and_then(content)
        };
        let report = find(&["message/feedback-report"])?;
        let (mut kind, mut recipients) = (None, Vec::new());
        for (name, value) in split_header(report).filter_map(split_field) {
            let value = String::from_utf8_lossy(value);
            let value = value.trim();
            match &*name {
                b"feedback-type" => kind = Some(value.to_ascii_lowercase()),
                b"original-rcpt-to" if recipients.len() < MAX_NAMES => {
                    let address = value.trim_start_matches('<').trim_end_matches('>');
                    recipients.extend(EmailAddress::parse_utf8(address));
                }
                _ => {}
            }
        }
        let original = find(&["message/rfc822", "message/global", "text/rfc822-headers"]);
        Some(Self {
            kind: kind?,
            recipients,
            messages: original.map(message_ids).unwrap_or_default(),
        })
    }
}

fn message_ids(header: &[u8]) -> Vec<MessageId> {
    let fields = split_header(header).take_while(|field| *field != b"\r\n");
    let received = fields
        .filter_map(split_field)
        .filter(|(name, _)| name == b"received");
    let ids = received.filter_map(|(_, value)| {
        let value = String::from_utf8_lossy(value);
        let mut words = value.split_ascii_whitespace();
        words.find(|word| *word == "id")?;
        words.next()?.trim_end_matches(';').parse().ok()
    });
    ids.take(MAX_NAMES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The structure of the example in RFC 5965 §B.2.
    const COMPLAINT: &str = "From: <abusedesk@example.com>\r\nTo: <abuse@example.net>\r\nMIME-Version: 1.0\r\n\
        Content-Type: multipart/report; report-type=feedback-report;\r\n boundary=\"part\"\r\n\r\n\
        --part\r\nContent-Type: text/plain\r\n\r\nA report.\r\n\
        --part\r\nContent-Type: message/feedback-report\r\n\r\nFeedback-Type: Abuse\r\nUser-Agent: x/1\r\nVersion: 1\r\n\
        Original-Rcpt-To: <user@example.com>\r\nOriginal-Rcpt-To:\r\n b@example.com\r\nOriginal-Rcpt-To: redacted\r\n\r\n\
        --part\r\nContent-Type: message/rfc822\r\n\r\nReceived: from x by y id 4fXq; now\r\n\
        Received: from x by y with ESMTPSA\r\n id 01m85634d6000000000vwxnsmm; now\r\nFrom: <s@example.net>\r\n\r\n\
        Received: id 01m85634d6000000000vwxnsmn\r\n--part--\r\n";

    #[test]
    fn complaints_are_read() {
        let complaint = Complaint::parse(COMPLAINT.as_bytes()).unwrap();
        assert_eq!(complaint.kind, "abuse");
        let recipients: Vec<_> = complaint.recipients.iter().map(ToString::to_string).collect();
        assert_eq!(recipients, ["user@example.com", "b@example.com"]);
        assert_eq!(
            complaint.messages,
            ["01m85634d6000000000vwxnsmm".parse().unwrap()]
        );
        let headers = COMPLAINT.replace("message/rfc822", "text/rfc822-headers");
        assert_eq!(Complaint::parse(headers.as_bytes()), Some(complaint));
        assert!(Complaint::is_possible(COMPLAINT.as_bytes()));
        for other in ["Feedback-Type: Abuse\r\n", "message/feedback-report"] {
            assert_eq!(Complaint::parse(COMPLAINT.replace(other, "x/y").as_bytes()), None);
        }
        assert_eq!(Complaint::parse(b""), None);
    }
}
