//! Local delivery that needs more than an append to the INBOX: junk, invitations, and mail for accounts with Sieve scripts. All
//! effects of such a delivery are one store command, so after a crash the scripts simply run again.

use std::sync::Arc;

use bytes::Bytes;
use message::id::{AccountId, BlobId, MailboxId};
use sieve::StoredCopy;
use store::{
    blob::{BlobWriter, PendingBlob, SealedBlob},
    command::{Accept, Batch, Command, Deliver, Filing},
    record::{
        mailbox::{MAX_PREFIX_OCTETS, MessageSummary},
        reason::{Reason, ReasonKind},
        trail::{MAX_NOTE_OCTETS, Settlement},
    },
};

use super::{
    AttemptError, AttemptResult, DeliveryAttempt, MAX_CRASHES_WITH_PARSING, SpamFindings, State,
    category::has_category,
    scan::skip_bytes,
    scripts::{ScriptJob, ScriptResult},
};
use crate::attempt::Failure;

impl State {
    /// Runs the account's Sieve scripts and builds the command for their effects. If mail from a script cannot be sent, the scripts
    /// run again with sending disabled.
    pub(super) async fn build_filtered_delivery(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
        findings: SpamFindings,
    ) -> AttemptResult {
        self.args.directory.snapshot().require_loaded(self.args.tenant)?;

        let mut restrictions = attempt.restrictions.clone();
        // Scripts may not send mail for a message that was fetched from the user's account at another provider. A reply would come
        // from an address that the sender never wrote to, and a redirect could loop back to the provider.
        if attempt.fetch_metadata().is_some() {
            restrictions.no_sending = Some("the message was fetched from a connected account".to_owned());
        }
        if attempt.crashes.count >= MAX_CRASHES_WITH_PARSING {
            restrictions.no_scripts = Some("the delivery crashed repeatedly".to_owned());
        }

        loop {
            let job = ScriptJob {
                args: self.args.clone(),
                config: Arc::clone(&attempt.config),
                recipient: attempt.recipient,
                account,
                findings: findings.clone(),
                restrictions: restrictions.clone(),
            };
            match self.run_scripts(attempt, job).await {
                Err(AttemptError::CannotSend(reason)) => restrictions.no_sending = Some(reason),
                result => return result,
            }
        }
    }

    /// Runs the scripts once, and builds one command from the copies that they store, the mail that they send, and the calendar
    /// change of an invitation.
    async fn run_scripts(&self, attempt: &DeliveryAttempt, job: ScriptJob) -> AttemptResult {
        let account = job.account;
        let is_junk = job.findings.junk.is_some();
        let decided = self
            .args
            .node
            .read_for(account, move |store| job.run_and_resolve_scripts(store));
        let decision = decided.await?.map_err(Failure::local_error)?;
        let mut notes = decision.plan.notes.clone();

        let mut filings = Vec::new();
        let mut sent = Vec::new();
        let mut has_calendar = false;
        for copies in decision
            .copies
            .chunk_by(|(_, one), (_, other)| one.header == other.header)
        {
            let (filing, may_have_calendar) = self.prepare_mailbox_copies(attempt, &decision, copies).await?;
            filings.push(filing);
            has_calendar |= may_have_calendar;
        }
        self.add_category(attempt, account, &decision, &mut filings).await;

        for mail in &decision.plan.sent {
            let (accept, blob) = self.prepare_outgoing(attempt, &decision, mail).await?;
            notes.push(format!(
                "the mail to <{}> is message {}",
                mail.to, accept.spooled.message
            ));
            sent.push((accept, blob));
        }
        if !decision.plan.is_rejected
            && let Some(report) = self.success_report(attempt).await
        {
            sent.push(pair_with_stored_text(report));
        }

        // The result to record for the recipient if the scripts store the message in no mailbox.
        let unfiled = if decision.plan.is_rejected {
            Settlement::Bounced {
                why: Reason::new(ReasonKind::Refused, "rejected by a Sieve script of the recipient"),
            }
        } else {
            Settlement::Delivered {
                reply: "a Sieve script of the recipient has kept no copy".to_owned(),
            }
        };
        let mut deliver = Box::new(Deliver {
            tenant: self.args.tenant,
            message: attempt.recipient.message,
            recipient: attempt.recipient.number,
            attempt: attempt.number,
            account,
            new_mailboxes: decision.new_mailboxes,
            filings,
            unfiled,
            sent,
            tracked: decision.tracked,
            note: String::new(),
        });

        let calendar_change = if has_calendar {
            self.change_calendar(attempt, &mut deliver, is_junk).await
        } else {
            Some((Vec::new(), None))
        };
        let Some((mut commands, calendar_note)) = calendar_change else {
            return Ok(self.defer_for_calendar(attempt));
        };

        let note = calendar_note
            .into_iter()
            .chain(notes)
            .collect::<Vec<_>>()
            .join("; ");
        deliver.note = note
            .split_at(note.floor_char_boundary(MAX_NOTE_OCTETS))
            .0
            .to_owned();

        if commands.is_empty() {
            return Ok(Command::Deliver(deliver));
        }
        commands.insert(0, Command::Deliver(deliver));
        Ok(Command::Batch(Batch(commands)))
    }

    /// Adds the inbox category to every stored copy, even in Junk or a folder, because the user may move the copy to the inbox. A
    /// category that a script has set is kept.
    async fn add_category(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
        decision: &ScriptResult,
        filings: &mut [Filing],
    ) {
        if filings.is_empty() || decision.copies.iter().any(|(_, copy)| has_category(&copy.flags)) {
            return;
        }

        let category = self
            .category_flags(attempt, account, &decision.private_fields)
            .await;
        for (_, flags) in filings.iter_mut().flat_map(|filing| &mut filing.mailboxes) {
            *flags = flags.with(&category);
        }
    }

    /// Prepares the text and the index data for the mailbox copies that have the same header. The copies share the stored text of
    /// the queued message, unless a script edited the header, or the added header fields are too long to be stored separately in
    /// front of that text. Also returns whether the message may have a calendar part.
    async fn prepare_mailbox_copies(
        &self,
        attempt: &DeliveryAttempt,
        decision: &ScriptResult,
        copies: &[(MailboxId, StoredCopy)],
    ) -> AttemptResult<(Filing, bool)> {
        // If a script has edited the header, drop the header field by which this server confirms that a logged-in user wrote the
        // message: the author did not write the edited header.
        let mut private = decision.private_fields.clone();
        if copies.first().is_some_and(|(_, copy)| copy.header.is_some()) {
            private = private.replace(message::author_proof::LOGIN_FIELD, "");
        }
        let private = private.as_bytes();
        let added = &*attempt.spool.message.screening.fields;

        let (fields, replaced) = match copies.first().and_then(|(_, copy)| copy.header.as_deref()) {
            Some(header) => (header, Some(decision.header_octets)),
            None if private.len() + added.len() > MAX_PREFIX_OCTETS => (added, Some(0)),
            None => (added, None),
        };
        let all = Bytes::from([private, fields].concat());
        let scanned = self
            .parse_for_recipient(attempt, &all, private.len(), replaced.unwrap_or(0))
            .await?;

        let (edited, prefix) = match replaced {
            Some(octets) => {
                let writer = self
                    .write_with_new_header(attempt, self.args.node.ids.id(), fields, octets, |_| {})
                    .await?;
                (Some(Arc::new(writer.seal_pending())), all.slice(..private.len()))
            }
            None => (None, all),
        };

        let mut filing = Filing {
            edited,
            summary: MessageSummary {
                prefix,
                parsed: scanned.parsed,
                summary: scanned.summary,
            },
            thread: scanned.thread,
            internal_date: attempt
                .spool
                .message
                .first_due()
                .min(self.args.node.clock.latest()),
            mailboxes: copies
                .iter()
                .map(|(id, copy)| (*id, copy.flags.clone()))
                .collect(),
        };

        if let Some(fetched) = attempt.fetch_metadata() {
            filing.internal_date = fetched.date;
            for (_, flags) in &mut filing.mailboxes {
                flags.system = flags.system.with(fetched.flags);
            }
        }
        Ok((filing, scanned.may_have_calendar))
    }

    /// Writes a new copy of the message's text in which `fields` replace the first `replaced` bytes. All bytes that are written are
    /// also passed to `inspect`, for example for signing.
    pub(super) async fn write_with_new_header(
        &self,
        attempt: &DeliveryAttempt,
        id: BlobId,
        fields: &[u8],
        mut replaced: usize,
        mut inspect: impl FnMut(&[u8]),
    ) -> AttemptResult<BlobWriter> {
        let mut writer = self.args.node.store.blob_writer(self.args.tenant, id);
        inspect(fields);
        writer.push(fields).await?;
        for number in 0..attempt.spool.blob.chunks {
            let chunk = self.read_message_chunk(attempt, number).await?;
            let rest = skip_bytes(&chunk, &mut replaced);
            inspect(rest);
            writer.push(rest).await?;
        }
        Ok(writer)
    }
}

/// Pairs a DSN with its stored text, as the `Deliver` command requires. A DSN always fits into one chunk.
fn pair_with_stored_text(report: Accept) -> (Accept, Arc<PendingBlob>) {
    let sealed = SealedBlob {
        blob: report.spooled.blob.clone(),
        last_chunk: report.last_chunk.clone(),
        headline: Default::default(),
    };
    (report, Arc::new(sealed.into()))
}
