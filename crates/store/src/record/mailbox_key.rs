//! The type that identifies a mailbox. Records contain it, so it is defined here. [`key::mailbox`](crate::key::mailbox) exports the
//! type, and builds keys from it.

use message::id::{AccountId, MailboxId, TenantId};
use serde::{Deserialize, Serialize};

/// Identifies a mailbox or a collection, with all that is needed to build the keys of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MailboxKey {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The mailbox's owner, whose id decides the partition.
    pub account: AccountId,
    /// The id of the mailbox or collection.
    pub mailbox: MailboxId,
}
