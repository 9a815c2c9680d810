//! The quota for the METADATA entries of an account. It is separate from the quota for mail, because mail clients do not show
//! metadata, and must be able to save their settings in a full account.

use std::collections::BTreeMap;

use bytes::Bytes;
use imap::{ImapError, Result};
use mailbox::content::unavailable;
use runtime::node::{NamedLock, Node};
use store::{
    command::SetMetadata,
    read::mailbox::{metadata, metadata_bytes},
};

/// The metadata quota of an account. It allows 8 KiB in each mailbox, even with the highest allowed number of mailboxes.
const QUOTA_MIB: usize = 8;

/// Checks that a change fits into the account's metadata quota. The returned lock keeps other changes from taking that room until
/// it is dropped. Blocks on store reads.
pub(crate) async fn reserve_quota(node: &Node, set: &SetMetadata) -> Result<NamedLock> {
    let name = format!("metadata {}", set.account);
    let lock = node.lock(&name).await.map_err(unavailable)?;

    let view = node.store.snapshot();
    let mut entries = metadata(&view, set.tenant, set.account, set.mailbox, set.user).map_err(unavailable)?;
    let before = total_entry_bytes(&entries);
    for (name, value) in &set.entries {
        match value {
            Some(value) => entries.insert(name.clone(), value.clone()),
            None => entries.remove(name),
        };
    }

    // A change that adds no bytes is always allowed, so that an account over its quota can still change and remove entries.
    let growth = total_entry_bytes(&entries).saturating_sub(before);
    if growth == 0 {
        return Ok(lock);
    }

    let used = metadata_bytes(&view, set.tenant, set.account).map_err(unavailable)?;
    if used + growth > QUOTA_MIB << 20 {
        let text = format!("[OVERQUOTA] an account has at most {QUOTA_MIB} MiB of metadata");
        return Err(ImapError::No(text.into()));
    }
    Ok(lock)
}

fn total_entry_bytes(entries: &BTreeMap<String, Bytes>) -> usize {
    entries.iter().map(|(name, value)| name.len() + value.len()).sum()
}
