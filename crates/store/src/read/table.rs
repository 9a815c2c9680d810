//! Reads of ranges of any table.

use message::id::TenantId;

use super::Page;
use crate::{
    engine::{Row, StoreError},
    key::{
        Key, KeyPart, KeyRange, PREFIX_OCTETS, Partition, Prefix, Table, TableId, after_prefix, partition_of,
        successor, tenant_of,
    },
    record::Record,
    view::View,
};

impl<I: KeyPart, R: Record> Table<I, R> {
    /// Decodes a row, or reports it as damaged.
    pub(super) fn undamaged(&self, view: &View, (key, value): &Row) -> Option<(TenantId, I, R)> {
        let decoded = self.decode(key, value);
        decoded.inspect_err(|damaged| view.report(damaged)).ok()
    }

    /// At most `limit` records of a range.
    pub(crate) fn page(
        &self,
        view: &View,
        range: KeyRange,
        limit: usize,
    ) -> Result<Page<(I, R)>, StoreError> {
        let (mut rows, mut next) = (Vec::new(), None);
        for (number, row) in (1..=limit).zip(view.rows(range)) {
            let row = row?;
            rows.extend(self.undamaged(view, &row).map(|(_, id, record)| (id, record)));
            next = (number == limit).then(|| row.0.to_vec());
        }
        Ok(Page { rows, next })
    }

    /// The ids in at most `limit` keys of a range, also those of damaged records.
    pub(crate) fn ids(&self, view: &View, range: KeyRange, limit: usize) -> Result<Vec<I>, StoreError> {
        let mut ids = Vec::new();
        for key in view.keys(range).take(limit) {
            ids.extend(self.parse(&key?.bytes).map(|(_, id)| id));
        }
        Ok(ids)
    }

    /// All records of a range.
    pub(crate) fn records<'v>(
        &'v self,
        view: &'v View,
        range: KeyRange,
    ) -> impl Iterator<Item = Result<(I, R), StoreError>> {
        let decode = move |row| self.undamaged(view, &row).map(|(_, id, record)| (id, record));
        view.rows(range)
            .filter_map(move |row| row.map(decode).transpose())
    }

    /// All records of all tenants.
    pub(crate) fn all<'v>(
        &'v self,
        view: &'v View,
    ) -> Result<impl Iterator<Item = Result<(TenantId, I, R), StoreError>>, StoreError> {
        let rows = self.rows(view)?;
        Ok(rows.filter_map(|row| row.map(|row| self.undamaged(view, &row)).transpose()))
    }
}

impl TableId {
    /// The rows of all tenants.
    pub(crate) fn rows(
        self,
        view: &View,
    ) -> Result<impl Iterator<Item = Result<Row, StoreError>>, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| view.rows(KeyRange::prefix(self.space, prefix))))
    }

    /// The keys of all tenants.
    pub(crate) fn keys(
        self,
        view: &View,
    ) -> Result<impl Iterator<Item = Result<Key, StoreError>>, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| view.keys(KeyRange::prefix(self.space, prefix))))
    }

    /// The partitions in which a tenant has records.
    pub(crate) fn partitions(self, view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
        let prefixes = self.prefixes(view, Some(tenant))?;
        Ok(prefixes.into_iter().map(partition_of).collect())
    }

    /// The tenants that have records.
    pub(crate) fn tenants(self, view: &View) -> Result<Vec<TenantId>, StoreError> {
        let prefixes = self.prefixes(view, None)?;
        let mut tenants: Vec<_> = prefixes.iter().filter_map(|prefix| tenant_of(prefix)).collect();
        tenants.dedup();
        Ok(tenants)
    }

    /// The prefixes of all records, or of those of one tenant. Records of other tables are skipped without reading them.
    pub(crate) fn prefixes(self, view: &View, tenant: Option<TenantId>) -> Result<Vec<Prefix>, StoreError> {
        let mut rest = match tenant {
            Some(tenant) => KeyRange::prefix(self.space, tenant.get().to_be_bytes()),
            None => KeyRange::all(self.space),
        };
        let mut found = Vec::new();
        while let Some(Key { bytes, .. }) = view.first_key(rest.clone())? {
            let Some(prefix @ [partition @ .., kind]) = bytes.first_chunk::<PREFIX_OCTETS>() else {
                rest = rest.starting(successor(&bytes));
                continue;
            };
            if *kind == self.kind {
                found.push(*prefix);
            }
            let next = match *kind < self.kind {
                true => Some(partition.to_vec()),
                false => after_prefix(partition),
            };
            let Some(mut next) = next else { break };
            next.resize(partition.len(), 0);
            next.push(self.kind);
            rest = rest.starting(next);
        }
        Ok(found)
    }
}
