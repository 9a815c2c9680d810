//! Whether a tenant requires an account to have a second factor. Logins and sessions check this at every use, so no timer has to
//! act when a grace period ends.

use message::{AccountId, TenantId, Timestamp};
use store::{key::Key, read, record::organisation::FactorRule, view::View};

use super::{DirectorySnapshot, PolicyIndex};

impl PolicyIndex {
    /// Re-reads a tenant's rule about second factors. If the record is unreadable, everybody in the tenant needs a second factor.
    /// Does blocking I/O.
    pub(super) fn update_factor_rule(&mut self, view: &View, tenant: TenantId, key: &Key) {
        match read::record(view, key) {
            Ok(Some(rule)) => self.factor_rules.insert_mut(tenant, rule),
            Ok(None) => {
                self.factor_rules.remove_mut(&tenant);
            }
            Err(error) => {
                tracing::error!(target: "angarium::directory", %tenant, %error, "cannot read the rule about second factors, so everybody in the tenant needs one");
                let strictest = FactorRule {
                    since: Some(Timestamp::EPOCH),
                    ..FactorRule::default()
                };
                self.factor_rules.insert_mut(tenant, strictest);
            }
        }
    }
}

impl DirectorySnapshot {
    /// A tenant's rule about second factors. `None` if the tenant has never set such a rule.
    pub fn factor_rule(&self, tenant: TenantId) -> Option<&FactorRule> {
        self.policy.factor_rules.get(&tenant)
    }

    /// The time from which the tenant requires the account to have a second factor, whether or not the account has one.
    pub fn factor_deadline(&self, account: AccountId) -> Option<Timestamp> {
        self.factor_rule(self.tenant(account)?)?.deadline(account)
    }

    /// Whether the account's deadline for setting up a second factor has passed.
    pub fn is_factor_enforced(&self, account: AccountId, now: Timestamp) -> bool {
        self.factor_deadline(account)
            .is_some_and(|deadline| deadline <= now)
    }

    /// Whether an account has a password, here or in an LDAP directory, and no second factor that protects the password.
    pub fn lacks_second_factor(&self, account: AccountId) -> bool {
        let Some(found) = self.accounts.get(&account) else {
            return false;
        };
        let origin = found.profile.origin.as_ref();
        let is_in_ldap = origin.is_some_and(|origin| origin.distinguished_name.is_some());
        let has_password = found.credentials.password.is_some() || is_in_ldap;

        has_password && found.profile.group.is_none() && !self.access.second_factors.contains(&account)
    }

    /// Whether mail clients must use an app password for this account. They cannot ask for a second factor, so the main password is
    /// refused if the account has a second factor or must have one.
    pub fn needs_app_password(&self, account: AccountId, now: Timestamp) -> bool {
        self.access.second_factors.contains(&account) || self.is_factor_enforced(account, now)
    }
}
