//! Keys of plans, usage and erasures of tenants, and of pending domains and branding.

use message::id::TenantId;

use super::{Key, SYSTEM_TENANT, Table, tables};
use crate::record::tenant::{
    Branding, Day, DayUsage, Erasure, Notices, PendingDomain, StorageFull, TenantPlan,
};

/// The name of a record of which each tenant has one.
pub const ONLY: &str = "";

tables! {
    /// Plans, under [`ONLY`].
    PLANS: Table<String, TenantPlan> = (Directory, b'T');
    /// Notices about limits, under [`ONLY`].
    NOTICES: Table<String, Notices> = (Directory, b'N');
    /// Since when storage is full, under [`ONLY`].
    STORAGE_FULL: Table<String, StorageFull> = (Directory, b'Q');
    /// Domains that are not proven yet, by name.
    PENDING_DOMAINS: Table<String, PendingDomain> = (Directory, b'P');
    /// Branding, by domain.
    BRANDINGS: Table<String, Branding> = (Directory, b'B');
    /// Erasures, in [`SYSTEM_TENANT`] by the number of the tenant.
    ERASURES: Table<String, Erasure> = (Directory, b'E');
    /// Usage, by [`day_name`].
    DAYS: Table<String, DayUsage> = (Mailbox, b'D');
}

/// The name of a day's record. Names sort as days do.
#[must_use]
pub fn day_name(day: Day) -> String {
    format!("{:06}", day.0)
}

/// The erasure of a tenant.
#[must_use]
pub fn erasure(tenant: TenantId) -> Key {
    ERASURES.named(SYSTEM_TENANT, &tenant.to_string())
}
