//! Reads all rows of a tenant in one shard, page by page. Each page has a snapshot of its own, so that none delays vacuum for long.

use std::collections::VecDeque;

use bytes::Bytes;
use message::{
    id::{CommandId, Id, NodeId, TenantId},
    time::Timestamp,
};
use store::{
    engine::{StoreError, Write},
    key::{Key, KeyRange, Keyspace, SYSTEM_TENANT, once},
    shard::{KeyHome, object_lists},
};

use crate::{Shards, handle::blocking};

const PAGE_ROWS: usize = 2000;
pub(crate) const PAGE_BYTES: usize = 2 << 20;

pub(crate) struct TenantRows {
    tenant: TenantId,
    shard: usize,
    unread: VecDeque<KeyRange>,
}

impl TenantRows {
    pub(crate) fn new(tenant: TenantId, shard: usize) -> Self {
        let own = Keyspace::with_tables().map(|space| KeyRange::prefix(space, tenant.get().to_be_bytes()));
        Self {
            tenant,
            shard,
            unread: object_lists().into_iter().chain(own).collect(),
        }
    }

    /// Also reads the stored outcomes of the commands since a time. Outcomes name no tenant, so those of the whole shard are added.
    pub(crate) fn with_outcomes(mut self, since: Timestamp) -> Self {
        let first = once::result(CommandId::new(Id::compose(since, NodeId::new(0), 0)));
        let all = KeyRange::prefix(Keyspace::Once, SYSTEM_TENANT.get().to_be_bytes());
        self.unread.push_back(all.starting(first.bytes));
        self
    }

    /// The next page, which may be empty; `None` at the end.
    pub(crate) async fn next(&mut self, shards: &Shards) -> Result<Option<Vec<Write>>, StoreError> {
        if self.unread.is_empty() {
            return Ok(None);
        }

        let (shards, shard) = (shards.clone(), self.shard);
        let unread = self.unread.clone();
        let (mut page, unread) = blocking(move || read_page(&shards, shard, unread)).await?;
        self.unread = unread;

        page.retain(|row| match KeyHome::of_write(row) {
            KeyHome::Tenant(tenant) => tenant == self.tenant,
            KeyHome::AnyShard => row.0.space == Keyspace::Once,
        });
        Ok(Some(page))
    }
}

/// Returns the first rows of these ranges, and what is left of them. Blocks.
fn read_page(
    shards: &Shards,
    shard: usize,
    mut unread: VecDeque<KeyRange>,
) -> Result<(Vec<Write>, VecDeque<KeyRange>), StoreError> {
    let snapshot = shards.set.shard(shard).database.snapshot();
    let mut page = Vec::new();
    let mut bytes = 0;

    while let Some(range) = unread.pop_front() {
        for row in snapshot.rows(&range) {
            let (key, value) = row?;
            bytes += key.len() + value.len();
            page.push((Key::new(range.space, &*key), Some(value)));

            if page.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                unread.push_front(range.clone().after(Some(&key)));
                return Ok((page, unread));
            }
        }
    }
    Ok((page, unread))
}

pub(crate) fn bytes_of(writes: &[Write]) -> usize {
    let bytes = |(key, value): &Write| key.bytes.len() + value.as_ref().map_or(0, Bytes::len);
    writes.iter().map(bytes).sum()
}
