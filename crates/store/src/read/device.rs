//! The ActiveSync devices of accounts.
//!
//! Encryption does not cover the keys of records, and the id of a device may be its serial number. So the record of a device is
//! named by a keyed hash of the id. Version 1.1 used the id itself, and such records stay until the background cleanup renames
//! them. A device is therefore found by comparing the id inside each of its account's few device records, and never by the
//! record's name.

use message::id::{AccountId, TenantId};

use super::{ReadError, directory::decoy_key, outbound::saved_after};
use crate::{engine::StoreError, key::collection::DEVICES, record::collection::Device, view::View};

/// The cluster's format level (the newest data format that all its nodes support) from which all nodes can find an ActiveSync
/// device whose record is named by a hash of the device id ([`hidden_name`]). An older node would treat such a device as a new
/// device, which is neither blocked nor to be wiped.
pub const HIDDEN_NAMES_FORMAT_LEVEL: u32 = 10;

/// Lists the devices of an account, sorted by device id, each with the name under which the table `DEVICES` stores it.
pub fn devices(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<(String, Device)>, StoreError> {
    let prefix = clear_name(account, "");
    let mut devices = Vec::new();
    for row in saved_after(view, &DEVICES, tenant, Some(&prefix)) {
        let (name, device) = row?;
        if !name.starts_with(&prefix) {
            break;
        }
        devices.push((name, device));
    }

    devices.sort_by(|(_, one), (_, other)| one.id.cmp(&other.id));
    Ok(devices)
}

/// Returns the name that version 1.1 gave to a device's record, which contains the device id in clear.
#[must_use]
pub fn clear_name(account: AccountId, id: &str) -> String {
    format!("{account}/{id}")
}

/// Returns a name for a device's record that reveals neither the device id nor that two accounts use the same device. The name
/// has a hash that is keyed with a secret of the store. Returns `None` if the store has no secret yet; it gets one at its first
/// start.
pub fn hidden_name(view: &View, account: AccountId, id: &str) -> Result<Option<String>, ReadError> {
    let Some(secret) = decoy_key(view)? else {
        return Ok(None);
    };

    let key = blake3::derive_key("angarium names of devices 1", &secret.key);
    let hash = blake3::keyed_hash(&key, clear_name(account, id).as_bytes());
    Ok(Some(format!("{account}/{}", hash.to_hex())))
}
