//! The addresses in From and Sender, for DMARC and for the check of what users send. RFC 5322 §3.4, RFC 6854
//!
//! A field that follows the grammar has one reading. One that does not is read if it has a single author. What two readers could
//! take for addresses in different domains is refused.
//!
//! The parser of [`crate::structure`] shows whatever is there. Whenever [`read`] finds authors, that parser shows exactly those.

mod irregular;
mod shown;

pub(crate) use self::shown::shows_exactly;
use crate::{address::EmailAddress, structure::MAX_FIELD};

/// The most addresses in one field.
const MAX_AUTHORS: usize = 100;

/// The longest From or Sender field, in bytes. Readers that cut a longer one could see another author.
const MAX_VALUE: usize = MAX_FIELD / 2;

/// The addresses in the value of a field, members of groups included; `None` if it has none or is not unambiguous.
pub fn read(value: &[u8]) -> Option<Vec<EmailAddress>> {
    let value = unfolded(value);
    if let Some(authors) = read_regular(&value) {
        return Some(authors);
    }

    let author = read_irregular(&value)?;
    if author.others.is_empty() {
        return Some(vec![author.address]);
    }
    shown::among(&value, &[vec![author.address], author.others].concat())
}

/// Repairs an unfolded value with a single author. Returns the author, and the value in the grammar of RFC 5322. `None` if the value
/// needs no repair, or cannot be repaired.
pub(crate) fn repaired(value: &[u8]) -> Option<(EmailAddress, Vec<u8>)> {
    if read_grammar(value).is_some() {
        return None;
    }

    let author = read_irregular(value).filter(|author| author.others.is_empty())?;
    let regular = irregular::compose(&author.name, &author.address);
    Some((author.address, regular))
}

fn read_irregular(value: &[u8]) -> Option<irregular::IrregularAuthor> {
    if value.len() > MAX_VALUE || read_grammar(value).is_some() {
        return None;
    }

    let author = irregular::read(value)?;
    let is_clear = !shown::has_other_domain(value, author.address.domain())
        && read_regular(&irregular::compose(b"", &author.address)).is_some();
    is_clear.then_some(author)
}

/// The value of a submitted field as it is sent: in the grammar of RFC 5322, so that all readers find the same addresses. `None`
/// if it is ambiguous.
///
/// A value without an address, such as `root (Cron Daemon)` or `Printer <>`, becomes the name of `sender`.
pub(super) fn regular_value(value: &[u8], sender: Option<&EmailAddress>) -> Option<Vec<u8>> {
    let text = unfolded(value);
    if read_regular(&text).is_some() {
        return Some(value.to_vec());
    }

    let mut regular = if text.contains(&b'@') || irregular::has_encoded_at(&text) {
        let author = read_irregular(&text).filter(|author| author.others.is_empty())?;
        irregular::compose(&author.name, &author.address)
    } else {
        let mut pieces = text.split(|byte| matches!(byte, b'<' | b'>'));
        let name = pieces.find(|piece| !piece.trim_ascii().is_empty());
        irregular::compose(name.unwrap_or_default(), sender?)
    };
    regular.extend_from_slice(b"\r\n");
    Some(regular)
}

/// Unfolds a value by removing its line ends, each of which is followed by white space. RFC 5322 §2.2.3
pub(super) fn unfolded(value: &[u8]) -> Vec<u8> {
    let lines = value.split_inclusive(|byte| *byte == b'\n');
    lines
        .flat_map(|line| line.strip_suffix(b"\r\n").unwrap_or(line))
        .copied()
        .collect()
}

/// Reads an unfolded value that follows the grammar, and for which IMAP and JMAP show the same addresses.
pub(super) fn read_regular(value: &[u8]) -> Option<Vec<EmailAddress>> {
    // Refuse a backslash before a control character: mail readers that drop such bytes would take the next one as escaped.
    let escapes_control = value
        .windows(2)
        .any(|pair| matches!(pair, [b'\\', 0 | b'\r' | b'\n']));
    if value.len() > MAX_VALUE || escapes_control {
        return None;
    }

    let authors = read_grammar(value)?;
    // Some clients decode an encoded word in an address too.
    let hides_address = authors
        .iter()
        .any(|author| irregular::has_encoded_at(author.local().as_str().as_bytes()));
    (!hides_address && shows_exactly(value, &authors)).then_some(authors)
}

fn read_grammar(value: &[u8]) -> Option<Vec<EmailAddress>> {
    // Invalid UTF-8 is replaced, not refused: a display name in another character set does no harm.
    let text = String::from_utf8_lossy(value);
    let mut reader = AuthorReader {
        rest: &text,
        in_group: false,
        authors: Vec::new(),
    };
    reader.list()?;
    let is_valid = (1..=MAX_AUTHORS).contains(&reader.authors.len());
    is_valid.then_some(reader.authors)
}

/// A strict parser for the addresses in From or Sender. Every method returns `None` for malformed text.
struct AuthorReader<'a> {
    rest: &'a str,
    in_group: bool,
    authors: Vec<EmailAddress>,
}

impl<'a> AuthorReader<'a> {
    fn list(&mut self) -> Option<()> {
        loop {
            self.skip_blank()?;
            match self.peek() {
                None => return (!self.in_group).then_some(()),
                // An empty element. RFC 5322 §4.4
                Some(b',') => drop(self.take(1)),
                Some(b';') => self.end_group()?,
                Some(_) => self.element()?,
            }
        }
    }

    /// Parses an address with its separator, or the name of a group.
    fn element(&mut self) -> Option<()> {
        let (mut words, mut last) = (0_usize, "");
        loop {
            self.skip_blank()?;
            match self.peek()? {
                b'<' => {
                    self.take(1);
                    self.skip_blank()?;
                    let local = self.word()?;
                    self.skip_blank()?;
                    self.address(local)?;
                    return if self.take(1) == ">" {
                        self.separator()
                    } else {
                        None
                    };
                }
                b'@' if words == 1 => {
                    self.address(last)?;
                    return self.separator();
                }
                b':' if words > 0 && !self.in_group => {
                    self.take(1);
                    self.in_group = true;
                    return Some(());
                }
                _ => last = self.word()?,
            }
            words += 1;
        }
    }

    /// Parses the `@domain` that follows the local part `local`, and adds the complete address to the list of authors.
    fn address(&mut self, local: &str) -> Option<()> {
        if self.take(1) != "@" {
            return None;
        }
        self.skip_blank()?;
        let domain = if self.peek() == Some(b'[') {
            self.take(self.rest.find(']')? + 1)
        } else {
            self.word()?
        };
        self.authors
            .push(EmailAddress::parse_utf8(&format!("{local}@{domain}")).ok()?);
        self.skip_blank()
    }

    fn separator(&mut self) -> Option<()> {
        self.skip_blank()?;
        match self.peek() {
            None => Some(()),
            Some(b',') => {
                self.take(1);
                Some(())
            }
            Some(b';') => self.end_group(),
            Some(_) => None,
        }
    }

    fn end_group(&mut self) -> Option<()> {
        let was_in_group = std::mem::take(&mut self.in_group);
        self.take(1);
        self.skip_blank()?;
        (was_in_group && matches!(self.peek(), None | Some(b','))).then_some(())
    }

    fn peek(&self) -> Option<u8> {
        self.rest.bytes().next()
    }

    fn take(&mut self, octets: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at_checked(octets).unwrap_or((self.rest, ""));
        self.rest = rest;
        taken
    }

    /// Skips white space and comments: CFWS of RFC 5322 §3.2.2.
    fn skip_blank(&mut self) -> Option<()> {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t']);
            if self.peek() != Some(b'(') {
                return Some(());
            }
            let mut depth = 0_usize;
            let length = self.unescaped(|octet| {
                match octet {
                    b'(' => depth += 1,
                    b')' => depth -= 1,
                    _ => {}
                }
                depth == 0
            })?;
            self.take(length);
        }
    }

    /// A quoted string with its quotes, or atoms with dots between them.
    fn word(&mut self) -> Option<&'a str> {
        let length = if self.peek() == Some(b'"') {
            let mut quotes = 0;
            self.unescaped(|octet| {
                quotes += usize::from(octet == b'"');
                quotes == 2
            })?
        } else {
            let end = self.rest.bytes().position(|octet| !is_of_word(octet));
            end.unwrap_or(self.rest.len())
        };
        (length > 0).then(|| self.take(length))
    }

    /// The length of the text up to the first octet that is not escaped and for which `is_end` holds, that octet included.
    fn unescaped(&self, mut is_end: impl FnMut(u8) -> bool) -> Option<usize> {
        let mut octets = self.rest.bytes().enumerate();
        while let Some((position, octet)) = octets.next() {
            if octet == b'\\' {
                octets.next();
            } else if is_end(octet) {
                return Some(position + 1);
            }
        }
        None
    }
}

/// Whether a byte may be part of an atom, of a display name, or of UTF-8 (RFC 6532 §3.2). [`EmailAddress`] checks what an address may
/// have.
fn is_of_word(octet: u8) -> bool {
    octet >= 0x80 || (octet.is_ascii_graphic() && !b"()<>@,;:\\\"".contains(&octet))
}

#[cfg(test)]
mod tests;
