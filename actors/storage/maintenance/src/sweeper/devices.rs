//! Renames the records of ActiveSync devices that have the id of their device in their key, which encryption does not cover.

use store::{
    command::{Batch, Command, Save},
    key::collection::DEVICES,
    read::{
        ReadError,
        device::{clear_name, hidden_name},
        outbound::all_saved,
    },
    record::{RecordError, collection::Device},
    view::View,
};

use super::{Search, SweepStep};

/// The most records that one step reads.
const PAGE: usize = 16;

/// Renames the first record with a readable device id in its key after the position of a search. Blocks.
pub(super) fn hide_next_id(view: &View, search: &Search) -> Result<SweepStep, ReadError> {
    let after = search
        .position
        .as_deref()
        .and_then(|name| str::from_utf8(name).ok());
    let page = all_saved(view, &DEVICES, search.tenant, after, PAGE)?;

    for (name, device) in page.rows {
        let account = name.split('/').next().and_then(|id| id.parse().ok());
        if let Some(account) = account
            && name == clear_name(account, &device.id)
            && let Some(hidden) = hidden_name(view, account, &device.id)?
        {
            // The error can be ignored, because a record that was decoded can be encoded.
            let command = rename(search, &name, &hidden, &device).ok();
            return Ok((command, Some(name.into_bytes())));
        }
    }

    let last = page.next.and_then(|key| DEVICES.parse(&key));
    Ok((None, last.map(|(_, name)| name.into_bytes())))
}

/// The command that renames a device's record. It is rejected if the device has changed meanwhile, so a new block or wipe is not
/// lost. The next round tries again.
fn rename(search: &Search, old_name: &str, new_name: &str, device: &Device) -> Result<Command, RecordError> {
    let delete = Save::delete(&DEVICES, search.tenant, old_name).replacing(Some(device))?;
    let save = Save::new(&DEVICES, search.tenant, new_name, device)?.replacing(None::<&Device>)?;
    Ok(Command::Batch(Batch(vec![
        Command::Save(delete),
        Command::Save(save),
    ])))
}
