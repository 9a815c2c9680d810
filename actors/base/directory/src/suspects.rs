//! Marks accounts that have recently sent to too many new recipients, and so may be compromised.

use std::time::Duration;

use message::{AccountId, TenantId, Timestamp};
use store::{
    command::{Command, Save},
    engine::StoreError,
    key::trail::TRACKED,
    read::outbound::saved,
    record::{RecordError, trail::Tracked},
    view::View,
};

/// How long an account stays flagged as possibly compromised. This equals the window in which new recipients are counted.
const SUSPICION_DURATION: Duration = Duration::from_hours(24);

/// Builds the command that flags an account as possibly compromised for one day.
///
/// # Errors
/// Fails if the record cannot be encoded.
pub fn mark(tenant: TenantId, account: AccountId, now: Timestamp) -> Result<Command, RecordError> {
    Save::new(
        &TRACKED,
        tenant,
        &record_name(account),
        &Tracked {
            expires: now + SUSPICION_DURATION,
        },
    )
    .map(Command::Save)
}

/// Whether an account is flagged as possibly compromised at the time `now`, because it has sent to too many new recipients. Does
/// blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn is_suspect(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    now: Timestamp,
) -> Result<bool, StoreError> {
    Ok(saved(view, &TRACKED, tenant, &record_name(account))?.is_some_and(|mark| mark.expires > now))
}

fn record_name(account: AccountId) -> String {
    format!("{account}/suspect")
}
