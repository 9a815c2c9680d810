//! The generic command that writes or deletes a record which has one writer and depends on no other record.

use bytes::Bytes;
use message::id::{AccountId, BlobId, TenantId};
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit},
    key::{
        Key, Table,
        access::is_access_key,
        blob,
        jmap::JMAP_SUBSCRIPTIONS,
        people::{deleted_account, is_policy_key, profile},
        tenant_of,
        trail::TrailKey,
    },
    record::{
        self, Record, RecordError,
        people::{DeletedAccount, Profile},
        trail::TrailStep,
    },
};

/// Maximum size in bytes of a record that [`Save`] writes.
pub const MAX_SAVED_OCTETS: usize = 256 << 10;

/// Writes a whole record, or deletes it. The command is idempotent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Save {
    key: Key,
    value: Option<Bytes>,
    /// For compare and swap: the value that the key must have, where `Some(None)` means no record. `None` writes
    /// unconditionally.
    expected: Option<Option<Bytes>>,
}

impl Save {
    /// Creates the command that writes `record` under `name` in a table.
    ///
    /// # Errors
    /// Fails if the record cannot be encoded; see [`record::encode`].
    pub fn new<R: Record>(
        table: &Table<String, R>,
        tenant: TenantId,
        name: &str,
        record: &R,
    ) -> Result<Self, RecordError> {
        Ok(Self {
            key: table.named(tenant, name),
            value: Some(record::encode(record)?),
            expected: None,
        })
    }

    /// Creates the command that adds an entry ("step") to the delivery history of a recipient that has already left the spool.
    /// The command is rejected with [`Rejected::Stale`] if that entry exists.
    ///
    /// # Errors
    /// Fails if the step cannot be encoded; see [`record::encode`].
    pub fn later_step(tenant: TenantId, key: TrailKey, step: &TrailStep) -> Result<Self, RecordError> {
        Ok(Self {
            key: key.key(tenant),
            value: Some(record::encode(step)?),
            expected: Some(None),
        })
    }

    /// Replaces the record of a soft-deleted account. Use this only on a store that no server has open, because a running server
    /// could restore the account meanwhile.
    ///
    /// # Errors
    /// Fails if the record cannot be encoded; see [`record::encode`].
    pub fn deleted_account(
        tenant: TenantId,
        account: AccountId,
        deleted: &DeletedAccount,
    ) -> Result<Self, RecordError> {
        Ok(Self {
            key: deleted_account(tenant, account),
            value: Some(record::encode(deleted)?),
            expected: None,
        })
    }

    /// Replaces the profile of a soft-deleted account. Like [`Self::deleted_account`], use this only on a store that no server
    /// has open.
    ///
    /// # Errors
    /// Fails if the profile cannot be encoded; see [`record::encode`].
    pub fn profile_of_deleted(
        tenant: TenantId,
        account: AccountId,
        after: &Profile,
    ) -> Result<Self, RecordError> {
        let value = if *after == Profile::default() {
            None
        } else {
            Some(record::encode(after)?)
        };
        Ok(Self {
            key: profile(tenant, account),
            value,
            expected: None,
        })
    }

    /// Creates the command that deletes the record under `name` in a table.
    #[must_use]
    pub fn delete<R: Record>(table: &Table<String, R>, tenant: TenantId, name: &str) -> Self {
        Self::delete_key(table.named(tenant, name))
    }

    pub(crate) const fn delete_key(key: Key) -> Self {
        Self {
            key,
            value: None,
            expected: None,
        }
    }

    /// Turns this command into a compare and swap: it is rejected with [`Rejected::Stale`] unless the stored record equals
    /// `old`, or is absent if `old` is `None`.
    ///
    /// # Errors
    /// Fails if `old` cannot be encoded; see [`record::encode`].
    pub fn replacing<R: Record>(mut self, old: Option<&R>) -> Result<Self, RecordError> {
        self.expected = Some(old.map(record::encode).transpose()?);
        Ok(self)
    }

    /// A precondition for a [`Batch`](super::Batch): changes nothing, but is rejected with [`Rejected::Stale`] unless the stored
    /// record equals `record`, or is absent if `record` is `None`.
    ///
    /// # Errors
    /// Fails if the record cannot be encoded; see [`record::encode`].
    pub fn unchanged<R: Record>(
        table: &Table<String, R>,
        tenant: TenantId,
        name: &str,
        record: Option<&R>,
    ) -> Result<Self, RecordError> {
        let mut save = Self::delete(table, tenant, name).replacing(record)?;
        save.value = save.expected.clone().flatten();
        Ok(save)
    }

    /// Changes nothing, but is rejected with [`Rejected::Stale`] if the key exists.
    pub(crate) const fn require_absent(key: Key) -> Self {
        Self {
            key,
            value: None,
            expected: Some(None),
        }
    }

    /// Creates the command that writes the marker record for a blob whose upload is in progress. Without this marker, no command
    /// accepts a blob of several chunks.
    pub(crate) fn upload_mark(tenant: TenantId, id: BlobId) -> Self {
        Self {
            key: blob::upload(tenant, id),
            value: Some(Bytes::new()),
            expected: None,
        }
    }

    pub(super) fn tenant(&self) -> Option<TenantId> {
        tenant_of(&self.key.bytes)
    }

    pub(super) fn octets(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("record", self.octets(), MAX_SAVED_OCTETS)?;
        if let Some(expected) = &self.expected
            && *expected != tx.read_raw_value(&self.key)?
        {
            return Err(Rejected::Stale("the record was changed at the same time"));
        }
        if self.expected.as_ref() == Some(&self.value) {
            return Ok(Outcome::Done);
        }

        if is_access_key(&self.key) || is_policy_key(&self.key) {
            tx.notify(Change::Access(self.key.clone()));
        } else if JMAP_SUBSCRIPTIONS.has(&self.key) {
            tx.notify(Change::Subscriptions(self.key.clone()));
        }
        tx.write(self.key.clone(), self.value.clone());
        Ok(Outcome::Done)
    }
}
