//! The reverse index of alias targets, external group members, catch-alls and send-as rights. It maps an address to the records
//! that name the address.
//!
//! Where mail goes also depends on settings, domains and suspensions. So the index only yields candidates, and the caller resolves
//! each candidate to confirm it.

use std::{collections::BTreeSet, sync::Arc};

use invariant::Invariant;
use message::{AccountId, DomainName, EmailAddress};
use store::record::{directory::AddressOwner, people::GroupMail};

use super::{AddressTable, IndexEdit, SortedSet, hash};
use crate::snapshot::{DirectoryAccount, DirectorySnapshot};

/// How many targets of each alias, or members of each group, [`DirectorySnapshot::sample_has_several_recipients`] examines.
const MAX_SAMPLED_RECIPIENTS: usize = 16;

/// A record that names a target address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Referrer {
    /// An alias that has the address among its targets. Holds the alias's normalised address.
    Alias(Arc<str>),
    /// A group that has the address among its external members (guests).
    Group(AccountId),
    /// A domain that has the address as its catch-all. Holds the pattern `*@domain`.
    CatchAll(Arc<str>),
    /// An account that has the right to send as the address.
    Sender(AccountId),
}

#[derive(Clone, Default)]
pub(super) struct ReverseIndex {
    /// Pairs of the hash of a target's normalised address and a record that names the target.
    by_target: SortedSet<(u64, Referrer)>,
    /// The addresses that aliases and similar records point to, but that are not themselves an account, alias or list. Only such an
    /// address can resolve to a different one: through a `+tag`, an alias domain, a wildcard or a catch-all. They are written as
    /// `domain@local`, so that they sort by domain.
    unowned: SortedSet<Box<str>>,
}

impl ReverseIndex {
    pub(super) fn edit_alias(
        &mut self,
        edit: IndexEdit,
        key: &str,
        targets: &[EmailAddress],
        addresses: &AddressTable,
    ) {
        let referrer = Referrer::Alias(key.into());
        for target in targets {
            self.edit(edit, &target.lookup_key(), referrer.clone(), addresses);
        }
    }

    pub(super) fn edit_account(
        &mut self,
        edit: IndexEdit,
        id: AccountId,
        account: &DirectoryAccount,
        addresses: &AddressTable,
    ) {
        for identity in account.identity_addresses() {
            self.edit(edit, identity, Referrer::Sender(id), addresses);
        }
        for guest in account.profile.group.iter().flat_map(|group| &group.guests) {
            self.edit(edit, &guest.lookup_key(), Referrer::Group(id), addresses);
        }
    }

    fn edit(&mut self, edit: IndexEdit, target: &str, referrer: Referrer, addresses: &AddressTable) {
        self.by_target.edit(edit, (hash(target), referrer));
        if !addresses.contains_key(target) && (edit == IndexEdit::Add || !self.is_target(target)) {
            self.unowned.edit(edit, put_domain_first(target));
        }
    }

    /// Updates the set of targets without an account, alias or list (`unowned`) when an address is added to the directory or
    /// removed from it.
    pub(super) fn update_unowned_targets(&mut self, key: &str, is_owned: bool) {
        if self.is_target(key) {
            let edit = if is_owned {
                IndexEdit::Remove
            } else {
                IndexEdit::Add
            };
            self.unowned.edit(edit, put_domain_first(key));
        }
    }

    fn is_target(&self, key: &str) -> bool {
        self.by_target.values_of(hash(key)).next().is_some()
    }

    /// The normalised target addresses in `domain` that are not an account, alias or list, and whose local part starts with
    /// `beginning`.
    fn unowned_targets(&self, domain: &DomainName, beginning: &str) -> Vec<String> {
        let prefix = format!("{domain}@{beginning}");
        let first = self.unowned.partition_point(|target| **target < *prefix);
        self.unowned
            .iter_from(first)
            .map_while(|target| target.strip_prefix(prefix.as_str()))
            .map(|rest| format!("{beginning}{rest}@{domain}"))
            .collect()
    }
}

fn put_domain_first(key: &str) -> Box<str> {
    let (local, domain) = key.rsplit_once('@').expect_or_default("a lookup key has an @");
    format!("{domain}@{local}").into()
}

/// Splits a normalised address into its local part and its domain.
fn split_key(key: &str) -> Option<(&str, DomainName)> {
    let (local, domain) = key.rsplit_once('@')?;
    Some((local, DomainName::parse(domain.as_bytes()).ok()?))
}

impl DirectorySnapshot {
    /// Adds or removes the index entry of a domain's catch-all. The domain must be in the snapshot: call this after inserting the
    /// domain, and before removing it.
    pub(in crate::snapshot) fn index_catch_all(&mut self, edit: IndexEdit, name: &DomainName) {
        if let Some(target) = self
            .domains
            .get(name)
            .and_then(|domain| domain.catch_all.as_ref())
        {
            let referrer = Referrer::CatchAll(format!("*@{name}").into());
            self.index
                .references
                .edit(edit, &target.lookup_key(), referrer, &self.addresses);
        }
    }

    fn exact_referrers(&self, key: &str) -> Vec<&Referrer> {
        let referrers = self.index.references.by_target.values_of(hash(key));
        self.index.visits.count(referrers).collect()
    }

    /// The aliases, groups, catch-alls and send-as rights that may refer to the address `key` in any spelling: with a tag, or in an
    /// alias domain. If `key` is a wildcard pattern, the records that may name an address which matches the pattern.
    fn referrers(&self, key: &str) -> BTreeSet<&Referrer> {
        let Some((local, main)) = split_key(key) else {
            return BTreeSet::new();
        };
        let beginnings = if let Some((beginning, _)) = local.split_once('*') {
            vec![beginning.to_owned()]
        } else {
            let separators = self.other_separators.chars().chain(['+']);
            separators
                .map(|separator| format!("{local}{separator}"))
                .collect()
        };

        let mut spellings = Vec::new();
        for domain in self
            .policy
            .alias_domains_by_main
            .values_of(main.clone())
            .chain([&main])
        {
            spellings.push(format!("{local}@{domain}"));
            for beginning in &beginnings {
                spellings.extend(self.index.references.unowned_targets(domain, beginning));
            }
        }
        spellings
            .iter()
            .flat_map(|spelling| self.exact_referrers(spelling))
            .collect()
    }

    /// The sorted normalised addresses of the aliases that may have exactly the target `key`. A hash collision can add other
    /// aliases.
    pub(crate) fn aliases_with_target(&self, key: &str) -> Vec<&str> {
        let mut aliases = Vec::new();
        for referrer in self.exact_referrers(key) {
            if let Referrer::Alias(alias) = referrer {
                aliases.push(&**alias);
            }
        }
        aliases
    }

    /// The normalised addresses of the aliases and groups that may deliver to `address`, through a target or an external member.
    /// The caller must confirm each candidate.
    pub(in crate::snapshot) fn candidate_aliases_and_groups(&self, address: &EmailAddress) -> Vec<&str> {
        let mut keys = Vec::new();
        for referrer in self.referrers(&address.lookup_key()) {
            match referrer {
                Referrer::Alias(alias) => keys.push(&**alias),
                Referrer::Group(group) => keys.extend(self.address_key_of(*group)),
                Referrer::CatchAll(_) | Referrer::Sender(_) => {}
            }
        }
        keys
    }

    /// The accounts that may have the right to send as an address. The caller must confirm each candidate.
    pub(crate) fn candidate_senders(&self, address: &EmailAddress) -> Vec<AccountId> {
        let mut accounts = Vec::new();
        for referrer in self.referrers(&address.lookup_key()) {
            if let Referrer::Sender(account) = referrer {
                accounts.push(*account);
            }
        }
        accounts
    }

    /// Whether any account was granted the right to send as the normalised address `key` (`identity add`).
    pub fn is_identity(&self, key: &str) -> bool {
        let referrers = self.index.references.by_target.values_of(hash(key));
        for referrer in self.index.visits.count(referrers) {
            if let Referrer::Sender(id) = referrer
                && let Some(account) = self.accounts.get(id)
                && account.has_sender_address(key)
            {
                return true;
            }
        }
        false
    }

    fn address_key_of(&self, account: AccountId) -> Option<&str> {
        self.accounts.get(&account).map(|account| &*account.entry.key)
    }

    /// The aliases that lead only to this account, sorted by normalised address.
    pub(in crate::snapshot) fn own_aliases(&self, account: AccountId) -> Vec<EmailAddress> {
        // Walk backwards from the account, and collect every address that may lead to it.
        let mut reached = BTreeSet::new();
        let mut waiting = Vec::from_iter(self.address_key_of(account));
        while let Some(key) = waiting.pop() {
            if !reached.insert(key) {
                continue;
            }
            for referrer in self.referrers(key) {
                match referrer {
                    Referrer::Alias(other) | Referrer::CatchAll(other) => waiting.push(other),
                    Referrer::Group(group) => waiting.extend(self.address_key_of(*group)),
                    Referrer::Sender(_) => {}
                }
            }
            if let Some(AddressOwner::Account(member)) = self.addresses.get(key)
                && let Some(profile) = self.profile(*member)
            {
                waiting.extend(
                    profile
                        .groups
                        .iter()
                        .filter_map(|group| self.address_key_of(*group)),
                );
            }
        }

        // Resolve each of the aliases found above, and keep only those that deliver to nobody but this account.
        let mut aliases = Vec::new();
        for key in reached {
            if matches!(self.addresses.get(key), Some(AddressOwner::Alias(_)))
                && !self.sample_has_several_recipients(key)
                && let Ok(alias) = EmailAddress::parse(key.as_bytes())
                && self.local_user(&alias) == Some(account)
            {
                aliases.push(alias);
            }
        }
        aliases
    }

    /// Whether a small sample of the recipients of an address already contains two people. This shortcut avoids resolving a large
    /// alias, such as one for the whole staff.
    pub(in crate::snapshot) fn sample_has_several_recipients(&self, key: &str) -> bool {
        let mut people = 0;
        let mut seen = BTreeSet::new();
        let mut waiting = vec![key.to_owned()];

        while people < 2
            && let Some(key) = waiting.pop()
        {
            let owner = self.addresses.get(&key);
            if !seen.insert(key) {
                continue;
            }
            match owner {
                Some(AddressOwner::Alias(targets)) => {
                    waiting.extend(
                        targets
                            .iter()
                            .take(MAX_SAMPLED_RECIPIENTS)
                            .map(EmailAddress::lookup_key),
                    );
                }
                Some(AddressOwner::Account(id)) => match self.group(*id).map(|group| group.mail) {
                    None => people += usize::from(!self.is_suspended(*id)),
                    Some(GroupMail::Mailbox | GroupMail::Refused) => {}
                    Some(_) => {
                        let members = self.members(*id).take(MAX_SAMPLED_RECIPIENTS);
                        waiting.extend(
                            members
                                .filter_map(|member| self.address_key_of(member))
                                .map(str::to_owned),
                        );
                    }
                },
                Some(AddressOwner::List(_)) | None => {}
            }
        }
        people == 2
    }
}
