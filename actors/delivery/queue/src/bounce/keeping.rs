//! Keeps a message whose forwarding has failed permanently. A bounce is not enough, because the author may be a program that reads
//! no bounces.
//!
//! | forwarder | the message | the author |
//! |---|---|---|
//! | an account | goes into that account | gets no bounce: the message has arrived, and its further way is private |
//! | an alias or a catch-all | is held | gets a bounce that names the alias |
//! | a mailing list | is held, unless the member's address is at fault | is not concerned: the list counts the bounce |
//!
//! The [notice](super::notice) and the account's copy are queued before the command that records the attempt's result. If the
//! server is killed before that command, the recipient is still due, and the message is offered to the next server again. Neither
//! the notice nor the copy is queued a second time.

use std::time::Duration;

use message::{AccountId, MessageId, RecipientOptions};
use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{Accept, Addressee, Batch, Command, Save, Spooled},
    key::trail::TRACKED,
    propose::ProposeError,
    read::spool::SpoolView,
    record::{
        marks::{Mark, Relation},
        reason::ReasonKind,
        spool::Route,
        trail::{Headline, Tracked},
    },
};

use super::{
    ResultCommandBuilder,
    notice::{address_written_to, is_address_or_mailbox_failure},
};
use crate::{
    attempt::Failure,
    forwarded::{FailedForward, Forwarder, ForwarderKind, classify_failed_forward},
};

/// When a redirect fails, the message is returned to the redirecting account, and a record prevents a second return. That record
/// lives this much longer than `outbound.expire`, because the last delivery attempt can be late.
const RETURN_RECORD_EXTRA_LIFETIME: Duration = Duration::from_hours(24);

/// Where an undeliverable message is kept after its last attempt.
pub(super) enum WhereKept {
    /// The undeliverable message is kept neither in an account nor in the queue, so it bounces like other mail.
    Nowhere,
    /// The message is held in the queue for an administrator.
    Held,
    /// The account that forwarded the message has stored it already, or a copy for that account is queued.
    InAccount,
}

impl ResultCommandBuilder<'_> {
    /// Decides where forwarded mail is kept after its last attempt has failed, and notifies the person for whom it was forwarded.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written. The attempt must then be retried.
    pub(super) async fn keep_failed_forward(
        &self,
        id: MessageId,
        view: &SpoolView,
        failure: &Failure,
    ) -> Result<WhereKept, Problem> {
        // Mail that an administrator returns with `queue bounce` is not kept, and neither is mail that a local user has submitted.
        if failure.kind == ReasonKind::Operator || view.message.login.is_some() {
            return Ok(WhereKept::Nowhere);
        }

        let tenant = self.tenant;
        let directory = self.directory.snapshot();
        let spooled = view.clone();
        let found = self.node.try_read(move |store| {
            classify_failed_forward(&store.snapshot(), &directory, tenant, id, &spooled)
        });
        let forwarder = match found.await? {
            Some(FailedForward::Of(forwarder)) => forwarder,
            Some(FailedForward::KeptCopy) => return Ok(WhereKept::Held),
            None => return Ok(WhereKept::Nowhere),
        };

        match forwarder.kind {
            // The failed message is itself a bounce that we relay to the author of forwarded mail. Send no failure notice, because
            // that author would get it.
            ForwarderKind::ReturnedBounce => return Ok(WhereKept::Nowhere),
            ForwarderKind::List if is_address_or_mailbox_failure(failure) => return Ok(WhereKept::Nowhere),
            _ => {
                self.queue_forwarding_failure_notice(id, view, &forwarder, failure)
                    .await?
            }
        }

        Ok(match forwarder.kind {
            ForwarderKind::Account { has_copy: true, .. } => WhereKept::InAccount,
            // The account gets a copy of the forwarded message. If it was deleted after the forwarding, that copy is put on hold.
            ForwarderKind::Account {
                account: Some(account),
                original,
                ..
            } => {
                let copy = self
                    .build_returned_copy(id, view, &forwarder, Route::Local(account))
                    .await;
                self.queue_returned_copy_once(copy, account, original).await?;
                WhereKept::InAccount
            }
            _ => WhereKept::Held,
        })
    }

    /// Queues the copy that returns an undeliverable redirect to the redirecting account, unless another failed redirect of the
    /// same original message has queued a copy already.
    async fn queue_returned_copy_once(
        &self,
        copy: Accept,
        account: AccountId,
        original: MessageId,
    ) -> Result<(), Problem> {
        let name = format!("{account}/not-forwarded/{original}");
        let queued = Tracked {
            expires: self.node.clock.latest() + self.config.outbound.expire + RETURN_RECORD_EXTRA_LIFETIME,
        };
        let queued = Save::new(&TRACKED, self.tenant, &name, &queued)?.replacing(None::<&Tracked>)?;

        let batch = Batch(vec![Command::Save(queued), Command::Accept(copy)]);
        match self.node.propose_until_taken(Command::Batch(batch)).await {
            // `Stale` means that the record against duplicates exists already, so an earlier attempt has queued the copy.
            Ok(()) | Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Builds the copy that returns an undeliverable message to the account that redirected it. The copy shares the stored text.
    async fn build_returned_copy(
        &self,
        id: MessageId,
        view: &SpoolView,
        forwarder: &Forwarder,
        route: Route,
    ) -> Accept {
        let message = &view.message;
        let mut copy = Spooled {
            reverse_path: message.reverse_path.clone(),
            body: message.body,
            priority: message.priority,
            screening: message.screening.clone(),
            ..self
                .node
                .generated_message(self.tenant, self.node.ids.id(), &view.blob)
        };
        copy.options.utf8 = message.options.utf8;
        copy.arrival.add_mark(Mark::MadeFrom(Relation::Copy, id));
        copy.arrival.add_mark(Mark::NotForwarded);

        // Address the copy to the forwarding address. A reply is sent from the recorded recipient, so mail to a masked address (a
        // private alias) must not be recorded under the account's real address.
        copy.recipients = vec![Addressee {
            address: forwarder.address.clone(),
            original: address_written_to(view, forwarder).to_string(),
            route,
            options: RecipientOptions::default(),
        }];

        let headline = Headline::of(&self.read_first_chunk(id, view).await);
        Accept::sharing(copy, headline, self.actor)
    }
}
