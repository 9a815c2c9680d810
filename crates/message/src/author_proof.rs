//! How the author of a delivered message was proven.
//!
//! The delivery records the proof in the prefix of the mailbox's entry: header fields that are stored apart from the text. No sender,
//! client, import or Sieve script can write there, so the same fields in the text of a message prove nothing.

use crate::field::split_header;

/// The header field that records [`AuthorProof::Login`] in the prefix that a delivery adds.
pub const LOGIN_FIELD: &str = "X-Angarium-Author: login\r\n";

/// What has proven the address in From.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuthorProof {
    /// The address belongs to the account that has submitted the message.
    Login,
    /// DMARC has passed for this domain.
    Dmarc(String),
}

impl AuthorProof {
    /// Reads the proof from the header fields that the delivery has added. Must be given this prefix alone, never a whole header.
    pub fn of_prefix(prefix: &[u8]) -> Option<Self> {
        // Only the fourth field counts, right after the three that every delivery adds. Later fields may come from scanners.
        if split_header(prefix).nth(3) == Some(LOGIN_FIELD.as_bytes()) {
            return Some(Self::Login);
        }

        let (_, domain) = recorded_results(prefix).find(|(result, _)| *result == "dmarc=pass")?;
        Some(Self::Dmarc(domain?.to_owned()))
    }
}

/// The results in this server's own Authentication-Results, such as `dkim=pass`, each with its domain. Must be given only the fields
/// that this server has added.
pub fn recorded_results(fields: &[u8]) -> impl Iterator<Item = (&str, Option<&str>)> {
    let field = split_header(fields).find(|field| field.starts_with(b"Authentication-Results:"));
    let field = field
        .and_then(|field| str::from_utf8(field).ok())
        .unwrap_or_default();

    field.split(";\r\n\t").skip(1).filter_map(|line| {
        let mut words = line
            .split([' ', '\t', '\r', '\n', ';'])
            .filter(|word| !word.is_empty());
        let result = words.next()?;
        let domain = words.next().and_then(|property| property.split_once('='));
        Some((result, domain.map(|(_, domain)| domain)))
    })
}
