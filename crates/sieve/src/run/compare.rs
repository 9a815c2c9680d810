//! Compares values with the keys of a test. RFC 5228 §2.7

use std::{borrow::Cow, cmp::Ordering, ops::Range};

use memchr::memmem;

use crate::{
    Checked,
    matching::{NUMERIC, OCTETS_PER_STEP, Steps, compile_regex, relation},
    parser::Arguments,
};

/// Where the match variables are in a text.
type Places = Vec<Range<usize>>;

/// The first value that matches a key, with the places of the match variables in it if the match type sets them.
pub(super) fn find<'v>(
    arguments: &Arguments,
    values: &[&'v str],
    keys: &[String],
    steps: &mut Steps,
) -> Checked<Option<(&'v str, Places)>> {
    let comparator = arguments.text("comparator");
    let (is_numeric, ignores_case) = (
        comparator.eq_ignore_ascii_case(NUMERIC),
        !comparator.eq_ignore_ascii_case("i;octet"),
    );
    let holds = arguments
        .get("value")
        .or(arguments.get("count"))
        .and_then(relation)
        .unwrap_or(Ordering::is_eq);
    let [is_contains, is_matches, is_regex] = ["contains", "matches", "regex"].map(|tag| arguments.has(tag));
    for value in values {
        let text = folded(value, ignores_case);
        for key in keys {
            steps.add(8 + key.len() + value.len() / OCTETS_PER_STEP)?;
            let wanted = folded(key, ignores_case);
            let places = if is_regex {
                search(key, ignores_case, value, steps)?
            } else if is_matches {
                wildcards(&wanted, &text, steps)?
            } else if is_contains {
                memmem::find(&text, &wanted).map(|_| Vec::new())
            } else if is_numeric {
                holds(number(value).cmp(&number(key))).then(Vec::new)
            } else {
                holds(text.cmp(&wanted)).then(Vec::new)
            };
            if let Some(places) = places {
                return Ok(Some((value, places)));
            }
        }
    }
    Ok(None)
}

fn folded(text: &str, ignores_case: bool) -> Cow<'_, [u8]> {
    match ignores_case {
        true => text.as_bytes().to_ascii_uppercase().into(),
        false => text.as_bytes().into(),
    }
}

/// What orders the leading digits as a number of any size. A text without them is infinite.
fn number(text: &str) -> (bool, usize, &str) {
    let digits = text
        .split(|it: char| !it.is_ascii_digit())
        .next()
        .unwrap_or_default();
    let significant = digits.trim_start_matches('0');
    (digits.is_empty(), significant.len(), significant)
}

fn search(pattern: &str, ignores_case: bool, text: &str, steps: &mut Steps) -> Checked<Option<Places>> {
    // Not kept with the script, because it can be thousands of times as large as its source.
    let (regex, size) = compile_regex(pattern, ignores_case)?;
    steps.add(size + 16 * pattern.len() + text.len().saturating_mul(size / 64))?;
    Ok(regex.captures(text).map(|groups| {
        groups
            .iter()
            .map(|group| group.map_or(0..0, |it| it.range()))
            .collect()
    }))
}

/// Matches `*` and `?`, each with as little as possible. Only the last `*` is ever extended, so nothing is exponential.
fn wildcards(mut pattern: &[u8], text: &[u8], steps: &mut Steps) -> Checked<Option<Places>> {
    let (mut places, mut at) = (Vec::from_iter(Some(0..text.len())), 0);
    // The pattern after the last `*`, and the number of places up to it.
    let mut star = None;
    loop {
        steps.add(1)?;
        match (pattern, text.get(at)) {
            ([], None) => return Ok(Some(places)),
            ([b'*', rest @ ..], _) => {
                let end = if rest.is_empty() { text.len() } else { at };
                places.push(at..end);
                (star, pattern, at) = (Some((rest, places.len())), rest, end);
            }
            (_, None) => return Ok(None),
            ([b'?', rest @ ..], _) => {
                places.push(at..at + 1);
                (pattern, at) = (rest, at + 1);
            }
            ([b'\\', wanted, rest @ ..], Some(octet)) if wanted == octet => (pattern, at) = (rest, at + 1),
            ([wanted, rest @ ..], Some(octet))
                if wanted == octet && (*wanted != b'\\' || rest.is_empty()) =>
            {
                (pattern, at) = (rest, at + 1)
            }
            _ => {
                let Some((rest, count)) = star else {
                    return Ok(None);
                };
                places.truncate(count);
                if let Some(place) = places.last_mut() {
                    place.end += 1;
                    (pattern, at) = (rest, place.end);
                }
            }
        }
    }
}
