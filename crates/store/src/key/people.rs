//! Keys of profiles, deleted accounts, and rules that apply to many accounts.

use message::id::{AccountId, TenantId};

use super::{
    Key, Partition, Table,
    organisation::{FACTOR_RULES, SELF_SERVICE_RULES},
    tables,
};
use crate::record::{
    people::{DeletedAccount, Profile},
    policy::{AliasDomain, GlobalScript, SenderRules},
    seen::OwnSeen,
};

tables! {
    /// The profile (full name, groups and the like) of each account that has one.
    PROFILES: Table<AccountId, Profile> = (Mailbox, b'p');
    /// Accounts that can be undeleted.
    DELETED_ACCOUNTS: Table<AccountId, DeletedAccount> = (Directory, b'D');
    /// Each user's private `\Seen` flags in the shared mailboxes of a group, by the id of the group, a slash, and the id of the
    /// user.
    OWN_SEEN: Table<String, OwnSeen> = (Mailbox, b'o');
    /// Alias domains, whose addresses stand for those of another domain, by their name.
    ALIAS_DOMAINS: Table<String, AliasDomain> = (Directory, b'A');
    /// Allowlists and denylists of senders: by the id of an account, or under the empty name [`ONLY`](super::tenant::ONLY) for a
    /// tenant. The server-wide lists belong to [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    SENDER_RULES: Table<String, SenderRules> = (Directory, b'r');
    /// Server-wide Sieve scripts, by name.
    GLOBAL_SCRIPTS: Table<String, GlobalScript> = (Directory, b'G');
}

/// Returns the key of an account's profile.
#[must_use]
pub fn profile(tenant: TenantId, account: AccountId) -> Key {
    PROFILES.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// Returns the key of a soft-deleted account's record.
#[must_use]
pub fn deleted_account(tenant: TenantId, account: AccountId) -> Key {
    DELETED_ACCOUNTS.key(tenant, Partition::OF_TENANT, &[account.as_bytes()])
}

/// Returns the key of a reader's private `\Seen` flags in the mailboxes of a group.
#[must_use]
pub fn own_seen(tenant: TenantId, group: AccountId, reader: AccountId) -> Key {
    OWN_SEEN.named(tenant, &format!("{group}/{reader}"))
}

/// Whether a key belongs to an alias domain, a list of allowed or denied senders, a server-wide Sieve script, or a tenant's rule
/// on second factors or on self-service features. These records are cached in memory, so each change must be announced to the
/// subscribers of the store's change notifications.
pub(crate) fn is_policy_key(key: &Key) -> bool {
    ALIAS_DOMAINS.has(key)
        || SENDER_RULES.has(key)
        || GLOBAL_SCRIPTS.has(key)
        || FACTOR_RULES.has(key)
        || SELF_SERVICE_RULES.has(key)
}
