//! The records from which a snapshot decides whether a credential is still valid: the access epoch of each account (a number that
//! `account secure` changes), the existing passkeys, the details of web sessions, and each tenant's session policy.

use message::{AccountId, TenantId, Timestamp};
use rpds::HashTrieMapSync;
use store::{
    key::{
        Key,
        access::PASSKEYS,
        credential::{ACCESS_EPOCHS, SESSION_DETAILS, SESSION_POLICIES},
        tenant::ONLY,
    },
    read,
    record::{
        Record,
        access::Passkeys,
        credential::{AccessEpoch, Fingerprint, SessionDetails, SessionPolicy},
    },
    view::View,
};

use super::{DirectorySnapshot, access_index::IndexedCredential};

/// The stand-in for an account's access epoch (the number that `account secure` changes) if its record cannot be read. All earlier
/// credentials of the account become invalid, but the account can still log in.
const FALLBACK_FOR_UNREADABLE_EPOCH: AccessEpoch = AccessEpoch {
    number: u64::MAX,
    since: Timestamp::EPOCH,
};

#[derive(Clone, Default)]
pub(super) struct CredentialValidityIndex {
    epochs: HashTrieMapSync<AccountId, (TenantId, AccessEpoch)>,
    /// The fingerprints of the ids of each account's passkeys.
    passkeys: HashTrieMapSync<AccountId, (TenantId, Vec<Fingerprint>)>,
    /// The details of each web session, by session id.
    sessions: HashTrieMapSync<String, (TenantId, SessionDetails)>,
    policies: HashTrieMapSync<TenantId, SessionPolicy>,
}

impl CredentialValidityIndex {
    /// Re-reads the record with this key if it is an access epoch, a list of passkeys, session details or a session policy. Ignores
    /// other keys. Does blocking I/O.
    pub(super) fn update(&mut self, view: &View, key: &Key) {
        let of_account = |(tenant, name): (TenantId, String)| Some((tenant, name.parse::<AccountId>().ok()?));

        if let Some((tenant, account)) = ACCESS_EPOCHS.parse(&key.bytes).and_then(of_account) {
            self.epochs.remove_mut(&account);
            if let Some(epoch) = read_or_strictest(view, key, Some(FALLBACK_FOR_UNREADABLE_EPOCH)) {
                self.epochs.insert_mut(account, (tenant, epoch));
            }
        } else if let Some((tenant, account)) = PASSKEYS.parse(&key.bytes).and_then(of_account) {
            self.passkeys.remove_mut(&account);
            if let Some(Passkeys { keys, .. }) = read_or_strictest(view, key, None) {
                let fingerprints = keys.iter().map(|passkey| Fingerprint::of(&passkey.id));
                self.passkeys
                    .insert_mut(account, (tenant, fingerprints.collect()));
            }
        } else if let Some((tenant, id)) = SESSION_DETAILS.parse(&key.bytes) {
            self.sessions.remove_mut(&id);
            if let Some(details) = read_or_strictest(view, key, None) {
                self.sessions.insert_mut(id, (tenant, details));
            }
        } else if let Some((tenant, _)) = SESSION_POLICIES.parse(&key.bytes) {
            self.policies.remove_mut(&tenant);
            if let Some(policy) = read_or_strictest(view, key, Some(SessionPolicy { remember_days: 0 })) {
                self.policies.insert_mut(tenant, policy);
            }
        }
    }

    /// The store keys of all records in this index.
    pub(super) fn keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        for (account, (tenant, _)) in &self.epochs {
            keys.push(ACCESS_EPOCHS.named(*tenant, &account.to_string()));
        }
        for (account, (tenant, _)) in &self.passkeys {
            keys.push(PASSKEYS.named(*tenant, &account.to_string()));
        }
        for (id, (tenant, _)) in &self.sessions {
            keys.push(SESSION_DETAILS.named(*tenant, id));
        }
        for tenant in self.policies.keys() {
            keys.push(SESSION_POLICIES.named(*tenant, ONLY));
        }
        keys
    }
}

/// Reads a record. If the record cannot be read, logs the error and returns `strictest`, the fallback that grants the least access.
pub(super) fn read_or_strictest<R: Record>(view: &View, key: &Key, strictest: Option<R>) -> Option<R> {
    read::record(view, key).unwrap_or_else(|error| {
        tracing::error!(target: "angarium::directory", record = R::NAME, %error, "cannot read a record on which logins depend; some of them end");
        strictest
    })
}

impl DirectorySnapshot {
    /// When an account was last secured after a break-in.
    pub fn secured_at(&self, account: AccountId) -> Option<Timestamp> {
        self.validity.epochs.get(&account).map(|(_, epoch)| epoch.since)
    }

    /// The [number](AccessEpoch::number) of an account's access epoch, which `account secure` changes to end all earlier
    /// credentials. It is 0 if the account was never secured.
    pub fn epoch_number(&self, account: AccountId) -> u64 {
        self.validity
            .epochs
            .get(&account)
            .map_or(0, |(_, epoch)| epoch.number)
    }

    /// A fingerprint that identifies the account's main password: that of the local hash, or of the LDAP entry against which logins
    /// are checked.
    pub fn password_fingerprint(&self, account: AccountId) -> Option<Fingerprint> {
        let account = self.accounts.get(&account)?;
        match &account.profile.origin {
            Some(origin)
                if origin.distinguished_name.is_some() && self.ldap_sources.contains(&origin.source) =>
            {
                Some(Fingerprint::of(origin.key.as_bytes()))
            }
            _ => account.password_fingerprint,
        }
    }

    /// The fingerprints of the ids of an account's passkeys.
    pub fn passkeys_of(&self, account: AccountId) -> &[Fingerprint] {
        let known = self.validity.passkeys.get(&account);
        known.map_or(&[], |(_, fingerprints)| fingerprints)
    }

    /// The details of a web session, if it [has any](crate::credentials::sessions).
    pub fn session_details(&self, session: &IndexedCredential) -> Option<&SessionDetails> {
        self.validity
            .sessions
            .get(&session.id)
            .map(|(_, details)| details)
    }

    /// A tenant's policy for web sessions, or the default policy if the tenant has set none.
    pub fn session_policy(&self, tenant: TenantId) -> SessionPolicy {
        self.validity.policies.get(&tenant).copied().unwrap_or_default()
    }
}
