//! A lenient parser for address lists in headers (RFC 5322 §3.4), as IMAP reports them: with groups, and nothing decoded or
//! refused.

use super::budget::ParseBudget;
use super::envelope::ImapAddress;
use super::tokens::{Cursor, is_blank};
use super::{MAX_ADDRESSES, MAX_FIELD};

/// The longest encoded word, in bytes, that is recognised in a name. RFC 2047 §2 allows 75.
const MAX_ENCODED_WORD: usize = 256;

/// The addresses in the unfolded value of a field such as To. For any field, see [`field_addresses`](super::field_addresses).
pub fn address_list(value: &[u8]) -> Vec<ImapAddress> {
    let mut list = Vec::new();
    append(
        value.get(..MAX_FIELD).unwrap_or(value),
        &mut list,
        &mut ParseBudget::new(),
    );
    list
}

/// Parses the list in `value` and appends it to `list`.
pub(super) fn append(value: &[u8], list: &mut Vec<ImapAddress>, budget: &mut ParseBudget) {
    let mut reader = ListReader {
        list,
        budget,
        in_group: false,
    };
    let mut cursor = Cursor::new(value);
    let mut words = NameWords::default();
    while let Some(octet) = cursor.peek() {
        match octet {
            _ if is_blank(octet) => {
                cursor.next();
                words.gap = true;
            }
            b'(' => words.set_comment(cursor.skip_comment()),
            b'"' => words.quoted(&mut cursor),
            b'<' => {
                reader.angle(&mut cursor, words.take());
                cursor.skip_to(is_separator);
            }
            b'@' => {
                reader.bare(&mut cursor, words.take());
                cursor.skip_to(is_separator);
            }
            b':' => {
                cursor.next();
                reader.begin_group(&words.take());
            }
            b',' | b';' => {
                cursor.next();
                reader.incomplete(&words.take());
                if octet == b';' {
                    reader.end_group();
                }
            }
            _ => words.atom(&mut cursor),
        }
    }
    reader.incomplete(&words.take());
    reader.end_group();
}

struct ListReader<'r> {
    list: &'r mut Vec<ImapAddress>,
    budget: &'r mut ParseBudget,
    in_group: bool,
}

impl ListReader<'_> {
    /// Parses `name <local@domain>`, from the bracket on. A source route is dropped.
    fn angle(&mut self, cursor: &mut Cursor<'_>, name: NameWords) {
        cursor.next();
        cursor.skip_blank();
        if cursor.peek() == Some(b'@') {
            cursor.skip_to(|octet| matches!(octet, b':' | b'>'));
            cursor.take(b':');
        }
        let mut local = Vec::new();
        while let Some(octet) = cursor.peek() {
            match octet {
                b'@' | b'>' => break,
                b'"' => cursor.quoted(&mut local),
                b'(' => drop(cursor.skip_comment()),
                _ if is_blank(octet) => drop(cursor.next()),
                _ => local.extend(cursor.next()),
            }
        }
        let mut host = Vec::new();
        if cursor.take(b'@') {
            while let Some(octet) = cursor.peek() {
                match octet {
                    b'>' => break,
                    b'(' => drop(cursor.skip_comment()),
                    _ if is_blank(octet) => drop(cursor.next()),
                    _ => host.extend(cursor.next()),
                }
            }
        }
        cursor.take(b'>');
        self.push(name.name(), &local, &host);
    }

    /// Parses `local@domain`, from the `@` on. If an angle bracket follows, everything before it is a display name that should have
    /// been quoted.
    fn bare(&mut self, cursor: &mut Cursor<'_>, mut words: NameWords) {
        cursor.next();
        let mut host = Vec::new();
        let mut gap = false;
        while let Some(octet) = cursor.peek() {
            match octet {
                b',' | b';' | b'<' | b'>' | b'"' => break,
                b'(' => words.set_comment(cursor.skip_comment()),
                _ if is_blank(octet) => {
                    cursor.next();
                    gap = !host.is_empty();
                }
                // White space may surround the dots of a domain. RFC 5322 §4.4
                _ if gap && octet != b'.' && !host.ends_with(b".") => break,
                _ => {
                    host.extend(cursor.next());
                    gap = false;
                }
            }
        }
        if cursor.peek() == Some(b'<') {
            words.text.push(b'@');
            words.text.extend_from_slice(&host);
            return self.angle(cursor, words);
        }
        cursor.skip_to(|octet| is_separator(octet) || octet == b'(');
        if cursor.peek() == Some(b'(') {
            words.set_comment(cursor.skip_comment());
        }
        let (name, local) = words.split_local();
        self.push(name, local, &host);
    }

    /// Handles words without an address: a single word is taken for a local part, several words for a name.
    fn incomplete(&mut self, words: &NameWords) {
        match words.text.as_slice() {
            [] => {}
            text if text.contains(&b' ') => self.push(text, b"", b""),
            text => self.push(&words.comment, text, b""),
        }
    }

    fn begin_group(&mut self, name: &NameWords) {
        // Groups do not nest (RFC 5322 §3.4): a colon in a group is ignored.
        if self.in_group || !self.has_room() {
            return;
        }
        if let Some(name) = self.budget.keep(&name.text) {
            self.list.push(ImapAddress::GroupStart(name));
            self.in_group = true;
        }
    }

    /// Appends the end marker of an open address group. This ignores the limit on the number of addresses, so that every group has an
    /// end.
    fn end_group(&mut self) {
        if self.in_group {
            self.list.push(ImapAddress::GroupEnd);
            self.in_group = false;
        }
    }

    fn push(&mut self, name: &[u8], mailbox: &[u8], host: &[u8]) {
        if !self.has_room() {
            return;
        }
        let name = if name.is_empty() {
            None
        } else {
            self.budget.keep(name)
        };
        let (Some(mailbox), Some(host)) = (self.budget.keep(mailbox), self.budget.keep(host)) else {
            return;
        };
        self.list.push(ImapAddress::Mailbox { name, mailbox, host });
    }

    fn has_room(&mut self) -> bool {
        let has_room = self.list.len() < MAX_ADDRESSES;
        if !has_room {
            self.budget.is_exceeded = true;
        }
        has_room
    }
}

/// The words at the beginning of an element: a display name, a local part or the name of a group.
#[derive(Default)]
struct NameWords {
    /// The words with one space between them.
    text: Vec<u8>,
    /// Where the local part begins if an `@` follows: the last word, or the last words with dots between them.
    local_from: usize,
    /// Whether the local part has a quoted string, in which spaces are content.
    local_is_quoted: bool,
    /// Whether white space came since the last word.
    gap: bool,
    /// The text of the last comment in parentheses, which serves as the display name if there is no other.
    comment: Vec<u8>,
}

impl NameWords {
    fn take(&mut self) -> Self {
        std::mem::take(self)
    }

    fn atom(&mut self, cursor: &mut Cursor<'_>) {
        let atom = match encoded_word_length(cursor.rest()) {
            Some(length) => cursor.take_octets(length),
            None => cursor.take_while(|octet| is_of_word(octet) && !matches!(octet, b':' | b',' | b';')),
        };
        self.begin_word(atom.first() == Some(&b'.'));
        self.text.extend_from_slice(atom);
    }

    fn quoted(&mut self, cursor: &mut Cursor<'_>) {
        self.begin_word(false);
        self.local_is_quoted = true;
        cursor.quoted(&mut self.text);
    }

    fn set_comment(&mut self, comment: &[u8]) {
        self.gap = true;
        self.comment.clear();
        let mut comment = comment.iter();
        while let Some(octet) = comment.next() {
            // quoted-pair of RFC 5322 §3.2.1
            self.comment.extend(if *octet == b'\\' {
                comment.next()
            } else {
                Some(octet)
            });
        }
    }

    fn begin_word(&mut self, with_dot: bool) {
        if !std::mem::take(&mut self.gap) || self.text.is_empty() {
            return;
        }
        let goes_on = with_dot || self.text.ends_with(b".");
        self.text.push(b' ');
        if !goes_on {
            self.local_from = self.text.len();
            self.local_is_quoted = false;
        }
    }

    /// The display name: the words, or else the comment.
    fn name(&self) -> &[u8] {
        if self.text.is_empty() {
            &self.comment
        } else {
            &self.text
        }
    }

    /// Splits the collected words into the display name and the local part of the address.
    fn split_local(&mut self) -> (&[u8], &[u8]) {
        if !self.local_is_quoted {
            let mut position = 0;
            let from = self.local_from;
            self.text.retain(|octet| {
                position += 1;
                position <= from || *octet != b' '
            });
        }
        let (name, local) = self.text.split_at(self.local_from.min(self.text.len()));
        (if name.is_empty() { &self.comment } else { name }, local)
    }
}

/// Whether an octet ends no word and cannot begin or hide an address.
fn is_of_word(octet: u8) -> bool {
    !is_blank(octet) && !matches!(octet, b'(' | b'"' | b'<' | b'@')
}

/// The length of the encoded word at the beginning. Many programs leave commas in it, as in `=?utf-8?q?Doe,_J=C3=B6?=`.
fn encoded_word_length(text: &[u8]) -> Option<usize> {
    if !text.starts_with(b"=?") {
        return None;
    }
    let word = text
        .iter()
        .take(MAX_ENCODED_WORD)
        .take_while(|octet| is_of_word(**octet));
    let (last_mark, _) = word.enumerate().filter(|(_, octet)| **octet == b'?').nth(3)?;
    (text.get(last_mark + 1) == Some(&b'=')).then_some(last_mark + 2)
}

fn is_separator(octet: u8) -> bool {
    matches!(octet, b',' | b';')
}
