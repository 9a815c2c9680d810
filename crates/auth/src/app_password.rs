//! Generated passwords for one program or device. They have 120 bits of randomness, so a fast hash is enough.
//!
//! An Argon2id hash for each would make every wrong guess expensive, and its time would tell how many there are. They
//! do not work with SCRAM, where the server must send one salt before it knows which password the client has.

use std::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::secret::Secret;

/// The number of random bytes in an app password.
pub const APP_PASSWORD_RANDOMNESS: usize = 15;
/// The length of an app password's hash, in bytes.
pub const APP_PASSWORD_HASH_LENGTH: usize = 32;

/// The number of characters in an app password; each encodes five bits.
const CHARACTERS: usize = APP_PASSWORD_RANDOMNESS * 8 / 5;
/// Characters between two dashes.
const GROUP: usize = 4;
/// Crockford's base32 in lower case: without i, l, o and u.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// Characters of the longest text that is parsed, with dashes and spaces.
const MAX_TEXT: usize = 2 * CHARACTERS;
/// The context string that BLAKE3 requires to separate these hashes from others.
const CONTEXT: &str = "angarium 2026 application password";

/// An app password without its dashes.
pub struct AppPassword(Zeroizing<[u8; CHARACTERS]>);

impl AppPassword {
    /// Makes a password of random octets.
    pub fn generate(randomness: [u8; APP_PASSWORD_RANDOMNESS]) -> Self {
        let mut characters = Zeroizing::new([0; CHARACTERS]);
        // Five octets are eight characters.
        for (octets, characters) in randomness.chunks(5).zip(characters.chunks_mut(8)) {
            let bits = octets
                .iter()
                .fold(0_u64, |bits, octet| (bits << 8) | u64::from(*octet));
            for (place, character) in (0..8).rev().zip(characters) {
                let digit = usize::try_from((bits >> (5 * place)) & 31).unwrap_or_default();
                *character = ALPHABET.get(digit).copied().unwrap_or_default();
            }
        }
        Self(characters)
    }

    /// Parses a password, with or without dashes and spaces.
    pub fn parse(password: &Secret) -> Option<Self> {
        if password.len() > MAX_TEXT {
            return None;
        }
        let mut characters = Zeroizing::new([0; CHARACTERS]);
        let mut places = characters.iter_mut();
        for octet in password.expose() {
            let character = match octet.to_ascii_lowercase() {
                b'-' | b' ' => continue,
                b'o' => b'0',
                b'i' | b'l' => b'1',
                other => other,
            };
            if !ALPHABET.contains(&character) {
                return None;
            }
            *places.next()? = character;
        }
        places.next().is_none().then_some(Self(characters))
    }

    /// The password in groups of four: `0123-4567-…`.
    pub fn reveal(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(MAX_TEXT));
        for (number, character) in self.0.iter().enumerate() {
            if number > 0 && number % GROUP == 0 {
                text.push('-');
            }
            text.push(char::from(*character));
        }
        text
    }

    /// The hash that is stored.
    pub fn hash(&self) -> [u8; APP_PASSWORD_HASH_LENGTH] {
        blake3::derive_key(CONTEXT, &*self.0)
    }

    /// Whether `hash` is the hash of this password.
    pub fn matches(&self, hash: &[u8; APP_PASSWORD_HASH_LENGTH]) -> bool {
        bool::from(self.hash().ct_eq(hash))
    }
}

impl fmt::Debug for AppPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AppPassword(…)")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_copied_password_is_parsed() {
        let made = AppPassword::generate([
            0, 0x44, 0x32, 0x14, 0xc7, 0x42, 0x54, 0xb6, 0x35, 0xcf, 0x84, 0x65, 0x3a, 0x56, 0xd7,
        ]);
        assert_eq!(&**made.reveal(), "0123-4567-89ab-cdef-ghjk-mnpq");
        for text in [
            "0123-4567-89ab-cdef-ghjk-mnpq",
            "0123456789abcdefghjkmnpq",
            "O1L3 4567 89AB CDEF GHJK MNPQ",
        ] {
            let read = AppPassword::parse(&Secret::new(text.replace("L3", "23")));
            assert!(read.is_some_and(|read| read.matches(&made.hash())), "{text}");
        }
        assert!(!format!("{made:?}").contains("0123"));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "secret",
            "0123-4567-89ab-cdef-ghjk-mnp",
            "0123-4567-89ab-cdef-ghjk-mnpqr",
            "0123-4567-89ab-cdef-ghjk-mnpu",
            "0123-4567-89ab-cdef-ghjk-mnp\u{e9}",
            "0-1-2-3-4-5-6-7-8-9-a-b-c-d-e-f-g-h-j-k-m-n-p-q--",
        ] {
            assert!(AppPassword::parse(&Secret::new(text)).is_none(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_revealed_password_parses_back(randomness in any::<[u8; APP_PASSWORD_RANDOMNESS]>()) {
            let made = AppPassword::generate(randomness);
            let read = AppPassword::parse(&Secret::new(made.reveal().as_bytes()));
            prop_assert!(read.is_some_and(|read| read.matches(&made.hash())));
        }
    }
}
