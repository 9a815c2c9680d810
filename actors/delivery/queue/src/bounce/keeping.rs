//! Keeps a message whose forwarding has failed for good. Its author may be a program that reads no bounces, so a bounce is not enough.
//!
//! | forwarder | the message | the author |
//! |---|---|---|
//! | an account | goes into that account | gets no bounce: the message has arrived, and its further way is private |
//! | an alias or a catch-all | is held | gets a bounce that names the alias |
//! | a mailing list | is held, unless the member's address is at fault | is not concerned: the list counts the bounce |
//!
//! The [notice](super::notice) and the account's copy are queued before the command that ends the attempt. After a kill before that
//! command, the recipient is still due, and the message is offered to the next server again. Neither is queued a second time.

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
    Settler,
    notice::{address_written_to, concerns_address},
};
use crate::{
    attempt::Failure,
    forwarded::{FailedForward, Forwarder, ForwarderKind, failed_forward},
};

/// How much longer than `outbound.expire` it is remembered that an account has got a message back. The last attempt can be late.
const MEMORY_MARGIN: Duration = Duration::from_hours(24);

/// What happens to a message that cannot be delivered.
pub(super) enum WhereKept {
    /// It is not kept.
    Nowhere,
    /// It is held in the queue.
    Held,
    /// The account that has forwarded it has stored it already, or a copy for it is queued.
    InAccount,
}

impl Settler<'_> {
    /// Decides where a message stays after its last attempt, and tells its recipient.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written. The attempt must then be repeated.
    pub(super) async fn keep_forwarded(
        &self,
        id: MessageId,
        view: &SpoolView,
        failure: &Failure,
    ) -> Result<WhereKept, Problem> {
        // With `queue bounce`, an administrator gives the message up.
        if failure.kind == ReasonKind::Operator || view.message.login.is_some() {
            return Ok(WhereKept::Nowhere);
        }

        let tenant = self.tenant;
        let directory = self.directory.snapshot();
        let spooled = view.clone();
        let found = self
            .node
            .try_read(move |store| failed_forward(&store.snapshot(), &directory, tenant, id, &spooled));
        let forwarder = match found.await? {
            Some(FailedForward::Of(forwarder)) => forwarder,
            Some(FailedForward::KeptCopy) => return Ok(WhereKept::Held),
            None => return Ok(WhereKept::Nowhere),
        };

        match forwarder.kind {
            // A notice would go to the author of the forwarded message.
            ForwarderKind::ReturnedBounce => return Ok(WhereKept::Nowhere),
            ForwarderKind::List if concerns_address(failure) => return Ok(WhereKept::Nowhere),
            _ => self.tell_recipient(id, view, &forwarder, failure).await?,
        }

        Ok(match forwarder.kind {
            ForwarderKind::Account { has_copy: true, .. } => WhereKept::InAccount,
            // If the account was deleted meanwhile, the delivery of the copy fails, and the copy is held.
            ForwarderKind::Account {
                account: Some(account),
                original,
                ..
            } => {
                let copy = self
                    .build_returned_copy(id, view, &forwarder, Route::Local(account))
                    .await;
                self.queue_once(copy, account, original).await?;
                WhereKept::InAccount
            }
            _ => WhereKept::Held,
        })
    }

    /// Queues the copy for an account, unless another failed redirect of the same original has done so.
    async fn queue_once(&self, copy: Accept, account: AccountId, original: MessageId) -> Result<(), Problem> {
        let name = format!("{account}/not-forwarded/{original}");
        let queued = Tracked {
            expires: self.node.clock.latest() + self.config.outbound.expire + MEMORY_MARGIN,
        };
        let queued = Save::new(&TRACKED, self.tenant, &name, &queued)?.replacing(None::<&Tracked>)?;

        let batch = Batch(vec![Command::Save(queued), Command::Accept(copy)]);
        match self.node.propose_until_taken(Command::Batch(batch)).await {
            // With `Stale`, the record exists, and so does the copy that was accepted with it.
            Ok(()) | Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The message for the account that has redirected it, with the same data.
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

        // The recorded recipient chooses the sender of a reply, so mail to a mask must arrive at the mask again.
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
