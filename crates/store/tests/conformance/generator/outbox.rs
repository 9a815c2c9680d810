//! Commands on submissions and snoozes.

use std::sync::Arc;

use message::{
    id::{MessageId, ThreadId},
    mailbox::Uid,
};
use store::{
    command::*,
    record::{
        outbox::{SubmittedEnvelope, SubmittedMail, UndoStatus},
        spool::ON_RELEASE,
    },
};

use super::{
    Generator, Seed,
    imap::data,
    pick::{nth, pick_account, pick_mailbox},
};
use crate::model::Model;

impl Generator {
    pub(super) fn outbox(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, _, _, c, d, _] = seed;
        let ((tenant, account), known) = pick_account(seed, model);
        let outbox = known.and_then(|it| it.outbox.clone()).unwrap_or_default();
        let email = MessageId::from_bytes([c % 3; 16]);
        let message = nth(outbox.submissions.iter().rev(), c % 3).map_or(email, |it| it.message);
        let moved = email_move(seed, model);
        let target = (d > 60).then_some(moved.to);

        let change = match kind % 20 {
            0..=2 => return self.import(seed, model),
            3..=5 => OutboxChange::Release(message, target),
            6..=8 => OutboxChange::Cancel(message, (d > 100).then_some(moved)),
            9 => OutboxChange::Progress(message, (d > 60).then_some(d.into())),
            10 => OutboxChange::Expire(message),
            11 | 12 => OutboxChange::Snooze(email, moved, self.now()),
            13 => OutboxChange::Wake(
                nth(outbox.snoozes.iter(), c).map_or(moved.from[0], |it| it.place),
                target,
            ),
            14 => OutboxChange::Notify,
            _ => return self.submit(seed, model),
        };
        Command::ChangeOutbox(Box::new(ChangeOutbox {
            tenant,
            account,
            change,
        }))
    }

    /// A batch that accepts a message and records it.
    pub(super) fn submit(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, a, _, c, d, e] = seed;
        let ((tenant, account), known) = pick_account(seed, model);
        let is_held = a > 40;
        let mut spooled = Arc::unwrap_or_clone(self.accept(tenant, seed, model).0.spooled);
        spooled.arrival.login = Some(account);
        if is_held {
            spooled.due = ON_RELEASE;
        }

        let submission = SubmittedMail {
            message: spooled.message,
            identity: "own".to_owned(),
            email: spooled.message,
            thread: ThreadId::new(1),
            send_at: self.now(),
            status: if is_held {
                UndoStatus::Pending
            } else {
                UndoStatus::Final
            },
            has_moved_draft: d > 100,
            scheduled: None,
            steps: Some(1),
            created: 0,
            modified: 0,
        };
        let revision = known
            .and_then(|it| it.outbox.as_ref())
            .map_or(0, |it| it.revision);
        let change = OutboxChange::Submit {
            draft: submission
                .has_moved_draft
                .then(|| (email_move(seed, model), e > 60)),
            submission,
            envelope: SubmittedEnvelope {
                json: format!("[{e}]"),
                named: spooled.recipients.iter().map(|to| to.original.clone()).collect(),
            },
            revision: (c > 128).then_some(revision + u64::from(c > 230)),
        };

        let sealed = data(spooled.blob.id);
        Command::Batch(Batch(vec![
            Command::Accept(Accept::new(spooled, sealed, "", "250")),
            Command::ChangeOutbox(Box::new(ChangeOutbox {
                tenant,
                account,
                change,
            })),
        ]))
    }
}

/// One or two places in the account, of which the first mostly has a message.
fn email_move(seed: Seed, model: &Model) -> EmailMove {
    let [_, a, _, _, d, _] = seed;
    let to = pick_mailbox(seed, model).0.mailbox;
    let mut from = vec![(to, Uid::new(99))];
    for (id, mailbox) in pick_account(seed, model)
        .1
        .into_iter()
        .flat_map(|it| &it.mailboxes)
    {
        from.extend(mailbox.messages.keys().map(|uid| (*id, *uid)));
    }

    let first = usize::from(d) % from.len();
    from.rotate_left(first);
    from.truncate(if a % 4 == 0 { 2 } else { 1 });
    EmailMove { from, to }
}
