//! The objects of a file, and the data of its streams. §7.4, §7.5
//!
//! Objects are found by reading the file from its beginning, and a later one replaces an earlier one with its number. The
//! cross-reference table is not used: it is what is most often wrong or cut off.

use std::{borrow::Cow, collections::BTreeMap, iter::successors};

use memchr::memmem;

use super::syntax::{NULL, Parser, Token, Value, decode_hex, is_space};
use crate::{
    budget::Budget,
    inflate::{MAX_INFLATED, inflate},
};

/// The most object values and font entries that are kept in memory. They take less than 100 bytes each, besides their strings.
const MAX_VALUES: usize = 1_000_000;
/// The work that is charged for looking at an object or a stream, however small it is.
pub(super) const OBJECT_WORK: usize = 64;
const MAX_FILTERS: usize = 4;
/// The most levels of the page tree that are searched for inherited resources.
const MAX_ANCESTORS: usize = 16;

pub(super) struct File<'f> {
    bytes: &'f [u8],
    objects: BTreeMap<u32, Value>,
    pub(super) work: &'f Budget,
    pub(super) values: Budget,
}

impl<'f> File<'f> {
    pub(super) fn scan(bytes: &'f [u8], work: &'f Budget) -> Self {
        let mut file = Self {
            bytes,
            objects: BTreeMap::new(),
            work,
            values: Budget::new(MAX_VALUES),
        };

        let keyword = memmem::Finder::new(b"obj");
        let mut parser = Parser::new(bytes);
        while let Some(at) = keyword.find(parser.rest) {
            let before = parser.rest.split_off(..at).unwrap_or_default();
            parser.rest = parser.rest.strip_prefix(b"obj").unwrap_or_default();
            let Some(number) = object_number(before) else {
                continue;
            };
            if !work.spend(OBJECT_WORK) {
                break;
            }
            let Some(Token::Value(value)) = parser.next() else {
                continue;
            };

            let value = file.with_stream(value, &mut parser);
            if value.entry("Type").name() == b"ObjStm" {
                file.add_packed(&value);
            } else {
                file.add(number, value, parser.values);
            }
        }
        file
    }

    fn add(&mut self, number: u32, value: Value, values: usize) {
        // Skip the structure elements of a tagged PDF: they are most of its objects, and have no text of the pages.
        let is_tag = !value.entry("S").is_null() && !value.entry("P").is_null();
        if !is_tag && self.values.spend(values) {
            self.objects.insert(number, value);
        }
    }

    /// If the keyword `stream` follows the dictionary `value`, returns the PDF stream that it begins; otherwise returns `value`. The
    /// declared length is trusted only if `endstream` follows at that position.
    fn with_stream(&self, value: Value, parser: &mut Parser<'_>) -> Value {
        parser.skip_space();
        let Some(data) = parser.rest.strip_prefix(b"stream") else {
            return value;
        };
        let data = data.strip_prefix(b"\r").unwrap_or(data);
        let data = data.strip_prefix(b"\n").unwrap_or(data);

        let is_end = |length: &usize| {
            let after = data.get(*length..).and_then(|rest| rest.get(..12));
            after.is_some_and(|after| after.trim_ascii_start().starts_with(b"endstream"))
        };
        let declared = value.entry("Length").whole().map(|length| length as usize);
        let length = declared
            .filter(is_end)
            .or_else(|| memmem::find(data, b"endstream"));
        let length = length.unwrap_or(data.len());

        parser.rest = data.get(length..).unwrap_or_default();
        let start = self.bytes.len() - data.len();
        Value::Stream(Box::new(value), start..start + length)
    }

    /// Adds the objects of an object stream. §7.5.7
    fn add_packed(&mut self, stream: &Value) {
        let data = self.data(stream);
        let first = self.get(stream, "First").whole().unwrap_or(0) as usize;
        let Some((index, objects)) = data.split_at_checked(first) else {
            return;
        };

        let mut numbers = Parser::new(index).map_while(|token| match token {
            Token::Value(value) => value.whole(),
            Token::Keyword(_) => None,
        });
        while let Some(number) = numbers.next()
            && let Some(rest) = numbers.next().and_then(|offset| objects.get(offset as usize..))
        {
            let mut parser = Parser::new(rest);
            let token = parser.next();
            // Charge for each object that is parsed: all offsets may point to one large object.
            if !self.work.spend(OBJECT_WORK + rest.len() - parser.rest.len()) {
                return;
            }
            if let Some(Token::Value(value)) = token {
                self.add(number, value, parser.values);
            }
        }
    }

    /// The page objects in the order of their object numbers, which is usually the reading order.
    pub(super) fn pages(&self) -> impl Iterator<Item = &Value> {
        let objects = self.objects.values();
        objects.filter(|object| self.get(object, "Type").name() == b"Page")
    }

    /// The object that a reference names, or else the value itself.
    pub(super) fn resolve<'v>(&'v self, value: &'v Value) -> &'v Value {
        match value {
            Value::Reference(number) => self.objects.get(number).unwrap_or(&NULL),
            direct => direct,
        }
    }

    pub(super) fn get<'v>(&'v self, dictionary: &'v Value, key: impl AsRef<[u8]>) -> &'v Value {
        self.resolve(dictionary.entry(key))
    }

    /// The resources of a page, which it may inherit. §7.7.3.4
    pub(super) fn resources<'v>(&'v self, page: &'v Value) -> &'v Value {
        let ancestors = successors(Some(page), |node| Some(self.get(node, "Parent")));
        let mut resources = ancestors
            .take(MAX_ANCESTORS)
            .map(|node| self.get(node, "Resources"));
        resources.find(|found| !found.is_null()).unwrap_or(&NULL)
    }

    /// The decoded data of a stream; empty if a filter is unknown or the budget is used up. The budget is charged for reading the
    /// data once.
    pub(super) fn data(&self, stream: &Value) -> Cow<'f, [u8]> {
        let Value::Stream(_, range) = stream else {
            return Cow::default();
        };
        let mut data = Cow::Borrowed(self.bytes.get(range.clone()).unwrap_or_default());

        for filter in self.get(stream, "Filter").items().iter().take(MAX_FILTERS) {
            data = Cow::Owned(match (self.resolve(filter).name(), &*data) {
                // Inflate the data after the zlib header. An encrypted stream has no such header.
                (b"FlateDecode", [method, _, deflated @ ..]) if method & 0x8f == 8 => {
                    inflate(deflated, self.work)
                }
                (b"ASCII85Decode", text) if self.work.spend(text.len()) => decode_ascii85(text),
                (b"ASCIIHexDecode", text) if self.work.spend(text.len()) => decode_hex(text),
                _ => Vec::new(),
            });
        }

        if self.work.spend(OBJECT_WORK + data.len()) {
            data
        } else {
            Cow::default()
        }
    }
}

/// Parses the object number from the bytes before the keyword `obj`: 12 in `12 0 obj`.
fn object_number(before: &[u8]) -> Option<u32> {
    let end = before.get(before.len().saturating_sub(32)..)?;
    let mut words = end.rsplit(|byte| is_space(*byte)).filter(|word| !word.is_empty());
    words
        .next()
        .filter(|generation| generation.iter().all(u8::is_ascii_digit))?;

    let digits = words.next()?.rsplit(|byte| !byte.is_ascii_digit()).next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Decodes the filter ASCII85Decode. §7.4.3
fn decode_ascii85(text: &[u8]) -> Vec<u8> {
    let value = |digits: [u8; 5]| {
        let add = |value: u32, digit: u8| value.wrapping_mul(85).wrapping_add(u32::from(digit - b'!'));
        digits.into_iter().fold(0, add).to_be_bytes()
    };
    let mut bytes = Vec::new();
    let mut group = [b'u'; 5];
    let mut filled = 0;

    for &byte in text.iter().take_while(|byte| **byte != b'~') {
        match (byte, group.get_mut(filled)) {
            _ if bytes.len() >= MAX_INFLATED => break,
            (b'z', _) => bytes.extend([0; 4]),
            (b'!'..=b'u', Some(digit)) => {
                *digit = byte;
                filled += 1;
            }
            _ => {}
        }
        if filled == group.len() {
            bytes.extend(value(group));
            group = [b'u'; 5];
            filled = 0;
        }
    }

    bytes.extend(value(group).into_iter().take(filled.saturating_sub(1)));
    bytes
}
