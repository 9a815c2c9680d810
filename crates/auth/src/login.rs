//! Log-ins: the name that a client gives, and the result.

use std::fmt::{self, Write};
use std::sync::Arc;

use message::{AccountId, Domain, EmailAddress, LocalPart};

/// The most characters of a login name that are written to a log.
const MAX_SHOWN: usize = 100;

/// The name with which a client tries to log in: the address of the account, with any `+tag`. It is not verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginName {
    given: String,
    address: Option<String>,
}

impl LoginName {
    /// A name without `@` gets the default domain, if there is one.
    pub fn new(given: impl Into<String>, default_domain: Option<&Domain>) -> Self {
        let given = given.into();
        let address = match default_domain {
            Some(domain) if !given.contains('@') => {
                LocalPart::parse_utf8(&given).and_then(|local| EmailAddress::new(local, domain.clone()))
            }
            _ => EmailAddress::parse_utf8(&given),
        };
        Self {
            given,
            address: address.ok().map(|address| address.base().lookup_key()),
        }
    }

    /// The name as the client has written it.
    pub fn given(&self) -> &str {
        &self.given
    }

    /// Makes this name an alias that logs in to the account with `address`. Logs still show what the client has written.
    #[must_use]
    pub fn standing_for(self, address: &EmailAddress) -> Self {
        Self {
            given: self.given,
            address: Some(address.lookup_key()),
        }
    }

    /// The key of the account's address in the directory; `None` if no account can have this name.
    pub fn address(&self) -> Option<&str> {
        self.address.as_deref()
    }

    /// [`LoginName::address`], or else the name as given. All spellings of one account have the same key.
    pub fn key(&self) -> &str {
        self.address.as_ref().unwrap_or(&self.given)
    }
}

/// The name as given, shortened, with control characters and non-ASCII characters escaped.
impl fmt::Display for LoginName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut escaped = self.given.chars().take(MAX_SHOWN).flat_map(char::escape_default);
        escaped.try_for_each(|character| f.write_char(character))
    }
}

/// Who is logged in on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The account.
    pub account: AccountId,
    /// The account's address, as [`LoginName::key`] returns it.
    pub name: Arc<str>,
    /// The SASL mechanism, or the command of the protocol.
    pub mechanism: &'static str,
}

/// The answer to a [`LoginRequest`](crate::LoginRequest).
#[derive(Debug, Clone)]
pub enum LoginStep {
    /// Send this challenge, and wait for the response.
    Challenge(Vec<u8>),
    /// The client is logged in.
    Accepted(Login),
    /// The log-in has failed.
    Denied(LoginDenial),
}

/// Why a log-in has failed, as far as the client is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginDenial {
    /// The client's message does not follow the mechanism.
    Malformed,
    /// Name or password is wrong: which of them is not told.
    Credentials,
    /// A temporary failure: the client may try again later.
    Temporary,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_name_have_one_address() {
        let home = Domain::parse(b"Example.org").unwrap();
        let check = |name: &str, default_domain: Option<&Domain>, expected: Option<&str>| {
            assert_eq!(
                LoginName::new(name, default_domain).address(),
                expected,
                "{name:?}"
            );
        };
        check("Ada@Example.ORG", None, Some("ada@example.org"));
        check("ada+a+b@example.org", None, Some("ada@example.org"));
        check("ada", None, None);
        check("Ada+x", Some(&home), Some("ada@example.org"));
        check("ada@other.org", Some(&home), Some("ada@other.org"));
        check("ÄDA@bücher.example", None, Some("äda@xn--bcher-kva.example"));
        check("", Some(&home), None);
        check("ada@", Some(&home), None);
        check("ada\r\n", Some(&home), None);
        check(&"a".repeat(1000), Some(&home), None);
        assert_eq!(LoginName::new("ada", None).key(), "ada");
    }

    #[test]
    fn a_name_cannot_forge_a_log_line() {
        let check = |given: &str, shown: &str| assert_eq!(LoginName::new(given, None).to_string(), shown);
        check("ada@example.org", "ada@example.org");
        check("a\r\nb\0\u{1b}[2J\u{202e}", "a\\r\\nb\\u{0}\\u{1b}[2J\\u{202e}");
        check(&"a".repeat(101), &"a".repeat(100));
    }
}
