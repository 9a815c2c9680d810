//! Ids and keywords as JMAP writes them.

use std::{fmt::Display, str::FromStr};

use message::{
    Id, MailboxId, MessageId, ThreadId,
    mailbox::{Flags, Keyword, MAX_KEYWORDS, SystemFlags},
};

/// The JMAP keywords that stand for IMAP's system flags. RFC 8621 §4.1.1
const SYSTEM_KEYWORDS: [(&str, SystemFlags); 4] = [
    ("$answered", SystemFlags::ANSWERED),
    ("$draft", SystemFlags::DRAFT),
    ("$flagged", SystemFlags::FLAGGED),
    ("$seen", SystemFlags::SEEN),
];

/// An id that is the same in JMAP and in IMAP. RFC 8474
pub trait ObjectId: Display + Sized {
    /// The letter with which the ids of this kind of object begin.
    const PREFIX: char;

    /// The id as clients see it, with its prefix.
    fn object_id(&self) -> String {
        format!("{}{self}", Self::PREFIX)
    }

    /// Accepts exactly what [`Self::object_id`] writes.
    fn from_object_id(text: &str) -> Option<Self>;
}

fn parse<T: FromStr + Display>(text: &str, prefix: char) -> Option<T> {
    let text = text.strip_prefix(prefix)?;
    text.parse().ok().filter(|id: &T| id.to_string() == text)
}

/// The thread of a JMAP email never changes, so a merge gives the email a new id, which ends with its new thread. RFC 8621 §3
pub(super) fn email_id(id: MessageId, stored_thread: ThreadId, thread: ThreadId) -> String {
    if thread == stored_thread {
        id.object_id()
    } else {
        format!("{}-{}", id.object_id(), thread.object_id())
    }
}

pub(super) fn split_email_id(text: &str) -> Option<(MessageId, Option<ThreadId>)> {
    match text.split_once('-') {
        Some((id, thread)) => Some((
            parse(id, MessageId::PREFIX)?,
            Some(ThreadId::from_object_id(thread)?),
        )),
        None => Some((parse(text, MessageId::PREFIX)?, None)),
    }
}

impl ObjectId for MessageId {
    const PREFIX: char = 'M';

    /// Also accepts the id that an email has in a merged thread.
    fn from_object_id(text: &str) -> Option<Self> {
        split_email_id(text).map(|(id, _)| id)
    }
}

impl ObjectId for MailboxId {
    const PREFIX: char = 'F';

    fn from_object_id(text: &str) -> Option<Self> {
        parse(text, Self::PREFIX)
    }
}

impl ObjectId for ThreadId {
    const PREFIX: char = 'T';

    fn from_object_id(text: &str) -> Option<Self> {
        parse(text, Self::PREFIX).map(Self::new)
    }
}

/// A collision-resistant 128-bit hash (BLAKE3) of a list of byte strings.
pub fn digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Id {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        let part = part.as_ref();
        hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    let mut octets = [0; 16];
    hasher.finalize_xof().fill(&mut octets);
    Id::from_bytes(octets)
}

/// Flags as keywords, in lower case.
#[must_use]
pub fn keyword_names(flags: &Flags) -> Vec<String> {
    let system = SYSTEM_KEYWORDS.iter().filter(|(_, flag)| flags.system.has(*flag));
    let others = flags.keywords().iter().map(|it| it.as_str().to_ascii_lowercase());
    system.map(|(name, _)| (*name).to_owned()).chain(others).collect()
}

/// `None` if a name is not a keyword, or if there are too many.
pub fn parse_keywords<'k>(names: impl IntoIterator<Item = &'k str>) -> Option<Flags> {
    let (mut system, mut others) = (SystemFlags::NONE, Vec::new());
    for name in names {
        match system_flag(name) {
            Some(flag) => system = system.with(flag),
            None => others.push(Keyword::new(name).ok()?),
        }
    }
    Some(Flags::new(system, others)).filter(|flags| flags.keywords().len() <= MAX_KEYWORDS)
}

/// The system flag that a keyword stands for.
pub(super) fn system_flag(name: &str) -> Option<SystemFlags> {
    let mut known = SYSTEM_KEYWORDS.iter();
    let found = known.find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, flag)| *flag)
}
