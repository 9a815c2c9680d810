//! Variables, templates and patterns.
//!
//! Characters for private use stand for wildcards, so that a `*` in a captured value is none, and for bytes that are not UTF-8.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use data_encoding::BASE64;
use jiff::{Span, Timestamp, tz::TimeZone};

/// A `*` of the transcript.
pub(super) const ANY: char = '\u{e000}';
/// Before and after the name of a variable that a pattern sets.
const CAPTURE: char = '\u{e001}';
/// Plus the value of a byte.
const BYTES: u32 = 0xe100;

/// Values by name.
pub(super) type Values = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Variables {
    pub(super) values: Values,
    /// The parameters and the text of each.
    pub(super) templates: BTreeMap<String, (String, String)>,
}

impl Variables {
    pub(super) fn get(&self, name: &str) -> Result<&str> {
        let value = self.values.get(name);
        Ok(value.with_context(|| format!("no variable {name}"))?)
    }

    /// Replaces `${…}`, escapes and `*`. `arguments` are those of the template or procedure in which the text stands.
    pub(super) fn expand(&self, mut source: &str, arguments: &Values) -> Result<String> {
        let mut out = String::new();
        while let Some(at) = source.find(['$', '\\', '*']) {
            out += &source[..at];
            source = &source[at..];

            let (value, length) = match source.as_bytes() {
                [b'$', b'{', ..] => {
                    let end = closing_brace(source)?;
                    (self.evaluate(&source[2..end], arguments)?, end + 1)
                }
                [b'*', ..] => (ANY.to_string(), 1),
                [b'\\', b'r', ..] => ("\r".to_owned(), 2),
                [b'\\', b'n', ..] => ("\n".to_owned(), 2),
                [b'\\', b'x', _, _, ..] => (from_bytes(&[u8::from_str_radix(&source[2..4], 16)?]), 4),
                _ => (source[..1].to_owned(), 1),
            };
            out += &value;
            source = &source[length..];
        }
        Ok(out + source)
    }

    /// Splits at each `|` outside of `${…}`, and expands the parts.
    pub(super) fn expand_list(&self, source: &str, arguments: &Values) -> Result<Vec<String>> {
        let mut parts = Vec::new();
        let mut start = 0;
        let mut at = 0;
        while at <= source.len() {
            match source.as_bytes()[at..] {
                [b'$', b'{', ..] => at += closing_brace(&source[at..])?,
                [b'|', ..] | [] => {
                    parts.push(self.expand(source[start..at].trim(), arguments)?);
                    start = at + 1;
                }
                _ => {}
            }
            at += 1;
        }
        Ok(parts)
    }

    /// The value of what is between `${` and `}`.
    fn evaluate(&self, source: &str, arguments: &Values) -> Result<String> {
        let mut given = self.expand_list(source, arguments)?;
        let name = given.remove(0);

        if given.is_empty() {
            if let Some(name) = name.strip_suffix('=') {
                return Ok(format!("{CAPTURE}{name}{CAPTURE}"));
            }
            if let Some(value) = arguments.get(&name).or(self.values.get(&name)) {
                return Ok(value.clone());
            }
        }
        match self.templates.get(&name) {
            Some((parameters, source)) => self.expand(source, &bind(parameters, given)?),
            None => function(&name, &given),
        }
    }
}

/// Gives the arguments of a call their names. `name=text` has a default, and `name...` takes all that are left, as lines.
pub(super) fn bind(parameters: &str, given: Vec<String>) -> Result<Values> {
    let mut given = given.into_iter();
    let mut bound = Values::new();
    for parameter in parameters.split_whitespace() {
        if let Some(name) = parameter.strip_suffix("...") {
            let lines = given.by_ref().filter(|line| !line.is_empty());
            let lines = lines.map(|line| line.trim_end_matches("\r\n").to_owned() + "\r\n");
            bound.insert(name.to_owned(), lines.collect());
        } else {
            let (name, default) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = given.next().filter(|value| !value.is_empty());
            bound.insert(name.to_owned(), value.unwrap_or(default.to_owned()));
        }
    }

    ensure!(
        given.all(|left| left.is_empty()),
        "more arguments than {parameters:?}"
    );
    Ok(bound)
}

fn function(name: &str, arguments: &[String]) -> Result<String> {
    Ok(match (name, arguments) {
        ("base64", [text]) => BASE64.encode(&to_bytes(text)),
        ("repeat", [count, text]) => text.repeat(count.parse()?),
        ("each", [count, text, between]) => {
            let texts = (0..count.parse()?).map(|number: u32| text.replace("%n", &number.to_string()));
            texts.collect::<Vec<_>>().join(between)
        }
        ("noise", [start, end]) => {
            let mut bytes = vec![0; end.parse()?];
            blake3::Hasher::new().finalize_xof().fill(&mut bytes);
            from_bytes(&bytes[start.parse::<usize>()?..])
        }
        ("replace", [text, old, new]) => {
            ensure!(text.contains(old), "no {old:?} in {}", shown(text));
            text.replace(old, new)
        }
        ("sum", [one, other]) => (one.parse::<i64>()? + other.parse::<i64>()?).to_string(),
        ("u32", [number]) => from_bytes(&(number.parse::<i64>()? as u32).to_le_bytes()),
        ("time", [span, format]) => {
            let time = Timestamp::now()
                .to_zoned_datetime(TimeZone::UTC)
                .checked_add(span.parse::<Span>()?)?;
            time.strftime(format).to_string()
        }
        _ => bail!(
            "no variable, template or function {name} with {} arguments",
            arguments.len()
        ),
    })
}

/// Where the first `{` of a text is closed.
fn closing_brace(source: &str) -> Result<usize> {
    let mut depth = 0;
    for (at, brace) in source.match_indices(['{', '}']) {
        depth += if brace == "{" { 1 } else { -1 };
        if depth == 0 {
            return Ok(at);
        }
    }
    bail!("no }} for {source}")
}

/// What a pattern captures, if the whole text matches it. A wildcard takes as little as it can, and a capture is never empty.
pub(super) fn matches(pattern: &str, text: &str) -> Option<Values> {
    let Some(first) = pattern.find([ANY, CAPTURE]) else {
        return (pattern == text).then(Values::new);
    };
    let mut text = text.strip_prefix(&pattern[..first])?;
    let mut pattern = &pattern[first..];

    let mut captured = Values::new();
    while !pattern.is_empty() {
        let (name, after) = match pattern.strip_prefix(CAPTURE) {
            Some(capture) => capture.split_once(CAPTURE)?,
            None => ("", pattern.strip_prefix(ANY)?),
        };
        let (literal, rest) = after.split_at(after.find([ANY, CAPTURE]).unwrap_or(after.len()));
        let (value, left) = if rest.is_empty() {
            (text.strip_suffix(literal)?, "")
        } else {
            text.split_once(literal)?
        };

        if !name.is_empty() {
            if value.is_empty() {
                return None;
            }
            captured.insert(name.to_owned(), value.to_owned());
        }
        pattern = rest;
        text = left;
    }
    Some(captured)
}

/// Whether a pattern is one wildcard or one capture.
pub(super) fn is_wildcard(pattern: &str) -> bool {
    let name = pattern
        .strip_prefix(CAPTURE)
        .and_then(|rest| rest.strip_suffix(CAPTURE));
    pattern.chars().eq([ANY]) || name.is_some_and(|name| !name.contains(CAPTURE))
}

/// Any bytes as a text, from which [`to_bytes`] gets them back.
pub(super) fn from_bytes(bytes: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.to_owned();
    }

    let mut text = String::new();
    for &byte in bytes {
        let offset = if byte < 0x80 { 0 } else { BYTES };
        text.extend(char::from_u32(offset + u32::from(byte)));
    }
    text
}

/// A text as it is sent.
pub(super) fn to_bytes(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for character in text.chars() {
        match character as u32 {
            _ if character == ANY => bytes.push(b'*'),
            code @ (0..0x80 | BYTES..0xe200) => bytes.push(code as u8),
            _ => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

/// A text for a request that must be UTF-8.
pub(super) fn plain(text: &str) -> String {
    text.replace(ANY, "*")
}

/// A text or pattern for the message of a failure.
pub(super) fn shown(text: &str) -> String {
    const MOST: usize = 3000;

    let mut shown = String::new();
    for character in text.chars().take(MOST) {
        match character {
            ANY => shown.push('*'),
            CAPTURE => shown.push('$'),
            '"' | '\'' | '\\' => shown.push(character),
            _ => shown.extend(character.escape_debug()),
        }
    }
    if text.chars().nth(MOST).is_some() {
        shown.push('…');
    }
    shown
}
