//! The token that `edge add` prints and `edge join` reads.

use std::{fmt, net::SocketAddr, str::FromStr};

use data_encoding::BASE32_DNSSEC;
use message::Timestamp;
use serde::{Deserialize, Serialize};

use crate::tls::{Fingerprint, Secret};

const CHECKSUM_BYTES: usize = 4;

/// Lets one machine become an edge, once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeToken {
    pub(crate) address: SocketAddr,
    /// The fingerprint of the mail server's certificate, by which the edge recognises its mail server (home).
    pub(crate) home: Fingerprint,
    /// The secret by which the mail server (home) recognises the edge, until it knows the edge's certificate.
    pub(crate) secret: Secret,
    pub(crate) expires: Timestamp,
}

impl EdgeToken {
    /// The address of the edge, to which the mail server (home) connects.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// When the mail server (home) stops accepting the token.
    #[must_use]
    pub const fn expires(&self) -> Timestamp {
        self.expires
    }
}

fn checksum(content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let [a, b, c, d, ..] = *blake3::hash(content).as_bytes();
    [a, b, c, d]
}

impl fmt::Display for EdgeToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = postcard::to_vec(self).map_err(|_| fmt::Error)?;
        bytes.extend(checksum(&bytes));
        f.write_str(&BASE32_DNSSEC.encode(&bytes))
    }
}

impl FromStr for EdgeToken {
    type Err = &'static str;

    /// Parses a token. Terminals and mail programs break long words, so blanks are ignored.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const INVALID: &str = "this is not a whole token from `edge add`: copy it again";

        let word: String = text.split_whitespace().collect();
        let bytes = BASE32_DNSSEC.decode(word.as_bytes()).map_err(|_| INVALID)?;
        let (content, sum) = bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(INVALID)?;
        if checksum(content) != *sum {
            return Err(INVALID);
        }
        postcard::from_bytes(content).map_err(|_| INVALID)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> EdgeToken {
        EdgeToken {
            address: "[2001:db8::7]:2481".parse().unwrap(),
            home: [1; 32],
            secret: [2; 16],
            expires: Timestamp::from_secs(1_800_000_000),
        }
    }

    #[test]
    fn survives_being_copied() {
        let text = token().to_string();
        let (first, rest) = text.split_at(80);
        for copy in [
            text.clone(),
            text.to_uppercase(),
            format!(" {first}\r\n {rest}\n"),
        ] {
            assert!(copy.parse() == Ok(token()));
        }
    }

    #[test]
    fn a_missing_or_wrong_character_is_noticed() {
        let text = token().to_string();
        for position in 0..text.len() {
            assert!(text[..position].parse::<EdgeToken>().is_err());

            let mut wrong = text.clone();
            let other = if text.as_bytes()[position] == b'g' {
                "0"
            } else {
                "g"
            };
            wrong.replace_range(position..=position, other);
            assert!(wrong.parse::<EdgeToken>().is_err());
        }
    }
}
