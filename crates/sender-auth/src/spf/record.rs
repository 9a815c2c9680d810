//! The grammar of an SPF record. An error anywhere makes all of it unusable. RFC 7208 §4.6, §12

use std::net::IpAddr;

use super::macros::MacroString;
use crate::{AuthResult, DnsRecord, dns::texts};

/// The longest SPF record, in bytes. RFC 7208 §3.4 recommends at most 450.
const MAX_RECORD: usize = 8192;

#[derive(Default)]
pub(super) struct SpfRecord<'a> {
    pub(super) directives: Vec<(AuthResult, Mechanism<'a>)>,
    pub(super) redirect: Option<MacroString<'a>>,
    pub(super) explanation: Option<MacroString<'a>>,
}

pub(super) enum Mechanism<'a> {
    All,
    Include(MacroString<'a>),
    A(MacroString<'a>, Prefixes),
    Mx(MacroString<'a>, Prefixes),
    Ptr(MacroString<'a>),
    Network(IpAddr, Prefixes),
    Exists(MacroString<'a>),
}

/// The CIDR prefix lengths of an SPF mechanism, for IPv4 and IPv6: how many leading bits of addresses are compared.
#[derive(Clone, Copy)]
pub(super) struct Prefixes {
    v4: u32,
    v6: u32,
}

impl Prefixes {
    pub(super) const WHOLE: Self = Self { v4: 32, v6: 128 };

    pub(super) const fn matches(self, network: IpAddr, address: IpAddr) -> bool {
        match (network, address) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= self.v4,
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= self.v6,
            _ => false,
        }
    }
}

impl<'a> SpfRecord<'a> {
    /// The only SPF record among the TXT records of a name. RFC 7208 §4.5
    pub(super) fn select(records: &'a [DnsRecord]) -> Result<Option<Self>, AuthResult> {
        let mut found = texts(records).filter_map(|text| {
            let (version, terms) = text.split_at_checked("v=spf1".len())?;
            (version.eq_ignore_ascii_case(b"v=spf1") && matches!(terms, [] | [b' ', ..])).then_some(terms)
        });
        match (found.next(), found.next()) {
            (None, _) => Ok(None),
            (Some(terms), None) if terms.len() <= MAX_RECORD => {
                Self::parse(terms).map(Some).ok_or(AuthResult::PermError)
            }
            _ => Err(AuthResult::PermError),
        }
    }

    fn parse(terms: &'a [u8]) -> Option<Self> {
        let mut record = Self::default();
        for term in str::from_utf8(terms)
            .ok()?
            .split(' ')
            .filter(|term| !term.is_empty())
        {
            let Some((name, value)) = term.split_once('=').filter(|(name, _)| is_modifier(name)) else {
                record.directives.push(directive(term)?);
                continue;
            };
            let earlier = match &*name.to_ascii_lowercase() {
                "redirect" => record.redirect.replace(MacroString::domain(value)?),
                "exp" => record.explanation.replace(MacroString::domain(value)?),
                _ => MacroString::text(value).map(|_ignored| None)?,
            };
            if earlier.is_some() {
                return None;
            }
        }
        Some(record)
    }
}

fn is_modifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name
            .bytes()
            .all(|octet| octet.is_ascii_alphanumeric() || b"-_.".contains(&octet))
}

fn directive(term: &str) -> Option<(AuthResult, Mechanism<'_>)> {
    let (outcome, term) = match term.split_at_checked(1)? {
        ("+", rest) => (AuthResult::Pass, rest),
        ("-", rest) => (AuthResult::Fail, rest),
        ("~", rest) => (AuthResult::SoftFail, rest),
        ("?", rest) => (AuthResult::Neutral, rest),
        _ => (AuthResult::Pass, term),
    };
    let (name, rest) = term.split_at(term.find([':', '/']).unwrap_or(term.len()));
    let whole = Prefixes::WHOLE;
    let mechanism = match &*name.to_ascii_lowercase() {
        "all" if rest.is_empty() => Mechanism::All,
        "include" if !rest.is_empty() => Mechanism::Include(target(rest)?),
        "exists" if !rest.is_empty() => Mechanism::Exists(target(rest)?),
        "ptr" => Mechanism::Ptr(target(rest)?),
        name @ ("a" | "mx") => {
            let (rest, v6) = split_prefix(rest, "//", whole.v6)?;
            let (rest, v4) = split_prefix(rest, "/", whole.v4)?;
            let mechanism = if name == "a" { Mechanism::A } else { Mechanism::Mx };
            mechanism(target(rest)?, Prefixes { v4, v6 })
        }
        "ip4" => {
            let (address, v4) = split_prefix(rest.strip_prefix(':')?, "/", whole.v4)?;
            Mechanism::Network(IpAddr::V4(address.parse().ok()?), Prefixes { v4, ..whole })
        }
        "ip6" => {
            let (address, v6) = split_prefix(rest.strip_prefix(':')?, "/", whole.v6)?;
            Mechanism::Network(IpAddr::V6(address.parse().ok()?), Prefixes { v6, ..whole })
        }
        _ => return None,
    };
    Some((outcome, mechanism))
}

/// The name after a colon; without one, the current domain.
fn target(text: &str) -> Option<MacroString<'_>> {
    MacroString::domain(if text.is_empty() {
        "%{d}"
    } else {
        text.strip_prefix(':')?
    })
}

/// Takes a prefix length from the end of a term. Without one it is `max`.
fn split_prefix<'a>(text: &'a str, separator: &str, max: u32) -> Option<(&'a str, u32)> {
    match text.rsplit_once(separator) {
        Some((rest, digits)) if digits.bytes().all(|octet| octet.is_ascii_digit()) => {
            let bits = digits.parse().ok()?;
            (bits <= max && (digits == "0" || !digits.starts_with('0'))).then_some((rest, bits))
        }
        _ => Some((text, max)),
    }
}
