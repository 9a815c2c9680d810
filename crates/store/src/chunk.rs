//! The stored form of one chunk: a header of ten bytes, followed by the content. The content may be compressed, and after that
//! may be encrypted. The header, with sizes in bytes:
//!
//! version (1) · method (1) · length before compression (4, big-endian) · CRC-32 of all other bytes (4, big-endian)
//!
//! This module encodes chunks and checks their headers. `blob/decoding.rs` decodes them, with the keys of the store.

pub(crate) mod base64_runs;
pub(crate) mod compression;

use bytes::Bytes;
use invariant::Invariant;
use message::id::{BlobId, TenantId};

use self::compression::compress;
use crate::{
    cipher::{AesKey, ENCRYPTION_OVERHEAD_BYTES, EncryptionError, random},
    options::{Compression, MAX_CHUNK_OCTETS},
};

const VERSION: u8 = 1;
pub(crate) const METHOD_STORED: u8 = 0;
pub(crate) const METHOD_ZSTD: u8 = 1;
/// The value of the header's method byte for a chunk whose base64 lines are stored in decoded form; see [`base64_runs`]. Versions
/// before store format 5 report such a chunk as damaged.
pub(crate) const METHOD_BASE64: u8 = 2;
/// The bit that is set in the method byte of an encrypted chunk.
pub(crate) const ENCRYPTED_BIT: u8 = 0x80;
pub(crate) const HEADER_BYTES: usize = 10;
const CHECKSUM_OFFSET: usize = 6;

/// Identifies a chunk by its tenant, its blob, and its number within the blob.
pub(crate) type ChunkAddress = (TenantId, BlobId, u32);

/// Encrypts the chunks of one blob.
#[derive(Debug)]
pub(crate) struct BlobCipher {
    pub(crate) key: AesKey,
    /// The base value from which each chunk's AES-GCM nonce is derived. It is random for each attempt to write the blob, because
    /// a retry may write other bytes under the same blob id.
    pub(crate) nonce: [u8; 12],
}

/// How the content of a chunk is compressed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Packing {
    None,
    /// Compressed with zstd at the given level.
    Zstd(i32),
    /// Base64 lines, as in attachments, are decoded first, and the result is compressed with zstd at the given level.
    Base64AndZstd(i32),
}

impl Packing {
    pub(crate) const fn new(compression: Compression, may_decode_base64: bool) -> Self {
        match compression {
            Compression::None => Self::None,
            Compression::Zstd(level) if may_decode_base64 => Self::Base64AndZstd(level),
            Compression::Zstd(level) => Self::Zstd(level),
        }
    }
}

/// Encodes a chunk into its stored form, with the first method allowed by `packing` that makes the chunk smaller.
pub(crate) fn encode(raw: &[u8], packing: Packing, cipher: Option<(&BlobCipher, ChunkAddress)>) -> Bytes {
    if let Packing::Base64AndZstd(level) = packing
        && let Some([layout, text, decoded]) = base64_runs::pack(raw, level)
    {
        return assemble_stored_chunk(METHOD_BASE64, raw.len(), &[&layout, &text, &decoded], cipher);
    }
    if let Packing::Zstd(level) | Packing::Base64AndZstd(level) = packing
        && let Some(packed) = compress(raw, level)
    {
        return assemble_stored_chunk(METHOD_ZSTD, raw.len(), &[&packed], cipher);
    }
    assemble_stored_chunk(METHOD_STORED, raw.len(), &[raw], cipher)
}

/// Whether a stored chunk is intact, has content, and is not encrypted.
pub(crate) fn is_unencrypted(stored: &[u8]) -> bool {
    stored.get(1).is_some_and(|method| method & ENCRYPTED_BIT == 0)
        && matches!(verify_and_read_header(stored), Ok((_, 1..)))
}

/// Encrypts a stored chunk. A chunk that is already encrypted, or is damaged, is returned unchanged.
pub(crate) fn encrypt(
    stored: &Bytes,
    tenant_key: AesKey,
    address: ChunkAddress,
) -> Result<Bytes, EncryptionError> {
    let Some((method, length)) = verify_and_read_header(stored)
        .ok()
        .filter(|(method, _)| method & ENCRYPTED_BIT == 0)
    else {
        return Ok(stored.clone());
    };
    let cipher = BlobCipher {
        key: tenant_key.of_blob(address.1),
        nonce: random()?,
    };
    Ok(assemble_stored_chunk(
        method,
        length,
        &[&stored.slice(HEADER_BYTES..)],
        Some((&cipher, address)),
    ))
}

/// Builds a stored chunk: the header, then the parts of `body`, which are encrypted if there is a cipher.
fn assemble_stored_chunk(
    method: u8,
    length: usize,
    body: &[&[u8]],
    cipher: Option<(&BlobCipher, ChunkAddress)>,
) -> Bytes {
    let flag = if cipher.is_some() { ENCRYPTED_BIT } else { 0 };
    let added = if cipher.is_some() {
        ENCRYPTION_OVERHEAD_BYTES
    } else {
        0
    };
    let body_bytes: usize = body.iter().map(|part| part.len()).sum();
    // Allocate exactly the needed size. The storage engine keeps this buffer in its memtable but counts only the used length, so
    // spare capacity would be memory that no limit covers.
    let mut stored = Vec::with_capacity(HEADER_BYTES + body_bytes + added);
    stored.extend_from_slice(&[VERSION, method | flag]);
    let length = u32::try_from(length).expect_or(u32::MAX, "a chunk has at most 256 KiB");
    stored.extend_from_slice(&length.to_be_bytes());
    stored.extend_from_slice(&[0; 4]);

    match cipher {
        Some((cipher, address @ (.., number))) => {
            // XOR the chunk's number into the nonce, so that each chunk of the blob gets another nonce.
            let mut nonce = cipher.nonce;
            for (octet, other) in nonce.iter_mut().zip(number.to_be_bytes()) {
                *octet ^= other;
            }
            let context = authenticated_data(&stored, address);
            match body {
                [whole] => cipher.key.encrypt(nonce, &context, whole, &mut stored),
                parts => cipher.key.encrypt(nonce, &context, &parts.concat(), &mut stored),
            }
        }
        None => {
            for part in body {
                stored.extend_from_slice(part);
            }
        }
    }

    let checksum = checksum(&stored).to_be_bytes();
    if let Some(place) = stored.get_mut(CHECKSUM_OFFSET..HEADER_BYTES) {
        place.copy_from_slice(&checksum);
    }
    Bytes::from(stored)
}

/// The additional authenticated data for a chunk's encryption. It keeps a chunk from being moved to another tenant, blob or
/// position.
pub(crate) fn authenticated_data(stored: &[u8], (tenant, id, number): ChunkAddress) -> Vec<u8> {
    let head = stored
        .get(..CHECKSUM_OFFSET)
        .expect_or_default("the head has been written or checked");
    [
        head,
        &tenant.get().to_be_bytes(),
        id.as_bytes(),
        &number.to_be_bytes(),
    ]
    .concat()
}

/// Verifies a stored chunk, and returns its method byte (how it is compressed and encrypted) and its uncompressed length, or a
/// description of the damage. Needs no key.
pub(crate) fn verify_and_read_header(stored: &[u8]) -> Result<(u8, usize), &'static str> {
    let head = stored.first_chunk::<HEADER_BYTES>().ok_or("too short")?;
    let &[version, method, l0, l1, l2, l3, ..] = head;
    if !has_checksum(stored) {
        return Err("the checksum differs");
    }
    if version != VERSION {
        return Err("the version is unknown");
    }
    let length = u32::from_be_bytes([l0, l1, l2, l3]) as usize;
    if length > MAX_CHUNK_OCTETS {
        return Err("the length is out of bounds");
    }
    Ok((method, length))
}

/// Whether a stored chunk has the right checksum.
#[must_use]
pub fn has_checksum(stored: &[u8]) -> bool {
    stored.get(CHECKSUM_OFFSET..HEADER_BYTES) == Some(&checksum(stored).to_be_bytes())
}

fn checksum(stored: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(stored.get(..CHECKSUM_OFFSET).unwrap_or_default());
    hasher.update(stored.get(HEADER_BYTES..).unwrap_or_default());
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{compression::MIN_COMPRESSED_BYTES, *};
    use crate::blob::{BlobError, Keyring};

    fn decode(stored: &Bytes) -> Result<Bytes, BlobError> {
        let address = (TenantId::new(1), BlobId::from_bytes([0; 16]), 0);
        Keyring::default().open(&|_| Ok(None), address, stored)
    }

    #[test]
    fn a_compressed_chunk_takes_no_more_memory_than_its_length() {
        let stored = Vec::from(encode(&[b'a'; 1 << 16], Packing::Zstd(1), None));
        assert!(stored.capacity() < 100, "{}", stored.capacity());
    }

    #[test]
    fn compresses_where_it_pays() {
        let check = |raw: &[u8], compression, method: u8, most: usize| {
            let stored = encode(raw, compression, None);
            assert_eq!(stored[1], method, "{} octets", raw.len());
            assert!(
                stored.len() <= most,
                "{} octets stored as {}",
                raw.len(),
                stored.len()
            );
            assert_eq!(decode(&stored).unwrap(), raw);
        };
        let text = b"Received: from mail.example.org by mx.example.com\r\n".repeat(100);
        let noise: Vec<u8> = (0..5000_u32)
            .flat_map(|n| *blake3::hash(&n.to_be_bytes()).as_bytes())
            .collect();
        check(b"", Packing::Zstd(1), METHOD_STORED, 10);
        check(&text[..511], Packing::Zstd(1), METHOD_STORED, 521);
        check(&text[..512], Packing::Zstd(1), METHOD_ZSTD, 200);
        check(&text, Packing::Zstd(1), METHOD_ZSTD, 200);
        check(&text, Packing::Zstd(3), METHOD_ZSTD, 200);
        check(&text, Packing::None, METHOD_STORED, text.len() + 10);
        check(
            &noise[..MIN_COMPRESSED_BYTES * 4],
            Packing::Zstd(1),
            METHOD_STORED,
            2058,
        );
        check(&noise, Packing::Zstd(1), METHOD_STORED, noise.len() + 10);

        let attachment = [&[b'Q'; 76][..], b"\r\n"].concat().repeat(100);
        check(&attachment, Packing::Base64AndZstd(1), METHOD_BASE64, 100);
        check(&attachment, Packing::Zstd(1), METHOD_ZSTD, 100);
        check(&text, Packing::Base64AndZstd(1), METHOD_ZSTD, 200);
    }

    #[test]
    fn every_flipped_bit_is_noticed() {
        let text = b"a line of a message\r\n".repeat(40);
        for compression in [Packing::None, Packing::Zstd(1)] {
            let stored = encode(&text, compression, None);
            for at in 0..stored.len() * 8 {
                let mut bent = stored.to_vec();
                bent[at / 8] ^= 1 << (at % 8);
                assert!(decode(&Bytes::from(bent)).is_err(), "bit {at}");
            }
        }
    }

    proptest! {
        #[test]
        fn decoding_gives_back_what_was_encoded(raw in prop::collection::vec(any::<u8>(), 0..5000)) {
            prop_assert_eq!(decode(&encode(&raw, Packing::Zstd(1), None)).unwrap(), raw);
        }

        #[test]
        fn arbitrary_octets_never_panic(stored in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = decode(&Bytes::from(stored));
        }
    }
}
