//! Encodes the MIME structure of a message as IMAP's BODYSTRUCTURE. RFC 9051 §7.5.2

use message::structure::{MimePart, Parameter, PartKind};

use super::envelope;
use crate::string::{nstring, number, string};

/// The marker byte before and after each part's extension data, which BODYSTRUCTURE has and BODY lacks. The byte occurs nowhere
/// else, because IMAP strings cannot contain NUL.
pub(super) const EXTENSION_DATA_MARKER: u8 = 0;

/// Appends the structure of a message with these parts, which are in the order in which they begin.
pub(super) fn write(parts: &[MimePart], out: &mut Vec<u8>) {
    let mut open: Vec<&MimePart> = Vec::new();
    for part in parts {
        while let Some(closed) = open.pop_if(|open| open.depth >= part.depth) {
            write_part_end(closed, out);
        }
        write_part_start(part, out);
        open.push(part);
    }
    while let Some(closed) = open.pop() {
        write_part_end(closed, out);
    }
}

/// Appends the fields of a MIME part that precede its children.
fn write_part_start(part: &MimePart, out: &mut Vec<u8>) {
    out.push(b'(');
    let (main, sub) = match part.kind {
        PartKind::Multipart => return,
        // message/global is reported as message/rfc822 too, because IMAP4rev1 clients would not expect an envelope after it.
        PartKind::Message(_) => ("message", "rfc822"),
        PartKind::Leaf => (part.media.main(), part.media.sub()),
    };

    string(main.as_bytes(), out);
    out.push(b' ');
    string(sub.as_bytes(), out);
    out.push(b' ');
    write_parameters(&part.parameters, out);
    for text in [&part.id, &part.description] {
        out.push(b' ');
        nstring(text.as_ref(), out);
    }
    out.push(b' ');
    string(part.encoding.as_bytes(), out);
    out.push(b' ');
    number(part.octets(), out);
    if let PartKind::Message(of_message) = &part.kind {
        out.push(b' ');
        envelope::write(of_message, out);
        out.push(b' ');
    }
}

/// Appends the fields of a MIME part that follow its children, including its extension data.
fn write_part_end(part: &MimePart, out: &mut Vec<u8>) {
    let is_multipart = part.kind == PartKind::Multipart;
    if is_multipart {
        out.push(b' ');
        string(part.media.sub().as_bytes(), out);
    } else if matches!(part.kind, PartKind::Message(_)) || part.media.main() == "text" {
        out.push(b' ');
        number(part.lines, out);
    }

    out.extend_from_slice(&[EXTENSION_DATA_MARKER, b' ']);
    if is_multipart {
        write_parameters(&part.parameters, out);
    } else {
        nstring(part.md5.as_ref(), out);
    }

    out.push(b' ');
    match &part.disposition {
        None => out.extend_from_slice(b"NIL"),
        Some(disposition) => {
            out.push(b'(');
            string(disposition.kind.as_bytes(), out);
            out.push(b' ');
            write_parameters(&disposition.parameters, out);
            out.push(b')');
        }
    }

    out.push(b' ');
    write_list(part.language.iter().map(|tag| tag.as_bytes()), out);
    out.push(b' ');
    nstring(part.location.as_ref(), out);
    out.extend_from_slice(&[EXTENSION_DATA_MARKER, b')']);
}

fn write_parameters(parameters: &[Parameter], out: &mut Vec<u8>) {
    let strings = parameters
        .iter()
        .flat_map(|parameter| [&parameter.name, &parameter.value]);
    write_list(strings.map(|text| text.as_bytes()), out);
}

/// Appends a parenthesised list of strings, or `NIL` if the list is empty.
fn write_list<'a>(strings: impl Iterator<Item = &'a [u8]>, out: &mut Vec<u8>) {
    let mut before = b'(';
    for text in strings {
        out.push(before);
        string(text, out);
        before = b' ';
    }
    out.extend_from_slice(if before == b'(' { b"NIL" } else { b")" });
}
