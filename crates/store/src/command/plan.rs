//! Commands on the plans, usage and erasure of tenants, and the checks of a plan's limits that other commands make.

use message::{id::TenantId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    Spooled,
    limits::MAX_SWEEP,
    offload::release_object,
    protocols::{LIST_PROTOCOL, SCRIPT_PROTOCOL},
    retention::{UNDER_LEGAL_HOLD, read_legal_holds},
    tenant::LimitTenant,
};
use crate::{
    apply::{Outcome, Rejected, Transaction, check_limit},
    key::{
        Key,
        bucket::OBJECTS,
        directory,
        mailbox::tenant_state,
        tenant::{DAYS, ONLY, PLANS, day_name, erasure},
        tenant_of,
    },
    record::{
        directory::Tenant,
        spool::Route,
        state::{Limits, TenantState},
        tenant::{Day, DayUsage, Erasure, Resource, Status, TenantPlan},
    },
};

/// Replaces the plan of a tenant. Existing accounts, domains and mail are kept, even if they exceed the new limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetPlan {
    /// The tenant whose plan changes.
    pub tenant: TenantId,
    /// The plan as the caller has read it. The command is `Stale` if the stored plan differs.
    pub before: TenantPlan,
    /// The new plan.
    pub after: TenantPlan,
}

impl SetPlan {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let Self {
            tenant,
            before,
            after,
        } = self;
        if tx.exists(&erasure(*tenant))? {
            return Err(Rejected::NotPermitted("the tenant is being erased"));
        }

        let key = PLANS.named(*tenant, ONLY);
        if tx.find::<TenantPlan>(&key)?.is_some_and(|plan| plan != *before) {
            return Err(Rejected::Stale("the tenant was changed meanwhile"));
        }
        tx.put(key, after)?;

        let accounts = after.limit(Resource::Accounts);
        let quota = LimitTenant {
            tenant: *tenant,
            limits: Limits {
                octets: after.limit(Resource::Size),
                messages: after.limit(Resource::Messages),
            },
            max_accounts: accounts.map(|most| most.try_into().unwrap_or(u32::MAX)),
        };
        quota.apply(tx)
    }
}

impl TenantPlan {
    /// Checks that the tenant is active, so that it may send mail and add accounts, domains and aliases.
    ///
    /// # Errors
    /// Fails with [`Rejected::TenantInactive`] if the tenant is restricted, suspended or deleted.
    pub fn check_active(&self) -> Result<(), Rejected> {
        match self.status() {
            Status::Active => Ok(()),
            status => Err(Rejected::TenantInactive(status.word())),
        }
    }

    /// Checks that the tenant may add one more of a resource, of which it already has `used`.
    ///
    /// # Errors
    /// Fails with [`Rejected::TenantInactive`] if the tenant is not active, and with [`Rejected::TenantLimit`] if the limit is
    /// reached.
    pub fn check_room(&self, resource: Resource, used: u32) -> Result<(), Rejected> {
        self.check_active()?;
        match self.limit(resource) {
            Some(limit) if u64::from(used) >= limit => Err(Rejected::TenantLimit {
                what: resource.word(),
                limit,
            }),
            _ => Ok(()),
        }
    }

    /// Checks that the tenant may submit one more message.
    ///
    /// # Errors
    /// Fails with [`Rejected::TenantInactive`] if the tenant is not active, and with [`Rejected::DailyLimit`] if today's limit
    /// is reached.
    pub fn check_sending(&self, today: &DayUsage, now: Timestamp) -> Result<(), Rejected> {
        self.check_active()?;
        match self.limit(Resource::Sent) {
            Some(limit) if today.all_sent() >= limit => Err(Rejected::DailyLimit {
                limit,
                resumes: Day::of(now).end(),
            }),
            _ => Ok(()),
        }
    }
}

/// Reads the plan of a tenant: its limits, features and status. Without a stored plan, the result is an active plan without
/// limits.
pub(super) fn read_plan(tenant: TenantId, tx: &Transaction<'_>) -> Result<TenantPlan, Rejected> {
    Ok(tx.find(&PLANS.named(tenant, ONLY))?.unwrap_or_default())
}

/// Counts a message that enters the mail queue in its tenant's daily usage. Rejects an outgoing message if the tenant may not
/// send it.
pub(super) fn count_in_daily_usage(spooled: &Spooled, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let tenant = spooled.tenant;
    let arrival = &spooled.arrival;
    // A message with the protocol name "local" is this server's copy for another tenant. The copy still names the sender's
    // account, but does not count as sent.
    let is_sent = (arrival.login.is_some() && arrival.protocol != "local")
        || [SCRIPT_PROTOCOL, LIST_PROTOCOL].contains(&arrival.protocol.as_str());
    let is_for_mailbox = spooled
        .recipients
        .iter()
        .any(|to| matches!(to.route, Route::Local(_)));
    let is_received = is_for_mailbox || (arrival.peer.is_some() && !is_sent);

    let key = DAYS.named(tenant, &day_name(Day::of(tx.at)));
    // A damaged usage record is replaced by a new one, because damaged statistics must not stop mail.
    let mut today = match tx.find_undamaged(&key)? {
        Some(today) => today,
        None => DayUsage::default().with(&tx.find_undamaged(&tenant_state(tenant))?.unwrap_or_default()),
    };
    if is_sent {
        read_plan(tenant, tx)?.check_sending(&today, tx.at)?;
    }

    let hour = (tx.at.as_secs() / 3600 % 24) as usize;
    for (hours, is_counted) in [(&mut today.sent, is_sent), (&mut today.received, is_received)] {
        if let Some(count) = hours.get_mut(hour) {
            *count = count.saturating_add(is_counted.into());
        }
    }
    tx.put(key, &today)
}

/// Writes each tenant's current number of accounts and domains, and its stored bytes, into today's usage record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordUsage {
    /// At most [`MAX_SWEEP`] tenants, each with a number of API calls to add to its usage. Unknown tenants are skipped.
    pub tenants: Vec<(TenantId, u64)>,
}

impl RecordUsage {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("tenants", self.tenants.len(), MAX_SWEEP)?;
        for &(tenant, api_calls) in &self.tenants {
            let Some(state) = tx.find_undamaged(&tenant_state(tenant))? else {
                continue;
            };
            let key = DAYS.named(tenant, &day_name(Day::of(tx.at)));
            let mut today: DayUsage = tx.find_undamaged(&key)?.unwrap_or_default();
            today.api_calls = today.api_calls.saturating_add(api_calls);
            tx.put(key, &today.with(&state))?;
        }
        Ok(Outcome::Done)
    }
}

/// The first and the last steps of erasing a deleted tenant; see [`next_erasure`](crate::read::tenant::next_erasure).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Erase {
    /// Writes the erasure report, unless it exists. From then on the tenant cannot be restored.
    Begin(TenantId),
    /// Deletes at most [`MAX_SWEEP`] remaining keys of a tenant whose own record is already deleted.
    Keys(TenantId, Vec<Key>),
}

impl Erase {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        match self {
            Self::Begin(tenant) => begin_erasure(*tenant, tx)?,
            Self::Keys(tenant, keys) => erase_keys(*tenant, keys, tx)?,
        }
        Ok(Outcome::Done)
    }
}

fn begin_erasure(tenant: TenantId, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if tx.exists(&erasure(tenant))? {
        return Ok(());
    }
    if !read_legal_holds(tenant, tx)?.0.is_empty() {
        return Err(UNDER_LEGAL_HOLD);
    }

    let row: Tenant = tx.get(&directory::tenant(tenant), Rejected::NoSuchTenant)?;
    let state: TenantState = tx.get(&tenant_state(tenant), Rejected::NoSuchTenant)?;
    let deleted = read_plan(tenant, tx)?.deleted;
    let report = Erasure {
        name: row.name,
        deleted: deleted.ok_or(Rejected::NotPermitted("the tenant is not deleted"))?,
        begun: tx.at,
        finished: None,
        domains: state.domains,
        accounts: state.accounts,
        usage: state.usage,
    };
    tx.put(erasure(tenant), &report)
}

fn erase_keys(tenant: TenantId, keys: &[Key], tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    check_limit("keys", keys.len(), MAX_SWEEP)?;
    let is_erased = tx.exists(&erasure(tenant))? && !tx.exists(&directory::tenant(tenant))?;
    if !is_erased || keys.iter().any(|key| tenant_of(&key.bytes) != Some(tenant)) {
        return Err(Rejected::NotPermitted(
            "only keys of an erased tenant are deleted",
        ));
    }

    for key in keys.iter().cloned() {
        if OBJECTS.has(&key) {
            release_object(key, tx)?;
        } else {
            tx.delete(key);
        }
    }
    Ok(())
}
