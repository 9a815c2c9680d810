//! Keys of an organisation's rules, and of the profile details of its people.

use super::{Table, tables};
use crate::record::organisation::{FactorRule, ProfileDetails, SelfServiceRule, SignatureTemplate};

tables! {
    /// A tenant's rule on who must use two-factor authentication, under the empty name [`ONLY`](super::tenant::ONLY).
    FACTOR_RULES: Table<String, FactorRule> = (Directory, b'Z');
    /// A tenant's template for its users' email signatures, under the empty name [`ONLY`](super::tenant::ONLY).
    SIGNATURE_TEMPLATES: Table<String, SignatureTemplate> = (Directory, b'z');
    /// Job titles, phone numbers and the like, by the id of the account.
    PROFILE_DETAILS: Table<String, ProfileDetails> = (Directory, b'y');
    /// The self-service features that a tenant has turned off for its users, under the empty name [`ONLY`](super::tenant::ONLY).
    SELF_SERVICE_RULES: Table<String, SelfServiceRule> = (Directory, b'Y');
}
