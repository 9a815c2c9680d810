//! Finds in a text the real addresses of the user who owns a masked address (an alias that hides these addresses).
//!
//! These addresses cannot be listed, because tags, patterns, alias domains and catch-alls make them endless. So each address in the
//! text is checked with the lookup that delivery uses.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    ops::Range,
    panic::RefUnwindSafe,
};

use message::{DomainName, EmailAddress, LocalPart};
use percent_encoding::percent_decode_str;

use super::Masking;

/// How `@` is written in text, in a URL and in HTML.
const AT_SIGNS: [&str; 6] = ["@", "%40", "&#64;", "&#064;", "&#x40;", "&commat;"];
/// Texts that precede an id that only looks like an address, such as a Content-ID.
const ID_LABELS: [&str; 4] = ["cid:", "uid:", "message-id: <", "start=\"<"];
/// Bytes before a local part that are looked at, because they may begin an escape.
const CONTEXT_BYTES: usize = 2;
/// Bytes before an at sign in which a local part with its tag may begin.
const MAX_LOCAL_BYTES: usize = 128;
const MAX_DOMAIN_BYTES: usize = 255;
const ESCAPE: u8 = 0x1b;
/// The most positions after an at sign that are tried as the end of a domain.
const MAX_DOMAIN_ENDS: usize = 8;
/// The most addresses that are looked up for one message.
const MAX_LOOKUPS: usize = 100_000;
/// From this Unicode code point on, writing systems have no spaces between words, so a letter before an address is no part of it.
const FIRST_UNSPACED: char = '\u{2e80}';

/// Whether mail to an address reaches the user who owns the masked address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ownership {
    /// The address leads to nobody, or also to somebody else.
    Foreign,
    /// Only a catch-all leads the address to the owner. Every Message-ID in such a domain looks like one of these addresses.
    CatchAll,
    /// The address is the user's own address, an alias or another masked address of the user, with any subaddress tag.
    Named,
}

/// Says which addresses deliver to the user who owns a masked address, and so must be hidden.
pub trait OwnAddresses: Send + Sync + RefUnwindSafe {
    /// Whether any address in a domain can lead to the owner.
    fn has_domain(&self, domain: &DomainName) -> bool;
    /// Whether mail to `address` reaches the user who owns the masked address. May block the thread.
    fn ownership(&self, address: &EmailAddress) -> Ownership;
}

/// The rule for where in a text an address counts as found.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Match {
    /// Only a whole address counts, not the end of somebody else's address, as `ann@` is in `joann@`.
    WholeAddress,
    /// An address also counts directly after other characters, as in an id. Catch-alls do not count here.
    Anywhere,
}

/// The text before an at sign, the domain after it, and the rule.
type Occurrence = (Vec<u8>, DomainName, Match);

/// The search of one message. It remembers its answers, because a message repeats its addresses.
pub(super) struct Finder<'m> {
    masking: &'m Masking,
    /// Cached lookups: for each occurrence of one of the owner's addresses, the length of its local part and the kind of ownership.
    known: RefCell<HashMap<Occurrence, Option<(usize, Ownership)>>>,
    lookups: Cell<usize>,
}

impl<'m> Finder<'m> {
    pub(super) fn new(masking: &'m Masking) -> Self {
        Self {
            masking,
            known: RefCell::default(),
            lookups: Cell::new(0),
        }
    }

    pub(super) const fn mask(&self) -> &EmailAddress {
        &self.masking.mask
    }

    /// Whether the text had too many addresses to look up. The rest were taken for the owner's.
    pub(super) fn is_exhausted(&self) -> bool {
        self.lookups.get() > MAX_LOOKUPS
    }

    /// Whether an address from a header field is the masked address itself, or delivers to the user who owns the masked address.
    pub(super) fn is_own(&self, address: &EmailAddress) -> bool {
        self.masking.is_mask(address) || self.masking.ownership(address) != Ownership::Foreign
    }

    pub(super) fn occurs_in(&self, text: &[u8]) -> bool {
        self.find(text, Match::WholeAddress).next().is_some()
    }

    /// Whether a `mailto:` link has one of the owner's addresses, in whatever escapes. Its subject and body become those of a reply.
    pub(super) fn occurs_in_link(&self, text: &[u8]) -> bool {
        let text = String::from_utf8_lossy(text).to_ascii_lowercase();
        text.split("mailto:").skip(1).any(|rest| {
            let link = rest.split(['>', '"']).next().unwrap_or_default();
            let unfolded = String::from_iter(link.split_whitespace());
            self.occurs_in(&Vec::from_iter(percent_decode_str(&unfolded)))
        })
    }

    /// The places of the owner's addresses, in order. Two places may overlap.
    pub(super) fn find(&self, text: &[u8], rule: Match) -> impl Iterator<Item = Range<usize>> {
        memchr::memchr3_iter(b'@', b'%', b'&', text).filter_map(move |at| {
            let (before, rest) = text.split_at(at);
            let sign = AT_SIGNS.iter().find(|sign| begins_with(rest, sign))?;
            if !before.last().is_some_and(|byte| is_local_byte(*byte)) {
                return None;
            }

            let (_, after) = rest.split_at(sign.len());
            domains(after)
                .enumerate()
                .find_map(|(number, (domain_bytes, domain))| {
                    let (local_bytes, ownership) = self.own_local_part(before, domain, rule)?;
                    // Accept a domain other than the longest candidate only for an explicit address of the user, not for a catch-all:
                    // any host name can begin with a catch-all's domain by chance.
                    let is_match = number == 0 || ownership == Ownership::Named;
                    is_match.then_some(at - local_bytes..at + sign.len() + domain_bytes)
                })
        })
    }

    /// If the end of `before`, together with `domain`, is one of the user's addresses, returns the length of its local part and how the
    /// user owns it.
    fn own_local_part(
        &self,
        before: &[u8],
        domain: DomainName,
        mut rule: Match,
    ) -> Option<(usize, Ownership)> {
        if !self.masking.has_domain(&domain) {
            return None;
        }

        let bytes = before.iter().rev().take(MAX_LOCAL_BYTES);
        let length = bytes.take_while(|byte| is_local_byte(**byte)).count();
        let (label, _) = before.split_at(before.len() - length);
        if ID_LABELS.iter().any(|wanted| ends_with(label, wanted)) {
            rule = Match::Anywhere;
        }
        let (_, word) = before.split_at(label.len().saturating_sub(CONTEXT_BYTES));

        let occurrence = (word.to_vec(), domain, rule);
        if let Some(known) = self.known.borrow().get(&occurrence) {
            return *known;
        }
        if self.is_exhausted() {
            return Some((length, Ownership::Named));
        }
        let found = self.look_up(word, word.len() - length, &occurrence.1, rule);
        self.known.borrow_mut().insert(occurrence, found);
        found
    }

    /// Looks up each suffix of `word`, from the index `first` on, as a local part in `domain`. The start of a local part is ambiguous:
    /// in `?to=ann`, both `to=ann` and `ann` are valid.
    fn look_up(
        &self,
        word: &[u8],
        first: usize,
        domain: &DomainName,
        rule: Match,
    ) -> Option<(usize, Ownership)> {
        let mut of_catch_all = None;
        let mut has_other_owner = false;

        for start in first..word.len() {
            let (before, local) = word.split_at(start);
            if rule == Match::WholeAddress && !may_begin_address(before) {
                continue;
            }
            let Some((local, address)) = address_of(local, domain) else {
                continue;
            };

            self.lookups.set(self.lookups.get() + 1);
            match self.masking.ownership(&address) {
                Ownership::Named => return Some((local.len(), Ownership::Named)),
                Ownership::CatchAll if is_plain(local) && !is_escape(before, local) => {
                    of_catch_all.get_or_insert((local.len(), Ownership::CatchAll));
                }
                Ownership::CatchAll => {}
                Ownership::Foreign => has_other_owner = true,
            }
        }
        of_catch_all.filter(|_| rule == Match::WholeAddress && !has_other_owner)
    }
}

/// The domains with which a text may begin, each with its length, the longest first. `example.org.pdf` and `example.org.Thanks`
/// also begin with `example.org`, but `example.org.uk` is a domain of its own.
fn domains(text: &[u8]) -> impl Iterator<Item = (usize, DomainName)> {
    let bytes = text.iter().take(MAX_DOMAIN_BYTES);
    let length = bytes
        .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | 0x80..))
        .count();
    let (word, _) = text.split_at(length);
    let word = word.utf8_chunks().next().map_or("", |chunk| chunk.valid());

    let mut names = Vec::new();
    for (position, last) in word.char_indices() {
        let (name, rest) = word.split_at(position + last.len_utf8());
        let goes_on = rest.starts_with(|next: char| {
            next.is_ascii_alphanumeric() || (next.is_alphanumeric() && !last.is_ascii())
        });
        if last.is_alphanumeric() && !goes_on && names.len() < MAX_DOMAIN_ENDS {
            names.push(name);
        }
    }
    if let Some(&whole) = names.last().filter(|name| has_common_ending(name)) {
        names = vec![whole];
    }
    names
        .into_iter()
        .rev()
        .filter_map(|name| Some((name.len(), DomainName::parse_utf8(name).ok()?)))
}

/// Whether a name ends with the code of a country, or with one of the oldest top-level domains.
fn has_common_ending(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, last)| {
        let is_country = last.len() == 2 && last.bytes().all(|byte| byte.is_ascii_lowercase());
        is_country || matches!(last, "com" | "edu" | "gov" | "net" | "org")
    })
}

/// A local part as text, and its address. A tag that makes the local part too long is left out.
fn address_of<'t>(local: &'t [u8], domain: &DomainName) -> Option<(&'t str, EmailAddress)> {
    let written = str::from_utf8(local).ok()?;
    if !written.starts_with(|first: char| first.is_alphanumeric() || first == '_') {
        return None;
    }

    let decoded = written.replace("%2B", "+").replace("%2b", "+");
    let untagged = decoded.split('+').next().unwrap_or_default();
    let local = LocalPart::from_content(&decoded).or_else(|_| LocalPart::from_content(untagged));
    Some((
        written,
        EmailAddress::new(local.ok()?, domain.clone().into()).ok()?,
    ))
}

/// Whether a byte can be part of a local part: `atext` of RFC 5322 §3.2.3, a dot, or UTF-8.
fn is_local_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || b".!#$%&'*+-/=?^_`{|}~".contains(&byte)
}

/// Whether the text before a local part does not make it the end of another address.
const fn may_begin_address(before: &[u8]) -> bool {
    match before {
        // An address may begin at the start, or after an escape of a URL, of iCalendar or of ISO-2022-JP.
        [] | [.., b'%', _, _] | [.., b'\\', b'n'] | [.., ESCAPE, b'(', _] => true,
        // After an accented letter in UTF-8, the text would be the end of a longer local part.
        [.., 0xc3..=0xc9, 0x80..=0xbf] => false,
        [.., last, b'.' | b'-' | b'_'] | [.., last] => !last.is_ascii_alphanumeric(),
    }
}

/// Whether a local part would begin in the middle of an escape, such as `%3D` or `\n`.
fn is_escape(before: &[u8], local: &str) -> bool {
    matches!(before, [.., b'%'] | [.., ESCAPE, b'(']) || (before.ends_with(b"\\") && local.starts_with('n'))
}

/// Whether a local part has only the characters that people choose for one.
fn is_plain(local: &str) -> bool {
    local
        .chars()
        .all(|it| (it.is_alphanumeric() && it < FIRST_UNSPACED) || "._-+".contains(it))
}

fn begins_with(text: &[u8], wanted: &str) -> bool {
    text.get(..wanted.len())
        .is_some_and(|beginning| beginning.eq_ignore_ascii_case(wanted.as_bytes()))
}

fn ends_with(text: &[u8], wanted: &str) -> bool {
    let (_, end) = text.split_at(text.len().saturating_sub(wanted.len()));
    end.eq_ignore_ascii_case(wanted.as_bytes())
}
