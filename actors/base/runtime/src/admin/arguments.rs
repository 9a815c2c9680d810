//! Arguments that are parsed from one word.

use std::{borrow::Cow, fmt, net::IpAddr, ops::Deref, str::FromStr, time::Duration};

use auth::Secret;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    id::{MessageId, ReceiptId},
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, de::Error as _};
use store::record::{ban::Network, directory::Identity, reason::ReasonKind};

/// A value that is parsed from a word, in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arg<T>(pub T);

/// A type that can be parsed from one word of a command line.
pub trait Word: Sized {
    /// The format in the schema: help shows it, completion looks it up.
    const FORMAT: &'static str;

    /// Parses a word of a command line.
    ///
    /// # Errors
    /// Fails with a sentence that says what is wrong with the word, without a full stop.
    fn parse(word: &str) -> Result<Self, String>;
}

impl<T> Deref for Arg<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<'de, T: Word> Deserialize<'de> for Arg<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let word = Cow::<str>::deserialize(deserializer)?;
        T::parse(&word).map(Self).map_err(D::Error::custom)
    }
}

impl<T: Word> JsonSchema for Arg<T> {
    fn schema_name() -> Cow<'static, str> {
        T::FORMAT.into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": T::FORMAT})
    }
}

impl Word for EmailAddress {
    const FORMAT: &'static str = "address";

    fn parse(word: &str) -> Result<Self, String> {
        Self::parse_utf8(word).map_err(|_| format!("{word:?} is not an address"))
    }
}

impl Word for ReversePath {
    const FORMAT: &'static str = "sender";

    fn parse(word: &str) -> Result<Self, String> {
        match word {
            "<>" => Ok(Self::Null),
            word => <EmailAddress as Word>::parse(word).map(Self::Address),
        }
    }
}

impl Word for DomainName {
    const FORMAT: &'static str = "domain";

    fn parse(word: &str) -> Result<Self, String> {
        Self::parse_utf8(word).map_err(|_| format!("{word:?} is not the name of a domain"))
    }
}

impl Word for Identity {
    const FORMAT: &'static str = "identity";

    fn parse(word: &str) -> Result<Self, String> {
        let identity = match word.strip_prefix('@') {
            Some(domain) => DomainName::parse_utf8(domain).map(Self::Domain),
            None => EmailAddress::parse_utf8(word).map(Self::Address),
        };
        identity.map_err(|_| format!("{word:?} is neither an address nor @ and a domain"))
    }
}

impl Word for ReasonKind {
    const FORMAT: &'static str = "reason";

    fn parse(word: &str) -> Result<Self, String> {
        let kind = Self::ALL.iter().find(|kind| kind.name() == word);
        kind.copied()
            .ok_or_else(|| format!("{word:?} is not the kind of a reason"))
    }
}

impl Word for MessageId {
    const FORMAT: &'static str = "message";

    fn parse(word: &str) -> Result<Self, String> {
        word.parse()
            .map_err(|_| format!("{word:?} is not the id of a message; find lists the ids"))
    }
}

impl Word for ReceiptId {
    const FORMAT: &'static str = "receipt";

    fn parse(word: &str) -> Result<Self, String> {
        word.parse()
            .map_err(|_| format!("{word:?} is not the id of a receipt"))
    }
}

impl Word for IpAddr {
    const FORMAT: &'static str = "ip";

    fn parse(word: &str) -> Result<Self, String> {
        word.parse().map_err(|_| format!("{word:?} is not an IP address"))
    }
}

impl Word for Network {
    const FORMAT: &'static str = "network";

    fn parse(word: &str) -> Result<Self, String> {
        if word.contains('@') {
            return Err(format!(
                "{word:?} is not an IP address or a network; sender deny refuses the mail of an address"
            ));
        }
        word.parse().map_err(|why| format!("{word:?}: {why}"))
    }
}

impl Word for Duration {
    const FORMAT: &'static str = "duration";

    fn parse(word: &str) -> Result<Self, String> {
        config::parse_duration(word)
            .ok_or_else(|| format!("{word:?}: expected a duration such as 90s, 12h or 7d"))
    }
}

impl Word for message::Timestamp {
    const FORMAT: &'static str = "date-time";

    fn parse(word: &str) -> Result<Self, String> {
        Self::parse_rfc3339(word)
            .ok_or_else(|| format!("{word:?}: expected a time such as 2026-12-24T18:00:00Z"))
    }
}

impl Word for Secret {
    const FORMAT: &'static str = operation_schema::command::PASSWORD;

    fn parse(word: &str) -> Result<Self, String> {
        Ok(Self::new(word))
    }
}

impl Word for config::SecretReference {
    const FORMAT: &'static str = "reference";

    /// An error does not repeat the word: it may be the password.
    fn parse(word: &str) -> Result<Self, String> {
        let local = Self::new(word).filter(Self::is_local);
        local.ok_or_else(|| "expected file:/path/to/file or env:NAME".to_owned())
    }
}

/// A limit, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit<T>(pub Option<T>);

const NONE: &str = "none";

impl<T: FromStr> Word for Limit<T> {
    const FORMAT: &'static str = "limit";

    fn parse(word: &str) -> Result<Self, String> {
        match word.parse() {
            _ if word == NONE => Ok(Self(None)),
            Ok(limit) => Ok(Self(Some(limit))),
            Err(_) if word.parse::<u32>().is_ok() && "1 MB".parse::<T>().is_ok() => {
                Err(format!("{word:?}: a size needs its unit, as in {word} MB"))
            }
            Err(_) => Err(format!(
                "{word:?}: expected a number, a size such as 5 GB, or none"
            )),
        }
    }
}

impl<T: fmt::Display> fmt::Display for Limit<T> {
    /// Formats the limit as an administrator would type it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(limit) => limit.fmt(f),
            None => f.write_str(NONE),
        }
    }
}

#[cfg(test)]
mod tests {
    use config::ByteSize;

    use super::*;

    #[test]
    fn a_limit_is_a_number_a_size_or_none() {
        let check = |word: &str, count: Option<Option<u64>>, size: Option<Option<u64>>| {
            let found = Limit::<u64>::parse(word).ok().map(|limit| limit.0);
            assert_eq!(found, count, "{word}");
            let found = Limit::<ByteSize>::parse(word).ok();
            let octets = found.map(|limit| limit.0.map(ByteSize::as_bytes));
            assert_eq!(octets, size, "{word}");
            if let Some(limit) = found {
                assert_eq!(Limit::parse(&limit.to_string()), Ok(limit));
            }
        };
        check("none", Some(None), Some(None));
        check("0", Some(Some(0)), None);
        check("5GiB", None, Some(Some(5 << 30)));
        check("5 GB", None, Some(Some(5_000_000_000)));
        for wrong in ["-1", "all", "", "-1B"] {
            check(wrong, None, None);
        }
    }
}
