//! MIME structure: what IMAP reports as ENVELOPE and BODYSTRUCTURE, and where each part is (RFC 9051 §7.5.2).
//!
//! A [`StructureScanner`] makes it while the message streams by. It has header values as written, encoded words included,
//! and no bodies. Malformed messages are not an error: what cannot be read is shown as `text/plain` or left out.
//! (mail-parser is not used, because it needs the whole message in memory and decodes header values.)

mod addresses;
mod authors;
pub(crate) mod budget;
pub(crate) mod delimiter;
mod envelope;
pub(crate) mod header;
mod parameters;
mod part;
mod raw_text;
mod scanner;
mod tokens;

pub use addresses::address_list;
pub use authors::field_addresses;
pub use envelope::{ImapAddress, ImapEnvelope};
pub use part::{Disposition, Encoding, MediaType, MimePart, Parameter, PartKind};
pub use raw_text::RawText;
pub use scanner::StructureScanner;

/// The most bytes of one entity's header that are read. Real headers have less than 64 KiB.
pub const MAX_HEADER: usize = 256 * 1024;
/// The most bytes of one header field that are read: enough for a thousand addresses.
pub const MAX_FIELD: usize = 64 * 1024;
/// The most bytes of one value that are kept: a subject, a parameter, a display name.
pub const MAX_TEXT: usize = 4 * 1024;
/// The most bytes that are kept of all values of a structure, which limits its memory. Each of up to [`MAX_PARTS`] parts needs some
/// memory besides.
pub const MAX_KEPT: usize = 256 * 1024;
/// The deepest nesting of MIME entities. Real mail has less than ten levels.
pub const MAX_DEPTH: usize = 32;
/// The most MIME entities in one message.
pub const MAX_PARTS: usize = 1_000;
/// The most parameters of one field, and languages of one part.
pub const MAX_PARAMETERS: usize = 64;
/// The longest boundary, in bytes. RFC 2046 §5.1.1 allows 70, which some programs exceed.
pub const MAX_BOUNDARY: usize = 256;
/// The most addresses in one list, groups counted.
pub const MAX_ADDRESSES: usize = 1_000;

/// The structure of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Structure {
    /// The ENVELOPE of the message itself; those of embedded messages are in [`PartKind::Message`].
    pub envelope: ImapEnvelope,
    /// All entities in the order in which they begin. The first is the message itself.
    pub parts: Vec<MimePart>,
    /// Whether something was cut or left out because of a limit.
    pub is_truncated: bool,
}

impl Structure {
    /// The structure of a message in memory.
    pub fn of(message: &[u8]) -> Self {
        let mut scanner = StructureScanner::new();
        scanner.feed(message);
        scanner.finish()
    }

    /// The direct children of `parts[index]`, with their indexes.
    pub fn children(&self, index: usize) -> impl Iterator<Item = (usize, &MimePart)> {
        let depth = self.parts.get(index).map_or(u8::MAX, |part| part.depth);
        let following = self.parts.iter().enumerate().skip(index.saturating_add(1));
        following
            .take_while(move |(_, part)| part.depth > depth)
            .filter(move |(_, part)| u16::from(part.depth) == u16::from(depth) + 1)
    }
}

#[cfg(test)]
mod tests;
