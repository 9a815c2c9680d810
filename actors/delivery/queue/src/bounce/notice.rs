//! Tells the intended reader of forwarded mail that a message could not be forwarded, and is [in the forwarding account or held in
//! the queue](super::keeping). The author never gets this notice.
//!
//! | forwarder | who is told |
//! |---|---|
//! | an account | the account, whose forwarding passes the notice on |
//! | an alias or a catch-all | the address that has refused the message, unless it can take no mail at all |
//! | a mailing list | its moderators, because a refused post would cause a notice to each member |
//!
//! Administrators see held mail in any case. Strangers can cause notices, so:
//!
//! - Each reader gets at most one notice a day, and no notice about junk.
//! - A notice quotes no text of the message.
//! - A notice causes no further notice, even if it is forwarded and fails.

use std::time::Duration;

use directory::{Routes, suppressions::suppression};
use groupware::outgoing::route;
use message::{EmailAddress, LocalPart, MessageId, ReversePath, compose::text_part};
use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{Accept, Batch, Command, Save},
    key::trail::TRACKED,
    propose::ProposeError,
    read::spool::SpoolView,
    record::{
        marks::{Mark, Relation},
        spool::{Priority, Route},
        trail::Tracked,
    },
};

use super::ResultCommandBuilder;
use crate::{
    attempt::{Cause, Failure},
    forwarded::{Forwarder, ForwarderKind},
    generated::write_signed_message,
    provenance::original_address,
};

/// The minimum time between two forwarding-failure notices to the same people.
const NOTICE_INTERVAL: Duration = Duration::from_hours(24);

/// A record of a sent notice that is dated more than this far in the future was written under a wrong clock, and does not suppress
/// new notices.
const CLOCK_TOLERANCE: Duration = Duration::from_hours(1);

/// The people who get a notice that forwarding has failed.
struct NoticeRecipients {
    /// The name of the store record that remembers when these people last got a notice about failed forwarding.
    record_name: String,
    routes: Routes,
}

impl ResultCommandBuilder<'_> {
    /// Queues the notice that a message could not be forwarded, unless its readers have had such a notice within a day. The record
    /// of the notice is committed in the same batch.
    pub(super) async fn queue_forwarding_failure_notice(
        &self,
        about: MessageId,
        view: &SpoolView,
        forwarder: &Forwarder,
        failure: &Failure,
    ) -> Result<(), Problem> {
        let message = &view.message;
        let directory = self.directory.snapshot();
        let junk = directory.junk_at_arrival(self.tenant, &message.reverse_path, &message.screening);
        // Send no notice about junk or about another notice. Only this server's notices have high priority, and they keep that
        // priority when they are forwarded.
        if junk.is_some() || message.priority == Priority::High {
            return Ok(());
        }

        let Some(readers) = self.find_notice_recipients(view, forwarder, failure).await else {
            return Ok(());
        };
        let Some((first_reader, _)) = readers.routes.first().cloned() else {
            return Ok(());
        };

        let now = self.node.clock.timestamp();
        let last = self.node.read_saved(TRACKED, self.tenant, &readers.record_name);
        let last = last.await?;
        let latest_expiry = now + NOTICE_INTERVAL + CLOCK_TOLERANCE;
        if last.is_some_and(|last| last.expires > now && last.expires <= latest_expiry) {
            return Ok(());
        }

        let told = Tracked {
            expires: now + NOTICE_INTERVAL,
        };
        let told = Save::new(&TRACKED, self.tenant, &readers.record_name, &told)?.replacing(last.as_ref())?;
        let body = notice_body(about, view, forwarder, failure);
        let notice = self.write_notice(about, forwarder, &first_reader, readers.routes, &body);

        let batch = Batch(vec![Command::Save(told), Command::Accept(notice.await?)]);
        match self.node.propose_until_taken(Command::Batch(batch)).await {
            // `Stale` means that the attempt for another message has queued a notice first.
            Ok(()) | Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn find_notice_recipients(
        &self,
        view: &SpoolView,
        forwarder: &Forwarder,
        failure: &Failure,
    ) -> Option<NoticeRecipients> {
        let directory = self.directory.snapshot();
        match forwarder.kind {
            ForwarderKind::Account {
                account: Some(account),
                ..
            } => Some(NoticeRecipients {
                record_name: format!("{account}/forwarding-notice"),
                routes: vec![(directory.address(account)?.clone(), Route::Local(account))],
            }),
            ForwarderKind::List => {
                let mut routes = Routes::new();
                for moderator in directory.list(&forwarder.address)?.settings.moderators {
                    // Skip a moderator address that is itself a mailing list: the notice would reveal a member's address to
                    // everybody on that list.
                    if directory.list(&moderator).is_none()
                        && let Some((route, _)) = route(self.directory, &moderator)
                    {
                        routes.push((moderator, route));
                    }
                }
                Some(NoticeRecipients {
                    record_name: last_notice_record_name(&forwarder.address),
                    routes,
                })
            }
            ForwarderKind::Alias | ForwarderKind::Account { account: None, .. } => {
                let target = &view.recipient.address;
                let domain = view.recipient.route.remote_domain()?;
                let may_take_other_mail = failure.status.class == 5
                    && !is_address_or_mailbox_failure(failure)
                    && suppression(self.node, self.tenant, target).await.is_none();
                if !may_take_other_mail {
                    return None;
                }

                Some(NoticeRecipients {
                    // Limit the notices for each forwarding target, not for each forwarding address: a catch-all has any number of
                    // addresses.
                    record_name: last_notice_record_name(target),
                    routes: vec![(target.clone(), Route::Remote(domain.clone()))],
                })
            }
            ForwarderKind::ReturnedBounce => None,
        }
    }

    /// Writes the notice into the store. The notice comes from the postmaster of the forwarding domain, and has that domain's DKIM
    /// signature.
    async fn write_notice(
        &self,
        about: MessageId,
        forwarder: &Forwarder,
        to: &EmailAddress,
        routes: Routes,
        body: &str,
    ) -> Result<Accept, Problem> {
        let (domain, keys) = self.find_signing_domain(&forwarder.address).await?;
        let from = EmailAddress::new(LocalPart::postmaster(), domain)?;

        let id: MessageId = self.node.ids.id();
        let host = &self.config.server.hostname;
        let date = self.node.clock.timestamp().rfc5322();
        let header = format!(
            "From: <{from}>\r\nTo: <{to}>\r\nSubject: A message could not be forwarded\r\nDate: {date}\r\n\
             Message-ID: <{id}@{host}>\r\nAuto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n\
             Content-Type: text/plain; charset=utf-8\r\n"
        );

        let text = text_part(&header, body);
        let (mut spooled, sealed) =
            write_signed_message(self.node, self.tenant, id, &text, keys.as_deref(), to, routes).await?;
        for reader in &mut spooled.recipients {
            reader.original = reader.address.to_string();
            spooled.options.utf8 |= reader.address.needs_utf8();
        }
        spooled.priority = Priority::High;
        spooled.arrival.add_mark(Mark::MadeFrom(Relation::Report, about));
        spooled.arrival.add_mark(Mark::SentFor(&forwarder.address));
        Ok(Accept::generated(spooled, sealed, self.actor))
    }
}

/// The name of the record that limits the notices to an address. Record names are not encrypted, so the name contains a checksum
/// instead of the address.
fn last_notice_record_name(address: &EmailAddress) -> String {
    let checksum = crc32fast::hash(address.lookup_key().as_bytes());
    format!("forwarding-notice/{checksum:08x}")
}

fn notice_body(about: MessageId, view: &SpoolView, forwarder: &Forwarder, failure: &Failure) -> String {
    let sender = match &view.message.reverse_path {
        ReversePath::Address(sender) if forwarder.kind != ForwarderKind::List => format!(" from {sender}"),
        _ => String::new(),
    };
    // If a redirect went to an alias on this server, name the alias: the notice must not reveal where the alias leads.
    let target = match view.recipient.route {
        Route::Local(_) => original_address(&view.recipient),
        _ => view.recipient.address.clone(),
    };
    let mut body = format!(
        "A message{sender} for {} could not be forwarded to {target}.\n\n",
        address_written_to(view, forwarder)
    );

    body += &match &failure.cause {
        Cause::Reply { reply, .. } => format!("The next server has replied: {reply:.700}\n\n"),
        Cause::Explained(reason) => format!("The reason: {reason:.700}\n\n"),
        Cause::Internal(_) => format!("The status was {}.\n\n", failure.status),
    };
    body += &match forwarder.kind {
        ForwarderKind::Account { has_copy: true, .. } => {
            "The message was also delivered to your account on the forwarding server.\n".to_owned()
        }
        // The copy that returns the undeliverable message to the account is only queued so far, so the notice must not claim that
        // this copy has arrived.
        ForwarderKind::Account { account: Some(_), .. } => {
            "The message is being returned to your account on the forwarding server.\n\
             If the account is full, the message stays in that server's queue:\n\
             make room, and ask the sender of this notice if it does not appear.\n"
                .to_owned()
        }
        _ => format!("The message is held as {about}. The sender of this notice can release it.\n"),
    };
    body + "You get at most one such notice a day, so further messages may have been kept.\n"
}

/// Whether a failure concerns the recipient's address or mailbox, rather than this one message. RFC 3463 §3.2 and §3.3
pub(super) const fn is_address_or_mailbox_failure(failure: &Failure) -> bool {
    let status = failure.status;
    // X.1.7 and X.1.8 are about the sender's address, and X.2.3 is about the size of the message.
    !matches!((status.subject, status.detail), (1, 7 | 8) | (2, 3)) && matches!(status.subject, 1 | 2)
}

/// The local address to which the author wrote the message that was then forwarded.
pub(super) fn address_written_to(view: &SpoolView, forwarder: &Forwarder) -> EmailAddress {
    let named = original_address(&view.recipient);
    // Fall back to the forwarding address. The queue record has the address that the author wrote to only if the author wrote to an
    // alias and the redirect goes to another server.
    if named == view.recipient.address || view.recipient.route.remote_domain().is_none() {
        return forwarder.address.clone();
    }
    named
}
