//! Reads one tenant's domains, addresses, accounts and access records in pages. Each page may come from a different snapshot of
//! the store.

use message::id::TenantId;

use super::{BINARY_SEARCH_KEY_BYTES, DirectoryRecord, find_end_of_unreadable};
use crate::{
    engine::StoreError,
    key::{
        Damaged, Key, KeyRange, Keyspace, Partition, TableId,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS, credential_validity_tables},
        directory::{ACCOUNTS, ADDRESSES, DOMAIN_NAMES, DOMAINS, TENANT_NAMES, TENANTS},
        organisation::{FACTOR_RULES, SELF_SERVICE_RULES},
        people::{ALIAS_DOMAINS, GLOBAL_SCRIPTS, SENDER_RULES},
    },
    view::View,
};

/// A page of consecutive directory records of one tenant.
#[derive(Default)]
#[non_exhaustive]
pub struct DirectoryPage {
    /// Tenants, domains, addresses and accounts.
    pub records: Vec<DirectoryRecord>,
    /// The names of tenants. The system tenant stores these names, so the list is empty when another tenant is read.
    pub tenant_names: Vec<(TenantId, String)>,
    /// The keys of the page's roles, credentials, second factors, and policy records such as lists of allowed senders.
    pub access_keys: Vec<Key>,
    /// The keys of all records in this page, including damaged records, in order.
    pub keys: Vec<Key>,
    /// How many ranges of keys could not be read because of damage or an outage. As in [`everything`](super::everything), a
    /// damaged address record counts as one range.
    pub unreadable: usize,
    /// The position after which the next page begins. `None` on the last page.
    pub next: Option<Vec<u8>>,
}

impl DirectoryPage {
    /// Reads at most `limit` records after the position `after`, which is empty for the first page. The caller must then call
    /// [`View::check_available`]: if the store has become unavailable, the page is not valid.
    #[must_use]
    pub fn read(view: &View, tenant: TenantId, after: &[u8], limit: usize) -> Self {
        let mut page = Self::default();
        let mut after = after.to_vec();

        // Two large tables that are not wanted here, access histories and mailing list members, lie between the wanted tables. So
        // a scan ends at such a table, and the next scan begins after it.
        while let Some(start) = find_next_scan_start(tenant, &after) {
            after = start;
            match page.scan_rows_into_page(view, tenant, &mut after, limit) {
                Ok(ScanEnd::OtherTable) => {}
                Ok(ScanEnd::PageFull) => {
                    page.next = Some(after);
                    break;
                }
                Ok(ScanEnd::NoMoreRows) => break,
                Err(StoreError::Unavailable(_)) => {
                    page.unreadable += 1;
                    return page;
                }
                Err(error) => {
                    tracing::error!(%error, "a part of the directory cannot be read: run `check store`");
                    page.unreadable += 1;
                    after = find_end_of_unreadable(view, Keyspace::Directory, &after);
                }
            }
        }

        // An account's second factor must be enforced even if only the key of its record is readable, so list the keys
        // separately.
        if page.unreadable > 0 {
            for table in access_tables() {
                let keys = view.keys(table.tenant_range(tenant));
                page.access_keys.extend(keys.map_while(Result::ok));
            }
        }
        page
    }

    /// Adds rows to the page until the page is full or the scan reaches a table that pages do not include. Moves the position
    /// `after` past each row.
    fn scan_rows_into_page(
        &mut self,
        view: &View,
        tenant: TenantId,
        after: &mut Vec<u8>,
        limit: usize,
    ) -> Result<ScanEnd, StoreError> {
        let range = KeyRange::prefix(Keyspace::Directory, tenant.get().to_be_bytes());
        for row in view.rows(range.after(Some(after.as_slice()))) {
            let (bytes, value) = row?;
            let key = Key::new(Keyspace::Directory, &*bytes);
            after.clone_from(&key.bytes);
            if !tables_in_directory_pages().any(|table| table.has(&key)) {
                return Ok(ScanEnd::OtherTable);
            }

            if let Err(damaged) = self.add_row(&key, &value) {
                view.report(&damaged);
                self.unreadable += usize::from(ADDRESSES.has(&key));
            }
            self.keys.push(key);
            if self.keys.len() >= limit {
                return Ok(ScanEnd::PageFull);
            }
        }
        Ok(ScanEnd::NoMoreRows)
    }

    fn add_row(&mut self, key: &Key, value: &[u8]) -> Result<(), Damaged> {
        if TENANT_NAMES.has(key) {
            let (_, name, claim) = TENANT_NAMES.decode(&key.bytes, value)?;
            self.tenant_names.push((claim.tenant, name));
        } else if let Some(record) = DirectoryRecord::decode(key, value)? {
            self.records.push(record);
        } else {
            self.access_keys.push(key.clone());
        }
        Ok(())
    }
}

enum ScanEnd {
    PageFull,
    OtherTable,
    NoMoreRows,
}

fn access_tables() -> impl Iterator<Item = TableId> {
    let tables = [
        *CREDENTIALS,
        *ROLES,
        *SECOND_FACTORS,
        *ALIAS_DOMAINS,
        *SENDER_RULES,
        *GLOBAL_SCRIPTS,
        *FACTOR_RULES,
        *SELF_SERVICE_RULES,
    ];
    tables.into_iter().chain(credential_validity_tables())
}

fn tables_in_directory_pages() -> impl Iterator<Item = TableId> {
    let tables = [
        *ADDRESSES,
        *ACCOUNTS,
        *DOMAINS,
        *DOMAIN_NAMES,
        *TENANTS,
        *TENANT_NAMES,
    ];
    tables.into_iter().chain(access_tables())
}

/// Returns the position after which the next range scan begins: `after` itself if that is in a table that pages include, or else
/// a position just before the next such table.
fn find_next_scan_start(tenant: TenantId, after: &[u8]) -> Option<Vec<u8>> {
    let mut before = tables_in_directory_pages()
        .filter(|table| table.tenant_range(tenant).end().is_some_and(|end| after < end))
        .min()?;
    before.kind -= 1;

    let mut place = before.prefix(tenant, Partition::OF_TENANT).to_vec();
    place.resize(BINARY_SEARCH_KEY_BYTES, u8::MAX);
    Some(place.max(after.to_vec()))
}
