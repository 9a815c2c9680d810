//! Turns a stored chunk back into message data: the reverse of [`crate::chunk::encode`], whose module describes the format.

use bytes::Bytes;

use super::{
    BlobError,
    keyring::{KeyRecords, Keyring},
};
use crate::{
    chunk::{
        ChunkAddress, ENCRYPTED_BIT, HEADER_BYTES, METHOD_BASE64, METHOD_STORED, METHOD_ZSTD,
        authenticated_data, base64_runs, compression::decompress, verify_and_read_header,
    },
    cipher::EncryptionError,
};

impl Keyring {
    /// Verifies, decrypts and decompresses a stored chunk.
    pub(crate) fn open(
        &self,
        records: KeyRecords<'_>,
        address: ChunkAddress,
        stored: &Bytes,
    ) -> Result<Bytes, BlobError> {
        let (tenant, id, chunk) = address;
        let damaged = |why| BlobError::Damaged { id, chunk, why };
        let (method, length) = verify_and_read_header(stored).map_err(damaged)?;
        let mut body = stored.slice(HEADER_BYTES..);

        if method & ENCRYPTED_BIT != 0 {
            let key = self.tenant_key(records, tenant)?.of_blob(id);
            // The chunk's checksum is correct, so a failure to decrypt means that the encryption key is wrong, not that the chunk
            // is damaged.
            let plain = key.decrypt(&authenticated_data(stored, address), &body);
            body = plain.ok_or(EncryptionError::NoTenantKey(tenant))?.into();
        }

        let raw = match method & !ENCRYPTED_BIT {
            METHOD_STORED => Some(body),
            METHOD_ZSTD => decompress(&body, length).map(Bytes::from),
            METHOD_BASE64 => base64_runs::unpack(&body, length).map(Bytes::from),
            _ => return Err(damaged("the method is unknown")),
        };

        let raw = raw.ok_or_else(|| damaged("cannot be decompressed"))?;
        if raw.len() != length {
            return Err(damaged("the length differs"));
        }
        Ok(raw)
    }
}
