//! Splits a subject into prefixes such as `Re:` and the topic, to match a reply with its conversation.

use search::decode::header_value;

/// The longest subject prefix, in characters, that is taken for a usual reply marker, such as `Re`, `AW`, `Antw` or `回复`.
const MAX_REPLY_PREFIX_CHARACTERS: usize = 4;
/// The longest subject prefix, in characters, that is taken for a reply or forward marker because of its length alone, such as `Doorst`
/// or `Пересл`.
const MAX_PREFIX_CHARACTERS: usize = 6;
/// The known prefixes in the subjects of replies and read receipts that are too long to be recognised by their length.
const LONG_PREFIXES: [&str; 10] = [
    "accepted",
    "antwort",
    "automatic reply",
    "declined",
    "gelesen",
    "not read",
    "odpověď",
    "tentative",
    "trả lời",
    "відповідь",
];

/// A subject, decoded and in lower case.
#[derive(Clone, Default)]
pub(super) struct Subject {
    /// The texts before each colon, such as `re` and `fwd`. A colon in a time of day does not count.
    prefixes: Vec<String>,
    rest: String,
}

impl Subject {
    pub(super) fn parse_field_value(value: &[u8]) -> Self {
        let text = header_value(value).to_lowercase();
        let mut subject = Self::default();
        let mut characters = text.chars().peekable();

        while let Some(character) = characters.next() {
            let is_in_time = subject
                .rest
                .ends_with(|character: char| character.is_ascii_digit())
                && characters.peek().is_some_and(char::is_ascii_digit);
            // Chinese and Japanese mail clients write a full-width colon.
            if matches!(character, ':' | '：') && !is_in_time {
                subject.prefixes.push(std::mem::take(&mut subject.rest));
            } else {
                subject.rest.push(character);
            }
        }
        subject
    }

    /// Whether the subject begins with the prefix of a reply, a forward or a read receipt. `Complaint: newsletter` does not.
    pub(super) fn has_answer_prefix(&self) -> bool {
        self.first_prefix().is_some_and(|word| {
            (1..=MAX_PREFIX_CHARACTERS).contains(&word.chars().count()) || LONG_PREFIXES.contains(&word)
        })
    }

    /// Whether the subject is empty or has a short reply prefix such as `Re:`, but not `Fwd:`. A mail client may have made up such a
    /// subject when it replied to a message whose own subject it could not use.
    pub(super) fn may_be_client_generated(&self) -> bool {
        match self.first_prefix() {
            Some("fw" | "fwd") => false,
            Some(word) => (1..=MAX_REPLY_PREFIX_CHARACTERS).contains(&word.chars().count()),
            None => self.rest.trim().is_empty(),
        }
    }

    /// Whether the subject has a prefix of any kind. Every mail client adds a prefix to the subject of a forward.
    pub(super) const fn has_prefix(&self) -> bool {
        !self.prefixes.is_empty()
    }

    /// The part of the subject that a message shares with its replies: the text after the prefixes, without white space. Hashes of
    /// the topic are stored, so this function must not change.
    pub(super) fn topic(&self) -> String {
        // Strip a closing bracket, because Mutt gives a forward the subject `[sender: subject]`.
        self.rest
            .trim_end_matches([']', ' ', '\r', '\n'])
            .split_whitespace()
            .collect()
    }

    /// The first prefix, without a gateway's tag or a reply counter: `re` for `[EXT] Re[2]:`.
    fn first_prefix(&self) -> Option<&str> {
        let prefix = self.prefixes.first()?.trim_start();
        let untagged = prefix.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let word = untagged.map_or(prefix, |(_, word)| word);
        Some(word.trim_matches(|character: char| !character.is_alphabetic()))
    }
}

#[cfg(test)]
mod tests {
    use super::Subject;

    #[test]
    fn a_time_of_day_belongs_to_the_topic() {
        for text in [
            "Call at 10:00",
            "Re: Fwd: call at 10:00",
            "[a@b.example: Call at 10:00]\r\n",
        ] {
            assert_eq!(Subject::parse_field_value(text.as_bytes()).topic(), "callat10:00");
        }
    }

    #[test]
    fn only_the_prefix_of_an_answer_counts() {
        for (text, is_answer) in [
            ("Re: Order", true),
            ("RE[2] : Order", true),
            ("回复：Order", true),
            ("Antwort: Order", true),
            ("Complaint: Order", false),
            ("[EXT] Doorst: Order", true),
            ("12:30 Order", false),
            ("Call 10:00", false),
            ("Order", false),
        ] {
            assert_eq!(
                Subject::parse_field_value(text.as_bytes()).has_answer_prefix(),
                is_answer,
                "{text}"
            );
        }
    }
}
