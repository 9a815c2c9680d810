//! Files as Windows and old Macs save them: UTF-16, code pages, and CR as the end of a line.

use std::borrow::Cow;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};

use crate::{
    component::{is_quoted_printable, lines},
    property::unquote,
};

/// The most bytes that are sampled to guess a code page.
const MAX_SAMPLE: usize = 16 << 10;

/// A file's content, converted if necessary to an ASCII-compatible encoding and to lines that end with LF or CRLF.
pub(crate) struct FileText<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    /// The guess for the lines that are not UTF-8 and name no CHARSET, if there are any.
    pub(crate) code_page: Option<&'static Encoding>,
}

impl<'a> FileText<'a> {
    pub(crate) fn of(file: &'a [u8]) -> Self {
        let mut bytes = match file {
            [0xff, 0xfe, 0, 0, ..] | [1..=255, 0, 0, 0, ..] => from_utf32(file, u32::from_le_bytes),
            [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..=255, ..] => from_utf32(file, u32::from_be_bytes),
            [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => from_utf16(file, UTF_16LE),
            [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => from_utf16(file, UTF_16BE),
            _ => Cow::Borrowed(file),
        };

        if memchr::memchr(b'\n', bytes.trim_ascii()).is_none() && bytes.contains(&b'\r') {
            let lines = bytes.trim_ascii().split(|byte| *byte == b'\r');
            bytes = lines
                .flat_map(|line| line.iter().chain(b"\r\n"))
                .copied()
                .collect();
        }

        // DOS ends a text with Ctrl-Z, and some phones pad the last block with NUL bytes.
        if let Some(0 | 0x1a) = bytes.last() {
            let end = bytes.iter().rposition(|byte| !matches!(byte, 0 | 0x1a));
            bytes.to_mut().truncate(end.map_or(0, |last| last + 1));
        }

        let code_page = guess_code_page(&bytes);
        Self { bytes, code_page }
    }
}

fn from_utf16(file: &[u8], encoding: &'static Encoding) -> Cow<'static, [u8]> {
    let text = encoding.decode_with_bom_removal(file).0;
    text.into_owned().into_bytes().into()
}

fn from_utf32(file: &[u8], number: fn([u8; 4]) -> u32) -> Cow<'static, [u8]> {
    let character = |unit: &[u8; 4]| char::from_u32(number(*unit)).unwrap_or(char::REPLACEMENT_CHARACTER);
    let text: String = file.as_chunks().0.iter().map(character).collect();
    text.into_bytes().into()
}

fn guess_code_page(file: &[u8]) -> Option<&'static Encoding> {
    let mut sample = Vec::new();
    for (_, line) in lines(file) {
        let colon = memchr::memchr(b':', &line).unwrap_or(0);
        let mut words = line.split_at(colon).0.split(|byte| matches!(byte, b';' | b'='));
        if words.any(|word| word.eq_ignore_ascii_case(b"CHARSET")) {
            continue;
        }

        let line = if is_quoted_printable(&line) {
            unquote(&line).into()
        } else {
            line
        };
        if str::from_utf8(&line).is_ok() {
            continue;
        }

        // Sample only the non-ASCII parts of a line, because property names would make the text look English. The separators are
        // never a part of a multi-byte character.
        let parts = line.split(|byte| matches!(byte, b':' | b';' | b'='));
        let foreign = parts.filter(|part| !part.is_ascii());
        sample.extend(foreign.flat_map(|part| part.iter().chain(b" ")).take(MAX_SAMPLE));
        if sample.len() >= MAX_SAMPLE {
            break;
        }
    }
    if sample.is_empty() {
        return None;
    }

    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&sample, false);
    Some(detector.guess(None, Utf8Detection::Deny))
}
