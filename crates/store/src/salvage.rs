//! Salvage: copies everything that can still be read from a damaged store into a new store.

mod sealed;

use std::{cell::Cell, fs::File, path::Path};

use bytes::Bytes;
use invariant::Invariant;

pub use crate::rebuild::{is_derived, rebuild};
use crate::{
    backup::{BackupError, NewStore},
    disk::Lock,
    engine::{
        Engine, StoreError,
        fjall::{files, journal::Journals},
        sequence,
    },
    format::FORMAT,
    key::{Key, Keyspace, blob::BLOBS, encryption::sealed_marker_key},
    layout::{Layout, OpenError},
    mark::Mark,
    rebuild::hold_all_tenants,
    sealing::is_sealed_record,
    upgrade::upgrade,
    verify::{CheckSummary, verify_records},
};

/// A report about the progress or the losses of a salvage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SalvageEvent {
    /// The number of records that were read so far.
    Read(u64),
    /// A description of something that cannot be read, or is not complete.
    Lost(String),
}

/// Copies everything that can still be read from the store in `from` into the new data directory `to`. The damaged store is
/// only read.
///
/// Encrypted records are only copied. [`Store::finish_salvage`](crate::store::Store::finish_salvage) repairs them later, with
/// the key.
///
/// # Errors
/// Fails if the damaged store is in use or does not exist, or if the new store cannot be written. The salvage can then be
/// started again.
pub fn salvage(from: &Path, to: &Path, report: &dyn Fn(SalvageEvent)) -> Result<CheckSummary, BackupError> {
    let layout = Layout::of(from);
    let lock = File::open(&layout.lock).ok().map(Lock::try_take).transpose();
    let _lock = lock.map_err(|_| OpenError::InUse {
        path: layout.lock.clone(),
        pid: None,
    })?;
    if let Err(error @ OpenError::Format { .. }) = layout.read_format() {
        return Err(error.into());
    }

    let lost = |what| report(SalvageEvent::Lost(what));
    let mut store = NewStore::begin(to)?;
    let mut read = 0;
    let mut is_sealed = false;
    let copy = |(key, value): (Key, Option<Bytes>)| {
        is_sealed |= value.as_deref().is_some_and(is_sealed_record);
        read += 1;
        report(SalvageEvent::Read(read));
        if is_derived(&key) {
            Ok(())
        } else {
            store.write((key, value))
        }
    };

    // Find out whether legal holds may have been lost. No other record refers to a legal hold, so its loss would go unnoticed.
    // Therefore assume a loss unless all damage is known to lie in keyspaces that contain no holds.
    let may_lack_holds = Cell::new(!has_intact_journals(&layout.store));
    let unreadable = |what: String| {
        if !is_loss_outside_directory_keyspace(&layout.store, &what) {
            may_lack_holds.set(true);
        }
        lost(what);
    };
    files::read_all_records(&layout.store, copy, &unreadable)?;

    let engine = store.engine()?;
    let newest = sequence::decode(engine.get(&sequence::key())?).unwrap_or(0);
    let promised = Mark::read(&layout.mark).unwrap_or(0);
    if newest < promised {
        let commands = promised - newest;
        lost(format!(
            "the newest {commands} commands, with their mail and changes"
        ));
    }

    let may_lack_holds = may_lack_holds.get() || newest < promised;
    let summary = if is_sealed || engine.get(&sealed_marker_key())?.is_some() {
        let messages = BLOBS.keys(&engine.snapshot().into())?.count() as u64;
        sealed::postpone_repair(from, &mut store, may_lack_holds)?;
        CheckSummary {
            records: read,
            messages,
            ..CheckSummary::default()
        }
    } else {
        upgrade(engine)?;
        repair(engine, may_lack_holds, &lost)?
    };
    store.finish(newest.max(promised), FORMAT)?;
    Ok(summary)
}

/// Rebuilds a consistent store from the copied records, and verifies the result.
fn repair(
    engine: &dyn Engine,
    may_lack_holds: bool,
    lost: &dyn Fn(String),
) -> Result<CheckSummary, StoreError> {
    rebuild(engine, lost)?;
    if may_lack_holds {
        hold_all_tenants(engine, lost)?;
    }

    let mut found = |finding: crate::verify::Finding| lost(finding.to_string());
    let proceed = &mut |_: &CheckSummary| std::ops::ControlFlow::Continue(());
    let summary = verify_records(&engine.snapshot().into(), &mut found, proceed)?;
    Ok(summary.expect_or_default("nothing stops the check"))
}

/// Whether the journals pass their checksums. Salvage itself ignores the checksums of batches, and so would not notice a
/// damaged key.
fn has_intact_journals(store: &Path) -> bool {
    Journals::check(store).is_ok_and(|journals| {
        !journals.is_empty() && journals.damage.is_none() && journals.torn_octets() == 0
    })
}

/// Whether the data loss that the text `loss` describes is known not to affect legal holds. That is so if the text names the
/// files of a keyspace other than `Directory`, where legal holds are stored.
fn is_loss_outside_directory_keyspace(store: &Path, loss: &str) -> bool {
    Keyspace::ALL.into_iter().zip(1..).any(|(space, number)| {
        let files = store.join(format!("keyspaces/{number}"));
        space != Keyspace::Directory && loss.contains(&*files.to_string_lossy())
    })
}
