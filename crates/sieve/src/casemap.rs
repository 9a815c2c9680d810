//! The comparator `i;unicode-casemap`: texts are compared decomposed and in upper case. RFC 5051

use std::{iter, ops::Range};

use icu_normalizer::{DecomposingNormalizerBorrowed, properties::CanonicalCombiningClassMapBorrowed};

use crate::{Checked, matching::Steps};

pub(crate) const UNICODE: &str = "i;unicode-casemap";

/// The characters into which one character is folded. Some characters decompose into 18.
fn parts(character: char) -> impl Iterator<Item = char> {
    DecomposingNormalizerBorrowed::new_nfkd()
        .normalize_iter(iter::once(character))
        .map(|part| single(part.to_uppercase()).unwrap_or(part))
}

/// The only character of a case mapping; `None` if it has several. Only simple mappings count, so ß is not SS.
fn single(mut characters: impl Iterator<Item = char>) -> Option<char> {
    characters.next().filter(|_| characters.next().is_none())
}

/// The same letter in the other case, or the character itself.
pub(crate) fn other_case(character: char) -> char {
    let upper = single(character.to_uppercase()).filter(|upper| *upper != character);
    upper
        .or_else(|| single(character.to_lowercase()))
        .unwrap_or(character)
}

pub(crate) fn fold(text: &str, steps: &mut Steps) -> Checked<String> {
    let mut folded = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_ascii() {
            folded.push(character.to_ascii_uppercase());
        } else {
            let before = folded.len();
            folded.extend(parts(character));
            steps.add(folded.len() - before)?;
        }
    }
    Ok(folded)
}

/// Folds a key of `:matches`. A character such as the full-width question mark does not become a wildcard.
pub(crate) fn fold_pattern(pattern: &str) -> String {
    let mut folded = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        let literal = match character {
            '*' | '?' => {
                folded.push(character);
                continue;
            }
            '\\' => characters.next().unwrap_or(character),
            _ => character,
        };
        for part in parts(literal) {
            if matches!(part, '*' | '?' | '\\') {
                folded.push('\\');
            }
            folded.push(part);
        }
    }
    folded
}

/// The bytes that `?` matches at the beginning of a folded text: a character with its accents.
pub(crate) fn first_letter(folded: &[u8]) -> usize {
    /// The longest letter with its accents, in bytes. No letter of a language has more, and the cost of a step stays bounded.
    const MAX_LETTER_BYTES: usize = 16;

    let beginning = folded.get(..MAX_LETTER_BYTES).unwrap_or(folded);
    let text = beginning.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let classes = CanonicalCombiningClassMapBorrowed::new();
    // The vowels and final consonants of a decomposed Hangul syllable have the combining class 0, so they are listed separately.
    let continues = |it| classes.get_u8(it) != 0 || matches!(it, '\u{1160}'..='\u{11ff}');

    let next = text.char_indices().skip(1).find(|(_, it)| !continues(*it));
    next.map_or(text.len().max(1), |(at, _)| at)
}

/// Translates byte ranges in the folded text to ranges in the original. The first range is the whole text, and the others are in
/// order.
pub(crate) fn unfold(places: &mut [Range<usize>], original: &str) {
    let Some((whole, others)) = places.split_first_mut() else {
        return;
    };
    *whole = 0..original.len();

    let mut characters = original.chars();
    let mut in_folded = 0;
    for position in others
        .iter_mut()
        .flat_map(|place| [&mut place.start, &mut place.end])
    {
        while in_folded < *position
            && let Some(character) = characters.next()
        {
            in_folded += if character.is_ascii() {
                1
            } else {
                parts(character).map(char::len_utf8).sum()
            };
        }
        *position = original.len() - characters.as_str().len();
    }
}
