//! Recovery addresses, and the links that are mailed to them.

use message::{AccountId, EmailAddress, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, access::Grant, records, tenant::Day};

records! {
    Recovery: "recovery address",
    DailyCount: "count of recovery links",
}

/// The protocol name in the delivery history that identifies a message with a link for password recovery. Archives and webhooks
/// never get the text of such a message, because their readers may have fewer rights than the account, and could use the link.
/// The message's Message-ID also begins with this name, so that the server does not fetch the message back from the user's
/// mailbox at another provider.
pub const LINK_PROTOCOL: &str = "recovery-link";

/// The recovery address and links with which the owner of an account resets a forgotten password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The confirmed recovery address, to which reset links are mailed.
    pub confirmed: Option<RecoveryAddress>,
    /// A new recovery address, which replaces the confirmed address when its confirmation link is used.
    pub pending: Option<PendingAddress>,
    /// The valid reset links. Several work at a time, so that a stranger's request does not invalidate the owner's link.
    pub reset_links: Vec<MailedLink>,
    /// Today's count of the links that were mailed to confirm a recovery address. The count stays when the address is removed, so
    /// that removing and adding an address does not lift the daily limit.
    pub confirmations: DailyCount,
    /// Today's count of mailed reset links.
    pub resets: DailyCount,
}

/// An email address on another server, to which links for resetting an account's password are mailed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryAddress {
    /// The address as it was entered.
    pub address: EmailAddress,
    /// The administrative role that the account had when the recovery address was set. It is stored because the account may get a
    /// wider role later, which whoever set the address must not gain by resetting the password.
    pub role: Option<Grant>,
    /// The account whose session or token has set the recovery address. After a break-in into an administrator's account, the
    /// command `account secure` uses this field to find the recovery addresses that were set from that account.
    pub set_by: Option<AccountId>,
}

/// A recovery address that is not confirmed yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingAddress {
    /// The address to which the confirmation link was mailed.
    pub to: RecoveryAddress,
    /// The link that confirms the address.
    pub link: MailedLink,
}

/// A confirmation or reset link, which works once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailedLink {
    /// The hash of the link's code, which is long and random.
    pub hash: [u8; 32],
    /// A digest of the account's password hash when the link was mailed. Any new password invalidates the link.
    pub password: [u8; 32],
    /// When the link expires.
    pub expires: Timestamp,
}

/// A count that begins anew each day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyCount {
    day: Day,
    count: u32,
}

impl DailyCount {
    /// Returns the count increased by one, or `None` if today's `limit` is reached.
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
