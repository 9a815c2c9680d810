//! Limits the connections to this node on which an account, or any account of a tenant, is logged in.

use std::{collections::HashMap, sync::Arc};

use message::id::{AccountId, TenantId};

use crate::{
    Limits, LimitsState,
    counters::Key,
    policy::{account_key, tenant_key},
};

/// The number of connections of each account and tenant that has any.
pub(crate) type OpenLogins = HashMap<Key, u32>;

/// Counts as a connection of an account and its tenant until it is dropped.
pub struct AccountPermit {
    shared: Arc<LimitsState>,
    keys: [Key; 2],
}

/// The error when an account or its tenant has reached its limit of connections.
#[derive(Debug, thiserror::Error)]
#[error("too many open connections: limits.{setting} is {limit}")]
pub struct TooManyConnections {
    setting: &'static str,
    limit: u32,
}

impl Limits {
    /// Counts a connection on which an account logs in.
    ///
    /// # Errors
    /// Fails with [`TooManyConnections`] if the account or its tenant is at its limit.
    pub fn admit_login(
        &self,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<AccountPermit, TooManyConnections> {
        let policy = self.shared.policy.load();
        let keys = [account_key(account), tenant_key(tenant)];
        let limits = [
            (
                "max_connections_per_account",
                policy.limits.max_connections_per_account,
            ),
            (
                "max_connections_per_tenant",
                policy.limits.max_connections_per_tenant,
            ),
        ];

        let mut open = self.shared.logins.lock();
        for (key, (setting, limit)) in keys.iter().zip(limits) {
            if limit != 0 && open.get(key).is_some_and(|count| *count >= limit) {
                return Err(TooManyConnections { setting, limit });
            }
        }

        for key in keys {
            *open.entry(key).or_default() += 1;
        }
        Ok(AccountPermit {
            shared: Arc::clone(&self.shared),
            keys,
        })
    }
}

impl Drop for AccountPermit {
    fn drop(&mut self) {
        let mut open = self.shared.logins.lock();
        for key in &self.keys {
            match open.get_mut(key) {
                Some(count) if *count > 1 => *count -= 1,
                _ => {
                    open.remove(key);
                }
            }
        }
    }
}
