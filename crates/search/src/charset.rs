//! Character sets. The label of a text is believed unless the text shows that it is wrong.
//!
//! Without a usable label, text is UTF-8 if it is valid, else what the `<meta>` of HTML says, else guessed. A byte order
//! mark wins over a label, and so does text that is clearly UTF-8 or ISO-2022-JP. If the label leaves a quarter of the non-
//! ASCII characters unreadable, the set is guessed.

mod guess;
mod iso2022;
mod labels;
mod unicode;

use std::borrow::Cow;

use encoding_rs::{Encoding, ISO_8859_15, UTF_8, WINDOWS_1252};

use self::unicode::ByteOrder;

/// The character set that a charset label stands for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Charset {
    /// UTF-8 or ASCII: what programs write when they do not know their text.
    Utf8,
    /// UTF-16. If the label names no byte order, it is detected from the text.
    Utf16(Option<ByteOrder>),
    Utf32(Option<ByteOrder>),
    Utf7,
    /// ISO-2022-JP, -KR, -CN and their variants.
    Iso2022,
    /// HZ, a 7-bit encoding of Chinese. RFC 1843
    Hz,
    /// An older character set of the WHATWG's Encoding Standard.
    Legacy(&'static Encoding),
    /// A code page of DOS.
    Dos(fn(&[u8]) -> Cow<'_, str>),
}

/// A text as it is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodedText {
    /// The characters.
    pub text: String,
    /// Whether the character set was guessed, or some bytes have no meaning in it.
    pub is_doubtful: bool,
}

impl Charset {
    /// Whether a character can begin in one encoded word and end in the next, which starts with `next`.
    pub(crate) fn continues_with(self, next: &[u8]) -> bool {
        !matches!(self, Self::Utf7) && Encoding::for_bom(next).is_none()
    }

    /// Decodes a text, or only its beginning if it `is_cut`.
    pub(crate) fn decode(self, bytes: &[u8], is_cut: bool) -> DecodedText {
        let mut text = match self.corrected(bytes) {
            Self::Utf8 => return guess::decode(bytes, is_cut),
            Self::Utf16(order) => unicode::utf16(bytes, order),
            Self::Utf32(order) => unicode::utf32(bytes, order),
            Self::Utf7 => unicode::utf7(bytes),
            Self::Iso2022 => iso2022::decode(bytes),
            Self::Hz => iso2022::hz(bytes),
            Self::Dos(decode) => decode(bytes).into_owned(),
            Self::Legacy(encoding) => {
                let (text, has_errors) = encoding.decode_without_bom_handling(bytes);
                if has_errors && let Some(other) = guess::instead_of(&text, bytes) {
                    return other;
                }
                text.into_owned()
            }
        };

        if is_cut {
            text.truncate(text.trim_end_matches(char::REPLACEMENT_CHARACTER).len());
        }
        DecodedText {
            is_doubtful: text.contains(char::REPLACEMENT_CHARACTER),
            text,
        }
    }

    /// The character set in which to decode `bytes`, which are labelled as `self`. A byte order mark or clear signs of another encoding
    /// override the label.
    fn corrected(self, bytes: &[u8]) -> Self {
        match (self, Encoding::for_bom(bytes)) {
            (Self::Utf32(_), _) => self,
            (_, Some((marked, _))) if marked == UTF_8 => Self::Utf8,
            (_, Some(_)) => Self::Utf16(None),
            (Self::Utf7 | Self::Iso2022 | Self::Hz, _) if !bytes.is_ascii() => Self::Utf8,
            (Self::Utf8 | Self::Legacy(_), _) if iso2022::is_used_in(bytes) => Self::Iso2022,
            (Self::Legacy(encoding), _) if is_mislabelled_utf8(encoding, bytes) => Self::Utf8,
            _ => self,
        }
    }
}

/// Whether a text has more valid UTF-8 than a text in `encoding` has by chance. That hardly happens in Western languages, but
/// to a few short Russian words, and to many single Chinese characters.
fn is_mislabelled_utf8(encoding: &'static Encoding, bytes: &[u8]) -> bool {
    if bytes.is_ascii() || str::from_utf8(bytes).is_err() {
        return false;
    }

    let needed = if encoding == WINDOWS_1252 || encoding == ISO_8859_15 {
        2
    } else if encoding.is_single_byte() {
        4
    } else {
        12
    };
    bytes.iter().filter(|byte| !byte.is_ascii()).count() >= needed
        || encoding
            .decode_without_bom_handling_and_without_replacement(bytes)
            .is_none()
}

#[cfg(test)]
mod tests;
