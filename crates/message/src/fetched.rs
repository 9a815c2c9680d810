//! The mark of a message that was fetched from a connected account.
//!
//! The mark is the first of the header fields that this server adds and stores apart from the text, so no sender can write it.

use crate::{field::split_header, mailbox::SystemFlags, time::Timestamp};

const FIELD: &str = "X-Angarium-Fetched: ";

/// The IMAP flags that a fetched message keeps from its provider.
const KEPT_FLAGS: [(&str, SystemFlags); 3] = [
    ("seen", SystemFlags::SEEN),
    ("answered", SystemFlags::ANSWERED),
    ("flagged", SystemFlags::FLAGGED),
];

/// What the delivery must know of a fetched message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchedMark {
    /// When the provider received the message.
    pub date: Timestamp,
    /// The flags at the provider.
    pub flags: SystemFlags,
}

impl FetchedMark {
    /// The whole header field. `source` is the user's address at the provider, by which rules can sort.
    pub fn field(self, source: &str) -> String {
        let mut field = format!("{FIELD}{source};\r\n\t{}", self.date.rfc3339());
        for (name, flag) in KEPT_FLAGS {
            if self.flags.has(flag) {
                field.push(' ');
                field.push_str(name);
            }
        }
        field + "\r\n"
    }

    /// Parses the header field that marks a message as fetched from another provider. Must be given only the header fields that this
    /// server has added.
    pub fn of_fields(fields: &[u8]) -> Option<Self> {
        if !fields.starts_with(FIELD.as_bytes()) {
            return None;
        }
        let field = str::from_utf8(split_header(fields).next()?).ok()?;
        let mut words = field.rsplit(';').next()?.split_whitespace();
        let date = Timestamp::parse_rfc3339(words.next()?)?;

        let mut flags = SystemFlags::NONE;
        for (name, flag) in KEPT_FLAGS {
            if words.clone().any(|word| word == name) {
                flags = flags.with(flag);
            }
        }
        Some(Self { date, flags })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_field_is_a_mark() {
        for date in [Timestamp::EPOCH, Timestamp::from_secs(1_700_000_000)] {
            let mark = FetchedMark {
                date,
                flags: SystemFlags::SEEN,
            };
            let field = mark.field("\"a; flagged\"@example.net");

            assert_eq!(
                FetchedMark::of_fields(format!("{field}A: b; c\r\n").as_bytes()),
                Some(mark)
            );
            assert_eq!(
                FetchedMark::of_fields(format!("A: b\r\n{field}").as_bytes()),
                None
            );
        }
    }
}
