//! The slow part of verifying a password: a hash, or a bind to an LDAP directory.

use std::{hint::black_box, sync::Arc};

use auth::{Cost, PasswordHash, Secret, saslprep};
use config::{AuthConfig, Config, DirectoryConfig};
use message::{AccountId, TenantId};
use store::{
    command::{Command, Rehash},
    record::directory::Password,
};

use crate::{Directory, DirectorySnapshot, password_hashing::hash_with};

/// The stored password of an account, against which a login is checked.
#[derive(Clone)]
pub(super) struct StoredPassword {
    pub(super) tenant: TenantId,
    pub(super) account: AccountId,
    /// The hash of the password. A password in an LDAP directory has no local hash, so it gets a dummy hash, which only identifies
    /// its entry in the cache of verified passwords.
    pub(super) hash: PasswordHash,
    pub(super) entry: Option<Arc<LdapEntry>>,
}

pub(super) struct LdapEntry {
    pub(super) source: String,
    pub(super) directory: DirectoryConfig,
    pub(super) name: String,
}

impl StoredPassword {
    /// Finds the stored password of an account. `None` if the account has no password. If the account's LDAP directory was removed
    /// from the configuration, the local hash `own` applies again.
    pub(super) fn of_account(
        snapshot: &DirectorySnapshot,
        config: &Config,
        account: AccountId,
        own: Option<&PasswordHash>,
    ) -> Option<Self> {
        let origin = snapshot.profile(account)?.origin.as_ref();
        let entry = origin.and_then(|origin| {
            Some(LdapEntry {
                name: origin.distinguished_name.clone()?,
                directory: config.directory.get(&origin.source)?.clone(),
                source: origin.source.clone(),
            })
        });

        let hash = match &entry {
            Some(entry) => {
                // The LDAP server does not tell us when a password changes. So the key in the cache of verified passwords includes the
                // account's revision number: any change of the account then invalidates the cached password.
                let named = format!("{} {}", snapshot.revision(account)?, entry.name);
                let salt = *blake3::hash(named.as_bytes()).as_bytes().first_chunk()?;
                PasswordHash::decoy(salt, Cost::default())
            }
            None => own?.clone(),
        };
        Some(Self {
            tenant: snapshot.tenant(account)?,
            account,
            hash,
            entry: entry.map(Arc::new),
        })
    }
}

/// The result of a hash comparison in which the password was right.
pub(super) struct VerifiedPassword {
    pub(super) stored: StoredPassword,
    /// A new Argon2id hash of the password, if the stored hash was imported from other software and may be replaced.
    replacement: Option<Password>,
}

/// Compares a password with the stored hash. If the account is unknown, or the password does not match an imported hash, a dummy
/// hash of the configured cost is computed, so that the timing reveals neither case. Blocks the thread while hashing.
pub(super) fn compare_with_stored_hash(
    stored: Option<StoredPassword>,
    password: &Secret,
    decoy: &PasswordHash,
    auth: &AuthConfig,
) -> Option<VerifiedPassword> {
    let prepared = saslprep::for_hash(password.clone());
    match stored {
        Some(stored) if !stored.hash.is_imported() => {
            return stored.hash.verify(&prepared).then_some(VerifiedPassword {
                stored,
                replacement: None,
            });
        }
        Some(stored) if stored.hash.verify(password) => {
            let is_replaced = stored.hash.may_be_replaced(password);
            let replacement = is_replaced
                .then(|| hash_with(auth, password))
                .and_then(Result::ok);
            return Some(VerifiedPassword {
                stored,
                replacement: replacement.map(|(password, _)| password),
            });
        }
        _ => {}
    }

    // `black_box` keeps the compiler from optimising away the dummy hash that equalises the timing, whose result is unused.
    black_box(decoy.verify(&prepared));
    None
}

impl VerifiedPassword {
    /// Replaces a password hash that was imported from other software by the new hash, if one was computed. If the write fails, the
    /// login still succeeds, and the next login retries.
    pub(super) async fn replace_hash(self, directory: &Directory) -> StoredPassword {
        let Self {
            mut stored,
            replacement,
        } = self;
        let Some(after) = replacement else {
            return stored;
        };

        let hash = PasswordHash::from_phc(&after.hash);
        let rehash = Rehash {
            tenant: stored.tenant,
            account: stored.account,
            before: Password::hashed(stored.hash.to_phc()),
            after,
        };
        match (directory.commit(Command::Rehash(rehash)).await, hash) {
            (Ok(_), Ok(hash)) => stored.hash = hash,
            (Ok(_), Err(_)) => {}
            (Err(error), _) => {
                tracing::info!(target: "angarium::authenticator", account = %stored.account, why = %error, "cannot replace an imported password hash");
            }
        }
        stored
    }
}
