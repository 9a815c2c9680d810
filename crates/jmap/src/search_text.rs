//! The words of a text condition (RFC 8621 §4.4.1), and the snippets that show where they are (§5).

use std::ops::Range;

use search::{fold, without_accents};

/// The longest search snippet in bytes, with its markup. The RFC sets this limit, and none for the subject.
const MAX_PREVIEW_OCTETS: usize = 255;
const MAX_SUBJECT_OCTETS: usize = 4096;
/// How many bytes of context a snippet shows before the first match.
const CONTEXT_OCTETS: usize = 40;

/// The words and quoted phrases of a text, all of which a message must contain.
pub fn search_words(mut text: &str) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        text = text.trim_start();
        let (word, rest) = phrase(text).unwrap_or_else(|| {
            let word = text.split(char::is_whitespace).next().unwrap_or_default();
            // The quote is not closed, as happens while the user is still typing, so it is ignored.
            (
                word.trim_start_matches('"').to_owned(),
                text.split_at(word.len()).1,
            )
        });
        if text.is_empty() {
            return all;
        }
        all.extend((!word.trim().is_empty()).then_some(word));
        text = rest;
    }
}

/// The phrase in quotes with which a text begins, and what follows it.
fn phrase(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let quote = characters.next().filter(|it| matches!(it, '"' | '\''))?;
    let mut phrase = String::new();
    loop {
        match characters.next()? {
            '\\' => phrase.push(characters.next()?),
            next if next == quote => return Some((phrase, characters.as_str())),
            next => phrase.push(next),
        }
    }
}

/// A subject as HTML with the [folded](fold) words marked; `None` if it has none.
pub fn marked_subject(subject: &str, words: &[String]) -> Option<String> {
    marked(subject, words, usize::MAX, MAX_SUBJECT_OCTETS)
}

/// The part of a text around the first of the search words, as HTML with the words marked; `None` if it has none.
pub fn marked_preview(text: &str, words: &[String]) -> Option<String> {
    marked(text, words, CONTEXT_OCTETS, MAX_PREVIEW_OCTETS)
}

/// Builds a search snippet: the text as HTML with the search words highlighted, starting up to `context` bytes before the first match.
/// `None` if no word matches.
fn marked(text: &str, words: &[String], context: usize, limit: usize) -> Option<String> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = words.iter().map(|word| without_accents(word).into_owned());
    let matches = matches(
        &text,
        &Vec::from_iter(words.filter(|word| !word.is_empty())),
        limit,
    );
    let first = matches.iter().map(|range| range.start).min()?;
    let start = match first.checked_sub(context) {
        None => 0,
        Some(start) => (start..first)
            .find(|at| text.as_bytes().get(*at) == Some(&b' '))
            .map_or(first, |at| at + 1),
    };
    let (mut html, mut is_open) = (String::new(), false);
    for (at, character) in text.char_indices().skip_while(|(at, _)| *at < start) {
        let is_match = matches.iter().any(|range| range.contains(&at));
        let tag = match (is_open, is_match) {
            (false, true) => "<mark>",
            (true, false) => "</mark>",
            _ => "",
        };
        let next = match character {
            '&' => format!("{tag}&amp;"),
            '<' => format!("{tag}&lt;"),
            '>' => format!("{tag}&gt;"),
            _ => format!("{tag}{character}"),
        };
        if html.len() + next.len() + "</mark>".len() > limit {
            break;
        }
        (html, is_open) = (html + &next, is_match);
    }
    Some(html + if is_open { "</mark>" } else { "" })
}

/// Where folded words are in a text, at most `limit` times each.
fn matches(text: &str, words: &[String], limit: usize) -> Vec<Range<usize>> {
    // For each octet of the folded text, the position of the character that it came from.
    let (mut folded, mut origins) = (String::new(), Vec::new());
    for (at, character) in text.char_indices() {
        match character.is_ascii() {
            true => folded.push(character.to_ascii_uppercase()),
            false => folded.push_str(&without_accents(&fold(character.encode_utf8(&mut [0; 4])))),
        }
        origins.resize(folded.len(), at as u32);
    }
    let range = |(at, word): (usize, &str)| {
        Some(*origins.get(at)? as usize..*origins.get(at + word.len() - 1)? as usize + 1)
    };
    words
        .iter()
        .filter(|word| !word.is_empty())
        .flat_map(|word| folded.match_indices(word).take(limit).filter_map(range))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_are_marked_and_the_rest_is_escaped() {
        let long = format!("{} needle {}", "word ".repeat(50), "<".repeat(100));
        let cut = format!("{}<mark>needle</mark> {}", "word ".repeat(7), "&lt;".repeat(48));
        for (text, words, expected) in [
            (
                "a <b>\n& c",
                &["b> &"][..],
                Some("a &lt;<mark>b&gt; &amp;</mark> c"),
            ),
            (
                "Grüße aus Köln",
                &["GRÜSSE", "ko"],
                Some("<mark>Grüße</mark> aus <mark>Kö</mark>ln"),
            ),
            ("abcd", &["abc", "bcd"], Some("<mark>abcd</mark>")),
            ("abcd", &["x"], None),
            (&long, &["needle"], Some(&cut)),
        ] {
            let words: Vec<_> = words.iter().map(|word| fold(word)).collect();
            assert_eq!(
                marked(text, &words, CONTEXT_OCTETS, MAX_PREVIEW_OCTETS).as_deref(),
                expected
            );
        }
    }

    #[test]
    fn quotes_make_phrases() {
        for (text, expected) in [
            (" a  b\tc ", &["a", "b", "c"][..]),
            (r#"a "b c" 'd \' e'f"#, &["a", "b c", "d ' e", "f"]),
            (r#"it's "not closed"#, &["it's", "not", "closed"]),
            (r#""" " " \"#, &["\\"]),
        ] {
            assert_eq!(search_words(text), expected, "{text}");
        }
    }
}
