//! Releases held submissions, ends snoozes, notes the progress of deliveries, and forgets old submissions.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. Nothing is lost when it dies: it reads all outboxes at its
//! start, and the store decides each change, so that none happens twice. It does not poll, but follows the change feed.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use ::directory::Directory;
use message::{
    AccountId, MailboxId, MessageId, TenantId, Timestamp,
    id::Id,
    mailbox::{SpecialUse, Uid},
};
use operation_schema::Problem;
use queue::time::QueueTime;
use runtime::node::Node;
use store::{
    apply::{Change, Rejected, change::MailboxEvent},
    command::{ChangeOutbox, Command, OutboxChange},
    feed::{Changes, Feed},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::{
        directory::{self, inbox},
        mailbox,
        outbox::{accounts_with_outbox, outbox},
        spool, trail,
    },
    record::outbox::UndoStatus,
    view::View,
};
use supervision::{Actor, ActorError, Context, HeldTasks, Tasks};
use tokio::time::sleep;

use crate::{
    returning::{Verdict, return_if_stopped},
    team_copy,
};

/// How long a submission is kept after it was sent.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The pause after an error.
const RETRY: Duration = Duration::from_secs(5);
/// The longest sleep, because the clock may be set meanwhile.
const MAX_SLEEP: Duration = Duration::from_secs(60);
/// The most accounts that are handled at once.
const PARALLEL: usize = 64;

type TenantAccount = (TenantId, AccountId);

/// Releases scheduled mail and ends snoozes. Any message crashes this actor, as in earlier releases; the server sends none.
pub struct SubmissionTimer;

impl Actor for SubmissionTimer {
    const CLASS: &'static str = "outbox_timer";
    type Msg = String;
    type Args = (Node, Directory);
    type State = HeldTasks;

    async fn pre_start(
        ctx: &Context<String>,
        (node, directory): Self::Args,
    ) -> Result<HeldTasks, ActorError> {
        Ok(start(ctx, node, Some(directory)))
    }

    async fn handle(_: &Context<String>, why: String, _: &mut HeldTasks) -> Result<(), ActorError> {
        Err(ActorError::because(why))
    }
}

/// A [`SubmissionTimer`] without a directory. It returns no mail to Drafts, so the queue holds all that must not leave.
pub struct OutboxTimer;

impl Actor for OutboxTimer {
    const CLASS: &'static str = SubmissionTimer::CLASS;
    type Msg = String;
    type Args = Node;
    type State = HeldTasks;

    async fn pre_start(ctx: &Context<String>, node: Node) -> Result<HeldTasks, ActorError> {
        Ok(start(ctx, node, None))
    }

    async fn handle(_: &Context<String>, why: String, _: &mut HeldTasks) -> Result<(), ActorError> {
        Err(ActorError::because(why))
    }
}

fn start(ctx: &Context<String>, node: Node, directory: Option<Directory>) -> HeldTasks {
    let changes = node.store.changes();

    let mut task = ctx.tasks();
    task.spawn("agenda", Agenda::default().run(node, directory, changes));
    task.hold()
}

/// The times and changes after which an account's outbox must be checked again.
#[derive(Default)]
struct Awaited {
    /// The system's time at which the account is checked next.
    time: Option<Timestamp>,
    /// The ids whose changes matter: the account, mailboxes from which messages may be removed, and messages in the spool.
    ids: BTreeSet<Id>,
}

impl Awaited {
    /// Whether `now` has reached a deadline. If not, schedules a check of the account for that deadline. `now` is one of the clock
    /// readings in `time`.
    fn is_due(&mut self, deadline: Timestamp, now: Timestamp, time: QueueTime) -> bool {
        if deadline > now {
            self.visit_at(time.system() + deadline.since(now));
        }
        deadline <= now
    }

    fn visit_at(&mut self, time: Timestamp) {
        self.time = Some(self.time.map_or(time, |first| first.min(time)));
    }
}

/// The schedule that says when each account's outbox is checked.
#[derive(Default)]
struct Agenda {
    accounts: HashMap<TenantAccount, Awaited>,
    by_time: BTreeSet<(Timestamp, TenantAccount)>,
    by_id: HashMap<Id, TenantAccount>,
    /// The accounts to look at now, and those that are being looked at.
    ready: BTreeSet<TenantAccount>,
    running: BTreeSet<TenantAccount>,
}

impl Agenda {
    async fn run(mut self, node: Node, directory: Option<Directory>, mut changes: Changes) {
        let mut tasks = Tasks::nested();
        let mut has_missed = true;
        let mut planned_at = QueueTime::of(&node.clock);

        loop {
            if has_missed {
                match node
                    .try_read(|store| accounts_with_outbox(&store.snapshot().skip_unavailable()))
                    .await
                {
                    Ok(all) => self.ready.extend(all),
                    Err(why) => {
                        tracing::error!(target: "angarium::queue", %why, "cannot read scheduled and snoozed mail");
                        sleep(RETRY).await;
                        continue;
                    }
                }
                has_missed = false;
            }

            // After a clock jump, or after the new time has been accepted, the scheduled checks are at the wrong times.
            let current = QueueTime::of(&node.clock);
            if current.has_shifted_since(planned_at) {
                planned_at = current;
                self.ready.extend(self.accounts.keys());
            }

            let now = current.system();
            while let Some(&(time, owner)) = self.by_time.first().filter(|(time, _)| *time <= now) {
                self.by_time.remove(&(time, owner));
                self.ready.insert(owner);
            }
            let next = self.ready.difference(&self.running).take(PARALLEL - tasks.len());
            for owner in Vec::from_iter(next.copied()) {
                self.ready.remove(&owner);
                self.running.insert(owner);
                tasks.spawn_for_result("account", advance(node.clone(), directory.clone(), owner));
            }
            let wait = self
                .by_time
                .first()
                .map(|(time, _)| time.since(now).min(MAX_SLEEP));
            tokio::select! {
                () = sleep(wait.unwrap_or_default()), if wait.is_some() => {}
                Some(done) = tasks.join_next() => self.awaits(done),
                feed = changes.next() => match feed {
                    Some(Feed::Committed(group)) => group.iter().flat_map(|it| &it.changes).for_each(|it| self.changed(it)),
                    Some(Feed::Lagged(_)) => has_missed = true,
                    None => return,
                },
            }
        }
    }

    fn changed(&mut self, change: &Change) {
        let id = match change {
            Change::Outbox { tenant, account } => return self.ready.extend([(*tenant, *account)]),
            Change::Account(_, account) => account.id(),
            Change::Mailbox(it) if matches!(it.what, MailboxEvent::Expunged(_) | MailboxEvent::Deleted) => {
                it.mailbox.id()
            }
            Change::RecipientDone { message, .. }
            | Change::Deferred { message, .. }
            | Change::Held { message, .. }
            | Change::Removed { message, .. } => message.id(),
            _ => return,
        };
        self.ready.extend(self.by_id.get(&id));
    }

    fn awaits(&mut self, (owner, new): (TenantAccount, Awaited)) {
        self.running.remove(&owner);
        let old = self.accounts.remove(&owner).unwrap_or_default();
        old.time.map(|time| self.by_time.remove(&(time, owner)));
        self.by_time.extend(new.time.map(|time| (time, owner)));
        old.ids.iter().for_each(|id| _ = self.by_id.remove(id));
        self.by_id.extend(new.ids.iter().map(|id| (*id, owner)));
        // Check the account again if it awaits new ids: their changes were ignored while the account was being read.
        if !new.ids.is_subset(&old.ids) {
            self.ready.insert(owner);
        }
        if new.time.is_some() || !new.ids.is_empty() {
            self.accounts.insert(owner, new);
        }
    }
}

/// Does what is due for an account. Each change causes the account to be checked again.
async fn advance(
    node: Node,
    directory: Option<Directory>,
    owner @ (tenant, account): TenantAccount,
) -> (TenantAccount, Awaited) {
    let time = QueueTime::of(&node.clock);
    let planned = node
        .try_read(move |store| plan(&store.snapshot(), owner, time))
        .await;
    let report = |why: &Problem| tracing::error!(target: "angarium::queue", %account, %why, "cannot handle scheduled or snoozed mail");
    let mut has_failed = planned.as_ref().inspect_err(|why| report(why)).is_err();
    let (changes, mut awaited) = planned.unwrap_or_default();
    let propose = |change| {
        node.propose(Command::ChangeOutbox(Box::new(ChangeOutbox {
            tenant,
            account,
            change,
        })))
    };
    for change in changes {
        if let (OutboxChange::Release(message, _), Some(directory)) = (&change, &directory) {
            match return_if_stopped(&node, directory, owner, *message).await {
                Ok(Verdict::Release) => {}
                Ok(Verdict::Returned) => {
                    team_copy::update(&node, tenant, account, *message).await;
                    continue;
                }
                Err(error) => {
                    tracing::warn!(target: "angarium::queue", %account, %message, %error, "cannot check scheduled mail; trying again");
                    has_failed = true;
                    continue;
                }
            }
        }

        let answer = match (propose(change.clone()).await, &change) {
            // The mailbox cannot take the email, but the message must still be sent.
            (Err(ProposeError::Rejected(_)), OutboxChange::Release(message, Some(_))) => {
                propose(OutboxChange::Release(*message, None)).await
            }
            (answer, _) => answer,
        };
        if answer.is_ok()
            && let OutboxChange::Release(message, _) = change
        {
            team_copy::update(&node, tenant, account, message).await;
        }
        match answer {
            Ok(_) | Err(ProposeError::Rejected(Rejected::Stale(_) | Rejected::NoSuchAccount)) => {}
            Err(why) => {
                report(&why.into());
                has_failed = true;
            }
        }
    }
    if has_failed {
        awaited.visit_at(node.clock.timestamp() + RETRY);
    }
    (owner, awaited)
}

/// The clock reading that is compared with the `send_at` of a held submission: the system's time and the time without clock jumps may
/// differ. The message is read only after a jump of the clock. Blocks.
fn deciding_time(view: &View, tenant: TenantId, message: MessageId, time: QueueTime) -> Timestamp {
    if time.is_same_for_all_holds() {
        return time.earliest();
    }

    // If the message cannot be read, the earlier time is the safe one.
    let spooled = spool::message(view, tenant, message).ok().flatten();
    let for_hold = spooled.and_then(|spooled| Some(time.for_hold(spooled.options.hold?, spooled.arrived)));
    for_hold.unwrap_or(time.earliest())
}

/// The changes that are due, and what remains. A damaged record of one message must not hold back the others. Blocks.
fn plan(
    view: &View,
    (tenant, account): TenantAccount,
    time: QueueTime,
) -> Result<(Vec<OutboxChange>, Awaited), Problem> {
    let (outbox, mut changes, mut awaited) = (outbox(view, tenant, account)?, Vec::new(), Awaited::default());
    let is_gone = |(id, uid): (MailboxId, Uid)| {
        let key = MailboxKey::new(tenant, account, id);
        matches!(mailbox::state(view, key), Ok(None)) || matches!(mailbox::message(view, key, uid), Ok(None))
    };
    // A deleted account that can still be restored still has its outbox.
    let is_suspended =
        directory::account(view, tenant, account).is_ok_and(|it| it.is_none_or(|it| it.suspended.is_some()));
    for it in &outbox.submissions {
        if it.status == UndoStatus::Pending {
            awaited.ids.insert(account.id());
            awaited.ids.extend(it.scheduled.map(|(mailbox, _)| mailbox.id()));
            let now = deciding_time(view, tenant, it.message, time);
            if (!is_suspended && awaited.is_due(it.send_at, now, time)) || it.scheduled.is_some_and(is_gone) {
                let mut all = mailbox::mailboxes(view, tenant, account)?.into_iter();
                let sent = all.find(|it| it.mailbox.special_use == Some(SpecialUse::Sent));
                let to = sent.map(|it| it.id).or(inbox(view, tenant, account)?);
                changes.push(OutboxChange::Release(it.message, to));
            }
        } else if it.steps.is_some() {
            awaited.ids.insert(it.message.id());
            let steps = trail::of_message(view, tenant, it.message).map_or(0, |all| all.len() as u32);
            let has_left = matches!(spool::message(view, tenant, it.message), Ok(None));
            let steps = (!has_left).then_some(steps);
            changes.extend((steps != it.steps).then_some(OutboxChange::Progress(it.message, steps)));
        } else {
            let ended = if it.status == UndoStatus::Canceled {
                it.message.id().timestamp()
            } else {
                it.send_at
            };
            changes.extend(
                awaited
                    .is_due(ended + RETENTION, time.earliest(), time)
                    .then_some(OutboxChange::Expire(it.message)),
            );
        }
    }
    for snooze in &outbox.snoozes {
        awaited.ids.insert(snooze.place.0.id());
        if awaited.is_due(snooze.until, time.earliest(), time) || is_gone(snooze.place) {
            changes.push(OutboxChange::Wake(snooze.place, inbox(view, tenant, account)?));
        }
    }
    view.check_available()?;
    Ok((changes, awaited))
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;
    use message::ThreadId;
    use store::record::{
        outbox::{SubmittedEnvelope, SubmittedMail},
        spool::ON_RELEASE,
    };

    use super::*;

    #[tokio::test]
    async fn a_submission_is_kept_for_seven_days_after_its_time() {
        let fixture = Fixture::new().await;
        let (now, second) = (fixture.clock.timestamp(), Duration::from_secs(1));
        let (spooled, send_at) = (
            fixture.accept(fixture.account, now, ON_RELEASE).await,
            now + 2 * RETENTION,
        );
        let (tenant, account, message) = (spooled.tenant, fixture.account, spooled.message);
        let submission = SubmittedMail {
            message,
            identity: String::new(),
            email: message,
            thread: ThreadId::new(1),
            send_at,
            status: UndoStatus::Pending,
            has_moved_draft: false,
            scheduled: None,
            steps: None,
            created: 0,
            modified: 0,
        };
        let (json, named) = (String::new(), Vec::new());
        let envelope = SubmittedEnvelope { json, named };
        let mut change = OutboxChange::Submit {
            submission,
            envelope,
            draft: None,
            revision: None,
        };
        for (after, expected) in [(2 * RETENTION, "Release"), (3 * RETENTION, "Expire")] {
            let command = Command::ChangeOutbox(Box::new(ChangeOutbox {
                tenant,
                account,
                change,
            }));
            fixture.store.propose(fixture.proposal(command)).await.unwrap();
            let at = |after| {
                plan(
                    &fixture.store.snapshot(),
                    (tenant, account),
                    QueueTime::certain(now + after),
                )
                .unwrap()
            };
            let (early, awaited) = at(after.saturating_sub(second));
            assert_eq!((early.len(), awaited.time), (0, Some(now + after)));
            change = at(after).0.remove(0);
            assert!(format!("{change:?}").starts_with(expected), "{change:?}");
        }
    }
}
