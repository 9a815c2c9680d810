//! The snapshot's index of roles, tokens, web sessions and second factors.

use std::sync::{
    Arc,
    atomic::{
        AtomicU64,
        Ordering::{Relaxed, SeqCst},
    },
};

use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use rpds::{HashTrieMapSync, HashTrieSetSync};
use store::{
    key::{
        Key,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS},
    },
    read::{self, ReadError},
    record::{
        access::{Grant, StoredCredential},
        credential::RoleUse,
    },
    view::View,
};

/// The roles, tokens, sessions and second factors of all tenants. Clones share their unchanged data.
#[derive(Clone, Default)]
pub struct AccessIndex {
    /// The role of each account that is an administrator.
    pub roles: HashTrieMapSync<AccountId, Grant>,
    /// The accounts that have a second factor, even if the factor's record is damaged.
    pub second_factors: HashTrieSetSync<AccountId>,
    /// All tokens and sessions by id, including those that have expired or are otherwise invalid.
    pub credentials: HashTrieMapSync<String, IndexedCredential>,
}

/// A token or a web session, as the snapshot holds it.
#[derive(Clone)]
pub struct IndexedCredential {
    /// The id of the token or session, which is the name of its record.
    pub id: String,
    /// The tenant under which the record is stored.
    pub tenant: TenantId,
    /// The stored token or session, with its role, creator and expiry.
    pub record: StoredCredential,
    uses: Arc<LastUseTimes>,
}

/// When a credential was last used in this process, in milliseconds since the Unix epoch; 0 if it was not used.
#[derive(Default)]
struct LastUseTimes {
    any: AtomicU64,
    /// The last use of a web session's administrative role, as the two fields of a [`RoleUse`]: `role_at` is the time of the use, and
    /// `role_proved` is when the user had last authenticated before it. `role_proved` is written first and read last, so that a
    /// concurrent reader never pairs a use with an older authentication.
    role_at: AtomicU64,
    role_proved: AtomicU64,
}

impl IndexedCredential {
    /// When the credential was last used, on this node or on another.
    pub fn last_used(&self) -> Option<Timestamp> {
        let millis = self.uses.any.load(Relaxed);
        let here = if millis > 0 {
            Some(Timestamp::from_millis(millis))
        } else {
            None
        };
        here.max(self.record.last_used)
    }

    /// Records a use of the credential in memory, and returns the time of the previous use in this process.
    pub fn touch(&self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(self.uses.any.swap(now.as_millis(), Relaxed))
    }

    /// The last use of a session's administrative role in this process.
    pub(crate) fn last_local_role_use(&self) -> Option<RoleUse> {
        let at = self.uses.role_at.load(SeqCst);
        let proved = self.uses.role_proved.load(SeqCst);
        if at == 0 {
            return None;
        }

        Some(RoleUse {
            at: Timestamp::from_millis(at),
            proved: Timestamp::from_millis(proved),
        })
    }

    /// Records in memory that a session uses its administrative role, and returns the previous use.
    pub fn touch_role(&self, used: RoleUse) -> Option<RoleUse> {
        let before = self.last_local_role_use();
        self.uses.role_proved.store(used.proved.as_millis(), SeqCst);
        self.uses.role_at.store(used.at.as_millis(), SeqCst);
        before
    }
}

impl AccessIndex {
    /// Reads all roles, tokens, sessions and second factors from the store. Does blocking I/O.
    pub(crate) fn read(view: &View) -> Self {
        let mut index = Self::default();
        match read::access::keys(view) {
            Ok(keys) => keys.iter().for_each(|key| index.update(view, key)),
            Err(error) => {
                tracing::error!(target: "angarium::directory", why = %error, "cannot read roles, tokens and second factors");
            }
        }
        index
    }

    /// Re-reads the record of a role, token, session or second factor. A record that cannot be read grants nothing. Does
    /// blocking I/O.
    pub(crate) fn update(&mut self, view: &View, key: &Key) {
        if let Err(error) = self.reread_record(view, key) {
            tracing::error!(target: "angarium::directory", why = %error, "cannot read a role or a token");
        }
    }

    fn reread_record(&mut self, view: &View, key: &Key) -> Result<(), ReadError> {
        let account = |(_, name): (TenantId, String)| name.parse::<AccountId>().ok();
        if let Some((tenant, id)) = CREDENTIALS.parse(&key.bytes) {
            let known = self.credentials.get(&id);
            let uses = known.map(|known| Arc::clone(&known.uses)).unwrap_or_default();
            self.credentials.remove_mut(&id);
            if let Some(record) = read::record(view, key)? {
                self.credentials.insert_mut(
                    id.clone(),
                    IndexedCredential {
                        id,
                        tenant,
                        record,
                        uses,
                    },
                );
            }
        } else if let Some(account) = ROLES.parse(&key.bytes).and_then(account) {
            self.roles.remove_mut(&account);
            if let Some(grant) = read::record(view, key)? {
                self.roles.insert_mut(account, grant);
            }
        } else if let Some(account) = SECOND_FACTORS.parse(&key.bytes).and_then(account) {
            self.second_factors.insert_mut(account);
            if view.get(key)?.is_none() {
                self.second_factors.remove_mut(&account);
            }
        }
        Ok(())
    }

    /// The web sessions of a tenant, or of one of its accounts.
    pub fn sessions(&self, tenant: TenantId, account: Option<AccountId>) -> Vec<&IndexedCredential> {
        let sessions = self
            .credentials
            .values()
            .filter(|credential| credential.tenant == tenant && credential.record.is_session());
        sessions
            .filter(|credential| account.is_none() || credential.record.grant.account() == account)
            .collect()
    }

    /// Forgets the credentials of an erased tenant.
    pub(crate) fn remove_tenant(&mut self, tenant: TenantId) {
        for credential in self
            .credentials
            .clone()
            .values()
            .filter(|credential| credential.tenant == tenant)
        {
            self.credentials.remove_mut(&credential.id);
        }
    }
}
