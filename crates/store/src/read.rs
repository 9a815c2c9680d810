//! Queries on a [`View`], which is a snapshot of the store. Queries may touch the disk and block.
//!
//! A query for a list leaves damaged records out, and counts and logs them. A query for one record that is damaged returns
//! [`ReadError::Damaged`].

pub mod access;
pub mod audit;
pub mod beginning;
pub mod bucket;
pub mod bulk;
pub mod claims;
pub mod collection;
pub mod condition;
pub mod device;
pub mod directory;
pub mod expunged;
pub mod fetching;
pub mod filter;
pub mod job;
pub mod mailbox;
pub mod mirror;
pub mod outbound;
pub mod outbox;
pub mod people;
pub mod recovery;
pub mod retention;
pub mod script;
pub mod spool;
pub mod tenant;
pub mod threads;
pub mod trail;
pub mod webhook;

pub(crate) mod correspondents;
mod table;

use message::id::{BlobId, TenantId};

use crate::{
    blob::BlobRef,
    engine::StoreError,
    key::{Damaged, Key, blob::blob as blob_key},
    record::{Record, RecordError, blob::BlobRow},
    view::View,
};

/// The error of reading a single record.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// The storage engine has failed to read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The record is damaged.
    #[error(transparent)]
    Damaged(#[from] Damaged),
}

/// One page of a list that is read in parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, Cursor = Vec<u8>> {
    /// The rows of this page. Damaged rows are left out.
    pub rows: Vec<T>,
    /// The position after which the next page begins; `None` on the last page.
    pub next: Option<Cursor>,
}

/// Reads the record at a key. A damaged record is counted and logged, and returned as an error.
pub fn record<R: Record>(view: &View, key: &Key) -> Result<Option<R>, ReadError> {
    let Some(octets) = view.get(key)? else {
        return Ok(None);
    };
    let record = Damaged::check(key, &octets).inspect_err(|damaged| view.report(damaged))?;
    Ok(Some(record))
}

/// Reads the reference to a message's data, for use with [`blob_reader`](crate::store::Store::blob_reader). A missing blob
/// counts as damage.
pub fn blob(view: &View, tenant: TenantId, id: BlobId) -> Result<BlobRef, ReadError> {
    let key = blob_key(tenant, id);
    match record::<BlobRow>(view, &key)? {
        Some(row) => Ok(row.blob(id)),
        None => Err(ReadError::Damaged(Damaged {
            key,
            why: RecordError(BlobRow::NAME, "missing"),
        })),
    }
}

/// Reads the record at a key. A damaged record is counted and logged, and then treated as absent.
pub(crate) fn undamaged<R: Record>(view: &View, key: &Key) -> Result<Option<R>, StoreError> {
    match record(view, key) {
        Ok(record) => Ok(record),
        Err(ReadError::Store(error)) => Err(error),
        Err(ReadError::Damaged(_)) => Ok(None),
    }
}
