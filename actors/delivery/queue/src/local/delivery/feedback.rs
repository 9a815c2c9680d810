//! Delivered mail that tells of mail which this server has sent: DMARC reports, and complaints of recipients (ARF, RFC 5965).
//!
//! Anybody can write a complaint, so it counts only if it returns a message that was submitted here, to the recipient who complains.

use directory::suppressions::suppress;
use message::{
    address::EmailAddress,
    complaint::Complaint,
    id::{MessageId, TenantId},
};
use store::{
    read::{ReadError, trail},
    record::{
        reason::{Reason, ReasonKind},
        trail::TrailEvent,
    },
    store::Store,
    view::View,
};
use supervision::ActorError;

use super::{DeliveryAttempt, State};
use crate::reports::received::{NotKept, Report};

/// The kind of complaint about unwanted mail. RFC 5965 §7.3
const ABUSE: &str = "abuse";

/// Chunks that are read of a complaint, at least 1 MiB.
const MAX_CHUNKS: u32 = 16;

/// Who has complained about which message of which tenant.
type Complained = (TenantId, MessageId, EmailAddress);

impl State {
    /// Keeps the summary of a report. The mail is delivered in any case.
    pub(super) async fn summarise_report(&self, attempt: &DeliveryAttempt) {
        let kept = async { self.read_report(attempt).await?.keep(&self.args.node).await };
        if let Err(error) = kept.await {
            tracing::info!(target: "angarium::queue", message = %attempt.recipient.message, why = %error, "TLS or DMARC report ignored");
        }
    }

    /// Whether it is a report to the address that `domain dns` names. At another address, a program may expect it in the INBOX.
    pub(super) async fn is_report_to_postmaster(&self, attempt: &DeliveryAttempt) -> bool {
        if attempt.deaths > 0
            || !crate::bounce::original_address(&attempt.spool.recipient)
                .lookup_key()
                .starts_with("postmaster@")
        {
            return false;
        }
        Box::pin(self.read_report(attempt)).await.is_ok()
    }

    async fn read_report(&self, attempt: &DeliveryAttempt) -> Result<Report, NotKept> {
        let screening = &attempt.spool.message.screening;
        if screening.is_checked && !screening.is_author_proven {
            return Err("its mail did not pass DMARC".into());
        }
        Report::read(&self.args.node, self.args.tenant, attempt.spool.blob.clone()).await
    }

    /// Suppresses the recipients who complain with this message. It is delivered in any case.
    pub(super) async fn follow_complaint(&self, attempt: &DeliveryAttempt) -> Result<(), ActorError> {
        let (node, tenant, blob) = (&self.args.node, self.args.tenant, attempt.spool.blob.clone());
        let read = move |store: &Store| {
            let (reader, mut text) = (store.blob_reader(tenant, &blob), Vec::new());
            for number in 0..blob.chunks.min(MAX_CHUNKS) {
                // If it cannot be read, it is not delivered either.
                text.extend_from_slice(&reader.chunk(number).ok()?);
            }
            let complaint = Complaint::parse(&text).filter(|complaint| complaint.kind == ABUSE)?;
            Some(complained(&store.snapshot(), &complaint))
        };
        match node.read(read).await? {
            None => {}
            Some(Ok(complained)) => {
                for (tenant, message, address) in complained {
                    let why = format!("the recipient has complained about message {message}");
                    suppress(node, tenant, &address, Reason::new(ReasonKind::Suppressed, why)).await;
                }
            }
            Some(Err(why)) => {
                let message = attempt.recipient.message;
                tracing::error!(target: "angarium::queue", %message, %why, "cannot find the subject of a complaint");
            }
        }
        Ok(())
    }
}

/// The recipients of returned messages who complain. Some providers do not say who it is, which is clear if there was only one.
fn complained(view: &View, complaint: &Complaint) -> Result<Vec<Complained>, ReadError> {
    let by: Vec<String> = complaint
        .recipients
        .iter()
        .map(EmailAddress::lookup_key)
        .collect();
    let mut found = Vec::new();
    for message in &complaint.messages {
        let Some(tenant) = trail::tenant_of(view, *message)? else {
            continue;
        };
        let step = trail::accepted(view, tenant, *message)?;
        let Some(TrailEvent::Accepted {
            arrival, recipients, ..
        }) = step.map(|step| step.event)
        else {
            continue;
        };
        let is_only = by.is_empty() && recipients.len() == 1;
        let recipients = recipients.into_iter().map(|recipient| recipient.address);
        let complained = recipients.filter(|address| is_only || by.contains(&address.lookup_key()));
        if arrival.login.is_some() {
            found.extend(complained.map(|address| (tenant, *message, address)));
        }
    }
    Ok(found)
}
