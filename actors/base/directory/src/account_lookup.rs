//! Reads an account from the store by its address.

use message::{
    address::EmailAddress,
    id::{AccountId, TenantId},
};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    read::directory,
    record::{directory as records, directory::AddressOwner, state::AccountState},
    store::Store,
};

/// An account as it was read from the store, with its usage and limits.
#[derive(Clone, Debug)]
pub struct FoundAccount {
    /// The tenant that the account belongs to.
    pub tenant: TenantId,
    /// The id of the account, which stays the same when the account is renamed.
    pub id: AccountId,
    /// The stored account: its address, passwords, send-as addresses and suspension.
    pub record: records::Account,
    /// The storage usage and quota of the account.
    pub state: AccountState,
}

/// Reads the account with this address from the store. An alias does not count.
pub async fn find(context: &AdminContext, address: &EmailAddress) -> Result<FoundAccount, Problem> {
    let address = address.clone();
    context.read(move |store| find_in(store, &address)).await
}

/// Reads the account with this address from the store, like [`find`], but on the calling thread. Does blocking I/O.
pub fn find_in(store: &Store, address: &EmailAddress) -> Result<FoundAccount, Problem> {
    let snapshot = store.snapshot();
    let found = directory::find_address(&snapshot, address)?;
    let (tenant, id) = match found.map(|(tenant, found)| (tenant, found.owner)) {
        Some((tenant, AddressOwner::Account(account))) => (tenant, account),
        Some((_, AddressOwner::Alias(_))) => {
            return Err(Problem::not_found(format!(
                "{address} is an alias, not an account"
            )));
        }
        _ => return Err(Problem::not_found(format!("there is no account {address}"))),
    };
    let record = directory::account(&snapshot, tenant, id)?;
    let state = directory::account_state(&snapshot, tenant, id)?;
    match record.zip(state) {
        Some((record, state)) => Ok(FoundAccount {
            tenant,
            id,
            record,
            state,
        }),
        None => Err(Problem::failed(format!(
            "the record of {address} is damaged; run check store"
        ))),
    }
}
