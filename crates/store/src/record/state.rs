//! Usage, limits and counters of tenants and accounts: small records that are rewritten whenever a message is stored.

use message::mailbox::{DocumentId, ModSeq, UidValidity};
use serde::{Deserialize, Serialize};

/// The amount of mail that a mailbox, an account or a tenant stores. A message in two mailboxes counts twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Size in bytes of all messages as clients read them.
    pub octets: u64,
    /// The number of messages.
    pub messages: u64,
}

impl Usage {
    /// Returns the usage of one message of this size in bytes.
    #[must_use]
    pub const fn of_message(octets: u64) -> Self {
        Self { octets, messages: 1 }
    }

    /// Adds two usages, saturating at the maximum.
    #[must_use]
    pub const fn plus(self, more: Self) -> Self {
        Self {
            octets: self.octets.saturating_add(more.octets),
            messages: self.messages.saturating_add(more.messages),
        }
    }

    /// Subtracts a usage, saturating at zero.
    #[must_use]
    pub const fn minus(self, less: Self) -> Self {
        Self {
            octets: self.octets.saturating_sub(less.octets),
            messages: self.messages.saturating_sub(less.messages),
        }
    }
}

/// A storage quota. A limit of `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The maximum total size of all messages, in bytes.
    pub octets: Option<u64>,
    /// The maximum number of messages.
    pub messages: Option<u64>,
}

impl Limits {
    /// Whether this usage is within the quota.
    #[must_use]
    pub fn allow(&self, usage: Usage) -> bool {
        self.octets.is_none_or(|most| usage.octets <= most)
            && self.messages.is_none_or(|most| usage.messages <= most)
    }
}

/// Usage, limits and counters of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantState {
    /// The sum of the usage of the tenant's accounts.
    pub usage: Usage,
    /// The tenant's storage quota.
    pub limits: Limits,
    /// How many accounts the tenant may have; unlimited if absent.
    pub max_accounts: Option<u32>,
    /// How many accounts the tenant has.
    pub accounts: u32,
    /// How many domains the tenant has.
    pub domains: u32,
    /// The lowest UIDVALIDITY for the mailboxes of the tenant's next new account. If an account is deleted and created again, its
    /// mailboxes thus get new values, and IMAP clients discard their caches.
    pub next_uid_validity: UidValidity,
}

/// Usage, limits and counters of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountState {
    /// The sum of the usage of the account's mailboxes and collections.
    pub usage: Usage,
    /// The account's storage quota.
    pub limits: Limits,
    /// The MODSEQ of the account's newest change. All mailboxes of the account share this counter, which RFC 7162 §3.1 allows,
    /// and which gives JMAP one state for the whole account.
    pub modseq: ModSeq,
    /// The UIDVALIDITY of the account's next mailbox.
    pub next_uid_validity: UidValidity,
    /// The MODSEQ at which a mailbox was last created, renamed or deleted.
    pub list_modseq: ModSeq,
    /// How many mailboxes the account has.
    pub mailboxes: u32,
    /// The document id that the account's next new message gets in the search index.
    pub next_document: DocumentId,
}
