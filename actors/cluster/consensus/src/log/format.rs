//! The names and the binary format of the log's files. Numbers are big-endian.
//!
//! ```text
//! 0000000007.log   records, a sync mark, then zeros or the contents from before the file was reused
//!   sync mark      salt (8), offset up to which the file was durable when this was written (8), CRC-32 (4)
//!   record         sync mark, CRC-32 of the salt and the rest (4), term (8), index (8), kind (1), length (4), data
//! manifest, vote   version (1), value in postcard, CRC-32 (4)
//! ```
//!
//! A reused or truncated file has old records with correct checksums, and terms and indexes do not reveal all of them.
//! So the salt changes with every file, truncation and start, and the manifest says which salt is valid where. The vote
//! has its own file, so that it survives when a damaged log is deleted.

use std::io::{self, ErrorKind};

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The largest data of a record.
pub const MAX_RECORD_OCTETS: usize = 24 << 20;
pub(super) const MANIFEST: &str = "manifest";
pub(super) const VOTE: &str = "vote";
/// The format version of the manifest. It also applies to the records.
const VERSION: u8 = 1;
pub(super) const MARK_OCTETS: usize = 20;
const FIELD_OCTETS: usize = 21;
const HEADER_OCTETS: usize = MARK_OCTETS + 4 + FIELD_OCTETS;

/// Distinguishes current records from older ones in the same file. It is random, so that the text of a message cannot
/// imitate a record.
pub(super) type Salt = [u8; 8];

/// Identifies a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The term of the leader that created the record.
    pub term: u64,
    /// The record's sequence number in the log.
    pub index: u64,
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecord {
    /// The record's term and index.
    pub position: LogPosition,
    /// Tells the caller how to interpret the data.
    pub kind: u8,
    /// The payload, of at most [`MAX_RECORD_OCTETS`] bytes.
    pub data: Bytes,
}

pub(super) fn file_name(number: u64) -> String {
    format!("{number:010}.log")
}

pub(super) fn file_number(name: &str) -> Option<u64> {
    name.strip_suffix(".log")?.parse().ok()
}

pub(super) fn damaged(name: &str, problem: &str) -> io::Error {
    io::Error::new(
        ErrorKind::InvalidData,
        format!("the file {name} of the replication log {problem}"),
    )
}

/// The size of a record in a file.
pub(super) fn stored_octets(record: &LogRecord) -> u64 {
    (HEADER_OCTETS + record.data.len()) as u64
}

pub(super) fn put_mark(out: &mut Vec<u8>, salt: Salt, synced: u64) {
    out.put_slice(&salt);
    out.put_u64(synced);
    out.put_u32(checksum(&[&salt, &synced.to_be_bytes()]));
}

/// The offset in the sync mark that `octets` begin with, if it is intact and has this salt.
pub(super) fn get_mark(octets: &[u8], salt: Salt) -> Option<u64> {
    let mut rest = octets.strip_prefix(&salt)?;
    let synced = rest.try_get_u64().ok()?;
    (rest.try_get_u32().ok()? == checksum(&[&salt, &synced.to_be_bytes()])).then_some(synced)
}

pub(super) fn put_record(out: &mut Vec<u8>, salt: Salt, synced: u64, record: &LogRecord) {
    let mut fields = [0; FIELD_OCTETS];
    let mut rest = fields.as_mut_slice();
    rest.put_u64(record.position.term);
    rest.put_u64(record.position.index);
    rest.put_u8(record.kind);
    rest.put_u32(record.data.len() as u32);
    put_mark(out, salt, synced);
    out.put_u32(checksum(&[&salt, &fields, &record.data]));
    out.put_slice(&fields);
    out.put_slice(&record.data);
}

/// Removes the first record from `octets`, if it is intact and has this salt.
pub(super) fn take_record(octets: &mut Bytes, salt: Salt) -> Option<LogRecord> {
    get_mark(octets, salt)?;
    let mut header = octets.get(MARK_OCTETS..HEADER_OCTETS)?;
    let (expected, fields) = (header.get_u32(), header);
    let position = LogPosition {
        term: header.get_u64(),
        index: header.get_u64(),
    };
    let (kind, length) = (header.get_u8(), header.get_u32() as usize);
    if checksum(&[&salt, fields, octets.get(HEADER_OCTETS..)?.get(..length)?]) != expected {
        return None;
    }
    octets.advance(HEADER_OCTETS);
    Some(LogRecord {
        position,
        kind,
        data: octets.split_to(length),
    })
}

/// The offset of the intact record with this index, even if records before it are damaged.
pub(super) fn find_record(octets: &Bytes, salt: Salt, index: u64) -> Option<(usize, LogRecord)> {
    memchr::memmem::find_iter(octets, &salt)
        .filter_map(|at| Some((at, take_record(&mut octets.slice(at..), salt)?)))
        .find(|(_, record)| record.position.index == index)
}

/// The contents of the manifest's or the vote's file.
pub(super) fn encode_file(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut octets = vec![VERSION];
    postcard::to_extend(value, &mut octets).map_err(io::Error::other)?;
    octets.put_u32(checksum(&[&octets]));
    Ok(octets)
}

pub(super) fn decode_file<T: DeserializeOwned>(name: &str, octets: &[u8]) -> io::Result<T> {
    let intact = octets
        .split_last_chunk()
        .filter(|(body, sum)| checksum(&[body]) == u32::from_be_bytes(**sum));
    match intact {
        Some(([VERSION, value @ ..], _)) => {
            postcard::from_bytes(value).map_err(|_| damaged(name, "is malformed"))
        }
        Some(([version, ..], _)) => Err(io::Error::new(
            ErrorKind::Unsupported,
            format!("the replication log has format {version}, and this program reads format {VERSION}"),
        )),
        _ => Err(damaged(name, "has a wrong checksum")),
    }
}

fn checksum(parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}
