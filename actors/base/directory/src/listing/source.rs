//! Reads the addresses for a `list` operation. In a large directory, the indexes of the snapshot select the records that are worth
//! reading from the store.

use std::{iter, sync::Arc};

use message::{DomainName, TenantId};
use runtime::admin::AdminContext;
use store::{
    engine::StoreError,
    key::directory::ADDRESSES,
    read::{directory, outbound::saved_after},
    record::directory::Address,
    view::View,
};

use crate::{Directory, DirectorySnapshot, snapshot::index::AddressKind};

/// Up to this many addresses, the store is scanned without an index. That is quick, and needs no contact with the other nodes.
const MAX_SCANNED_ADDRESSES: usize = 1000;
/// How many address records are read from the store in one batch.
const RECORDS_PER_BATCH: usize = 64;

pub(crate) struct AddressSource {
    /// The snapshot whose indexes are searched. `None` if the store is scanned instead, as when no server runs.
    snapshot: Option<Arc<DirectorySnapshot>>,
    kinds: &'static [AddressKind],
    /// If set, only the aliases that have this normalised address as a target are wanted.
    pub(crate) target: Option<String>,
}

impl AddressSource {
    pub(crate) async fn new(context: &AdminContext, kinds: &'static [AddressKind]) -> Self {
        let mut source = Self {
            snapshot: None,
            kinds,
            target: None,
        };
        let Ok(directory) = context.service::<Directory>() else {
            return source;
        };

        // Use the in-memory index only after it has caught up with the store. An index that is behind would hide new addresses.
        if directory.snapshot().address_count() > MAX_SCANNED_ADDRESSES && directory.catch_up().await.is_ok()
        {
            source.snapshot = Some(directory.snapshot());
        }
        source
    }

    /// Yields the addresses of a tenant that sort after `after`, contain `text`, and are in one of `domains` (in any domain if none
    /// is given). May also yield other addresses, even of other kinds, which the caller must filter out. Does blocking I/O.
    pub(crate) fn read<'a>(
        &'a self,
        view: &'a View,
        tenant: TenantId,
        domains: &[DomainName],
        text: &str,
        after: Option<&'a str>,
    ) -> Box<dyn Iterator<Item = Result<Address, StoreError>> + 'a> {
        let Some(snapshot) = self
            .snapshot
            .as_ref()
            .filter(|snapshot| snapshot.is_loaded(tenant))
        else {
            let rows = saved_after(view, &ADDRESSES, tenant, after);
            return Box::new(rows.map(|row| row.map(|(_, address)| address)));
        };
        let after = after.unwrap_or_default();

        if let Some(target) = &self.target {
            let aliases = snapshot.aliases_with_target(target).into_iter();
            return Box::new(read_records(
                view,
                tenant,
                aliases.filter(move |key| *key > after),
            ));
        }

        let mut endings = Vec::from_iter(domains.iter().map(|domain| format!("@{domain}")));
        if endings.is_empty() {
            endings.push(String::new());
        }
        let mut searches = Vec::new();
        for ending in endings {
            for kind in self.kinds {
                let texts = [text.to_lowercase(), ending.clone()];
                let keys = snapshot.search_addresses(tenant, *kind, &texts, after);
                searches.push(keys.filter(move |key| texts.iter().all(|text| may_contain(key, text))));
            }
        }
        Box::new(read_records(view, tenant, merge_sorted(searches)))
    }
}

/// Whether the displayed form of the normalised address `key` may contain `text`. Always true for an international address, which
/// is displayed differently from its normalised form. Such an address is filtered later, when its record has been read.
fn may_contain(key: &str, text: &str) -> bool {
    key.contains(text) || key.contains("xn--") || !key.is_ascii()
}

/// Merges sorted sequences into one sorted sequence without duplicates.
fn merge_sorted<'a>(sequences: Vec<impl Iterator<Item = &'a str>>) -> impl Iterator<Item = &'a str> {
    let mut sequences = Vec::from_iter(sequences.into_iter().map(Iterator::peekable));
    iter::from_fn(move || {
        let least = sequences
            .iter_mut()
            .filter_map(|keys| keys.peek().copied())
            .min()?;
        for keys in &mut sequences {
            keys.next_if_eq(&least);
        }
        Some(least)
    })
}

fn read_records<'a>(
    view: &'a View,
    tenant: TenantId,
    mut keys: impl Iterator<Item = &'a str>,
) -> impl Iterator<Item = Result<Address, StoreError>> {
    let batches = iter::from_fn(move || {
        let batch = Vec::from_iter(keys.by_ref().take(RECORDS_PER_BATCH));
        if batch.is_empty() {
            return None;
        }
        match directory::addresses_by_key(view, tenant, &batch) {
            Ok(addresses) => Some(Vec::from_iter(addresses.into_iter().map(Ok))),
            Err(error) => Some(vec![Err(error)]),
        }
    });
    batches.flatten()
}
