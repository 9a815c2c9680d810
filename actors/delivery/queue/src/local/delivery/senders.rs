//! Allowed and denied senders at delivery. SMTP has refused a denied return path already, but it cannot refuse for one recipient
//! what only From shows, so that mail is junk.

use directory::DirectorySnapshot;
use message::{AccountId, ReversePath, list::PostHeader};
use store::record::policy::SenderVerdict;

use super::{AttemptResult, DeliveryAttempt, Findings, State};

impl State {
    pub(super) async fn apply_sender_rules(
        &self,
        attempt: &DeliveryAttempt,
        directory: &DirectorySnapshot,
        account: AccountId,
        findings: &mut Findings,
    ) -> AttemptResult<()> {
        let message = &attempt.spool.message;
        let screening = &message.screening;
        let verdict = |address| directory.sender_verdict(self.args.tenant, Some(account), address);

        let sender = match &message.reverse_path {
            ReversePath::Address(sender) => Some(sender),
            ReversePath::Null => None,
        };
        let authors = spam::addresses_in(spam::header_of(&self.chunk(attempt, 0).await?), &["from"]);
        if authors
            .iter()
            .chain(sender)
            .any(|it| verdict(it) == Some(SenderVerdict::Deny))
        {
            findings.junk = Some("the sender is denied".to_owned());
            return Ok(());
        }

        // Only what is proven counts, or anybody could get past the filter by naming a friend.
        let is_author_proven = screening.is_author_proven || !screening.is_checked;
        if is_author_proven && authors.iter().any(|it| verdict(it) == Some(SenderVerdict::Allow)) {
            findings.junk = None;
            return Ok(());
        }

        let sender = sender.filter(|_| screening.is_sender_proven || !screening.is_checked);
        let Some(sender) = sender.filter(|it| verdict(it) == Some(SenderVerdict::Allow)) else {
            return Ok(());
        };

        // A mail service sends for many, so its return path says nothing about an author in another domain.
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
