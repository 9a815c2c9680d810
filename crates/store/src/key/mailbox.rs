//! Keys of mailboxes, their messages, usage and limits.
//!
//! The records of a mailbox are found by the mailbox's id, which is unique, so their keys need not contain the account.

use std::ops::RangeInclusive;

use message::id::{AccountId, BlobId, MailboxId, TenantId};

use super::{Key, KeyRange, Partition, Table, TableId, next_possible_key, tables};
pub use crate::record::mailbox_key::MailboxKey;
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
    /// The index that leads from an account and a mailbox name to the mailbox's id.
    NAMES: Table<(AccountId, MailboxName), Named> = (Mailbox, b'n');
    /// Names and owners of mailboxes.
    MAILBOXES: Table<MailboxId, Mailbox> = (Mailbox, b'x');
    /// Counters of mailboxes: UIDs, MODSEQ, usage.
    STATES: Table<MailboxId, MailboxState> = (Mailbox, b's');
    /// The messages in mailboxes, by mailbox and UID.
    MESSAGES: Table<(MailboxId, Uid), MailboxMessage> = (Mailbox, b'm');
    /// The immutable IMAP summary of each message, by mailbox and UID: its envelope, body structure and header fields.
    SUMMARIES: Table<(MailboxId, Uid), MessageSummary> = (Summary, b'm');
    /// The list of IMAP keywords (custom flags) that each mailbox has.
    KEYWORDS: Table<MailboxId, Keywords> = (Mailbox, b'k');
    /// The index of messages whose flags have changed, by mailbox, the MODSEQ of the change, and UID.
    CHANGED: Table<(MailboxId, ModSeq, Uid), ChangeMark> = (Mailbox, b'c');
    /// The UIDs of expunged messages, by mailbox and the MODSEQ of the expunge.
    VANISHED: Table<(MailboxId, ModSeq), Vanished> = (Mailbox, b'v');
    /// The mailbox names that each account is subscribed to in IMAP.
    SUBSCRIPTIONS: Table<AccountId, Subscriptions> = (Mailbox, b'u');
    /// The access control list of each mailbox.
    ACLS: Table<MailboxId, Acl> = (Mailbox, b'l');
    /// The mailboxes that are shared with each account.
    SHARED: Table<AccountId, SharedMailboxes> = (Mailbox, b'h');
    /// The IMAP METADATA entries (RFC 5464) of each account.
    ACCOUNT_METADATA: Table<AccountId, Metadata> = (Mailbox, b'd');
    /// The IMAP METADATA entries (RFC 5464) of each mailbox.
    MAILBOX_METADATA: Table<MailboxId, Metadata> = (Mailbox, b'e');
    /// For each mailbox, the UID up to which messages were reported as `\Recent`.
    RECENT_MARKS: Table<MailboxId, RecentMark> = (Mailbox, b'r');
    /// Tombstones of deleted mailboxes whose messages are not removed yet.
    TOMBSTONES: Table<MailboxId, MailboxTombstone> = (Mailbox, b'z');
    /// Tombstones of deleted blobs whose chunks are not removed yet.
    BLOB_TOMBSTONES: Table<BlobId, BlobTombstone> = (Mailbox, b'y');
}

/// Returns the key of a tenant's usage, limits and counters.
#[must_use]
pub fn tenant_state(tenant: TenantId) -> Key {
    TENANT_STATES.key(tenant, Partition::OF_TENANT, &[])
}

/// Returns the key of an account's usage, limits and counters.
#[must_use]
pub fn account_state(tenant: TenantId, account: AccountId) -> Key {
    ACCOUNT_STATES.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// Returns the key of the record with the mailbox names that an account is subscribed to.
pub(crate) fn subscriptions_key(tenant: TenantId, account: AccountId) -> Key {
    SUBSCRIPTIONS.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// Returns the key of the index of mailboxes that are shared with an account.
pub(crate) fn shared_mailboxes_key(tenant: TenantId, account: AccountId) -> Key {
    SHARED.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// Returns the key of the IMAP metadata of an account, or of one of its mailboxes.
pub(crate) fn metadata_key(tenant: TenantId, account: AccountId, mailbox: Option<MailboxId>) -> Key {
    let partition = Partition::of_account(account);
    match mailbox {
        Some(mailbox) => MAILBOX_METADATA.key(tenant, partition, &[mailbox.as_bytes()]),
        None => ACCOUNT_METADATA.key(tenant, partition, &[account.as_bytes()]),
    }
}

/// Returns the key of the index entry that maps a mailbox name to the mailbox's id.
#[must_use]
pub fn name(tenant: TenantId, account: AccountId, name: &MailboxName) -> Key {
    let parts = [account.as_bytes(), name.as_str().as_bytes()];
    NAMES.key(tenant, Partition::of_account(account), &parts)
}

/// Returns the range of keys with the names of all mailboxes of an account.
pub(crate) fn mailbox_names_range(tenant: TenantId, account: AccountId) -> KeyRange {
    NAMES
        .key(tenant, Partition::of_account(account), &[account.as_bytes()])
        .into_range()
}

/// Returns the key of a deleted mailbox's tombstone. The tombstones of a tenant share a prefix, so that one scan finds them.
#[must_use]
pub fn tombstone(tenant: TenantId, mailbox: MailboxId) -> Key {
    TOMBSTONES.key(tenant, Partition::OF_TENANT, &[mailbox.as_bytes()])
}

/// Returns the key of a deleted blob's tombstone.
#[must_use]
pub fn blob_tombstone(tenant: TenantId, blob: BlobId) -> Key {
    BLOB_TOMBSTONES.key(tenant, Partition::OF_TENANT, &[blob.as_bytes()])
}

impl MailboxKey {
    /// Makes the value that identifies a mailbox, or a collection such as a calendar, from its tenant, its owner and its id.
    #[must_use]
    pub const fn new(tenant: TenantId, account: AccountId, mailbox: MailboxId) -> Self {
        Self {
            tenant,
            account,
            mailbox,
        }
    }

    /// Builds a key in `table` from this mailbox's id, followed by `parts`.
    pub(crate) fn build_key_in(&self, table: &TableId, parts: [&[u8]; 2]) -> Key {
        let [first, second] = parts;
        let partition = Partition::of_account(self.account);
        table.key(self.tenant, partition, &[self.mailbox.as_bytes(), first, second])
    }

    /// Returns the range of keys of all this mailbox's records in `table`.
    pub(crate) fn range_in(&self, table: &TableId) -> KeyRange {
        self.build_key_in(table, [&[], &[]]).into_range()
    }

    /// Returns the range of keys in `table` that belong to this mailbox's messages with these UIDs.
    pub(crate) fn uid_range_in(&self, table: &TableId, uids: &RangeInclusive<Uid>) -> KeyRange {
        let key = |uid: &Uid| self.build_key_in(table, [&uid.get().to_be_bytes(), &[]]).bytes;
        let first = key(uids.start());
        let end = next_possible_key(&key(uids.end()));
        KeyRange::all(table.space).starting(first).before(end)
    }

    /// Returns the key of the record with the mailbox's name and owner.
    #[must_use]
    pub fn mailbox(&self) -> Key {
        self.build_key_in(&MAILBOXES, [&[], &[]])
    }

    /// Returns the key of the mailbox's counters.
    #[must_use]
    pub fn state(&self) -> Key {
        self.build_key_in(&STATES, [&[], &[]])
    }

    /// Returns the key of the message with this UID.
    #[must_use]
    pub fn message(&self, uid: Uid) -> Key {
        self.build_key_in(&MESSAGES, [&uid.get().to_be_bytes(), &[]])
    }

    /// Returns the key of the IMAP summary (envelope, body structure and header fields) of the message with this UID.
    #[must_use]
    pub fn summary(&self, uid: Uid) -> Key {
        self.build_key_in(&SUMMARIES, [&uid.get().to_be_bytes(), &[]])
    }

    /// Returns the key of the mailbox's list of keywords.
    #[must_use]
    pub fn keywords(&self) -> Key {
        self.build_key_in(&KEYWORDS, [&[], &[]])
    }

    /// Returns the key of the mailbox's access control list.
    pub(crate) fn acl_key(&self) -> Key {
        self.build_key_in(&ACLS, [&[], &[]])
    }

    /// Returns the key of the record with the highest UID that the mailbox has reported as `\Recent`.
    pub(crate) fn recent_uid_key(&self) -> Key {
        self.build_key_in(&RECENT_MARKS, [&[], &[]])
    }

    /// Returns the key of a message's entry in the index of messages whose flags have changed.
    #[must_use]
    pub fn changed(&self, modseq: ModSeq, uid: Uid) -> Key {
        self.build_key_in(&CHANGED, [&modseq.get().to_be_bytes(), &uid.get().to_be_bytes()])
    }

    /// Returns the key of the record of UIDs that were expunged at a MODSEQ.
    #[must_use]
    pub fn vanished(&self, modseq: ModSeq) -> Key {
        self.build_key_in(&VANISHED, [&modseq.get().to_be_bytes(), &[]])
    }

    /// Returns the key of the tombstone that the mailbox leaves when it is deleted.
    #[must_use]
    pub fn tombstone(&self) -> Key {
        tombstone(self.tenant, self.mailbox)
    }
}
