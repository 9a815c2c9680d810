//! Writes delivery status notifications (DSN, RFC 3464): bounces, delay notices and success reports. This file also decides whether
//! a sender may get a DSN, and at which address.

use std::sync::Arc;

use bytes::Bytes;
use directory::{Resolution, Routes, dkim_keys::DomainKeys, provider_senders::leads_to_provider};
use message::{
    address::{Domain, EmailAddress, LocalPart, ReversePath},
    dsn::{DeliveryAction, DeliveryReport, EnhancedCode, RecipientReport},
    envelope::Return,
    id::{MessageId, TenantId},
};
use operation_schema::Problem;
use store::{
    command::Accept,
    read::spool::SpoolView,
    record::{
        marks::{Mark, Relation},
        spool::Route,
    },
};

use super::{ResultCommandBuilder, privacy};
use crate::{
    attempt::{Cause, DueRecipient, Failure},
    generated::write_signed_message,
    provenance::original_address,
    scheduled::is_former_address,
};

/// The largest message that a bounce returns in full, if the sender asks for that (RET=FULL). The limit lets a bounce fit into one
/// chunk of the store.
const MAX_RETURNED_BYTES: u64 = 32 << 10;

/// The enhanced status code in a DSN that reports a successful delivery.
const SUCCESS: EnhancedCode = EnhancedCode::new(2, 0, 0);

/// The reason why a sender gets no delivery status notification (DSN).
pub(super) enum NoDsnReason {
    /// Nobody expects a DSN, or a DSN would reach nobody. The text says which case applies.
    Pointless(&'static str),
    /// The message came from outside, and neither SPF nor DKIM has verified its sender. A DSN could be backscatter to somebody who
    /// never wrote the message.
    Unverified,
    /// A temporary error has prevented writing the DSN.
    NotNow(String),
}

/// The recipient of a delivery status notification (DSN), with the routes that reach this recipient.
pub(super) struct DsnRecipient<'a> {
    pub(super) address: &'a EmailAddress,
    pub(super) tenant: TenantId,
    pub(super) routes: Routes,
    pub(super) role: DsnRecipientRole,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DsnRecipientRole {
    /// The sender of the message, who gets the DSNs that they asked for and does not learn where an alias leads.
    Sender,
    /// An operator of the server, who gets the real address that failed and, if it is small enough, the whole message.
    Operator,
}

pub(super) const UNVERIFIED: &str = "the message came from outside, and its sender was not verified";

const NOT_WANTED: NoDsnReason = NoDsnReason::Pointless("the sender wants none");

impl From<Problem> for NoDsnReason {
    fn from(problem: Problem) -> Self {
        Self::NotNow(problem.message)
    }
}

impl ResultCommandBuilder<'_> {
    /// Writes the success report (DSN) for a recipient whose sender has asked for one. The caller commits the report together with the
    /// recipient's new state. Returns `None` if no report can be sent.
    pub(crate) async fn write_success_report(
        &self,
        recipient: DueRecipient,
        action: DeliveryAction,
    ) -> Option<Accept> {
        let report = Box::pin(async {
            let view = recipient.read_queue_records(self.node, self.tenant).await?;
            let view = view.ok_or(NoDsnReason::Pointless("the recipient is done"))?;
            let action = match self.directory.resolve(&original_address(&view.recipient)) {
                Resolution::Local(_, routes) if routes.len() > 1 => DeliveryAction::Expanded,
                _ => action,
            };
            self.write_report_to_sender(recipient.message, &view, action, None)
                .await
        });
        let report = report.await;
        if let Err(NoDsnReason::NotNow(error)) = &report {
            tracing::warn!(target: "angarium::queue", message = %recipient.message, why = error, "cannot report a delivery to the sender");
        }
        report.ok()
    }

    /// Writes the DSN for the sender of a message. The caller commits the DSN together with the recipient's new state.
    pub(super) async fn write_report_to_sender(
        &self,
        message: MessageId,
        view: &SpoolView,
        action: DeliveryAction,
        failure: Option<&Failure>,
    ) -> Result<Accept, NoDsnReason> {
        let original = &view.message;
        let mut sender = self.report_address(view, action)?;
        let accounts = self.directory.snapshot();

        // For mail sent through a connected account, notify the local account instead. The external address is unverified, and its
        // provider may be the very server that is unreachable.
        if leads_to_provider(&view.recipient.route)
            && let Some(account) = original.login
        {
            sender = accounts
                .address(account)
                .ok_or(NoDsnReason::Pointless("the sender's account was deleted"))?;
        }

        // If the account was renamed after sending, notify its current address: the former address is dead, or belongs to somebody
        // else.
        if let Some(account) = original.login
            && !accounts.may_send_as(account, sender)
            && let Some(present) = accounts.address(account)
        {
            let tenant = self.tenant;
            let address = sender.clone();
            let is_former = self
                .node
                .try_read(move |store| is_former_address(&store.snapshot(), tenant, account, &address));
            if is_former.await? {
                sender = present;
            }
        }

        let looked_up = self.directory.look_up_address(sender).await;
        looked_up.map_err(|error| NoDsnReason::NotNow(error.message))?;
        let root = self
            .directory
            .snapshot()
            .root_instead_of_sender(sender, original.login);
        let (tenant, routes) = self.resolve_sender(root.as_ref().unwrap_or(sender))?;

        let reader = DsnRecipient {
            address: sender,
            tenant,
            routes,
            role: DsnRecipientRole::Sender,
        };
        self.write_report_for(reader, message, view, action, failure)
            .await
    }

    /// Composes, signs and stores a DSN for `reader`. The caller commits the DSN together with the recipient's new state.
    pub(super) async fn write_report_for(
        &self,
        reader: DsnRecipient<'_>,
        message: MessageId,
        view: &SpoolView,
        action: DeliveryAction,
        failure: Option<&Failure>,
    ) -> Result<Accept, NoDsnReason> {
        let DsnRecipient {
            address: to,
            tenant,
            routes,
            role,
        } = reader;
        let original = &view.message;
        let now = self.node.clock.timestamp();

        let mut named = original_address(&view.recipient);
        let mut mail_options = original.options.clone();
        let mut recipient_options = view.recipient.options.clone();
        if role == DsnRecipientRole::Operator {
            named.clone_from(&view.recipient.address);
            mail_options.ret = Some(Return::Full);
            recipient_options.notify = None;
        }

        let ours = if original.login.is_some() { to } else { &named };
        let leaves_server = routes.iter().any(|(_, route)| route.remote_domain().is_some());
        let (domain, keys) = if leaves_server {
            self.find_signing_domain(ours).await?
        } else {
            (to.domain().clone(), None)
        };
        let from = EmailAddress::new(LocalPart::postmaster(), domain).or(Err(NoDsnReason::Pointless(
            "the domain of the sender is too long",
        )))?;

        let mut cause = failure.map(|failure| failure.cause.clone());
        let mut returned = self.read_first_chunk(message, view).await;
        // A message whose redirect has failed is delivered back to the redirecting account, and its header still names the
        // redirect's target. Remove those fields before the DSN quotes the header to the sender.
        if matches!(view.recipient.route, Route::Local(_)) {
            returned = privacy::without_redirect_fields(&returned);
        }
        if named != view.recipient.address {
            cause =
                cause.and_then(|cause| privacy::hide_target_in_cause(cause, &view.recipient.address, &named));
            returned = privacy::hide_target_in_header(&returned, &view.recipient.address);
        }

        let id: MessageId = self.node.ids.id();
        let report = DeliveryReport {
            id,
            at: now,
            host: &self.config.server.hostname,
            from: &from,
            to,
            accepted: original.arrived,
            options: &mail_options,
            recipients: &[RecipientReport {
                address: &named,
                options: &recipient_options,
                action,
                status: failure.map_or(SUCCESS, |failure| failure.status),
                diagnosis: cause.as_ref().and_then(Cause::diagnosis),
                tried: Some(now),
            }],
            original: &returned,
            // For a message with REQUIRETLS, RFC 8689 §5 advises returning only the header.
            is_whole: view.blob.octets <= MAX_RETURNED_BYTES && !original.options.require_tls,
        };
        let text = report.compose().ok_or(NOT_WANTED)?;

        let (mut spooled, sealed) =
            write_signed_message(self.node, tenant, id, &text, keys.as_deref(), to, routes).await?;
        spooled
            .arrival
            .add_mark(Mark::MadeFrom(Relation::Report, message));
        if original.login.is_none() && role == DsnRecipientRole::Sender {
            spooled.arrival.add_mark(Mark::SentFor(&named));
        }
        spooled.options.require_tls = original.options.require_tls;
        Ok(Accept::generated(spooled, sealed, self.actor))
    }

    /// Returns the address to which a DSN goes, provided that the sender wants a DSN and is verified.
    fn report_address<'v>(
        &self,
        view: &'v SpoolView,
        action: DeliveryAction,
    ) -> Result<&'v EmailAddress, NoDsnReason> {
        let SpoolView {
            message, recipient, ..
        } = view;
        let ReversePath::Address(sender) = &message.reverse_path else {
            return Err(NoDsnReason::Pointless("the return path is <>"));
        };
        if !action.is_wanted(recipient.options.notify) {
            return Err(NOT_WANTED);
        }
        if message.login.is_none() && !message.screening.is_sender_proven {
            return Err(NoDsnReason::Unverified);
        }
        // With XVERP (variable envelope return paths), each recipient has a separate return path that belongs to the sender.
        if let Route::Forward { return_path, .. } = &recipient.route
            && message.login.is_some()
            && let Resolution::Local(..) | Resolution::Unreadable = self.directory.resolve(return_path)
        {
            return Ok(return_path);
        }
        Ok(sender)
    }

    /// Resolves the sender's address to the tenant that queues the DSN and to the routes that reach the sender.
    pub(super) fn resolve_sender(&self, sender: &EmailAddress) -> Result<(TenantId, Routes), NoDsnReason> {
        match (self.directory.resolve(sender), sender.domain()) {
            (Resolution::Local(tenant, routes), _) => Ok((tenant, routes)),
            // The sender is on another server, or the sender's domain has stopped being local since the message was accepted.
            (Resolution::Foreign | Resolution::Relay, Domain::Name(domain)) => {
                let route = Route::Remote(domain.clone());
                Ok((self.tenant, vec![(sender.clone(), route)]))
            }
            (Resolution::AliasLoop | Resolution::Unreadable, _) => Err(NoDsnReason::NotNow(
                "the address of the sender cannot be resolved".to_owned(),
            )),
            (
                Resolution::Discard
                | Resolution::Unknown
                | Resolution::Refused
                | Resolution::Foreign
                | Resolution::Relay,
                _,
            ) => Err(NoDsnReason::Pointless("the sender receives no mail")),
        }
    }

    /// Returns the From domain of a DSN that leaves this server, with that domain's DKIM keys. This is the domain of `ours`, or the
    /// server's host name if that domain is no longer hosted here.
    pub(super) async fn find_signing_domain(
        &self,
        ours: &EmailAddress,
    ) -> Result<(Domain, Option<Arc<DomainKeys>>), Problem> {
        let hostname = &self.config.server.hostname;
        for domain in ours.domain().name().into_iter().chain([hostname]) {
            let keys = self.directory.dkim_keys(self.node, domain).await;
            if let Some(keys) = keys? {
                return Ok((Domain::Name(domain.clone()), Some(keys)));
            }
        }
        Ok((Domain::Name(hostname.clone()), None))
    }

    /// Reads the first chunk of a message, for quoting in a DSN. Returns no bytes after a read error, so that the sender is still
    /// notified.
    pub(super) async fn read_first_chunk(&self, message: MessageId, view: &SpoolView) -> Bytes {
        let reader = self.node.store.blob_reader(self.tenant, &view.blob);
        let chunk = self.node.try_read(move |_| reader.chunk(0)).await;
        chunk.unwrap_or_else(|error| {
            tracing::error!(target: "angarium::queue", %message, why = %error, "cannot return the header of a message");
Bytes::new()
})
    }
}
