//! Passes a complete message to the listener's external scanners, and stores the text again if they change it.

use config::{Feature, InboundAction};
use dkim::MessageSigner;
use message::ReversePath;
use scanners::{ScanContent, ScanEnvelope, ScanFindings, ScannerChain};
use sender_checks::Findings;
use smtp::{SmtpReply, reply::table};
use store::{
    blob::PendingBlob,
    record::{
        marks::{ScanMark, ScanResult},
        spool::Route,
    },
};

use super::{
    SmtpSession,
    replies::{blob_error_reply, unreadable_reply},
};

impl SmtpSession {
    /// Runs the scanners, and returns whether they want the message discarded. If they change the text, `blob` and `signer` are
    /// replaced.
    pub(super) async fn scan(
        &self,
        chain: &ScannerChain,
        blob: &mut PendingBlob,
        signer: &mut Option<MessageSigner>,
        findings: &mut Findings,
    ) -> Result<bool, SmtpReply> {
        let envelope = self.scan_envelope().ok_or(table::LOCAL_ERROR)?;
        let content = ScanContent::read(&self.parts.node, self.tenant(), &blob.sealed).await;
        let mut content = content.map_err(unreadable_reply)?;
        let found = chain.scan(envelope, &mut content).await?;
        record_findings(&found, findings);

        if content.is_changed() {
            *signer = signer.is_some().then(MessageSigner::new);
            *blob = self.store_changed_text(&content, signer).await?;
        }
        Ok(found.is_discarded)
    }

    fn scan_envelope(&self) -> Option<ScanEnvelope> {
        let parts = &self.parts;
        let server = &self.state.server;
        let transaction = server.transaction()?;
        let directory = self.directory();
        let has_filter = |tenant| directory.has(tenant, Feature::VirusFilter);
        let mut routes = transaction
            .recipients
            .iter()
            .flat_map(|recipient| &recipient.route);
        let recipients = transaction
            .recipients
            .iter()
            .filter_map(|recipient| self.effective_recipient_address(&recipient.named));
        let tls = self.connection.tls();

        Some(ScanEnvelope {
            id: transaction.message_id()?,
            host: parts.home.to_string(),
            peer: self.state.peer,
            peer_name: self
                .state
                .checks
                .as_ref()
                .and_then(|checks| checks.verified_name()),
            helo: self.helo().to_owned(),
            tls: tls.map(|tls| (tls.version.to_owned(), tls.cipher.to_string())),
            login: server
                .login()
                .map(|login| (login.name.to_string(), login.mechanism.to_owned())),
            sender: match &transaction.mail.reverse_path {
                ReversePath::Address(address) => address.to_string(),
                ReversePath::Null => String::new(),
            },
            recipients: recipients.map(|address| address.to_string()).collect(),
            has_virus_filter: has_filter(self.tenant())
                || routes.any(|(_, route)| matches!(route, Route::Tenant(other) if has_filter(*other))),
        })
    }

    async fn store_changed_text(
        &self,
        content: &ScanContent,
        signer: &mut Option<MessageSigner>,
    ) -> Result<PendingBlob, SmtpReply> {
        let node = &self.parts.node;
        let mut writer = node.store.direct_blob_writer(self.tenant(), node.ids.id());
        for number in 0..content.pieces() {
            let piece = content.piece(number).await.map_err(unreadable_reply)?;
            if let Some(signer) = signer {
                signer.feed(&piece);
            }
            writer.push(&piece).await.map_err(blob_error_reply)?;
        }
        Ok(writer.seal_pending())
    }
}

/// Adds what the scanners have found to the results of the other checks.
pub(super) fn record_findings(found: &ScanFindings, findings: &mut Findings) {
    findings.notes.extend_from_slice(&found.notes);
    if let Some(reason) = &found.junk {
        findings.add(InboundAction::Junk, reason);
    }
    if let Some(reason) = &found.quarantine {
        findings.add(InboundAction::Quarantine, reason);
    }

    let is_virus = |note: &&String| ScanMark::read(note).is_some_and(|scan| scan.result == ScanResult::Virus);
    if let Some(virus) = found.notes.iter().find(is_virus) {
        findings.name_in_quarantine(virus);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIRUS: &str = "clam=virus (Eicar)";
    const SPAM: &str = "rspamd=spam (score 9.0 BULK)";
    const FORGED: &str = "the message fails the DMARC policy of strict.example";

    fn reason(earlier: Option<&str>, notes: &[&str], held_for: Option<&str>) -> Option<String> {
        let mut findings = Findings::default();
        if let Some(reason) = earlier {
            findings.add(InboundAction::Quarantine, reason);
        }
        let found = ScanFindings {
            notes: notes.iter().map(ToString::to_string).collect(),
            quarantine: held_for.map(str::to_owned),
            ..ScanFindings::default()
        };
        record_findings(&found, &mut findings);
        findings.finish().0.quarantine
    }

    #[test]
    fn the_quarantine_names_a_virus_before_a_forgery_and_that_before_spam() {
        assert_eq!(reason(Some(FORGED), &[VIRUS], Some(VIRUS)).unwrap(), VIRUS);
        assert_eq!(reason(Some(FORGED), &[VIRUS], None).unwrap(), VIRUS);
        assert_eq!(reason(None, &[VIRUS, SPAM], Some(SPAM)).unwrap(), VIRUS);
        assert_eq!(reason(Some(FORGED), &[SPAM], Some(SPAM)).unwrap(), FORGED);
        assert_eq!(reason(None, &[VIRUS], None), None);
    }
}
