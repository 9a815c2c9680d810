//! Writes mbox files (RFC 4155) in the variant mboxrd, with flags in the fields Status, X-Status and X-Keywords. The date of arrival is in
//! the line that begins a message.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

use message::{
    Timestamp,
    mailbox::{Flags, Keyword, SystemFlags},
};
use mx::write_file;

use crate::{
    exporter::{Exporter, file_levels, write_line},
    maildir::letters_of,
};

const STATUS: [(char, SystemFlags); 1] = [('R', SystemFlags::SEEN)];
const X_STATUS: [(char, SystemFlags); 4] = [
    ('A', SystemFlags::ANSWERED),
    ('F', SystemFlags::FLAGGED),
    ('T', SystemFlags::DRAFT),
    ('D', SystemFlags::DELETED),
];

/// Header fields that belong to the mbox file, such as those for flags, and not to the message.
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

fn needs_quote(line: &[u8]) -> bool {
    line.iter()
        .skip_while(|octet| **octet == b'>')
        .take(5)
        .eq(b"From ")
}

/// The message without [`OWN_FIELDS`].
fn without_own_fields(text: &[u8]) -> Vec<u8> {
    let mut rest = Vec::with_capacity(text.len());
    let mut is_header = true;
    let mut is_own = false;
    for line in text.split_inclusive(|octet| *octet == b'\n') {
        if is_header && !matches!(line.first(), Some(b' ' | b'\t')) {
            is_header = !matches!(line, b"\n" | b"\r\n");
            let name = line.split(|octet| *octet == b':').next().unwrap_or_default();
            is_own = OWN_FIELDS
                .iter()
                .any(|own| name.eq_ignore_ascii_case(own.as_bytes()));
        }
        if !is_own {
            rest.extend_from_slice(line);
        }
    }
    rest
}

/// Writes the file of a mailbox anew.
pub(crate) fn export(root: &Path, exporter: &mut Exporter<'_>) -> io::Result<()> {
    let name = format!("{}.mbox", file_levels(exporter.name).join("/"));
    exporter.report.begin(exporter.name, &name);
    let (path, keywords) = (root.join(name), exporter.keywords()?);
    fs::create_dir_all(path.parent().unwrap_or(root))?;
    let (mut messages, mut octets) = (0, 0);
    write_file(&root.join(".unfinished"), &path, |file| {
        exporter.each(|exporter, uid, message| {
            if let Some(text) = exporter.text(uid)? {
                write_message(
                    file,
                    &text,
                    &keywords.flags(&message.flags),
                    message.internal_date,
                )?;
                (messages, octets) = (messages + 1, octets + message.size);
            }
            Ok(())
        })
    })?;
    exporter.report.count(messages, octets);
    let mut parents = path.ancestors().skip(1).take_while(|parent| *parent != root);
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

pub(crate) fn write_message(
    file: &mut impl Write,
    text: &[u8],
    flags: &Flags,
    date: Timestamp,
) -> io::Result<()> {
    writeln!(file, "From MAILER-DAEMON {}", date.mbox())?;
    let keywords: Vec<_> = flags.keywords().iter().map(Keyword::as_str).collect();
    for (name, value) in [
        ("Status", letters_of(flags.system, &STATUS) + "O"),
        ("X-Status", letters_of(flags.system, &X_STATUS)),
        ("X-Keywords", keywords.join(" ")),
    ] {
        if !value.is_empty() {
            writeln!(file, "{name}: {value}")?;
        }
    }
    // Remove the mbox status fields that the message came with, so that its sender cannot set flags in the export.
    let text = without_own_fields(text);
    for line in text.split_inclusive(|octet| *octet == b'\n') {
        if needs_quote(line) {
            file.write_all(b">")?;
        }
        write_line(file, line)?;
    }
    file.write_all(if text.ends_with(b"\n") { b"\n" } else { b"\n\n" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_can_neither_set_flags_nor_begin_a_message() {
        let text = b"X-Status:\r\n D\r\nTo: a\r\n\r\nFrom \r\n>From x\r\nStatus: R";
        let mut file = Vec::new();
        write_message(&mut file, text, &Flags::default(), Timestamp::EPOCH).unwrap();
        let expected = "From MAILER-DAEMON Thu Jan 01 00:00:00 1970\nStatus: O\nTo: a\n\n>From \n>>From x\nStatus: R\n\n";
        assert_eq!(String::from_utf8(file).unwrap(), expected);
    }
}
