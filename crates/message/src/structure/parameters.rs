//! Parsers for Content-Type, Content-Disposition, Content-Transfer-Encoding and Content-Language.

use super::budget::ParseBudget;
use super::part::{Disposition, Encoding, MediaType, Parameter};
use super::tokens::{Cursor, is_blank, is_token};
use super::{MAX_PARAMETERS, RawText};

/// Parameters that end an unquoted value even if the semicolon before them is missing.
const USUAL_PARAMETERS: [&[u8]; 6] = [
    b"boundary=",
    b"charset=",
    b"filename=",
    b"format=",
    b"name=",
    b"size=",
];

/// Parses Content-Type of RFC 2045 §5.1. The parameters are kept even if there is no type.
pub(super) fn content_type(value: &[u8], budget: &mut ParseBudget) -> (Option<MediaType>, Vec<Parameter>) {
    let mut cursor = Cursor::new(value);
    let words = leading_words(&mut cursor, b"content-type:");
    let media = match words {
        (word, []) if word.eq_ignore_ascii_case(b"html") => MediaType::from_tokens(b"text", word),
        (word, []) if word.eq_ignore_ascii_case(b"pdf") => MediaType::from_tokens(b"application", word),
        (main, sub) => MediaType::from_tokens(main, sub),
    };

    let media = media.filter(|media| budget.spend(media.as_str().len()));
    (media, parameters(&mut cursor, budget))
}

/// Parses Content-Disposition of RFC 2183 §2. A file name without a disposition type before it means an attachment.
pub(super) fn disposition(value: &[u8], budget: &mut ParseBudget) -> Option<Disposition> {
    let mut cursor = Cursor::new(value);
    let (kind, _) = leading_words(&mut cursor, b"content-disposition:");
    if kind.is_empty() {
        let parameters = parameters(&mut cursor, budget);
        return parameters
            .iter()
            .any(Parameter::is_file_name)
            .then(|| Disposition {
                kind: "attachment".into(),
                parameters,
            });
    }

    Some(Disposition {
        kind: budget.keep(&kind.to_ascii_lowercase())?,
        parameters: parameters(&mut cursor, budget),
    })
}

/// The words before and after the slash at the beginning of a value; empty where there is none. Scripts put them in quotes,
/// and repeat the name of the `field` before them.
fn leading_words<'a>(cursor: &mut Cursor<'a>, field: &[u8]) -> (&'a [u8], &'a [u8]) {
    cursor.skip_blank();
    if begins_with(cursor.rest(), field) {
        cursor.take_octets(field.len());
        cursor.skip_blank();
    }
    if is_at_parameter(*cursor) {
        return (&[], &[]);
    }

    let quote = cursor.peek().filter(|octet| matches!(octet, b'"' | b'\''));
    cursor.take_while(|octet| Some(octet) == quote);
    let is_of_word = |octet| is_token(octet) && Some(octet) != quote;
    let first = cursor.take_while(is_of_word);
    cursor.skip_blank();
    let mut second: &[u8] = &[];
    if cursor.take(b'/') {
        cursor.skip_blank();
        second = cursor.take_while(is_of_word);
    }

    cursor.take_while(|octet| Some(octet) == quote);
    (first, second)
}

/// Parses Content-Transfer-Encoding of RFC 2045 §6.1.
pub(super) fn encoding(value: &[u8], budget: &mut ParseBudget) -> Encoding {
    let mut cursor = Cursor::new(value);
    cursor.skip_blank();
    let words = cursor.take_while(|octet| !matches!(octet, b'(' | b';' | b','));
    let token = Cursor::new(words).take_while(|octet| !is_blank(octet));
    if token.is_empty() {
        return Encoding::SevenBit;
    }

    Encoding::known(token)
        .or_else(|| Encoding::known(words))
        .or_else(|| budget.keep(token).map(Encoding::Other))
        .unwrap_or_default()
}

/// Parses Content-Language of RFC 3282 §2.
pub(super) fn languages(value: &[u8], budget: &mut ParseBudget) -> Vec<RawText> {
    let mut languages = Vec::new();
    let mut cursor = Cursor::new(value);
    while cursor.peek().is_some() {
        cursor.skip_blank();
        let tag = cursor.take_while(is_token);
        if !tag.is_empty() {
            if languages.len() >= MAX_PARAMETERS {
                budget.is_exceeded = true;
                break;
            }
            languages.extend(budget.keep(tag));
        }
        cursor.skip_to(|octet| octet == b',');
        cursor.next();
    }
    languages
}

/// All `; name=value` that follow, also after a comma or a space instead of the semicolon.
fn parameters(cursor: &mut Cursor<'_>, budget: &mut ParseBudget) -> Vec<Parameter> {
    let mut parameters = Vec::new();
    loop {
        cursor.take(b',');
        cursor.skip_blank();
        let Some(name) = parameter_name(cursor) else {
            cursor.skip_to(|octet| octet == b';');
            if cursor.take(b';') {
                continue;
            }
            return parameters;
        };
        if parameters.len() >= MAX_PARAMETERS {
            budget.is_exceeded = true;
            return parameters;
        }

        let name = name.to_ascii_lowercase();
        cursor.skip_blank();
        let value = match (cursor.peek(), is_file_name(&name)) {
            (Some(b'"'), true) => budget.keep_exactly(&quoted_file_name(cursor)),
            (Some(b'"'), false) => {
                let mut content = Vec::new();
                cursor.quoted(&mut content);
                budget.keep_exactly(&content)
            }
            (_, true) => budget.keep(without_comment(unquoted(cursor, b";"))),
            (_, false) => budget.keep(unquoted(cursor, b";(")),
        };

        let (Some(name), Some(value)) = (budget.keep(&name), value) else {
            return parameters;
        };
        parameters.push(Parameter { name, value });
    }
}

/// Whether a parameter with this name in lower case has the name of a file, or a piece of one (RFC 2231).
pub(super) fn is_file_name(name: &[u8]) -> bool {
    matches!(
        name.split(|octet| *octet == b'*').next(),
        Some(b"name" | b"filename")
    )
}

/// Takes `name=`.
fn parameter_name<'a>(cursor: &mut Cursor<'a>) -> Option<&'a [u8]> {
    let name = cursor.take_while(is_token);
    cursor.skip_blank();
    (!name.is_empty() && cursor.take(b'=')).then_some(name)
}

fn is_at_parameter(mut cursor: Cursor<'_>) -> bool {
    parameter_name(&mut cursor).is_some()
}

/// Reads an unquoted value, even one that should have been quoted. It lasts until one of the `ends`, or until a usual parameter.
fn unquoted<'a>(cursor: &mut Cursor<'a>, ends: &[u8]) -> &'a [u8] {
    let whole = cursor.rest();
    while let [octet, rest @ ..] = cursor.rest() {
        let is_before_parameter =
            is_blank(*octet) && USUAL_PARAMETERS.iter().any(|name| begins_with(rest, name));
        if is_before_parameter || ends.contains(octet) {
            break;
        }
        cursor.next();
    }
    whole.split_at(whole.len() - cursor.rest().len()).0
}

/// Strips a trailing comment from a file name. Parentheses are part of a file name, as in `scan (1).pdf`, unless they stand apart at
/// its end.
fn without_comment(name: &[u8]) -> &[u8] {
    let name = name.trim_ascii_end();
    match memchr::memmem::rfind(name, b" (") {
        Some(comment) if name.ends_with(b")") => name.split_at(comment).0,
        _ => name,
    }
}

/// Reads a quoted file name. Many programs put a file name in quotes without escaping the quotes in it, or the backslashes of a
/// Windows path.
fn quoted_file_name(cursor: &mut Cursor<'_>) -> Vec<u8> {
    let mut name = Vec::new();
    cursor.next();
    while let Some(octet) = cursor.next() {
        match octet {
            b'\\'
                if cursor
                    .peek()
                    .is_some_and(|next| next.is_ascii() && !is_token(next)) =>
            {
                name.extend(cursor.next())
            }
            b'"' if closes_value(*cursor) => break,
            _ => name.push(octet),
        }
    }
    name
}

/// Whether the quote before the cursor is the end of its value.
fn closes_value(mut cursor: Cursor<'_>) -> bool {
    let mut ahead = cursor;
    ahead.take_while(|octet| !matches!(octet, b'"' | b';'));
    if ahead.peek() != Some(b'"') {
        return true;
    }

    // Another quote follows, which may begin the value of the next parameter.
    cursor.take_while(|octet| is_blank(octet) || octet == b',');
    !cursor.take_while(is_token).is_empty() && cursor.take(b'=')
}

fn begins_with(text: &[u8], beginning: &[u8]) -> bool {
    text.get(..beginning.len())
        .is_some_and(|it| it.eq_ignore_ascii_case(beginning))
}
