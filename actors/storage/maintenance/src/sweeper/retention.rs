//! Deletes mail that has been kept for as long as its tenant or the configuration says, unless it is under a legal hold.

use std::time::Duration;

use config::Config;
use message::time::Timestamp;
use store::{
    command::{Command, ExpireArchived, Expunge, MAX_EXPUNGED},
    engine::StoreError,
    key::{mailbox::MailboxKey, retention::ARCHIVED},
    read::{
        ReadError,
        mailbox::{self, ALL_UIDS},
        outbound::saved_after,
        retention::{holds, policy},
    },
    record::{
        mailbox::{Mailbox, SpecialUse},
        retention::{OTHER_FOLDERS, RetentionPolicy},
    },
    view::View,
};

use super::{Search, SweepStep};

/// How long messages stay in a mailbox; `None` for ever.
pub(super) fn of_mailbox(config: &Config, policy: &RetentionPolicy, mailbox: &Mailbox) -> Option<Duration> {
    let of_server = match mailbox.special_use.filter(|_| !mailbox.name.is_inbox()) {
        Some(SpecialUse::Junk) => config.imap.junk_retention,
        Some(SpecialUse::Trash) => config.imap.trash_retention,
        // Scheduled and snoozed messages never expire: they wait for their time.
        Some(SpecialUse::Scheduled | SpecialUse::Snoozed) => return None,
        _ => Duration::ZERO,
    };
    let is_limited = |retention: &Duration| !retention.is_zero();
    let retention = policy.of_mailbox(mailbox).or(Some(of_server).filter(is_limited));
    retention
        .or(policy.folders.get(OTHER_FOLDERS).copied())
        .filter(is_limited)
}

/// Deletes messages that have been in a mailbox for too long.
pub(super) fn expired_messages(
    view: &View,
    key: MailboxKey,
    retention: Duration,
    now: Timestamp,
) -> Result<Option<Expunge>, StoreError> {
    let before = now - retention;
    // The first message is the oldest, unless the clock was ahead when it was saved.
    let first = mailbox::messages(view, key, ALL_UIDS, 1)?.rows.pop();
    if first.is_some_and(|(_, message)| (before..=now).contains(&message.saved())) {
        return Ok(None);
    }
    let messages = mailbox::messages(view, key, ALL_UIDS, MAX_EXPUNGED)?.rows;
    let expired = messages.iter().filter(|(_, message)| message.saved() < before);
    let uids: Vec<_> = expired.map(|(uid, _)| *uid).collect();
    Ok((!uids.is_empty()).then_some(Expunge {
        mailbox: key,
        uids,
        only_deleted: false,
    }))
}

/// Examines the oldest messages of the archive after the position of a search.
pub(super) fn in_archive(view: &View, search: &Search, now: Timestamp) -> Result<SweepStep, ReadError> {
    let tenant = search.tenant;
    let holds = holds(view, tenant)?;
    let Some(retention) = policy(view, tenant)?.archive.filter(|_| holds.on(&[]).is_none()) else {
        return Ok((None, None));
    };
    let after = search.position.as_deref().and_then(|id| str::from_utf8(id).ok());
    let (mut messages, mut position) = (Vec::new(), None);
    for row in saved_after(view, &ARCHIVED, tenant, after).take(MAX_EXPUNGED) {
        let (id, entry) = row?;
        if entry.at + retention > now {
            position = None;
            break;
        }
        position = Some(id.clone().into_bytes());
        messages.extend(holds.on(&entry.accounts).is_none().then_some(id));
    }
    let expire = (!messages.is_empty()).then_some(ExpireArchived { tenant, messages });
    Ok((expire.map(Command::ExpireArchived), position))
}
