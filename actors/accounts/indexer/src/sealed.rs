//! Blocks of an encrypted store. They are encrypted in pages, because a search reads only parts of a block. A [`FileId`] follows the
//! last page.

use std::ops::Range;

use store::sealing::Sealer;

use crate::Owner;

const PAGE_BYTES: usize = 8 << 10;
const SEALED_PAGE_BYTES: usize = PAGE_BYTES + Sealer::ADDED_BYTES;

/// Identifies the content of an encrypted file: the XOR of the authentication tags with which its pages end.
pub(crate) type FileId = [u8; 16];

pub(crate) struct SealedBlock<'s> {
    pub(crate) sealer: &'s Sealer,
    pub(crate) owner: Owner,
    pub(crate) number: u32,
}

impl SealedBlock<'_> {
    pub(crate) fn seal(&self, clear: &[u8]) -> Vec<u8> {
        let mut sealed =
            Vec::with_capacity(clear.len().div_ceil(PAGE_BYTES) * SEALED_PAGE_BYTES + size_of::<FileId>());
        let mut id = 0;
        for (page, bytes) in clear.chunks(PAGE_BYTES).enumerate() {
            self.sealer.seal(&self.context(page), bytes, &mut sealed);
            id ^= sealed.last_chunk().copied().map_or(0, u128::from_be_bytes);
        }
        sealed.extend(id.to_be_bytes());
        sealed
    }

    /// Decrypts a range of a block, whose encrypted pages take `length` bytes. `None` if the pages are damaged, or not encrypted.
    pub(crate) fn read(
        &self,
        range: Range<usize>,
        length: usize,
        file: impl Fn(Range<usize>) -> Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let pages = range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES);
        let mut buffer = file(pages.start * SEALED_PAGE_BYTES..length.min(pages.end * SEALED_PAGE_BYTES))?;

        // The plaintext overwrites the pages that have been decrypted, which saves a second large allocation.
        let mut filled = 0;
        for (page, start) in pages.zip((0..).step_by(SEALED_PAGE_BYTES)) {
            let sealed = buffer.get(start..buffer.len().min(start + SEALED_PAGE_BYTES))?;
            let clear = self.sealer.open(&self.context(page), sealed)?;

            let offset = page * PAGE_BYTES;
            let wanted = clear.get(range.start.saturating_sub(offset)..PAGE_BYTES.min(range.end - offset))?;
            buffer
                .get_mut(filled..filled + wanted.len())?
                .copy_from_slice(wanted);
            filled += wanted.len();
        }
        buffer.truncate(filled);
        Some(buffer)
    }

    fn context(&self, page: usize) -> Vec<u8> {
        let (tenant, account) = self.owner;
        let numbers = [tenant.get(), self.number, page as u32].map(u32::to_be_bytes);
        [b"search:", numbers.as_flattened(), account.as_bytes()].concat()
    }
}
