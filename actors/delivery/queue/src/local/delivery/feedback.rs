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
use crate::{
    provenance::original_address,
    reports::received::{Report, ReportError},
};

/// The kind of complaint about unwanted mail. RFC 5965 §7.3
const ABUSE: &str = "abuse";

/// Chunks that are read of a complaint, at least 1 MiB.
const MAX_CHUNKS: u32 = 16;

/// Who has complained about which message of which tenant.
type ProvenComplaint = (TenantId, MessageId, EmailAddress);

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
        if attempt.deaths > 0 {
            return false;
        }
        let named = original_address(&attempt.spool.recipient);
        if !named.lookup_key().starts_with("postmaster@") {
            return false;
        }

        Box::pin(self.read_report(attempt)).await.is_ok()
    }

    async fn read_report(&self, attempt: &DeliveryAttempt) -> Result<Report, ReportError> {
        let screening = &attempt.spool.message.screening;
        if screening.is_checked && !screening.is_author_proven {
            return Err("its mail did not pass DMARC".into());
        }
        Report::read(&self.args.node, self.args.tenant, attempt.spool.blob.clone()).await
    }

    /// Suppresses the recipients who complain with this message. It is delivered in any case.
    pub(super) async fn act_on_complaint(&self, attempt: &DeliveryAttempt) -> Result<(), ActorError> {
        let node = &self.args.node;
        let tenant = self.args.tenant;
        let blob = attempt.spool.blob.clone();
        let read = move |store: &Store| {
            let reader = store.blob_reader(tenant, &blob);
            let mut text = Vec::new();
            for number in 0..blob.chunks.min(MAX_CHUNKS) {
                // If it cannot be read, it is not delivered either.
                text.extend_from_slice(&reader.chunk(number).ok()?);
            }
            let complaint = Complaint::parse(&text).filter(|complaint| complaint.kind == ABUSE)?;
            Some(find_proven_complaints(&store.snapshot(), &complaint))
        };

        match node.read(read).await? {
            None => {}
            Some(Ok(complaints)) => {
                for (tenant, message, address) in complaints {
                    let text = format!("the recipient has complained about message {message}");
                    suppress(node, tenant, &address, Reason::new(ReasonKind::Suppressed, text)).await;
                }
            }
            Some(Err(error)) => {
                let message = attempt.recipient.message;
                tracing::error!(target: "angarium::queue", %message, why = %error, "cannot find the subject of a complaint");
            }
        }
        Ok(())
    }
}

/// The recipients of returned messages who complain. Some providers do not say who it is, which is clear if there was only one.
fn find_proven_complaints(view: &View, complaint: &Complaint) -> Result<Vec<ProvenComplaint>, ReadError> {
    let complainants: Vec<String> = complaint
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
        if arrival.login.is_none() {
            continue;
        }

        let is_only_recipient = complainants.is_empty() && recipients.len() == 1;
        for recipient in recipients {
            if is_only_recipient || complainants.contains(&recipient.address.lookup_key()) {
                found.push((tenant, *message, recipient.address));
            }
        }
    }
    Ok(found)
}
