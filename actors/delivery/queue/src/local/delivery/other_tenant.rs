//! Delivery to another tenant of this server: the message is copied into that tenant's queue, and is then delivered like any other
//! message.

use std::mem;

use directory::{DirectorySnapshot, Resolution, Routes, has_unproven_author};
use message::{
    HeaderGauge, HeaderLimits,
    address::EmailAddress,
    dsn::EnhancedCode,
    envelope::{Notify, RecipientOptions},
    id::{MessageId, TenantId},
};
use store::{
    blob::SealedBlob,
    command::{Accept, Addressee, Spooled},
    record::{
        marks::{HoldMark, Mark, Relation},
        reason::ReasonKind,
        spool::Route,
        trail::Settlement,
    },
};

use super::{AttemptResult, DeliveryAttempt, State};
use crate::{
    attempt::{Failure, NO_SUCH_ADDRESS, discarded_by_route},
    provenance::original_address,
    root_mail,
};

/// The status of a message that was forwarded too often (routing loop). RFC 3463 §3.5
const ROUTING_LOOP: EnhancedCode = EnhancedCode::new(5, 4, 6);

/// The temporary status of a recipient whose account currently refuses mail.
const MAILBOX_DISABLED: EnhancedCode = EnhancedCode::new(4, 2, 1);

impl State {
    /// Builds the command that copies the message into the queue of the tenant that now owns the recipient's address.
    pub(super) async fn copy_to_tenant(&self, attempt: &DeliveryAttempt) -> AttemptResult {
        let original = attempt.spool.message.clone();
        let recipient = &attempt.spool.recipient;
        self.args.directory.look_up_address(&recipient.address).await?;

        // The address may have been changed or deleted since the message was accepted.
        let directory = self
            .args
            .directory
            .snapshot_with(|it| matches!(it.resolve(&recipient.address), Resolution::Local(..)))
            .await
            .map_err(Failure::local_error)?;
        let Some((tenant, routes)) = self
            .resolve_in_other_tenant(&directory, &recipient.address)
            .await?
        else {
            return Ok(self.build_settle_command(attempt, discarded_by_route(), None));
        };

        // Defer instead of waiting for the other tenant's database. Waiting would occupy the delivery actors that this tenant's
        // other mail needs.
        if !self.args.node.store.is_available(tenant) {
            return Err(Failure::local_error("the database of the recipient's tenant is unavailable").into());
        }

        let id: MessageId = self.args.node.ids.id();
        let at = self.args.node.clock.steady();
        let sealed = self.copy_text_to_tenant(attempt, tenant, id).await?;

        // Only the first target of an alias keeps NOTIFY=SUCCESS, so that an alias causes one success report however many targets
        // it has.
        let mut notify = recipient.options.notify;
        let addressee = |(address, route): (EmailAddress, Route)| {
            let further = notify.map(Notify::without_success);
            Addressee {
                address,
                original: recipient.original.clone(),
                route: match original.login {
                    Some(_) => route,
                    None => {
                        directory.forward(route, &original.reverse_path, recipient.address.domain(), id, at)
                    }
                },
                options: RecipientOptions {
                    notify: mem::replace(&mut notify, further),
                    original: recipient.options.original.clone(),
                },
            }
        };
        let recipients = routes.into_iter().map(addressee).collect();

        let mut spooled = Spooled {
            reverse_path: original.reverse_path,
            body: original.body,
            priority: original.priority,
            options: original.options,
            signatures: original.signatures,
            screening: original.screening,
            recipients,
            ..self.args.node.generated_message(tenant, id, &sealed.blob)
        };
        spooled.arrival.login = original.login;
        spooled
            .arrival
            .add_mark(Mark::MadeFrom(Relation::Copy, attempt.recipient.message));
        // If the original was scheduled or quarantined, it has been released by now, so the copy must not wait again.
        spooled.options.hold = None;
        spooled.screening.quarantine = None;

        if spooled.screening.is_checked {
            let header = self.read_header(attempt).await?;
            if has_unproven_author(&spooled.screening, &spooled.reverse_path, &header)
                && !directory.avoid_vouching(&mut spooled, &header).is_empty()
            {
                spooled.screening.quarantine = Some(HoldMark::UnprovenAuthor.to_string());
            }
        }

        let copy = Accept::generated(spooled, sealed, &self.path);
        let reply = copy.reply.clone();
        Ok(self.build_settle_command(attempt, Settlement::Delivered { reply }, Some(copy)))
    }

    /// Looks up the tenant and the routes that an address has now. Returns `None` if mail for the address is discarded.
    async fn resolve_in_other_tenant(
        &self,
        directory: &DirectorySnapshot,
        address: &EmailAddress,
    ) -> Result<Option<(TenantId, Routes)>, Failure> {
        let resolution = match directory.tenant_of_mask(address) {
            Some(tenant) => {
                let found = self.args.directory.resolve_mask(&self.args.node, tenant, address);
                found.await.map_err(Failure::local_error)?
            }
            None if directory.is_root_address(address) => {
                let (tenant, routes) = directory.root_receivers().ok_or_else(root_mail::no_receiver)?;
                Resolution::Local(tenant, routes)
            }
            None => directory.resolve(address),
        };

        match resolution {
            Resolution::Local(tenant, routes) => Ok(Some((tenant, routes))),
            Resolution::Discard => Ok(None),
            Resolution::Unknown if self.args.directory.is_cut_off_from(&address.lookup_key()) => {
                Err(Failure::local_error("the shard of the address is unavailable"))
            }
            Resolution::Unknown | Resolution::Foreign | Resolution::Relay => Err(Failure::internal(
                ReasonKind::NoSuchAddress,
                NO_SUCH_ADDRESS,
                "the address was deleted",
            )),
            Resolution::Refused => Err(Failure::internal(
                ReasonKind::Disabled,
                MAILBOX_DISABLED,
                "the account refuses mail",
            )),
            Resolution::AliasLoop | Resolution::Unreadable => {
                Err(Failure::local_error("the address cannot be resolved"))
            }
        }
    }

    /// Copies the message's text to another tenant, with a new Received field on top. Aliases of two tenants can form a loop, so
    /// the copy fails after `smtp.max_hops` Received fields.
    async fn copy_text_to_tenant(
        &self,
        attempt: &DeliveryAttempt,
        tenant: TenantId,
        id: MessageId,
    ) -> AttemptResult<SealedBlob> {
        let mut header = HeaderGauge::new(HeaderLimits {
            hops: attempt.config.smtp.max_hops,
            octets: u64::MAX,
            field_octets: u64::MAX,
            fields: u32::MAX,
        });
        let mut writer = self.args.node.store.blob_writer(tenant, id.id().into());

        // A bounce quotes this Received field, so the field names the address that the sender wrote to, not the target of an alias.
        let trace = self.compose_received_field(attempt, id, &original_address(&attempt.spool.recipient));
        writer.push(trace.as_bytes()).await?;

        for number in 0..attempt.spool.blob.chunks {
            let chunk = self.read_message_chunk(attempt, number).await?;
            header
                .feed(&chunk)
                .map_err(|error| Failure::internal(ReasonKind::Loop, ROUTING_LOOP, error))?;
            writer.push(&chunk).await?;
        }
        Ok(writer.seal())
    }
}
