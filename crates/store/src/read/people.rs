//! Reads of profiles, groups and deleted accounts.

use std::collections::BTreeMap;

use message::id::{AccountId, TenantId};

use super::{ReadError, record, undamaged};
use crate::{
    engine::StoreError,
    key::{
        Key, KeyRange, directory,
        organisation::{FACTOR_RULES, SELF_SERVICE_RULES},
        people::{self as keys, ALIAS_DOMAINS, DELETED_ACCOUNTS, GLOBAL_SCRIPTS, SENDER_RULES},
    },
    record::{
        people::{DeletedAccount, Group, Profile},
        seen::OwnSeen,
    },
    view::View,
};

/// Reads the profile of an account: its full name, groups and the like. A missing or damaged profile yields the default, which
/// has no group memberships and so grants no access.
pub fn profile(view: &View, tenant: TenantId, account: AccountId) -> Result<Profile, StoreError> {
    Ok(undamaged(view, &keys::profile(tenant, account))?.unwrap_or_default())
}

/// Lists the groups that an account is in, directly or through other groups.
pub fn groups_of(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<BTreeMap<AccountId, Group>, StoreError> {
    let mut found = BTreeMap::new();
    let mut waiting = Vec::from_iter(profile(view, tenant, account)?.groups);

    while let Some(id) = waiting.pop() {
        // A soft-deleted group keeps its profile, so check that the group's account still exists.
        if found.contains_key(&id) || !view.has(&directory::account(tenant, id))? {
            continue;
        }
        let Profile { group, groups, .. } = profile(view, tenant, id)?;
        if let Some(group) = group {
            found.insert(id, group);
            waiting.extend(groups);
        }
    }
    Ok(found)
}

/// Reads a user's private `\Seen` flags in the shared mailboxes of another account, such as a group. Returns `None` if the user
/// sees the shared flag. A user has private flags if the group is set up that way, or if they were migrated from another server.
pub fn own_seen(
    view: &View,
    tenant: TenantId,
    owner: AccountId,
    reader: AccountId,
) -> Result<Option<OwnSeen>, StoreError> {
    if owner == reader {
        return Ok(None);
    }
    if let Some(marks) = undamaged(view, &keys::own_seen(tenant, owner, reader))? {
        return Ok(Some(marks));
    }

    let group = profile(view, tenant, owner)?.group;
    if group.is_some_and(|group| group.has_own_seen) {
        return Ok(Some(OwnSeen::default()));
    }
    Ok(None)
}

/// Reads the record of a soft-deleted account, which can be undeleted.
pub fn deleted_account(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<DeletedAccount>, ReadError> {
    record(view, &keys::deleted_account(tenant, account))
}

/// The accounts of a tenant that can be undeleted.
pub fn deleted_accounts(
    view: &View,
    tenant: TenantId,
) -> Result<Vec<(AccountId, DeletedAccount)>, StoreError> {
    DELETED_ACCOUNTS
        .records(view, DELETED_ACCOUNTS.tenant_range(tenant))
        .collect()
}

/// Lists the keys of a tenant's alias domains, lists of allowed and denied senders, and rules on second factors and self-service
/// features. For the system tenant, lists the keys of the server-wide sender lists and Sieve scripts.
pub fn policy_keys(view: &View, tenant: TenantId) -> Result<Vec<Key>, StoreError> {
    let ranges: [KeyRange; 5] = [
        *ALIAS_DOMAINS,
        *SENDER_RULES,
        *GLOBAL_SCRIPTS,
        *FACTOR_RULES,
        *SELF_SERVICE_RULES,
    ]
    .map(|table| table.tenant_range(tenant));
    ranges.into_iter().flat_map(|range| view.keys(range)).collect()
}
