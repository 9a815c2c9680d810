//! The format of a backup's data files ("segments"): records compressed with zstd, followed by the BLAKE3 hash of the compressed
//! bytes. A record consists of its keyspace (1 byte), the lengths of key and value (4 bytes each, big-endian), the key and the
//! value.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, ErrorKind, Read, Write as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

use invariant::Invariant;

use super::{BackupError, Part};
use crate::{
    disk::{self, NewFile},
    engine::Write,
    key::{Key, Keyspace},
};

const CHECKSUM_OCTETS: u64 = 32;
const BUFFER_OCTETS: usize = 256 << 10;
/// The size in bytes of the largest key or value that is read from a segment file of a backup.
const MAX_KEY_OR_VALUE_BYTES: usize = 16 << 20;

/// Wraps a reader or writer, and hashes and counts the bytes that pass through.
struct HashingStream<T> {
    inner: T,
    hasher: blake3::Hasher,
}

impl<T> HashingStream<T> {
    fn new(inner: T) -> Self {
        let hasher = blake3::Hasher::new();
        Self { inner, hasher }
    }
}

impl<T: io::Write> io::Write for HashingStream<T> {
    fn write(&mut self, octets: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(octets)?;
        let taken = octets
            .get(..written)
            .expect_or_default("a write takes at most its buffer");
        self.hasher.update(taken);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for HashingStream<T> {
    fn read(&mut self, octets: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(octets)?;
        let filled = octets
            .get(..read)
            .expect_or_default("a read fills at most its buffer");
        self.hasher.update(filled);
        Ok(read)
    }
}

/// Writes records into a new segment file, one of the compressed data files of a backup.
pub(super) struct SegmentWriter {
    encoder: zstd::Encoder<'static, HashingStream<BufWriter<NewFile>>>,
}

impl SegmentWriter {
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        path.parent()
            .map_or(Ok(()), |dir| disk::create_dir_all(dir, 0o700))?;
        let file = BufWriter::with_capacity(BUFFER_OCTETS, NewFile::create(path, 0o600)?);
        // Use the fast level 1, because message data is compressed already.
        let encoder = zstd::Encoder::new(HashingStream::new(file), 1)?;
        Ok(Self { encoder })
    }

    pub(super) fn push(&mut self, key: &Key, value: &[u8]) -> io::Result<()> {
        write_record(&mut self.encoder, key, value)
    }

    pub(super) fn finish(self, name: String) -> io::Result<Part> {
        let HashingStream { mut inner, hasher } = self.encoder.finish()?;
        let checksum = *hasher.finalize().as_bytes();
        inner.write_all(&checksum)?;
        inner
            .into_inner()
            .map_err(io::IntoInnerError::into_error)?
            .finish()?;
        Ok(Part {
            name,
            checksum,
            octets: hasher.count() + CHECKSUM_OCTETS,
        })
    }
}

/// Reads the size and the stored checksum of a segment file, without reading its records; `None` if there is no such file.
pub(super) fn read_size_and_checksum(path: &Path, name: &str) -> io::Result<Option<Part>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let octets = file.metadata()?.len();
    let mut checksum = [0; CHECKSUM_OCTETS as usize];
    file.read_exact_at(&mut checksum, octets.saturating_sub(CHECKSUM_OCTETS))?;
    Ok(Some(Part {
        name: name.to_owned(),
        checksum,
        octets,
    }))
}

/// Reads a segment and passes its records to `each`. The records must not be used before this function has succeeded, because
/// the checksum is compared last.
pub(super) fn read(
    path: &Path,
    part: &Part,
    mut each: impl FnMut(Write) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let damaged = |error: io::Error| match error.kind() {
        ErrorKind::NotFound => BackupError::unusable(path, "missing"),
        ErrorKind::Other | ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
            BackupError::unusable(path, format!("damaged: {error}"))
        }
        _ => BackupError::io(path)(error),
    };
    // Also check the checksum stored in the file, because the next backup relies on it when it reuses the segment.
    if read_size_and_checksum(path, &part.name)
        .map_err(damaged)?
        .as_ref()
        != Some(part)
    {
        return Err(BackupError::unusable(path, "damaged: size or checksum is wrong"));
    }

    let file = File::open(path).map_err(damaged)?;
    let compressed = HashingStream::new(file.take(part.octets - CHECKSUM_OCTETS));
    let compressed = BufReader::with_capacity(BUFFER_OCTETS, compressed);
    let mut records = zstd::Decoder::with_buffer(compressed).map_err(damaged)?;
    while let Some(record) = read_record(&mut records).map_err(damaged)? {
        each(record)?;
    }

    let mut compressed = records.finish();
    io::copy(&mut compressed, &mut io::sink()).map_err(damaged)?;
    if *compressed.into_inner().hasher.finalize().as_bytes() != part.checksum {
        return Err(BackupError::unusable(path, "damaged: the checksum is wrong"));
    }
    Ok(())
}

pub(super) fn write_record(to: &mut impl io::Write, key: &Key, value: &[u8]) -> io::Result<()> {
    let space = Keyspace::ALL.iter().position(|space| *space == key.space);
    let space = space.expect_or_default("ALL has every keyspace");
    let [key_length, value_length] =
        [key.bytes.len(), value.len()].map(|length| (length as u32).to_be_bytes());
    to.write_all(&[space as u8])?;
    to.write_all(&key_length)?;
    to.write_all(&value_length)?;
    to.write_all(&key.bytes)?;
    to.write_all(value)
}

pub(super) fn read_record(from: &mut impl Read) -> io::Result<Option<Write>> {
    let mut space = [0];
    if from.read(&mut space)? == 0 {
        return Ok(None);
    }
    let [number] = space;

    let mut read = |octets: usize| {
        let mut buffer = vec![0; octets];
        from.read_exact(&mut buffer).map(|()| buffer)
    };
    let mut lengths = [0; 2];
    for length in &mut lengths {
        let octets = read(4)?.try_into().expect_or_default("four bytes were read");
        *length = u32::from_be_bytes(octets) as usize;
    }

    let space = Keyspace::ALL.get(usize::from(number)).copied();
    let Some(space) = space.filter(|_| lengths.iter().all(|length| *length <= MAX_KEY_OR_VALUE_BYTES)) else {
        return Err(ErrorKind::InvalidData.into());
    };
    let [key, value] = lengths;
    let bytes = read(key)?;
    Ok(Some((Key { space, bytes }, Some(read(value)?.into()))))
}
