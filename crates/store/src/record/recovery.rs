//! Recovery addresses, and the links that are mailed to them.

use message::{AccountId, EmailAddress, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, access::Grant, records, tenant::Day};

records! {
    Recovery: "recovery address",
    DailyCount: "count of recovery links",
}

/// The protocol in the trail of a message that has a link. Archives and webhooks never get the text of such a message, because
/// their readers may have fewer rights than the account. Its Message-ID begins with this word, so that no connected
/// account brings the message back.
pub const LINK_PROTOCOL: &str = "recovery-link";

/// How the owner of an account gets a new password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Where reset links go.
    pub confirmed: Option<RecoveryAddress>,
    /// Replaces the confirmed address when its link is used.
    pub pending: Option<PendingAddress>,
    /// Several links work at a time, so that a stranger's request does not end the owner's link.
    pub reset_links: Vec<MailedLink>,
    /// Outlasts the addresses, so that removing one does not lift the limit.
    pub confirmations: DailyCount,
    /// The reset links that were mailed.
    pub resets: DailyCount,
}

/// An address on another server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryAddress {
    /// As it was typed.
    pub address: EmailAddress,
    /// The account's role when the address was set. Whoever set the address may lack the rights of a later role.
    pub role: Option<Grant>,
    /// Whose session or token has set the address, so that `account secure` of an administrator finds it.
    pub set_by: Option<AccountId>,
}

/// An address whose reader has not confirmed it yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingAddress {
    /// Where the link went.
    pub to: RecoveryAddress,
    /// Confirms the address.
    pub link: MailedLink,
}

/// A link that works once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailedLink {
    /// The hash of the link's code, which is long and random.
    pub hash: [u8; 32],
    /// A digest of the password's hash at that time. Any new password ends the link.
    pub password: [u8; 32],
    /// When the link ends.
    pub expires: Timestamp,
}

/// A count that begins anew each day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyCount {
    day: Day,
    count: u32,
}

impl DailyCount {
    /// The count with one more, or `None` if today's limit is reached.
    #[must_use]
    pub fn incremented(self, now: Timestamp, limit: u32) -> Option<Self> {
        let day = Day::of(now);
        let count = if day == self.day { self.count } else { 0 };
        if count >= limit {
            return None;
        }
        Some(Self {
            day,
            count: count + 1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_count_begins_anew_at_midnight() {
        let evening = Timestamp::from_secs(86_399);
        let full = DailyCount::default().incremented(evening, 1).unwrap();

        assert_eq!(full.incremented(evening, 1), None);
        assert!(full.incremented(Timestamp::from_secs(86_400), 1).is_some());
    }
}
