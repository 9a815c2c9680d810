//! The store's format numbers, which appear in the file `format` and in the manifests of backups. A version of the program
//! refuses numbers that it does not know.

/// The current format of an unencrypted store. Every change to the encoding of a record or a chunk raises this number.
pub(crate) const FORMAT: u32 = 5;
/// The current format of a store with encrypted messages. Versions without encryption must refuse it: they would report its
/// mail as damaged.
pub(crate) const ENCRYPTED_FORMAT: u32 = 1005;
/// The current format of an encrypted store that also [encrypts its records](crate::sealing).
pub(crate) const SEALED_FORMAT: u32 = 1105;

/// Store format 4, which differs from the current format only in that message chunks never hold decoded base64. Converting such a
/// store only writes the new format number.
pub(crate) const FORMAT_4: u32 = 4;
const ENCRYPTED_FORMAT_4: u32 = 1004;
const SEALED_FORMAT_4: u32 = 1104;

/// Format 3 has older records, which [`upgrade`](crate::upgrade) converts.
pub(crate) const FORMAT_3: u32 = 3;

/// The format number of a data directory whose records are in a [remote](crate::open::remote) engine.
pub(crate) const REMOTE_FORMAT: u32 = 3000;

/// Maps a format number to the current format of the same kind (plain or encrypted), if this version reads that format without
/// converting records. Returns `None` for any other format.
pub(crate) const fn current_equivalent_format(format: u32) -> Option<u32> {
    match format {
        FORMAT | FORMAT_4 => Some(FORMAT),
        ENCRYPTED_FORMAT | ENCRYPTED_FORMAT_4 => Some(ENCRYPTED_FORMAT),
        SEALED_FORMAT | SEALED_FORMAT_4 => Some(SEALED_FORMAT),
        _ => None,
    }
}
