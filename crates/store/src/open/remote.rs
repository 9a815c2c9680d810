//! Opening a store whose records are in a remote engine. Its data directory has no mail and may be new. If it is not, its mark
//! shows whether the database has lost commands.

use std::{io, path::Path, time::Instant};

use super::{
    FORMAT_TITLE, Layout, OpenError, OpenReport, Opened, REMOTE_FORMAT, accepted_loss::AcceptedLoss, lost,
};
use crate::{
    disk,
    engine::{StoreError, remote::RemoteEngine},
    key::{Key, Keyspace},
    options::Options,
    rebuild::advance_counters,
    sequence::{self, Mark},
    space::SpaceGauge,
    view::View,
};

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

    let followed = AcceptedLoss::of_directory(dir).map_err(OpenError::io(dir))?;
    let recorded = AcceptedLoss::of_database(&engine).map_err(unavailable)?;
    if recorded.at > followed.at {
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

    let mut loss = (sequence < promised).then(|| lost(promised, sequence));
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
        let accepted = AcceptedLoss::accept(&engine, followed, sequence).map_err(unavailable)?;
        accepted.follow(dir, &mut mark).map_err(OpenError::io(dir))?;
    }
    if let Some(age) = options.backup_age {
        advance_counters(&engine, age).map_err(unavailable)?;
    }
    if sequence != promised {
        mark.update(|mark| mark.reset(sequence));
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

pub(super) fn refusal(dir: &Path, why: impl ToString) -> OpenError {
    OpenError::io(dir)(io::Error::other(why.to_string()))
}
