//! The texts of an object that filters search, and the words that they search for.

use jmap::JmapError;
use serde_json::Value;

use crate::error::Result;

/// The most words in all conditions of a filter. Each word is searched in every item.
const MAX_WORDS: usize = 64;
/// The most bytes of the text of one condition.
const MAX_OCTETS: usize = 4096;

/// Folds a text for searching: in upper case and without accents, so that `muller` finds Müller.
pub(crate) fn fold(text: &str) -> String {
    ::search::without_accents(&::search::fold(text)).into_owned()
}

/// The folded words and quoted phrases of a text. RFC 9610 §3.3.1
pub(crate) fn words(text: &str, count: &mut usize) -> Result<Vec<String>> {
    let words = (text.len() <= MAX_OCTETS).then(|| jmap::search_words(&fold(text)));
    *count += words.as_ref().map_or(0, Vec::len);
    let too_long = || JmapError::new("unsupportedFilter").because("the filter has too much text");
    Ok(words.filter(|_| *count <= MAX_WORDS).ok_or_else(too_long)?)
}

/// Adds the texts at a path as lines. In the path, `*` is any member or element, and `=kind` any element of that kind.
fn gather(value: &Value, path: &str, lines: &mut String) {
    let (step, rest) = path.split_once('/').unwrap_or((path, ""));
    match (step, value) {
        ("", Value::String(text)) => lines.extend([text, "\n"]),
        ("", Value::Object(set)) => set.keys().for_each(|key| lines.extend([key, "\n"])),
        ("*", Value::Object(members)) => members.values().for_each(|it| gather(it, rest, lines)),
        (_, Value::Array(elements)) => {
            let is_meant = |it: &&Value| step.strip_prefix('=').is_none_or(|kind| it["kind"] == kind);
            elements
                .iter()
                .filter(is_meant)
                .for_each(|it| gather(it, rest, lines));
        }
        _ => value.get(step).into_iter().for_each(|it| gather(it, rest, lines)),
    }
}

/// The texts at some paths, each as a line.
pub(crate) fn texts(value: &Value, paths: &[&str]) -> String {
    let mut lines = String::new();
    paths.iter().for_each(|path| gather(value, path, &mut lines));
    lines
}
