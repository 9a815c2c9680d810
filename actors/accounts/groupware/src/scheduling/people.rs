//! Which account an address in a meeting stands for. The account may be renamed or deleted, and its address may be given to another.
//!
//! Only an account's personal address follows it. An alias such as sales@ stands for whoever has it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use calendar::{Component, MAX_ATTENDEES, Property, itip};
use directory::{DirectorySnapshot, Resolution, rename::former_holders};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use store::{
    key::meetings::{MEETINGS, meeting_name},
    read::{outbound::saved, people::deleted_accounts},
    record::meetings::MeetingPerson,
    view::View,
};

use super::calendar_account;
use crate::{Result, User};

/// The most addresses in one meeting's record: enough for the largest meeting, with a former address for each person.
const MAX_PEOPLE: usize = 2 * MAX_ATTENDEES + 20;

/// The bits that mark the id of an account as restored from a backup (see [`restoration_mark`]). Other ids have the high bits of a
/// counter in this position.
const RESTORED: u64 = 0xff << 56;

/// Maps the addresses in one meeting to the accounts of one tenant. Addresses have the form that [`Property::address`] returns.
#[derive(Clone)]
pub(super) struct People {
    directory: Arc<DirectorySnapshot>,
    tenant: TenantId,
    by_address: BTreeMap<[u8; 16], MeetingPerson>,
    /// The addresses as they are written in the stored copy, once that has been read.
    in_stored_copy: Option<BTreeSet<String>>,
}

impl People {
    pub(super) fn new<'a>(user: &User, stored: impl Iterator<Item = &'a MeetingPerson>) -> Self {
        let mut people = Self {
            directory: user.groupware.directory.snapshot(),
            tenant: user.tenant,
            by_address: stored.map(|person| (person.address, *person)).collect(),
            in_stored_copy: None,
        };
        people.follow_restorations();
        people
    }

    /// The people in an account's saved record of a meeting. Blocks.
    pub(super) fn read(user: &User, view: &View, holder: AccountId, uid: &str) -> Result<Self> {
        let record = saved(view, &MEETINGS, user.tenant, &meeting_name(holder, uid))?;
        Ok(Self::new(user, record.iter().flat_map(|record| &record.people)))
    }

    /// Replaces each deleted account by the one that `account restore` has made of it.
    fn follow_restorations(&mut self) {
        let accounts = self.by_address.values().map(|person| person.account);
        let deleted = accounts.filter(|account| self.directory.address(*account).is_none());
        let marks = BTreeSet::from_iter(deleted.map(restoration_mark));
        if marks.is_empty() {
            return;
        }

        for restored in self.directory.accounts_from(self.tenant, 0) {
            if !marks.contains(&(restored.id().tail() | RESTORED)) {
                continue;
            }
            for person in self.by_address.values_mut() {
                let is_deleted = self.directory.address(person.account).is_none();
                if is_deleted && is_restoration_of(restored, person.account) {
                    person.account = restored;
                }
            }
        }
    }

    pub(super) fn into_stored(self) -> Vec<MeetingPerson> {
        let mut people = Vec::from_iter(self.by_address.into_values());
        people.sort_by_key(|person| person.is_replaced);
        people.truncate(MAX_PEOPLE);
        people
    }

    /// For a meeting without a record: finds the accounts that had its addresses when it was last written. Blocks.
    pub(super) fn recall(&mut self, view: &View, event: &Component, written: Timestamp) -> Result<()> {
        if itip::organizer(event).is_none() {
            return Ok(());
        }

        let deleted = deleted_holders(view, self.tenant)?;
        for address in addresses(event) {
            let Ok(parsed) = EmailAddress::parse_utf8(&address) else {
                continue;
            };
            let holder = self.personal_account(view, &parsed)?;
            let is_local = parsed
                .domain()
                .name()
                .and_then(|it| self.directory.tenant_of_domain(it))
                .is_some();
            let former = if is_local {
                former_holders(view, self.tenant, &parsed)?
            } else {
                Vec::new()
            };

            let renamed = former.into_iter().map(|former| (former.until, former.account));
            let gone = deleted.get(&parsed.base().lookup_key()).into_iter().flatten();
            let later = renamed
                .chain(gone.copied())
                .filter(|(until, _)| *until >= written);
            let first = later.min_by_key(|(until, _)| *until);
            if let Some(account) = first.map(|(_, account)| account).or(holder) {
                self.insert(&address, account);
            }
        }
        Ok(())
    }

    /// Records which account stands behind each of the addresses that the stored copy will have. An account's former addresses are kept
    /// while it takes part, because stale clients and other servers still use them. The address of a deleted account stands for that
    /// account until it is taken out of the meeting. Blocks.
    pub(super) fn renew(&mut self, view: &View, addresses: &BTreeSet<String>) -> Result<()> {
        let vacated = BTreeSet::from_iter(addresses.iter().filter(|address| self.is_vacated(address)));
        let earlier = std::mem::take(&mut self.by_address);
        for address in addresses {
            if vacated.contains(address)
                && let Some(person) = earlier.get(&hash(address))
            {
                self.insert(address, person.account);
            } else if let Ok(parsed) = EmailAddress::parse_utf8(address)
                && let Some(account) = self.personal_account(view, &parsed)?
            {
                self.insert(address, account);
            }
        }

        let mut accounts = BTreeSet::from_iter(self.by_address.values().map(|person| person.account));
        accounts.retain(|account| self.directory.address(*account).is_some());
        for mut person in earlier.into_values().filter(|it| accounts.contains(&it.account)) {
            person.is_replaced = true;
            self.by_address.entry(person.address).or_insert(person);
        }
        Ok(())
    }

    /// Whether an address stands for a deleted account. No mail about the meeting may go there.
    pub(super) fn is_vacated(&self, address: &str) -> bool {
        let person = self.by_address.get(&hash(address));
        if person.is_none_or(|person| self.directory.address(person.account).is_some()) {
            return false;
        }

        // The address is not vacant if another participant of the meeting has been renamed to it.
        let mut others = self
            .by_address
            .values()
            .filter_map(|person| self.directory.address(person.account));
        !others.any(|present| present.to_string().to_lowercase() == address)
    }

    /// Whether an address stands for a deleted account, and leads to somebody else by now. Until somebody else has the address, a
    /// message from it was sent by the deleted account and was still in transit.
    pub(super) fn has_next_holder(&self, address: &EmailAddress) -> bool {
        let spellings = [address.to_string().to_lowercase(), address.lookup_key()];
        spellings.iter().any(|spelling| self.is_vacated(spelling))
            && matches!(self.directory.resolve(address), Resolution::Local(..))
    }

    /// Whether `other` leads to the account that an address of the meeting stands for.
    pub(super) fn is_same_account(&self, address: &str, other: &EmailAddress) -> bool {
        let person = self.by_address.get(&hash(address));
        person.is_some_and(|person| calendar_account(&self.directory, other) == Some(person.account))
    }

    /// The present address of the account that an address stands for, if the address no longer leads there.
    pub(super) fn present_address(&self, address: &str) -> Option<String> {
        let account = self.by_address.get(&hash(address))?.account;
        let present = self.directory.address(account)?.to_string().to_lowercase();
        let holder = calendar_account(&self.directory, &EmailAddress::parse_utf8(address).ok()?);
        (holder != Some(account) && present != address).then_some(present)
    }

    /// Gives the renamed accounts in the stored copy their present addresses, and remembers the addresses that the copy had before.
    pub(super) fn follow_stored(&mut self, copy: &mut Component) {
        let written = addresses(copy);
        self.follow(copy);
        self.in_stored_copy = Some(written);
    }

    /// Gives the renamed accounts in an event their present addresses.
    pub(super) fn follow(&self, event: &mut Component) {
        let named = addresses(event);
        let mut renames = BTreeMap::new();
        for address in &named {
            let Some(present) = self.present_address(address) else {
                continue;
            };
            // A client that has seen the new address and adds the old one beside it means whoever holds the old address now.
            let is_replaced = self
                .by_address
                .get(&hash(address))
                .is_some_and(|it| it.is_replaced);
            // A client that adds the new address beside the old one also means two people, if somebody else holds the old address now.
            let is_added = self
                .in_stored_copy
                .as_ref()
                .is_some_and(|stored| !stored.contains(&present))
                && EmailAddress::parse_utf8(address)
                    .is_ok_and(|it| calendar_account(&self.directory, &it).is_some());
            let means_both = named.contains(&present) && (is_replaced || is_added);
            if !means_both {
                renames.insert(address.clone(), present);
            }
        }

        if !renames.is_empty() {
            event.entries_mut().for_each(|entry| rename(entry, &renames));
        }
    }

    fn insert(&mut self, address: &str, account: AccountId) {
        let person = MeetingPerson {
            address: hash(address),
            account,
            is_replaced: false,
        };
        self.by_address.insert(person.address, person);
    }

    /// The account of this tenant whose own address this is, also with a tag or in an alias domain, or whose former address it is and
    /// which has kept it as an alias. Blocks.
    fn personal_account(&self, view: &View, address: &EmailAddress) -> Result<Option<AccountId>> {
        let account = calendar_account(&self.directory, address);
        let Some(account) = account.filter(|it| self.directory.tenant(*it) == Some(self.tenant)) else {
            return Ok(None);
        };

        let local_part = |address: &EmailAddress| address.base().local().as_str().to_lowercase();
        if self.directory.address(account).map(local_part) == Some(local_part(address)) {
            return Ok(Some(account));
        }
        let former = former_holders(view, self.tenant, address)?;
        Ok(former.iter().any(|it| it.account == account).then_some(account))
    }
}

/// The deleted accounts that can still come back, with the time of their deletion, by the lookup key of their address. Blocks.
pub(crate) fn deleted_holders(
    view: &View,
    tenant: TenantId,
) -> Result<BTreeMap<String, Vec<(Timestamp, AccountId)>>> {
    let mut holders: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (account, deleted) in deleted_accounts(view, tenant)? {
        let key = deleted.account.address.lookup_key();
        holders.entry(key).or_default().push((deleted.at, account));
    }
    Ok(holders)
}

/// An account that is created again from a backup gets a new id, so that no old token or grant applies to it. That id ends in this
/// number, by which meetings and a repeated restore know the account. The number stays the same however often the account is restored.
#[must_use]
pub fn restoration_mark(in_backup: AccountId) -> u64 {
    let tail = in_backup.id().tail();
    if tail & RESTORED == RESTORED {
        return tail;
    }

    let hash = blake3::hash(in_backup.as_bytes());
    u64::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default()) | RESTORED
}

/// Whether `account restore` has made an account for the person who had the `earlier` one.
#[must_use]
pub fn is_restoration_of(account: AccountId, earlier: AccountId) -> bool {
    // Accounts that earlier releases have restored lack the bits of `RESTORED` in their ids, so set those bits before comparing.
    (account.id().tail() | RESTORED) == restoration_mark(earlier)
}

/// The addresses of the organizer and of all attendees.
pub(crate) fn addresses(event: &Component) -> BTreeSet<String> {
    let people = super::attendees(event).chain(itip::organizer(event));
    people.filter_map(Property::address).collect()
}

/// Replaces addresses in an entry. An attendee who is already listed with the present address stays listed once.
fn rename(entry: &mut Component, renames: &BTreeMap<String, String>) {
    let listed = entry.all("ATTENDEE").filter_map(Property::address);
    let staying = BTreeSet::from_iter(listed.filter(|address| !renames.contains_key(address)));
    entry.properties.retain(|line| {
        let present = line.address().and_then(|address| renames.get(&address));
        line.name() != "ATTENDEE" || present.is_none_or(|present| !staying.contains(present))
    });

    let lines = entry.properties.iter_mut();
    for line in lines.filter(|line| matches!(line.name(), "ORGANIZER" | "ATTENDEE")) {
        for name in ["DELEGATED-FROM", "DELEGATED-TO", "SENT-BY"] {
            if let Some(present) = itip::parameter_address(line, name).and_then(|it| renames.get(&it)) {
                line.set_param(name, format!("mailto:{present}"));
            }
        }

        let Some((former, present)) = line.address().and_then(|it| renames.get_key_value(&it)) else {
            continue;
        };
        line.set_value(format!("mailto:{present}"));
        for name in ["CN", "EMAIL"] {
            if line.has_param(name, former) {
                line.set_param(name, present);
            }
        }
    }
}

fn hash(address: &str) -> [u8; 16] {
    let mut hash = [0; 16];
    let mut hasher = blake3::Hasher::new();
    hasher.update(address.as_bytes()).finalize_xof().fill(&mut hash);
    hash
}
