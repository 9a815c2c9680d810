//! Commands that create and replace encryption keys.

use message::{
    id::{CommandId, TenantId},
    time::Timestamp,
};

use super::keyring::{self, wrap};
use crate::{
    cipher::{AesKey, EncryptionError, random},
    command::{Batch, Command, Proposal, Save},
    engine::StoreError,
    key::{
        SYSTEM_TENANT,
        encryption::{ENCRYPTION_MARKS, MASTER, RECOVERY, SEALED, WRAPPED_KEYS},
        tenant::ONLY,
    },
    record::{RecordError, encryption::EncryptionMark},
    view::View,
};

/// A command, and the new recovery key that becomes valid once the command is committed.
pub type NewRecoveryKey = (Command, String);

impl View {
    /// Makes the command that turns encryption on, and a recovery key. The command is rejected if encryption is on already.
    pub fn begin_encryption(&self, now: Timestamp) -> Result<NewRecoveryKey, EncryptionError> {
        let root = AesKey(random()?);
        let recovery = new_recovery_key()?;
        let mark = EncryptionMark { since: now };
        let saves = [
            Save::new(&ENCRYPTION_MARKS, SYSTEM_TENANT, ONLY, &mark).map_err(unexpected_encoding_error)?,
            save_wrapped_key(root, SYSTEM_TENANT, MASTER, self.keyring.master()?, now)?,
            save_wrapped_key(root, SYSTEM_TENANT, RECOVERY, AesKey::of_secret(&recovery), now)?,
        ];
        let commands = saves
            .into_iter()
            .map(save_unless_present)
            .collect::<Result<_, _>>()?;
        Ok((Command::Batch(Batch(commands)), recovery))
    }

    /// Makes the command that turns on the encryption of records ("sealing"), in addition to that of message data. That command
    /// must follow the command from [`Self::begin_encryption`], in the same batch or later.
    pub fn begin_sealing(now: Timestamp) -> Result<Command, EncryptionError> {
        build_encryption_marker_command(SEALED, now)
    }

    /// Makes a new recovery key, and the command that puts it in place of the old key.
    pub fn replace_recovery_key(&self, now: Timestamp) -> Result<NewRecoveryKey, EncryptionError> {
        let root = self.keyring.root(&|key| self.get(key))?;
        let recovery = new_recovery_key()?;
        let save = save_wrapped_key(root, SYSTEM_TENANT, RECOVERY, AesKey::of_secret(&recovery), now)?;
        Ok((Command::Save(save), recovery))
    }

    /// Makes the command that encrypts the store's root key with the currently configured master key. `known` is the recovery
    /// key or the previous master key; it is needed unless this process has already unlocked the root key.
    pub fn replace_master_key(
        &self,
        known: Option<&str>,
        now: Timestamp,
    ) -> Result<Command, EncryptionError> {
        let root = match known {
            Some(secret) => keyring::recover(&|key| self.get(key), secret)?,
            None => self.keyring.root(&|key| self.get(key))?,
        };
        save_wrapped_key(root, SYSTEM_TENANT, MASTER, self.keyring.master()?, now).map(Command::Save)
    }
}

/// Makes the command that writes the marker record `name`, which says that the store has reached a stage of encryption. The
/// command is rejected if the store has that marker already.
pub(crate) fn build_encryption_marker_command(
    name: &str,
    since: Timestamp,
) -> Result<Command, EncryptionError> {
    let save = Save::new(&ENCRYPTION_MARKS, SYSTEM_TENANT, name, &EncryptionMark { since });
    save_unless_present(save.map_err(unexpected_encoding_error)?)
}

/// Makes the proposal that gives a tenant a random encryption key. It is rejected if the tenant has a key already.
pub(crate) fn new_tenant_key(
    root: AesKey,
    tenant: TenantId,
    now: Timestamp,
) -> Result<Proposal, EncryptionError> {
    let command = save_unless_present(save_wrapped_key(AesKey(random()?), tenant, ONLY, root, now)?)?;
    Ok(Proposal::new(CommandId::from_bytes(random()?), now, command))
}

/// Generates a recovery key: 160 random bits, written as eight groups of five hexadecimal digits.
fn new_recovery_key() -> Result<String, EncryptionError> {
    let digits = blake3::Hash::from_bytes(random()?).to_hex();
    let groups = digits.as_bytes().chunks(5).take(8).map(String::from_utf8_lossy);
    Ok(Vec::from_iter(groups).join("-"))
}

fn save_wrapped_key(
    key: AesKey,
    tenant: TenantId,
    name: &str,
    with: AesKey,
    now: Timestamp,
) -> Result<Save, EncryptionError> {
    let wrapped = wrap(key, tenant, name, with, now)?;
    Save::new(&WRAPPED_KEYS, tenant, name, &wrapped).map_err(unexpected_encoding_error)
}

fn save_unless_present(save: Save) -> Result<Command, EncryptionError> {
    save.replacing::<EncryptionMark>(None)
        .map(Command::Save)
        .map_err(unexpected_encoding_error)
}

/// Converts an encoding error into an `EncryptionError`. This is never expected to run, because the records of encryption keys
/// can always be encoded.
pub(crate) fn unexpected_encoding_error(error: RecordError) -> EncryptionError {
    StoreError::Unreadable(error.to_string()).into()
}
