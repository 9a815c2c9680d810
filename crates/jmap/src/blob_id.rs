//! The ids of blobs that are parts of other blobs. Such an id says where the part is and how it is encoded, so that a download
//! need not parse the message. A client that makes one up reads nothing but octets of a blob that it may read.

use std::ops::Range;

use message::structure::Encoding;

use crate::json::is_id;

/// The id of the decoded content of a part, whose encoded content is at `body` in the blob `parent`.
pub fn part_blob_id(parent: &str, body: Range<u64>, encoding: &Encoding) -> String {
    let encoding = match encoding {
        Encoding::Base64 => 'b',
        Encoding::QuotedPrintable => 'q',
        _ if encoding.is_uuencode() => 'u',
        _ => 'n',
    };
    format!("{parent}_{encoding}{}-{}", body.start, body.end)
}

/// A part of a blob: its place and its encoding.
pub type BlobPart = (Range<u64>, Encoding);

/// Splits an id into that of a stored blob and its parts, each of which is nested in the previous one.
pub fn split_blob_id(id: &str) -> Option<(&str, Vec<BlobPart>)> {
    let part = |text: &str| {
        let (encoding, range) = match text.split_at_checked(1)? {
            ("b", range) => (Encoding::Base64, range),
            ("q", range) => (Encoding::QuotedPrintable, range),
            ("u", range) => (Encoding::Other("x-uuencode".into()), range),
            ("n", range) => (Encoding::Binary, range),
            _ => return None,
        };
        let (start, end) = range.split_once('-')?;
        let range = start.parse().ok()?..end.parse().ok()?;
        (range.start <= range.end).then_some((range, encoding))
    };
    let mut pieces = is_id(id).then_some(id)?.split('_');
    Some((pieces.next()?, pieces.map(part).collect::<Option<_>>()?))
}
