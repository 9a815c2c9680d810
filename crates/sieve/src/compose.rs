//! The texts of replies, notifications and added header fields. No value can add a line to a header.

use message::{
    EmailAddress,
    compose::{base64_lines, encoded_words},
};

use crate::{
    Checked, Delivery,
    header::Header,
    values::{one_line, with_crlf},
};

/// The longest value of a composed field, in bytes. Longer ones are cut.
const MAX_VALUE_OCTETS: usize = 4096;
/// The longest value or line, in bytes, that is not encoded: with a name it must stay below 998. RFC 5322 §2.1.1
const MAX_PLAIN_OCTETS: usize = 800;
/// The most Message-IDs that a reply takes from References.
const MAX_REFERENCES: usize = 20;
/// The most bytes of a header that are returned with a rejection.
const MAX_RETURNED_OCTETS: usize = 16 << 10;

/// A field with unstructured text.
pub(crate) fn field(name: &str, value: &str) -> String {
    format!("{name}: {}\r\n", encoded(&one_line(value, MAX_VALUE_OCTETS)))
}

fn encoded(text: &str) -> String {
    if text.is_ascii() && text.len() <= MAX_PLAIN_OCTETS {
        return text.to_owned();
    }
    encoded_words(text)
}

/// The header fields with which every message that a script generates begins. `written` is the author as the script gives it, perhaps
/// with a display name.
pub(crate) fn beginning(
    delivery: &Delivery<'_>,
    (from, written): (&EmailAddress, &str),
    to: &EmailAddress,
    subject: &str,
) -> String {
    let (name, _) = written.rsplit_once('<').unwrap_or_default();
    let name = match one_line(name.trim(), MAX_PLAIN_OCTETS / 2).replace(['"', '\\'], "") {
        name if name.is_empty() => name,
        name if name.is_ascii() => format!("\"{name}\" "),
        name => encoded(&name) + " ",
    };
    let (date, subject) = (delivery.now.rfc5322(), field("Subject", subject));
    format!(
        "Date: {date}\r\nFrom: {name}<{from}>\r\nTo: <{to}>\r\n{subject}MIME-Version: 1.0\r\nX-Auto-Response-Suppress: All\r\n"
    )
}

/// The fields that make a message an automatic reply to another. RFC 3834 §3.1
pub(crate) fn reply_fields(original: &Header<'_>) -> String {
    let mut fields = "Auto-Submitted: auto-replied\r\n".to_owned();
    if let Some(id) = identifiers(original, "Message-ID").pop() {
        let mut references = identifiers(original, "References");
        references.push(id.clone());
        fields += &format!(
            "In-Reply-To: {id}\r\nReferences: {}\r\n",
            references.join("\r\n ")
        );
    }
    fields
}

fn identifiers(header: &Header<'_>, name: &str) -> Vec<String> {
    let text = header.text(name).unwrap_or_default();
    let ids = text
        .split('<')
        .skip(1)
        .filter_map(|rest| Some(rest.split_once('>')?.0));
    let ids = ids.filter(|id| id.len() <= MAX_PLAIN_OCTETS && id.bytes().all(|it| it.is_ascii_graphic()));
    ids.take(MAX_REFERENCES).map(|id| format!("<{id}>")).collect()
}

/// A MIME entity of the type `text`, in 7 bits.
pub(crate) fn text_entity(subtype: &str, text: &str) -> String {
    let text = with_crlf(text.trim_end()) + "\r\n";
    let kind = format!("Content-Type: text/{subtype}; charset=utf-8\r\n");
    if text.is_ascii() && !text.contains('\0') && text.lines().all(|line| line.len() <= MAX_PLAIN_OCTETS) {
        return format!("{kind}\r\n{text}");
    }
    format!(
        "{kind}Content-Transfer-Encoding: base64\r\n\r\n{}",
        base64_lines(text.as_bytes())
    )
}

/// The MIME entity of `vacation :mime`, without fields that do not describe its content.
pub(crate) fn given_entity(text: &str) -> Checked<String> {
    let text = format!("\r\n{}\r\n", with_crlf(text.trim_end()));
    let is_valid = |(header, _): &(&str, &str)| {
        header.is_ascii() && !text.contains('\0') && text.lines().all(|line| line.len() <= 998)
    };
    let (header, body) = text.split_once("\r\n\r\n").filter(is_valid).ok_or("with :mime the reason must be a MIME entity: header fields in ASCII, an empty line, and lines of at most 998 bytes")?;
    let (mut entity, mut is_kept) = (String::new(), false);
    for line in header.lines() {
        is_kept =
            line.to_ascii_lowercase().starts_with("content-") || (is_kept && line.starts_with([' ', '\t']));
        if is_kept {
            entity.extend([line, "\r\n"]);
        }
    }
    Ok(entity + "\r\n" + body)
}

/// The MIME entity of a rejection: a DSN for `ereject`, an MDN for `reject`. RFC 5429 §2.1.2, §2.2.1
pub(crate) fn rejection(
    delivery: &Delivery<'_>,
    original: &Header<'_>,
    reason: &str,
    is_dsn: bool,
) -> String {
    let to = delivery.recipient;
    let recipient = format!(
        "Final-Recipient: {}; {to}\r\n",
        if to.needs_utf8() { "utf-8" } else { "rfc822" }
    );
    let (kind, report) = if is_dsn {
        let host = to.domain();
        (
            "delivery-status",
            format!("Reporting-MTA: dns; {host}\r\n\r\n{recipient}Action: failed\r\nStatus: 5.7.1\r\n"),
        )
    } else {
        let id = identifiers(original, "Message-ID")
            .pop()
            .map(|id| format!("Original-Message-ID: {id}\r\n"))
            .unwrap_or_default();
        (
            "disposition-notification",
            format!("{recipient}{id}Disposition: automatic-action/MDN-sent-automatically; deleted\r\n"),
        )
    };
    let header = delivery
        .header
        .get(..MAX_RETURNED_OCTETS)
        .unwrap_or(delivery.header);
    let parts = [
        text_entity(
            "plain",
            &format!("Your message to <{to}> was rejected by the mail filter of its recipient:\n\n{reason}"),
        ),
        format!("Content-Type: message/{kind}\r\n\r\n{report}"),
        text_entity("rfc822-headers", &String::from_utf8_lossy(header)),
    ];
    // The boundary is a digest of the parts, so it cannot occur in them.
    let boundary = digest(&parts.each_ref().map(String::as_str));
    let parts = parts.map(|part| format!("\r\n--{boundary}\r\n{part}")).concat();
    format!(
        "Content-Type: multipart/report; report-type={kind};\r\n boundary={boundary}\r\n{parts}\r\n--{boundary}--\r\n"
    )
}

/// 128 bits that identify a list of texts.
pub(crate) fn digest(texts: &[&str]) -> String {
    let mut hasher = blake3::Hasher::new();
    for text in texts {
        hasher
            .update(&(text.len() as u64).to_be_bytes())
            .update(text.as_bytes());
    }
    format!("{:.32}", hasher.finalize().to_hex().as_str())
}
