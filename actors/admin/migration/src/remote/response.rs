//! Responses of an IMAP server as nested lists. The grammar is not checked: servers deviate from it, and only a few items are used.

use std::borrow::Cow;

use imap::Parser;

/// How deeply lists may be nested. An envelope in a FETCH has four levels.
const MAX_DEPTH: usize = 16;

/// A response, or a part of it.
#[derive(Debug, PartialEq, Eq, Hash)]
pub enum ResponseItem {
    /// An atom or a string.
    Text(Vec<u8>),
    /// Items in parentheses.
    List(Vec<Self>),
}

static MISSING: ResponseItem = ResponseItem::List(Vec::new());

impl ResponseItem {
    /// Parses a response that contains its literals, as far as that is possible.
    #[must_use]
    pub fn parse(mut line: &[u8]) -> Self {
        Self::list(&mut line, 0)
    }

    fn list(rest: &mut &[u8], depth: usize) -> Self {
        let mut items = Vec::new();
        while let Some((first, after)) = rest.split_first() {
            if b" ()".contains(first) {
                *rest = after;
            }
            let mut parser = Parser::new(rest);
            match first {
                b' ' => {}
                b')' => break,
                b'(' if depth < MAX_DEPTH => items.push(Self::list(rest, depth + 1)),
                b'(' => *rest = &[],
                b'"' | b'{' if let Ok(text) = parser.string() => {
                    items.push(Self::Text(text.into_owned()));
                    *rest = parser.rest();
                }
                _ => {
                    let length = rest.iter().take_while(|octet| !b" ()".contains(octet)).count();
                    items.extend(rest.split_off(..length).map(|atom| Self::Text(atom.to_vec())));
                }
            }
        }
        Self::List(items)
    }

    /// The items of a list; none for a text.
    #[must_use]
    pub fn items(&self) -> &[Self] {
        match self {
            Self::Text(_) => &[],
            Self::List(items) => items,
        }
    }

    /// An item of a list; an empty list if it is missing.
    #[must_use]
    pub fn at(&self, place: usize) -> &Self {
        self.items().get(place).unwrap_or(&MISSING)
    }

    /// The value of an item of `* 1 FETCH (…)` or `* 1 UIDFETCH (…)`; an empty list if it is missing.
    #[must_use]
    pub fn fetched(&self, name: &str) -> &Self {
        // UIDFETCH begins with the UID, and need not repeat it. RFC 9586 §3.3
        let is_by_uid = self.at(2).is("UIDFETCH");
        if is_by_uid && name == "UID" {
            return self.at(1);
        }
        if !is_by_uid && !self.at(2).is("FETCH") {
            return &MISSING;
        }

        let mut pairs = self.at(3).items().as_chunks().0.iter();
        let found = pairs.find(|[key, _]| key.is(name));
        found.map_or(&MISSING, |[_, value]| value)
    }

    /// The bytes of a text; none for a list.
    #[must_use]
    pub fn octets(&self) -> &[u8] {
        match self {
            Self::Text(text) => text,
            Self::List(_) => &[],
        }
    }

    /// The bytes of a text, decoded as UTF-8.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.octets())
    }

    /// A number, also at the end of a response code.
    #[must_use]
    pub fn number(&self) -> Option<u32> {
        self.text().trim_end_matches(']').parse().ok()
    }

    /// Like [`Self::number`], for a 64-bit number such as a MODSEQ.
    #[must_use]
    pub fn large_number(&self) -> Option<u64> {
        self.text().trim_end_matches(']').parse().ok()
    }

    /// Whether this item is the given word, ignoring case.
    #[must_use]
    pub fn is(&self, word: &str) -> bool {
        self.octets().eq_ignore_ascii_case(word.as_bytes())
    }

    /// Whether this item is a list that contains the given word.
    #[must_use]
    pub fn has(&self, word: &str) -> bool {
        self.items().iter().any(|item| item.is(word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_not_taken_for_names() {
        let response = ResponseItem::parse(b"* 1 fetch (X {3}\r\nUID FLAGS (UID 5) Y \"\\\") UID 6\" uid 7");
        assert_eq!(response.fetched("UID").number(), Some(7));
        assert_eq!(response.fetched("Y").text(), "\") UID 6");
    }

    #[test]
    fn nesting_is_bounded() {
        let response = ResponseItem::parse(&vec![b'('; 1 << 20]);
        let levels = std::iter::successors(Some(&response), |list| list.items().first());
        assert_eq!(levels.count(), MAX_DEPTH + 1);
    }
}
