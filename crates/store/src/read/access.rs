//! Reads of roles, tokens, sessions and second factors.

use message::TenantId;

use crate::{
    engine::StoreError,
    key::{
        Key,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS, credential_validity_tables},
        credential::PROVENANCES,
    },
    record::credential::CredentialRef,
    view::View,
};

/// Lists the keys of all second factors, roles, tokens and sessions, including those of damaged records.
pub fn keys(view: &View) -> Result<Vec<Key>, StoreError> {
    let of_accounts = SECOND_FACTORS.keys(view)?.chain(ROLES.keys(view)?);
    of_accounts.chain(CREDENTIALS.keys(view)?).collect()
}

/// Lists the keys of a tenant's records that decide whether a credential is still valid: access epochs (which change when an
/// account is secured), passkeys, session details, the session policy, login names, and restrictions of accounts and credentials.
pub fn validity_keys(view: &View, tenant: TenantId) -> Result<Vec<Key>, StoreError> {
    let ranges = credential_validity_tables().map(|table| table.tenant_range(tenant));
    ranges.into_iter().flat_map(|range| view.keys(range)).collect()
}

/// Lists each link (such as an invitation) and deferred action in the snapshot, by the name of its record, with the password,
/// session or token with which it was created.
pub fn all_provenances(view: &View) -> Result<Vec<(String, CredentialRef)>, StoreError> {
    let mut all = Vec::new();
    for row in PROVENANCES.records_of_all_tenants(view)? {
        let (_, name, provenance) = row?;
        all.push((name, provenance.credential));
    }
    Ok(all)
}
