//! Keys of mailboxes, their messages, usage and limits.
//!
//! Everything in a mailbox is found by the mailbox's id, which is unique, so that these keys need not contain
//! the account.

use std::ops::RangeInclusive;

use message::id::{AccountId, BlobId, MailboxId, TenantId};
use serde::{Deserialize, Serialize};

use super::{Key, KeyRange, Partition, Table, TableId, successor, tables};
use crate::record::{
    mailbox::{
        BlobTombstone, ChangeMark, Keywords, Mailbox, MailboxMessage, MailboxName, MailboxState,
        MailboxTombstone, MessageSummary, ModSeq, Named, Uid, Vanished,
    },
    properties::{Acl, Metadata, RecentMark, SharedMailboxes, Subscriptions},
    state::{AccountState, TenantState},
};

tables! {
    /// Usage, limits and counters of tenants.
    TENANT_STATES: Table<(), TenantState> = (Mailbox, b't');
    /// Usage, limits and counters of accounts.
    ACCOUNT_STATES: Table<AccountId, AccountState> = (Mailbox, b'a');
    /// Names of mailboxes.
    NAMES: Table<(AccountId, MailboxName), Named> = (Mailbox, b'n');
    /// Names and owners of mailboxes.
    MAILBOXES: Table<MailboxId, Mailbox> = (Mailbox, b'x');
    /// Counters of mailboxes: UIDs, MODSEQ, usage.
    STATES: Table<MailboxId, MailboxState> = (Mailbox, b's');
    /// Messages.
    MESSAGES: Table<(MailboxId, Uid), MailboxMessage> = (Mailbox, b'm');
    /// What is written once of each message: envelope, body structure, header fields.
    SUMMARIES: Table<(MailboxId, Uid), MessageSummary> = (Summary, b'm');
    /// The keywords of mailboxes.
    KEYWORDS: Table<MailboxId, Keywords> = (Mailbox, b'k');
    /// The index of messages whose flags have changed.
    CHANGED: Table<(MailboxId, ModSeq, Uid), ChangeMark> = (Mailbox, b'c');
    /// UIDs of expunged messages.
    VANISHED: Table<(MailboxId, ModSeq), Vanished> = (Mailbox, b'v');
    /// Subscriptions of accounts.
    SUBSCRIPTIONS: Table<AccountId, Subscriptions> = (Mailbox, b'u');
    /// Access control lists.
    ACLS: Table<MailboxId, Acl> = (Mailbox, b'l');
    /// The mailboxes that are shared with each account.
    SHARED: Table<AccountId, SharedMailboxes> = (Mailbox, b'h');
    /// Metadata of accounts.
    ACCOUNT_METADATA: Table<AccountId, Metadata> = (Mailbox, b'd');
    /// Metadata of mailboxes.
    MAILBOX_METADATA: Table<MailboxId, Metadata> = (Mailbox, b'e');
    /// Marks for `\Recent`.
    RECENT_MARKS: Table<MailboxId, RecentMark> = (Mailbox, b'r');
    /// Deleted mailboxes whose messages are still there.
    TOMBSTONES: Table<MailboxId, MailboxTombstone> = (Mailbox, b'z');
    /// Deleted blobs whose chunks are still there.
    BLOB_TOMBSTONES: Table<BlobId, BlobTombstone> = (Mailbox, b'y');
}

/// Usage, limits and counters of a tenant.
#[must_use]
pub fn tenant_state(tenant: TenantId) -> Key {
    TENANT_STATES.key(tenant, Partition::OF_TENANT, &[])
}

/// Usage, limits and counters of an account.
#[must_use]
pub fn account_state(tenant: TenantId, account: AccountId) -> Key {
    ACCOUNT_STATES.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// The subscriptions of an account.
pub(crate) fn subscriptions(tenant: TenantId, account: AccountId) -> Key {
    SUBSCRIPTIONS.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// The mailboxes that are shared with an account.
pub(crate) fn shared(tenant: TenantId, account: AccountId) -> Key {
    SHARED.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// The metadata of an account, or of one of its mailboxes.
pub(crate) fn metadata(tenant: TenantId, account: AccountId, mailbox: Option<MailboxId>) -> Key {
    let partition = Partition::of_account(account);
    match mailbox {
        Some(mailbox) => MAILBOX_METADATA.key(tenant, partition, &[mailbox.as_bytes()]),
        None => ACCOUNT_METADATA.key(tenant, partition, &[account.as_bytes()]),
    }
}

/// The name of a mailbox.
#[must_use]
pub fn name(tenant: TenantId, account: AccountId, name: &MailboxName) -> Key {
    let parts = [account.as_bytes(), name.as_str().as_bytes()];
    NAMES.key(tenant, Partition::of_account(account), &parts)
}

/// The keys of all names of an account.
pub(crate) fn names(tenant: TenantId, account: AccountId) -> KeyRange {
    NAMES
        .key(tenant, Partition::of_account(account), &[account.as_bytes()])
        .into_range()
}

/// What is left of a deleted mailbox. Tombstones of a tenant have one prefix, so that one scan finds them.
#[must_use]
pub fn tombstone(tenant: TenantId, mailbox: MailboxId) -> Key {
    TOMBSTONES.key(tenant, Partition::OF_TENANT, &[mailbox.as_bytes()])
}

/// What is left of a deleted blob.
#[must_use]
pub fn blob_tombstone(tenant: TenantId, blob: BlobId) -> Key {
    BLOB_TOMBSTONES.key(tenant, Partition::OF_TENANT, &[blob.as_bytes()])
}

/// A mailbox or a collection, with all that is needed to find its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MailboxKey {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The mailbox's owner, who decides the partition.
    pub account: AccountId,
    /// The mailbox.
    pub mailbox: MailboxId,
}

impl MailboxKey {
    /// A mailbox of an account.
    #[must_use]
    pub const fn new(tenant: TenantId, account: AccountId, mailbox: MailboxId) -> Self {
        Self {
            tenant,
            account,
            mailbox,
        }
    }

    /// The key of a record of this mailbox.
    pub(crate) fn key(&self, table: &TableId, parts: [&[u8]; 2]) -> Key {
        let [first, second] = parts;
        let partition = Partition::of_account(self.account);
        table.key(self.tenant, partition, &[self.mailbox.as_bytes(), first, second])
    }

    /// The keys of all records of this mailbox in a table.
    pub(crate) fn all(&self, table: &TableId) -> KeyRange {
        self.key(table, [&[], &[]]).into_range()
    }

    /// The keys of the messages with these UIDs in a table.
    pub(crate) fn uids(&self, table: &TableId, uids: &RangeInclusive<Uid>) -> KeyRange {
        let key = |uid: &Uid| self.key(table, [&uid.get().to_be_bytes(), &[]]).bytes;
        let (first, end) = (key(uids.start()), successor(&key(uids.end())));
        KeyRange::all(table.space).starting(first).before(end)
    }

    /// Name and owner.
    #[must_use]
    pub fn mailbox(&self) -> Key {
        self.key(&MAILBOXES, [&[], &[]])
    }

    /// Counters.
    #[must_use]
    pub fn state(&self) -> Key {
        self.key(&STATES, [&[], &[]])
    }

    /// A message.
    #[must_use]
    pub fn message(&self, uid: Uid) -> Key {
        self.key(&MESSAGES, [&uid.get().to_be_bytes(), &[]])
    }

    /// The summary of a message.
    #[must_use]
    pub fn summary(&self, uid: Uid) -> Key {
        self.key(&SUMMARIES, [&uid.get().to_be_bytes(), &[]])
    }

    /// The keywords of its messages.
    #[must_use]
    pub fn keywords(&self) -> Key {
        self.key(&KEYWORDS, [&[], &[]])
    }

    /// Its access control list.
    pub(crate) fn acl(&self) -> Key {
        self.key(&ACLS, [&[], &[]])
    }

    /// Its mark for `\Recent`.
    pub(crate) fn recent(&self) -> Key {
        self.key(&RECENT_MARKS, [&[], &[]])
    }

    /// The index entry of a message whose flags changed.
    #[must_use]
    pub fn changed(&self, modseq: ModSeq, uid: Uid) -> Key {
        self.key(&CHANGED, [&modseq.get().to_be_bytes(), &uid.get().to_be_bytes()])
    }

    /// The UIDs that were expunged at a MODSEQ.
    #[must_use]
    pub fn vanished(&self, modseq: ModSeq) -> Key {
        self.key(&VANISHED, [&modseq.get().to_be_bytes(), &[]])
    }

    /// What is left after its deletion.
    #[must_use]
    pub fn tombstone(&self) -> Key {
        tombstone(self.tenant, self.mailbox)
    }
}
