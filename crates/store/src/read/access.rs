//! Reads of roles, tokens, sessions and second factors.

use crate::{
    engine::StoreError,
    key::{
        Key,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS},
    },
    view::View,
};

/// The keys of all of them, including damaged ones.
pub fn keys(view: &View) -> Result<Vec<Key>, StoreError> {
    let of_accounts = SECOND_FACTORS.keys(view)?.chain(ROLES.keys(view)?);
    of_accounts.chain(CREDENTIALS.keys(view)?).collect()
}
