//! The slow part of verifying a password: a hash, or a bind to an LDAP directory.

use std::{hint::black_box, sync::Arc};

use auth::{Cost, PasswordHash, Secret, saslprep};
use config::{AuthConfig, Config, DirectoryConfig};
use message::{AccountId, TenantId};
use store::{
    command::{Command, Rehash},
    record::directory::Password,
};

use crate::{Directory, DirectorySnapshot, accounts::hash_with};

/// What the password of an account is compared with.
#[derive(Clone)]
pub(super) struct Reference {
    pub(super) tenant: TenantId,
    pub(super) account: AccountId,
    /// For a password in a directory, one that only names the entry in the cache of verified passwords.
    pub(super) hash: PasswordHash,
    pub(super) entry: Option<Arc<LdapEntry>>,
}

pub(super) struct LdapEntry {
    pub(super) source: String,
    pub(super) directory: DirectoryConfig,
    pub(super) name: String,
}

impl Reference {
    /// `None` if the account has no password. Its own counts again if its directory is not in the configuration any more.
    pub(super) fn of(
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
                // Nothing tells this server of a new password there, so any change of the account ends what is cached.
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

/// A password that is right.
pub(super) struct Verified {
    pub(super) reference: Reference,
    /// What replaces an imported hash.
    replacement: Option<Password>,
}

/// Computes one hash of the configured cost in every case. Blocks.
pub(super) fn compare(
    reference: Option<Reference>,
    password: &Secret,
    decoy: &PasswordHash,
    auth: &AuthConfig,
) -> Option<Verified> {
    let prepared = saslprep::for_hash(password.clone());
    match reference {
        Some(reference) if !reference.hash.is_imported() => {
            return reference.hash.verify(&prepared).then_some(Verified {
                reference,
                replacement: None,
            });
        }
        Some(reference) if reference.hash.verify(password) => {
            let is_replaced = reference.hash.may_be_replaced(password);
            let replacement = is_replaced
                .then(|| hash_with(auth, password))
                .and_then(Result::ok);
            return Some(Verified {
                reference,
                replacement: replacement.map(|(password, _)| password),
            });
        }
        _ => {}
    }

    // The compiler must not remove the unused hash.
    black_box(decoy.verify(&prepared));
    None
}

impl Verified {
    /// Stores the new hash, if there is one. If that fails, the login succeeds, and the next one tries again.
    pub(super) async fn replace_hash(self, directory: &Directory) -> Reference {
        let Self {
            mut reference,
            replacement,
        } = self;
        let Some(after) = replacement else {
            return reference;
        };

        let hash = PasswordHash::from_phc(&after.hash);
        let rehash = Rehash {
            tenant: reference.tenant,
            account: reference.account,
            before: Password::hashed(reference.hash.to_phc()),
            after,
        };
        match (directory.commit(Command::Rehash(rehash)).await, hash) {
            (Ok(_), Ok(hash)) => reference.hash = hash,
            (Ok(_), Err(_)) => {}
            (Err(why), _) => {
                tracing::info!(target: "angarium::authenticator", account = %reference.account, %why, "cannot replace an imported password hash");
            }
        }
        reference
    }
}
