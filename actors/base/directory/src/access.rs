//! The part of the directory with roles, tokens, sessions and second factors. [`credentials`](crate::credentials) decides
//! what they permit.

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
use operation_schema::Problem;
use rpds::{HashTrieMapSync, HashTrieSetSync};
use runtime::admin::AdminContext;
use store::{
    command::{Command, Save},
    key::{
        Key,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS},
        recovery::RECOVERIES,
    },
    read::{self, ReadError},
    record::{
        access::{Grant, StoredCredential},
        credential::RoleUse,
        recovery::Recovery,
    },
    view::View,
};

use crate::{commit, current_snapshot};

/// Roles, tokens, sessions and second factors of all tenants. Copies share what is the same in both.
#[derive(Clone, Default)]
pub struct AccessIndex {
    /// The roles of administrators.
    pub roles: HashTrieMapSync<AccountId, Grant>,
    /// The accounts with a second factor, even if its record is damaged.
    pub second_factors: HashTrieSetSync<AccountId>,
    /// Tokens and sessions by id, including those that are not valid.
    pub credentials: HashTrieMapSync<String, IndexedCredential>,
}

/// A token or a session.
#[derive(Clone)]
pub struct IndexedCredential {
    /// Its id.
    pub id: String,
    /// The tenant in its key.
    pub tenant: TenantId,
    /// Its record.
    pub record: StoredCredential,
    uses: Arc<Uses>,
}

/// The last uses of a credential in this process, in milliseconds; 0 if there was none.
#[derive(Default)]
struct Uses {
    any: AtomicU64,
    /// The parts of a [`RoleUse`]. The proof is written first and read last, so that no use appears with an earlier proof than its own.
    role_at: AtomicU64,
    role_proved: AtomicU64,
}

impl IndexedCredential {
    /// When it was last used, here or on another node.
    pub fn last_used(&self) -> Option<Timestamp> {
        let millis = self.uses.any.load(Relaxed);
        let here = (millis > 0).then(|| Timestamp::from_millis(millis));
        here.max(self.record.last_used)
    }

    /// Notes a use in memory, and returns the time of the one before.
    pub fn touch(&self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(self.uses.any.swap(now.as_millis(), Relaxed))
    }

    /// The last use of a session's administrative role in this process.
    pub(crate) fn administered_here(&self) -> Option<RoleUse> {
        let at = self.uses.role_at.load(SeqCst);
        let proved = self.uses.role_proved.load(SeqCst);
        (at > 0).then(|| RoleUse {
            at: Timestamp::from_millis(at),
            proved: Timestamp::from_millis(proved),
        })
    }

    /// Notes in memory that a session uses its administrative role, and returns the use before.
    pub fn touch_role(&self, used: RoleUse) -> Option<RoleUse> {
        let before = self.administered_here();
        self.uses.role_proved.store(used.proved.as_millis(), SeqCst);
        self.uses.role_at.store(used.at.as_millis(), SeqCst);
        before
    }

    /// Deletes it. It is refused when this returns.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub async fn delete(&self, context: &AdminContext) -> Result<(), Problem> {
        let delete = Save::delete(&CREDENTIALS, self.tenant, &self.id);
        commit(context, Command::Save(delete)).await?;
        Ok(())
    }
}

impl AccessIndex {
    /// Reads everything. Blocks.
    pub(crate) fn read(view: &View) -> Self {
        let mut index = Self::default();
        match read::access::keys(view) {
            Ok(keys) => keys.iter().for_each(|key| index.update(view, key)),
            Err(why) => {
                tracing::error!(target: "angarium::directory", %why, "cannot read roles, tokens and second factors");
            }
        }
        index
    }

    /// Reads a record again. One that cannot be read permits nothing. Blocks.
    pub(crate) fn update(&mut self, view: &View, key: &Key) {
        if let Err(why) = self.read_again(view, key) {
            tracing::error!(target: "angarium::directory", %why, "cannot read a role or a token");
        }
    }

    fn read_again(&mut self, view: &View, key: &Key) -> Result<(), ReadError> {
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
            .filter(|it| it.tenant == tenant && it.record.is_session());
        sessions
            .filter(|it| account.is_none() || it.record.grant.account() == account)
            .collect()
    }

    /// Forgets the credentials of an erased tenant.
    pub(crate) fn remove_tenant(&mut self, tenant: TenantId) {
        for credential in self.credentials.clone().values().filter(|it| it.tenant == tenant) {
            self.credentials.remove_mut(&credential.id);
        }
    }
}

/// Deletes the web sessions and the recovery links of a tenant, or of one of its accounts. They are refused during a suspension; call
/// this before it ends, so that they do not become valid again.
///
/// # Errors
/// When the store cannot be written.
pub async fn end_sessions(
    context: &AdminContext,
    tenant: TenantId,
    account: Option<AccountId>,
) -> Result<(), Problem> {
    let snapshot = current_snapshot(context).await?;
    let sessions = match account {
        Some(account) => snapshot.sessions_of(account),
        None => snapshot.access.sessions(tenant, None),
    };
    for session in sessions {
        session.delete(context).await?;
    }
    end_recovery_links(context, tenant, account).await
}

async fn end_recovery_links(
    context: &AdminContext,
    tenant: TenantId,
    account: Option<AccountId>,
) -> Result<(), Problem> {
    let with_links =
        context.try_read(move |store| read::recovery::with_links(&store.snapshot(), tenant, account));

    for (name, old) in with_links.await? {
        let new = Recovery {
            pending: None,
            reset_links: Vec::new(),
            ..old.clone()
        };
        let save = Save::new(&RECOVERIES, tenant, &name, &new)?.replacing(Some(&old))?;
        commit(context, Command::Save(save)).await?;
    }
    Ok(())
}
