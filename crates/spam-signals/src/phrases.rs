//! Finds phrases in English, German, French and Spanish. `families` has them.

mod families;

use std::{collections::BTreeSet, sync::LazyLock};

use aho_corasick::AhoCorasick;

pub(crate) use self::families::GREETINGS;
use crate::Signal;

/// Phrases with commas between them, and the signal that any of them gives. A phrase that ends with `*` is the beginning of a word.
type Family = (Signal, &'static str);

struct Phrases {
    /// The automaton that finds all phrases. `None` only if the table were too large, which a test excludes.
    finder: Option<AhoCorasick>,
    signals: Vec<Signal>,
}

static OF_SUBJECT: LazyLock<Phrases> = LazyLock::new(|| Phrases::of(families::SUBJECT));
static OF_GREETING: LazyLock<Phrases> = LazyLock::new(|| Phrases::of(families::GREETING));
static OF_TEXT: LazyLock<Phrases> = LazyLock::new(|| Phrases::of(families::TEXT));

impl Phrases {
    fn of(families: &[Family]) -> Self {
        let mut patterns = Vec::new();
        let mut signals = Vec::new();
        for (signal, phrases) in families {
            for phrase in phrases.split(',') {
                let words = plain_words(phrase);
                patterns.push(if phrase.ends_with('*') {
                    words.trim_end().to_owned()
                } else {
                    words
                });
                signals.push(*signal);
            }
        }
        Self {
            finder: AhoCorasick::new(patterns).ok(),
            signals,
        }
    }

    /// The signal of each distinct phrase that occurs in `words`, which [`plain_words`] has normalised.
    fn find(&self, words: &str) -> Vec<Signal> {
        let matches = self
            .finder
            .iter()
            .flat_map(|finder| finder.find_overlapping_iter(words));
        let found = BTreeSet::from_iter(matches.map(|found| found.pattern().as_usize()));
        found
            .into_iter()
            .filter_map(|number| self.signals.get(number).copied())
            .collect()
    }
}

pub(crate) fn in_subject(words: &str) -> Vec<Signal> {
    OF_SUBJECT.find(words)
}

pub(crate) fn in_greeting(words: &str) -> Vec<Signal> {
    OF_GREETING.find(words)
}

pub(crate) fn in_text(words: &str) -> Vec<Signal> {
    OF_TEXT.find(words)
}

/// The words of a text in lower case and without accents, with one space between them and at each end. Signs of currencies are words.
pub(crate) fn plain_words(text: &str) -> String {
    if text.is_ascii() && !text.contains('$') {
        return plain_ascii_words(text);
    }

    let mut words = String::with_capacity(text.len() + 2);
    words.push(' ');
    for word in text.split(|it: char| it.is_ascii() && !it.is_ascii_alphanumeric() && it != '$') {
        if word.is_ascii() {
            word.chars().for_each(|character| add(character, &mut words));
        } else {
            search::fold(word)
                .chars()
                .for_each(|character| add(character, &mut words));
        }
        add(' ', &mut words);
    }
    words
}

/// The fast path of [`plain_words`] for ASCII text, which most texts are.
fn plain_ascii_words(text: &str) -> String {
    let mut words = format!(" {text} ").into_bytes();
    for octet in &mut words {
        *octet = if octet.is_ascii_alphanumeric() {
            octet.to_ascii_lowercase()
        } else {
            b' '
        };
    }
    words.dedup_by(|next, last| *next == b' ' && *last == b' ');
    String::from_utf8(words).unwrap_or_default()
}

fn add(character: char, words: &mut String) {
    match character {
        _ if character.is_ascii_alphanumeric() => words.push(character.to_ascii_lowercase()),
        // Accents, and characters without width, which hide words from filters.
        '\u{300}'..='\u{36f}' | '\u{ad}' | '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}' => {}
        '$' | '€' | '£' => {
            add(' ', words);
            words.extend([character, ' ']);
        }
        _ if character.is_alphanumeric() => words.extend(character.to_lowercase()),
        _ => words.extend((!words.ends_with(' ')).then_some(' ')),
    }
}
