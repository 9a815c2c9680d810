//! Group membership. Groups may be nested, also in a cycle, as in Active Directory.

use std::collections::BTreeSet;

use message::{AccountId, EmailAddress, TenantId};
use rpds::HashTrieSetSync;
use store::record::people::{Group, GroupMail, Profile};

use super::DirectorySnapshot;

impl DirectorySnapshot {
    /// The group settings of an account. `None` if the account is not a group.
    pub fn group(&self, account: AccountId) -> Option<&Group> {
        self.profile(account)?.group.as_ref()
    }

    /// Whether an account is listed in the address book of its tenant. Suspended accounts and groups that refuse mail are not.
    pub fn is_in_address_book(&self, account: AccountId) -> bool {
        !self.is_suspended(account)
            && self
                .group(account)
                .is_none_or(|group| group.mail != GroupMail::Refused)
    }

    /// The accounts and groups that are direct members of a group, in no particular order.
    pub fn members(&self, group: AccountId) -> impl Iterator<Item = AccountId> {
        let members = self.members.get(&group).into_iter().flatten();
        self.index.visits.count(members).copied()
    }

    /// The number of direct members of a group.
    pub fn member_count(&self, group: AccountId) -> usize {
        self.members.get(&group).map_or(0, HashTrieSetSync::size)
    }

    /// The groups that an account is in, directly or through nested groups.
    pub fn groups_of(&self, account: AccountId) -> BTreeSet<AccountId> {
        let mut found = BTreeSet::new();
        let mut waiting = vec![account];
        while let Some(member) = waiting.pop() {
            for &group in self
                .profile(member)
                .into_iter()
                .flat_map(|profile| &profile.groups)
            {
                if self.group(group).is_some() && found.insert(group) {
                    waiting.push(group);
                }
            }
        }
        found
    }

    /// The id and address of each group in whose name an account may send.
    pub fn group_senders(&self, account: AccountId) -> Vec<(AccountId, &EmailAddress)> {
        let groups = self.groups_of(account).into_iter();
        let allowed = groups.filter(|group| self.group(*group).is_some_and(|group| group.may_send_as));
        allowed
            .filter_map(|group| Some((group, self.address(group)?)))
            .collect()
    }

    /// The group whose mailboxes are the public folders of a tenant.
    pub fn public_owner(&self, tenant: TenantId) -> Option<AccountId> {
        self.public_owners.get(&tenant).copied()
    }

    pub(super) fn may_send_as_group(&self, account: AccountId, group: AccountId) -> bool {
        self.group(group).is_some_and(|settings| settings.may_send_as)
            && self.groups_of(account).contains(&group)
    }

    /// Adds the receivers of an account's mail to `accounts`, and external group members (those without an account) to `guests`. A
    /// person receives their own mail. A group's mail goes to the group's mailbox, to its members, or to both.
    pub(super) fn add_receivers(
        &self,
        first: AccountId,
        accounts: &mut Vec<AccountId>,
        guests: &mut Vec<EmailAddress>,
    ) {
        let mut visited = BTreeSet::new();
        let mut waiting = vec![first];

        while let Some(account) = waiting.pop() {
            let Some(group) = self.group(account) else {
                accounts.push(account);
                continue;
            };
            // A group's setting to refuse mail applies only to mail addressed to that group. Mail for an enclosing group still
            // reaches the nested group's members.
            let is_refused = group.mail == GroupMail::Refused && account == first;
            if is_refused || !visited.insert(account) {
                continue;
            }

            if matches!(group.mail, GroupMail::Mailbox | GroupMail::Both) {
                accounts.push(account);
            }
            if group.mail != GroupMail::Mailbox {
                waiting.extend(self.members(account));
                guests.extend(group.guests.iter().cloned());
            }
        }
    }

    pub(super) fn index_profile(&mut self, tenant: TenantId, account: AccountId, profile: &Profile) {
        self.adjust_name_count(tenant, profile, 1);
        for group in &profile.groups {
            let members = self.members.get(group).cloned().unwrap_or_default();
            self.members.insert_mut(*group, members.insert(account));
        }
        if profile.group.as_ref().is_some_and(|group| group.is_public) {
            self.public_owners.insert_mut(tenant, account);
        }
    }

    pub(super) fn unindex_profile(&mut self, tenant: TenantId, account: AccountId, profile: &Profile) {
        self.adjust_name_count(tenant, profile, -1);
        for group in &profile.groups {
            match self.members.get(group).map(|members| members.remove(&account)) {
                Some(members) if !members.is_empty() => self.members.insert_mut(*group, members),
                _ => drop(self.members.remove_mut(group)),
            }
        }
        if self.public_owner(tenant) == Some(account) {
            self.public_owners.remove_mut(&tenant);
        }
    }
}
