//! Keys of the records that assign messages to threads. A tenant's records share a prefix, so that the background cleanup finds
//! the records of deleted accounts.

use message::id::{AccountId, TenantId, ThreadId};

use super::{Key, KeyRange, Partition, Table, tables};
use crate::record::threads::{KnownThread, ThreadMerge};

tables! {
    /// The thread of each Message-ID that an account's messages have or refer to, by the hash of the Message-ID.
    KNOWN_THREADS: Table<(AccountId, ThreadId), KnownThread> = (Mailbox, b'i');
    /// Threads that were merged into other threads.
    THREAD_MERGES: Table<(AccountId, ThreadId), ThreadMerge> = (Mailbox, b'g');
}

/// The type of both thread tables, [`KNOWN_THREADS`] and [`THREAD_MERGES`].
pub type ThreadTable<R> = Table<(AccountId, ThreadId), R>;

impl<R> ThreadTable<R> {
    /// Returns the key of an account's record for a Message-ID hash or thread id.
    #[must_use]
    pub fn entry(&self, tenant: TenantId, account: AccountId, hash: ThreadId) -> Key {
        self.key(
            tenant,
            Partition::OF_TENANT,
            &[account.as_bytes(), &hash.get().to_be_bytes()],
        )
    }

    /// Returns the range of keys of all an account's records in this thread table.
    #[must_use]
    pub fn of_account(&self, tenant: TenantId, account: AccountId) -> KeyRange {
        self.key(tenant, Partition::OF_TENANT, &[account.as_bytes()])
            .into_range()
    }
}

pub(crate) fn is_thread_table_key(key: &Key) -> bool {
    KNOWN_THREADS.has(key) || THREAD_MERGES.has(key)
}
