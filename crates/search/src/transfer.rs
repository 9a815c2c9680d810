//! Removes a transfer encoding from a text that comes in chunks. Malformed input is decoded as far as possible. RFC 2045 §6

use message::structure::Encoding;

/// Spaces at the end of a quoted-printable line that are removed.
const MAX_PADDING: usize = 1000;

/// The state between two chunks.
#[derive(Clone, Debug)]
pub enum TransferDecoder {
    /// Changes nothing.
    Binary,
    /// With the bits that do not fill an octet yet, and their number.
    Base64(u16, u8),
    /// With the octets whose meaning depends on the next ones.
    QuotedPrintable(Vec<u8>),
}

impl TransferDecoder {
    /// `None` if the encoding is unknown.
    pub const fn new(encoding: &Encoding) -> Option<Self> {
        match encoding {
            Encoding::SevenBit | Encoding::EightBit | Encoding::Binary => Some(Self::Binary),
            Encoding::Base64 => Some(Self::Base64(0, 0)),
            Encoding::QuotedPrintable => Some(Self::QuotedPrintable(Vec::new())),
            Encoding::Other(_) => None,
        }
    }

    /// Appends what can be decoded so far.
    pub fn decode(&mut self, chunk: &[u8], is_last: bool, out: &mut Vec<u8>) {
        match self {
            Self::Binary => out.extend_from_slice(chunk),
            Self::Base64(bits, count) => {
                out.extend(chunk.iter().filter_map(|octet| base64(*octet, bits, count)))
            }
            Self::QuotedPrintable(held) => {
                chunk.iter().for_each(|octet| quoted_printable(*octet, held, out));
                if is_last && held.trim_ascii_end() != b"=" {
                    out.extend_from_slice(held.trim_ascii_end());
                }
            }
        }
    }
}

fn base64(octet: u8, bits: &mut u16, count: &mut u8) -> Option<u8> {
    let value = match octet {
        b'A'..=b'Z' => octet - b'A',
        b'a'..=b'z' => octet - b'a' + 26,
        b'0'..=b'9' => octet - b'0' + 52,
        b'+' => 62,
        b'/' => 63,
        b'=' => {
            *count = 0;
            return None;
        }
        _ => return None,
    };
    *bits = *bits << 6 | u16::from(value);
    *count += 6;
    *count = count.checked_sub(8)?;
    Some((*bits >> *count) as u8)
}

fn quoted_printable(octet: u8, held: &mut Vec<u8>, out: &mut Vec<u8>) {
    let digit = |octet: u8| char::from(octet).to_digit(16);
    if let [b'=', first] = held[..]
        && let Some(high) = digit(first)
    {
        held.clear();
        match digit(octet) {
            Some(low) => return out.push((high << 4 | low) as u8),
            None => out.extend([b'=', first]),
        }
    }
    match octet {
        b'\n' if held.starts_with(b"=") => held.clear(),
        b'\n' => {
            held.clear();
            out.extend_from_slice(b"\r\n");
        }
        b' ' | b'\t' | b'\r' if held.len() < MAX_PADDING => held.push(octet),
        _ if held == b"=" && octet.is_ascii_hexdigit() => held.push(octet),
        _ => {
            out.append(held);
            if octet == b'=' { held } else { out }.push(octet);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_may_end_anywhere() {
        let (base64, quoted) = (
            TransferDecoder::Base64(0, 0),
            TransferDecoder::QuotedPrintable(Vec::new()),
        );
        for (decoder, encoded, expected) in [
            (&base64, "SGVs\r\nbG8A\r\n", "Hello\0"),
            (&base64, "YQ==Yg= =!Pz8/", "ab???"),
            (&quoted, "gr=C3=bcn \t\r\na = \r\nb=", "grün\r\na b"),
            (&quoted, "a=x ==41 =4\r\n=4", "a=x =A =4\r\n=4"),
        ] {
            for cut in 0..encoded.len() {
                let (mut decoder, mut out) = (decoder.clone(), Vec::new());
                decoder.decode(&encoded.as_bytes()[..cut], false, &mut out);
                decoder.decode(&encoded.as_bytes()[cut..], true, &mut out);
                assert_eq!(out, expected.as_bytes(), "{encoded:?} at {cut}");
            }
        }
    }
}
