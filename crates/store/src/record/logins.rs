//! Additional login names of accounts, and the restrictions that an administrator has put on an account.

use message::{AccountId, TenantId};
use serde::{Deserialize, Serialize};

use super::{Record, ban::Network, credential::Fingerprint, records};

/// The cluster's format level (the newest data format that all its nodes support) from which all nodes know the records of this
/// module.
pub const LOGINS_FORMAT_LEVEL: u32 = 13;

records! {
    LoginNameOwner: "login name",
    AccountRestrictions: "restrictions of an account",
}

/// The account to which an additional login name belongs. The name is free for others while that account is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginNameOwner {
    /// The tenant of the account. If the store is split over several databases (shards), the tenant decides which one has the
    /// account.
    pub tenant: TenantId,
    /// The account's id rather than its address, so that the login name follows a rename, and a later account with the same
    /// address does not inherit the name.
    pub account: AccountId,
}

/// What an account may not do, although it is not suspended. An account without restrictions has no such record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRestrictions {
    /// Whether the mail that the account submits is refused.
    pub is_sending_banned: bool,
    /// The networks from which the account's own password works. An empty list allows all.
    pub password_networks: Vec<Network>,
    /// The app passwords that work only from certain networks, by the fingerprint of their hash.
    pub app_password_networks: Vec<(Fingerprint, Vec<Network>)>,
}
