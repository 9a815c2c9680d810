//! The type that identifies a mailbox. Records contain it, so it is defined here. [`key::mailbox`](crate::key::mailbox) exports the
//! type, and builds keys from it.

use message::id::{AccountId, MailboxId, TenantId};
use serde::{Deserialize, Serialize};

/// Identifies a mailbox or a collection, with all that is needed to build the keys of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MailboxKey {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the mailbox. Its id decides in which storage partition the mailbox's records are.
    pub account: AccountId,
    /// The id of the mailbox or collection.
    pub mailbox: MailboxId,
}
