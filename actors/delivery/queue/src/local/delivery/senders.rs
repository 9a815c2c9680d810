//! Allowed and denied senders at delivery. SMTP has refused a denied return path already, but it cannot refuse for one recipient
//! what only From shows, so that mail is junk.

use directory::DirectorySnapshot;
use message::{AccountId, ReversePath};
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
        let mut senders = Vec::new();
        if let ReversePath::Address(sender) = &message.reverse_path {
            senders.push((sender.clone(), screening.is_sender_proven));
        }
        let authors = spam::addresses_in(spam::header_of(&self.chunk(attempt, 0).await?), &["from"]);
        senders.extend(
            authors
                .into_iter()
                .map(|author| (author, screening.is_author_proven)),
        );

        let mut is_allowed = false;
        for (sender, is_proven) in senders {
            match directory.sender_verdict(self.args.tenant, Some(account), &sender) {
                Some(SenderVerdict::Deny) => {
                    findings.junk = Some("the sender is denied".to_owned());
                    return Ok(());
                }
                // Otherwise anybody could get past the filter by naming a friend.
                Some(SenderVerdict::Allow) => is_allowed |= is_proven || !screening.is_checked,
                None => {}
            }
        }

        if is_allowed {
            findings.junk = None;
        }
        Ok(())
    }
}
