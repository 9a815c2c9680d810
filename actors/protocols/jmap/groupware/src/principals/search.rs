//! Finds principals in the indexes of the directory. Results are in the order of their addresses. RFC 9670 §2.4

use std::{collections::BTreeMap, sync::Arc};

use directory::DirectorySnapshot;
use groupware::invitations::BookableKind;
use jmap::{JmapError, QueryCall, QueryChangesCall};
use jmap_server::{JmapCall, account_id, parse_account_id};
use message::{AccountId, EmailAddress, TenantId};
use serde_json::Value;

use super::filter::{Filter, Source, matches_all_of_type, parse_filter, sources};
use crate::{
    error::Result,
    view::{digest, user_of},
};

/// The most conditions that one query may test, over all accounts together.
const MAX_COMPARISONS: usize = 1_000_000;

pub(super) struct Principal {
    pub(super) account: AccountId,
    pub(super) kind: &'static str,
    pub(super) address: String,
    pub(super) name: String,
}

/// The results of a query, as sorted positions in the list of all accounts.
enum Matches {
    Only(Vec<usize>),
    AllExcept { total: usize, left_out: Vec<usize> },
}

impl Matches {
    const fn len(&self) -> usize {
        match self {
            Self::Only(positions) => positions.len(),
            Self::AllExcept { total, left_out } => *total - left_out.len(),
        }
    }

    fn position_at(&self, index: usize) -> Option<usize> {
        match self {
            Self::Only(positions) => positions.get(index).copied(),
            Self::AllExcept { left_out, .. } => {
                let skipped = left_out
                    .iter()
                    .enumerate()
                    .take_while(|(before, position)| **position <= index + before);
                Some(index + skipped.count())
            }
        }
    }

    fn index_of(&self, position: usize) -> Option<usize> {
        match self {
            Self::Only(positions) => positions.binary_search(&position).ok(),
            Self::AllExcept { left_out, .. } => Some(position - left_out.binary_search(&position).err()?),
        }
    }
}

/// The accounts of a tenant at one moment.
pub(super) struct Principals {
    directory: Arc<DirectorySnapshot>,
    tenant: TenantId,
    rooms: BTreeMap<AccountId, BookableKind>,
}

impl Principals {
    pub(super) async fn read(call: &JmapCall) -> Result<Self> {
        let directory = call.directory();
        directory.require_loaded(call.tenant)?;
        let rooms = user_of(call)?.groupware.bookables(call.tenant).await?;
        Ok(Self {
            directory,
            tenant: call.tenant,
            rooms: rooms.into_iter().collect(),
        })
    }

    pub(super) fn state(&self) -> String {
        let mut bytes = self.directory.accounts_digest(self.tenant).to_vec();
        for (room, kind) in &self.rooms {
            bytes.extend(room.as_bytes());
            bytes.push(u8::from(matches!(kind, BookableKind::Room)));
        }
        digest(&bytes, 8)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = String> {
        self.directory.accounts_of(self.tenant).map(account_id)
    }

    pub(super) fn find(&self, id: &str) -> Option<Principal> {
        self.principal(parse_account_id(id)?)
    }

    fn principal(&self, account: AccountId) -> Option<Principal> {
        if self.directory.tenant(account) != Some(self.tenant) {
            return None;
        }
        let kind = match self.rooms.get(&account) {
            None if self.directory.group(account).is_some() => "group",
            None => "individual",
            Some(BookableKind::Room) => "location",
            Some(BookableKind::Resource) => "resource",
        };
        let address = self.directory.address(account)?.to_string();
        let name = self.directory.name(account).unwrap_or(&address).to_owned();
        Some(Principal {
            account,
            kind,
            address,
            name,
        })
    }

    /// Answers `Principal/query`. Blocks.
    pub(super) fn query(&self, query: &QueryCall) -> Result<Value> {
        let filter = parse_filter(&query.filter)?;
        for comparator in &query.sort {
            if !comparator.is_ascending || !["name", "email"].contains(&comparator.property.as_str()) {
                return Err(JmapError::new("unsupportedSort").into());
            }
        }

        let needed = match usize::try_from(query.position) {
            Ok(position) if query.anchor.is_none() && !query.calculate_total => {
                position.saturating_add(query.limit)
            }
            _ => usize::MAX,
        };
        let matches = self.matches(&filter, needed)?;
        Ok(query.respond_by_index(
            &self.state(),
            false,
            matches.len(),
            &|id| matches.index_of(self.position(parse_account_id(id)?)?),
            &|index| self.id_at(&matches, index).unwrap_or_default(),
        )?)
    }

    /// Answers `Principal/queryChanges`. Blocks.
    pub(super) fn query_changes(&self, query: &QueryChangesCall) -> Result<Value> {
        let filter = parse_filter(&query.filter)?;
        let total = if query.calculate_total {
            self.matches(&filter, usize::MAX)?.len()
        } else {
            0
        };
        Ok(query.respond_if_unchanged(&self.state(), total)?)
    }

    /// The first `needed` matches, or more.
    fn matches(&self, filter: &Filter, needed: usize) -> Result<Matches> {
        let mut comparisons = 0;
        if matches_all_of_type(filter, "individual") && matches_all_of_type(filter, "group") {
            let mut left_out = Vec::new();
            for room in self.candidates(Source::Rooms) {
                if !self.is_match(filter, room, &mut comparisons)? {
                    left_out.extend(self.position(room));
                }
            }
            let total = self.directory.account_count(self.tenant);
            return Ok(Matches::AllExcept { total, left_out });
        }

        let mut positions = Vec::new();
        for source in sources(filter) {
            let enough = positions.len().saturating_add(needed);
            for account in self.candidates(source) {
                if positions.len() >= enough {
                    break;
                }
                if self.is_match(filter, account, &mut comparisons)? {
                    positions.extend(self.position(account));
                }
            }
        }
        positions.sort_unstable();
        positions.dedup();
        positions.truncate(needed);
        Ok(Matches::Only(positions))
    }

    /// The accounts of a source, by address.
    fn candidates(&self, source: Source<'_>) -> Box<dyn Iterator<Item = AccountId> + '_> {
        let mut accounts = match source {
            Source::Address(address) => {
                let address = EmailAddress::parse_utf8(address).ok();
                Vec::from_iter(address.and_then(|address| self.directory.account(&address.lookup_key())))
            }
            Source::Accounts(accounts) => accounts.to_vec(),
            Source::Rooms => self.rooms.keys().copied().collect(),
            Source::Text(text) => {
                return Box::new(
                    self.directory
                        .search_accounts(self.tenant, &[text.to_owned()], ""),
                );
            }
            Source::Groups => return Box::new(self.directory.groups(self.tenant)),
            Source::Everybody => return Box::new(self.directory.accounts_of(self.tenant)),
        };
        accounts.sort_by_cached_key(|account| self.position(*account));
        accounts.dedup();
        Box::new(accounts.into_iter())
    }

    /// Adds to the query's count of comparisons, and fails above the limit.
    fn is_match(&self, filter: &Filter, account: AccountId, comparisons: &mut usize) -> Result<bool> {
        if *comparisons > MAX_COMPARISONS {
            let reason = format!(
                "The filter needs more than {MAX_COMPARISONS} comparisons. Use fewer conditions or a longer text."
            );
            return Err(JmapError::new("unsupportedFilter").because(reason).into());
        }
        let Some(principal) = self.principal(account) else {
            return Ok(false);
        };

        Ok(filter.matches(&mut |conditions| {
            *comparisons += conditions.len().max(1);
            conditions.iter().all(|condition| condition.holds(&principal))
        }))
    }

    fn position(&self, account: AccountId) -> Option<usize> {
        self.directory.position(self.tenant, account)
    }

    fn id_at(&self, matches: &Matches, index: usize) -> Option<String> {
        let position = matches.position_at(index)?;
        self.directory
            .accounts_from(self.tenant, position)
            .next()
            .map(account_id)
    }
}

#[cfg(test)]
mod tests {
    use super::Matches;

    #[test]
    fn pages_skip_the_rooms_that_are_left_out() {
        let matches = Matches::AllExcept {
            total: 8,
            left_out: vec![0, 2, 3, 7],
        };
        assert_eq!(matches.len(), 4);
        for (index, position) in [1, 4, 5, 6].into_iter().enumerate() {
            assert_eq!(matches.position_at(index), Some(position));
            assert_eq!(matches.index_of(position), Some(index));
        }
        assert_eq!(matches.index_of(3), None);
    }
}
