//! The 7-bit character sets of East Asia: ISO-2022-JP and -JP-2 (RFC 1468, 1554), -KR (RFC 1557), -CN (RFC 1922) and HZ.
//!
//! Browsers refuse all but the first, so the library does, too. Their tables are those of the EUC encodings without the high bit.

use std::char::REPLACEMENT_CHARACTER;

use encoding_rs::{EUC_JP, EUC_KR, Encoding, GBK, ISO_8859_7, WINDOWS_1252};

const ESCAPE: u8 = 0x1b;
const SHIFT_OUT: u8 = 0x0e;
const SHIFT_IN: u8 = 0x0f;

/// A set of characters that an escape sequence selects.
#[derive(Clone, Copy)]
enum Table {
    Ascii,
    /// A set that is decoded with this encoding. In it, a character has this prefix, and then this many bytes with the high bit set.
    Shifted(&'static Encoding, &'static [u8], usize),
    /// CNS 11643 and other sets of two bytes for which there is no table.
    Unknown,
}

const KATAKANA: Table = Table::Shifted(EUC_JP, b"\x8e", 1);
const GB_2312: Table = Table::Shifted(GBK, b"", 2);

/// Whether a text has the escape sequences of Japanese or Korean mail.
pub(super) fn is_used_in(bytes: &[u8]) -> bool {
    let mut escapes = memchr::memchr_iter(ESCAPE, bytes).filter_map(|at| bytes.get(at + 1..));
    escapes.any(|it| matches!(it, [b'$', b'B' | b'@', ..] | [b'$', b')', b'C', ..])) && bytes.is_ascii()
}

pub(super) fn decode(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    // The character sets G0, G1 and G2 of ISO 2022. G1 starts as katakana, because Windows shifts to it without selecting it first.
    let [mut normal, mut shifted, mut single] = [Table::Ascii, KATAKANA, Table::Unknown];
    let mut is_shifted = false;

    loop {
        bytes = match bytes {
            [] => return text,
            [ESCAPE, b'$', b')', name, rest @ ..] => {
                shifted = two_byte_table(*name);
                rest
            }
            [ESCAPE, b'$', b'*', name, rest @ ..] => {
                single = two_byte_table(*name);
                rest
            }
            [ESCAPE, b'$', b'(', name, rest @ ..] | [ESCAPE, b'$', name, rest @ ..] => {
                normal = two_byte_table(*name);
                rest
            }
            [ESCAPE, b'(', name, rest @ ..] => {
                normal = if *name == b'I' { KATAKANA } else { Table::Ascii };
                rest
            }
            [ESCAPE, b'.', name, rest @ ..] => {
                single = Table::Shifted(if *name == b'F' { ISO_8859_7 } else { WINDOWS_1252 }, b"", 1);
                rest
            }
            [ESCAPE, b'N', rest @ ..] => single.take_character(rest, &mut text),
            [shift @ (SHIFT_OUT | SHIFT_IN), rest @ ..] => {
                is_shifted = *shift == SHIFT_OUT;
                rest
            }
            [byte, ..] if !byte.is_ascii_graphic() => Table::Ascii.take_character(bytes, &mut text),
            _ if is_shifted => shifted.take_character(bytes, &mut text),
            _ => normal.take_character(bytes, &mut text),
        };
    }
}

/// Decodes HZ, a 7-bit encoding of Chinese. RFC 1843
pub(super) fn hz(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    let mut table = Table::Ascii;
    loop {
        bytes = match bytes {
            [] => return text,
            [b'~', b'{', rest @ ..] => {
                table = GB_2312;
                rest
            }
            [b'~', b'}', rest @ ..] => {
                table = Table::Ascii;
                rest
            }
            [b'~', b'\r', b'\n', rest @ ..] | [b'~', b'\n', rest @ ..] => rest,
            [b'~', b'~', rest @ ..] => {
                text.push('~');
                rest
            }
            [byte, ..] if !byte.is_ascii_graphic() => Table::Ascii.take_character(bytes, &mut text),
            _ => table.take_character(bytes, &mut text),
        };
    }
}

fn two_byte_table(name: u8) -> Table {
    match name {
        // JIS X 0208, and the first plane of JIS X 0213, which contains it.
        b'@' | b'B' | b'O' | b'Q' => Table::Shifted(EUC_JP, b"", 2),
        b'A' => GB_2312,
        b'C' => Table::Shifted(EUC_KR, b"", 2),
        b'D' => Table::Shifted(EUC_JP, b"\x8f", 2),
        _ => Table::Unknown,
    }
}

impl Table {
    /// Appends the first character of `bytes` to `text`, and returns the rest.
    fn take_character<'b>(self, bytes: &'b [u8], text: &mut String) -> &'b [u8] {
        let width = match self {
            Self::Ascii => 1,
            Self::Shifted(_, _, width) => width,
            Self::Unknown => 2,
        };
        let (character, rest) = bytes.split_at(width.min(bytes.len()));

        match self {
            Self::Ascii => text.extend(character.iter().copied().map(char::from)),
            Self::Shifted(encoding, prefix, _) => {
                let high = character.iter().map(|byte| byte | 0x80);
                let encoded = Vec::from_iter(prefix.iter().copied().chain(high));
                text.push_str(&encoding.decode_without_bom_handling(&encoded).0);
            }
            Self::Unknown => text.push(REPLACEMENT_CHARACTER),
        }
        rest
    }
}
