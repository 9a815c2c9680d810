//! DEFLATE within a budget. RFC 1951

use miniz_oxide::inflate::{
    TINFLStatus,
    core::{
        DecompressorOxide, decompress,
        inflate_flags::{TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY, TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF},
    },
};

use crate::budget::Budget;

/// The most bytes that one stream is inflated to, since the result is held in memory.
pub(crate) const MAX_INFLATED: usize = 8 << 20;
/// The work that is charged for each DEFLATE block. An empty block has ten bits and no output, but its tables take microseconds to
/// build.
const BLOCK_WORK: usize = 512;

/// Inflates a stream as far as possible, up to the first damage. The input may go on after the stream.
pub(crate) fn inflate(mut input: &[u8], work: &Budget) -> Vec<u8> {
    let flags = TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF | TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY;
    let limit = MAX_INFLATED.min(work.left());
    let mut state = DecompressorOxide::new();
    let mut output = vec![0; limit.min(4096)];
    let mut length = 0;

    while work.spend(BLOCK_WORK) {
        let (status, read, written) = decompress(&mut state, input, &mut output, length, flags);
        input = input.get(read..).unwrap_or_default();
        length += written;
        work.spend(read + written);

        match status {
            TINFLStatus::BlockBoundary => {}
            TINFLStatus::HasMoreOutput if output.len() < limit => {
                output.resize(limit.min(2 * output.len()), 0)
            }
            _ => break,
        }
    }

    output.truncate(length);
    output
}
