//! Keys of tenants' plans (limits and features), daily usage and erasure reports, and of unverified domains and the branding of
//! login pages.

use message::id::TenantId;

use super::{Key, SYSTEM_TENANT, Table, tables};
use crate::record::tenant::{
    Branding, Day, DayUsage, Erasure, Notices, PendingDomain, StorageFull, TenantPlan,
};

/// The empty name, under which a record is stored if each tenant has only one record in that table.
pub const ONLY: &str = "";

tables! {
    /// Each tenant's plan (its limits, features and status), under the empty name [`ONLY`].
    PLANS: Table<String, TenantPlan> = (Directory, b'T');
    /// The last warnings that each tenant got about its limits, under the empty name [`ONLY`].
    NOTICES: Table<String, Notices> = (Directory, b'N');
    /// Since when mail for a tenant has been refused because its storage is full, under the empty name [`ONLY`].
    STORAGE_FULL: Table<String, StorageFull> = (Directory, b'Q');
    /// Domains whose ownership is not proven yet, by name.
    PENDING_DOMAINS: Table<String, PendingDomain> = (Directory, b'P');
    /// The branding of login pages, by domain.
    BRANDINGS: Table<String, Branding> = (Directory, b'B');
    /// The report on each tenant whose data is being or was permanently deleted ("erased"), in [`SYSTEM_TENANT`], by the number
    /// of that tenant.
    ERASURES: Table<String, Erasure> = (Directory, b'E');
    /// Each tenant's daily usage, by [`day_name`].
    DAYS: Table<String, DayUsage> = (Mailbox, b'D');
}

/// Returns the name of a day's usage record. The names sort chronologically.
#[must_use]
pub fn day_name(day: Day) -> String {
    format!("{:06}", day.0)
}

/// Returns the key of the report on the permanent deletion ("erasure") of a tenant's data.
#[must_use]
pub fn erasure(tenant: TenantId) -> Key {
    ERASURES.named(SYSTEM_TENANT, &tenant.to_string())
}
