//! Converts the encodings of messages, for protocols and servers that cannot carry them as they are.
//!
//! A message with BODY=BINARYMIME (RFC 3030 §3) becomes lines: parts with `Content-Transfer-Encoding: binary` become base64,
//! multiparts and messages of that encoding become `8bit`, and everything else is passed on and must consist of lines.
//!
//! For a server without 8BITMIME (RFC 6152 §3) a message becomes 7-bit: text becomes quoted-printable, other parts that are not
//! encoded become base64, and everything else must be ASCII. Signed and encrypted parts are not changed.
//!
//! A message with lines that are too long for SMTP is encoded in the same way, but what cannot be encoded may have 8 bits.
//!
//! The MIME structure is followed as by
//! [`StructureScanner`](crate::StructureScanner), except that only CRLF ends a line. A message whose structure cannot be
//! followed is refused, because it could contain binary data that no header announces.
//!
//! Binary parts are converted before they are stored, because POP3 and most servers cannot carry them, and stored bare
//! line ends could be used for SMTP smuggling.

mod base64;
mod entity;
pub(crate) mod quoted_printable;

use thiserror::Error;

use crate::structure::delimiter::{Boundary, Delimiter, MarkedLine};
use crate::structure::{MAX_DEPTH, MAX_FIELD, MAX_PARTS};
use base64::Base64;
use entity::{EntityContent, EntityHeader};
use quoted_printable::{QuotedPrintable, SoftBreaks};

/// Why a message cannot be converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ConversionFault {
    /// A CR or LF stands alone outside of a binary part.
    #[error("a bare CR or LF outside of a binary part")]
    BareLineEnd,
    /// A header line is not a field, or a MIME field is repeated.
    #[error("a malformed header")]
    MalformedHeader,
    /// A header exceeds the limits of [`crate::structure`].
    #[error("a header that is too large")]
    HeaderTooLarge,
    /// More than [`MAX_DEPTH`] nested entities.
    #[error("too many nested parts")]
    TooDeep,
    /// More than [`MAX_PARTS`] entities.
    #[error("too many parts")]
    TooManyParts,
    /// A header, or a part that must not be changed, is not ASCII.
    #[error("a header or signed part that is not ASCII")]
    NotAscii,
}

/// The form into which a message is converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConversionTarget {
    /// Lines of any octets.
    Lines,
    /// Lines of ASCII.
    SevenBit,
    /// Lines that fit SMTP, except in headers and in parts that cannot be encoded. See [`crate::long_lines`].
    ShortLines,
}

/// Converts a message that is fed to it in chunks of any size.
#[derive(Debug)]
pub struct EncodingConverter {
    target: ConversionTarget,
    /// Octets of the current line that were not converted yet.
    line: Vec<u8>,
    /// Whether the beginning of the current line was converted already.
    is_continued: bool,
    section: Section,
    /// The open multiparts and messages, outermost first.
    containers: Vec<Container>,
    parts: usize,
    encoded: usize,
}

/// What the next octets belong to.
#[derive(Debug)]
enum Section {
    Header(Box<EntityHeader>),
    /// Lines that are passed on.
    Lines,
    /// Octets that become base64.
    Binary(Base64),
    /// Lines that become quoted-printable.
    Text(QuotedPrintable),
    /// Lines that are quoted-printable already, and get soft line breaks if they are too long.
    EncodedText(SoftBreaks),
}

/// A multipart or message whose end has not come.
#[derive(Debug)]
struct Container {
    /// The boundary of a multipart. `None` for a message, and for a multipart after its last delimiter.
    boundary: Option<Boundary>,
    is_digest: bool,
}

impl EncodingConverter {
    /// A converter that has not read any of the message yet.
    pub fn new(target: ConversionTarget) -> Self {
        Self {
            target,
            line: Vec::new(),
            is_continued: false,
            section: Section::Header(Box::new(EntityHeader::of_message(target))),
            containers: Vec::new(),
            parts: 0,
            encoded: 0,
        }
    }

    /// Takes the next octets and appends the converted ones to `out`. After an error the converter must not be used any
    /// more.
    pub fn feed(&mut self, mut chunk: &[u8], out: &mut Vec<u8>) -> Result<(), ConversionFault> {
        while !chunk.is_empty() {
            let room = (MAX_FIELD + 2).saturating_sub(self.line.len()).max(1);
            let piece = chunk.get(..room).unwrap_or(chunk);
            let end = memchr::memchr(b'\n', piece).map_or(piece.len(), |end| end + 1);
            let (piece, rest) = chunk.split_at(end);
            chunk = rest;
            self.line.extend_from_slice(piece);
            if self.line.ends_with(b"\r\n") {
                self.line.truncate(self.line.len() - 2);
                self.convert(true, out)?;
            } else if self.line.len() >= MAX_FIELD + 2 {
                // The CR may belong to the end of the line.
                let has_cr = self.line.ends_with(b"\r");
                self.line.truncate(self.line.len() - usize::from(has_cr));
                self.convert(false, out)?;
                self.line.extend_from_slice(if has_cr { b"\r" } else { b"" });
            }
        }
        Ok(())
    }

    /// Ends the message; a last line without CRLF gets one. Returns the number of parts that were encoded.
    pub fn finish(mut self, out: &mut Vec<u8>) -> Result<usize, ConversionFault> {
        let is_binary = matches!(self.section, Section::Binary(_));
        if is_binary && (self.is_continued || self.delimiter(&self.line).is_none()) {
            self.convert(false, out)?;
        } else if self.is_continued || !self.line.is_empty() {
            self.convert(true, out)?;
        }
        if let Section::Binary(base64) = &mut self.section {
            // No delimiter follows, so the last CRLF belongs to the part.
            base64.keep_line_end(out);
        }
        self.end_section(out)?;
        Ok(self.encoded)
    }

    /// Converts the buffered input in `self.line`, and appends the result to `out`. `is_end` says whether that input reaches the end of
    /// its line.
    fn convert(&mut self, is_end: bool, out: &mut Vec<u8>) -> Result<(), ConversionFault> {
        let mut line = std::mem::take(&mut self.line);
        let is_whole = is_end && !self.is_continued;
        self.is_continued = !is_end;
        let delimiter = if is_whole { self.delimiter(&line) } else { None };
        match (delimiter, &mut self.section) {
            (Some((index, delimiter)), _) => {
                self.end_section(out)?;
                write_line(&line, out);
                self.containers.truncate(index + 1);
                self.begin_after(delimiter)?;
            }
            (None, Section::Binary(base64)) => {
                base64.push(&line, out);
                if is_end {
                    base64.line_end(out);
                }
            }
            (None, Section::Text(text)) => {
                text.push(&line, out);
                if is_end {
                    text.line_end(out);
                }
            }
            (None, Section::Header(_)) if !is_whole => return Err(ConversionFault::HeaderTooLarge),
            _ if self.target == ConversionTarget::SevenBit && !line.is_ascii() => {
                return Err(ConversionFault::NotAscii);
            }
            _ if has_bare_line_end(&line) => return Err(ConversionFault::BareLineEnd),
            (None, Section::Header(_)) if line.is_empty() => self.begin_body(out)?,
            (None, Section::Header(header)) => header.line(&line, out)?,
            (None, Section::EncodedText(text)) => {
                text.push(&line, out);
                if is_end {
                    text.line_end(out);
                }
            }
            (None, Section::Lines) if is_end => write_line(&line, out),
            (None, Section::Lines) => out.extend_from_slice(&line),
        }
        line.clear();
        self.line = line;
        Ok(())
    }

    /// The innermost container, by its index, that `line` is a delimiter of.
    fn delimiter(&self, line: &[u8]) -> Option<(usize, Delimiter)> {
        if has_bare_line_end(line) {
            return None;
        }
        let line = MarkedLine::of(line)?;
        let mut containers = self.containers.iter().enumerate().rev();
        containers
            .find_map(|(index, container)| Some((index, container.boundary.as_ref()?.delimiter(&line)?)))
    }

    fn begin_after(&mut self, delimiter: Delimiter) -> Result<(), ConversionFault> {
        self.section = Section::Lines;
        match (self.containers.last_mut(), delimiter) {
            (Some(multipart), Delimiter::Next) => {
                let is_in_digest = multipart.is_digest;
                self.begin_part(is_in_digest)
            }
            (Some(multipart), Delimiter::Last) => {
                multipart.boundary = None;
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    fn begin_part(&mut self, is_in_digest: bool) -> Result<(), ConversionFault> {
        self.parts += 1;
        // The message itself counts as a part, too.
        if self.parts >= MAX_PARTS {
            return Err(ConversionFault::TooManyParts);
        }
        self.section = Section::Header(Box::new(EntityHeader::new(is_in_digest, self.target)));
        Ok(())
    }

    /// Continues after the empty line that ends a header.
    fn begin_body(&mut self, out: &mut Vec<u8>) -> Result<(), ConversionFault> {
        let content = self.end_header(out)?;
        out.extend_from_slice(b"\r\n");
        let container = match content {
            EntityContent::Lines => return Ok(()),
            EntityContent::Binary => {
                self.encoded += 1;
                self.section = Section::Binary(Base64::default());
                return Ok(());
            }
            EntityContent::Text => {
                self.encoded += 1;
                self.section = Section::Text(QuotedPrintable::default());
                return Ok(());
            }
            EntityContent::EncodedText => {
                self.section = Section::EncodedText(SoftBreaks::default());
                return Ok(());
            }
            EntityContent::Multipart { boundary, is_digest } => Container {
                boundary: Some(boundary),
                is_digest,
            },
            EntityContent::Message => Container {
                boundary: None,
                is_digest: false,
            },
        };
        if self.containers.len() >= MAX_DEPTH {
            return Err(ConversionFault::TooDeep);
        }
        let is_message = container.boundary.is_none();
        self.containers.push(container);
        if is_message {
            self.begin_part(false)
        } else {
            Ok(())
        }
    }

    fn end_section(&mut self, out: &mut Vec<u8>) -> Result<(), ConversionFault> {
        match &mut self.section {
            Section::Header(_) => drop(self.end_header(out)?),
            Section::Binary(base64) => base64.end(out),
            Section::Lines | Section::Text(_) | Section::EncodedText(_) => {}
        }
        Ok(())
    }

    fn end_header(&mut self, out: &mut Vec<u8>) -> Result<EntityContent, ConversionFault> {
        match std::mem::replace(&mut self.section, Section::Lines) {
            Section::Header(header) => header.end(out),
            Section::Lines | Section::Binary(_) | Section::Text(_) | Section::EncodedText(_) => {
                Ok(EntityContent::Lines)
            }
        }
    }
}

fn write_line(line: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(line);
    out.extend_from_slice(b"\r\n");
}

/// Whether a line without its CRLF has a CR or LF.
fn has_bare_line_end(line: &[u8]) -> bool {
    memchr::memchr2(b'\r', b'\n', line).is_some()
}

#[cfg(test)]
mod tests;
