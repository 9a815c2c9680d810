//! Recognises a file by its first bytes.

use crate::{
    ItemFormat,
    compression::Compression,
    emlx, fields,
    input::{HEAD, Input, lines, skip_blank_lines},
    mbox::separator,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Empty,
    Compressed(Compression),
    Zip,
    Tar,
    Pst,
    Mbox,
    Message,
    Emlx,
    Items(ItemFormat),
    /// A format that may hold the person's data, but cannot be read. The text gives the cause and a remedy.
    Unreadable(&'static str),
    Unknown,
}

const UNPACK: &str = "7z and RAR archives are not read; unpack it and import the files";
const BY_IMAP: &str = "it is compressed with LZ4 or encrypted by Dovecot; import by IMAP instead";
const MSG: &str =
    "Outlook's .msg files are not read; export a .pst file, or convert them to .eml with msgconvert";

/// The magic bytes of formats that cannot be read, each with an explanation for the user.
const UNREADABLE: [(&[u8], &str); 10] = [
    (
        b"2 M1e C",
        "Dovecot's dbox files are not read; import by IMAP instead",
    ),
    (b"7z\xbc\xaf\x27\x1c", UNPACK),
    (b"Rar!\x1a\x07", UNPACK),
    (b"Dovecot-LZ4", BY_IMAP),
    (b"CRYPTED\x03\x07", BY_IMAP),
    (b"\x04\x22\x4d\x18", "LZ4 is not read; unpack it with lz4 -d"),
    (
        b"PK\x07\x08",
        "it is a part of a split zip archive; join the parts with zip -s 0",
    ),
    (
        b"\xcf\xad\x12\xfe",
        "Outlook Express's .dbx files are not read; convert them to .eml with undbx",
    ),
    (
        b"\x01\x01\x01\x01\n",
        "MMDF mailboxes are not read; save the messages as an mbox, with mutt for example",
    ),
    (
        b"BABYL OPTIONS:",
        "Babyl mailboxes are not read; convert it to an mbox with Emacs's unrmail",
    ),
];

/// How the documents of Microsoft Office began before 2007, and .msg files.
const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1";

impl Format {
    /// Recognises the format of a file from its first bytes. The file name only distinguishes formats that begin alike.
    pub(crate) fn of(head: &[u8], name: &str) -> Self {
        if let Some(binary) = Self::of_binary(head, name) {
            return binary;
        }

        let mut text = Input::new(head).into_text();
        let text = skip_blank_lines(text.peek(HEAD));
        let begins_with = |start: &str| {
            let found = text.trim_ascii_start().get(..start.len());
            found.is_some_and(|found| found.eq_ignore_ascii_case(start.as_bytes()))
        };

        if text.is_empty() && head.len() < HEAD {
            Self::Empty
        } else if separator::begins_file(text) {
            Self::Mbox
        } else if ["BEGIN:VCALENDAR", "BEGIN:VEVENT", "BEGIN:VTODO"]
            .into_iter()
            .any(begins_with)
        {
            Self::Items(ItemFormat::Calendar)
        } else if begins_with("BEGIN:VCARD") {
            Self::Items(ItemFormat::Cards)
        } else if emlx::split(text).is_some_and(|(_, rest)| is_message(rest) || extension(name) == "emlx") {
            Self::Emlx
        } else if begins_with("dn:") || (begins_with("version: 1") && extension(name) == "ldif") {
            Self::Unreadable("LDIF is not read; export the address book as vCard or CSV")
        } else if matches!(&*extension(name), "mht" | "mhtml") {
            // Browsers save a web page as a MIME message (MHTML), which is not mail.
            Self::Unknown
        } else if is_message(text) || (extension(name) == "eml" && fields::names(text).next().is_some()) {
            Self::Message
        } else if let Some(format) = Self::after_title(text, name) {
            format
        } else if contact_csv::is_contacts(head) {
            Self::Items(ItemFormat::Csv)
        } else {
            Self::Unknown
        }
    }

    pub(crate) fn of_binary(head: &[u8], name: &str) -> Option<Self> {
        if let Some((_, why)) = UNREADABLE.iter().find(|(start, _)| head.starts_with(start)) {
            return Some(Self::Unreadable(why));
        }

        if let Some(compression) = Compression::of(head) {
            Some(Self::Compressed(compression))
        } else if head.starts_with(b"PK\x03\x04") || head.starts_with(b"PK\x05\x06") {
            Some(Self::Zip)
        } else if matches!(head.get(257..263), Some(b"ustar\0" | b"ustar ")) && head.contains(&0) {
            Some(Self::Tar)
        } else if head.starts_with(b"!BDN") {
            Some(Self::Pst)
        } else if head.starts_with(COMPOUND_FILE) {
            let has_properties = memchr::memmem::find(head, b"_\0_\0s\0u\0b\0s\0t\0g\0").is_some();
            let is_message = has_properties || extension(name) == "msg";
            Some(if is_message {
                Self::Unreadable(MSG)
            } else {
                Self::Unknown
            })
        } else {
            None
        }
    }

    /// Recognises the format of a text that has something else, such as a title, before its data.
    fn after_title(text: &[u8], name: &str) -> Option<Self> {
        if has_separator(text) {
            return Some(Self::Mbox);
        }

        // Also require a matching file extension, because a manual or a program may contain these lines too.
        let is_named_so = matches!(&*extension(name), "ics" | "ical" | "vcs" | "vcf" | "vcard");
        lines(text)
            .filter(|_| is_named_so)
            .find_map(|line| match &line.trim_ascii().to_ascii_uppercase()[..] {
                b"BEGIN:VCALENDAR" => Some(Self::Items(ItemFormat::Calendar)),
                b"BEGIN:VCARD" => Some(Self::Items(ItemFormat::Cards)),
                _ => None,
            })
    }
}

/// Whether a text begins with the header of a message. One bad line does not change that.
pub(crate) fn is_message(text: &[u8]) -> bool {
    let Some(first) = fields::names(text).next() else {
        return false;
    };
    let has_address = lines(text).next().is_some_and(|line| line.contains(&b'@'));
    let is_telling = fields::is_transport_field(&first) || (has_address && fields::is_mail_field(&first));
    is_telling || separator::mail_fields(text) >= 2
}

/// Whether a message of an mbox begins anywhere in a text.
pub(crate) fn has_separator(text: &[u8]) -> bool {
    memchr::memmem::find_iter(text, b"\nFrom ").any(|at| {
        let (before, rest) = text.split_at(at + 1);
        let rest = rest.get(..separator::LOOKAHEAD).unwrap_or(rest);
        let is_after_empty_line = before.ends_with(b"\n\n") || before.ends_with(b"\n\r\n");
        separator::begins_message(rest, is_after_empty_line) && is_message(separator::after_line(rest))
    })
}

/// The extension of a file name in lower case, or an empty string if there is none.
pub(crate) fn extension(name: &str) -> String {
    let found = name.rsplit_once('.').map(|(_, extension)| extension);
    found.unwrap_or_default().to_ascii_lowercase()
}
