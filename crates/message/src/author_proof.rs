//! How the author of a delivered message was proven.
//!
//! The delivery records it in the prefix of the mailbox's entry, which is stored apart from the text. No sender, client, import or
//! Sieve script can write there, so the same fields in the text of a message prove nothing.

use crate::field::split_header;

/// The field of a prefix for [`AuthorProof::Login`].
pub const LOGIN_FIELD: &str = "X-Angarium-Author: login\r\n";

/// What has proven the address in From.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuthorProof {
    /// It belongs to the account that has submitted the message.
    Login,
    /// DMARC has passed for this domain.
    Dmarc(String),
}

impl AuthorProof {
    /// Must be given the prefix alone, never a whole header.
    pub fn of_prefix(prefix: &[u8]) -> Option<Self> {
        // The fields of scanners follow ours, so only the place after the three of every delivery counts.
        if split_header(prefix).nth(3) == Some(LOGIN_FIELD.as_bytes()) {
            return Some(Self::Login);
        }

        let results = split_header(prefix).find(|field| field.starts_with(b"Authentication-Results:"))?;
        let (_, passed) = std::str::from_utf8(results)
            .ok()?
            .split_once(";\r\n\tdmarc=pass")?;
        let (domain, _) = passed
            .trim_start()
            .strip_prefix("header.from=")?
            .split_once(';')?;
        Some(Self::Dmarc(domain.to_owned()))
    }
}
