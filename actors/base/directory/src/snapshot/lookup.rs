//! Finds the account, alias or mailing list that owns an address in a local domain.

use invariant::Invariant;
use message::{DomainName, EmailAddress, LocalPart};
use store::record::directory::AddressOwner;

use super::DirectorySnapshot;

/// The most tag separators at which a local part is cut while looking for its owner.
const MAX_TAG_SEPARATORS: usize = 8;

impl DirectorySnapshot {
    /// Finds the owner of an address, for delivery and for sending, and the address under which the owner was found. The address is
    /// looked up as written, then without its tag, and then among the wildcard aliases. For an alias domain, the same steps follow
    /// in the main domain. A catch-all is not an owner.
    pub(super) fn owner(&self, address: &EmailAddress) -> Option<(EmailAddress, &AddressOwner)> {
        self.owner_in_domain(address)
            .or_else(|| self.owner_in_domain(&self.in_main_domain(address)?))
    }

    fn owner_in_domain(&self, address: &EmailAddress) -> Option<(EmailAddress, &AddressOwner)> {
        self.find_untagged(address)
            .or_else(|| self.find_by_pattern(address))
    }

    /// Looks up an address as written, or else without its tag. Returns the form that was found, and its owner.
    pub(super) fn find_untagged(&self, address: &EmailAddress) -> Option<(EmailAddress, &AddressOwner)> {
        let find = |address: EmailAddress| {
            let owner = self.addresses.get(&address.lookup_key())?;
            Some((address, owner))
        };
        if let Some(found) = find(address.clone()) {
            return Some(found);
        }

        self.without_tags(address).into_iter().find_map(find)
    }

    /// The addresses that result from cutting a tag off `address`. The longest comes first, so that `mary-jane-shop` belongs to
    /// `mary-jane`, not to `mary`.
    pub(super) fn without_tags(&self, address: &EmailAddress) -> Vec<EmailAddress> {
        let base = address.base();
        let local = base.local().as_str();
        let ends = local.rmatch_indices(|c| self.other_separators.contains(c));
        let shorter = ends.take(MAX_TAG_SEPARATORS).filter_map(|(end, _)| {
            let local = LocalPart::from_content(local.get(..end)?).ok()?;
            EmailAddress::new(local, address.domain().clone()).ok()
        });
        [base.clone()].into_iter().chain(shorter).collect()
    }

    /// Whether mail for `spelling` is delivered to whoever has, or will have, `address`. True if the two are equal, or if
    /// `spelling` is `address` with a `+tag` or in an alias domain, and is not itself an account, alias or list.
    pub(crate) fn is_variant_of(&self, spelling: &EmailAddress, address: &EmailAddress) -> bool {
        let main = spelling.domain().name().and_then(|name| self.main_domain(name));
        if spelling.domain() != address.domain() && main != address.domain().name() {
            return false;
        }

        let wanted = address.lookup_key();
        for whole in [spelling.clone()]
            .into_iter()
            .chain(self.in_main_domain(spelling))
        {
            for key in [&whole]
                .into_iter()
                .chain(&self.without_tags(&whole))
                .map(EmailAddress::lookup_key)
            {
                if key == wanted || self.addresses.contains_key(&key) {
                    return key == wanted;
                }
            }
        }
        false
    }

    /// Whether mail for an address is still delivered when the address has no account: on the other server of a split domain, or in
    /// the main domain of an alias domain.
    pub(crate) fn is_delivered_without_account(&self, address: &EmailAddress) -> bool {
        address
            .domain()
            .name()
            .is_some_and(|name| self.split_domains.contains(name))
            || self
                .in_main_domain(address)
                .is_some_and(|in_main_domain| self.find_untagged(&in_main_domain).is_some())
    }

    /// The normalised addresses of the aliases and groups that have a target or an external member which resolves to `address`.
    /// Only the tenant of the address is considered.
    pub(crate) fn aliases_and_groups_leading_to(&self, address: &EmailAddress) -> Vec<&str> {
        let candidates = self.candidate_aliases_and_groups(address).into_iter();
        let keys = candidates.filter(|key| match self.addresses.get(key) {
            Some(AddressOwner::Alias(targets)) => {
                targets.iter().any(|target| self.is_variant_of(target, address))
            }
            Some(AddressOwner::Account(id)) => self.group(*id).is_some_and(|group| {
                group
                    .guests
                    .iter()
                    .any(|guest| self.is_variant_of(guest, address))
            }),
            Some(AddressOwner::List(_)) | None => false,
        });

        let tenant = address
            .domain()
            .name()
            .and_then(|name| self.tenant_of_domain(name));
        keys.filter(|key| {
            EmailAddress::parse_utf8(key).is_ok_and(|address| {
                tenant.is_some_and(|tenant| self.domain_in_tenant(tenant, &address).is_some())
            })
        })
        .collect()
    }

    /// Whether an address has an owner other than the wildcard alias `*`, which is in effect a catch-all.
    pub(super) fn is_owned(&self, address: &EmailAddress) -> bool {
        self.owner(address).is_some_and(|(found, owner)| {
            let for_all = self.addresses.get(&format!("*@{}", found.domain()));
            !for_all.is_some_and(|catch_all| std::ptr::eq(catch_all, owner))
        })
    }

    /// Finds the longest wildcard alias that matches an address.
    fn find_by_pattern(&self, address: &EmailAddress) -> Option<(EmailAddress, &AddressOwner)> {
        let domain = address.domain().name()?;
        let local = address.local().folded();
        let pattern = self
            .patterns
            .get(domain)?
            .iter()
            .find(|pattern| matches_wildcard(pattern, &local))?;
        Some((
            address.clone(),
            self.addresses.get(&format!("{pattern}@{domain}"))?,
        ))
    }

    /// Maps an address in an alias domain to the same local part in the main domain. `None` for any other domain.
    pub(super) fn in_main_domain(&self, address: &EmailAddress) -> Option<EmailAddress> {
        let main = self.main_domain(address.domain().name()?)?;
        EmailAddress::new(address.local().clone(), main.clone().into()).ok()
    }

    /// The main domain of an alias domain. The main domain must belong to the same tenant, and must not be an alias domain itself.
    pub fn main_domain(&self, domain: &DomainName) -> Option<&DomainName> {
        let main = self.policy.alias_domains.get(domain)?;
        let is_same_tenant = self.tenant_of_domain(main)? == self.tenant_of_domain(domain)?;
        (is_same_tenant && !self.policy.alias_domains.contains_key(main)).then_some(main)
    }

    /// Adds a wildcard address to `patterns` if `is_alias`, and otherwise removes it. Ignores an address without `*`.
    pub(super) fn index_pattern(&mut self, address: &EmailAddress, is_alias: bool) {
        let local = address.local().folded();
        let Some(domain) = address.domain().name().filter(|_| local.contains('*')) else {
            return;
        };

        let mut patterns = self.patterns.get(domain).cloned().unwrap_or_default();
        patterns.retain(|pattern| *pattern != local);
        if is_alias {
            patterns.push(local);
        }
        patterns.sort_by(|one, other| other.len().cmp(&one.len()).then(one.cmp(other)));
        self.patterns.insert_mut(domain.clone(), patterns);
    }
}

/// Whether `text` matches a pattern in which each `*` stands for any text. Takes linear time for each literal piece of the pattern.
fn matches_wildcard(pattern: &str, text: &str) -> bool {
    let mut pieces = pattern.split('*');
    let first = pieces.next().expect_or_default("a split has a first piece");
    let last = pieces.next_back().expect_or_default("a pattern has a star");

    let middle = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    middle
        .and_then(|middle| pieces.try_fold(middle, |rest, piece| Some(rest.split_once(piece)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::matches_wildcard;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, text, is_match) in [
            ("invoice-*", "invoice-7", true),
            ("invoice-*", "invoice-", true),
            ("invoice-*", "invoices", false),
            ("*-request", "team-request", true),
            ("a*b*c", "a-c-b-c", true),
            ("a*b*c", "a-c", false),
            ("ab*ba", "aba", false),
        ] {
            assert_eq!(matches_wildcard(pattern, text), is_match, "{pattern} {text}");
        }
    }
}
