//! Reads for bulk jobs, which copy, move or delete more messages than fit into one transaction.

use message::id::CommandId;

use super::{ReadError, directory::account_state, record};
use crate::{
    apply::{Rejected, check_limit, rejected::Noun},
    command::{CopyMessages, MAX_BULK_STEPS},
    engine::StoreError,
    key::{
        SYSTEM_TENANT,
        bulk::{BULK_STEPS, step},
    },
    record::{
        mailbox::{Keywords, MAX_MAILBOX_KEYWORDS, MailboxMessage, Rights},
        state::Usage,
    },
    view::View,
};

/// Lists the unfinished bulk jobs (large copies, moves or deletions of messages), the oldest first.
pub fn jobs(view: &View) -> Result<Vec<CommandId>, StoreError> {
    let steps = BULK_STEPS.ids(view, BULK_STEPS.tenant_range(SYSTEM_TENANT), usize::MAX)?;
    let mut jobs: Vec<_> = steps.into_iter().map(|(job, _)| job).collect();
    jobs.dedup();
    Ok(jobs)
}

/// Lists the numbers of the remaining steps of a bulk job (a large copy, move or deletion of messages), in order.
pub fn steps(view: &View, job: CommandId) -> Result<Vec<u32>, StoreError> {
    let range = BULK_STEPS.related_key(&step(job, 0)).into_range();
    let steps = BULK_STEPS.ids(view, range, MAX_BULK_STEPS)?;
    Ok(steps.into_iter().map(|(_, number)| number).collect())
}

/// Checks in advance whether a move of any number of messages would exceed the destination's quota or its limit of keywords.
/// Returns the rejection that would otherwise stop the move halfway.
pub fn obstacle_to_move(view: &View, moving: &CopyMessages) -> Result<Option<Rejected>, ReadError> {
    let CopyMessages { from, to, .. } = moving;
    let names: Keywords = record(view, &from.keywords())?.unwrap_or_default();
    let mut keywords: Keywords = record(view, &to.keywords())?.unwrap_or_default();
    if from.account == to.account && names.all().len() + keywords.all().len() <= MAX_MAILBOX_KEYWORDS {
        return Ok(None);
    }

    let mut added = Usage::default();
    for uid in &moving.uids {
        let Some(row) = record::<MailboxMessage>(view, &from.message(*uid))? else {
            continue;
        };
        added = added.plus(Usage::of_message(row.size));
        if moving.rights.has(Rights::WRITE) {
            keywords.add(&names.flags(&row.flags));
        }
    }

    if from.account != to.account
        && let Some(owner) = account_state(view, to.tenant, to.account)?
        && !owner.limits.allow(owner.usage.plus(added))
    {
        return Ok(Some(Rejected::OverQuota { whose: Noun::Account }));
    }

    let within_limit = check_limit(
        "keywords of the mailbox",
        keywords.all().len(),
        MAX_MAILBOX_KEYWORDS,
    );
    Ok(within_limit.err())
}
