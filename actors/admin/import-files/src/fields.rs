//! What the header of a message in a file says about its state: flags, keywords and the date of arrival.

use message::{Timestamp, field::split_field, mailbox::SystemFlags};

use crate::input::{is_empty_line, lines};

const STATUS: [(char, SystemFlags); 1] = [('R', SystemFlags::SEEN)];
const X_STATUS: [(char, SystemFlags); 4] = [
    ('A', SystemFlags::ANSWERED),
    ('F', SystemFlags::FLAGGED),
    ('T', SystemFlags::DRAFT),
    ('D', SystemFlags::DELETED),
];

/// Bits of Thunderbird's X-Mozilla-Status.
const MOZILLA_STATUS: [(u64, SystemFlags); 4] = [
    (1, SystemFlags::SEEN),
    (2, SystemFlags::ANSWERED),
    (4, SystemFlags::FLAGGED),
    (MOZILLA_EXPUNGED, SystemFlags::DELETED),
];
const MOZILLA_EXPUNGED: u64 = 8;
const MOZILLA_FORWARDED: u64 = 0x1000;
/// The bit of X-Mozilla-Status2 for IMAP's `\Deleted`.
const MOZILLA_DELETED: [(u64, SystemFlags); 1] = [(0x20_0000, SystemFlags::DELETED)];

/// Header fields that a mail program adds for its own bookkeeping in a file, and that are not part of the message. The identity of a
/// message depends on this list.
const OWN_FIELDS: [&str; 9] = [
    "status",
    "x-status",
    "x-keywords",
    "x-uid",
    "x-imap",
    "x-imapbase",
    "x-mozilla-status",
    "x-mozilla-status2",
    "x-mozilla-keys",
];

/// Fields that servers put before what the sender has written.
const TRACE_FIELDS: [&str; 3] = ["received", "return-path", "delivered-to"];

/// The fields of a header with their folded lines. Lines may end with LF or CRLF.
fn fields(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut rest = lines(text);
        let first = rest.next().filter(|line| !matches!(*line, b"\n" | b"\r\n"))?;
        let folded = rest.take_while(|line| matches!(line.first(), Some(b' ' | b'\t')));

        let (field, behind) = text.split_at(first.len() + folded.map(<[u8]>::len).sum::<usize>());
        text = behind;
        Some(field)
    })
}

fn value_if<'t>(field: &'t [u8], name: &str) -> Option<&'t [u8]> {
    let (found, rest) = field.split_at_checked(name.len())?;
    rest.strip_prefix(b":")
        .filter(|_| found.eq_ignore_ascii_case(name.as_bytes()))
}

fn is_one_of(field: &[u8], names: &[&str]) -> bool {
    names.iter().any(|name| value_if(field, name).is_some())
}

/// The values of the fields with this name.
pub(crate) fn values<'t>(text: &'t [u8], name: &str) -> impl Iterator<Item = &'t [u8]> {
    fields(text).filter_map(move |field| value_if(field, name))
}

/// The value of a field that the sender cannot have written, because it stands before the trace fields.
pub(crate) fn leading_value<'t>(text: &'t [u8], name: &str) -> Option<&'t [u8]> {
    fields(text)
        .take_while(|field| !is_one_of(field, &TRACE_FIELDS))
        .find_map(|field| value_if(field, name))
}

/// Removes the fields with these names.
pub(crate) fn remove(text: &mut Vec<u8>, names: &[&str]) {
    let mut kept = Vec::new();
    let mut length = 0;
    for field in fields(text) {
        length += field.len();
        if !is_one_of(field, names) {
            kept.extend_from_slice(field);
        }
    }

    if kept.len() < length {
        text.splice(..length, kept);
    }
}

/// The date of the newest Received field, or else that of Date.
pub(crate) fn arrival(text: &[u8]) -> Option<Timestamp> {
    let received = values(text, "received").filter_map(|value| {
        let at = memchr::memrchr(b';', value)?;
        value.get(at + 1..)
    });

    received.chain(values(text, "date")).find_map(|value| {
        let seconds = search::decode::date(value)?.utc;
        Some(Timestamp::from_secs(seconds.try_into().ok()?))
    })
}

/// The names in lower case of the fields at the beginning of a text, up to the first line that is not a header field.
pub(crate) fn names(text: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let unfolded = lines(text)
        .take_while(|line| !is_empty_line(line))
        .enumerate()
        .filter(|(number, line)| *number == 0 || !matches!(line.first(), Some(b' ' | b'\t')));
    unfolded.map_while(|(_, line)| Some(split_field(line)?.0))
}

/// Whether a field shows that a text is a message, and not prose with a colon.
pub(crate) fn is_mail_field(name: &[u8]) -> bool {
    const USUAL: [&str; 9] = [
        "from",
        "to",
        "cc",
        "subject",
        "date",
        "sender",
        "reply-to",
        "mime-version",
        "status",
    ];
    is_transport_field(name) || USUAL.iter().any(|usual| usual.as_bytes() == name)
}

/// Whether a header field is one that people do not quote when they forward a message.
pub(crate) fn is_transport_field(name: &[u8]) -> bool {
    let others = ["message-id", "x-mozilla-status", "x-gm-thrid", "x-gmail-labels"];
    let mut all = TRACE_FIELDS.iter().chain(&others);
    all.any(|known| known.as_bytes() == name)
}

/// The state of a message, as mail clients keep it in its header.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) flags: SystemFlags,
    pub(crate) keywords: Vec<String>,
    /// Thunderbird has deleted or moved the message, and has not compacted the folder yet.
    pub(crate) is_expunged: bool,
}

impl State {
    /// Reads the state of a message from its header, and removes the fields that held it.
    pub(crate) fn take(text: &mut Vec<u8>) -> Self {
        let joined = |name| String::from_iter(values(text, name).map(String::from_utf8_lossy));
        let bits = |value: Option<&[u8]>| {
            let digits = str::from_utf8(value?).ok()?;
            u64::from_str_radix(digits.trim(), 16).ok()
        };
        let mozilla = bits(values(text, "x-mozilla-status").next()).unwrap_or(0);
        let mozilla2 = bits(leading_value(text, "x-mozilla-status2")).unwrap_or(0);

        // Thunderbird leaves the Status of a POP3 server as it was, and keeps the truth in its own field.
        let is_of_thunderbird = leading_value(text, "x-mozilla-status").is_some();
        let status = if is_of_thunderbird {
            String::new()
        } else {
            joined("status")
        };

        let flags = flags_of_letters(&status, &STATUS)
            .with(flags_of_letters(&joined("x-status"), &X_STATUS))
            .with(flags_of_bits(mozilla, &MOZILLA_STATUS))
            .with(flags_of_bits(mozilla2, &MOZILLA_DELETED));

        let listed = joined("x-keywords") + " " + &joined("x-mozilla-keys");
        let words = listed.split_whitespace().map(|word| word.trim_end_matches(','));
        let forwarded = (mozilla & MOZILLA_FORWARDED != 0).then_some("$Forwarded");
        let keywords = words.chain(forwarded).map(str::to_owned).collect();

        let own = bits(leading_value(text, "x-mozilla-status")).unwrap_or(0);
        remove(text, &OWN_FIELDS);
        Self {
            flags,
            keywords,
            is_expunged: own & MOZILLA_EXPUNGED != 0,
        }
    }
}

pub(crate) fn flags_of_letters(letters: &str, table: &[(char, SystemFlags)]) -> SystemFlags {
    let set = table.iter().filter(|(letter, _)| letters.contains(*letter));
    set.fold(SystemFlags::NONE, |flags, (_, flag)| flags.with(*flag))
}

pub(crate) fn flags_of_bits(bits: u64, table: &[(u64, SystemFlags)]) -> SystemFlags {
    let set = table.iter().filter(|(bit, _)| bits & bit != 0);
    set.fold(SystemFlags::NONE, |flags, (_, flag)| flags.with(*flag))
}
