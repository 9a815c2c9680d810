//! UTF-16, UTF-32 and UTF-7.

use std::char::REPLACEMENT_CHARACTER;

use message::structure::Encoding;

use crate::decode::body;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Big,
    Little,
}

/// Decodes UTF-16. Without a byte order mark or a label, the zero bytes of ASCII characters show the order. Windows writes the low
/// byte first.
pub(super) fn utf16(bytes: &[u8], labelled: Option<ByteOrder>) -> String {
    let (units, rest) = bytes.as_chunks::<2>();
    let zeros = |position: usize| units.iter().filter(|unit| unit.get(position) == Some(&0)).count();
    let (order, units) = match (units, labelled) {
        ([[0xfe, 0xff], units @ ..], _) => (ByteOrder::Big, units),
        ([[0xff, 0xfe], units @ ..], _) => (ByteOrder::Little, units),
        (_, Some(order)) => (order, units),
        _ if zeros(0) > zeros(1) => (ByteOrder::Big, units),
        _ => (ByteOrder::Little, units),
    };

    let units = units.iter().map(|unit| match order {
        ByteOrder::Big => u16::from_be_bytes(*unit),
        ByteOrder::Little => u16::from_le_bytes(*unit),
    });
    let characters = char::decode_utf16(units).map(|it| it.unwrap_or(REPLACEMENT_CHARACTER));
    characters
        .chain(rest.first().map(|_| REPLACEMENT_CHARACTER))
        .collect()
}

pub(super) fn utf32(bytes: &[u8], labelled: Option<ByteOrder>) -> String {
    let units = bytes.as_chunks::<4>().0;
    let order = labelled.unwrap_or(match units.first() {
        Some([0, ..]) => ByteOrder::Big,
        _ => ByteOrder::Little,
    });

    let units = units.iter().map(|unit| match order {
        ByteOrder::Big => u32::from_be_bytes(*unit),
        ByteOrder::Little => u32::from_le_bytes(*unit),
    });
    let characters = units.map(|unit| char::from_u32(unit).unwrap_or(REPLACEMENT_CHARACTER));
    characters
        .skip_while(|character| *character == '\u{feff}')
        .collect()
}

/// Decodes UTF-7 (RFC 2152), in which Exchange writes its reports.
pub(super) fn utf7(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    while let Some((&byte, rest)) = bytes.split_first() {
        bytes = rest;
        if byte != b'+' {
            text.push(char::from(byte));
            continue;
        }

        let is_base64 = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/');
        let (encoded, rest) = bytes.split_at(bytes.iter().take_while(is_base64).count());
        bytes = rest.strip_prefix(b"-").unwrap_or(rest);
        if encoded.is_empty() {
            text.push('+');
        } else {
            text.push_str(&utf16(&body(&Encoding::Base64, encoded), Some(ByteOrder::Big)));
        }
    }
    text
}
