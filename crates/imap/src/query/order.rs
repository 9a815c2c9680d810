//! What SORT and THREAD take from the header of a message. RFC 5256 §2

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::LazyLock,
};

use message::{ImapEnvelope, Structure, structure::ImapAddress};
use search::{decode, fold};

use super::forest::ThreadedMessage;
use crate::{
    failure::Result,
    summary::{FieldSelection, fields},
    view::MessageRow,
};

/// Only this many bytes of a subject or an address are compared when sorting.
const MAX_SORTED_BYTES: usize = 256;
/// The most references of a message that threading uses. Of a longer list, the first id and the last ids are kept.
const MAX_REFERENCES: usize = 64;

/// The header fields that messages are sorted by.
pub static FIELDS: LazyLock<FieldSelection> = LazyLock::new(|| {
    FieldSelection::only("date subject from to cc message-id in-reply-to references".split(' '))
});

/// What messages are sorted by. RFC 5256 §3, RFC 5957
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they have the names of the RFCs")]
pub enum SortKey {
    Arrival,
    Cc,
    Date,
    From,
    Size,
    Subject,
    To,
    DisplayFrom,
    DisplayTo,
}

/// Builds a byte string whose lexicographic order is the order of the messages under these sort keys. `header` is called only if
/// a key needs it.
pub fn sort_value(
    keys: &[(SortKey, bool)],
    row: &MessageRow,
    header: impl FnOnce() -> Result<Vec<u8>>,
) -> Result<Vec<u8>> {
    let needs_header = keys
        .iter()
        .any(|(key, _)| !matches!(key, SortKey::Arrival | SortKey::Size));
    let envelope = if needs_header {
        Structure::of(&header()?).envelope
    } else {
        ImapEnvelope::default()
    };

    let mut value = Vec::new();
    for &(key, is_reversed) in keys {
        let bytes = match key {
            SortKey::Arrival => encode_number(row.internal_date.as_secs() as i64),
            SortKey::Date => encode_number(sent_time(&envelope, row)),
            SortKey::Size => encode_number(row.size.into()),
            SortKey::Subject => encode_text(base_subject(&folded_subject(&envelope)).0),
            SortKey::Cc => encode_address(&envelope.cc),
            SortKey::From => encode_address(&envelope.from),
            SortKey::To => encode_address(&envelope.to),
            SortKey::DisplayFrom => encode_display_name(&envelope.from),
            SortKey::DisplayTo => encode_display_name(&envelope.to),
        };
        value.extend(
            bytes
                .into_iter()
                .map(|byte| if is_reversed { !byte } else { byte }),
        );
    }
    Ok(value)
}

/// Encodes a number for sorting by bytes. The sign bit is flipped, so that the big-endian bytes of negative numbers sort first.
fn encode_number(number: i64) -> Vec<u8> {
    (number ^ i64::MIN).to_be_bytes().to_vec()
}

/// Ends the text with NUL, so that it sorts before any longer text that begins with it.
fn encode_text(text: &str) -> Vec<u8> {
    text.bytes().take(MAX_SORTED_BYTES).chain([0]).collect()
}

/// The sort value of an address field: the local part of its first address. RFC 5256 §3
fn encode_address(addresses: &[ImapAddress]) -> Vec<u8> {
    match addresses.first() {
        Some(ImapAddress::Mailbox { mailbox, .. } | ImapAddress::GroupStart(mailbox)) => {
            encode_text(&fold(&mailbox.to_string()))
        }
        _ => encode_text(""),
    }
}

/// The sort value for DISPLAYFROM and DISPLAYTO: the display name of the first address, or else that whole address. RFC 5957
fn encode_display_name(addresses: &[ImapAddress]) -> Vec<u8> {
    match addresses.first() {
        Some(ImapAddress::Mailbox { name: Some(name), .. }) if !name.as_bytes().is_empty() => {
            encode_text(&fold(&decode::header_value(name.as_bytes())))
        }
        Some(ImapAddress::Mailbox { mailbox, host, .. }) => encode_text(&fold(&format!("{mailbox}@{host}"))),
        _ => encode_address(addresses),
    }
}

/// Extracts the date, base subject and Message-IDs by which THREAD places a message.
pub(super) fn extract_threading_data(number: u32, row: &MessageRow, header: &[u8]) -> ThreadedMessage {
    let envelope = Structure::of(header).envelope;
    let ids = |wanted: &[u8]| {
        let field = fields(header).find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        field
            .unwrap_or_default()
            .1
            .split(|byte| *byte == b'<')
            .skip(1)
            .filter_map(hash_message_id)
    };

    let mut references: Vec<u64> = ids(b"references").collect();
    match references.len() {
        0 => references.extend(ids(b"in-reply-to").next()),
        count => drop(references.drain(1..1 + count.saturating_sub(MAX_REFERENCES))),
    }
    references.shrink_to_fit();

    let subject = folded_subject(&envelope);
    let (subject, is_reply) = base_subject(&subject);
    ThreadedMessage {
        number,
        date: sent_time(&envelope, row),
        subject: (!subject.is_empty()).then(|| hash(subject)),
        is_reply,
        id: ids(b"message-id").next(),
        references,
    }
}

/// Hashes the Message-ID in the text that follows a `<`, ignoring quotes and white space. Returns `None` for an invalid id.
fn hash_message_id(text: &[u8]) -> Option<u64> {
    let mut id = text.get(..memchr::memchr(b'>', text)?)?.to_vec();
    id.retain(|byte| !byte.is_ascii_whitespace() && !matches!(byte, b'"' | b'\\'));
    id.contains(&b'@').then(|| hash(id))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn sent_time(envelope: &ImapEnvelope, row: &MessageRow) -> i64 {
    let date = envelope
        .date
        .as_ref()
        .and_then(|date| decode::date(date.as_bytes()));
    date.map_or(row.internal_date.as_secs() as i64, |date| date.utc)
}

fn folded_subject(envelope: &ImapEnvelope) -> String {
    let subject = envelope.subject.as_ref();
    subject.map_or_else(String::new, |subject| {
        fold(&decode::header_value(subject.as_bytes()))
    })
}

/// Strips `Re:`, `[list]` and the like from a case-folded subject. Also returns whether the subject marks a reply or a forward.
/// RFC 5256 §2.1
fn base_subject(mut subject: &str) -> (&str, bool) {
    let mut is_reply = false;
    loop {
        subject = subject.trim();
        if let Some(rest) = subject
            .strip_suffix("(FWD)")
            .or_else(|| strip_reply_prefix(subject))
        {
            subject = rest;
            is_reply = true;
        } else if let Some(rest) = strip_bracketed_tag(subject).filter(|rest| !rest.is_empty()) {
            subject = rest;
        } else if let Some(inside) = subject
            .strip_prefix("[FWD:")
            .and_then(|rest| rest.strip_suffix(']'))
        {
            subject = inside;
            is_reply = true;
        } else {
            return (subject, is_reply);
        }
    }
}

/// The subject after a leading `RE:`, `FW:` or `FWD:`, which RFC 5256 calls `subj-refwd`.
fn strip_reply_prefix(subject: &str) -> Option<&str> {
    let rest = ["RE", "FWD", "FW"]
        .iter()
        .find_map(|mark| subject.strip_prefix(mark))?
        .trim_start();
    strip_bracketed_tag(rest).unwrap_or(rest).strip_prefix(':')
}

/// The subject after a leading tag in square brackets, which RFC 5256 calls `subj-blob`.
fn strip_bracketed_tag(subject: &str) -> Option<&str> {
    let rest = subject
        .strip_prefix('[')?
        .trim_start_matches(|next| next != '[' && next != ']');
    rest.strip_prefix(']').map(str::trim_start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_removed_from_subjects() {
        for (subject, expected) in [
            ("Result: x", ("RESULT: X", false)),
            ("[list] re [2] :Fw: [a]\tb (fwd) (Fwd)", ("B", true)),
            ("[a] [b]", ("[B]", false)),
            ("[Fwd: [list] Re: x (fwd)]", ("X", true)),
            ("[a[b]] c", ("[A[B]] C", false)),
            ("Re:", ("", true)),
        ] {
            assert_eq!(base_subject(&fold(subject)), expected, "{subject}");
        }
    }
}
