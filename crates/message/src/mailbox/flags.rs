//! Flags and keywords of a message. RFC 9051 §2.3.2

use std::cmp::Ordering;

use serde::{Deserialize, Serialize, de};

/// The flags of one message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flags {
    /// System flags.
    pub system: SystemFlags,
    /// The keywords: at most [`MAX_KEYWORDS`], sorted and unique.
    keywords: Vec<Keyword>,
}

/// How many keywords a message may have.
pub const MAX_KEYWORDS: usize = 64;

impl Flags {
    /// Makes a set of flags from system flags and keywords in any order.
    pub fn new(system: SystemFlags, keywords: impl IntoIterator<Item = Keyword>) -> Self {
        let mut keywords: Vec<Keyword> = keywords.into_iter().collect();
        keywords.sort_unstable();
        keywords.dedup();
        Self { system, keywords }
    }

    /// The keywords, sorted.
    pub fn keywords(&self) -> &[Keyword] {
        &self.keywords
    }

    /// These flags together with `more`.
    #[must_use]
    pub fn with(&self, more: &Self) -> Self {
        Self::new(
            self.system.with(more.system),
            self.keywords.iter().chain(&more.keywords).cloned(),
        )
    }

    /// These flags without those in `less`.
    #[must_use]
    pub fn without(&self, less: &Self) -> Self {
        let left = self
            .keywords
            .iter()
            .filter(|keyword| less.keywords.binary_search(keyword).is_err());
        Self::new(self.system.without(less.system), left.cloned())
    }
}

/// A change of the flags of each message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlagChange {
    /// Sets these flags.
    Add(Flags),
    /// Clears these flags.
    Remove(Flags),
    /// Sets these flags and clears all others.
    Replace(Flags),
}

/// A set of system flags. RFC 9051 §2.3.2
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SystemFlags(u8);

impl SystemFlags {
    /// The empty set of flags.
    pub const NONE: Self = Self(0);
    /// `\Seen`
    pub const SEEN: Self = Self(1);
    /// `\Answered`
    pub const ANSWERED: Self = Self(2);
    /// `\Flagged`
    pub const FLAGGED: Self = Self(4);
    /// `\Deleted`
    pub const DELETED: Self = Self(8);
    /// `\Draft`
    pub const DRAFT: Self = Self(16);

    /// The flags with their names in IMAP and Sieve.
    const NAMED: [(&'static str, Self); 5] = [
        ("\\Answered", Self::ANSWERED),
        ("\\Flagged", Self::FLAGGED),
        ("\\Deleted", Self::DELETED),
        ("\\Seen", Self::SEEN),
        ("\\Draft", Self::DRAFT),
    ];

    /// The flag with this name, in any case.
    pub fn parse(name: &str) -> Option<Self> {
        let known = Self::NAMED
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name));
        known.map(|(_, flag)| *flag)
    }

    /// These flags together with `more`.
    #[must_use]
    pub const fn with(self, more: Self) -> Self {
        Self(self.0 | more.0)
    }

    /// These flags without those in `less`.
    #[must_use]
    pub const fn without(self, less: Self) -> Self {
        Self(self.0 & !less.0)
    }

    /// Whether all flags in `these` are set.
    pub const fn has(self, these: Self) -> bool {
        self.0 & these.0 == these.0
    }

    /// Whether `\Seen` is not set.
    pub const fn unseen(self) -> bool {
        !self.has(Self::SEEN)
    }

    /// Whether `\Deleted` is set.
    pub const fn deleted(self) -> bool {
        self.has(Self::DELETED)
    }
}

/// A keyword. Keywords are compared without case, but keep their spelling.
#[derive(Clone, Debug, Serialize)]
pub struct Keyword(Box<str>);

/// The longest keyword, in bytes.
pub const MAX_KEYWORD_OCTETS: usize = 64;

impl Keyword {
    /// Parses a keyword.
    ///
    /// # Errors
    /// [`KeywordError`] if it is not an atom (RFC 9051 §9, `flag-keyword`) or too long.
    pub fn new(text: &str) -> Result<Self, KeywordError> {
        let special = |byte: u8| matches!(byte, b'(' | b')' | b'{' | b'%' | b'*' | b'"' | b'\\' | b']');
        let atom = |byte: u8| byte.is_ascii_graphic() && !special(byte);
        if text.is_empty() || text.len() > MAX_KEYWORD_OCTETS || !text.bytes().all(atom) {
            return Err(KeywordError);
        }
        Ok(Self(text.into()))
    }

    /// The keyword as text, in its original spelling.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn folded(&self) -> impl Iterator<Item = u8> {
        self.0.bytes().map(|byte| byte.to_ascii_lowercase())
    }
}

impl Ord for Keyword {
    fn cmp(&self, other: &Self) -> Ordering {
        self.folded().cmp(other.folded())
    }
}

impl PartialOrd for Keyword {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Keyword {
    fn eq(&self, other: &Self) -> bool {
        self.0.eq_ignore_ascii_case(&other.0)
    }
}

impl Eq for Keyword {}

impl<'de> Deserialize<'de> for Keyword {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <&str>::deserialize(deserializer)?;
        Self::new(text).map_err(de::Error::custom)
    }
}

/// The flags of a message as its record stores them: each keyword is an index into [`Keywords`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFlags {
    /// System flags.
    pub system: SystemFlags,
    /// The numbers of the keywords, sorted and unique.
    keywords: Vec<u8>,
}

impl StoredFlags {
    fn new(system: SystemFlags, mut keywords: Vec<u8>) -> Self {
        keywords.sort_unstable();
        keywords.dedup();
        Self { system, keywords }
    }

    /// The numbers of the keywords, sorted.
    pub fn keywords(&self) -> &[u8] {
        &self.keywords
    }

    /// These flags together with `more`.
    #[must_use]
    pub fn with(&self, more: &Self) -> Self {
        let keywords = [&self.keywords[..], &more.keywords].concat();
        Self::new(self.system.with(more.system), keywords)
    }

    /// These flags without those in `less`.
    #[must_use]
    pub fn without(&self, less: &Self) -> Self {
        let mut keywords = self.keywords.clone();
        keywords.retain(|number| less.keywords.binary_search(number).is_err());
        Self::new(self.system.without(less.system), keywords)
    }
}

/// How many different keywords the messages of a mailbox may have, so that a number needs one octet.
pub const MAX_MAILBOX_KEYWORDS: usize = 256;

/// The keywords of a mailbox in their first spelling. The index of a keyword is its number, which never changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keywords(Vec<Keyword>);

impl Keywords {
    /// The keywords, by number.
    pub fn all(&self) -> &[Keyword] {
        &self.0
    }

    /// The flags of a message with the texts of its keywords.
    pub fn flags(&self, stored: &StoredFlags) -> Flags {
        let keywords = stored.keywords.iter();
        let keywords = keywords.filter_map(|&number| self.0.get(usize::from(number)).cloned());
        Flags::new(stored.system, keywords)
    }

    /// Flags with the numbers of their keywords; unknown ones are left out.
    pub fn numbers(&self, flags: &Flags) -> StoredFlags {
        let keywords = (0..=u8::MAX).zip(&self.0);
        let keywords = keywords.filter(|(_, known)| flags.keywords.binary_search(known).is_ok());
        StoredFlags::new(flags.system, keywords.map(|(number, _)| number).collect())
    }

    /// Adds the keywords of `flags` that this mailbox's table lacks, and returns whether any were added. The table may then have more
    /// than [`MAX_MAILBOX_KEYWORDS`] entries, and must not be stored in that case.
    pub fn add(&mut self, flags: &Flags) -> bool {
        let known = self.0.len();
        for keyword in &flags.keywords {
            if !self.0.contains(keyword) {
                self.0.push(keyword.clone());
            }
        }
        self.0.len() > known
    }
}

/// The text is not a keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a keyword: expected an atom of at most {MAX_KEYWORD_OCTETS} octets")]
pub struct KeywordError;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keywords_are_atoms_and_compared_without_case() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(
                Keyword::new(text).ok().as_ref().map(Keyword::as_str),
                expected,
                "{text:?}"
            );
        };
        check("$Forwarded", Some("$Forwarded"));
        let [sent, other] = ["$MDNSent", "$mdnsent"].map(|text| Keyword::new(text).expect("a keyword"));
        assert_eq!((&sent, sent.cmp(&other)), (&other, Ordering::Equal));
        check("a[b", Some("a[b"));
        check(&"k".repeat(64), Some(&"k".repeat(64)));
        for bad in ["", "a b", "a(b", "\\Seen", "ü", "a\r", &"k".repeat(65)] {
            check(bad, None);
        }
    }

    #[test]
    fn flags_are_sets() {
        let flags = |system, keywords: &[&str]| {
            Flags::new(
                system,
                keywords.iter().map(|text| Keyword::new(text).expect("a keyword")),
            )
        };
        let some = flags(SystemFlags::SEEN, &["b", "A", "a"]);
        assert_eq!(some, flags(SystemFlags::SEEN, &["a", "b"]));
        let more = flags(SystemFlags::DRAFT, &["c", "b"]);
        let both = some.with(&more);
        assert_eq!(
            both,
            flags(SystemFlags::SEEN.with(SystemFlags::DRAFT), &["a", "b", "c"])
        );
        assert_eq!(both.without(&more), flags(SystemFlags::SEEN, &["a"]));
        assert!(!both.system.unseen() && more.system.unseen());

        let mut keywords = Keywords::default();
        assert!(keywords.add(&some) && keywords.add(&more) && !keywords.add(&both));
        let [some_stored, more_stored] = [&some, &more].map(|flags| keywords.numbers(flags));
        assert_eq!(keywords.flags(&some_stored.with(&more_stored)), both);
        assert_eq!(
            keywords.flags(&some_stored.without(&more_stored)),
            some.without(&more)
        );
        let unknown = flags(SystemFlags::SEEN, &["b", "unknown"]);
        assert_eq!(keywords.numbers(&unknown).keywords(), [1]);
    }
}
