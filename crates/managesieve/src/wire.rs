//! Lines, literals and strings. RFC 5804 §4

use auth::sasl::lines::MAX_LINE;
use memchr::{memchr, memrchr};

/// The longest quoted string that is sent, in bytes. Longer ones are accepted, because clients send tokens in them.
const MAX_QUOTED: usize = 1024;
/// The most literals in a command.
const MAX_LITERALS: usize = 4;

/// What the input begins with.
pub(crate) enum CommandFrame {
    /// A command of this many bytes, with its literals and its line end.
    Complete(usize),
    /// After `start` octets comes a literal that exceeds the limit.
    LargeLiteral { start: usize, size: usize },
    /// A line is too long, or there are too many literals.
    Endless,
}

/// Finds the end of a command whose literals may have `room` octets together; `None` if more input is needed.
///
/// This does not depend on the rest of its syntax, so that the script in a malformed command is never taken for commands.
pub(crate) fn frame(input: &[u8], mut room: usize) -> Option<CommandFrame> {
    let mut start = 0;
    for _ in 0..=MAX_LITERALS {
        let rest = input.get(start..)?;
        let Some(end) = memchr(b'\n', rest.get(..MAX_LINE).unwrap_or(rest)) else {
            return (rest.len() >= MAX_LINE).then_some(CommandFrame::Endless);
        };
        start += end + 1;
        let line = rest.get(..end)?.trim_ascii_end();
        match memrchr(b'{', line).and_then(|brace| literal_size(line.get(brace..)?)) {
            None => return Some(CommandFrame::Complete(start)),
            Some(size) if size > room => return Some(CommandFrame::LargeLiteral { start, size }),
            Some(size) => (start, room) = (start + size, room - size),
        }
    }
    Some(CommandFrame::Endless)
}

/// Parses `{12+}`. Old clients omit the plus sign, but do not wait for a continuation either.
fn literal_size(text: &[u8]) -> Option<usize> {
    let inside = text.strip_prefix(b"{")?.strip_suffix(b"}")?;
    number(inside.strip_suffix(b"+").unwrap_or(inside))
}

/// Parses digits. A number that is too large saturates at the maximum.
pub(crate) fn number(digits: &[u8]) -> Option<usize> {
    let text = str::from_utf8(digits).ok()?;
    (!digits.is_empty() && digits.iter().all(u8::is_ascii_digit)).then(|| text.parse().unwrap_or(usize::MAX))
}

/// A word of a command.
pub(crate) enum Token<'c> {
    Atom(&'c [u8]),
    /// A quoted string or a literal.
    Text(String),
}

/// The words of a complete command; `None` if it is malformed or not UTF-8.
pub(crate) fn tokens(command: &[u8]) -> Option<Vec<Token<'_>>> {
    let (mut rest, mut tokens) = (command.strip_suffix(b"\r\n")?, Vec::new());
    while let Some(first) = rest.first() {
        tokens.push(match first {
            b'"' => Token::Text(quoted(&mut rest)?),
            b'{' => {
                let line = rest.split_off(..=memchr(b'\n', rest)?)?;
                let text = rest.split_off(..literal_size(line.strip_suffix(b"\r\n")?)?)?;
                Token::Text(str::from_utf8(text).ok()?.to_owned())
            }
            _ => Token::Atom(rest.split_off(..memchr(b' ', rest).unwrap_or(rest.len()))?),
        });
        if !rest.is_empty() {
            rest = rest.strip_prefix(b" ")?;
        }
    }
    Some(tokens)
}

fn quoted(rest: &mut &[u8]) -> Option<String> {
    rest.split_off_first()?;
    let mut text = Vec::new();
    loop {
        text.push(match rest.split_off_first()? {
            b'"' => return String::from_utf8(text).ok(),
            b'\\' => *rest
                .split_off_first()
                .filter(|next| matches!(next, b'"' | b'\\'))?,
            b'\0' | b'\r' | b'\n' => return None,
            octet => *octet,
        });
    }
}

/// A text in quotes if that is possible, else as a literal.
pub(crate) fn string(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    match escaped.len() > MAX_QUOTED || text.contains(['\0', '\r', '\n']) {
        true => literal(text),
        false => format!("\"{escaped}\""),
    }
}

pub(crate) fn literal(text: &str) -> String {
    format!("{{{}}}\r\n{text}", text.len())
}
