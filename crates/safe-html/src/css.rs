//! Sanitises style sheets and `style` attributes. CSS can load resources only through at-rules and functions, so both must be on an
//! allowlist. Anything with an escape, which could spell another name, is left out. Style sheets have no URLs at all: no selector,
//! media query or pointer position chooses between them.

use crate::urls::{ImageHosts, has_prefix};

/// The allowed CSS functions and pseudo-classes. The empty name is that of a plain parenthesis.
#[rustfmt::skip]
const FUNCTIONS: &[&str] = &[
    "", "blur", "calc", "clamp", "color-mix", "conic-gradient", "counter", "fit-content", "hsl", "hsla", "inset", "is",
    "linear-gradient", "max", "min", "minmax", "not", "nth-child", "nth-last-child", "nth-of-type", "oklch",
    "radial-gradient", "rect", "repeat", "repeating-linear-gradient", "rgb", "rgba", "rotate", "scale", "translate",
    "translatex", "translatey", "var", "where",
];

const IMAGE_PROPERTIES: [&str; 4] = ["background", "background-image", "list-style", "list-style-image"];

/// CSS properties that are removed. `color-scheme` is, because mail is always shown on white. The others ran scripts in old programs,
/// which could receive them in a quoted reply.
const REFUSED_PROPERTIES: [&str; 4] = ["color-scheme", "behavior", "-ms-behavior", "-moz-binding"];

/// CSS units that depend on the height of the viewport are refused. The frame that shows a message is as high as its content, so with
/// these units it would grow without end.
const HEIGHT_UNITS: [&str; 7] = ["vh", "dvh", "lvh", "svh", "vb", "vmin", "vmax"];

/// The deepest nesting of CSS blocks: two `@media` and a rule.
const MAX_NESTING: usize = 3;

pub(crate) fn inline_style(css: &str, hosts: &mut ImageHosts) -> String {
    let kept = pieces(css).filter_map(|(text, _)| {
        let known = hosts.0.len();
        let kept = declaration(&text, Some(hosts));
        if kept.is_none() {
            hosts.0.truncate(known);
        }
        kept
    });
    kept.collect()
}

pub(crate) fn style_sheet(css: &str) -> String {
    let mut sheet = String::new();
    // The open blocks that are written, and those that are left out.
    let (mut open, mut skipped) = (0, 0_usize);
    let mut is_in_rule = false;
    for (text, end) in pieces(&css.replace("<!--", " ").replace("-->", " ")) {
        let text = text.trim();
        if end != '{' && is_in_rule && skipped == 0 {
            sheet.extend(declaration(text, None));
        }
        match end {
            '{' if skipped > 0 || is_in_rule || open == MAX_NESTING || !is_prelude(text) => skipped += 1,
            '{' => {
                sheet.extend([text, "{"]);
                (open, is_in_rule) = (open + 1, !text.starts_with('@'));
            }
            '}' if skipped > 0 => skipped -= 1,
            '}' if open > 0 => {
                sheet.push('}');
                (open, is_in_rule) = (open - 1, false);
            }
            _ => {}
        }
    }
    sheet + &"}".repeat(open)
}

/// The texts before each `;`, `{` and `}` that is outside of strings and parentheses, without comments and line breaks.
fn pieces(css: &str) -> impl Iterator<Item = (String, char)> {
    let mut rest = css.chars();
    std::iter::from_fn(move || {
        let (mut text, mut quote, mut depth) = (String::new(), None, 0_usize);
        while let Some(c) = rest.next() {
            match c {
                _ if quote == Some(c) || c == '\n' => quote = None,
                _ if quote.is_some() => {}
                '"' | '\'' => quote = Some(c),
                '(' => depth += 1,
                ')' => depth = depth.saturating_sub(1),
                ';' | '{' | '}' if depth == 0 => return Some((text, c)),
                '/' if rest.as_str().starts_with('*') => {
                    let after = rest
                        .as_str()
                        .get(1..)
                        .and_then(|comment| comment.split_once("*/"));
                    rest = after.map_or("", |(_, after)| after).chars();
                    text.push(' ');
                    continue;
                }
                _ => {}
            }
            text.push(if c.is_control() { ' ' } else { c });
        }
        (!text.is_empty()).then_some((text, ';'))
    })
}

/// Whether the text before a block is allowed: a selector, or a media query that is not about the colour scheme.
fn is_prelude(text: &str) -> bool {
    let condition = text.get("@media".len()..).filter(|_| has_prefix(text, "@media"));
    match condition {
        Some(condition) => is_passive(condition) && !condition.to_ascii_lowercase().contains("color-scheme"),
        None => !text.is_empty() && is_passive(text),
    }
}

/// Cleans a CSS declaration, and returns `name:value;` if it is allowed. Without `hosts` it may have no URL, and `background` keeps
/// only its other values: the text may be unreadable without their colour.
fn declaration(text: &str, hosts: Option<&mut ImageHosts>) -> Option<String> {
    let (name, value) = text.split_once(':')?;
    let (name, value) = (name.trim(), value.trim());
    let property = name.to_ascii_lowercase();
    if name.is_empty() || !name.chars().all(is_name_character) || REFUSED_PROPERTIES.contains(&&*property) {
        return None;
    }
    let is_allowed = |text: &str| is_passive(text) && !has_height_unit(text);
    let mut hosts = hosts.filter(|_| IMAGE_PROPERTIES.contains(&&*property));
    let (mut written, mut position) = (format!("{name}:"), 0);
    for (start, _) in value.to_ascii_lowercase().match_indices("url(") {
        let before = value.get(position..start)?;
        let (argument, _) = value.get(start + "url(".len()..)?.split_once(')')?;
        if !is_allowed(before) || before.ends_with(is_name_character) {
            return None;
        }
        if hosts.is_none() && property == "background" && value != format!("url({argument})") {
            written.extend([before, "none "]);
        } else {
            let url = hosts.as_mut()?.image(argument.trim().trim_matches(['"', '\'']))?;
            written.extend([before, "url(\"", &url, "\")"]);
        }
        position = start + "url()".len() + argument.len();
    }
    let rest = value.get(position..).filter(|rest| is_allowed(rest))?;
    written += rest;
    Some(format!("{};", written.trim_end()))
}

/// Whether a CSS text calls only known functions, and cannot change how the text after it is read. Strings are checked like the rest,
/// so that this holds even for a browser that finds the ends of strings elsewhere.
fn is_passive(text: &str) -> bool {
    let (mut quote, mut closers) = (None, Vec::new());
    for (position, c) in text.char_indices() {
        match c {
            '\\' | '<' | '@' | ';' | '{' | '}' => return false,
            '(' if !text.get(..position).is_some_and(ends_with_function) => return false,
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '"' | '\'' => quote = Some(c),
            '(' => closers.push(')'),
            '[' => closers.push(']'),
            ')' | ']' if closers.pop_if(|closer| *closer == c).is_none() => return false,
            _ => {}
        }
    }
    quote.is_none() && closers.is_empty() && !text.contains("/*")
}

fn ends_with_function(text: &str) -> bool {
    let name = text.rsplit(|c| !is_name_character(c)).next().unwrap_or_default();
    FUNCTIONS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

fn has_height_unit(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| {
        let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
        HEIGHT_UNITS.iter().any(|known| known.eq_ignore_ascii_case(unit))
    })
}

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '-' || c == '_'
}
