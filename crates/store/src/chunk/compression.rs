//! Compresses the content of chunks with zstd.

use parking_lot::Mutex;
use zstd::{
    bulk::{Compressor, Decompressor},
    zstd_safe::ResetDirective,
};

/// Data shorter than this is not compressed, because the saving would not be worth the work.
pub(super) const MIN_COMPRESSED_BYTES: usize = 512;
/// Compression must save at least 1/`MIN_SAVING_DIVISOR` of the size. A smaller saving is not worth decompressing at each read.
const MIN_SAVING_DIVISOR: usize = 16;

// Pools of idle zstd contexts. A compression context takes half a megabyte, so it is reused. All threads share the pools,
// because few threads compress at the same time.
static COMPRESSORS: Mutex<Vec<Compressor<'static>>> = Mutex::new(Vec::new());
static DECOMPRESSORS: Mutex<Vec<Decompressor<'static>>> = Mutex::new(Vec::new());

/// Compresses `raw`, or returns `None` if that saves too little. The result is always shorter than `raw`.
pub(super) fn compress(raw: &[u8], level: i32) -> Option<Vec<u8>> {
    if raw.len() < MIN_COMPRESSED_BYTES {
        return None;
    }

    let spare = COMPRESSORS.lock().pop();
    let mut compressor = spare.unwrap_or_default();
    compressor.set_compression_level(level).ok()?;

    // The output buffer is only as large as the largest result that is still worth storing. If zstd fails because the buffer is
    // full, compression saves too little.
    let limit = raw.len() - raw.len() / MIN_SAVING_DIVISOR;
    let mut packed = Vec::with_capacity(limit);
    let result = compressor.compress_to_buffer(raw, &mut packed);
    // A failed call leaves the zstd frame open, and the next user could then not set the compression level.
    compressor.context_mut().reset(ResetDirective::SessionOnly).ok()?;
    COMPRESSORS.lock().push(compressor);

    (result.is_ok() && packed.len() <= limit).then_some(packed)
}

/// Decompresses `packed`. Returns `None` if the data is invalid, or the result would be longer than `length` bytes.
pub(crate) fn decompress(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let spare = DECOMPRESSORS.lock().pop();
    let mut decompressor = spare.unwrap_or_default();
    let raw = decompressor.decompress(packed, length);
    DECOMPRESSORS.lock().push(decompressor);
    raw.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_works_after_data_that_did_not_compress() {
        let mut random = vec![0; 64 << 10];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        let text = b"Dear Alice, ".repeat(1000);

        for level in [1, 3, 1, 9] {
            assert_eq!(compress(&random, level), None);
            assert_eq!(decompress(&random, text.len()), None);
            let packed = compress(&text, level).unwrap();
            assert_eq!(decompress(&packed, text.len()).unwrap(), text);
        }
    }
}
