//! Messages that clients upload as files: they get the same repairs as messages that come by SMTP.

use message::{
    header_end::{HeaderEnd, Origin},
    line_ends::LineEnds,
    long_lines::LineBreaker,
};

use super::header::raw_fields;

/// How many bytes at the beginning of an upload are searched for the first header field, which may follow an mbox separator line.
const BEGINNING: usize = 4096;

/// Repairs the line ends of a message that comes in chunks, and the beginning and end of its header.
#[derive(Debug)]
pub struct MessageRepair {
    /// Whether the message's first field has begun. White space before it is dropped.
    has_begun: bool,
    line_ends: LineEnds,
    header_end: HeaderEnd,
    long_lines: Option<LineBreaker>,
}

impl MessageRepair {
    /// A repairer for a message that is imported into a mailbox. Its lines keep their length.
    pub fn for_import() -> Self {
        Self {
            has_begun: false,
            line_ends: LineEnds::new(),
            header_end: HeaderEnd::new(Origin::Transit),
            long_lines: None,
        }
    }

    /// A repairer for a message that is attached to a draft. It must not be encoded (RFC 2046 §5.2.1), so long lines are broken.
    pub(super) fn for_attachment() -> Self {
        Self {
            has_begun: true,
            long_lines: Some(LineBreaker::default()),
            ..Self::for_import()
        }
    }

    /// The next repaired bytes; `None` ends the message.
    pub(super) fn repair(&mut self, chunk: Option<&[u8]>) -> Vec<u8> {
        let mut lines = Vec::new();
        match chunk {
            Some(chunk) if self.has_begun => self.line_ends.feed(chunk, &mut lines),
            // A message that was saved from a web page begins with a blank line.
            Some(chunk) => {
                let text = chunk.trim_ascii_start();
                self.has_begun = !text.is_empty();
                self.line_ends.feed(text, &mut lines);
            }
            None => self.line_ends.finish(&mut lines),
        }

        let mut repaired = self.header_end.repair(&lines).into_owned();
        if chunk.is_none() {
            repaired.extend(self.header_end.finish());
        }

        let Some(long_lines) = &mut self.long_lines else {
            return repaired;
        };
        let mut broken = Vec::with_capacity(repaired.len());
        long_lines.feed(&repaired, &mut broken);
        if chunk.is_none() {
            long_lines.finish(&mut broken);
        }
        broken
    }
}

/// Whether octets begin with a header field, as every message does. White space, a byte order mark or the separator of an
/// mbox file may come first.
pub fn is_message(beginning: &[u8]) -> bool {
    let mut repair = MessageRepair::for_import();
    let mut repaired = repair.repair(Some(beginning.get(..BEGINNING).unwrap_or(beginning)));
    repaired.extend(repair.repair(None));

    let first_line = repaired.split(|octet| *octet == b'\n').next();
    first_line.is_some_and(|line| !raw_fields(line).is_empty())
}
