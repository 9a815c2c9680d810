//! Finds the end of the log when it is opened.
//!
//! The first invalid record ends the log. If a sync mark shows that this record had been synced, the log is damaged and
//! may lack entries that were acknowledged. Otherwise its write was interrupted, and nobody relies on it.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::{
    files::LogFiles,
    format::{self, LogPosition, MANIFEST, VOTE, damaged, file_name, file_number},
    manifest::{LogManifest, Sizes},
};

/// An upper bound on the size of a log file, in bytes.
const MAX_FILE_OCTETS: u64 = 2 * Sizes::DEFAULT.file;

/// Returns the vote, and a manifest of durable records that must be saved before anything is appended.
pub(super) fn recover(files: &dyn LogFiles, sizes: Sizes) -> io::Result<(LogManifest, Option<Bytes>)> {
    // After a kill, file names may be visible that are not yet durable.
    files.sync_directory()?;
    let names = files.names()?;
    let exists = |name: &str| names.iter().any(|other| other == name);
    if !exists(VOTE) && !exists(MANIFEST) {
        files.replace(VOTE, &format::encode_file(&None::<Bytes>)?)?;
    }
    let vote = load_vote(files)?;
    let mut manifest = LogManifest::default();
    if exists(MANIFEST) {
        manifest = load(files, MANIFEST)?;
        let mut needed = (manifest.first_file()..=manifest.tail.file).map(file_name);
        if let Some(name) = needed.find(|name| !exists(name)) {
            return Err(damaged(&name, "is missing"));
        }
        read_tail(files, &mut manifest, sizes)?;
    } else {
        for name in names.iter().filter(|name| file_number(name).is_some()) {
            if files.length(name)? > 0 {
                return Err(damaged(MANIFEST, "is missing"));
            }
        }
    }
    // Intact records may follow a torn one. They must not become part of the log when the gap is overwritten.
    manifest.change_salt();
    Ok((manifest, vote))
}

/// Loads the saved vote. A node without its vote could vote twice in a term. No snapshot repairs that, so the error is not
/// `InvalidData`.
fn load_vote(files: &dyn LogFiles) -> io::Result<Option<Bytes>> {
    load(files, VOTE).map_err(|error| match error.kind() {
        ErrorKind::InvalidData | ErrorKind::NotFound => io::Error::other(format!(
            "the vote of this node is lost ({error}); remove the node from the cluster and join it again"
        )),
        _ => error,
    })
}

fn load<T: DeserializeOwned>(files: &dyn LogFiles, name: &str) -> io::Result<T> {
    format::decode_file(name, &files.read(name, 0, MAX_FILE_OCTETS)?)
}

/// Adds the records that were appended after the manifest was saved.
fn read_tail(files: &dyn LogFiles, manifest: &mut LogManifest, sizes: Sizes) -> io::Result<()> {
    let start = manifest.tail;
    let name = file_name(start.file);
    if files.length(&name)? < start.offset {
        return Err(damaged(&name, "is too short"));
    }
    files.make_durable(&name)?;
    let octets = Bytes::from(files.read(&name, start.offset, MAX_FILE_OCTETS)?);
    let mut rest = octets.clone();
    while let Some(record) = format::take_record(&mut rest, start.salt) {
        manifest.push(&record, sizes);
    }
    let end = manifest.tail.offset;
    let synced = memchr::memmem::find_iter(&octets, &start.salt)
        .filter_map(|at| format::get_mark(octets.get(at..)?, start.salt))
        .fold(start.offset, u64::max);
    if synced > end {
        return Err(damaged(&name, &format!("is damaged at offset {end}")));
    }
    Ok(())
}

/// Purges a damaged log up to and including the record `up_to`. That record must be intact; the records before it need not be.
pub(super) fn purge_damaged(files: &dyn LogFiles, up_to: LogPosition) -> io::Result<()> {
    let mut manifest: LogManifest = load(files, MANIFEST)?;
    let (wanted, tail) = (up_to.index..up_to.index + 1, manifest.tail);
    let record = match manifest.extents_of(&wanted).first() {
        Some(extent) => extent.read(files, &wanted)?.pop(),
        None => {
            let name = file_name(tail.file);
            files.make_durable(&name)?;
            let octets = Bytes::from(files.read(&name, tail.offset, MAX_FILE_OCTETS)?);
            format::find_record(&octets, tail.salt, up_to.index).map(|(at, record)| {
                manifest.tail.offset += at as u64 + format::stored_octets(&record);
                record
            })
        }
    };
    // If the record has another term than the caller expects, the records after it do not belong to the history of the caller's store.
    if record.map(|record| record.position) != Some(up_to) || up_to.index < manifest.indexes().start {
        return Err(io::Error::other(format!(
            "the log does not have entry {}",
            up_to.index
        )));
    }
    manifest.purge(up_to);
    files.replace(MANIFEST, &format::encode_file(&manifest)?)
}

/// Deletes the manifest and all records.
pub(super) fn discard(files: &dyn LogFiles) -> io::Result<()> {
    let names = files.names()?;
    if names.iter().any(|name| name == MANIFEST) {
        // Without the manifest, a missing vote would no longer be noticed.
        load_vote(files)?;
    }
    for name in names
        .iter()
        .filter(|name| *name == MANIFEST || file_number(name).is_some())
    {
        files.remove(name)?;
    }
    files.sync_directory()
}
