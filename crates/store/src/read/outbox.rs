//! Reads of an account's outbox: its JMAP email submissions and snoozed messages.

use message::id::{AccountId, MessageId, TenantId};

use super::{ReadError, record};
use crate::{
    engine::StoreError,
    key::outbox::{OUTBOXES, SUBMITTED_ENVELOPES},
    record::outbox::{Outbox, SubmittedEnvelope},
    view::View,
};

/// Reads the outbox of an account, which lists its JMAP email submissions and snoozed messages.
pub fn outbox(view: &View, tenant: TenantId, account: AccountId) -> Result<Outbox, ReadError> {
    Ok(record(view, &OUTBOXES.named(tenant, &account.to_string()))?.unwrap_or_default())
}

/// Reads the SMTP envelope of a JMAP email submission.
pub fn submitted_envelope(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    message: MessageId,
) -> Result<Option<SubmittedEnvelope>, ReadError> {
    record(
        view,
        &SUBMITTED_ENVELOPES.named(tenant, &format!("{account}/{message}")),
    )
}

/// Lists the accounts, of all tenants, that have JMAP email submissions or snoozed messages.
pub fn accounts_with_outbox(view: &View) -> Result<Vec<(TenantId, AccountId)>, StoreError> {
    let mut accounts = Vec::new();
    for row in OUTBOXES.records_of_all_tenants(view)? {
        let (tenant, name, outbox) = row?;
        let is_empty = outbox.submissions.is_empty() && outbox.snoozes.is_empty();
        if !is_empty && let Ok(account) = name.parse() {
            accounts.push((tenant, account));
        }
    }
    Ok(accounts)
}
