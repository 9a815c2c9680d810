//! xtext: the encoding of parameter values with characters that their syntax does not allow. RFC 3461 §4

use std::fmt::{self, Write};

/// Decodes a value; `None` if it is malformed or empty. The octets may be control characters.
pub fn decode(text: &[u8]) -> Option<Vec<u8>> {
    let mut octets = Vec::with_capacity(text.len());
    let mut rest = text.iter();
    while let Some(octet) = rest.next() {
        octets.push(match octet {
            b'+' => digit(*rest.next()?)? << 4 | digit(*rest.next()?)?,
            octet if is_xchar(*octet) => *octet,
            _ => return None,
        });
    }
    (!octets.is_empty()).then_some(octets)
}

/// Writes a value in xtext encoding.
pub(super) fn write(value: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    value.bytes().try_for_each(|octet| {
        if is_xchar(octet) {
            f.write_char(char::from(octet))
        } else {
            write!(f, "+{octet:02X}")
        }
    })
}

/// xchar of RFC 3461 §4: a character that is not encoded.
fn is_xchar(octet: u8) -> bool {
    octet.is_ascii_graphic() && !matches!(octet, b'+' | b'=')
}

fn digit(octet: u8) -> Option<u8> {
    let digit = char::from(octet).to_digit(16)?;
    u8::try_from(digit).ok()
}
