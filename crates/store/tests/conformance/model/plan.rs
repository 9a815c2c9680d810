//! Plans, daily usage and erasure of tenants in the model.

use message::{id::TenantId, time::Timestamp};
use store::{
    apply::Outcome,
    command::{Erase, RecordUsage, SetPlan, Spooled},
    key::{
        Key,
        tenant::{DAYS, ONLY, PLANS, day_name},
    },
    record::{
        spool::Route,
        tenant::{Day, DayUsage, Erasure, Resource, Status},
    },
};

use super::{Model, Refusal, at_most};

impl Model {
    pub(super) fn set_plan(&mut self, command: &SetPlan) -> Result<Outcome, Refusal> {
        if self.erasures.contains_key(&command.tenant) {
            return Err("NotPermitted");
        }
        let before = self.plans.insert(command.tenant, command.after.clone());
        if before.is_some_and(|before| before != command.before) {
            return Err("Stale");
        }

        let tenant = self.tenants.get_mut(&command.tenant).ok_or("NoSuchTenant")?;
        let limits = &command.after.limits;
        tenant.limits.octets = limits.get(&Resource::Size).copied();
        tenant.limits.messages = limits.get(&Resource::Messages).copied();
        tenant.max_accounts = limits.get(&Resource::Accounts).map(|most| *most as u32);
        Ok(Outcome::Done)
    }

    pub(super) fn check_active(&self, tenant: TenantId) -> Result<(), Refusal> {
        match self.plans.get(&tenant) {
            Some(plan) if plan.standing != Status::Active || plan.deleted.is_some() => Err("TenantInactive"),
            _ => Ok(()),
        }
    }

    pub(super) fn check_room_for_account(&self, tenant: TenantId) -> Result<(), Refusal> {
        let limit = self.tenants.get(&tenant).ok_or("NoSuchTenant")?.max_accounts;
        self.check_active(tenant)?;
        if limit.is_some_and(|most| self.account_count(tenant) >= most) {
            return Err("TenantLimit");
        }
        Ok(())
    }

    pub(super) fn is_used_up(&self, tenant: TenantId, resource: Resource, used: u32) -> bool {
        let limit = self
            .plans
            .get(&tenant)
            .and_then(|plan| plan.limits.get(&resource));
        limit.is_some_and(|most| u64::from(used) >= *most)
    }

    pub(super) fn count_message(&mut self, spooled: &Spooled, at: Timestamp) -> Result<(), Refusal> {
        let tenant = spooled.tenant;
        let day = (tenant, day_name(Day::of(at)));
        let hour = (at.as_secs() % 86_400 / 3600) as usize;
        let mut usage = self
            .days
            .remove(&day)
            .unwrap_or_else(|| self.measured(tenant, DayUsage::default()));

        if spooled.arrival.login.is_some() {
            self.check_active(tenant)?;
            if self.is_used_up(tenant, Resource::Sent, usage.sent.iter().sum()) {
                return Err("DailyLimit");
            }
            usage.sent[hour] += 1;
        }
        if spooled
            .recipients
            .iter()
            .any(|to| matches!(to.route, Route::Local(_)))
        {
            usage.received[hour] += 1;
        }

        self.days.insert(day, usage);
        Ok(())
    }

    pub(super) fn record_usage(&mut self, command: &RecordUsage, at: Timestamp) -> Result<Outcome, Refusal> {
        at_most(command.tenants.len(), 1000)?;
        for &(tenant, api_calls) in &command.tenants {
            if self.tenants.contains_key(&tenant) {
                let day = (tenant, day_name(Day::of(at)));
                let mut usage = self.days.remove(&day).unwrap_or_default();
                usage.api_calls += api_calls;
                self.days.insert(day, self.measured(tenant, usage));
            }
        }
        Ok(Outcome::Done)
    }

    /// The usage of a day with what the tenant has now.
    fn measured(&self, tenant: TenantId, usage: DayUsage) -> DayUsage {
        DayUsage {
            accounts: self.account_count(tenant),
            domains: self.domain_count(tenant),
            octets: self.usage(tenant).octets,
            ..usage
        }
    }

    pub(super) fn erase(&mut self, command: &Erase, at: Timestamp) -> Result<Outcome, Refusal> {
        match command {
            Erase::Begin(tenant) if self.erasures.contains_key(tenant) => {}
            Erase::Begin(tenant) => self.begin_erasure(*tenant, at)?,
            Erase::Keys(tenant, keys) => self.erase_keys(*tenant, keys)?,
        }
        Ok(Outcome::Done)
    }

    fn begin_erasure(&mut self, tenant: TenantId, at: Timestamp) -> Result<(), Refusal> {
        if !self.holds(tenant).is_empty() {
            return Err("NotPermitted");
        }
        let name = self.tenants.get(&tenant).ok_or("NoSuchTenant")?.name.clone();
        let deleted = self
            .plans
            .get(&tenant)
            .and_then(|plan| plan.deleted)
            .ok_or("NotPermitted")?;

        let report = Erasure {
            name,
            deleted,
            begun: at,
            finished: None,
            domains: self.domain_count(tenant),
            accounts: self.account_count(tenant),
            usage: self.usage(tenant),
        };
        self.erasures.insert(tenant, report);
        Ok(())
    }

    fn erase_keys(&mut self, tenant: TenantId, keys: &[Key]) -> Result<(), Refusal> {
        let are_own = keys
            .iter()
            .all(|key| key.bytes.starts_with(&tenant.get().to_be_bytes()));
        if !are_own || self.tenants.contains_key(&tenant) || !self.erasures.contains_key(&tenant) {
            return Err("NotPermitted");
        }

        self.saved.retain(|key, _| !keys.contains(key));
        self.plans.retain(|of, _| !keys.contains(&PLANS.named(*of, ONLY)));
        self.days
            .retain(|(of, day), _| !keys.contains(&DAYS.named(*of, day)));
        Ok(())
    }
}
