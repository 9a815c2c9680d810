//! Text whose label is missing or wrong.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, WINDOWS_1252};

use super::DecodedText;

/// The most bytes that are sampled to guess a character set.
const MAX_SAMPLE: usize = 2048;

/// Decodes a text without a usable label: as UTF-8 if it is valid, or else in the character set in which it looks most like a
/// language.
pub(super) fn decode(bytes: &[u8], is_cut: bool) -> DecodedText {
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let valid = match str::from_utf8(bytes) {
        Err(why) if is_cut && why.error_len().is_none() => {
            str::from_utf8(bytes.split_at(why.valid_up_to()).0)
        }
        checked => checked,
    };
    if let Ok(text) = valid {
        return DecodedText {
            text: text.to_owned(),
            is_doubtful: false,
        };
    }

    let text = if is_mostly_utf8(bytes) {
        mixed(bytes)
    } else {
        detect(bytes).decode_without_bom_handling(bytes).0.into_owned()
    };
    DecodedText {
        text,
        is_doubtful: true,
    }
}

/// Tries another character set for bytes that their label has decoded to `text` with many errors. `None` unless one decodes without
/// errors.
pub(super) fn instead_of(text: &str, bytes: &[u8]) -> Option<DecodedText> {
    let errors = text.matches(char::REPLACEMENT_CHARACTER).count();
    let foreign = text.chars().filter(|character| !character.is_ascii()).count();
    if errors < 2 || errors * 4 < foreign {
        return None;
    }
    Some(decode(bytes, false)).filter(|other| !other.text.contains(char::REPLACEMENT_CHARACTER))
}

fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let mut characters = 0;
    let mut errors = 0;
    for chunk in bytes.utf8_chunks() {
        characters += chunk
            .valid()
            .chars()
            .filter(|character| !character.is_ascii())
            .count();
        errors += usize::from(!chunk.invalid().is_empty());
    }
    characters > errors
}

/// Decodes UTF-8 into which a program has pasted text in a Western code page, such as the footer of a list.
fn mixed(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.push_str(&WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0);
    }
    text
}

/// Guesses the encoding of a text. Only words with 8-bit bytes count, so that a name is read alike by itself and in its whole field.
fn detect(bytes: &[u8]) -> &'static Encoding {
    // Split at ASCII spaces and punctuation below `@`, which are never a part of a multi-byte character.
    let words = bytes.split(|byte| *byte < b'@' && !byte.is_ascii_digit());
    let words = words.filter(|word| shows_language(word));
    let sample = Vec::from_iter(
        words
            .flat_map(|word| word.iter().chain(b" "))
            .copied()
            .take(MAX_SAMPLE),
    );

    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&sample, false);
    detector.guess(None, Utf8Detection::Deny)
}

/// Whether a word has an 8-bit byte beside another or beside a letter. Alone, as in `£5`, it is most likely a Western sign.
fn shows_language(word: &[u8]) -> bool {
    word.windows(2)
        .any(|pair| !pair.is_ascii() && !pair.iter().any(u8::is_ascii_digit))
}
