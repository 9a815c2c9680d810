//! What is known of an account that is a copy of one on another server. These records are written with [`Save`](crate::command::Save).

use std::collections::BTreeMap;

use message::id::MailboxId;
use serde::{Deserialize, Serialize};

use super::{
    Record,
    mailbox::{MailboxName, ModSeq},
    records,
};

records! {
    Mirror: "mirror of an account",
    UniqueIds: "unique-ids of POP3",
}

/// An account whose mailboxes follow those on another server, or did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// Names the other server.
    pub source: String,
    /// Set when users have moved here. From then on, mail is only added.
    pub is_finished: bool,
    /// By the name that the folder got here.
    pub folders: BTreeMap<MailboxName, MirroredFolder>,
}

/// A folder of the other server, as it was when it was last copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredFolder {
    /// Its copy.
    pub mailbox: MailboxId,
    /// Its UIDVALIDITY there.
    pub uid_validity: u32,
    /// Its UIDNEXT there.
    pub uid_next: u32,
    /// Its HIGHESTMODSEQ there; 0 if that server has none.
    pub modseq: u64,
    /// How many of its messages the copy has.
    pub messages: u32,
    /// The HIGHESTMODSEQ of the copy, if that was complete.
    pub complete_at: Option<ModSeq>,
}

/// The answers that another server gave to UIDL, by UID, for at most [`UIDS_PER_RECORD`] messages of an INBOX.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueIds(pub BTreeMap<u32, String>);

/// With unique-ids of [`MAX_UNIQUE_ID_BYTES`], a record still fits one command.
pub const UIDS_PER_RECORD: u32 = 1024;
/// RFC 1939 §7 allows 70 bytes, but Dovecot sends whole file names if it is told to.
pub const MAX_UNIQUE_ID_BYTES: usize = 240;
