//! Opening a store whose records are in a remote engine. Its data directory has no mail and may be new. If it is not, its mark
//! shows whether the database has lost commands.

use std::{fs, io, path::Path, time::Instant};

use super::{
    FORMAT_TITLE, Layout, OpenError, OpenReport, Opened, accepted_loss::AcceptedLoss, format::REMOTE_FORMAT,
    lost,
};
use crate::{
    disk,
    engine::{StoreError, remote::RemoteEngine},
    key::{Key, Keyspace},
    options::Options,
    read::bucket::fingerprint,
    rebuild::advance_counters,
    sequence::{self, Mark},
    shard::SHARD_MARKS,
    space::SpaceGauge,
    view::View,
};

/// The file that names the store which a data directory was last used with.
const FINGERPRINT_FILE: &str = "fingerprint";

/// Exists while a backup is restored into the engine.
pub(crate) fn restoring_key() -> Key {
    Key::new(Keyspace::Meta, b"restoring")
}

/// Refuses a data directory that has a store of its own, whose mail would seem to be gone.
pub fn check_dir(dir: &Path) -> Result<(), OpenError> {
    let format = Layout::of(dir).format;
    match disk::read_number(&format, FORMAT_TITLE) {
        Ok(REMOTE_FORMAT) => Ok(()),
        Ok(_) => Err(refusal(
            dir,
            "it has a store of its own: take a backup without store.postgres, and restore that with store.postgres and a \
             new data directory",
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(OpenError::io(&format)(error)),
    }
}

/// Refuses a data directory that another process has open. That one has the database too, so waiting for it would be a mistake.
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

    let unavailable = |why: StoreError| refusal(dir, why);
    if engine.get(&restoring_key()).map_err(unavailable)?.is_some() {
        let why = "a restore into the database was interrupted; repeat it with an empty data directory";
        return Err(refusal(dir, why));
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

    let followed = AcceptedLoss::of_directory(dir).map_err(OpenError::io(dir))?;
    let recorded = AcceptedLoss::of_database(&engine).map_err(unavailable)?;
    let is_covered = promised == 0
        || recorded
            .covers(&layout.mark)
            .map_err(OpenError::io(&layout.mark))?;
    if recorded.at > followed.at && is_covered {
        recorded.follow(dir, &mut mark).map_err(OpenError::io(dir))?;
        if promised > 0 {
            tracing::warn!("a loss of data was accepted on another node; continuing without the lost data");
        }
        promised = recorded.sequence;
    }

    // The sequence lacks the commands of a shard that is down. Each shard is compared with its own mark before it is used.
    if View::from(engine.snapshot()).skip_unavailable().is_partial() {
        if options.accept_truncation {
            return Err(refusal(
                dir,
                "a loss can be accepted only while all shards answer",
            ));
        }
        sequence = sequence.max(promised);
    }

    let mut loss = loss_in_shards(dir, &engine)?;
    if let Some(loss) = loss.as_ref().filter(|_| !options.accept_truncation) {
        let reason = format!(
            "{loss}; if that is the right database, continue without the lost data with \
             `angarium check store --accept-truncation` while all shards answer"
        );
        return Err(refusal(dir, reason));
    }

    if loss.is_none() && sequence < promised {
        loss = Some(lost(promised, sequence));
    }
    if loss.is_none() && recorded.at < followed.at {
        loss = Some("it is from before the last loss that was accepted".to_owned());
    }
    if let Some(loss) = loss.as_ref().filter(|_| !options.accept_truncation) {
        let why = format!(
            "the database has lost data, or is another one: {loss}; check store.postgres, or continue without the lost \
             data with `angarium check store --accept-truncation`"
        );
        return Err(refusal(dir, why));
    }

    // Also without a known loss: a new data directory cannot tell that the database was restored to an earlier time.
    if options.accept_truncation {
        let has_shards = !engine.shard_sequences().is_empty();
        if has_shards {
            super::claims::repair(&engine).map_err(unavailable)?;
        }

        let accepted = AcceptedLoss::accept(&engine, followed, sequence).map_err(unavailable)?;
        accepted.follow(dir, &mut mark).map_err(OpenError::io(dir))?;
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

/// Names each shard that is behind its own mark, with its setting. The sum of all shards cannot tell which one that is.
fn loss_in_shards(dir: &Path, engine: &impl RemoteEngine) -> Result<Option<String>, OpenError> {
    let mut losses = Vec::new();
    for (name, sequence) in engine.shard_sequences() {
        let path = dir.join(SHARD_MARKS).join(&name);
        let promised = match Mark::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read.map_err(OpenError::io(&path))?,
        };

        if sequence < promised {
            let setting = match name.as_str() {
                "main" => "store.postgres".to_owned(),
                _ => format!("shards.{name}.postgres"),
            };
            let loss = lost(promised, sequence);
            losses.push(format!(
                "shard {name}: the database has lost data ({setting}): {loss}"
            ));
        }
    }
    Ok((!losses.is_empty()).then(|| losses.join("; ")))
}

/// Refuses the database of another store. Returns the fingerprint if the data directory has yet to record it.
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
        Ok(_) if !options.accept_truncation => Err(refusal(
            dir,
            "the database is another one than this data directory was used with; check store.postgres, or use an empty data directory",
        )),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(OpenError::io(&path)(error)),
        _ => Ok(Some(found)),
    }
}

pub(super) fn refusal(dir: &Path, why: impl ToString) -> OpenError {
    OpenError::io(dir)(io::Error::other(why.to_string()))
}
