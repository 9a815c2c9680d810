//! Parses a bounce: a delivery status notification (RFC 3464), or the older plain-text formats of Exim and qmail. Does no I/O.

use message::{
    EmailAddress, MessageId, Structure,
    address::is_unfit,
    dsn::EnhancedCode,
    field::{split_field, split_header},
    list::PostHeader,
    structure::MimePart,
};
use search::transfer::TransferDecoder;
use smtp::client::{ClientPhase, ReplyReader};
use store::record::trail::MAX_TRAIL_RECIPIENTS;

use crate::replies::classify_refusal;

/// The maximum number of quoted message ids that are looked up for one bounce.
const MAX_QUOTED_IDS: usize = 8;

/// How much of a bounce's body is searched for the plain-text formats of Exim and qmail.
const MAX_EXPLANATION_BYTES: usize = 8 << 10;

const UNKNOWN_CAUSE: EnhancedCode = EnhancedCode::new(5, 0, 0);

/// The claims of a parsed bounce, which are not verified yet.
pub(super) struct FailureReport {
    failures: Vec<ReportedFailure>,
    /// This server's queue ids that the bounce quotes in the Received and Message-ID fields of the returned message, from top to
    /// bottom.
    pub(super) ids: Vec<MessageId>,
    /// The From address of the bounce, if that address has a domain.
    pub(super) author: Option<EmailAddress>,
    /// Whether the server that delivered the bounce to us had received it from another machine.
    pub(super) was_relayed: bool,
    /// The body of the bounce, followed by the returned header in decoded form.
    body: String,
}

/// A recipient for whom a bounce claims a permanent failure.
#[derive(Default)]
pub(super) struct ReportedFailure {
    recipient: Option<EmailAddress>,
    /// The Original-Recipient: the address before the other server expanded an alias.
    original: Option<EmailAddress>,
    status: Option<EnhancedCode>,
    diagnosis: String,
}

impl FailureReport {
    /// Parses a bounce. Returns `None` if the message reports no failure, as with a delay notice or a vacation reply.
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let parts = Structure::of(message).parts;
        let (header, body) = message.split_at_checked(usize::try_from(parts.first()?.body_start).ok()?)?;
        let mut body = String::from_utf8_lossy(body).into_owned();
        if let Some(returned) = parts
            .iter()
            .find(|part| part.media.as_str().ends_with("-headers"))
        {
            body += &decode_part(message, returned).unwrap_or_default();
        }

        // MIME parts from the returned message onwards belong to that message, not to the bounce.
        let mut own_parts = parts
            .iter()
            .take_while(|part| part.media.as_str() != "message/rfc822");
        let status = own_parts.find(|part| part.media.as_str().ends_with("delivery-status"));
        let status = status
            .and_then(|part| decode_part(message, part))
            .filter(|fields| fields.contains('@'));

        let author = PostHeader(header).author();
        let failures = match status {
            Some(status) => failures_in_dsn(&status),
            // Without a `message/delivery-status` part, parse the text only if an address such as MAILER-DAEMON wrote it. A
            // vacation reply has the envelope of a bounce too, and can contain any text.
            None if author.as_ref().is_none_or(is_mail_system) => failures_in_plain_text(
                header,
                body.get(..body.floor_char_boundary(MAX_EXPLANATION_BYTES))?,
            ),
            None => return None,
        };

        if failures.is_empty() {
            return None;
        }
        Some(Self {
            failures,
            ids: find_quoted_message_ids(&body),
            author,
            was_relayed: was_relayed(header),
            body,
        })
    }

    pub(super) fn failure_of(&self, address: &EmailAddress) -> Option<&ReportedFailure> {
        self.failures.iter().find(|failure| {
            failure.is_final_recipient(address) || is_same_address(failure.original.as_ref(), address)
        })
    }

    pub(super) fn contains(&self, word: &str) -> bool {
        self.body.contains(word)
    }

    /// The Message-ID of the returned message, including its angle brackets.
    pub(super) fn message_id(&self) -> Option<&str> {
        const NAME: &str = "\nmessage-id:";
        let start = self.body.to_ascii_lowercase().find(NAME)? + NAME.len();
        self.body.get(start..)?.split_whitespace().next()
    }
}

impl ReportedFailure {
    pub(super) fn is_final_recipient(&self, address: &EmailAddress) -> bool {
        is_same_address(self.recipient.as_ref().or(self.original.as_ref()), address)
    }

    /// The status code of the failure, judged as if the quoted reply had been given to RCPT in an SMTP session.
    pub(super) fn status(&self) -> EnhancedCode {
        match ReplyReader::default().receive(format!("{}\n", self.reply()).as_bytes()) {
            Ok((_, Some(reply))) => classify_refusal(ClientPhase::Recipient, &reply, true).status,
            _ => UNKNOWN_CAUSE,
        }
    }

    /// The quoted SMTP reply, with a remark if the failed address is not `address` itself but an alias target behind it.
    pub(super) fn reply_about(&self, address: &EmailAddress) -> String {
        match &self.recipient {
            Some(other) if !self.is_final_recipient(address) => {
                format!("{} (for {other}, to which it leads)", self.reply())
            }
            _ => self.reply(),
        }
    }

    /// Rebuilds the diagnosis as a one-line SMTP reply. Many servers report the status 5.0.0, and have the real status only in the
    /// reply that they quote.
    fn reply(&self) -> String {
        let mut code = None;
        let mut quoted_status = None;
        let mut words = Vec::new();
        for word in self.diagnosis.split_whitespace() {
            let (first, rest) = word.split_once('-').unwrap_or((word, ""));
            let number = first
                .parse::<u16>()
                .ok()
                .filter(|number| (400..600).contains(number));
            let is_code = number.is_some() && (code.is_none() || code == number);
            code = code.or(number);

            let word = if is_code { rest } else { word };
            match word.trim_matches(['(', '#', ')']).parse::<EnhancedCode>() {
                Ok(status) => quoted_status = quoted_status.or(Some(status)),
                Err(_) if word.is_empty() => {}
                Err(_) => words.push(word),
            }
        }

        let status = quoted_status.or(self.status).unwrap_or(UNKNOWN_CAUSE);
        let text = if words.is_empty() {
            "the bounce gives no reason".to_owned()
        } else {
            words.join(" ").replace(is_unfit, "?")
        };
        format!("{} {status} {text:.600}", code.unwrap_or(550))
    }
}

/// Whether an address belongs to a mail server itself, such as MAILER-DAEMON, rather than to one of its users.
pub(super) fn is_mail_system(address: &EmailAddress) -> bool {
    let name = address.local().as_str();
    name.eq_ignore_ascii_case("mailer-daemon")
        || name.eq_ignore_ascii_case("postmaster")
        || name.starts_with("MicrosoftExchange329e71ec88ae4615")
}

/// Whether a Received field below our own names a client's IP address. Loopback does not count, because content filters connect
/// over it.
fn was_relayed(header: &[u8]) -> bool {
    let received = split_header(header)
        .filter_map(split_field)
        .filter(|(name, _)| name == b"received");
    received.skip(1).any(|(_, value)| {
        value
            .split(|byte| *byte == b'[')
            .skip(1)
            .any(|rest| !rest.starts_with(b"127.0.0.1]"))
    })
}

fn is_same_address(one: Option<&EmailAddress>, other: &EmailAddress) -> bool {
    one.is_some_and(|one| one.domain() == other.domain() && one.lookup_key() == other.lookup_key())
}

fn decode_part(message: &[u8], part: &MimePart) -> Option<String> {
    let content =
        message.get(usize::try_from(part.body_start).ok()?..usize::try_from(part.body_end).ok()?)?;
    let mut bytes = Vec::new();
    TransferDecoder::new(&part.encoding)?.decode(content, true, &mut bytes);
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Extracts the failed recipients from a `message/delivery-status` part, which has one paragraph of fields for each recipient.
/// RFC 3464 §2.3
fn failures_in_dsn(status: &str) -> Vec<ReportedFailure> {
    let mut failures = Vec::new();
    for paragraph in status.split("\r\n\r\n").take(MAX_TRAIL_RECIPIENTS + 1) {
        let mut failure = ReportedFailure::default();
        let mut has_failed = false;
        for (name, value) in split_header(paragraph.trim_start().as_bytes()).filter_map(split_field) {
            let value = String::from_utf8_lossy(value);
            let first_word = value.split_whitespace().next().unwrap_or_default();
            let without_type = value.split_once(';').map_or(&*value, |(_, rest)| rest);

            // Some servers leave out the empty line between two recipients.
            let is_next = (name == b"final-recipient" && failure.recipient.is_some())
                || (name == b"original-recipient" && failure.original.is_some());
            if is_next {
                let previous = std::mem::take(&mut failure);
                if std::mem::take(&mut has_failed) {
                    failures.push(previous);
                }
            }
            match &*name {
                b"final-recipient" => failure.recipient = parse_address(without_type),
                b"original-recipient" => failure.original = parse_address(without_type),
                b"action" => {
                    has_failed = ["failed", "failure", "expired"].contains(&&*first_word.to_ascii_lowercase())
                }
                b"status" => failure.status = first_word.parse().ok(),
                b"diagnostic-code" => without_type.clone_into(&mut failure.diagnosis),
                _ => {}
            }
        }
        if has_failed {
            failures.push(failure);
        }
    }
    failures.truncate(MAX_TRAIL_RECIPIENTS);
    failures
}

/// Extracts the failed recipients from a plain-text bounce. Exim lists them in X-Failed-Recipients, while qmail and GMX begin a
/// paragraph with `<address>:` for each recipient.
fn failures_in_plain_text(header: &[u8], body: &str) -> Vec<ReportedFailure> {
    let mut names = Vec::new();
    for (name, value) in split_header(header).filter_map(split_field) {
        if name == b"x-failed-recipients" {
            names.extend(
                str::from_utf8(value)
                    .unwrap_or_default()
                    .split(',')
                    .map(str::trim),
            );
        }
    }

    if let Some((explanation, _)) = body.split_once("\n--- ")
        && !explanation.to_ascii_lowercase().contains("warning")
        && names.is_empty()
    {
        names.extend(explanation.lines().filter_map(|line| {
            line.trim_end()
                .strip_prefix(['<', '"'])?
                .strip_suffix(':')?
                .strip_suffix(['>', '"'])
        }));
    }
    names.truncate(MAX_TRAIL_RECIPIENTS);

    let mut failures = Vec::new();
    for name in &names {
        // The reason follows the address, up to an empty line or the next address.
        let (_, after) = body.split_once(name).unwrap_or_default();
        let lines = after
            .lines()
            .skip(1)
            .take(12)
            .map(str::trim)
            .skip_while(|line| line.is_empty());
        let reason = Vec::from_iter(lines.take_while(|line| !line.is_empty() && !names.contains(line)));
        failures.push(ReportedFailure {
            recipient: parse_address(name),
            diagnosis: reason.join(" "),
            ..ReportedFailure::default()
        });
    }
    failures
}

fn parse_address(text: &str) -> Option<EmailAddress> {
    let text = text.trim().trim_matches(['<', '>']);
    let after_route = text.strip_prefix('@').and_then(|routed| routed.split_once(':'));
    EmailAddress::parse_utf8(after_route.map_or(text, |(_, address)| address)).ok()
}

/// Finds our message ids in the body of a bounce. Only an id after the word "id" counts, so that a References field does not lead
/// to an earlier message.
fn find_quoted_message_ids(body: &str) -> Vec<MessageId> {
    let words = body
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let labelled = words
        .clone()
        .zip(words.skip(1))
        .filter(|(label, _)| label.eq_ignore_ascii_case("id"));
    labelled
        .filter_map(|(_, id)| id.parse().ok())
        .take(MAX_QUOTED_IDS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "01m85634d6000000000vwxnsmm";

    /// The status and the reply for a@b.example.
    fn read(text: &str) -> Option<String> {
        let report = FailureReport::parse(text.replace('\n', "\r\n").as_bytes())?;
        assert_eq!(report.ids[0].to_string(), ID);
        let address = "a@b.example".parse().unwrap();
        let failure = report.failure_of(&address)?;
        Some(format!("{}: {}", failure.status(), failure.reply_about(&address)))
    }

    fn notification(fields: &str) -> Option<String> {
        read(&format!(
            "Content-Type: multipart/report; boundary=b\n\n--b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; x\n\n\
             Final-Recipient: RFC822;<A@b.example>\n{fields}\n--b\nContent-Type: text/rfc822-headers\n\n\
             References: <01m85634d6000000000vwxnsmn@x>\nReceived: by x\n id {ID};\n--b--\n"
        ))
    }

    #[test]
    fn the_quoted_reply_decides() {
        for (diagnosis, expected) in [
            (
                "550-5.1.1 no such\n 550 5.1.1 user",
                "5.1.1: 550 5.1.1 no such user",
            ),
            (
                "550 5.1.1 Sender address unknown",
                "5.1.7: 550 5.1.1 Sender address unknown",
            ),
            (
                "552 5.1.1 Recipient overquota",
                "5.2.2: 552 5.1.1 Recipient overquota",
            ),
            ("550 5.2.1 too much mail", "5.2.0: 550 5.2.1 too much mail"),
            ("452 4.2.2 full", "4.2.2: 452 4.2.2 full"),
            ("no \x1broute", "5.0.0: 550 5.0.0 no ?route"),
        ] {
            let fields = format!("Action: Failed\nStatus: 5.0.0 (x)\nDiagnostic-Code: smtp; {diagnosis}");
            assert_eq!(notification(&fields).unwrap(), expected);
        }
    }

    #[test]
    fn a_status_without_a_reason_does_not_say_that_the_address_is_gone() {
        assert_eq!(
            notification("Action: failed\nStatus: 5.1.1").unwrap(),
            "5.1.0: 550 5.1.1 the bounce gives no reason"
        );
    }

    #[test]
    fn only_a_failure_counts() {
        assert_eq!(
            read(&format!(
                "From: c@b.example\n\n<a@b.example>:\ngone\n\n--- id {ID}\n"
            )),
            None
        );
        assert!(
            notification("Action: failed\nFinal-Recipient: rfc822; c@b.example\nAction: delayed").is_some()
        );

        for action in ["delayed", "delivered", "relayed", "expanded"] {
            assert_eq!(notification(&format!("Action: {action}\nStatus: 5.1.1")), None);
        }
        assert_eq!(read(&format!("Subject: away\n\n<a@b.example>:\nid {ID}\n")), None);
    }

    #[test]
    fn older_forms_are_read() {
        for beginning in [
            "X-Failed-Recipients: a@b.example,\n c@b.example\n\n  a@b.example\n    550 5.1.1 gone\n  c@b.example\n    full\n",
            "Subject: failure\n\n<a@b.example>:\ngone (#5.1.1)\n",
        ] {
            assert_eq!(
                read(&format!("{beginning}\n--- copy\n\nMessage-ID: <{ID}@x>\n")).unwrap(),
                "5.1.1: 550 5.1.1 gone"
            );
        }
    }
}
