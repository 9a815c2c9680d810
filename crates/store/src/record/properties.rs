//! Subscriptions, access control lists, IMAP metadata, and the highest UID that was reported as `\Recent`.
//!
//! Each record is deleted with its mailbox or account. An entry that names another mailbox or account may outlive it: reads
//! leave such entries out, and later commands remove them. This is safe because ids are never reused.
//!
//! Removing these entries together with an account could take more writes than one command may make.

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
/// How many shared metadata entries, and how many private entries of each user, a mailbox or an account may have.
pub const MAX_METADATA_ENTRIES: usize = 64;
/// Maximum total size in bytes of the names and values of the shared metadata entries, and of each user's private entries.
pub const MAX_METADATA_OCTETS: usize = 64 << 10;

/// The mailbox names that an account is subscribed to. The mailboxes need not exist. RFC 9051 §6.3.7
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriptions(pub BTreeSet<MailboxName>);

impl Default for Subscriptions {
    /// An account without this record is subscribed to the mailboxes of a new account.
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

/// The index of the mailboxes whose [`Acl`] names an account, with their owners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedMailboxes(pub BTreeSet<(AccountId, MailboxId)>);

/// IMAP metadata entries by name (RFC 5464): shared entries under `None`, and private entries under their user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata(pub BTreeMap<Option<AccountId>, BTreeMap<String, Bytes>>);

/// Messages up to this UID were reported as `\Recent` to a session. RFC 3501 §2.3.2
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentMark(pub Uid);
