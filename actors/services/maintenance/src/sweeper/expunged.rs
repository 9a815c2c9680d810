//! Forgets deleted messages that have been kept for `store.undelete_mail`, unless they are under a legal hold.

use message::time::Timestamp;
use store::{
    command::{Command, ForgetExpunged, MAX_EXPUNGED},
    read::{ReadError, expunged, retention::holds},
    view::View,
};

use super::{Search, SweepStep, expiring::is_gone};

/// Which of the messages of an account that still exists are forgotten.
#[derive(Clone, Copy)]
pub(super) enum Due {
    None,
    DeletedBefore(Timestamp),
    All,
}

/// Examines the next account that has deleted messages. Those of an account that is gone are all forgotten.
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

    if names.is_empty() {
        return Ok((None, Some(account.to_string().into_bytes())));
    }
    Ok((
        Some(Command::ForgetExpunged(ForgetExpunged { tenant, names })),
        search.position.clone(),
    ))
}
