//! Usage, limits and counters of tenants and accounts: small records, written with every append.

use message::mailbox::{DocumentId, ModSeq, UidValidity};
use serde::{Deserialize, Serialize};

/// What a mailbox, an account or a tenant stores. A message in two mailboxes counts twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Octets of all messages as clients read them.
    pub octets: u64,
    /// How many messages.
    pub messages: u64,
}

impl Usage {
    /// One message.
    #[must_use]
    pub const fn of_message(octets: u64) -> Self {
        Self { octets, messages: 1 }
    }

    /// The sum.
    #[must_use]
    pub const fn plus(self, more: Self) -> Self {
        Self {
            octets: self.octets.saturating_add(more.octets),
            messages: self.messages.saturating_add(more.messages),
        }
    }

    /// The difference.
    #[must_use]
    pub const fn minus(self, less: Self) -> Self {
        Self {
            octets: self.octets.saturating_sub(less.octets),
            messages: self.messages.saturating_sub(less.messages),
        }
    }
}

/// A quota; what is absent is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Octets of all messages.
    pub octets: Option<u64>,
    /// How many messages.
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
    /// The sum over its accounts.
    pub usage: Usage,
    /// Its quota.
    pub limits: Limits,
    /// How many accounts it may have; unlimited if absent.
    pub max_accounts: Option<u32>,
    /// How many accounts it has.
    pub accounts: u32,
    /// How many domains it has.
    pub domains: u32,
    /// New accounts start at this UIDVALIDITY or above, so that clients never confuse the mailboxes of an
    /// account that was deleted and created again.
    pub next_uid_validity: UidValidity,
}

/// Usage, limits and counters of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountState {
    /// The sum over its mailboxes.
    pub usage: Usage,
    /// Its quota.
    pub limits: Limits,
    /// The MODSEQ of its newest change. One counter for all mailboxes is enough for RFC 7162 §3.1, and is the
    /// state that JMAP needs.
    pub modseq: ModSeq,
    /// The UIDVALIDITY of its next mailbox.
    pub next_uid_validity: UidValidity,
    /// The MODSEQ at which a mailbox was last created, renamed or deleted.
    pub list_modseq: ModSeq,
    /// How many mailboxes it has.
    pub mailboxes: u32,
    /// The number of its next message in the search index.
    pub next_document: DocumentId,
}
