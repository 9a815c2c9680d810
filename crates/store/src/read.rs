//! Reads of a [`View`]. They may touch the disk and block.
//!
//! Lists leave damaged records out and report them; a read of one record returns [`ReadError::Damaged`].

pub mod access;
pub mod audit;
pub mod directory;
pub mod filter;
pub mod job;
pub mod mailbox;
pub mod outbound;
pub mod script;
pub mod spool;
pub mod tenant;
pub mod trail;
pub mod webhook;

use std::ops::Bound;

use message::id::{BlobId, TenantId};

use crate::{
    blob::BlobRef,
    engine::{Rows, StoreError},
    key::{
        Key, KeyPart, Keyspace, PREFIX_OCTETS, Partition, Prefix, Table, after_prefix,
        blob::blob as blob_key, partition_of, tenant_of,
    },
    record::{Damaged, Record, RecordError, blob::BlobRow},
    view::View,
};

/// Why something cannot be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// The engine cannot read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The record is damaged.
    #[error(transparent)]
    Damaged(#[from] Damaged),
}

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, Place = Vec<u8>> {
    /// The rows, without damaged ones.
    pub rows: Vec<T>,
    /// The place after which the list continues; `None` at its end.
    pub next: Option<Place>,
}

/// The record at a key.
pub fn record<R: Record>(view: &View, key: &Key) -> Result<Option<R>, ReadError> {
    let Some(octets) = view.get(key)? else {
        return Ok(None);
    };
    let record = Damaged::check(key, &octets).inspect_err(|damaged| view.report(damaged))?;
    Ok(Some(record))
}

/// The data of a message, to read it with [`blob_reader`](crate::store::Store::blob_reader).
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

/// The record at a key; a damaged one is reported and counts as absent.
pub(crate) fn undamaged<R: Record>(view: &View, key: &Key) -> Result<Option<R>, StoreError> {
    match record(view, key) {
        Ok(record) => Ok(record),
        Err(ReadError::Store(error)) => Err(error),
        Err(ReadError::Damaged(_)) => Ok(None),
    }
}

/// How many rows the iterators read at once.
const PAGE: usize = 1024;

/// A range of keys.
#[derive(Clone, Debug)]
pub(crate) struct Range {
    from: Bound<Vec<u8>>,
    to: Bound<Vec<u8>>,
}

impl Range {
    pub(crate) fn prefix(prefix: &[u8]) -> Self {
        Self {
            from: Bound::Included(prefix.to_vec()),
            to: after_prefix(prefix).map_or(Bound::Unbounded, Bound::Excluded),
        }
    }

    /// From one key to another, which is included.
    pub(crate) const fn through(first: Vec<u8>, last: Vec<u8>) -> Self {
        Self {
            from: Bound::Included(first),
            to: Bound::Included(last),
        }
    }

    /// The part after a key.
    pub(crate) fn after(self, key: Option<&[u8]>) -> Self {
        let from = key.map_or(self.from, |key| Bound::Excluded(key.to_vec()));
        Self { from, to: self.to }
    }

    /// The part from a key on.
    pub(crate) fn starting(self, key: Vec<u8>) -> Self {
        let from = Bound::Included(key);
        Self { from, to: self.to }
    }

    /// The part before a key.
    pub(crate) fn before(self, key: Vec<u8>) -> Self {
        let to = Bound::Excluded(key);
        Self { from: self.from, to }
    }

    pub(crate) fn rows(&self, view: &View, space: Keyspace, limit: usize) -> Result<Rows, StoreError> {
        let [from, to] = [&self.from, &self.to].map(|bound| bound.as_ref().map(Vec::as_slice));
        view.scan(space, from, to, limit)
    }

    pub(crate) fn keys(
        &self,
        view: &View,
        space: Keyspace,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let [from, to] = [&self.from, &self.to].map(|bound| bound.as_ref().map(Vec::as_slice));
        view.keys(space, from, to, limit)
    }
}

impl<I: KeyPart, R: Record> Table<I, R> {
    /// The records of a tenant in one partition.
    pub(crate) fn range(&self, tenant: TenantId, partition: Partition) -> Range {
        Range::prefix(&self.prefix(tenant, partition))
    }

    /// Tenant, id and record of a row.
    pub(crate) fn decode(&self, key: &Key, octets: &[u8]) -> Result<(TenantId, I, R), Damaged> {
        let Some((tenant, id)) = self.parse(&key.bytes) else {
            return Err(Damaged {
                key: key.clone(),
                why: RecordError(R::NAME, "malformed key"),
            });
        };
        Ok((tenant, id, Damaged::check(key, octets)?))
    }

    /// At most `limit` records of a range.
    pub(crate) fn page(&self, view: &View, range: &Range, limit: usize) -> Result<Page<(I, R)>, StoreError> {
        let found = range.rows(view, self.space, limit)?;
        let next = found.last().map(|(key, _)| key.clone());
        let next = next.filter(|_| found.len() == limit);
        let mut rows = Vec::with_capacity(found.len());
        for (bytes, octets) in found {
            let key = Key {
                space: self.space,
                bytes,
            };
            match self.decode(&key, &octets) {
                Ok((_, id, record)) => rows.push((id, record)),
                Err(damaged) => view.report(&damaged),
            }
        }
        Ok(Page { rows, next })
    }

    /// All records of a range.
    pub(crate) fn records<'v>(
        &'v self,
        view: &'v View,
        range: Range,
    ) -> impl Iterator<Item = Result<(I, R), StoreError>> + 'v {
        pages(range, move |range| self.page(view, range, PAGE))
    }

    /// All records of all tenants.
    pub(crate) fn all<'v>(
        &'v self,
        view: &'v View,
    ) -> Result<impl Iterator<Item = Result<(TenantId, I, R), StoreError>> + 'v, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| {
            let tenant = tenant_of(&prefix).unwrap_or_default();
            let records = self.records(view, Range::prefix(&prefix));
            records.map(move |row| row.map(|(id, record)| (tenant, id, record)))
        }))
    }
}

impl<I, R> Table<I, R> {
    /// The keys of all records of all tenants.
    pub(crate) fn keys<'v>(
        &'v self,
        view: &'v View,
    ) -> Result<impl Iterator<Item = Result<Key, StoreError>> + 'v, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| self.keys_in(view, Range::prefix(&prefix))))
    }

    /// The keys in a range.
    pub(crate) fn keys_in<'v>(
        &'v self,
        view: &'v View,
        range: Range,
    ) -> impl Iterator<Item = Result<Key, StoreError>> + 'v {
        let space = self.space;
        let keys = pages(range, move |range| {
            let rows = range.keys(view, space, PAGE)?;
            let next = rows.last().filter(|_| rows.len() == PAGE).cloned();
            Ok(Page { rows, next })
        });
        keys.map(move |bytes| bytes.map(|bytes| Key { space, bytes }))
    }

    /// The partitions in which a tenant has records.
    pub(crate) fn partitions(&self, view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
        let prefixes = self.prefixes(view, Some(tenant))?;
        Ok(prefixes.into_iter().map(partition_of).collect())
    }

    /// The tenants that have records.
    pub(crate) fn tenants(&self, view: &View) -> Result<Vec<TenantId>, StoreError> {
        let prefixes = self.prefixes(view, None)?;
        let mut tenants: Vec<_> = prefixes.iter().filter_map(|prefix| tenant_of(prefix)).collect();
        tenants.dedup();
        Ok(tenants)
    }

    /// The prefixes of all records, or of those of one tenant. Records of other kinds are skipped without
    /// reading them.
    pub(crate) fn prefixes(&self, view: &View, tenant: Option<TenantId>) -> Result<Vec<Prefix>, StoreError> {
        let tenant = tenant.map(|tenant| tenant.get().to_be_bytes());
        let all = Range::prefix(tenant.as_ref().map_or(&[], |tenant| &tenant[..]));
        let mut found = Vec::new();
        let mut from = Some(tenant.map_or_else(Vec::new, |tenant| tenant.to_vec()));
        while let Some(start) = from {
            let next = all.clone().starting(start).keys(view, self.space, 1)?;
            let Some(key) = next.first() else { break };
            let Some(prefix @ [partition @ .., kind]) = key.first_chunk::<PREFIX_OCTETS>() else {
                from = Some([key.as_slice(), &[0]].concat());
                continue;
            };
            if *kind == self.kind {
                found.push(*prefix);
            }
            from = match *kind < self.kind {
                true => Some([&partition[..], &[self.kind]].concat()),
                false => after_prefix(partition).map(|mut next| {
                    // Shorter if it is another tenant's.
                    if next.len() == partition.len() {
                        next.push(self.kind);
                    }
                    next
                }),
            };
        }
        Ok(found)
    }
}

/// Reads a range page by page.
fn pages<T>(
    range: Range,
    read: impl Fn(&Range) -> Result<Page<T>, StoreError>,
) -> impl Iterator<Item = Result<T, StoreError>> {
    let mut rest = Some(range);
    let mut rows = Vec::new().into_iter();
    std::iter::from_fn(move || {
        loop {
            if let Some(row) = rows.next() {
                return Some(Ok(row));
            }
            let range = rest.take()?;
            match read(&range) {
                Ok(page) => {
                    rest = page.next.map(|next| range.after(Some(&next)));
                    rows = page.rows.into_iter();
                }
                Err(error) => return Some(Err(error)),
            }
        }
    })
}
