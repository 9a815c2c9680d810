//! What lists show of a message, and the names of flags.

use message::{
    ImapEnvelope,
    mailbox::{Flags, Keyword, MAX_KEYWORDS, SystemFlags},
    structure::{ImapAddress, RawText},
};
use operation_schema::{Octets, Problem, Time};
use schemars::JsonSchema;
use search::decode::header_value;
use serde::Serialize;

use crate::account::StoredMail;

/// The header fields that an overview is made from.
pub(crate) const FIELDS: [&str; 5] = ["from", "to", "cc", "subject", "message-id"];

/// The names of system flags, as in JMAP (RFC 8621 §4.1.1), which has no `$deleted`.
const SYSTEM_FLAGS: [(&str, SystemFlags); 5] = [
    ("$seen", SystemFlags::SEEN),
    ("$answered", SystemFlags::ANSWERED),
    ("$flagged", SystemFlags::FLAGGED),
    ("$deleted", SystemFlags::DELETED),
    ("$draft", SystemFlags::DRAFT),
];

/// A message in a mailbox.
#[derive(Serialize, JsonSchema)]
pub struct MailOverview {
    /// The message's id, which changes when the message is moved.
    id: String,
    received: Time,
    /// The address of the first author.
    from: Option<String>,
    subject: Option<String>,
    /// $seen, $answered, $flagged, $deleted, $draft, and keywords.
    flags: Vec<String>,
    size: Octets,
    from_name: Option<String>,
    to: Vec<String>,
    cc: Vec<String>,
    message_id: Option<String>,
}

impl MailOverview {
    pub(crate) fn of(mail: &StoredMail, envelope: &ImapEnvelope) -> Self {
        let decoded = |text: &RawText| header_value(text.as_bytes());
        Self {
            id: mail.id.to_string(),
            received: mail.row.internal_date.into(),
            from: addresses(&envelope.from).next(),
            subject: envelope.subject.as_ref().map(decoded),
            flags: flag_names(&mail.flags),
            size: Octets(mail.row.size.into()),
            from_name: match envelope.from.first() {
                Some(ImapAddress::Mailbox { name, .. }) => name.as_ref().map(decoded),
                _ => None,
            },
            to: addresses(&envelope.to).collect(),
            cc: addresses(&envelope.cc).collect(),
            message_id: envelope.message_id.as_ref().map(ToString::to_string),
        }
    }
}

/// The addresses of a header field, also those in groups. They need not be valid.
pub(crate) fn addresses(list: &[ImapAddress]) -> impl Iterator<Item = String> {
    list.iter().filter_map(ImapAddress::text)
}

pub(crate) fn flag_names(flags: &Flags) -> Vec<String> {
    let system = SYSTEM_FLAGS.iter().filter(|(_, flag)| flags.system.has(*flag));
    let keywords = flags.keywords().iter().map(Keyword::as_str);
    system
        .map(|(name, _)| *name)
        .chain(keywords)
        .map(str::to_owned)
        .collect()
}

pub(crate) fn parse_flags(names: &[String], field: &str) -> Result<Flags, Problem> {
    let wrong = |why| Problem::usage(why).in_field(field);
    if names.len() > MAX_KEYWORDS {
        return Err(wrong(format!("expected at most {MAX_KEYWORDS} flags")));
    }
    let (mut system, mut keywords) = (SystemFlags::NONE, Vec::new());
    for name in names {
        match SYSTEM_FLAGS
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
        {
            Some((_, flag)) => system = system.with(*flag),
            None => keywords.push(Keyword::new(name).map_err(|why| wrong(format!("{name:?} is {why}")))?),
        }
    }
    Ok(Flags::new(system, keywords))
}
