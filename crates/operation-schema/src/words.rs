//! Splits lines into words, as a shell does.

use std::ffi::OsString;

use crate::Problem;

/// The longest line, in bytes.
pub const MAX_LINE: usize = 64 << 10;

/// The most words of a line.
pub const MAX_WORDS: usize = 256;

/// A word of a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParsedWord {
    /// The word without quotes.
    pub text: String,
    /// The position at which the word starts in the line, including its opening quote.
    pub start: usize,
    /// The quote that is not closed at the end of the line.
    pub open: Option<char>,
}

/// Splits a line at spaces outside of quotes. A backslash quotes the next character, except between `'`.
///
/// # Errors
/// Fails if the line has too many bytes or words, or a quote is not closed.
pub fn split(line: &str) -> Result<Vec<String>, Problem> {
    let closed = |word: ParsedWord| match word.open {
        None => Ok(word.text),
        Some(_) => Err(Problem::usage("a quote is not closed")),
    };
    split_partial(line)?.into_iter().map(closed).collect()
}

/// Splits a line that is still being typed, and so may end within quotes.
///
/// # Errors
/// Fails if the line has too many bytes or words.
pub fn split_partial(line: &str) -> Result<Vec<ParsedWord>, Problem> {
    if line.len() > MAX_LINE {
        return Err(Problem::usage(format!(
            "the line is longer than {MAX_LINE} bytes"
        )));
    }
    let mut words: Vec<ParsedWord> = Vec::new();
    let mut current: Option<ParsedWord> = None;
    let mut quote = None;
    let mut characters = line.char_indices();
    while let Some((at, character)) = characters.next() {
        if quote.is_none() && character.is_whitespace() {
            words.extend(current.take());
            continue;
        }
        let word = current.get_or_insert_with(|| ParsedWord {
            text: String::new(),
            start: at,
            open: None,
        });
        match (quote, character) {
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None | Some('"'), '\\') => match characters.next() {
                Some((_, taken)) => word.text.push(taken),
                None => word.text.push('\\'),
            },
            _ => word.text.push(character),
        }
        word.open = quote;
    }
    words.extend(current);
    if words.len() > MAX_WORDS {
        return Err(Problem::usage(format!(
            "the line has more than {MAX_WORDS} words"
        )));
    }
    Ok(words)
}

/// Quotes a word if that is necessary for [`split`] or for a POSIX shell.
///
/// Administrators copy printed commands into a shell, and these can contain an address or a reply that a stranger has chosen.
#[must_use]
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "_@.,:/+=-".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Makes one word of a size that was typed as two: `--size 5 GB`, or `smtp.max_message_size 25 MB`.
///
/// A size without a unit is an error, so no valid line changes its meaning.
#[must_use]
pub fn join_sizes(words: impl IntoIterator<Item = impl Into<OsString>>) -> Vec<OsString> {
    const UNITS: [&str; 13] = [
        "B", "K", "kB", "KiB", "M", "MB", "MiB", "G", "GB", "GiB", "T", "TB", "TiB",
    ];

    let mut joined: Vec<OsString> = Vec::new();
    for word in words {
        let word: OsString = word.into();
        let is_unit = UNITS.iter().any(|unit| word.eq_ignore_ascii_case(unit));
        let completes_size = is_unit && lacks_unit(&joined);
        match joined.last_mut() {
            Some(number) if completes_size => number.push(word),
            _ => joined.push(word),
        }
    }
    joined
}

/// Whether the words end with a bare number where a size belongs.
fn lacks_unit(words: &[OsString]) -> bool {
    let mut backwards = words.iter().rev().map(|word| word.to_str().unwrap_or_default());
    let last = backwards.next().unwrap_or_default();
    let before = backwards.next().unwrap_or_default();

    let is_setting = before.contains('.') && before.ends_with("_size");
    let number = match last.strip_prefix("--size=") {
        Some(number) => number,
        None if before == "--size" || is_setting => last,
        None => return false,
    };
    !number.is_empty() && number.chars().all(|c| matches!(c, '0'..='9' | '.' | ','))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_are_split_at_spaces_outside_of_quotes() {
        for (line, expected) in [
            ("", &[][..]),
            ("  tree \t /a  ", &["tree", "/a"]),
            ("a 'b \"c' \"d 'e\"", &["a", "b \"c", "d 'e"]),
            (r#"a\ b "c\"d" 'e\'"#, &["a b", "c\"d", "e\\"]),
            ("a''b \"\"", &["ab", ""]),
            ("a\\", &["a\\"]),
            ("J\u{fc}rgen\u{a0}x", &["J\u{fc}rgen", "x"]),
        ] {
            assert_eq!(split(line).unwrap(), expected, "{line:?}");
        }
        assert!(split("a 'b").is_err());
        let open = split_partial("a 'b").unwrap();
        assert_eq!((open[1].open, open[1].start), (Some('\''), 2));
    }

    #[test]
    fn a_posix_shell_reads_quoted_words_as_they_were() {
        let hostile = ["", "#ffcc00", "$(echo x)", "`echo x`", "'; echo x '", "a\nb"];
        let words: Vec<String> = (' '..='~')
            .flat_map(|c| [c.to_string(), format!("a{c}b")])
            .chain(hostile.map(str::to_owned))
            .collect();
        let arguments: String = words.iter().map(|word| format!(" {}", quoted(word))).collect();
        let output = Command::new("sh")
            .args(["-c", &format!(r"printf '%s\0'{arguments}")])
            .output();
        let printed = String::from_utf8(output.unwrap().stdout).unwrap();
        assert_eq!(printed.split_terminator('\0').collect::<Vec<_>>(), words);
    }

    #[test]
    fn only_a_size_is_joined_with_its_unit() {
        for (line, expected) in [
            ("a --size 5 GB --messages 7", "a --size 5GB --messages 7"),
            ("--size=1.5 gb a", "--size=1.5gb a"),
            ("smtp.max_message_size 25 MB", "smtp.max_message_size 25MB"),
            // GB is the name of a tenant.
            ("--size 5GB GB", "--size 5GB GB"),
            ("--accounts 5 GB", "--accounts 5 GB"),
            ("--size 5 acme", "--size 5 acme"),
        ] {
            let expected = Vec::from_iter(expected.split(' ').map(OsString::from));
            assert_eq!(join_sizes(line.split(' ')), expected, "{line}");
        }
    }

    #[test]
    fn length_and_words_are_limited() {
        assert!(split(&"a".repeat(MAX_LINE + 1)).is_err());
        assert!(split(&"a ".repeat(MAX_WORDS)).is_ok());
        assert!(split(&"a ".repeat(MAX_WORDS + 1)).is_err());
        assert!(split(&format!("{}a", "a ".repeat(MAX_WORDS))).is_err());
    }

    proptest! {
        #[test]
        fn splitting_undoes_quoting(words in prop::collection::vec("\\PC{0,12}", 0..6)) {
            let line: Vec<String> = words.iter().map(|word| quoted(word)).collect();
            prop_assert_eq!(split(&line.join(" ")).unwrap(), words);
        }

        #[test]
        fn no_line_causes_a_panic(line in ".*") {
            drop(split(&line));
        }
    }
}
