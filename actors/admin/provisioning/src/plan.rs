//! Compares entries with the store, and says which commands would make them agree. It writes nothing. Blocks.

mod matching;
mod step;

use std::collections::{BTreeSet, HashMap, HashSet, hash_map};

use directory::{DirectorySnapshot, profiles, succession};
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, SetProfile, SuspendAccount},
    read::{directory as read, people},
    view::View,
};

pub(crate) use self::step::Step;
use crate::{
    entry::{Entry, Source},
    report::{Effect, SyncReport},
};

/// The steps in the order in which they are to be taken, and a report on the entries that need no step or cannot be applied.
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    pub(crate) report: SyncReport,
}

impl Plan {
    /// The report as if all steps had been taken.
    pub(crate) fn preview(&self) -> SyncReport {
        let mut report = self.report.clone();
        for step in &self.steps {
            report.count(step.effect, &step.what);
        }
        report
    }
}

struct Planner<'a> {
    context: &'a AdminContext,
    view: &'a View,
    snapshot: &'a DirectorySnapshot,
    source: &'a Source,
    /// The accounts that the source owns, by their key there.
    owned: HashMap<&'a str, AccountId>,
    /// The groups among the entries, by their key.
    groups: HashMap<&'a str, (TenantId, AccountId)>,
    /// The lookup keys of the addresses that entries have taken so far.
    claimed: HashSet<String>,
    /// The addresses that may still have leftovers of an earlier account, such as aliases, by tenant. A tenant's addresses are read when
    /// first needed.
    used_addresses: HashMap<TenantId, HashSet<String>>,
    /// Whether people may be suspended, and taken out of groups.
    may_remove: bool,
    report: SyncReport,
}

pub(crate) fn plan(
    context: &AdminContext,
    snapshot: &DirectorySnapshot,
    source: &Source,
    entries: &[Entry],
) -> Result<Plan, Problem> {
    let view = context.store.snapshot();
    let mut planner = Planner {
        context,
        view: &view,
        snapshot,
        source,
        owned: owned(snapshot, source),
        groups: HashMap::new(),
        claimed: HashSet::new(),
        used_addresses: HashMap::new(),
        may_remove: matches!(
            source,
            Source::Scim(_)
                | Source::Directory {
                    is_complete: true,
                    ..
                }
        ),
        report: SyncReport::default(),
    };

    // Entries that have an account come first, so that a newcomer with the same address does not displace them.
    let mut ordered = Vec::from_iter(entries);
    ordered.sort_by_key(|entry| !planner.owned.contains_key(entry.key.as_str()));
    let mut matches = Vec::new();
    for entry in ordered {
        match planner.find(entry) {
            Ok(found) => matches.push(found),
            Err(why) => planner.report.fail(&entry.place, &why.message),
        }
    }

    let missing = planner.missing(entries);
    planner.limit_suspensions(&missing);

    // Suspend disabled people first, whatever else is wrong with their entries. The next plan has their other changes.
    let mut steps = planner.steps_for_disabled()?;
    let disabled = HashSet::<AccountId>::from_iter(steps.iter().map(|step| step.account));
    matches.retain(|found| !disabled.contains(&found.id));

    matches.sort_by_key(|found| found.entry.group.is_none());
    let groups = matches.iter().filter(|found| found.entry.group.is_some());
    planner.groups = groups
        .map(|found| (found.entry.key.as_str(), (found.tenant, found.id)))
        .collect();

    for found in &matches {
        match planner.step(found)? {
            Some(step) => steps.push(step),
            None => planner.report.unchanged += 1,
        }
    }
    for account in missing
        .into_iter()
        .filter(|it| planner.may_remove && !disabled.contains(it))
    {
        steps.extend(planner.step_for_missing(account)?);
    }
    Ok(Plan {
        steps,
        report: planner.report,
    })
}

fn owned<'a>(snapshot: &'a DirectorySnapshot, source: &Source) -> HashMap<&'a str, AccountId> {
    let Source::Directory { name, tenant, .. } = source else {
        return HashMap::new();
    };
    let with_key = |account| {
        let origin = snapshot.profile(account)?.origin.as_ref()?;
        (origin.source == *name).then_some((origin.key.as_str(), account))
    };
    snapshot.accounts_of(*tenant).filter_map(with_key).collect()
}

impl Planner<'_> {
    /// The accounts that belong to a directory, but are missing from its answer.
    fn missing(&self, entries: &[Entry]) -> BTreeSet<AccountId> {
        let Source::Directory { unusable, .. } = self.source else {
            return BTreeSet::new();
        };
        let named = HashSet::<&str>::from_iter(
            entries
                .iter()
                .map(|entry| &entry.key)
                .chain(unusable)
                .map(String::as_str),
        );
        self.owned
            .iter()
            .filter(|(key, _)| !named.contains(**key))
            .map(|(_, account)| *account)
            .collect()
    }

    /// Suspends those whom a directory calls disabled. Unlike an absence, that can be trusted in a partial answer too.
    fn steps_for_disabled(&self) -> Result<Vec<Step>, Problem> {
        let Source::Directory { disabled, tenant, .. } = self.source else {
            return Ok(Vec::new());
        };

        let mut steps = Vec::new();
        for account in disabled.iter().filter_map(|key| self.owned.get(key.as_str())) {
            steps.extend(Step::suspension(self.view, *tenant, *account)?);
        }
        Ok(steps)
    }

    fn was_used(&mut self, tenant: TenantId, address: &EmailAddress) -> Result<bool, Problem> {
        let keys = match self.used_addresses.entry(tenant) {
            hash_map::Entry::Occupied(known) => known.into_mut(),
            hash_map::Entry::Vacant(place) => place.insert(succession::deleted_addresses(self.view, tenant)?),
        };
        let key = address.lookup_key();
        Ok(keys.contains(&key) || self.snapshot.is_identity(&key))
    }

    /// Refuses to suspend too many accounts in one run, because a wrong filter or a lost permission looks like many people leaving at
    /// once.
    fn limit_suspensions(&mut self, missing: &BTreeSet<AccountId>) {
        let Source::Directory {
            name,
            max_suspended_percent,
            is_complete: true,
            ..
        } = self.source
        else {
            return;
        };
        let is_active = |account: &&AccountId| !self.snapshot.is_suspended(**account);
        let leaving = missing.iter().filter(is_active).count();
        let active = self.owned.values().filter(is_active).count();

        if leaving > 1 && leaving as u64 * 100 > active as u64 * u64::from(*max_suspended_percent) {
            self.may_remove = false;
            let why = format!(
                "{leaving} of {active} accounts would be suspended, so none is; if that is right, force the synchronisation (`directory sync {name} --force`)"
            );
            self.report.fail(name, &why);
        }
    }

    /// Whether the source decides who is a member of a group. Also true for a group that was deleted for good, so that its memberships
    /// are cleared away.
    fn manages(&self, tenant: TenantId, group: AccountId) -> Result<bool, Problem> {
        let Some(profile) = self.snapshot.profile(group) else {
            return Ok(read::account_state(self.view, tenant, group)?.is_none());
        };
        let Source::Directory { name, unusable, .. } = self.source else {
            return Ok(false);
        };
        let origin = profile.origin.as_ref();
        Ok(origin.is_some_and(|origin| origin.source == *name && !unusable.contains(&origin.key)))
    }

    /// Suspends an account that has left its directory, and takes it out of that directory's groups.
    fn step_for_missing(&self, account: AccountId) -> Result<Option<Step>, Problem> {
        let Some((tenant, address)) = self.snapshot.tenant(account).zip(self.snapshot.address(account))
        else {
            return Ok(None);
        };
        let before = people::profile(self.view, tenant, account)?;
        let mut after = before.clone();
        for group in &before.groups {
            if self.manages(tenant, *group)? {
                after.groups.remove(group);
            }
        }

        let mut step = Step::new(tenant, account, address, Effect::Changed);
        step.what = format!("take {address} out of its groups: it has left the directory");
        if read::account(self.view, tenant, account)?.is_some_and(|it| it.suspended.is_none())
            && let Some(origin) = &mut after.origin
        {
            origin.has_suspended = true;
            step.effect = Effect::Suspended;
            step.what = format!("suspend {address}: it has left the directory");
            step.commands.push(Command::SuspendAccount(SuspendAccount {
                tenant,
                account,
                refuses_mail: false,
            }));
        }
        if after != before {
            step.commands.push(profiles::command(SetProfile {
                tenant,
                account,
                before,
                after,
            }));
        }
        Ok(Some(step).filter(|step| !step.commands.is_empty()))
    }
}
