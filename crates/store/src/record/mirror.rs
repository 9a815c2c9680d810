//! The state of an account whose mail is copied from another server during a migration. These records are written with
//! [`Save`](crate::command::Save).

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

/// The migration state of an account whose mailboxes mirror, or have mirrored, those on another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// The name of the server from which the mail is copied.
    pub source: String,
    /// Set when the migration's cutover is done, and the users work on this server. From then on, further runs of the migration
    /// only add mail.
    pub is_finished: bool,
    /// The mirrored folders, by their name on this server.
    pub folders: BTreeMap<MailboxName, MirroredFolder>,
}

/// The state of a folder on the other server when the folder was last copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredFolder {
    /// The local mailbox that is the folder's copy.
    pub mailbox: MailboxId,
    /// The folder's UIDVALIDITY on the other server.
    pub uid_validity: u32,
    /// The folder's UIDNEXT on the other server.
    pub uid_next: u32,
    /// The folder's HIGHESTMODSEQ on the other server; 0 if that server has none.
    pub modseq: u64,
    /// How many of the folder's messages the local copy has.
    pub messages: u32,
    /// The HIGHESTMODSEQ of the local copy at the end of the last run that copied the whole folder; `None` if the copy was
    /// incomplete.
    pub complete_at: Option<ModSeq>,
}

/// The POP3 unique-ids (UIDL) that messages had on another server, by UID, for at most [`UIDS_PER_RECORD`] messages of an INBOX.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueIds(pub BTreeMap<u32, String>);

/// How many UIDs one record of POP3 unique-ids covers. Even with ids of [`MAX_UNIQUE_ID_BYTES`], such a record fits into one
/// command.
pub const UIDS_PER_RECORD: u32 = 1024;
/// Maximum size in bytes of a migrated POP3 unique-id. RFC 1939 §7 allows 70 bytes, but Dovecot can be configured to send whole
/// file names.
pub const MAX_UNIQUE_ID_BYTES: usize = 240;
