//! zstd for the content of chunks.

use std::cell::RefCell;

/// Below this, compression saves less than its handling costs.
pub(super) const MIN_COMPRESSED_BYTES: usize = 512;
/// Compression must save at least this part, or reading pays for nothing.
const MIN_SAVING_PART: usize = 16;

thread_local! {
    // A compression context is half a megabyte to set up: each thread that writes mail keeps its own.
    static COMPRESSOR: RefCell<Option<(i32, zstd::bulk::Compressor<'static>)>> = const { RefCell::new(None) };
    static DECOMPRESSOR: RefCell<Option<zstd::bulk::Decompressor<'static>>> = const { RefCell::new(None) };
}

/// The compressed bytes, if that saves enough. They are always fewer than the raw ones.
pub(super) fn compress(raw: &[u8], level: i32) -> Option<Vec<u8>> {
    if raw.len() < MIN_COMPRESSED_BYTES {
        return None;
    }

    COMPRESSOR.with_borrow_mut(|kept| {
        if kept.as_ref().is_none_or(|(kept_level, _)| *kept_level != level) {
            *kept = zstd::bulk::Compressor::new(level)
                .ok()
                .map(|compressor| (level, compressor));
        }
        let (_, compressor) = kept.as_mut()?;

        // zstd fails when the buffer is full, and then the result would not have been short enough.
        let limit = raw.len() - raw.len() / MIN_SAVING_PART;
        let mut packed = Vec::with_capacity(limit);
        compressor.compress_to_buffer(raw, &mut packed).ok()?;
        (packed.len() <= limit).then_some(packed)
    })
}

/// The raw bytes, unless there would be more than `length`.
pub(super) fn decompress(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|kept| {
        if kept.is_none() {
            *kept = zstd::bulk::Decompressor::new().ok();
        }
        kept.as_mut()?.decompress(packed, length).ok()
    })
}
