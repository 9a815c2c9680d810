//! A message in the store of Apple Mail: a line with its length, its text, and a property list with flags and date. A file named
//! `.partial.emlx` has its attachments in files of their own.

use base64ct::{Base64, Encoding as _};
use message::{
    Structure, Timestamp,
    line_ends::normalize,
    mailbox::SystemFlags,
    structure::{MimePart, PartKind},
};

use crate::{
    fields::{self, State, flags_of_bits},
    input::lines,
};

const FLAGS: [(u64, SystemFlags); 5] = [
    (1, SystemFlags::SEEN),
    (1 << 1, SystemFlags::DELETED),
    (1 << 2, SystemFlags::ANSWERED),
    (1 << 4, SystemFlags::FLAGGED),
    (1 << 6, SystemFlags::DRAFT),
];
const KEYWORDS: [(u64, &str); 3] = [(1 << 8, "$Forwarded"), (1 << 24, "$Junk"), (1 << 25, "$NotJunk")];

/// The header field that marks a MIME part whose body is in a separate file.
const DETACHED: &str = "x-apple-content-length";

pub(crate) struct Emlx {
    pub(crate) text: Vec<u8>,
    pub(crate) state: State,
    pub(crate) arrived: Option<Timestamp>,
}

/// The length in the first line, and what follows it.
pub(crate) fn split(file: &[u8]) -> Option<(usize, &[u8])> {
    let (line, rest) = file.split_at(lines(file).next()?.len());
    Some((str::from_utf8(line).ok()?.trim().parse().ok()?, rest))
}

/// Parses an .emlx file. `None` if the file is cut off.
pub(crate) fn parse(file: &[u8]) -> Option<Emlx> {
    let (length, rest) = split(file)?;
    // The length in the first line is wrong if copying the file has changed its line ends.
    let behind = rest.get(length..);
    let end = if behind
        .is_some_and(|list| list.trim_ascii().is_empty() || list.trim_ascii().starts_with(b"<?xml"))
    {
        length
    } else {
        let has_list = rest.trim_ascii().ends_with(b"</plist>");
        memchr::memmem::rfind(rest, b"<?xml").filter(|_| has_list)?
    };
    let (text, list) = rest.split_at(end);

    let list = String::from_utf8_lossy(list);
    let bits = number(&list, "flags").unwrap_or(0);
    let keywords = KEYWORDS.iter().filter(|(bit, _)| bits & bit != 0);
    Some(Emlx {
        text: text.to_vec(),
        state: State {
            flags: flags_of_bits(bits, &FLAGS),
            keywords: keywords.map(|(_, keyword)| (*keyword).to_owned()).collect(),
            is_expunged: false,
        },
        arrived: number(&list, "date-received").map(Timestamp::from_secs),
    })
}

/// The value of a key in a property list: an `<integer>`, or the integer part of a `<real>`.
fn number(list: &str, key: &str) -> Option<u64> {
    let (_, rest) = list.split_once(&format!("<key>{key}</key>"))?;
    let (_, value) = rest.split_once('>')?;
    value.split(['<', '.']).next()?.trim().parse().ok()
}

/// Puts the attachments back. `content` gets the number of a part, as in IMAP. Returns the names of those that are missing.
pub(crate) fn attach(text: &mut Vec<u8>, mut content: impl FnMut(&str) -> Option<Vec<u8>>) -> Vec<String> {
    let partial = normalize(text).into_owned();
    let structure = Structure::of(&partial);
    let range = |start: u64, end: u64| partial.get(start as usize..end as usize).unwrap_or_default();

    let mut whole = Vec::new();
    let mut copied = 0;
    let mut missing = Vec::new();
    for (part, number) in structure.parts.iter().zip(numbers(&structure.parts)) {
        let mut header = range(part.header_start, part.body_start).to_vec();
        let is_empty = range(part.body_start, part.body_end).trim_ascii().is_empty();
        if part.header_start < copied || !is_empty || fields::values(&header, DETACHED).next().is_none() {
            continue;
        }
        let Some(bytes) = content(&number) else {
            missing.push(search::decode::file_name(part).unwrap_or(format!("part {number}")));
            continue;
        };

        fields::remove(&mut header, &[DETACHED, "content-transfer-encoding"]);
        whole.extend_from_slice(range(copied, part.header_start));
        write_part(&mut whole, header.trim_ascii_end(), part, &bytes);
        copied = part.body_end;
    }

    whole.extend_from_slice(range(copied, partial.len() as u64));
    *text = whole;
    missing
}

fn write_part(whole: &mut Vec<u8>, header: &[u8], part: &MimePart, bytes: &[u8]) {
    if !header.is_empty() {
        whole.extend_from_slice(header);
        whole.extend_from_slice(b"\r\n");
    }

    // An attached message (message/rfc822) must not be base64-encoded. RFC 2046 §5.2.1
    if matches!(part.kind, PartKind::Message(_)) {
        whole.extend_from_slice(b"\r\n");
        whole.extend_from_slice(bytes);
        return;
    }

    whole.extend_from_slice(b"Content-Transfer-Encoding: base64\r\n\r\n");
    for line in bytes.chunks(57) {
        whole.extend_from_slice(Base64::encode_string(line).as_bytes());
        whole.extend_from_slice(b"\r\n");
    }
}

/// The IMAP section number of each MIME part. RFC 9051 §6.4.5
fn numbers(parts: &[MimePart]) -> Vec<String> {
    // For each part above the current one: its number, whether it is a multipart, and its children so far.
    let mut above: Vec<(String, bool, usize)> = Vec::new();
    let mut numbers = Vec::new();
    for part in parts {
        above.truncate(part.depth.into());
        let is_multipart = part.kind == PartKind::Multipart;
        let number = match above.last_mut() {
            Some((parent, true, children)) => {
                *children += 1;
                format!("{parent}.{children}")
            }
            Some((parent, false, _)) if is_multipart => parent.clone(),
            Some((parent, false, _)) => format!("{parent}.1"),
            None if is_multipart => String::new(),
            None => ".1".to_owned(),
        };

        numbers.push(number.trim_start_matches('.').to_owned());
        above.push((number, is_multipart, 0));
    }
    numbers
}
