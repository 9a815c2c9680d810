//! The text of attached PDF and office files.

use std::collections::HashSet;

use document_text::Extractor;
use message::structure::{MimePart, PartKind};

use crate::{
    block::is_separator,
    decode,
    text::{fold, is_text},
};

/// The most encoded bytes of one message's documents that are read: what an [`Extractor`] takes, in base64 with line breaks.
pub(crate) const MAX_ENCODED_OCTETS: usize = document_text::MAX_INPUT / 5 * 7;
/// The most distinct words that are indexed from one message's documents. A table of numbers would exceed what the index takes of a
/// message, and then each search would have to read the message again.
pub(crate) const MAX_WORDS: usize = 20_000;

const EXTENSIONS: [&str; 7] = ["pdf", "docx", "xlsx", "pptx", "odt", "ods", "odp"];
/// Prefixes of the media subtypes of the documents whose text is extracted.
const SUBTYPES: [&str; 4] = [
    "pdf",
    "x-pdf",
    "vnd.openxmlformats-officedocument.",
    "vnd.oasis.opendocument.",
];

/// Whether a part is a PDF or office file. Many clients call every file `application/octet-stream`, so the file name counts too.
pub(crate) fn is_document(part: &MimePart) -> bool {
    if part.kind != PartKind::Leaf || is_text(part) {
        return false;
    }
    if SUBTYPES.iter().any(|start| part.media.sub().starts_with(start)) {
        return true;
    }

    let name = decode::file_name(part).unwrap_or_default();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    EXTENSIONS
        .iter()
        .any(|known| known.eq_ignore_ascii_case(extension))
}

/// Extracts the text of attached PDF and office files, [folded](fold) for comparison. Each part comes with its encoded body. Also
/// returns the work done, in bytes inflated or interpreted.
pub(crate) fn folded_text(parts: &[(&MimePart, &[u8])]) -> (String, usize) {
    let mut extractor = Extractor::default();
    for (part, encoded) in parts {
        extractor.add(&decode::body(&part.encoding, encoded));
    }
    let work = extractor.work_done();
    let mut text = fold(&extractor.finish());

    let mut words = HashSet::new();
    let pieces = text.split_inclusive(is_separator).take_while(|piece| {
        words.insert(piece.trim_end_matches(is_separator));
        words.len() <= MAX_WORDS
    });
    let length = pieces.map(str::len).sum();
    text.truncate(length);
    (text, work)
}
