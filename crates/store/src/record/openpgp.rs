//! Public OpenPGP keys that users have published.

use bytes::Bytes;
use message::{EmailAddress, id::AccountId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    OpenPgpKey: "OpenPGP key",
}

/// The public OpenPGP key that is published for one address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenPgpKey {
    /// The account that has published the key. The key is served only while the address belongs to this account.
    pub account: AccountId,
    /// The address that the key is for: the account's own address or an alias.
    pub address: EmailAddress,
    /// The fingerprint of the primary key, in hexadecimal digits.
    pub fingerprint: String,
    /// When the key was last saved.
    pub published: Timestamp,
    /// The OpenPGP packets of the key, as they are served.
    pub packets: Bytes,
}
