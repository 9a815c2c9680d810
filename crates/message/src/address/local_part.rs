//! Local parts. Only their own host may interpret them (RFC 5321 §2.3.11), so their case is preserved.

use std::fmt;

use icu_normalizer::ComposingNormalizerBorrowed;

use super::{AddressError, MAX_LOCAL_PART, MAX_PATH};

/// The part of an address before the `@`: unquoted, without control characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalPart(Box<str>);

impl LocalPart {
    /// The local part with this unquoted content, of at most [`MAX_LOCAL_PART`] bytes.
    pub fn from_content(content: &str) -> Result<Self, AddressError> {
        if content.contains(is_unfit) {
            return Err(UNFIT);
        }
        let local = Self(content.into());
        if local.written_length() > MAX_LOCAL_PART {
            return Err(TOO_LONG);
        }
        Ok(local)
    }

    /// `postmaster`, which every domain has. RFC 5321 §4.5.1
    pub fn postmaster() -> Self {
        Self("postmaster".into())
    }

    /// Parses Dot-string or Quoted-string of RFC 5321 §4.1.2, with the UTF-8 of RFC 6531 §3.3.
    ///
    /// Dots may stand anywhere, as in the addresses of Japanese mobile carriers. `Display` quotes such a local part.
    pub fn parse_utf8(text: &str) -> Result<Self, AddressError> {
        if text.len() > MAX_PATH {
            return Err(AddressError::TooLong {
                what: "local part",
                limit: MAX_PATH,
            });
        }
        let Some(quoted) = text.strip_prefix('"') else {
            return if !text.is_empty() && text.chars().all(|it| it == '.' || is_atext(it)) {
                Ok(Self(text.into()))
            } else {
                Err(AddressError::Syntax("malformed local part"))
            };
        };
        let quoted = quoted
            .strip_suffix('"')
            .ok_or(AddressError::Syntax("no closing quote"))?;
        let mut content = String::with_capacity(quoted.len());
        let mut characters = quoted.chars();
        while let Some(character) = characters.next() {
            match character {
                '"' => return Err(AddressError::Syntax("text after the closing quote")),
                '\\' => match characters.next() {
                    // quoted-pairSMTP = %d92 %d32-126
                    Some(escaped @ ' '..='~') => content.push(escaped),
                    _ => return Err(AddressError::Syntax("malformed escape")),
                },
                _ if is_unfit(character) => return Err(UNFIT),
                _ => content.push(character),
            }
        }
        Ok(Self(content.into()))
    }

    /// The content, unquoted.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The tag after the first `+`: `tag` of `user+tag`. A leading `+` does not begin a tag.
    pub fn detail(&self) -> Option<&str> {
        self.parts().map(|(_, detail)| detail)
    }

    /// This local part without its `+tag`.
    pub fn base(&self) -> Self {
        self.parts()
            .map_or_else(|| self.clone(), |(base, _)| Self(base.into()))
    }

    /// In NFC and lower case: how the directory compares local parts.
    pub fn folded(&self) -> String {
        if self.0.is_ascii() {
            return self.0.to_ascii_lowercase();
        }
        // Normalise to NFC both before and after lower-casing, which may decompose a letter.
        let nfc = ComposingNormalizerBorrowed::new_nfc();
        nfc.normalize(&nfc.normalize(&self.0).to_lowercase()).into_owned()
    }

    /// The length in bytes of the text that `Display` writes.
    pub(super) fn written_length(&self) -> usize {
        if is_dot_string(&self.0) {
            return self.0.len();
        }
        self.0.len() + 2 + self.0.matches(['"', '\\']).count()
    }

    fn parts(&self) -> Option<(&str, &str)> {
        self.0.split_once('+').filter(|(base, _)| !base.is_empty())
    }
}

impl fmt::Display for LocalPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if is_dot_string(&self.0) {
            return f.write_str(&self.0);
        }
        write!(f, "\"{}\"", self.0.replace('\\', "\\\\").replace('"', "\\\""))
    }
}

const TOO_LONG: AddressError = AddressError::TooLong {
    what: "local part",
    limit: MAX_LOCAL_PART,
};

const UNFIT: AddressError = AddressError::Syntax("control character in local part");

/// Whether a character is forbidden in addresses: control characters, and those that only change how others are
/// displayed, with which one address can be made to look like another. Joiners are letters in some scripts.
pub fn is_unfit(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            // Marks, embeddings and isolates of bidirectional text. UAX #9
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
            // Line and paragraph separators.
            | '\u{2028}' | '\u{2029}'
            // Invisible characters.
            | '\u{ad}' | '\u{200b}' | '\u{2060}'..='\u{2065}' | '\u{206a}'..='\u{206f}' | '\u{feff}'
            | '\u{fff0}'..='\u{fffb}' | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Whether a text is a Dot-string of RFC 5321 §4.1.2, whose atoms may have non-ASCII letters (RFC 6531 §3.3).
fn is_dot_string(text: &str) -> bool {
    let mut is_atom_empty = true;
    for character in text.chars() {
        match character {
            '.' if !is_atom_empty => is_atom_empty = true,
            _ if is_atext(character) => is_atom_empty = false,
            _ => return false,
        }
    }
    !is_atom_empty
}

/// Whether a character is `atext` of RFC 5322 §3.2.3, extended by RFC 6531 §3.3.
fn is_atext(character: char) -> bool {
    match character {
        'a'..='z' | 'A'..='Z' | '0'..='9' => true,
        '!' | '#' | '$' | '%' | '&' | '\'' | '*' | '+' | '-' | '/' => true,
        '=' | '?' | '^' | '_' | '`' | '{' | '|' | '}' | '~' => true,
        _ => !character.is_ascii() && !is_unfit(character),
    }
}
