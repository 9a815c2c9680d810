//! Accounts that have lately written to too many new recipients, and may be stolen.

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

/// As long as new recipients are counted.
const TERM: Duration = Duration::from_hours(24);

/// The command that makes an account a suspect for a day.
///
/// # Errors
/// When the record cannot be encoded.
pub fn mark(tenant: TenantId, account: AccountId, now: Timestamp) -> Result<Command, RecordError> {
    Save::new(
        &TRACKED,
        tenant,
        &record_name(account),
        &Tracked { expires: now + TERM },
    )
    .map(Command::Save)
}

/// Whether an account is one now. Blocks.
///
/// # Errors
/// When the store cannot be read.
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
