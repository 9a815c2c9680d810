//! The header of an entity, passed on with the Content-Transfer-Encoding that its body will have.

use super::{ConversionFault, ConversionTarget, write_line};
use crate::structure::budget::ParseBudget;
use crate::structure::delimiter::Boundary;
use crate::structure::header::{HeaderLine, HeaderParser};
use crate::structure::{Encoding, MimePart};

/// What follows a header.
#[derive(Debug)]
pub(super) enum EntityContent {
    Lines,
    Binary,
    Text,
    EncodedText,
    Multipart { boundary: Boundary, is_digest: bool },
    Message,
}

/// A header while it is read.
#[derive(Debug)]
pub(super) struct EntityHeader {
    target: ConversionTarget,
    header: HeaderParser,
    part: MimePart,
    budget: ParseBudget,
    has_type: bool,
    has_encoding: bool,
    /// Whether this is the header of a message, and has no MIME-Version so far.
    lacks_version: bool,
    /// Whether a field has been read yet. The first line of a header cannot be a continuation line.
    has_field: bool,
    /// The lines of the Content-Transfer-Encoding field, held back until it is known whether the conversion changes the encoding.
    held: Vec<u8>,
    /// Whether the last line was a part of the held Content-Transfer-Encoding field.
    is_held: bool,
}

impl EntityHeader {
    pub(super) fn new(is_in_digest: bool, target: ConversionTarget) -> Self {
        let mut header = HeaderParser::new();
        // Parse every header like that of a part, even the message's own: its ENVELOPE is not needed.
        header.begin_part(is_in_digest);
        Self {
            target,
            header,
            part: MimePart::beginning(0, 0),
            budget: ParseBudget::new(),
            has_type: false,
            has_encoding: false,
            lacks_version: false,
            has_field: false,
            held: Vec::new(),
            is_held: false,
        }
    }

    /// The header of a message, not that of a part.
    pub(super) fn of_message(target: ConversionTarget) -> Self {
        Self {
            lacks_version: true,
            ..Self::new(false, target)
        }
    }

    /// Takes a line without its CRLF.
    pub(super) fn line(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), ConversionFault> {
        let is_fold = line.starts_with(b" ") || line.starts_with(b"\t");
        if is_fold && !self.has_field {
            return Err(ConversionFault::MalformedHeader);
        }
        let read = self.header.line(line, &mut self.part, &mut self.budget);
        if read != HeaderLine::Field {
            return Err(ConversionFault::MalformedHeader);
        }
        self.has_field = true;
        let is_held = if is_fold {
            self.is_held
        } else {
            // The previous field is complete and has been interpreted, so it can be passed on.
            self.release(out);
            self.begin_field(line)?
        };
        self.is_held = is_held;
        write_line(line, if is_held { &mut self.held } else { out });
        Ok(())
    }

    /// Ends the header: writes the new encoding of the body, if it changes.
    pub(super) fn end(mut self, out: &mut Vec<u8>) -> Result<EntityContent, ConversionFault> {
        self.header.end(&mut self.part, &mut self.budget);
        self.release(out);
        if self.budget.is_exceeded {
            return Err(ConversionFault::HeaderTooLarge);
        }
        let content = self.content();
        let becomes = match (&content, self.target, &self.part.encoding) {
            (EntityContent::Text, ..) => Some("quoted-printable"),
            (EntityContent::Binary, ..) => Some("base64"),
            (_, ConversionTarget::Lines, Encoding::Binary) => Some("8bit"),
            (_, ConversionTarget::SevenBit, Encoding::Binary | Encoding::EightBit) => Some("7bit"),
            _ => None,
        };
        if let Some(becomes) = becomes {
            // Without MIME-Version, a reader need not decode the body. RFC 2045 §4
            let is_encoded = matches!(content, EntityContent::Text | EntityContent::Binary);
            if is_encoded && self.lacks_version && self.target != ConversionTarget::Lines {
                out.extend_from_slice(b"MIME-Version: 1.0\r\n");
            }
            for piece in ["Content-Transfer-Encoding: ", becomes, "\r\n"] {
                out.extend_from_slice(piece.as_bytes());
            }
        } else {
            out.extend_from_slice(&self.held);
        }
        Ok(content)
    }

    fn content(&self) -> EntityContent {
        let (media, encoding) = (&self.part.media, &self.part.encoding);
        let encodes_text = self.target != ConversionTarget::Lines;
        if encodes_text && matches!(media.as_str(), "multipart/signed" | "multipart/encrypted") {
            return EntityContent::Lines;
        }
        if media.is_multipart() {
            return match Boundary::of(&self.part) {
                Some(boundary) => EntityContent::Multipart {
                    boundary,
                    is_digest: media.as_str() == "multipart/digest",
                },
                None => EntityContent::Lines,
            };
        }
        if media.is_message() && encoding.is_identity() {
            return EntityContent::Message;
        }
        let is_encoded = match self.target {
            ConversionTarget::Lines => *encoding == Encoding::Binary,
            // Encode parts that claim to be 7bit, too: many parts have other bytes than their header says.
            ConversionTarget::SevenBit | ConversionTarget::ShortLines => encoding.is_identity(),
        };
        match media.main() {
            // Other message types are not encoded either. RFC 2046 §5.2
            "message" => EntityContent::Lines,
            "text" if is_encoded && encodes_text => EntityContent::Text,
            _ if is_encoded => EntityContent::Binary,
            _ if self.target == ConversionTarget::ShortLines && *encoding == Encoding::QuotedPrintable => {
                EntityContent::EncodedText
            }
            _ => EntityContent::Lines,
        }
    }

    /// Begins a field; returns whether it is to be held back.
    fn begin_field(&mut self, line: &[u8]) -> Result<bool, ConversionFault> {
        let name = line.split(|octet| *octet == b':').next().unwrap_or_default();
        let name = name.trim_ascii_end();
        let (is_type, is_encoding) = (
            name.eq_ignore_ascii_case(b"content-type"),
            name.eq_ignore_ascii_case(b"content-transfer-encoding"),
        );
        // Refuse a repeated Content-Type or Content-Transfer-Encoding: mail readers disagree about which of the two counts.
        if (is_type && self.has_type) || (is_encoding && self.has_encoding) {
            return Err(ConversionFault::MalformedHeader);
        }
        self.lacks_version &= !name.eq_ignore_ascii_case(b"mime-version");
        self.has_type |= is_type;
        self.has_encoding |= is_encoding;
        Ok(is_encoding)
    }

    /// Passes on the held Content-Transfer-Encoding field, unless it changes. In a conversion to 7 bit that depends on the type, too,
    /// which may follow.
    fn release(&mut self, out: &mut Vec<u8>) {
        if self.target == ConversionTarget::Lines && self.part.encoding != Encoding::Binary {
            out.append(&mut self.held);
        }
    }
}
