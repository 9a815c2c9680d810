//! Optimistic concurrency: a command that applies only if certain records have not changed since the caller read them.

use serde::{Deserialize, Serialize};

use super::Command;
use crate::{
    apply::{Outcome, Read, Rejected, Transaction},
    key::Key,
};

/// Applies a command if certain records are unchanged, or else is rejected with [`Rejected::StateChanged`]. The command may be a
/// batch, but a batch cannot contain an `IfUnchanged`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IfUnchanged {
    /// The keys of the records that must be unchanged. The records need not exist.
    pub keys: Vec<Key>,
    /// The result of [`Self::digest_of`] for `keys` when the caller read them.
    pub digest: [u8; 32],
    /// The command to apply if the digest still matches.
    pub command: Command,
}

impl IfUnchanged {
    /// Computes a hash of the current values of these keys.
    pub fn digest_of(keys: &[Key], read: &Read<'_>) -> Result<[u8; 32], Rejected> {
        let mut hasher = blake3::Hasher::new();
        for key in keys {
            // A missing record is hashed as an empty value. That is unambiguous, because no stored record is empty.
            let value = read(key)?.unwrap_or_default();
            hasher.update(&(value.len() as u64).to_be_bytes()).update(&value);
        }
        Ok(hasher.finalize().into())
    }

    pub(super) fn octets(&self) -> usize {
        self.keys.iter().map(|key| key.bytes.len()).sum::<usize>() + self.command.payload_octets()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if matches!(self.command, Command::IfUnchanged(_)) {
            return Err(Rejected::NotPermitted("conditions cannot be nested"));
        }
        if Self::digest_of(&self.keys, &|key| tx.read_raw_value(key))? != self.digest {
            return Err(Rejected::StateChanged);
        }
        self.command.apply(tx)
    }
}
