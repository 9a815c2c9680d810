//! Range scans that work on any table.

use message::id::TenantId;

use super::Page;
use crate::{
    engine::{Row, StoreError},
    key::{
        Key, KeyPart, KeyRange, PREFIX_OCTETS, Partition, Prefix, Table, TableId, first_key_after_prefix,
        next_possible_key, partition_of, tenant_of,
    },
    record::Record,
    view::View,
};

impl<I: KeyPart, R: Record> Table<I, R> {
    /// Decodes a row. A damaged row is counted and logged, and yields `None`.
    pub(super) fn decode_if_undamaged(&self, view: &View, (key, value): &Row) -> Option<(TenantId, I, R)> {
        let decoded = self.decode(key, value);
        decoded.inspect_err(|damaged| view.report(damaged)).ok()
    }

    /// Reads at most `limit` rows of a range. Damaged rows count for the limit, but are left out of the page.
    pub(crate) fn page(
        &self,
        view: &View,
        range: KeyRange,
        limit: usize,
    ) -> Result<Page<(I, R)>, StoreError> {
        let mut rows = Vec::new();
        let mut next = None;
        for (number, row) in (1..=limit).zip(view.rows(range)) {
            let row = row?;
            if let Some((_, id, record)) = self.decode_if_undamaged(view, &row) {
                rows.push((id, record));
            }
            if number == limit {
                next = Some(row.0.to_vec());
            }
        }
        Ok(Page { rows, next })
    }

    /// Parses the ids from at most `limit` keys of a range. Only keys are read, so damaged records are included.
    pub(crate) fn ids(&self, view: &View, range: KeyRange, limit: usize) -> Result<Vec<I>, StoreError> {
        let mut ids = Vec::new();
        for key in view.keys(range).take(limit) {
            if let Some((_, id)) = self.parse(&key?.bytes) {
                ids.push(id);
            }
        }
        Ok(ids)
    }

    /// Iterates over the records of a range. Damaged records are reported and left out.
    pub(crate) fn records<'v>(
        &'v self,
        view: &'v View,
        range: KeyRange,
    ) -> impl Iterator<Item = Result<(I, R), StoreError>> {
        let decode = move |row| {
            self.decode_if_undamaged(view, &row)
                .map(|(_, id, record)| (id, record))
        };
        view.rows(range)
            .filter_map(move |row| row.map(decode).transpose())
    }

    /// Iterates over this table's records of all tenants. Damaged records are reported and left out.
    pub(crate) fn records_of_all_tenants<'v>(
        &'v self,
        view: &'v View,
    ) -> Result<impl Iterator<Item = Result<(TenantId, I, R), StoreError>>, StoreError> {
        let rows = self.rows(view)?;
        Ok(rows.filter_map(|row| row.map(|row| self.decode_if_undamaged(view, &row)).transpose()))
    }
}

impl TableId {
    /// Iterates over this table's undecoded rows of all tenants.
    pub(crate) fn rows(
        self,
        view: &View,
    ) -> Result<impl Iterator<Item = Result<Row, StoreError>>, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| view.rows(KeyRange::prefix(self.space, prefix))))
    }

    /// Iterates over this table's keys of all tenants.
    pub(crate) fn keys(
        self,
        view: &View,
    ) -> Result<impl Iterator<Item = Result<Key, StoreError>>, StoreError> {
        let prefixes = self.prefixes(view, None)?.into_iter();
        Ok(prefixes.flat_map(move |prefix| view.keys(KeyRange::prefix(self.space, prefix))))
    }

    /// Lists the partitions in which a tenant has records in this table.
    pub(crate) fn partitions(self, view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
        let prefixes = self.prefixes(view, Some(tenant))?;
        Ok(prefixes.into_iter().map(partition_of).collect())
    }

    /// Lists the tenants that have records in this table.
    pub(crate) fn tenants(self, view: &View) -> Result<Vec<TenantId>, StoreError> {
        let prefixes = self.prefixes(view, None)?;
        let mut tenants: Vec<_> = prefixes.iter().filter_map(|prefix| tenant_of(prefix)).collect();
        tenants.dedup();
        Ok(tenants)
    }

    /// Lists the key prefixes (tenant, partition and kind) under which this table has records, for all tenants or for one. This
    /// is a skip scan: the records of other tables are skipped without reading them.
    pub(crate) fn prefixes(self, view: &View, tenant: Option<TenantId>) -> Result<Vec<Prefix>, StoreError> {
        let mut rest = match tenant {
            Some(tenant) => KeyRange::prefix(self.space, tenant.get().to_be_bytes()),
            None => KeyRange::all(self.space),
        };

        let mut found = Vec::new();
        while let Some(Key { bytes, .. }) = view.first_key(rest.clone())? {
            let Some(prefix @ [partition @ .., kind]) = bytes.first_chunk::<PREFIX_OCTETS>() else {
                rest = rest.starting(next_possible_key(&bytes));
                continue;
            };
            if *kind == self.kind {
                found.push(*prefix);
            }

            // Seek to this table's next possible key. If the key found belongs to a table that sorts before this table, that is
            // in the same partition; otherwise it is in the next partition.
            let next = if *kind < self.kind {
                Some(partition.to_vec())
            } else {
                first_key_after_prefix(partition)
            };
            let Some(mut next) = next else { break };
            next.resize(partition.len(), 0);
            next.push(self.kind);
            rest = rest.starting(next);
        }
        Ok(found)
    }
}
