//! Encrypts and decrypts the passwords of connected accounts.
//!
//! The key is the setting `fetch.key`, which is in no store and no backup. Without that setting each tenant has a key in the store,
//! so that all nodes and a restored server have it. Only the encryption of the store protects such a key.

use auth::Secret;
use config::Config;
use message::id::{Id, TenantId};
use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::{fetching::PASSWORD_KEYS, tenant::ONLY},
    propose::ProposeError,
    record::fetching::{ConnectedAccount, PasswordKey, SealedPassword},
};

use crate::{node::Node, secret::read_secret};

/// Encrypts the password of the source with this id.
///
/// # Errors
/// If the key cannot be read or made.
pub async fn seal(
    node: &Node,
    config: &Config,
    tenant: TenantId,
    source: Id,
    password: &Secret,
) -> Result<SealedPassword, Problem> {
    let key = match configured_key(config)? {
        Some(key) => key,
        None => stored_or_new_key(node, tenant).await?,
    };
    let sealed = key.seal(source, password.expose());

    Ok(SealedPassword {
        has_configured_key: config.fetch.key.is_some(),
        bytes: sealed.map_err(|error| Problem::failed(error.to_string()))?.into(),
    })
}

/// Decrypts the password of a source.
///
/// # Errors
/// Fails if the encryption key is missing or has changed. The operator can fix that, so callers retry later.
pub async fn unseal(
    node: &Node,
    config: &Config,
    tenant: TenantId,
    source: &ConnectedAccount,
) -> Result<Secret, Problem> {
    let key = if source.password.has_configured_key {
        configured_key(config)?
    } else {
        node.read_saved(PASSWORD_KEYS, tenant, ONLY).await?
    };

    match key.and_then(|key| key.unseal(source.id, &source.password.bytes)) {
        Some(password) => Ok(Secret::new(password)),
        None => Err(Problem::failed(
            "the key of the stored password (fetch.key) is missing or has changed: enter the password again",
        )),
    }
}

fn configured_key(config: &Config) -> Result<Option<PasswordKey>, Problem> {
    let Some(reference) = &config.fetch.key else {
        return Ok(None);
    };
    match read_secret(reference) {
        Ok(secret) => Ok(Some(PasswordKey::of_secret(&secret))),
        Err(error) => Err(Problem::failed(format!("cannot read fetch.key: {error}"))),
    }
}

async fn stored_or_new_key(node: &Node, tenant: TenantId) -> Result<PasswordKey, Problem> {
    if let Some(key) = node.read_saved(PASSWORD_KEYS, tenant, ONLY).await? {
        return Ok(key);
    }

    let key = PasswordKey::random().map_err(|error| Problem::failed(error.to_string()))?;
    let save = Save::new(&PASSWORD_KEYS, tenant, ONLY, &key)?.replacing::<PasswordKey>(None)?;
    match node.propose(Command::Save(save)).await {
        Ok(_) => Ok(key),
        // Another request has made the key at the same time.
        Err(ProposeError::Rejected(Rejected::Stale(_))) => {
            let stored = node.read_saved(PASSWORD_KEYS, tenant, ONLY).await?;
            stored.ok_or_else(|| Problem::failed("the key for passwords cannot be read; try again"))
        }
        Err(error) => Err(error.into()),
    }
}
