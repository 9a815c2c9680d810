//! Copies what can be read of a damaged old store.

use std::path::Path;

use store::{
    backup::BackupError,
    engine::{Engine as _, Snapshot},
    key::{Key, KeyRange, Keyspace},
    open::OpenError,
    salvage::SalvageEvent,
    verify::CheckSummary,
};

use crate::{
    conversion::is_old,
    files::{Lock, Scratch, unusable},
    new_store::NewStore,
    old_store::{AfterDamage, OldStore},
};

/// Like [`store::salvage::salvage`], for a store of any format.
///
/// # Errors
/// Fails in the same cases as that function, and also if the store has format 1 or 2 and the engine cannot open it.
pub fn salvage(from: &Path, to: &Path, report: &dyn Fn(SalvageEvent)) -> Result<CheckSummary, BackupError> {
    if !is_old(from) {
        return store::salvage::salvage(from, to, report);
    }
    let lost = |what| report(SalvageEvent::Lost(what));
    let _lock = Lock::take(from)?;
    let scratch = Scratch::beside(to)?;

    let old = match OldStore::open(from, &scratch.dir.join("twin"), AfterDamage::Continue) {
        Err(BackupError::Open(OpenError::Damaged { path, why })) => {
            let why = format!(
                "a store of this format cannot be salvaged after such damage ({why}): restore a backup"
            );
            return Err(unusable(&path, why));
        }
        opened => opened?,
    };
    if let Some(why) = &old.loss {
        lost(format!("commands, with their mail and changes: {why}"));
    }

    let converted = scratch.dir.join("new");
    let mut new = NewStore::open(&converted)?;
    for space in Keyspace::with_tables() {
        copy_readable(&*old.engine.snapshot(), space, &mut new, &lost)?;
    }
    new.finish(old.sequence)?;
    store::salvage::salvage(&converted, to, report)
}

fn copy_readable(
    old: &dyn Snapshot,
    space: Keyspace,
    new: &mut NewStore,
    lost: &dyn Fn(String),
) -> Result<(), BackupError> {
    let mut copy = |key: Key| match old.get(&key) {
        Ok(value) => new.add(key, value.unwrap_or_default()),
        Err(why) => {
            lost(format!("record {key}: {why}"));
            Ok(())
        }
    };

    let all = KeyRange::all(space);
    for key in old.keys(&all) {
        match key {
            Ok(key) => copy(Key::new(space, key))?,
            Err(why) => {
                lost(format!("records of keyspace {}: {why}", space.name()));
                // A scan cannot pass the damage, so the rest is read from the end.
                let mut from_end = old.keys(&all).rev().map_while(Result::ok);
                return from_end.try_for_each(|key| copy(Key::new(space, key)));
            }
        }
    }
    Ok(())
}
