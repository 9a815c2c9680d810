//! The numbers of the store's formats, in the file `format` and in the manifests of backups. A version refuses those it does not know.

/// Every change of a record or a chunk raises it.
pub(crate) const FORMAT: u32 = 5;
/// The same for an encrypted store. Versions without encryption must refuse it: they would take its mail for damaged.
pub(crate) const ENCRYPTED_FORMAT: u32 = 1005;
/// The same for a store that also [seals](crate::sealing) its records.
pub(crate) const SEALED_FORMAT: u32 = 1105;

/// The same as today's, but without decoded base64 in chunks. Its conversion only writes the new number.
pub(crate) const FORMAT_4: u32 = 4;
const ENCRYPTED_FORMAT_4: u32 = 1004;
const SEALED_FORMAT_4: u32 = 1104;

/// [`upgrade`](crate::upgrade) converts its records.
pub(crate) const FORMAT_3: u32 = 3;

/// A data directory whose records are in a [remote](super::remote) engine.
pub(super) const REMOTE_FORMAT: u32 = 3000;

/// Today's number for a format that is read as it is.
pub(crate) const fn newest_of(format: u32) -> Option<u32> {
    match format {
        FORMAT | FORMAT_4 => Some(FORMAT),
        ENCRYPTED_FORMAT | ENCRYPTED_FORMAT_4 => Some(ENCRYPTED_FORMAT),
        SEALED_FORMAT | SEALED_FORMAT_4 => Some(SEALED_FORMAT),
        _ => None,
    }
}
