//! Acts on incoming feedback about mail that this server has sent: DMARC and TLS reports, and spam complaints (ARF, RFC 5965).
//!
//! Anybody can write a complaint, so a complaint counts only if it quotes a message that was submitted here and was addressed to
//! the complaining recipient.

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

/// The ARF feedback type of a complaint about unwanted mail. RFC 5965 §7.3
const ABUSE_FEEDBACK_TYPE: &str = "abuse";

/// How many chunks of a spam complaint are read. These chunks hold at least 1 MiB.
const MAX_COMPLAINT_CHUNKS_READ: u32 = 16;

/// A verified spam complaint: the tenant, the message that it is about, and the complaining recipient.
type ProvenComplaint = (TenantId, MessageId, EmailAddress);

impl State {
    /// Saves the summary of an incoming DMARC or TLS report. The report mail is delivered even if that fails.
    pub(super) async fn summarise_report(&self, attempt: &DeliveryAttempt) {
        let kept = async {
            self.read_report(attempt)
                .await?
                .save_summary(&self.args.node)
                .await
        };
        if let Err(error) = kept.await {
            tracing::info!(target: "angarium::queue", message = %attempt.recipient.message, why = %error, "TLS or DMARC report ignored");
        }
    }

    /// Whether the message is a DMARC or TLS report to `postmaster@`, the address that `domain dns` publishes. Reports to other
    /// addresses stay in the INBOX, where a program may expect them.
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

    /// Puts the recipients who complain in this ARF report on the suppression list. The report mail is delivered in any case.
    pub(super) async fn act_on_complaint(&self, attempt: &DeliveryAttempt) -> Result<(), ActorError> {
        let node = &self.args.node;
        let tenant = self.args.tenant;
        let blob = attempt.spool.blob.clone();
        let read = move |store: &Store| {
            let reader = store.blob_reader(tenant, &blob);
            let mut text = Vec::new();
            for number in 0..blob.chunks.min(MAX_COMPLAINT_CHUNKS_READ) {
                // A read error can be ignored here, because it makes the delivery of the complaint fail too.
                text.extend_from_slice(&reader.chunk(number).ok()?);
            }
            let complaint =
                Complaint::parse(&text).filter(|complaint| complaint.kind == ABUSE_FEEDBACK_TYPE)?;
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

/// Finds the recipients who complain about messages that were submitted here. Some providers redact the complainant, who is still
/// known if the message had only one recipient.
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
