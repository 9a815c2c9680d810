//! Decides whether mail is junk when it is not delivered to an account, such as mail that an alias forwards or a post to a mailing
//! list. No trained spam filter judges such mail.

use message::{ReversePath, TenantId};
use spam_signals::{Points, Report};
use store::record::{policy::SenderVerdict, spool::Screening};

use super::DirectorySnapshot;

impl DirectorySnapshot {
    /// The reason why the sender checks or the built-in spam signals classed a message as junk on arrival. `None` if they did not.
    pub fn junk_at_arrival(
        &self,
        tenant: TenantId,
        sender: &ReversePath,
        screening: &Screening,
    ) -> Option<String> {
        if screening.junk.is_some() {
            return screening.junk.clone();
        }

        // A message that was released from quarantine has been reviewed by a person, so it is not junk.
        if screening.quarantine.is_some() {
            return None;
        }
        // A sender on the allowlist overrides only the spam signals, not failed sender authentication. The allowlist is matched
        // against the return path, which does not prove who wrote the message.
        if let ReversePath::Address(sender) = sender
            && screening.is_sender_proven
            && self.sender_verdict(tenant, None, sender) == Some(SenderVerdict::Allow)
        {
            return None;
        }

        let points = Report::of_fields(&screening.fields)?.points();
        (points >= Points::JUNK).then(|| points.as_reason())
    }
}
