//! SASLprep (RFC 4013): one form of a password, whatever the keyboard that typed it.
//!
//! SCRAM requires it, and PLAIN uses it (RFC 4616 §2), so that a password works with both. It forbids control characters,
//! characters newer than Unicode 3.2 (most emoji) and mixed writing directions. Such a password is hashed as given, and
//! cannot be used with SCRAM.

use crate::secret::Secret;

/// The form of a password for SCRAM; `None` if it is forbidden, empty or not UTF-8.
pub fn for_scram(password: &Secret) -> Option<Secret> {
    let text = std::str::from_utf8(password.expose()).ok()?;
    let prepared = Secret::new(stringprep::saslprep(text).ok()?.into_owned());
    (!prepared.is_empty()).then_some(prepared)
}

/// The form in which a password is hashed and verified.
pub fn for_hash(password: Secret) -> Secret {
    if password.expose().is_ascii() {
        // SASLprep does not change an ASCII password. It only forbids control characters.
        return password;
    }
    for_scram(&password).unwrap_or(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_prepared() {
        let check = |given: &str, scram: Option<&str>, hash: &str| {
            let password = Secret::new(given);
            assert_eq!(
                for_scram(&password).as_ref().map(Secret::expose),
                scram.map(str::as_bytes),
                "{given:?}"
            );
            assert_eq!(for_hash(password).expose(), hash.as_bytes(), "{given:?}");
        };
        check("pencil", Some("pencil"), "pencil");
        check("two words ", Some("two words "), "two words ");
        // RFC 4013 §3.
        check("I\u{ad}X", Some("IX"), "IX");
        check("USER", Some("USER"), "USER");
        check("\u{aa}", Some("a"), "a");
        check("\u{2168}", Some("IX"), "IX");
        check("\u{7}", None, "\u{7}");
        check("\u{627}1", None, "\u{627}1");
        // The same letter, composed and decomposed.
        check("cafe\u{301}", Some("café"), "café");
        check("café", Some("café"), "café");
        check("a\u{a0}b", Some("a b"), "a b");
        check("\u{1f512}", None, "\u{1f512}");
        check("\u{ad}", None, "\u{ad}");
        check("", None, "");
        assert_eq!(for_hash(Secret::new([0xff])).expose(), [0xff]);
    }
}
