//! Queues the mail that Sieve scripts send. Redirects, replies and notifications enter the queue as new messages.

use std::{fmt::Display, sync::Arc};

use bytes::Bytes;
use directory::{WOULD_VOUCH, has_unproven_author};
use groupware::outgoing::AuthorSigner;
use message::{
    BodyKind, EmailAddress, MessageId, RecipientOptions, ReversePath,
    field::{split_field, split_header},
    list::PostHeader,
};
use sieve::{Outgoing, OutgoingContent};
use store::{
    blob::PendingBlob,
    command::{Accept, Addressee, SCRIPT_PROTOCOL, Spooled},
    record::{
        marks::{Mark, Relation},
        organisation::SelfService,
        spool::{Screening, SpoolMessage},
    },
};

use super::{
    Args, AttemptError, AttemptResult, DeliveryAttempt, State,
    scripts::{ScriptResult, route},
};
use crate::{attempt::truncate_for_record, provenance::original_address};

/// The header fields that mail clients display, and that a reader therefore attributes to the author.
const FIELDS_SHOWN_BY_CLIENTS: [&[u8]; 6] = [b"subject", b"reply-to", b"to", b"cc", b"date", b"content-type"];

impl State {
    /// Writes and signs one message that a Sieve script sends. Returns the command that queues the message, with its stored text.
    pub(super) async fn prepare_outgoing(
        &self,
        attempt: &DeliveryAttempt,
        decision: &ScriptResult,
        Outgoing { to, content }: &Outgoing,
    ) -> AttemptResult<(Accept, Arc<PendingBlob>)> {
        let Args { node, directory, .. } = &self.args;
        self.check_masks_are_allowed(attempt, to, content)?;

        let id: MessageId = node.ids.id();
        let at = node.clock.timestamp();
        let mut spooled = self.build_outgoing_envelope(id, attempt, decision, content);
        let (route, _) = route(directory, to).map_err(AttemptError::CannotSend)?;
        spooled.options.utf8 |= to.needs_utf8();
        let route = directory.snapshot().forward(
            route,
            &spooled.reverse_path,
            decision.owner.domain(),
            id,
            node.clock.steady(),
        );

        // A bounce names the recipient's `original` address. If the mail reached the account through an alias, record the alias, so
        // that a bounce does not reveal where the alias leads.
        let named = original_address(&attempt.spool.recipient);
        let is_behind_alias = route.remote_domain().is_some()
            && spooled.reverse_path != ReversePath::Null
            && named.base().lookup_key() != decision.owner.lookup_key();
        spooled.recipients.push(Addressee {
            address: to.clone(),
            original: if is_behind_alias { &named } else { to }.to_string(),
            route,
            options: RecipientOptions::default(),
        });
        if let OutgoingContent::Redirect {
            header, is_edited, ..
        } = content
        {
            self.check_redirect(attempt, &mut spooled, header, *is_edited)
                .await?;
        }

        let author = signing_address(&attempt.spool.message, content);
        let mut signer = AuthorSigner::new(node, directory, author)
            .await
            .map_err(cannot_sign)?;
        let blob = match content {
            OutgoingContent::Redirect {
                header, is_edited, ..
            } => {
                let mut fields = self.compose_received_field(attempt, id, to).into_bytes();
                // Drop Authentication-Results from an edited message. The results do not describe the new text, and the script may
                // have forged them, so they must not get an ARC seal.
                let kept = split_header(header)
                    .filter(|field| !(*is_edited && is_authentication_results_field(field)));
                fields.extend(kept.flatten());

                let sign = |piece: &[u8]| signer.feed(piece);
                let writer = self.write_with_new_header(
                    attempt,
                    id.id().into(),
                    &fields,
                    decision.header_octets,
                    sign,
                );
                Arc::new(writer.await?.seal_pending())
            }
            OutgoingContent::Composed { text, .. } => {
                let host = attempt.config.server.hostname.as_str();
                signer
                    .write(node, self.args.tenant, (id, host), text.as_bytes())
                    .await?
            }
        };

        if let Some(signatures) = signer.finish(at).map_err(cannot_sign)? {
            spooled.signatures = signatures;
        }
        Ok((Accept::generated(spooled, blob.sealed.clone(), &self.path), blob))
    }

    /// Fails if a script sends new mail from a masked address while the organisation has turned masked addresses (private aliases)
    /// off. A reply to the sender stays allowed, but a notification could carry any text to anybody.
    fn check_masks_are_allowed(
        &self,
        attempt: &DeliveryAttempt,
        to: &EmailAddress,
        content: &OutgoingContent,
    ) -> AttemptResult<()> {
        let directory = self.args.directory.snapshot();
        let is_reply =
            matches!(&attempt.spool.message.reverse_path, ReversePath::Address(sender) if sender == to);
        if let OutgoingContent::Composed { from, .. } = content
            && directory.tenant_of_mask(from).is_some()
            && !is_reply
        {
            let allowed = directory.require_allowed(self.args.tenant, SelfService::Masks);
            allowed.map_err(|problem| AttemptError::CannotSend(problem.message))?;
        }
        Ok(())
    }

    /// Checks a Sieve redirect, so that this server does not authenticate a forged From address, or header fields that a script has
    /// changed under the author's name.
    async fn check_redirect(
        &self,
        attempt: &DeliveryAttempt,
        spooled: &mut Spooled,
        header: &[u8],
        is_edited: bool,
    ) -> AttemptResult<()> {
        let original = &attempt.spool.message.screening;
        let mut is_unproven = has_unproven_author(original, &spooled.reverse_path, header);

        if is_edited {
            let before = [&*original.fields, &self.read_header(attempt).await?].concat();
            // The script has replaced From. The Sieve engine has already checked that the new author is the script's owner.
            if !field_values(header, b"from").eq(field_values(&before, b"from")) {
                return Ok(());
            }
            is_unproven |= FIELDS_SHOWN_BY_CLIENTS
                .iter()
                .any(|name| !field_values(header, name).eq(field_values(&before, name)));
        }

        if !is_unproven {
            return Ok(());
        }

        // Mark the redirect as unverified, because an alias, a list or another script may pass it on and must not vouch for it
        // either.
        let directory = self.args.directory.snapshot();
        let author = PostHeader(header).author();
        let is_ours = |author: EmailAddress| {
            author
                .domain()
                .name()
                .is_some_and(|domain| directory.sends_for(domain))
        };
        if author.is_none_or(is_ours) {
            spooled.screening.is_checked = true;
            spooled.screening.is_sender_proven = false;
        }

        if !directory.avoid_vouching(spooled, header).is_empty() {
            return Err(AttemptError::CannotSend(WOULD_VOUCH.to_owned()));
        }
        Ok(())
    }

    /// Builds the envelope of a script's outgoing message. The caller adds the recipient and the stored text.
    fn build_outgoing_envelope(
        &self,
        id: MessageId,
        attempt: &DeliveryAttempt,
        decision: &ScriptResult,
        content: &OutgoingContent,
    ) -> Spooled {
        let original = &attempt.spool.message;
        let mut spooled = self
            .args
            .node
            .generated_message(self.args.tenant, id, &attempt.spool.blob);

        spooled.arrival.protocol = SCRIPT_PROTOCOL.to_owned();
        spooled
            .arrival
            .add_mark(Mark::MadeFrom(Relation::Script, attempt.recipient.message));
        if let OutgoingContent::Redirect { .. } = content {
            spooled.arrival.add_mark(Mark::RedirectedBy(decision.account));
            if !decision.copies.is_empty() {
                spooled.arrival.add_mark(Mark::CopyStored);
            }
        }
        spooled.arrival.add_mark(Mark::SentFor(&decision.owner));
        spooled.priority = original.priority;
        spooled.options.require_tls = original.options.require_tls;

        match content {
            OutgoingContent::Redirect { is_edited, .. } => {
                // Mail to a masked address is redirected with the null return path. Otherwise a bounce or vacation reply from the
                // next server would tell the sender who owns the masked address.
                if self
                    .args
                    .directory
                    .snapshot()
                    .tenant_of_mask(&decision.owner)
                    .is_none()
                {
                    spooled.reverse_path = original.reverse_path.clone();
                }
                spooled.body = original.body;
                spooled.options.utf8 = original.options.utf8 || decision.owner.needs_utf8();
                spooled.signatures = original.signatures.clone();
                spooled.screening = Screening {
                    // Add no header fields: those with the results of the sender checks are already part of the redirected
                    // message's stored header.
                    fields: Bytes::new(),
                    // Keep the account's junk verdict, so that it also counts where an alias or another account passes the message
                    // on.
                    junk: decision.junk.clone().map(truncate_for_record),
                    quarantine: None,
                    is_sender_proven: original.screening.is_sender_proven || original.login.is_some(),
                    is_author_proven: original.screening.is_author_proven && !is_edited,
                    ..original.screening.clone()
                };
            }
            OutgoingContent::Composed { text, .. } if text.is_ascii() => {}
            OutgoingContent::Composed { from, .. } => {
                spooled.body = BodyKind::EightBitMime;
                spooled.options.utf8 = from.needs_utf8() || decision.owner.needs_utf8();
            }
        }
        spooled
    }
}

/// Returns the address whose domain signs a script's outgoing mail with DKIM. A redirect is signed only if it is the unchanged,
/// still unsigned mail of a local user. Otherwise anybody could obtain a signature for a forged author.
fn signing_address<'a>(original: &'a SpoolMessage, content: &'a OutgoingContent) -> Option<&'a EmailAddress> {
    match (content, &original.reverse_path) {
        (OutgoingContent::Composed { from, .. }, _) => Some(from),
        (OutgoingContent::Redirect { is_edited: false, .. }, ReversePath::Address(sender))
            if original.login.is_some() && original.signatures.is_empty() =>
        {
            Some(sender)
        }
        (OutgoingContent::Redirect { .. }, _) => None,
    }
}

fn field_values<'h>(header: &'h [u8], name: &[u8]) -> impl Iterator<Item = &'h [u8]> {
    split_header(header)
        .filter_map(split_field)
        .filter_map(move |(found, value)| (found == name).then_some(value))
}

fn is_authentication_results_field(field: &[u8]) -> bool {
    split_field(field).is_some_and(|(name, _)| name == b"authentication-results")
}

fn cannot_sign(error: impl Display) -> AttemptError {
    AttemptError::CannotSend(format!("cannot sign it: {error}"))
}
