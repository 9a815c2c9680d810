//! The files of a backup of format 1: its manifest, and its segments of records.

use std::{fs, io::ErrorKind, path::Path};

use bytes::Bytes;
use message::time::Timestamp;
use store::{
    backup::{BackupError, Manifest, Part},
    key::{Key, Keyspace},
};

use crate::{
    files::{io_error, unusable},
    journal::take,
};

/// Parses lines of text, the last of which has the BLAKE3 of the others; `None` if they are damaged.
pub(crate) fn parse(file: &[u8]) -> Option<Manifest> {
    let text = std::str::from_utf8(file).ok()?;
    let (body, checksum) = text.strip_suffix('\n')?.rsplit_once("end ")?;
    if blake3::hash(body.as_bytes()) != blake3::Hash::from_hex(checksum).ok()? {
        return None;
    }

    let mut lines = body.strip_prefix("angarium backup 1\n")?.lines();
    let mut number = |name: &str| lines.next()?.strip_prefix(name)?.parse::<u64>().ok();
    Some(Manifest {
        format: number("format ")?.try_into().ok()?,
        sequence: number("sequence ")?,
        at: Timestamp::from_millis(number("at ")?),
        records: number("records ")?,
        parts: lines.map(parse_part).collect::<Option<_>>()?,
    })
}

fn parse_part(line: &str) -> Option<Part> {
    let words: Vec<_> = line.split(' ').collect();
    let ["segment", "rows" | "chunks", name, checksum, size] = words.as_slice() else {
        return None;
    };
    Some(Part {
        // The name becomes part of a path, so it is accepted only as a hexadecimal hash.
        name: blake3::Hash::from_hex(name).ok()?.to_hex().to_string(),
        checksum: blake3::Hash::from_hex(checksum).ok()?.into(),
        octets: size.parse().ok()?,
    })
}

/// The records of a segment in the folder `segments`. It has at most 256 MiB, and mostly far less.
///
/// The file has eight bytes that say its kind, the records, and the BLAKE3 of both. Records other than chunks of messages are
/// compressed together.
pub(crate) fn read_segment(segments: &Path, part: &Part) -> Result<Vec<(Key, Bytes)>, BackupError> {
    let path = segments
        .join(part.name.get(..2).unwrap_or_default())
        .join(&part.name);
    let file = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Err(unusable(&path, "missing")),
        file => Bytes::from(file.map_err(io_error(&path))?),
    };

    let summed = file.strip_suffix(&part.checksum);
    let summed = summed.filter(|summed| blake3::hash(summed) == part.checksum);
    let summed = summed.ok_or_else(|| unusable(&path, "damaged: the checksum is wrong"))?;

    let records = match summed.split_first_chunk() {
        Some((b"angchks1", chunks)) => parse_records(&file.slice_ref(chunks)),
        Some((b"angrows1", packed)) => zstd::decode_all(packed)
            .ok()
            .and_then(|rows| parse_records(&rows.into())),
        _ => None,
    };
    records.ok_or_else(|| unusable(&path, "damaged: its records cannot be read"))
}

/// A record is its keyspace (1), the lengths of key and value (4 each, big-endian), key and value.
fn parse_records(all: &Bytes) -> Option<Vec<(Key, Bytes)>> {
    let mut rest: &[u8] = all;
    let mut records = Vec::new();
    while let Some([space]) = take(&mut rest) {
        let space = *Keyspace::ALL.get(usize::from(space))?;
        let key_length = u32::from_be_bytes(take(&mut rest)?);
        let value_length = u32::from_be_bytes(take(&mut rest)?);

        let key = rest.split_off(..key_length as usize)?;
        let value = rest.split_off(..value_length as usize)?;
        records.push((Key::new(space, key), all.slice_ref(value)));
    }
    Some(records)
}
