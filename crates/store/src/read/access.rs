//! Reads of roles, tokens, sessions and second factors.

use message::TenantId;

use crate::{
    engine::StoreError,
    key::{
        Key,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS, validity_tables},
        credential::PROVENANCES,
    },
    record::credential::CredentialRef,
    view::View,
};

/// The keys of all of them, including damaged ones.
pub fn keys(view: &View) -> Result<Vec<Key>, StoreError> {
    let of_accounts = SECOND_FACTORS.keys(view)?.chain(ROLES.keys(view)?);
    of_accounts.chain(CREDENTIALS.keys(view)?).collect()
}

/// The keys of a tenant's epochs, passkeys, details of sessions, policy for sessions, login names, and restrictions of accounts and credentials.
pub fn validity_keys(view: &View, tenant: TenantId) -> Result<Vec<Key>, StoreError> {
    let ranges = validity_tables().map(|table| table.of_tenant(tenant));
    ranges.into_iter().flat_map(|range| view.keys(range)).collect()
}

/// The name and the maker of each link and deferred action in the view.
pub fn all_provenances(view: &View) -> Result<Vec<(String, CredentialRef)>, StoreError> {
    let mut all = Vec::new();
    for row in PROVENANCES.all(view)? {
        let (_, name, provenance) = row?;
        all.push((name, provenance.credential));
    }
    Ok(all)
}
