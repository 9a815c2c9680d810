//! What a member sends as a group with a shared mailbox is also put into the group's Sent, with a keyword that names the member.
//!
//! A keyword, unlike a Sender field, tells the team who has answered without telling the recipient. The copy is not part of the
//! submission's command, so a full mailbox of the group never keeps a message from being sent or canceled.

use message::{
    AccountId, EmailAddress, MessageId, TenantId, Timestamp,
    mailbox::{FlagChange, Flags, Keyword, Rights, SpecialUse, SystemFlags, Uid},
};
use operation_schema::Problem;
use runtime::node::Node;
use serde_json::Value;
use store::{
    apply::Outcome,
    command::{ChangeFlags, Command, CopyMessages, Expunge},
    key::mailbox::MailboxKey,
    read::{
        directory, mailbox,
        outbox::{outbox, submitted_envelope},
        people::groups_of,
    },
    record::outbox::{SubmittedMail, UndoStatus},
    view::View,
};

use crate::outbox::MAX_UNDO;

/// An email that is being sent is searched for among this many of the last UIDs of each mailbox.
const RECENT_UIDS: u32 = 1000;

/// Makes or removes the group's copy after a submission was created, released or canceled. Repeating the call does no harm.
pub(crate) async fn update(node: &Node, tenant: TenantId, member: AccountId, message: MessageId) {
    if let Err(why) = try_update(node, tenant, member, message).await {
        tracing::warn!(target: "angarium::queue", account = %member, %message, %why, "cannot update the copy in the Sent mailbox of a group");
    }
}

async fn try_update(
    node: &Node,
    tenant: TenantId,
    member: AccountId,
    message: MessageId,
) -> Result<(), Problem> {
    let now = node.clock.timestamp();
    let planned = node.try_read(move |store| plan(&store.snapshot(), tenant, member, message, now));
    let Some((mailbox, command)) = planned.await? else {
        return Ok(());
    };
    let Outcome::Copied(copied) = node.propose(command).await? else {
        return Ok(());
    };

    let sent_by = Keyword::new(&format!("$sent-by-{member}"))?;
    let mark = ChangeFlags {
        mailbox,
        uids: copied.uids.iter().map(|(_, copy)| *copy).collect(),
        change: FlagChange::Add(Flags::new(SystemFlags::SEEN, [sent_by])),
        unchanged_since: None,
    };
    node.propose(Command::ChangeFlags(mark)).await?;
    Ok(())
}

/// The mailbox of the group that has to change, and the command for that. Blocks.
fn plan(
    view: &View,
    tenant: TenantId,
    member: AccountId,
    message: MessageId,
    now: Timestamp,
) -> Result<Option<(MailboxKey, Command)>, Problem> {
    let Some(group) = sending_group(view, tenant, member, message)? else {
        return Ok(None);
    };
    let submissions = outbox(view, tenant, member)?.submissions;
    let Some(submission) = submissions.iter().find(|it| it.message == message) else {
        return Ok(None);
    };

    // One email can be submitted several times, as after an undo.
    let email = submission.email;
    let is_sent = submissions
        .iter()
        .any(|it| it.email == email && counts_as_sent(it, now));
    match find_recent(view, tenant, group, email)? {
        None if is_sent => {
            let original = find_recent(view, tenant, member, email)?;
            let (from, uid) =
                original.ok_or_else(|| Problem::not_found("the sender's email was not found"))?;
            let to = sent_mailbox(view, tenant, group)?;
            let copy = CopyMessages {
                from,
                to,
                uids: vec![uid],
                remove: false,
                // The copy gets neither `\Draft` nor the member's labels.
                rights: Rights::SEEN,
            };
            Ok(Some((to, Command::CopyMessages(copy))))
        }
        Some((mailbox, uid)) if !is_sent && submission.status == UndoStatus::Canceled => {
            // Only a copy in Sent is removed. Elsewhere it may be the group's own email, which the member has copied to send it.
            if mailbox != sent_mailbox(view, tenant, group)? {
                return Ok(None);
            }
            let expunge = Expunge {
                mailbox,
                uids: vec![uid],
                only_deleted: false,
            };
            Ok(Some((mailbox, Command::Expunge(expunge))))
        }
        _ => Ok(None),
    }
}

/// Whether a submission gets a copy in the group's Sent. A message that is held only for undo counts as sent, so that colleagues
/// see an answer at once.
fn counts_as_sent(submission: &SubmittedMail, now: Timestamp) -> bool {
    match submission.status {
        UndoStatus::Final => true,
        UndoStatus::Pending => submission.scheduled.is_none() && submission.send_at <= now + MAX_UNDO,
        UndoStatus::Canceled => false,
    }
}

/// The member's group with a shared mailbox whose address is the sender in the envelope.
fn sending_group(
    view: &View,
    tenant: TenantId,
    member: AccountId,
    message: MessageId,
) -> Result<Option<AccountId>, Problem> {
    let mut groups = groups_of(view, tenant, member)?;
    groups.retain(|_, group| group.has_mailbox);
    if groups.is_empty() {
        return Ok(None);
    }

    let Some(envelope) = submitted_envelope(view, tenant, member, message)? else {
        return Ok(None);
    };
    let envelope: Value = serde_json::from_str(&envelope.json)?;
    let sender = envelope.pointer("/mailFrom/email").and_then(Value::as_str);
    let Ok(sender) = EmailAddress::parse_utf8(sender.unwrap_or_default()) else {
        return Ok(None);
    };

    let spellings = [sender.lookup_key(), sender.base().lookup_key()];
    for group in groups.into_keys() {
        let account = directory::account(view, tenant, group)?;
        if account.is_some_and(|it| spellings.contains(&it.address.lookup_key())) {
            return Ok(Some(group));
        }
    }
    Ok(None)
}

fn sent_mailbox(view: &View, tenant: TenantId, group: AccountId) -> Result<MailboxKey, Problem> {
    let mut all = mailbox::mailboxes(view, tenant, group)?.into_iter();
    let sent = all.find(|it| it.mailbox.special_use == Some(SpecialUse::Sent));
    let sent = sent.ok_or_else(|| Problem::not_found("the group has no mailbox for sent mail"))?;
    Ok(MailboxKey::new(tenant, group, sent.id))
}

/// Where an account has an email. The timer has no index of emails, so this reads the ends of the mailboxes, Sent first.
pub(crate) fn find_recent(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    email: MessageId,
) -> Result<Option<(MailboxKey, Uid)>, Problem> {
    let mut all = mailbox::mailboxes(view, tenant, account)?;
    all.sort_by_key(|it| it.mailbox.special_use != Some(SpecialUse::Sent));

    for entry in all {
        let key = MailboxKey::new(tenant, account, entry.id);
        let last = entry.state.uid_next;
        let first = Uid::new(last.get().saturating_sub(RECENT_UIDS));

        let mut found = None;
        mailbox::each_message(view, key, first..=last, |uid, row| {
            if row.message == email {
                found = Some((key, uid));
            }
        })?;
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}
