//! Reads of recovery addresses.

use message::id::AccountId;

use crate::{engine::StoreError, key::recovery::RECOVERIES, record::recovery::Recovery, view::View};

/// The recovery records of all tenants that the view may read.
pub fn all_recoveries(view: &View) -> Result<Vec<(AccountId, Recovery)>, StoreError> {
    let mut found = Vec::new();
    for row in RECOVERIES.all(view)? {
        let (_, name, recovery) = row?;
        if let Ok(account) = name.parse() {
            found.push((account, recovery));
        }
    }
    Ok(found)
}
