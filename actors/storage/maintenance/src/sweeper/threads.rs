//! Removes the Message-IDs and merges of deleted accounts and of deleted conversations.

use message::{AccountId, ThreadId, Timestamp};
use store::{
    key::threads::{KNOWN_THREADS, ThreadTable},
    read::{ReadError, threads},
    record::Record,
    view::View,
};

use super::{INTERVAL, Search, SweepStep, expiring::is_gone};

/// The number of sweeper rounds in a week. Finding deleted conversations takes reading all messages, so each account is examined in only
/// one round a week.
pub(super) const ROUNDS: u64 = 7 * 24 * 60 * 60 / INTERVAL.as_secs();

/// Examines the next account that has records in a table. After a command, the next step examines it again.
pub(super) fn of_next_account<R: Record>(
    view: &View,
    search: &Search,
    table: &ThreadTable<R>,
    now: Timestamp,
) -> Result<SweepStep, ReadError> {
    let tenant = search.tenant;
    let Some(account) = threads::next_account(view, table, tenant, search.position.as_deref())? else {
        return Ok((None, None));
    };

    let command = if is_gone(view, tenant, account) {
        threads::forget_account(view, table, tenant, account)?
    } else if **table == *KNOWN_THREADS && has_turn(account, now) {
        threads::forget_empty_threads(view, tenant, account)?
    } else {
        None
    };

    if command.is_some() {
        return Ok((command, search.position.clone()));
    }
    Ok((
        None,
        Some(table.entry(tenant, account, ThreadId::new(u64::MAX)).bytes),
    ))
}

fn has_turn(account: AccountId, now: Timestamp) -> bool {
    account.id().tail() % ROUNDS == now.as_secs() / INTERVAL.as_secs() % ROUNDS
}
