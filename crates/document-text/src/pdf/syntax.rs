//! The values of PDF, and the keywords between them. §7.2, §7.3

use std::ops::Range;

/// The deepest nesting of arrays and dictionaries.
const MAX_DEPTH: usize = 24;
/// The most values that are kept of one array or dictionary, nested ones included.
const MAX_NESTED_VALUES: usize = 100_000;
/// The most bytes that are kept of a name, so that comparing two takes constant time. Annex C
const MAX_NAME: usize = 127;

#[derive(Debug, Default)]
pub(super) enum Value {
    /// The null object. Booleans are parsed as null too, since no text depends on them.
    #[default]
    Null,
    Number(f32),
    /// An integer that is not negative, and is written without a point.
    Whole(u32),
    Name(Vec<u8>),
    String(Vec<u8>),
    Array(Vec<Value>),
    /// The entries of a dictionary, sorted by key.
    Dictionary(Vec<(Vec<u8>, Value)>),
    Reference(u32),
    /// A stream: its dictionary, and the position of its data in the file.
    Stream(Box<Value>, Range<usize>),
}

pub(super) static NULL: Value = Value::Null;

impl Value {
    /// The entry of a dictionary or stream, or null.
    pub(super) fn entry(&self, key: impl AsRef<[u8]>) -> &Self {
        let dictionary = match self {
            Self::Stream(dictionary, _) => dictionary,
            other => other,
        };
        let Self::Dictionary(entries) = dictionary else {
            return &NULL;
        };
        let position = entries.binary_search_by(|(name, _)| name.as_slice().cmp(key.as_ref()));
        position
            .ok()
            .and_then(|at| entries.get(at))
            .map_or(&NULL, |(_, value)| value)
    }

    /// The items of a PDF array. Null gives no items, and any other value counts as an array of one item.
    pub(super) fn items(&self) -> &[Self] {
        match self {
            Self::Null => &[],
            Self::Array(items) => items,
            other => std::slice::from_ref(other),
        }
    }

    /// The bytes of a name object; empty for other kinds of values.
    pub(super) fn name(&self) -> &[u8] {
        match self {
            Self::Name(name) => name,
            _ => &[],
        }
    }

    pub(super) const fn number(&self) -> Option<f32> {
        match *self {
            Self::Number(number) => Some(number),
            Self::Whole(number) => Some(number as f32),
            _ => None,
        }
    }

    pub(super) const fn whole(&self) -> Option<u32> {
        match *self {
            Self::Whole(number) => Some(number),
            _ => None,
        }
    }

    pub(super) const fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }
}

pub(super) enum Token<'b> {
    Value(Value),
    /// An operator, a word such as `endobj`, or a delimiter that begins no value.
    Keyword(&'b [u8]),
}

/// Reads tokens. It never goes back, except over one keyword.
pub(super) struct Parser<'b> {
    pub(super) rest: &'b [u8],
    /// How many values the last token contains, nested ones included.
    pub(super) values: usize,
}

pub(super) const fn is_space(byte: u8) -> bool {
    matches!(byte, 0 | b'\t' | b'\n' | 0x0c | b'\r' | b' ')
}

const fn is_regular(byte: u8) -> bool {
    !is_space(byte)
        && !matches!(
            byte,
            b'(' | b')' | b'<' | b'>' | b'[' | b']' | b'{' | b'}' | b'/' | b'%'
        )
}

impl<'b> Iterator for Parser<'b> {
    type Item = Token<'b>;

    fn next(&mut self) -> Option<Token<'b>> {
        self.values = 0;
        self.token(0)
    }
}

impl<'b> Parser<'b> {
    pub(super) const fn new(rest: &'b [u8]) -> Self {
        Self { rest, values: 0 }
    }

    pub(super) fn skip_space(&mut self) {
        self.take_while(is_space);
        while self.rest.starts_with(b"%") {
            self.take_while(|byte| byte != b'\r' && byte != b'\n');
            self.take_while(is_space);
        }
    }

    fn take_while(&mut self, is_taken: impl Fn(u8) -> bool) -> &'b [u8] {
        let length = self.rest.iter().take_while(|byte| is_taken(**byte)).count();
        self.rest.split_off(..length).unwrap_or_default()
    }

    fn take_if(&mut self, is_taken: impl Fn(u8) -> bool) -> Option<u8> {
        self.rest.first().filter(|byte| is_taken(**byte))?;
        self.rest.split_off_first().copied()
    }

    fn token(&mut self, depth: usize) -> Option<Token<'b>> {
        self.skip_space();
        self.values += 1;
        let word = self.take_while(is_regular);
        if !word.is_empty() {
            return Some(word_token(word));
        }

        let delimiter = self.rest.split_off(..1)?;
        let value = match delimiter {
            b"/" => Value::Name(unescape_name(self.take_while(is_regular))),
            b"(" => Value::String(self.literal_string()),
            b"[" if depth < MAX_DEPTH => Value::Array(self.values_until(b"]", depth + 1)),
            b"<" if self.take_if(|byte| byte == b'<').is_none() => {
                let digits = self.take_while(|byte| byte != b'>');
                self.rest.split_off_first();
                Value::String(decode_hex(digits))
            }
            b"<" if depth < MAX_DEPTH => dictionary(self.values_until(b">", depth + 1)),
            b">" => {
                self.take_if(|byte| byte == b'>');
                return Some(Token::Keyword(delimiter));
            }
            _ => return Some(Token::Keyword(delimiter)),
        };
        Some(Token::Value(value))
    }

    fn values_until(&mut self, end: &[u8], depth: usize) -> Vec<Value> {
        let mut values = Vec::new();
        while let Some(token) = self.token(depth) {
            match token {
                Token::Keyword(word) if word == end || word == b"endobj" => break,
                Token::Keyword(b"R") => {
                    if let [.., Value::Whole(number), Value::Whole(_)] = *values {
                        values.truncate(values.len() - 2);
                        values.push(Value::Reference(number));
                    }
                }
                Token::Value(value) if self.values < MAX_NESTED_VALUES => values.push(value),
                _ => {}
            }
        }
        values.shrink_to_fit();
        values
    }

    /// Reads a string in parentheses. §7.3.4.2
    fn literal_string(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut depth = 0_usize;
        while let Some(&byte) = self.rest.split_off_first() {
            match byte {
                b'\\' => {
                    bytes.extend(self.escaped());
                    continue;
                }
                b')' if depth == 0 => break,
                b')' => depth -= 1,
                b'(' => depth += 1,
                _ => {}
            }
            bytes.push(byte);
        }
        bytes
    }

    /// Decodes the escape after a backslash. An escaped line break stands for nothing.
    fn escaped(&mut self) -> Option<u8> {
        match *self.rest.split_off_first()? {
            b'n' => Some(b'\n'),
            b'r' => Some(b'\r'),
            b't' => Some(b'\t'),
            b'b' => Some(0x08),
            b'f' => Some(0x0c),
            b'\n' => None,
            b'\r' => {
                self.take_if(|byte| byte == b'\n');
                None
            }
            first @ b'0'..=b'7' => {
                let digits = (0..2).map_while(|_| self.take_if(|byte| matches!(byte, b'0'..=b'7')));
                Some(digits.fold(first - b'0', |value, digit| value << 3 | (digit - b'0')))
            }
            other => Some(other),
        }
    }
}

fn word_token(word: &[u8]) -> Token<'_> {
    match word {
        b"null" | b"true" | b"false" => Token::Value(Value::Null),
        [b'0'..=b'9' | b'+' | b'-' | b'.', ..] => Token::Value(number(word)),
        _ => Token::Keyword(word),
    }
}

/// Parses a number. Other characters than digits and a point are skipped, such as a second minus.
fn number(word: &[u8]) -> Value {
    let mut digits = 0.0_f64;
    let mut divisor = None;
    for &byte in word.iter().take(32) {
        if byte.is_ascii_digit() {
            digits = digits * 10.0 + f64::from(byte - b'0');
            divisor = divisor.map(|divisor| divisor * 10.0);
        } else if byte == b'.' {
            divisor.get_or_insert(1.0);
        }
    }

    let sign = if word.starts_with(b"-") { -1.0 } else { 1.0 };
    match divisor {
        None if sign > 0.0 => Value::Whole(digits as u32),
        _ => Value::Number((sign * digits / divisor.unwrap_or(1.0)) as f32),
    }
}

fn dictionary(values: Vec<Value>) -> Value {
    let mut entries = Vec::with_capacity(values.len() / 2);
    let mut values = values.into_iter();
    while let Some(key) = values.next() {
        if let Value::Name(key) = key {
            entries.push((key, values.next().unwrap_or_default()));
        }
    }

    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    Value::Dictionary(entries)
}

fn unescape_name(written: &[u8]) -> Vec<u8> {
    let written = written.get(..MAX_NAME).unwrap_or(written);
    let mut pieces = written.split(|byte| *byte == b'#');
    let mut name = pieces.next().unwrap_or_default().to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at(piece.len().min(2));
        name.extend(decode_hex(digits));
        name.extend(rest);
    }
    name
}

/// Decodes a hexadecimal string. Other characters than digits are skipped, and a missing last digit is 0. §7.3.4.3
pub(super) fn decode_hex(text: &[u8]) -> Vec<u8> {
    let mut digits = text.iter().filter_map(|byte| char::from(*byte).to_digit(16));
    std::iter::from_fn(|| Some((digits.next()? << 4 | digits.next().unwrap_or(0)) as u8)).collect()
}
