//! Forgets deleted messages that have been kept for `store.undelete_mail`, or that exceed their bound, unless they are under a legal hold.

use std::collections::HashMap;

use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use store::{
    command::{Command, ForgetExpunged, MAX_EXPUNGED},
    read::{
        ReadError,
        directory::{account_state, tenant_state},
        expunged,
        retention::holds,
    },
    view::View,
};

use super::{Search, SweepStep, expiring::is_gone};

/// The deleted mail that is kept for an account may be this many times its quota.
const QUOTAS_KEPT: u64 = 2;

/// This many bytes of deleted mail are kept whatever the quota: a tiny quota is a way to stop mail, and should not make recent
/// deletions permanent.
const BYTES_KEPT: u64 = 16 << 20;
const MESSAGES_KEPT: u64 = 10_000;

/// A deleted message counts with at least this many bytes, for its records.
pub(super) const LEAST_SIZE: u64 = 1024;

/// Which deleted messages are removed for good, in an account that still exists.
#[derive(Clone, Copy)]
pub(super) enum Due {
    None,
    DeletedBefore(Timestamp),
    All,
}

/// Examines the next account that has deleted messages. The messages of an account that is gone are all forgotten.
pub(super) fn of_next_account(view: &View, search: &Search, due: Due) -> Result<SweepStep, ReadError> {
    let tenant = search.tenant;
    let after = search
        .position
        .as_deref()
        .and_then(|id| str::from_utf8(id).ok()?.parse().ok());
    let Some(account) = expunged::next_account(view, tenant, after)? else {
        return Ok((None, None));
    };

    let due = match holds(view, tenant)?.on(&[account]) {
        _ if is_gone(view, tenant, account) => Due::All,
        Some(_) => Due::None,
        None => due,
    };
    let mut names = Vec::new();
    for row in expunged::of_account(view, tenant, account).take(MAX_EXPUNGED) {
        let (name, message) = row?;
        match due {
            Due::DeletedBefore(time) if message.at < time => names.push(name),
            Due::All => names.push(name),
            Due::DeletedBefore(_) | Due::None => break,
        }
    }

    if names.is_empty()
        && matches!(due, Due::None)
        && let Some(command) = excess(view, tenant, account)?
    {
        return Ok((Some(command), search.position.clone()));
    }
    if names.is_empty() {
        return Ok((None, Some(account.to_string().into_bytes())));
    }
    Ok((
        Some(Command::ForgetExpunged(ForgetExpunged { tenant, names })),
        search.position.clone(),
    ))
}

/// Forgets the oldest deleted messages of an account, if it has more than its quota allows, or, if it has no quota, its tenant's
/// quota.
pub(super) fn excess(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<Command>, ReadError> {
    let own = account_state(view, tenant, account)?.unwrap_or_default().limits;
    let shared = tenant_state(view, tenant)?
        .map(|state| state.limits)
        .unwrap_or_default();
    let max_bytes = own
        .octets
        .or(shared.octets)
        .map_or(u64::MAX, |it| it.saturating_mul(QUOTAS_KEPT).max(BYTES_KEPT));
    let max_messages = own
        .messages
        .or(shared.messages)
        .map_or(u64::MAX, |it| it.saturating_mul(QUOTAS_KEPT).max(MESSAGES_KEPT));
    if max_bytes.min(max_messages) == u64::MAX || holds(view, tenant)?.on(&[account]).is_some() {
        return Ok(None);
    }

    // Count each blob once: every move by COPY and EXPUNGE leaves a record, but these records share their data.
    let mut references = HashMap::<_, u64>::new();
    let mut bytes = 0;
    let mut messages = 0;
    for row in expunged::of_account(view, tenant, account) {
        let (_, message) = row?;
        let count = references.entry(message.blob).or_default();
        *count += 1;
        bytes += LEAST_SIZE + if *count == 1 { message.size } else { 0 };
        messages += 1;
    }

    let mut names = Vec::new();
    for row in expunged::of_account(view, tenant, account).take(MAX_EXPUNGED) {
        if bytes <= max_bytes && messages <= max_messages {
            break;
        }
        let (name, message) = row?;
        let count = references.entry(message.blob).or_insert(1);
        *count -= 1;
        bytes = bytes.saturating_sub(LEAST_SIZE + if *count == 0 { message.size } else { 0 });
        messages -= 1;
        names.push(name);
    }

    if names.is_empty() {
        return Ok(None);
    }
    Ok(Some(Command::ForgetExpunged(ForgetExpunged { tenant, names })))
}
