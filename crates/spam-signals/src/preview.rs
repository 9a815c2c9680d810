//! What may be shown of a message that is suspected: plain text without links, and without characters that a terminal or a page acts on.

use crate::Letter;

/// The most characters that a preview shows of the text, and of any other value.
const MAX_TEXT: usize = 1000;
const MAX_LINE: usize = 200;
const MAX_FILES: usize = 10;

/// What may be shown of a suspected message. Each field is one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preview {
    /// The name and the address in From.
    pub author: String,
    /// The subject; empty if there is none.
    pub subject: String,
    /// The beginning of what a reader would see.
    pub text: String,
    /// The names of the first attachments.
    pub files: Vec<String>,
}

impl Letter {
    /// A preview of the message that is safe to show, even if the message is spam.
    #[must_use]
    pub fn preview(&self) -> Preview {
        let name = without_links(&line(&self.author.name, MAX_LINE));
        let address = line(&self.author.address, MAX_LINE);
        Preview {
            author: if name.is_empty() {
                address
            } else {
                format!("{name} <{address}>")
            },
            subject: without_links(&line(&self.subject, MAX_LINE)),
            text: without_links(&line(&self.text, MAX_TEXT)),
            files: self
                .files
                .iter()
                .take(MAX_FILES)
                .map(|file| line(&file.name, MAX_LINE))
                .collect(),
        }
    }
}

fn line(text: &str, most: usize) -> String {
    let is_shown =
        |it: &char| !it.is_control() && !matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let spaced = text.split_whitespace().flat_map(|word| word.chars().chain([' ']));
    String::from_iter(spaced.filter(is_shown).take(most))
        .trim_end()
        .to_owned()
}

/// Makes the links in a line unusable, because mail clients and terminals turn all that looks like a link into one.
fn without_links(line: &str) -> String {
    let disarm = |word: &str| {
        let is_name = word
            .split_once('.')
            .is_some_and(|(_, rest)| rest.contains(char::is_alphabetic));
        if is_name || word.contains("://") {
            word.replace("://", "[:]//").replace('.', "[.]")
        } else {
            word.to_owned()
        }
    };
    Vec::from_iter(line.split(' ').map(disarm)).join(" ")
}
