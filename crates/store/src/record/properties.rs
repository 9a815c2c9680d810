//! Subscriptions, access control lists, IMAP metadata, and the highest UID that was reported as `\Recent`.
//!
//! Each record is deleted with the mailbox or account that it belongs to. But an entry in another record, such as a grantee in an
//! access control list, may still name a deleted mailbox or account. Reads leave such stale entries out, and later commands
//! remove them. This is safe because ids are never reused.
//!
//! The stale entries are not removed when an account is deleted, because that could take more writes than one command may make.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use message::id::{AccountId, MailboxId};
use serde::{Deserialize, Serialize};

use super::mailbox::{DEFAULT_MAILBOXES, MailboxName, Rights, Uid};

/// How many mailbox names an account may subscribe to.
pub const MAX_SUBSCRIPTIONS: usize = 2000;
/// How many accounts a mailbox may be shared with.
pub const MAX_GRANTEES: usize = 100;
/// How many mailboxes may be shared with an account.
pub const MAX_SHARED: usize = 2000;
/// How many IMAP METADATA entries a mailbox or an account may have. The limit applies separately to the shared entries and to
/// each user's private entries.
pub const MAX_METADATA_ENTRIES: usize = 64;
/// Maximum total size in bytes of the names and values of IMAP METADATA entries. The limit applies separately to the shared
/// entries and to each user's private entries.
pub const MAX_METADATA_OCTETS: usize = 64 << 10;

/// The mailbox names that an account is subscribed to. The mailboxes need not exist. RFC 9051 §6.3.7
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriptions(pub BTreeSet<MailboxName>);

impl Default for Subscriptions {
    /// An account without stored subscriptions is subscribed to the default mailboxes that every new account gets.
    fn default() -> Self {
        let names = DEFAULT_MAILBOXES
            .iter()
            .flat_map(|(name, _)| MailboxName::new(name));
        Self(names.collect())
    }
}

/// The rights of other accounts to a mailbox. The mailbox's owner always has all rights. RFC 4314
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl(pub BTreeMap<AccountId, Rights>);

/// The index of the mailboxes that other accounts have shared with one account, by naming it in their [`Acl`]. Each entry has the
/// mailbox's owner and id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedMailboxes(pub BTreeSet<(AccountId, MailboxId)>);

/// IMAP metadata entries by name (RFC 5464): shared entries under `None`, and private entries under their user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata(pub BTreeMap<Option<AccountId>, BTreeMap<String, Bytes>>);

/// Messages up to this UID were reported as `\Recent` to a session. RFC 3501 §2.3.2
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentMark(pub Uid);
