//! The elements of the grammar that commands share. RFC 9051 §9
//!
//! Spaces are read as clients write them: several count as one, they may stand inside of parentheses, and they may be missing
//! where a parenthesis or a quote separates two arguments.

use std::borrow::Cow;

use crate::{
    failure::{ImapError, Result, bad},
    numbers::{PartialRange, SequenceSet},
};

/// The longest tag of a command, in bytes.
const MAX_TAG_BYTES: usize = 128;

/// Parses an IMAP command line, with its literals inline and without its final CRLF. No method recurses, so input cannot overflow
/// the stack.
#[derive(Clone, Debug)]
pub struct Parser<'a> {
    line: &'a [u8],
    rest: &'a [u8],
}

fn is_atom(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"(){%*\"\\]".contains(&byte)
}

fn skip_spaces(text: &[u8]) -> &[u8] {
    let spaces = text.iter().take_while(|byte| **byte == b' ').count();
    text.split_at(spaces).1
}

fn expected_error(what: &str) -> ImapError {
    bad(format!("expected {what}"))
}

impl<'a> Parser<'a> {
    /// A parser at the beginning of a line.
    pub const fn new(line: &'a [u8]) -> Self {
        Self { line, rest: line }
    }

    /// The input that has not been read yet.
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether this text comes next, ignoring ASCII case. Nothing is consumed.
    pub fn is_at(&self, text: &str) -> bool {
        self.rest_after(text).is_some()
    }

    /// The input after `text`, if `text` comes next. A space in `text` matches any gap between two arguments.
    fn rest_after(&self, text: &str) -> Option<&'a [u8]> {
        let mut rest = self.rest;
        for wanted in text.bytes() {
            rest = match wanted {
                b' ' => self.skip_argument_separator(rest)?,
                b'(' => skip_spaces(rest.strip_prefix(b"(")?),
                b')' | b']' => skip_spaces(rest).strip_prefix(&[wanted])?,
                _ => {
                    rest.split_first()
                        .filter(|(next, _)| next.eq_ignore_ascii_case(&wanted))?
                        .1
                }
            };
        }
        Some(rest)
    }

    /// Skips the separator between two arguments at the start of `rest`, and returns the input from the next argument on. Returns
    /// `None` if there is no separator or no further argument.
    fn skip_argument_separator(&self, rest: &'a [u8]) -> Option<&'a [u8]> {
        let read = self.line.get(..self.line.len() - rest.len())?;
        let is_gap = matches!(rest, [b' ' | b'(', ..]) || matches!(read, [.., b')' | b'"']);
        let argument = skip_spaces(rest);
        (is_gap && !matches!(argument, [] | [b')', ..])).then_some(argument)
    }

    /// Whether a digit comes next.
    pub fn is_at_digit(&self) -> bool {
        self.rest.first().is_some_and(u8::is_ascii_digit)
    }

    /// Consumes this text if it comes next, and returns whether it did.
    pub fn accept(&mut self, text: &str) -> bool {
        let Some(rest) = self.rest_after(text) else {
            return false;
        };
        self.rest = rest;
        true
    }

    /// Consumes this text, or fails with BAD if something else comes next.
    pub fn require(&mut self, text: &str) -> Result<&mut Self> {
        if self.accept(text) {
            Ok(self)
        } else {
            Err(expected_error(&format!("{text:?}")))
        }
    }

    /// Reads the space before an argument.
    pub fn space(&mut self) -> Result<&mut Self> {
        match skip_spaces(self.rest) {
            [] => Err(bad("an argument is missing")),
            _ => self.require(" "),
        }
    }

    /// Checks that nothing follows but spaces, which some clients send.
    pub fn end(&self) -> Result<()> {
        if self.rest.iter().all(|byte| *byte == b' ') {
            Ok(())
        } else {
            Err(expected_error("the end of the command"))
        }
    }

    /// Reads one or more bytes that satisfy `is_part`. `what` names the expected element in the error.
    fn take_matching_bytes(&mut self, what: &str, is_part: impl Fn(u8) -> bool) -> Result<&'a str> {
        let length = self.rest.iter().take_while(|byte| is_part(**byte)).count();
        let text = self
            .rest
            .split_off(..length)
            .and_then(|text| str::from_utf8(text).ok());
        text.filter(|text| !text.is_empty())
            .ok_or_else(|| expected_error(what))
    }

    /// Reads the tag at the start of a command.
    pub fn tag(&mut self) -> Result<&'a str> {
        let tag =
            self.take_matching_bytes("a tag", |byte| byte != b'+' && (is_atom(byte) || byte == b']'))?;
        let is_valid = tag.len() <= MAX_TAG_BYTES && matches!(self.rest, [] | [b' ', ..]);
        if !is_valid {
            return Err(expected_error("a tag"));
        }
        Ok(tag)
    }

    /// Reads an atom: an unquoted word without special characters.
    pub fn atom(&mut self) -> Result<&'a str> {
        self.take_matching_bytes("an atom", is_atom)
    }

    /// Reads the name of a command, an option or an item, and converts it to upper case. The name ends before `[`.
    pub fn word(&mut self) -> Result<String> {
        Ok(self
            .take_matching_bytes("a keyword", |byte| is_atom(byte) && byte != b'[')?
            .to_ascii_uppercase())
    }

    /// Reads a number of at most 63 bits. The number may be in quotes, because some clients send it so.
    pub fn number<N: TryFrom<i64>>(&mut self) -> Result<N> {
        let is_quoted = self.accept("\"");
        let digits = self.take_matching_bytes("a number", |byte| byte.is_ascii_digit())?;
        if is_quoted {
            self.require("\"")?;
        }

        let number = digits.parse::<i64>().ok();
        number
            .and_then(|number| number.try_into().ok())
            .ok_or(bad("the number is too large"))
    }

    /// Reads a 32-bit number that must not be 0.
    pub fn positive(&mut self) -> Result<u32> {
        let number: u32 = self.number()?;
        if number == 0 {
            return Err(bad("the number must not be 0"));
        }
        Ok(number)
    }

    /// Reads a quoted string or a literal, which must not contain NUL.
    pub fn string(&mut self) -> Result<Cow<'a, [u8]>> {
        let string = if self.is_at("{") {
            Cow::Borrowed(self.literal()?)
        } else {
            Cow::Owned(self.quoted()?)
        };
        if string.contains(&0) {
            Err(bad("a string must not contain NUL"))
        } else {
            Ok(string)
        }
    }

    fn quoted(&mut self) -> Result<Vec<u8>> {
        self.require("\"")?;
        let mut string = Vec::new();
        loop {
            match self.rest.split_off_first() {
                Some(b'"') => return Ok(string),
                // A backslash may escape any character, not only a quote or a backslash, as in Dovecot.
                Some(b'\\') if !matches!(self.rest, [] | [b'\r' | b'\n', ..]) => {
                    string.extend(self.rest.split_off_first())
                }
                None | Some(b'\\' | b'\r' | b'\n') => return Err(bad("malformed quoted string")),
                Some(byte) => string.push(*byte),
            }
        }
    }

    /// Reads `{n}` or `{n+}`. Returns the size of the literal, and whether the client waits for a continuation request before
    /// sending it.
    pub fn literal_size(&mut self) -> Result<(u64, bool)> {
        let size = self.require("{")?.number()?;
        let is_synchronizing = !self.accept("+");
        self.require("}")?;
        Ok((size, is_synchronizing))
    }

    /// Reads a literal with its content, which may contain any bytes.
    pub fn literal(&mut self) -> Result<&'a [u8]> {
        let size = usize::try_from(self.literal_size()?.0).unwrap_or(usize::MAX);
        self.require("\r\n")?;
        self.rest
            .split_off(..size)
            .ok_or(bad("the literal is incomplete"))
    }

    /// Reads a string, or `NIL` as `None`.
    pub fn nstring(&mut self) -> Result<Option<Cow<'a, [u8]>>> {
        if self.accept("NIL") {
            return Ok(None);
        }
        self.string().map(Some)
    }

    /// Reads an atom or a string. An unquoted value may also contain wildcards, backslashes and UTF-8, because clients leave out
    /// the quotes around such names and passwords.
    pub fn astring(&mut self) -> Result<Cow<'a, [u8]>> {
        if self.is_at("\"") || self.is_at("{") {
            return self.string();
        }

        let is_part = |byte: u8| is_atom(byte) || b"]%*\\".contains(&byte) || !byte.is_ascii();
        Ok(self.take_matching_bytes("a string", is_part)?.as_bytes().into())
    }

    /// Reads an atom or a string, which must be valid UTF-8.
    pub fn text(&mut self) -> Result<String> {
        String::from_utf8(self.astring()?.into_owned()).map_err(|_| expected_error("UTF-8"))
    }

    /// Reads a pattern of LIST. Invalid UTF-8 is no error: such a pattern just matches nothing.
    pub(crate) fn pattern(&mut self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.astring()?).into_owned())
    }

    /// Reads one or more items with a separator between them.
    pub fn separated<T>(
        &mut self,
        separator: &str,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.accept(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Reads a parenthesised list of items, which may be empty.
    pub fn list<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.accept("()") {
            return Ok(Vec::new());
        }
        let items = self.require("(")?.separated(" ", item)?;
        self.require(")")?;
        Ok(items)
    }

    /// Reads a single item, or a parenthesised list of at least one item.
    pub(crate) fn one_or_list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.is_at("(") && !self.is_at("()") {
            self.list(item)
        } else {
            Ok(vec![item(self)?])
        }
    }

    /// Reads a space and a parenthesised list of options, if they come next. The callback `option` gets the name of each option,
    /// and reads its value. RFC 4466
    pub(crate) fn options(&mut self, mut option: impl FnMut(&str, &mut Self) -> Result<()>) -> Result<()> {
        if self.is_at(" (") {
            self.space()?.list(|parser| option(&parser.word()?, parser))?;
        }
        Ok(())
    }

    pub(crate) fn sequence_set(&mut self) -> Result<SequenceSet> {
        if self.accept("$") {
            return Ok(SequenceSet::Saved);
        }
        let mut ranges = Vec::new();
        loop {
            let first = self.sequence_number()?;
            let last = if self.accept(":") {
                self.sequence_number()?
            } else {
                first
            };
            ranges.push([first, last]);

            // Accept a trailing comma, which some scripts send.
            if !self.accept(",") || !(self.is_at_digit() || self.is_at("*")) {
                return Ok(SequenceSet::Ranges(ranges));
            }
        }
    }

    /// Reads a sequence number or UID, or `*` as `None`.
    fn sequence_number(&mut self) -> Result<Option<u32>> {
        if self.accept("*") {
            return Ok(None);
        }
        self.positive().map(Some)
    }

    pub(crate) fn partial_range(&mut self) -> Result<PartialRange> {
        let is_from_end = self.accept("-");
        let first = self.positive()?;
        let last = self.require(if is_from_end { ":-" } else { ":" })?.positive()?;
        Ok(PartialRange {
            first,
            last,
            is_from_end,
        })
    }
}
