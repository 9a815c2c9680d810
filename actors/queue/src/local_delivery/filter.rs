//! A delivery that is more than an append to the INBOX: junk, and mail for accounts with Sieve scripts. All its effects are one
//! command, so after a crash the scripts simply run again.

use std::{error::Error, sync::Arc};

use bytes::Bytes;
use config::Config;
use message::{
    id::{AccountId, BlobId, MailboxId, ThreadId},
    received::return_path_line,
};
use sieve::StoredCopy;
use store::{
    apply::Rejected,
    blob::PendingBlob,
    command::{Deliver, Filing},
    key::filter::ModelKey,
    record::{
        mailbox::{MAX_PREFIX_OCTETS, MessageSummary},
        reason::{Reason, ReasonKind},
        trail::{MAX_NOTE_OCTETS, Settlement},
    },
    store::Store,
};
use supervision::{ActorError, Context};

use super::{
    AttemptResult, DeliveryAttempt, MAX_CRASHES_SCANNING, Msg, State, append_rejected,
    scripts::{Decision, ScriptJob},
};
use crate::subject;

/// How often the scripts run again in one attempt, after the store has rejected what they decided.
const MAX_RERUNS: u32 = 4;

/// What the filters say about a message for one account.
#[derive(Clone)]
pub(super) struct Findings {
    /// Return-Path, and other header fields that are only for this account.
    pub(super) private_fields: String,
    /// Why it is junk.
    pub(super) junk: Option<String>,
}

/// What an attempt has learned from rejected commands.
#[derive(Clone, Default)]
pub(super) struct Restrictions {
    reruns: u32,
    /// Why scripts cannot send mail.
    pub(super) no_sending: Option<String>,
    /// Why scripts are not run.
    pub(super) no_scripts: Option<String>,
}

/// Why a command could not be made.
pub(super) enum Interruption {
    /// A read panicked.
    Crash(ActorError),
    /// The recipient is tried again later.
    Retry(String),
    /// The scripts run again without sending: a broken key must not hold back incoming mail.
    CannotSend(String),
}

impl<E: Error> From<E> for Interruption {
    fn from(why: E) -> Self {
        Self::Retry(why.to_string())
    }
}

impl State {
    /// Adds the verdict of the spam filter to what was found when the message arrived.
    pub(super) async fn findings(
        &self,
        ctx: &Context<Msg>,
        attempt: &DeliveryAttempt,
        account: AccountId,
    ) -> Findings {
        let (args, screening) = (&self.args, &attempt.screening);
        let mut findings = Findings {
            private_fields: return_path_line(&attempt.reverse_path),
            junk: screening.junk.clone(),
        };
        let (model, settings) = (
            ModelKey {
                tenant: args.tenant,
                account,
            },
            ctx.settings(),
        );
        let verdict = args.spam_filter.judge(
            &args.node,
            settings.of(),
            model,
            &attempt.blob,
            screening.is_author_proven,
        );
        if let Some(verdict) = verdict.await {
            findings.private_fields += &verdict.field;
            findings.junk = findings.junk.or(verdict.is_junk.then_some(verdict.reason));
        }
        findings
    }

    pub(super) async fn filter(
        &self,
        ctx: &Context<Msg>,
        attempt: &DeliveryAttempt,
        account: AccountId,
        findings: Findings,
        crashes: u32,
    ) -> Result<AttemptResult, ActorError> {
        let mut restrictions = attempt.restrictions.clone();
        if ctx.crashes(subject(attempt.recipient.message)) >= MAX_CRASHES_SCANNING {
            restrictions.no_scripts = Some("the delivery crashed repeatedly".to_owned());
        }
        loop {
            let job = ScriptJob {
                args: self.args.clone(),
                recipient: attempt.recipient,
                account,
                findings: findings.clone(),
                restrictions: restrictions.clone(),
            };
            match self.prepare(ctx.settings().of(), attempt, job, crashes).await {
                Ok(deliver) => return Ok(AttemptResult::Deliver(Box::new(deliver))),
                Err(Interruption::CannotSend(why)) => restrictions.no_sending = Some(why),
                Err(Interruption::Retry(why)) => return Ok(AttemptResult::retry(why)),
                Err(Interruption::Crash(why)) => return Err(why),
            }
        }
    }

    /// What to record when the store has rejected the effects of scripts. The message is not lost, whatever they wanted.
    pub(super) async fn deliver_rejected(
        &self,
        ctx: &Context<Msg>,
        attempt: &mut DeliveryAttempt,
        why: Rejected,
    ) -> Result<Option<AttemptResult>, ActorError> {
        let restrictions = &mut attempt.restrictions;
        match why {
            // Another delivery or a client has changed the mailboxes or the tracking records.
            Rejected::Exists(_) | Rejected::NoSuchMailbox => {}
            Rejected::DailyLimit { .. } | Rejected::TenantInactive(_) => {
                restrictions.no_sending = Some(why.to_string())
            }
            Rejected::TooLarge { .. } | Rejected::NotPermitted(_) | Rejected::Broken(_)
                if restrictions.no_scripts.is_none() =>
            {
                restrictions.no_scripts = Some(why.to_string());
            }
            why => return append_rejected(why),
        }
        restrictions.reruns += 1;
        if restrictions.reruns > MAX_RERUNS {
            return Ok(Some(AttemptResult::retry(why)));
        }
        let crashes = ctx.crashes(subject(attempt.recipient.message));
        self.attempt(ctx, attempt, crashes).await.map(Some)
    }

    async fn prepare(
        &self,
        config: &Config,
        attempt: &DeliveryAttempt,
        job: ScriptJob,
        crashes: u32,
    ) -> Result<Deliver, Interruption> {
        let account = job.account;
        let decision = self
            .args
            .node
            .read_for(job.account, move |store| job.decide(store))
            .await
            .map_err(Interruption::Crash)??;
        let mut notes = decision.plan.notes.clone();
        let (mut filings, mut sent) = (Vec::new(), Vec::new());
        for copies in decision
            .copies
            .chunk_by(|(_, one), (_, other)| one.header == other.header)
        {
            filings.push(self.filing(attempt, &decision, copies, crashes).await?);
        }
        for mail in &decision.plan.sent {
            let (accept, blob) = self.outgoing(config, attempt, &decision, mail).await?;
            notes.push(format!(
                "the mail to <{}> is message {}",
                mail.to, accept.spooled.message
            ));
            sent.push((accept, blob));
        }
        let mut note = notes.join("; ");
        note.truncate(note.floor_char_boundary(MAX_NOTE_OCTETS));
        let unfiled = match decision.plan.is_rejected {
            true => Settlement::Bounced {
                why: Reason::new(ReasonKind::Refused, "rejected by a Sieve script of the recipient"),
            },
            false => Settlement::Delivered {
                reply: "a Sieve script of the recipient has kept no copy".to_owned(),
            },
        };
        Ok(Deliver {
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
            note,
        })
    }

    /// Prepares copies with the same header. They share the data in the spool, unless the header was edited or too much was added.
    async fn filing(
        &self,
        attempt: &DeliveryAttempt,
        decision: &Decision,
        copies: &[(MailboxId, StoredCopy)],
        crashes: u32,
    ) -> Result<Filing, Interruption> {
        let (private, added) = (decision.private_fields.as_bytes(), &*attempt.screening.fields);
        let (fields, replaced) = match copies.first().and_then(|(_, copy)| copy.header.as_deref()) {
            Some(header) => (header, Some(decision.header_octets)),
            None => (
                added,
                (private.len() + added.len() > MAX_PREFIX_OCTETS).then_some(0),
            ),
        };
        let all = Bytes::from([private, fields].concat());
        let scanned = self
            .scan(attempt, all.clone(), replaced.unwrap_or(0), crashes)
            .await
            .map_err(Interruption::Crash)??;
        if scanned.may_report {
            self.read_dmarc_report(attempt).await;
        }
        if scanned.may_complain {
            self.follow_complaint(attempt)
                .await
                .map_err(Interruption::Crash)?;
        }
        let (edited, prefix) = match replaced {
            Some(octets) => {
                let blob = self
                    .rewrite(attempt, self.args.node.ids.id(), fields, octets, |_| {})
                    .await?;
                (Some(blob), all.slice(..private.len()))
            }
            None => (None, all),
        };
        Ok(Filing {
            edited,
            summary: MessageSummary {
                prefix,
                parsed: scanned.parsed,
                summary: scanned.summary,
            },
            thread: scanned
                .thread
                .unwrap_or_else(|| ThreadId::new(attempt.recipient.message.id().tail())),
            internal_date: attempt.arrived,
            mailboxes: copies
                .iter()
                .map(|(id, copy)| (*id, copy.flags.clone()))
                .collect(),
        })
    }

    /// Writes the message anew, with other header fields in place of its first octets, and shows each piece to a function.
    pub(super) async fn rewrite(
        &self,
        attempt: &DeliveryAttempt,
        id: BlobId,
        fields: &[u8],
        mut replaced: usize,
        mut inspect: impl FnMut(&[u8]),
    ) -> Result<Arc<PendingBlob>, Interruption> {
        let (node, tenant) = (&self.args.node, self.args.tenant);
        let mut writer = node.store.blob_writer(tenant, id);
        inspect(fields);
        writer.push(fields).await?;
        for number in 0..attempt.blob.chunks {
            let blob = attempt.blob.clone();
            let read = move |store: &Store| store.blob_reader(tenant, &blob).chunk(number);
            let chunk = node.read(read).await.map_err(Interruption::Crash)??;
            let rest = skip(&chunk, &mut replaced);
            inspect(rest);
            writer.push(rest).await?;
        }
        Ok(Arc::new(writer.seal_pending()))
    }
}

/// What is left of a chunk after some octets, which are counted down.
pub(super) fn skip<'c>(chunk: &'c [u8], octets: &mut usize) -> &'c [u8] {
    let (skipped, rest) = chunk.split_at(chunk.len().min(*octets));
    *octets -= skipped.len();
    rest
}
