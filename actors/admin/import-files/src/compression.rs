//! The compression formats of a single file, such as gzip and xz.

use std::io::{self, BufReader, Read};

/// The memory limit for xz, in KiB. Its highest compression level needs 65 MiB. zstd has a limit of its own, 128 MiB.
const MAX_XZ_MEMORY: u32 = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    Gzip,
    Bzip2,
    Xz,
    Zstd,
}

impl Compression {
    /// Recognises the compression of a file from its first bytes.
    pub(crate) fn of(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Some(Self::Bzip2),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            // pzstd begins with a frame that is skipped.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Reads all streams of a file, as parallel compressors write several.
    pub(crate) fn decoder<'r>(self, packed: impl Read + 'r) -> io::Result<Box<dyn Read + 'r>> {
        Ok(match self {
            Self::Gzip => Box::new(flate2::read::MultiGzDecoder::new(packed)),
            Self::Bzip2 => Box::new(bzip2::read::MultiBzDecoder::new(packed)),
            Self::Xz => Box::new(lzma_rust2::XzReader::new_mem_limit(
                BufReader::new(packed),
                true,
                MAX_XZ_MEMORY,
            )),
            Self::Zstd => Box::new(zstd::Decoder::new(packed)?),
        })
    }
}

/// The name that a file has when it is unpacked.
pub(crate) fn unpacked_name(name: &str) -> &str {
    let endings = [".gz", ".bz2", ".xz", ".zst"];
    let stem = endings.iter().find_map(|ending| name.strip_suffix(ending));
    stem.unwrap_or(name)
}
