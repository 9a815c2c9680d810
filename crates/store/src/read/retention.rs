//! Reads of retention policies and legal holds. A damaged record is an error, so that nothing is deleted by mistake.

use message::id::TenantId;

use super::{ReadError, record};
use crate::{
    key::{
        retention::{LEGAL_HOLDS, RETENTION_POLICIES},
        tenant::ONLY,
    },
    record::retention::{LegalHolds, RetentionPolicy},
    view::View,
};

/// Reads the retention policy of a tenant; the default if it has none.
pub fn policy(view: &View, tenant: TenantId) -> Result<RetentionPolicy, ReadError> {
    Ok(record(view, &RETENTION_POLICIES.named(tenant, ONLY))?.unwrap_or_default())
}

/// The legal holds of a tenant.
pub fn holds(view: &View, tenant: TenantId) -> Result<LegalHolds, ReadError> {
    Ok(record(view, &LEGAL_HOLDS.named(tenant, ONLY))?.unwrap_or_default())
}
