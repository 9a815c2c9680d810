//! The tokens of a script. Lines may end with a bare LF; in strings they always end with CRLF. RFC 5228 §8.1

use std::fmt;

use crate::{Checked, Error, values::with_crlf};

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// An identifier, in lower case like a tag.
    Identifier(String),
    Tag(String),
    Number(u64),
    Text(String),
    Symbol(char),
    End,
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Identifier(name) => write!(f, "\"{name}\""),
            Self::Tag(name) => write!(f, "the tag :{name}"),
            Self::Number(_) => f.write_str("a number"),
            Self::Text(_) => f.write_str("a string"),
            Self::Symbol(symbol) => write!(f, "{symbol:?}"),
            Self::End => f.write_str("the end of the script"),
        }
    }
}

pub(crate) struct Lexer<'s> {
    rest: &'s str,
    line: u32,
}

impl<'s> Lexer<'s> {
    pub(crate) fn new(source: &'s str) -> Self {
        Self {
            rest: source.trim_start_matches('\u{feff}'),
            line: 1,
        }
    }

    /// The next token, and the line in which it begins.
    pub(crate) fn next(&mut self) -> Result<(Token, u32), Error> {
        loop {
            self.take_while(|it| it.is_ascii_whitespace());
            if self.skip("#") {
                self.take_while(|it| it != '\n');
            } else if self.skip("/*") {
                let end = self.rest.find("*/");
                self.take(end.ok_or_else(|| Error::new(self.line, "the comment has no end"))? + 2);
            } else {
                let line = self.line;
                return Ok((self.token().map_err(|why| Error::new(line, why))?, line));
            }
        }
    }

    fn token(&mut self) -> Checked<Token> {
        Ok(match self.rest.chars().next() {
            None => Token::End,
            Some('0'..='9') => Token::Number(self.number().ok_or("the number is too large")?),
            Some('a'..='z' | 'A'..='Z' | '_') => match self.word() {
                word if word == "text" && self.skip(":") => Token::Text(self.lines()?),
                word => Token::Identifier(word),
            },
            Some(symbol) => match self.take(symbol.len_utf8()) {
                ":" => Token::Tag(self.word()),
                "\"" => Token::Text(self.quoted()?),
                _ => Token::Symbol(symbol),
            },
        })
    }

    fn word(&mut self) -> String {
        self.take_while(|it| it.is_ascii_alphanumeric() || it == '_')
            .to_ascii_lowercase()
    }

    fn number(&mut self) -> Option<u64> {
        let number: u64 = self.take_while(|it| it.is_ascii_digit()).parse().ok()?;
        let shift = match self.rest.chars().next() {
            Some('k' | 'K') => 10,
            Some('m' | 'M') => 20,
            Some('g' | 'G') => 30,
            _ => return Some(number),
        };
        self.take(1);
        number.checked_mul(1 << shift)
    }

    fn quoted(&mut self) -> Checked<String> {
        let mut text = String::new();
        loop {
            text += self.take_while(|it| it != '"' && it != '\\');
            match self.take(1) {
                "\"" => return Ok(with_crlf(&text)),
                "\\" => text += self.take(self.rest.ceil_char_boundary(1)),
                _ => return Err("the string has no closing quote".into()),
            }
        }
    }

    fn lines(&mut self) -> Checked<String> {
        let first = self.take_while(|it| it != '\n').trim_ascii();
        if !first.is_empty() && !first.starts_with('#') {
            return Err("the string must begin in the line after \"text:\"".into());
        }
        let mut text = String::new();
        while self.skip("\n") {
            match self.take_while(|it| it != '\n').trim_end_matches('\r') {
                "." => return Ok(text),
                line => {
                    text += line
                        .strip_prefix('.')
                        .filter(|rest| rest.starts_with('.'))
                        .unwrap_or(line)
                }
            }
            text += "\r\n";
        }
        Err("the string after \"text:\" must end with a line that has only a dot".into())
    }

    fn skip(&mut self, text: &str) -> bool {
        self.rest.starts_with(text) && !self.take(text.len()).is_empty()
    }

    fn take_while(&mut self, is_taken: impl Fn(char) -> bool) -> &'s str {
        self.take(self.rest.find(|it| !is_taken(it)).unwrap_or(self.rest.len()))
    }

    fn take(&mut self, octets: usize) -> &'s str {
        let (taken, rest) = self.rest.split_at_checked(octets).unwrap_or((self.rest, ""));
        self.line += taken.matches('\n').count() as u32;
        self.rest = rest;
        taken
    }
}
