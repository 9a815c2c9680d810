//! Removes a transfer encoding from a text that comes in chunks. Malformed input is decoded as far as possible. RFC 2045 §6

use message::structure::Encoding;

/// The most spaces at the end of a quoted-printable line that are removed.
const MAX_PADDING: usize = 1000;
/// The size limit in bytes for a line of uuencode, and for the text before its line `begin`.
const MAX_UUENCODED: usize = 1000;

/// The state between two chunks.
#[derive(Clone, Debug)]
pub enum TransferDecoder {
    /// Changes nothing.
    Binary,
    /// Base64, with the bits that do not fill a byte yet, and their number.
    Base64(u16, u8),
    /// Quoted-printable, with the held bytes whose meaning depends on the next ones.
    QuotedPrintable(Vec<u8>),
    /// Uuencode, which is not in the standard, but written by old programs and scripts.
    Uuencode(Uudecoder),
}

/// The state of a text in uuencode: `begin MODE NAME`, lines of data, `end`.
#[derive(Clone, Debug, Default)]
pub struct Uudecoder {
    section: UuencodedSection,
    /// The current line; before the data, all lines.
    held: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum UuencodedSection {
    #[default]
    Start,
    Data,
    End,
    /// There was no line `begin`, so the text is passed on as it is.
    NotEncoded,
}

impl TransferDecoder {
    /// The decoder for a transfer encoding; `None` if the encoding is unknown.
    pub const fn new(encoding: &Encoding) -> Option<Self> {
        match encoding {
            Encoding::Other(_) if encoding.is_uuencode() => Some(Self::Uuencode(Uudecoder::new())),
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
            Self::Base64(bits, count) => decode_base64(chunk, bits, count, out),
            Self::QuotedPrintable(held) => {
                decode_quoted_printable(chunk, held, out);
                if is_last && held.trim_ascii_end() != b"=" {
                    out.extend_from_slice(held.trim_ascii_end());
                }
            }
            Self::Uuencode(decoder) => {
                chunk.iter().for_each(|byte| decoder.push(*byte, out));
                if is_last {
                    decoder.finish(out);
                }
            }
        }
    }

    /// Whether base64 has ended with bits that cannot be padding.
    pub(crate) const fn is_within_byte(&self) -> bool {
        matches!(self, Self::Base64(bits, count) if *count == 6 || *bits & ((1 << *count) - 1) != 0)
    }
}

impl Uudecoder {
    const fn new() -> Self {
        Self {
            section: UuencodedSection::Start,
            held: Vec::new(),
        }
    }

    fn push(&mut self, byte: u8, out: &mut Vec<u8>) {
        match self.section {
            UuencodedSection::Start => {
                let line = self.held.rsplit(|byte| *byte == b'\n');
                if byte == b'\n' && line.take(1).any(|line| line.starts_with(b"begin ")) {
                    self.section = UuencodedSection::Data;
                    return self.held.clear();
                }
                self.held.push(byte);
                if self.held.len() > MAX_UUENCODED {
                    self.finish(out);
                }
            }
            UuencodedSection::Data if byte == b'\n' => self.end_line(out),
            UuencodedSection::Data if byte != b'\r' && self.held.len() < MAX_UUENCODED => {
                self.held.push(byte)
            }
            UuencodedSection::Data | UuencodedSection::End => {}
            UuencodedSection::NotEncoded => out.push(byte),
        }
    }

    fn finish(&mut self, out: &mut Vec<u8>) {
        match self.section {
            UuencodedSection::Start => {
                self.section = UuencodedSection::NotEncoded;
                out.append(&mut self.held);
            }
            UuencodedSection::Data => self.end_line(out),
            UuencodedSection::End | UuencodedSection::NotEncoded => {}
        }
    }

    /// Decodes a line of uuencode. A line has its length, then four characters for three bytes. It never gives more bytes than it
    /// has.
    fn end_line(&mut self, out: &mut Vec<u8>) {
        let line = std::mem::take(&mut self.held);
        if line.trim_ascii_end() == b"end" {
            self.section = UuencodedSection::End;
            return;
        }

        // Spaces at the end, which are zeros, may have been lost on the way.
        let mut values = line.iter().map(|byte| u32::from(byte.wrapping_sub(b' ') & 63));
        let length = line.len().min(values.next().unwrap_or(0) as usize);
        let groups =
            std::iter::repeat_with(|| (0..4).fold(0, |bits, _| bits << 6 | values.next().unwrap_or(0)));
        out.extend(
            groups
                .flat_map(|bits| bits.to_be_bytes().into_iter().skip(1))
                .take(length),
        );
    }
}

/// Decodes base64, four characters at once where it can, and otherwise one by one.
fn decode_base64(mut text: &[u8], bits: &mut u16, count: &mut u8, out: &mut Vec<u8>) {
    while let Some((first, rest)) = text.split_first() {
        if *count == 0
            && let Some((group, after)) = text.split_first_chunk()
            && let Some(bytes) = base64_group(*group)
        {
            out.extend_from_slice(&bytes);
            text = after;
        } else {
            out.extend(base64(*first, bits, count));
            text = rest;
        }
    }
}

fn base64_group([a, b, c, d]: [u8; 4]) -> Option<[u8; 3]> {
    let [a, b, c, d] = [sextet(a)?, sextet(b)?, sextet(c)?, sextet(d)?];
    Some([a << 2 | b >> 4, b << 4 | c >> 2, c << 6 | d])
}

/// The value of a character of base64. A table, because comparisons would be mispredicted for most characters.
#[expect(clippy::indexing_slicing, reason = "the table has an entry for each byte")]
fn sextet(character: u8) -> Option<u8> {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    static VALUES: [Option<u8>; 256] = {
        let mut values = [None; 256];
        let mut value = 0;
        while value < ALPHABET.len() {
            values[ALPHABET[value] as usize] = Some(value as u8);
            value += 1;
        }
        values
    };
    VALUES[usize::from(character)]
}

fn base64(octet: u8, bits: &mut u16, count: &mut u8) -> Option<u8> {
    if octet == b'=' {
        *count = 0;
    }
    *bits = *bits << 6 | u16::from(sextet(octet)?);
    *count += 6;
    *count = count.checked_sub(8)?;
    Some((*bits >> *count) as u8)
}

/// Decodes quoted-printable. It copies the text between escapes and line ends at once.
fn decode_quoted_printable(mut text: &[u8], held: &mut Vec<u8>, out: &mut Vec<u8>) {
    while let Some((first, rest)) = text.split_first() {
        if !held.is_empty() || *first == b'=' || first.is_ascii_whitespace() {
            quoted_printable(*first, held, out);
            text = rest;
            continue;
        }

        // Spaces at the end of this run of text are padding if a line end follows.
        let end = memchr::memchr2(b'=', b'\n', text).unwrap_or(text.len());
        let plain = text.split_at(end).0.trim_ascii_end();
        out.extend_from_slice(plain);
        text = text.split_at(plain.len()).1;
    }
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
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_whole_text_gives_the_same_as_its_single_bytes(text in "[A-F3a-z+/= \\t\\r\\n\\x0c!]{0,80}") {
            for encoding in [Encoding::Base64, Encoding::QuotedPrintable] {
                let mut held = Vec::new();
                let mut bits = 0;
                let mut count = 0;
                let mut expected = Vec::new();
                for byte in text.bytes() {
                    match encoding {
                        Encoding::Base64 => expected.extend(base64(byte, &mut bits, &mut count)),
                        _ => quoted_printable(byte, &mut held, &mut expected),
                    }
                }

                let mut decoded = Vec::new();
                TransferDecoder::new(&encoding).unwrap().decode(text.as_bytes(), false, &mut decoded);
                prop_assert_eq!(decoded, expected);
            }
        }
    }

    #[test]
    fn chunks_may_end_anywhere() {
        let (base64, quoted) = (
            TransferDecoder::Base64(0, 0),
            TransferDecoder::QuotedPrintable(Vec::new()),
        );
        let uuencode = TransferDecoder::new(&Encoding::Other("X-UUE".into())).unwrap();
        for (decoder, encoded, expected) in [
            (
                &uuencode,
                "\r\nbegin 644 a.txt\r\n%2&5L;&\\`\r\n`\r\nend\r\nsignature",
                "Hello",
            ),
            (&uuencode, "begin 644 a\n#80\n", "a\0\0"),
            (&uuencode, "not\r\nencoded", "not\r\nencoded"),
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
