//! Stores the base64 parts of a chunk in decoded form. zstd shrinks base64 nearly as much, but takes several times as long.
//!
//! A *run* is a series of whole lines of base64 that have no padding and the same width, a multiple of four. Such lines and
//! their decoded bytes map one to one, so a chunk is restored exactly, and this module need not know MIME. Everything outside
//! the runs is *text*. The stored form has three parts:
//!
//! [`PackedChunkLayout`] in postcard encoding · the text · the decoded bytes of all runs
//!
//! The text and the decoded bytes may each be compressed. No flag says so: a part is compressed exactly if it is shorter than
//! the length that follows from the runs.

use std::{borrow::Cow, sync::LazyLock};

use base64::Engine as _;
use memchr::memchr;
use serde::{Deserialize, Serialize};

use super::compression::{compress, decompress};

/// The minimum size in bytes of a run of consecutive base64 lines that is stored in decoded form. A shorter run would save too
/// little, and is stored as text.
const MIN_RUN_BYTES: usize = 1024;

/// The lengths that base64 lines may have in order to be stored in decoded form. Mail clients write 60 to 76 characters, and SMTP
/// allows 998 (RFC 5321 §4.5.3.1.6).
const BASE64_LINE_WIDTHS: std::ops::RangeInclusive<usize> = 32..=996;

/// Lines are converted in blocks of about this size, which fit into the processor's L1 cache.
const BLOCK_BYTES: usize = 4096;

/// The size of the sample that is compressed to find out whether an attachment is compressed already, as most are.
const SAMPLE_BYTES: usize = 4096;

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
static BASE64: LazyLock<base64::engine::Simd> =
    LazyLock::new(|| base64::engine::Simd::standard(base64::engine::general_purpose::NO_PAD));

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
static BASE64: LazyLock<base64::engine::GeneralPurpose> =
    LazyLock::new(|| base64::engine::general_purpose::STANDARD_NO_PAD);

#[derive(Debug, Serialize, Deserialize)]
struct PackedChunkLayout {
    runs: Vec<Base64Run>,
    stored_text_bytes: usize,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Base64Run {
    /// The number of bytes of other text between the previous run of base64 lines and this run.
    text_before: usize,
    /// The number of base64 characters in each line, without the line end.
    width: usize,
    lines: usize,
    line_end: LineEnd,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum LineEnd {
    CrLf,
    Lf,
}

impl LineEnd {
    const fn bytes(self) -> &'static [u8] {
        match self {
            Self::CrLf => b"\r\n",
            Self::Lf => b"\n",
        }
    }
}

impl Base64Run {
    const fn line_bytes(&self) -> usize {
        self.width + self.line_end.bytes().len()
    }

    const fn decoded_line_bytes(&self) -> usize {
        self.width / 4 * 3
    }

    const fn lines_in_block(&self) -> usize {
        BLOCK_BYTES / self.width
    }
}

/// Decodes the runs of base64 lines in a chunk, and returns the three parts of its stored form: the positions of the runs, the
/// remaining text, and the decoded bytes. Returns `None` if the chunk has no such run.
pub(super) fn pack(raw: &[u8], level: i32) -> Option<[Vec<u8>; 3]> {
    let mut runs = Vec::new();
    let mut text = Vec::new();
    let mut decoded = Vec::new();
    let mut after_last_run = raw;
    let mut rest = raw;

    while let Some(line_feed) = memchr(b'\n', rest) {
        let (line, after_line) = rest.split_at(line_feed + 1);
        let Some(mut run) = run_beginning_with(line) else {
            rest = after_line;
            continue;
        };

        let decoded_before = decoded.len();
        let examined = decode_lines(rest, &mut run, &mut decoded);
        let run_bytes = run.lines * run.line_bytes();
        if run_bytes < MIN_RUN_BYTES {
            // These base64 lines are too few to be worth decoding, and are stored as text. Skip all examined lines, so that no
            // crafted message makes this loop quadratic.
            decoded.truncate(decoded_before);
            rest = rest.get(examined..)?;
            continue;
        }

        run.text_before = after_last_run.len() - rest.len();
        text.extend_from_slice(after_last_run.get(..run.text_before)?);
        runs.push(run);
        rest = rest.get(run_bytes..)?;
        after_last_run = rest;
    }
    if runs.is_empty() {
        return None;
    }
    text.extend_from_slice(after_last_run);

    let text = compress(&text, level).unwrap_or(text);
    // Compressing is skipped if a sample shows that the decoded data is compressed already. That test is trusted only for a
    // single run of base64: several runs may be files of different kinds, or copies of one file, as when a long conversation
    // repeats its logos.
    if runs.len() > 1 || !seems_compressed(&decoded, level) {
        decoded = compress(&decoded, level).unwrap_or(decoded);
    }

    let layout = PackedChunkLayout {
        runs,
        stored_text_bytes: text.len(),
    };
    Some([postcard::to_vec(&layout).ok()?, text, decoded])
}

/// Starts a run of base64 lines: if `line` is base64 of a usable length, returns a `Base64Run` with that length and line ending, and
/// with no lines yet.
fn run_beginning_with(line: &[u8]) -> Option<Base64Run> {
    let line_end = if line.ends_with(b"\r\n") {
        LineEnd::CrLf
    } else {
        LineEnd::Lf
    };
    let content = line.strip_suffix(line_end.bytes())?;
    let width = content.len();
    if !BASE64_LINE_WIDTHS.contains(&width) || !width.is_multiple_of(4) || !is_base64(content) {
        return None;
    }

    Some(Base64Run {
        text_before: 0,
        width,
        lines: 0,
        line_end,
    })
}

fn is_base64(text: &[u8]) -> bool {
    text.iter()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
}

/// Decodes the consecutive base64 lines at the beginning of `raw` into `decoded`, and counts them in `run`. Stops at the first
/// line that is not base64, or differs from `run` in length or line ending. Returns how many bytes were examined.
fn decode_lines(raw: &[u8], run: &mut Base64Run, decoded: &mut Vec<u8>) -> usize {
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut examined = 0;
    decoded.reserve(raw.len() / 4 * 3);

    for lines in raw.chunks(run.lines_in_block() * run.line_bytes()) {
        block.clear();
        for line in lines.chunks_exact(run.line_bytes()) {
            let Some(content) = line.strip_suffix(run.line_end.bytes()) else {
                break;
            };
            block.extend_from_slice(content);
            examined += line.len();
        }

        let valid_lines = decode_block(&block, run.width, decoded);
        run.lines += valid_lines;
        if valid_lines < run.lines_in_block() {
            break;
        }
    }
    examined
}

/// Decodes a block of lines without line ends, up to the first line that is not base64. Returns the number of decoded lines.
fn decode_block(block: &[u8], width: usize, decoded: &mut Vec<u8>) -> usize {
    let before = decoded.len();
    if BASE64.decode_vec(block, decoded).is_ok() {
        return block.len() / width;
    }
    decoded.truncate(before);

    let valid_lines = block.chunks(width).take_while(|line| is_base64(line)).count();
    let (valid, _) = block.split_at(valid_lines * width);
    if BASE64.decode_vec(valid, decoded).is_err() {
        decoded.truncate(before);
        return 0;
    }
    valid_lines
}

/// Guesses from a sample whether a file is compressed already. The sample is from the middle, because the header of a
/// compressed file often is not compressed.
fn seems_compressed(file: &[u8], level: i32) -> bool {
    let middle = file.len() / 2;
    file.get(middle..middle + SAMPLE_BYTES)
        .is_some_and(|sample| compress(sample, level).is_none())
}

/// Restores a chunk of `length` bytes from its stored form; `None` if the parts do not add up to that length.
pub(crate) fn unpack(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let (layout, parts) = postcard::take_from_bytes::<PackedChunkLayout>(packed).ok()?;
    let (text, decoded) = parts.split_at_checked(layout.stored_text_bytes)?;

    let mut text_bytes = length;
    let mut decoded_bytes = 0;
    for run in &layout.runs {
        if !BASE64_LINE_WIDTHS.contains(&run.width) || !run.width.is_multiple_of(4) {
            return None;
        }
        text_bytes = text_bytes.checked_sub(run.lines.checked_mul(run.line_bytes())?)?;
        decoded_bytes += run.lines * run.decoded_line_bytes();
    }
    let text = decompress_if_shorter(text, text_bytes)?;
    let decoded = decompress_if_shorter(decoded, decoded_bytes)?;

    let mut raw = Vec::with_capacity(length);
    let mut text = &*text;
    let mut decoded = &*decoded;
    for run in &layout.runs {
        raw.extend_from_slice(text.split_off(..run.text_before)?);
        let of_run = decoded.split_off(..run.lines * run.decoded_line_bytes())?;
        encode_lines(of_run, run, &mut raw)?;
    }
    raw.extend_from_slice(text);
    Some(raw)
}

fn decompress_if_shorter(stored: &[u8], length: usize) -> Option<Cow<'_, [u8]>> {
    if stored.len() == length {
        return Some(Cow::Borrowed(stored));
    }
    let raw = decompress(stored, length)?;
    (raw.len() == length).then_some(Cow::Owned(raw))
}

fn encode_lines(decoded: &[u8], run: &Base64Run, raw: &mut Vec<u8>) -> Option<()> {
    let mut block = [0; BLOCK_BYTES];
    for lines in decoded.chunks(run.lines_in_block() * run.decoded_line_bytes()) {
        let encoded_bytes = BASE64.encode_slice(lines, &mut block).ok()?;
        for line in block.get(..encoded_bytes)?.chunks(run.width) {
            raw.extend_from_slice(line);
            raw.extend_from_slice(run.line_end.bytes());
        }
    }
    Some(())
}

#[cfg(test)]
mod tests;
