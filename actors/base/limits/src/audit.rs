//! The daily quota of audit entries and stored API responses.
//!
//! These records do not count as storage, because their owner cannot delete them to make room for mail. Users do not count for
//! their tenant, and a credential gets only half of its owner's quota, so that whoever uses it up can still be locked out.

use operation_schema::Problem;
use runtime::admin::{AuditQuota, Caller, Reach};

use crate::{Limits, count, policy::name_key};

impl Limits {
    /// The service that enforces `limits.audit_per_account` and `limits.audit_per_tenant`.
    #[must_use]
    pub fn audit_quota(&self) -> AuditQuota {
        let limits = self.clone();
        AuditQuota(Box::new(move |caller, bytes| limits.count_audit(caller, bytes)))
    }

    fn count_audit(&self, caller: &Caller, bytes: usize) -> Result<(), Problem> {
        let policy = self.shared.policy.load();
        let limits = &policy.limits;
        let (owner, setting, quota) = match &caller.reach {
            Reach::Server => return Ok(()),
            Reach::Account(_, address) => (
                address.lookup_key(),
                "audit_per_account",
                limits.audit_per_account,
            ),
            Reach::Tenant(tenant) | Reach::Domains(tenant, _) => (
                tenant.get().to_string(),
                "audit_per_tenant",
                limits.audit_per_tenant,
            ),
        };

        let limit = u32::try_from(quota.as_bytes()).unwrap_or(u32::MAX);
        let table = &policy.tables.accounts;
        let of_owner = (table, name_key(&format!("audit {owner}")), limit);
        let of_credential = caller.credential.as_ref().map(|id| {
            let key = name_key(&format!("audit {owner} {id}"));
            (table, key, limit.div_ceil(2))
        });

        // The bytes of audit records are counted in the counter `sent`, because its window is a day. They do not mix with recipients,
        // because these table entries count no mail.
        let now = policy.times(self.shared.clock.tick());
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let counted = of_credential.into_iter().chain([of_owner]);
        count(counted, now, now.sent, bytes, |counters| &mut counters.sent).map_err(|wait| {
            let why = format!("too many changes: limits.{setting} allows {quota} of records a day, half of it with one token or session");
            Problem::too_many(why, wait)
        })
    }
}
