//! Compares values with the keys of a test. RFC 5228 §2.7

use std::{borrow::Cow, cmp::Ordering, ops::Range};

use memchr::memmem;

use crate::{
    Checked, casemap,
    matching::{Case, NUMERIC, OCTETS_PER_STEP, Steps, relation},
    parser::Arguments,
    regex,
};

/// The byte ranges of the match variables in a text.
type Places = Vec<Range<usize>>;

/// The first value that matches a key, with the places of the match variables in it if the match type sets them.
pub(super) fn find<'v>(
    arguments: &Arguments,
    values: &[&'v str],
    keys: &[String],
    steps: &mut Steps,
) -> Checked<Option<(&'v str, Places)>> {
    let comparator = arguments.text("comparator");
    let is_numeric = comparator.eq_ignore_ascii_case(NUMERIC);
    let case = Case::of(comparator);
    let holds = arguments
        .get("value")
        .or(arguments.get("count"))
        .and_then(relation)
        .unwrap_or(Ordering::is_eq);
    let [is_contains, is_matches, is_regex] = ["contains", "matches", "regex"].map(|tag| arguments.has(tag));
    for value in values {
        let text = folded(value, case, steps)?;
        for key in keys {
            steps.add(8 + key.len() + text.len() / OCTETS_PER_STEP)?;
            let wanted = folded(key, case, steps)?;
            let places = if is_regex {
                search(key, case, value, steps)?
            } else if is_matches && case == Case::Unicode {
                let pattern = casemap::fold_pattern(key);
                let mut places = wildcards(pattern.as_bytes(), &text, casemap::first_letter, steps)?;
                if let Some(places) = &mut places {
                    casemap::unfold(places, value);
                }
                places
            } else if is_matches {
                wildcards(&wanted, &text, |_| 1, steps)?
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

fn folded<'t>(text: &'t str, case: Case, steps: &mut Steps) -> Checked<Cow<'t, [u8]>> {
    Ok(match case {
        Case::Exact => text.as_bytes().into(),
        Case::Ascii => text.as_bytes().to_ascii_uppercase().into(),
        Case::Unicode => casemap::fold(text, steps)?.into_bytes().into(),
    })
}

/// A sort key that orders the leading digits of a text as a number of any size. A text without leading digits counts as infinite.
fn number(text: &str) -> (bool, usize, &str) {
    let digits = text
        .split(|it: char| !it.is_ascii_digit())
        .next()
        .unwrap_or_default();
    let significant = digits.trim_start_matches('0');
    (digits.is_empty(), significant.len(), significant)
}

fn search(pattern: &str, case: Case, text: &str, steps: &mut Steps) -> Checked<Option<Places>> {
    // The compiled expression is not kept with the script, because it can be thousands of times as large as its source.
    let (regex, size) = regex::compile(pattern, case)?;
    steps.add(size + 16 * pattern.len() + text.len().saturating_mul(size / 64))?;
    Ok(regex.captures(text).map(|groups| {
        groups
            .iter()
            .map(|group| group.map_or(0..0, |it| it.range()))
            .collect()
    }))
}

/// Matches `*` and `?`, each with as little as possible. Only the last `*` is ever extended, so nothing is exponential.
///
/// `first_letter` says how many bytes `?` takes from the beginning of a text.
fn wildcards(
    mut pattern: &[u8],
    text: &[u8],
    first_letter: impl Fn(&[u8]) -> usize,
    steps: &mut Steps,
) -> Checked<Option<Places>> {
    let (mut places, mut at) = (Vec::from_iter(Some(0..text.len())), 0);
    // The point to backtrack to: the pattern after the last `*`, and the number of match variables up to that `*`.
    let mut star = None;
    let after_letter = |at: usize| at + first_letter(text.get(at..).unwrap_or_default());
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
                let end = after_letter(at);
                places.push(at..end);
                (pattern, at) = (rest, end);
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
                    place.end = after_letter(place.end);
                    (pattern, at) = (rest, place.end);
                }
            }
        }
    }
}
