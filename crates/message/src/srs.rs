//! Sender Rewriting Scheme: return paths for forwarded messages, whose original ones would fail SPF at the next server.
//!
//! `alice@a.example` becomes `SRS0=MMMMMM=DD=a.example=alice@b.example`, with a MAC and the day. When that is forwarded
//! again, it becomes `SRS1=MMMMMM=b.example==MMMMMM=DD=a.example=alice@c.example`. Bounces go back the same way. A caller
//! must accept them from `<>` only: else everybody who has seen such an address can send through it until it expires.

use aws_lc_rs::hmac;
use subtle::ConstantTimeEq;
use thiserror::Error;

use crate::address::{AddressError, Domain, DomainName, EmailAddress, LocalPart};
use crate::time::Timestamp;

/// Days for which bounces are accepted.
const MAX_DAYS: u64 = 21;
/// Days after which the two digits of the day repeat.
const DAYS: u64 = 32 * 32;
const SECONDS_OF_DAY: u64 = 24 * 60 * 60;
/// Characters of a MAC. Local parts have room for 64, most of which the address needs.
const MAC_LENGTH: usize = 6;
/// Base32 of RFC 4648 §6, because some servers change the case of local parts.
const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// The tag of a return path that was rewritten once. Only the first forwarder can check what follows it.
const ONCE: &str = "SRS0";
/// The tag of a return path that was rewritten by more than one forwarder.
const AGAIN: &str = "SRS1";

/// Rewrites return paths with a secret.
#[derive(Debug)]
pub struct SenderRewriter(hmac::Key);

/// Why the original sender cannot be restored from an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum RewriteError {
    /// The address is not an SRS address.
    #[error("not a rewritten return path")]
    Ordinary,
    /// The address was not made with this secret.
    #[error("a forged or damaged return path")]
    Forged,
    /// The address was made more than 21 days ago.
    #[error("an expired return path")]
    Expired,
}

impl SenderRewriter {
    /// Makes a rewriter. The secret must have at least 16 random bytes.
    pub fn new(secret: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    /// The return path of a message from `sender` that `domain` forwards. Fails if its local part would be longer than 64
    /// octets, as with the long return paths of some newsletters.
    pub fn rewrite(
        &self,
        sender: &EmailAddress,
        domain: &DomainName,
        at: Timestamp,
    ) -> Result<EmailAddress, AddressError> {
        let local = sender.local().as_str();
        let again = strip_tag(AGAIN, local).and_then(split_mac);
        let (tag, content) = if let Some(rest) = strip_tag(ONCE, local) {
            (AGAIN, format!("{}={rest}", sender.domain()))
        } else if let Some((_, content)) = again {
            (AGAIN, content.to_owned())
        } else {
            let today: String = digits(&[day(at) / 32, day(at)]);
            (ONCE, format!("{today}={}={local}", sender.domain()))
        };
        let local = LocalPart::from_content(&format!("{tag}={}={content}", self.mac(tag, &content)))?;
        EmailAddress::new(local, domain.clone().into())
    }

    /// The address to which a bounce for `local` goes.
    pub fn restore(&self, local: &LocalPart, at: Timestamp) -> Result<EmailAddress, RewriteError> {
        let local = local.as_str();
        if let Some(rest) = strip_tag(ONCE, local) {
            let (made, address) = self
                .check(ONCE, rest)?
                .split_once('=')
                .ok_or(RewriteError::Forged)?;
            let age = (0..=MAX_DAYS).find(|age| {
                let day = day(at) + DAYS - age;
                digits(&[day / 32, day]).eq_ignore_ascii_case(made)
            });
            age.ok_or(RewriteError::Expired)?;
            let (domain, local) = address.split_once('=').ok_or(RewriteError::Forged)?;
            address_of(local, domain)
        } else if let Some(rest) = strip_tag(AGAIN, local) {
            let (domain, rest) = self
                .check(AGAIN, rest)?
                .split_once('=')
                .ok_or(RewriteError::Forged)?;
            address_of(&format!("{ONCE}{rest}"), domain)
        } else {
            Err(RewriteError::Ordinary)
        }
    }

    /// Verifies the MAC of an SRS address, and returns the text after it.
    fn check<'a>(&self, tag: &str, rest: &'a str) -> Result<&'a str, RewriteError> {
        let (mac, content) = split_mac(rest).ok_or(RewriteError::Forged)?;
        let expected = self.mac(tag, content);
        let is_right = mac.to_ascii_uppercase().as_bytes().ct_eq(expected.as_bytes());
        bool::from(is_right)
            .then_some(content)
            .ok_or(RewriteError::Forged)
    }

    fn mac(&self, tag: &str, content: &str) -> String {
        let mac = hmac::sign(
            &self.0,
            format!("{tag}={}", content.to_ascii_lowercase()).as_bytes(),
        );
        let octets: Vec<_> = mac
            .as_ref()
            .iter()
            .take(MAC_LENGTH)
            .copied()
            .map(u64::from)
            .collect();
        digits(&octets)
    }
}

/// Whether a local part begins like a rewritten return path. For any other, [`SenderRewriter::restore`] gives
/// [`RewriteError::Ordinary`].
#[doc(hidden)]
pub fn has_tag(local: &LocalPart) -> bool {
    [ONCE, AGAIN]
        .iter()
        .any(|tag| strip_tag(tag, local.as_str()).is_some())
}

/// Strips the prefix `tag` (SRS0 or SRS1) from a local part. The result begins with the separator that the forwarder chose: `=`, `+` or
/// `-`.
fn strip_tag<'a>(tag: &str, local: &'a str) -> Option<&'a str> {
    let (start, rest) = local.split_at_checked(tag.len())?;
    (start.eq_ignore_ascii_case(tag) && rest.starts_with(['=', '+', '-'])).then_some(rest)
}

/// Splits `=MMMMMM=content`.
fn split_mac(rest: &str) -> Option<(&str, &str)> {
    rest.get(1..)?.split_once('=')
}

/// Encodes the lowest 5 bits of each number as one base32 digit.
fn digits(numbers: &[u64]) -> String {
    let digits = numbers
        .iter()
        .filter_map(|number| DIGITS.get((number % 32) as usize));
    digits.copied().map(char::from).collect()
}

fn day(at: Timestamp) -> u64 {
    at.as_secs() / SECONDS_OF_DAY
}

/// Rebuilds the original address from the local part and the domain that an SRS address contains. An invalid address counts as forged.
fn address_of(local: &str, domain: &str) -> Result<EmailAddress, RewriteError> {
    let address = LocalPart::from_content(local).and_then(|local| {
        let domain = Domain::parse_utf8(domain)?;
        EmailAddress::new(local, domain)
    });
    address.map_err(|_| RewriteError::Forged)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = SECONDS_OF_DAY;

    fn address(text: &str) -> EmailAddress {
        EmailAddress::parse_utf8(text).unwrap()
    }

    fn at(day: u64) -> Timestamp {
        Timestamp::from_secs(day * DAY + 7)
    }

    #[test]
    fn bounces_find_the_sender() {
        let (here, other) = (SenderRewriter::new(&[1; 16]), SenderRewriter::new(&[2; 16]));
        let domain = |text: &str| text.parse::<DomainName>().unwrap();
        for sender in [
            "alice@a.example",
            "Alice+tag=x@a.example",
            "\"a b@c\"@a.example",
            "j\u{fc}rgen@b\u{fc}cher.example",
            "a@[192.0.2.1]",
            "srs0@a.example",
            "SRS1=odd@a.example",
        ] {
            let sender = address(sender);
            let once = here.rewrite(&sender, &domain("b.example"), at(20_000)).unwrap();
            assert!(once.to_string().contains("SRS0="), "{once}");
            assert_eq!(once.domain().to_string(), "b.example");
            assert_eq!(here.restore(once.local(), at(20_021)), Ok(sender.clone()));
            assert_eq!(here.restore(once.local(), at(20_022)), Err(RewriteError::Expired));
            assert_eq!(here.restore(once.local(), at(19_999)), Err(RewriteError::Expired));
            assert_eq!(other.restore(once.local(), at(20_000)), Err(RewriteError::Forged));
            let lower = LocalPart::from_content(&once.local().as_str().to_lowercase()).unwrap();
            assert_eq!(
                here.restore(&lower, at(20_000)).unwrap().lookup_key(),
                sender.lookup_key()
            );
        }
    }

    #[test]
    fn later_forwarders_lead_to_the_first() {
        let (first, second, third) = (
            SenderRewriter::new(&[1; 16]),
            SenderRewriter::new(&[2; 16]),
            SenderRewriter::new(&[3; 16]),
        );
        let domain = |text: &str| text.parse::<DomainName>().unwrap();
        let once = first
            .rewrite(&address("al@a.example"), &domain("b.example"), at(0))
            .unwrap();
        let twice = second.rewrite(&once, &domain("c.example"), at(1)).unwrap();
        let thrice = third.rewrite(&twice, &domain("d.example"), at(2)).unwrap();
        assert!(thrice.to_string().contains("=b.example=="), "{thrice}");
        assert_eq!(second.restore(twice.local(), at(900)), Ok(once.clone()));
        assert_eq!(third.restore(thrice.local(), at(900)), Ok(once));
        assert_eq!(first.restore(thrice.local(), at(2)), Err(RewriteError::Forged));
        // Another program's separator stays.
        let foreign = second
            .rewrite(&address("SRS0+x=y=a=b@b.example"), &domain("c.example"), at(1))
            .unwrap();
        assert_eq!(
            second.restore(foreign.local(), at(1)),
            Ok(address("SRS0+x=y=a=b@b.example"))
        );
    }

    #[test]
    fn other_addresses_are_refused() {
        let rewriter = SenderRewriter::new(&[1; 16]);
        let check = |local: &str, why: RewriteError| {
            let local = LocalPart::from_content(local).unwrap();
            assert_eq!(rewriter.restore(&local, at(0)), Err(why), "{local}");
        };
        for local in [
            "alice",
            "",
            "SRS",
            "SRS0",
            "SRS2=x=y",
            "srs0x",
            "\u{fc}\u{fc}\u{fc}",
        ] {
            check(local, RewriteError::Ordinary);
        }
        for local in [
            "SRS0=",
            "SRS0==",
            "SRS0=AAAAAA=AA=a.example=x",
            "SRS1=",
            "SRS1=AAAAAA=a.example==x",
            "SRS0-\u{fc}",
        ] {
            check(local, RewriteError::Forged);
        }
        let long = address(&format!("{}@a.example", "x".repeat(50)));
        assert!(
            rewriter
                .rewrite(&long, &"b.example".parse().unwrap(), at(0))
                .is_err()
        );
    }
}
