//! The characters of a file, and how they are cited in a report.

use search::decode::charset;

/// The most characters of a value that a report quotes.
const MAX_CITED: usize = 60;

pub(crate) struct Decoded {
    /// The decoded text, with lines that end in LF.
    pub(crate) text: String,
    /// A note for the report, if the character set was guessed.
    pub(crate) note: Option<String>,
}

pub(crate) fn decode(file: &[u8]) -> Decoded {
    let label = unicode_label(file);
    let is_guessed = label.is_none() && str::from_utf8(file).is_err();

    // Only Excel's "CSV (Macintosh)" ends lines with CR. Text that is labelled UTF-8 but is not has its character set guessed.
    let is_macintosh = is_guessed && file.contains(&b'\r') && !file.contains(&b'\n');
    let label = label.unwrap_or(if is_macintosh { "macintosh" } else { "utf-8" });
    let text = charset(label.as_bytes(), file).unwrap_or_default();

    // DOS ends a file with Ctrl-Z. Files that were joined have a byte order mark in the middle.
    let text = text.trim_end_matches(['\u{1a}', '\0']).replace('\u{feff}', "");
    let text = text
        .replace("\r\r\n", "\n")
        .replace("\r\n", "\n")
        .replace('\r', "\n");

    let note = if let Some(word) = word_with(&text, |it| it == char::REPLACEMENT_CHARACTER) {
        Some(format!(
            "some characters of the file are unreadable, as in {word}"
        ))
    } else if is_guessed {
        word_with(&text, |it| !it.is_ascii())
            .map(|word| format!("the character set was guessed; if {word} is wrong, save the file as UTF-8"))
    } else {
        None
    };
    Decoded { text, note }
}

/// Detects UTF-16 and UTF-32 by their byte order mark, or by the zeros beside separators and line ends.
fn unicode_label(file: &[u8]) -> Option<&'static str> {
    match file {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("utf-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some("utf-16"),
        _ if file.iter().take(256).filter(|byte| **byte == 0).count() > 3 => Some("utf-16"),
        _ => None,
    }
}

fn word_with(text: &str, is_wanted: fn(char) -> bool) -> Option<String> {
    let mut words = text.split(|it: char| it.is_ascii() && !it.is_ascii_alphanumeric());
    words.find(|word| word.contains(is_wanted)).map(quoted)
}

/// The beginning of a text, on one line.
pub(crate) fn shortened(text: &str) -> String {
    let characters = text.chars().take(MAX_CITED);
    let mut short = String::from_iter(characters.map(|it| if it.is_control() { ' ' } else { it }));
    if text.chars().nth(MAX_CITED).is_some() {
        short.push('…');
    }
    short
}

pub(crate) fn quoted(text: &str) -> String {
    format!("\"{}\"", shortened(text))
}
