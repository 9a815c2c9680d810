//! Applies the sender allowlists and blocklists at delivery. SMTP has already refused a blocked return path. But SMTP cannot refuse
//! a message for just one recipient because of its From field, so such mail is filed as junk here.

use directory::DirectorySnapshot;
use message::{AccountId, ReversePath, list::PostHeader};
use store::record::policy::SenderVerdict;

use super::{AttemptResult, DeliveryAttempt, SpamFindings, State};

impl State {
    pub(super) async fn apply_sender_rules(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        account: AccountId,
        findings: &mut SpamFindings,
    ) -> AttemptResult<()> {
        let message = &attempt.spool.message;
        let screening = &message.screening;
        let verdict = |address| directory.sender_verdict(self.args.tenant, Some(account), address);

        let sender = match &message.reverse_path {
            ReversePath::Address(sender) => Some(sender),
            ReversePath::Null => None,
        };
        let authors = spam::addresses_in(
            spam::header_of(&self.read_message_chunk(attempt, 0).await?),
            &["from"],
        );
        if authors
            .iter()
            .chain(sender)
            .any(|it| verdict(it) == Some(SenderVerdict::Deny))
        {
            findings.junk = Some("the sender is denied".to_owned());
            return Ok(());
        }

        // The allowlist applies only to verified addresses. Otherwise anybody could bypass the spam filter by forging an allowed
        // address.
        let is_author_proven = screening.is_author_proven || !screening.is_checked;
        if is_author_proven && authors.iter().any(|it| verdict(it) == Some(SenderVerdict::Allow)) {
            findings.junk = None;
            return Ok(());
        }

        let sender = sender.filter(|_| screening.is_sender_proven || !screening.is_checked);
        let Some(sender) = sender.filter(|it| verdict(it) == Some(SenderVerdict::Allow)) else {
            return Ok(());
        };

        // A bulk mail service uses its return path for many customers, so an allowed return path says nothing about an author in
        // another domain.
        let author = PostHeader(&self.read_header(attempt).await?).author();
        if is_author_proven || author.is_some_and(|author| author.domain() == sender.domain()) {
            findings.junk = None;
        } else if authors
            .iter()
            .filter_map(|it| it.domain().name())
            .all(|it| directory.tenant_of_domain(it).is_none())
        {
            findings.junk.clone_from(&screening.junk);
        }
        Ok(())
    }
}
