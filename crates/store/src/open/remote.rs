//! Opens a store whose records are in a remote engine. The data directory holds no mail, and may be new. In a data directory that
//! was used before, the saved sequence number (the file `mark`) shows whether the database has lost commands.

use std::{fs, io, path::Path, time::Instant};

use super::{OpenReport, Opened, accepted_loss::AcceptedLoss, describe_loss};
use crate::{
    disk,
    engine::{StoreError, remote::RemoteEngine, sequence},
    format::REMOTE_FORMAT,
    key::{Key, Keyspace},
    layout::{FORMAT_TITLE, Layout, OpenError, SHARD_MARKS_FOLDER, refusal_error},
    mark::Mark,
    options::Options,
    read::bucket::fingerprint,
    rebuild::advance_counters,
    space::SpaceGauge,
    view::View,
};

/// The file with the fingerprint of the store that the data directory was last used with.
const FINGERPRINT_FILE: &str = "fingerprint";

/// The key of a marker record that exists while a backup is being restored into the database.
pub(crate) fn restoring_key() -> Key {
    Key::new(Keyspace::Meta, b"restoring")
}

/// Refuses a data directory that has a local store. With a remote engine, the mail in that store would seem to be gone.
pub fn check_dir(dir: &Path) -> Result<(), OpenError> {
    let format = Layout::of(dir).format;
    match disk::read_number(&format, FORMAT_TITLE) {
        Ok(REMOTE_FORMAT) => Ok(()),
        Ok(_) => Err(refusal_error(
            dir,
            "it has a store of its own: take a backup without store.postgres, and restore that with store.postgres and a \
             new data directory",
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(OpenError::io(&format)(error)),
    }
}

/// Refuses a data directory that another process has open. That process also holds the database's lock, so waiting for the
/// database would be a mistake.
pub fn check_unused(dir: &Path) -> Result<(), OpenError> {
    let layout = Layout::of(dir);
    if layout.lock.exists() {
        layout.lock()?;
    }
    Ok(())
}

pub(crate) fn open<E: RemoteEngine>(
    dir: &Path,
    engine: E,
    options: &Options,
) -> Result<Opened<E>, OpenError> {
    let start = Instant::now();
    let layout = Layout::of(dir);
    disk::create_dir_all(dir, 0o700).map_err(OpenError::io(dir))?;
    let lock = layout.lock()?;
    check_dir(dir)?;

    let unavailable = |error: StoreError| refusal_error(dir, error);
    if engine.get(&restoring_key()).map_err(unavailable)?.is_some() {
        let reason = "a restore into the database was interrupted; repeat it with an empty data directory";
        return Err(refusal_error(dir, reason));
    }
    let mut sequence = engine
        .get(&sequence::key())
        .and_then(sequence::decode)
        .map_err(unavailable)?;

    if !layout.format.exists() {
        layout.write_format(REMOTE_FORMAT)?;
    }
    disk::create_dir_all(&layout.store, 0o700).map_err(OpenError::io(&layout.store))?;
    let gauge = SpaceGauge::new(dir, options.reserve_octets, options.reserve_file_octets);
    let gauge = gauge.map_err(OpenError::io(dir))?;
    let (mut mark, mut promised) = Mark::open(&layout.mark).map_err(OpenError::io(&layout.mark))?;

    let new_fingerprint = check_fingerprint(dir, &engine, options)?;

    // If an administrator has accepted a loss of data on another node since this node last ran, lower the sequence number saved
    // in this node's data directory too.
    let followed = AcceptedLoss::read_from_directory(dir).map_err(OpenError::io(dir))?;
    let recorded = AcceptedLoss::read_from_database(&engine).map_err(unavailable)?;
    let is_covered = promised == 0
        || recorded
            .applies_to_node(&layout.mark)
            .map_err(OpenError::io(&layout.mark))?;
    if recorded.at > followed.at && is_covered {
        recorded
            .apply_to_data_directory(dir, &mut mark)
            .map_err(OpenError::io(dir))?;
        if promised > 0 {
            tracing::warn!("a loss of data was accepted on another node; continuing without the lost data");
        }
        promised = recorded.sequence;
    }

    // While a shard is down, `sequence` lacks that shard's commands, so it cannot be compared with the saved total of all shards.
    // Instead, each shard is compared with its own saved sequence number before it is used.
    if View::from(engine.snapshot()).skip_unavailable().is_partial() {
        if options.accept_truncation {
            return Err(refusal_error(
                dir,
                "a loss can be accepted only while all shards answer",
            ));
        }
        sequence = sequence.max(promised);
    }

    let mut loss = loss_in_shards(dir, &engine)?;
    if let Some(loss) = &loss
        && !options.accept_truncation
    {
        let reason = format!(
            "{loss}; if that is the right database, continue without the lost data with \
             `angarium check store --accept-truncation` while all shards answer"
        );
        return Err(refusal_error(dir, reason));
    }

    // No single shard has lost commands. Now check whether the database as a whole has fewer commands than this data directory
    // has recorded as durable.
    if loss.is_none() && sequence < promised {
        loss = Some(describe_loss(promised, sequence));
    }
    if loss.is_none() && recorded.at < followed.at {
        loss = Some("it is from before the last loss that was accepted".to_owned());
    }
    if let Some(loss) = &loss
        && !options.accept_truncation
    {
        let reason = format!(
            "the database has lost data, or is another one: {loss}; check store.postgres, or continue without the lost \
             data with `angarium check store --accept-truncation`"
        );
        return Err(refusal_error(dir, reason));
    }

    // The administrator's acceptance of a data loss is recorded even if no loss is known, because a new data directory cannot
    // tell that the database was restored to an earlier time.
    if options.accept_truncation {
        let has_shards = !engine.shard_sequences().is_empty();
        if has_shards {
            super::claims::repair_name_claims(&engine).map_err(unavailable)?;
        }

        let accepted = AcceptedLoss::accept(&engine, followed, sequence).map_err(unavailable)?;
        accepted
            .apply_to_data_directory(dir, &mut mark)
            .map_err(OpenError::io(dir))?;
    }
    if let Some(age) = options.backup_age {
        advance_counters(&engine, age).map_err(unavailable)?;
    }
    if sequence != promised {
        mark.update(|mark| mark.reset(sequence));
    }

    if let Some(fingerprint) = new_fingerprint {
        let path = dir.join(FINGERPRINT_FILE);
        disk::write_file(&path, 0o644, fingerprint.as_bytes()).map_err(OpenError::io(&path))?;
    }

    let report = OpenReport {
        created: sequence == 0,
        sequence,
        took: start.elapsed(),
        accepted_loss: loss,
        ..OpenReport::default()
    };
    Ok(Opened {
        engine,
        mark,
        gauge,
        lock,
        report,
    })
}

/// Describes each shard that has lost commands, with the setting that names its database. A shard has lost commands if its
/// sequence number is lower than the number that this node has saved for it. The saved total of all shards could not tell which
/// shard is affected.
fn loss_in_shards(dir: &Path, engine: &impl RemoteEngine) -> Result<Option<String>, OpenError> {
    let mut losses = Vec::new();
    for (name, sequence) in engine.shard_sequences() {
        let path = dir.join(SHARD_MARKS_FOLDER).join(&name);
        let promised = match Mark::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read.map_err(OpenError::io(&path))?,
        };

        if sequence < promised {
            let setting = match name.as_str() {
                "main" => "store.postgres".to_owned(),
                _ => format!("shards.{name}.postgres"),
            };
            let loss = describe_loss(promised, sequence);
            losses.push(format!(
                "shard {name}: the database has lost data ({setting}): {loss}"
            ));
        }
    }

    if losses.is_empty() {
        return Ok(None);
    }
    Ok(Some(losses.join("; ")))
}

/// Refuses a database that holds another store than the data directory was used with. Returns the store's fingerprint if the
/// data directory has yet to record it.
fn check_fingerprint(
    dir: &Path,
    engine: &impl RemoteEngine,
    options: &Options,
) -> Result<Option<String>, OpenError> {
    // A new store has no fingerprint yet, and a damaged record must not keep `check store` from running.
    let Ok(Some(found)) = fingerprint(&View::from(engine.snapshot())) else {
        return Ok(None);
    };
    let found = found.to_string();

    let path = dir.join(FINGERPRINT_FILE);
    match fs::read(&path) {
        Ok(known) if known == found.as_bytes() => Ok(None),
        Ok(_) if !options.accept_truncation => Err(refusal_error(
            dir,
            "the database is another one than this data directory was used with; check store.postgres, or use an empty data directory",
        )),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(OpenError::io(&path)(error)),
        _ => Ok(Some(found)),
    }
}
