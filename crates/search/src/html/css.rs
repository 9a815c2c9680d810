//! The spelling of CSS: character references, comments, escapes, lengths and functions. Browsers read `display:/**/n\6f ne` as
//! `display:none`, so styles are compared only after these are resolved.

use mail_parser::add_html_token;

use super::split_reference;

/// Hexadecimal digits of an escape, at most. CSS Syntax 3 §4.3.7
const MAX_ESCAPE_DIGITS: usize = 6;

/// The value of an attribute with its character references decoded, in lower case.
pub(super) fn decoded_attribute(mut value: &str) -> String {
    let mut decoded = String::new();
    while let Some(start) = value.find('&') {
        let (plain, markup) = value.split_at(start);
        let (reference, rest) = split_reference(markup);
        decoded.push_str(plain);
        add_html_token(&mut decoded, reference.as_bytes(), false);
        value = rest;
    }
    (decoded + value).to_ascii_lowercase()
}

/// Removes CSS comments from a style sheet, and also the `<!--` and `-->` in which Word wraps its style sheets. A CSS comment becomes a
/// space.
pub(super) fn without_comments(mut sheet: &str) -> String {
    let mut rules = String::new();
    while let Some((before, comment)) = sheet.split_once("/*") {
        rules.extend([before, " "]);
        sheet = comment.split_once("*/").map_or("", |(_, after)| after);
    }
    (rules + sheet).replace("<!--", "").replace("-->", "")
}

/// A name or a value with its escapes decoded, in lower case.
pub(super) fn unescaped(text: &str) -> String {
    let mut text = text.trim();
    let mut plain = String::new();
    while let Some((before, escape)) = text.split_once('\\') {
        let length = escape
            .bytes()
            .take(MAX_ESCAPE_DIGITS)
            .take_while(u8::is_ascii_hexdigit)
            .count();
        let (digits, rest) = escape.split_at(length);
        plain.push_str(before);
        plain.extend(u32::from_str_radix(digits, 16).ok().and_then(char::from_u32));
        // One white space ends the digits, and belongs to the escape.
        text = rest
            .strip_prefix(|it: char| it.is_ascii_whitespace())
            .unwrap_or(rest);
    }
    (plain + text).to_ascii_lowercase()
}

/// Splits a CSS length into its number and its unit, which may be empty.
pub(super) fn split_length(value: &str) -> Option<(f32, &str)> {
    let number = value.trim_end_matches(|it: char| it.is_ascii_alphabetic() || it == '%');
    Some((number.parse().ok()?, value.split_at(number.len()).1))
}

/// A number, or a percentage as a part of 1.
pub(super) fn fraction(value: &str) -> Option<f32> {
    let (number, unit) = split_length(value)?;
    Some(if unit == "%" { number / 100.0 } else { number })
}

/// The names and arguments of the functions in a value such as `scale(0) translate(1px, 2px)`.
pub(super) fn functions(value: &str) -> impl Iterator<Item = (&str, Vec<&str>)> {
    value.split(')').filter_map(|function| {
        let (name, arguments) = function.split_once('(')?;
        let arguments = arguments.split(|it: char| it.is_ascii_whitespace() || matches!(it, ',' | '/'));
        Some((name.trim(), arguments.filter(|it| !it.is_empty()).collect()))
    })
}
