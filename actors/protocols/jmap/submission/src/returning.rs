//! Returns scheduled mail to Drafts if it must not leave when its time has come. [`queue::scheduled`] decides that, and holds the
//! mail that cannot be returned.

use directory::Directory;
use message::{AccountId, MessageId, TenantId, Timestamp, mailbox::SpecialUse};
use operation_schema::{Problem, ProblemKind};
use queue::scheduled::StoppedMail;
use runtime::node::Node;
use store::{
    command::{Batch, ChangeOutbox, Command, EmailMove, OutboxChange},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::{mailbox, outbox::outbox},
    record::outbox::UndoStatus,
    view::View,
};

use crate::team_copy::find_recent;

/// What became of a submission that is about to be released.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The submission is canceled, its email is a draft again, and its sender is notified.
    Returned,
    /// The submission goes to the queue, which checks it again.
    Release,
}

/// Checks a submission, and returns it to its sender if it must not leave. After an error, try again later.
pub(crate) async fn return_if_stopped(
    node: &Node,
    directory: &Directory,
    (tenant, account): (TenantId, AccountId),
    message: MessageId,
) -> Result<Verdict, Problem> {
    let stopped = match StoppedMail::find(node, directory, tenant, message).await {
        Ok(Some(stopped)) => stopped,
        Err(error) if matches!(error.kind, ProblemKind::Unavailable) => return Err(error),
        // Release a message that cannot be read: the queue retries it, and finally reports it.
        Ok(None) | Err(_) => return Ok(Verdict::Release),
    };

    let now = node.clock.latest();
    let planned = node.try_read(move |store| plan_return(&store.snapshot(), tenant, account, message, now));
    let Some(change) = planned.await? else {
        return Ok(Verdict::Release);
    };

    let cancel = Command::ChangeOutbox(Box::new(ChangeOutbox {
        tenant,
        account,
        change,
    }));
    let notice = stopped.notice_of_return(node, directory).await?;
    match node.propose(Command::Batch(Batch(vec![cancel, notice]))).await {
        Ok(_) => Ok(Verdict::Returned),
        // Drafts cannot take the email, or an administrator has released the message.
        Err(ProposeError::Rejected(_)) => Ok(Verdict::Release),
        Err(error) => Err(error.into()),
    }
}

/// The change that cancels a submission and leaves its email in Drafts. `None` if there is no such email. Blocks.
fn plan_return(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    message: MessageId,
    now: Timestamp,
) -> Result<Option<OutboxChange>, Problem> {
    let submissions = outbox(view, tenant, account)?.submissions;
    let Some(submission) = submissions
        .iter()
        .find(|it| it.message == message && it.send_at <= now)
    else {
        return Ok(None);
    };
    // An email that has been sent before is no draft.
    if submissions
        .iter()
        .any(|it| it.email == submission.email && it.status == UndoStatus::Final)
    {
        return Ok(None);
    }

    let place = match submission.scheduled {
        Some((mailbox, uid)) => Some((MailboxKey::new(tenant, account, mailbox), uid)),
        None => find_recent(view, tenant, account, submission.email)?,
    };
    let Some((key, uid)) = place else {
        return Ok(None);
    };
    if mailbox::message(view, key, uid)?.is_none_or(|row| row.flags.system.deleted()) {
        return Ok(None);
    }

    let mailboxes = mailbox::mailboxes(view, tenant, account)?;
    let drafts = mailboxes
        .iter()
        .find(|it| it.mailbox.special_use == Some(SpecialUse::Drafts));
    let current = mailboxes.iter().find(|it| it.id == key.mailbox);
    Ok(match (current.and_then(|it| it.mailbox.special_use), drafts) {
        (Some(SpecialUse::Drafts), _) => Some(OutboxChange::Cancel(message, None)),
        (Some(SpecialUse::Scheduled | SpecialUse::Sent), Some(drafts)) => {
            let draft = EmailMove {
                from: vec![(key.mailbox, uid)],
                to: drafts.id,
            };
            Some(OutboxChange::Cancel(message, Some(draft)))
        }
        _ => None,
    })
}
