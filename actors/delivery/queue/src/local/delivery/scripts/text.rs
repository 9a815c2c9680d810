//! Reads a message of any size for Sieve scripts that examine its MIME parts, keeping only one chunk in memory.

use std::ops::Range;

use bytes::Bytes;
use message::structure::{MimePart, StructureScanner};
use store::blob::{BlobError, BlobReader};

/// Reads byte ranges of a stored message. [`PartReader::parts`] must run first, because it records where each chunk begins.
#[derive(Default)]
pub(super) struct PartReader {
    /// The byte range that each chunk covers in the message.
    chunks: Vec<Range<u64>>,
    /// The most recently read chunk, with its number. It is cached because consecutive MIME parts usually lie in the same chunk.
    last: Option<(u32, Bytes)>,
}

impl PartReader {
    pub(super) fn parts(&mut self, text: &BlobReader) -> Result<Vec<MimePart>, BlobError> {
        let mut scanner = StructureScanner::new();
        let mut start = 0;
        self.chunks.clear();
        for number in 0..text.blob().chunks {
            let chunk = text.chunk(number)?;
            scanner.feed(&chunk);

            let end = start + chunk.len() as u64;
            self.chunks.push(start..end);
            start = end;
        }
        Ok(scanner.finish().parts)
    }

    pub(super) fn read(&mut self, text: &BlobReader, wanted: &Range<u64>) -> Result<Vec<u8>, BlobError> {
        let mut bytes = Vec::new();
        for (number, place) in (0..).zip(&self.chunks) {
            let start = wanted.start.max(place.start);
            let end = wanted.end.min(place.end);
            if start >= end {
                continue;
            }

            let chunk = match self.last.take() {
                Some((last, chunk)) if last == number => chunk,
                _ => text.chunk(number)?,
            };
            let within = (start - place.start) as usize..(end - place.start) as usize;
            bytes.extend_from_slice(chunk.get(within).unwrap_or_default());
            self.last = Some((number, chunk));
        }
        Ok(bytes)
    }
}
