//! How long a tenant keeps mail: its policy, its legal holds, its archive, and the erasures of its accounts.
//!
//! The commands that delete accounts, tenants and archived mail check the legal holds themselves, so that no caller can forget
//! the check. `Expunge` does not, because users may delete their mail; the background cleanup checks the holds before it expunges
//! expired mail.

use std::{collections::BTreeMap, time::Duration};

use message::{
    address::{DomainName, EmailAddress, ReversePath},
    id::{AccountId, BlobId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{mailbox::Mailbox, records, state::Usage};
use crate::record::Record;

/// The key in [`RetentionPolicy::folders`] that stands for all folders without a retention of their own.
pub const OTHER_FOLDERS: &str = "*";

records! {
    RetentionPolicy: "retention policy",
    LegalHolds: "legal holds",
    ArchivedMessage: "archived message",
    AccountErasure: "erasure of an account",
}

/// A tenant's retention policy: which mail is kept, and for how long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionPolicy {
    /// How long messages stay in folders, by folder name. Zero means forever.
    pub folders: BTreeMap<String, Duration>,
    /// Whether a copy of each new message is kept in the tenant's compliance archive on this server.
    pub is_archiving: bool,
    /// How long mail stays in the internal archive. This limit still applies after archiving was turned off.
    pub archive: Option<Duration>,
    /// The address of an external archive, which gets a copy of each message.
    pub copy_to: Option<EmailAddress>,
}

impl RetentionPolicy {
    /// Returns how long messages stay in a mailbox. The policy is searched for the mailbox's name, then for its special use (such
    /// as Trash), and then for its nearest parent folder.
    #[must_use]
    pub fn of_mailbox(&self, mailbox: &Mailbox) -> Option<Duration> {
        let name = mailbox.name.as_str();
        // The special use of the INBOX is ignored, so that a client cannot make the INBOX expire by marking it as Trash.
        let special_use = mailbox.special_use.filter(|_| !mailbox.name.is_inbox());
        let special_use = special_use.map(|special_use| format!("{special_use:?}"));

        let parents = name.rmatch_indices(super::mailbox::SEPARATOR);
        // Subfolders do not inherit the retention of Trash. Clients delete a folder by moving it into Trash, and its messages
        // keep their age, so they would expire at once.
        let parents = parents.filter_map(|(end, _)| name.get(..end).filter(|parent| *parent != "Trash"));

        let mut names = [name].into_iter().chain(special_use.as_deref()).chain(parents);
        names.find_map(|name| self.folders.get(name)).copied()
    }
}

/// The legal holds of a tenant. They are all in one record, because the store's commands, which must check them, can only read
/// single keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegalHolds(pub Vec<LegalHold>);

/// A legal hold, which stops the expiry and erasure of mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegalHold {
    /// The name of the legal case for which mail is held. Several holds may have the same name.
    pub name: String,
    /// The held account, with its address when the hold was added; `None` for a hold on the whole tenant.
    pub account: Option<(AccountId, EmailAddress)>,
    /// When the hold was added.
    pub since: Timestamp,
}

impl LegalHolds {
    /// Finds a hold that applies to one of these accounts, or to the whole tenant.
    #[must_use]
    pub fn on(&self, accounts: &[AccountId]) -> Option<&LegalHold> {
        let applies = |hold: &&LegalHold| hold.account.as_ref().is_none_or(|(id, _)| accounts.contains(id));
        self.0.iter().find(applies)
    }
}

/// A message in the internal archive: its envelope, and a reference to its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedMessage {
    /// When the message was accepted.
    pub at: Timestamp,
    /// The envelope sender.
    pub from: ReversePath,
    /// The recipients as the sender has named them, and the addresses to which aliases were resolved.
    pub to: Vec<EmailAddress>,
    /// The accounts that have sent or received the message.
    pub accounts: Vec<AccountId>,
    /// The blob with the message's data.
    pub blob: BlobId,
    /// Size in bytes of the message's data.
    pub octets: u64,
}

/// The route of a message's copy to an external archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRoute {
    /// The domain of the external archive, to whose mail servers the copy is delivered.
    pub domain: DomainName,
    /// Header fields with the envelope, which precede the message.
    pub fields: String,
}

/// The request to erase an account's data, and the report on what was erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountErasure {
    /// The address of the account.
    pub address: EmailAddress,
    /// When the erasure was requested.
    pub requested: Timestamp,
    /// When the erasure was finished; `None` while data remains.
    pub finished: Option<Timestamp>,
    /// The size and number of the messages that the account stored.
    pub usage: Usage,
    /// How many mailboxes the account had.
    pub mailboxes: u32,
    /// The aliases that pointed to the account's address, for the report. The list may be incomplete.
    pub aliases: Vec<EmailAddress>,
}
