//! Finds a page of users or groups in the indexes of the directory. A provider asks for each of its users at every synchronisation.

use directory::{DirectorySnapshot, snapshot::AccountSet};
use message::{AccountId, TenantId};

use super::{
    filter::Filter,
    resources::{self, Kind},
};

pub(super) struct Page {
    /// The ids on this page, the oldest first.
    pub(super) ids: Vec<AccountId>,
    /// The number of matches on all pages.
    pub(super) total: usize,
}

pub(super) fn page(
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
    kind: Kind,
    filter: Option<&Filter>,
    skipped: usize,
    count: usize,
) -> Page {
    let set = match kind {
        Kind::User => AccountSet::ScimUsers,
        Kind::Group => AccountSet::ScimGroups,
    };
    let Some(filter) = filter else {
        return Page {
            ids: snapshot.accounts_in(tenant, set, skipped).take(count).collect(),
            total: snapshot.count_in(tenant, set),
        };
    };

    let mut found = match filter.0.iter().find(|(attribute, _)| attribute != "active") {
        Some((attribute, value)) => candidates(snapshot, tenant, attribute, value),
        None => snapshot.accounts_in(tenant, set, 0).collect(),
    };
    found.retain(|id| {
        snapshot.tenant(*id) == Some(tenant)
            && Kind::of(snapshot, *id) == Some(kind)
            && filter.matches(&|attribute| values(snapshot, *id, attribute, filter))
    });
    found.sort_unstable();

    Page {
        total: found.len(),
        ids: found.into_iter().skip(skipped).take(count).collect(),
    }
}

/// The accounts that may match one `attribute eq value` comparison of a filter, found by an index.
fn candidates(
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
    attribute: &str,
    value: &str,
) -> Vec<AccountId> {
    match attribute {
        "id" => Vec::from_iter(parse_id(value)),
        "members" | "members.value" => groups_with(snapshot, value),
        _ => snapshot.scim_accounts_named(tenant, value),
    }
}

/// Like [`resources::values`], but lists only the members of a group that the filter asks for, because a group may be very large.
fn values(snapshot: &DirectorySnapshot, id: AccountId, attribute: &str, filter: &Filter) -> Vec<String> {
    if !matches!(attribute, "members" | "members.value") {
        return resources::values(snapshot, id, attribute);
    }
    let wanted = filter.0.iter().map(|(_, value)| value);
    wanted
        .filter(|member| groups_with(snapshot, member).contains(&id))
        .cloned()
        .collect()
}

fn groups_with(snapshot: &DirectorySnapshot, member: &str) -> Vec<AccountId> {
    let member = parse_id(member).filter(|id| Kind::of(snapshot, *id).is_some());
    let profile = member.and_then(|id| snapshot.profile(id));
    profile
        .into_iter()
        .flat_map(|profile| &profile.groups)
        .copied()
        .collect()
}

fn parse_id(text: &str) -> Option<AccountId> {
    text.to_lowercase().parse().ok()
}
