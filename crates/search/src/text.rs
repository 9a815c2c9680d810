//! The text of a message as a reader sees it: header fields, text parts and attached documents, decoded.

use std::{borrow::Cow, convert::Infallible, ops::Range, sync::LazyLock};

use icu_normalizer::DecomposingNormalizerBorrowed;
use memchr::memmem;
use message::{
    Structure, StructureScanner,
    structure::{ImapAddress, MAX_HEADER, MimePart, PartKind},
};
use serde::{Deserialize, Serialize};

use crate::{decode, documents, html, signed, without_accents};

/// The most bytes of headers and text parts that are searched in one message.
pub(crate) const MAX_TEXT_OCTETS: usize = 4 << 20;
/// Octets at the beginning of a message that are kept while its structure is scanned. The message is read a second time if it has
/// text after them.
pub(crate) const KEPT_OCTETS: usize = 1 << 20;

/// Where a key is searched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// In the values of the header fields with this name.
    Field(Vec<u8>),
    /// In text parts, and in the headers of attached messages.
    Body,
    /// In the body, in attached documents, and in the names and values of all header fields, also those of parts.
    Everywhere,
    /// In the names of attached files.
    FileName,
    /// In the text of attached PDF and office files.
    Documents,
}

/// A string to search for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextKey {
    /// The part of the message in which the string is searched.
    pub scope: Scope,
    pub(crate) folded: String,
    pub(crate) ignores_accents: bool,
}

impl TextKey {
    /// The key for a string as a user has typed it.
    pub fn new(scope: Scope, string: &str) -> Self {
        Self {
            scope,
            folded: fold(string),
            ignores_accents: false,
        }
    }

    /// Like [`Self::new`], but ignoring accents: `Jurgen` and `Jürgen` find each other.
    pub fn ignoring_accents(scope: Scope, string: &str) -> Self {
        Self {
            scope,
            folded: without_accents(&fold(string)).into_owned(),
            ignores_accents: true,
        }
    }

    /// Prepares an already case-folded text for comparison with this search string: removes its accents if the search ignores accents.
    fn searched<'t>(&self, folded: &'t str) -> Cow<'t, str> {
        if self.ignores_accents {
            without_accents(folded)
        } else {
            folded.into()
        }
    }
}

/// The [folded](fold) text of a message. Each field and each part is a line, so no key matches across two.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Text {
    /// Lines of the form `NAME: VALUE`.
    pub(crate) header: String,
    pub(crate) part_headers: String,
    pub(crate) file_names: String,
    /// The text of all attached documents, in one line.
    pub(crate) documents: String,
    pub(crate) body: String,
    document_work: usize,
}

impl Text {
    /// The text of a message in memory.
    pub fn of(message: &[u8]) -> Self {
        let Ok(text) = Self::read(|| [Ok::<_, Infallible>(message)].into_iter());
        text
    }

    /// The text of some header fields.
    pub fn of_header(header: &[u8]) -> Self {
        let mut text = Self::default();
        add_fields(header.get(..MAX_HEADER).unwrap_or(header), &mut text.header);
        text
    }

    /// The text of a message of any size. `chunks` reads it from its beginning, and is called once or twice.
    pub fn read<C: AsRef<[u8]>, E, I: Iterator<Item = Result<C, E>>>(
        chunks: impl Fn() -> I,
    ) -> Result<Self, E> {
        let (mut scanner, mut kept, mut kept_octets) = (StructureScanner::new(), Vec::new(), 0);
        for chunk in chunks() {
            let chunk = chunk?;
            scanner.feed(chunk.as_ref());
            if kept_octets < KEPT_OCTETS {
                kept_octets += chunk.as_ref().len();
                kept.push(chunk);
            }
        }
        let parts = scanner.finish().parts;
        let ranges = searched_ranges(&parts);
        let is_kept = |range: &Range<usize>| range.is_empty() || range.end <= kept_octets;
        let pieces = match ranges.iter().all(is_kept) {
            true => cut(kept.into_iter().map(Ok), &ranges)?,
            false => cut(chunks(), &ranges)?,
        };

        let mut text = Self::default();
        let mut attached = text.add_parts(&parts, &pieces, true);

        // Nested signatures are not unwrapped, so that a message cannot multiply the work.
        let wrapped = parts
            .iter()
            .zip(pieces.as_chunks().0)
            .find_map(|(part, [_, body])| signed::content(part, body));
        let inner_parts = wrapped
            .as_ref()
            .map(|content| Structure::of(content).parts)
            .unwrap_or_default();
        let inner_pieces = cut(
            wrapped.into_iter().map(Ok::<_, E>),
            &searched_ranges(&inner_parts),
        )?;
        attached.extend(text.add_parts(&inner_parts, &inner_pieces, false));

        (text.documents, text.document_work) = documents::folded_text(&attached);
        Ok(text)
    }

    /// Adds the searchable text of MIME parts. `pieces` has two entries for each part: its header and its body. Returns the attached
    /// PDF and office files, whose text is extracted later in one go.
    fn add_parts<'p>(
        &mut self,
        parts: &'p [MimePart],
        pieces: &'p [Vec<u8>],
        is_whole_message: bool,
    ) -> Vec<(&'p MimePart, &'p [u8])> {
        let mut previous = None;
        let mut attached = Vec::new();
        for (part, [header, body]) in parts.iter().zip(pieces.as_chunks().0) {
            match previous.replace(&part.kind) {
                None if is_whole_message => add_fields(header, &mut self.header),
                Some(PartKind::Message(_)) => add_fields(header, &mut self.body),
                _ => add_fields(header, &mut self.part_headers),
            }
            // Add the decoded file name: in its header field, the name may be in pieces and percent-encoded.
            if let Some(name) = decode::file_name(part) {
                add_folded(&name, &mut self.file_names);
                self.file_names.push('\n');
            }
            if documents::is_document(part) {
                attached.push((part, body.as_slice()));
            } else if is_text(part) {
                add_folded(&displayed(part, body), &mut self.body);
            }
            self.body.push('\n');
        }
        attached
    }

    /// The bytes that were inflated or interpreted for the message's documents, which can be far more than the message has.
    pub const fn document_work(&self) -> usize {
        self.document_work
    }

    /// Whether the key matches. RFC 3501 §6.4.4
    pub fn contains(&self, key: &TextKey) -> bool {
        let is_in = |text: &str| memmem::find(key.searched(text).as_bytes(), key.folded.as_bytes()).is_some();
        match &key.scope {
            Scope::Field(wanted) => {
                let mut fields = self.fields();
                fields.any(|(name, value)| wanted.eq_ignore_ascii_case(name.as_bytes()) && is_in(value))
            }
            Scope::Body => is_in(&self.body),
            Scope::FileName => is_in(&self.file_names),
            Scope::Documents => is_in(&self.documents),
            Scope::Everywhere => {
                let texts = [
                    &self.header,
                    &self.part_headers,
                    &self.file_names,
                    &self.documents,
                    &self.body,
                ];
                texts.into_iter().any(|text| is_in(text))
            }
        }
    }

    /// The date in the message's Date field.
    pub fn date(&self) -> Option<decode::SentDate> {
        decode::date(self.fields().find(|(name, _)| *name == "DATE")?.1.as_bytes())
    }

    /// Names and values of the message's header fields.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.header.lines().filter_map(|line| line.split_once(": "))
    }
}

/// For each part, the searched octets of its header and those of its body.
fn searched_ranges(parts: &[MimePart]) -> Vec<Range<usize>> {
    let take = |left: &mut usize, start: u64, end: u64, most: usize| {
        let octets = (end.saturating_sub(start) as usize).min(most).min(*left);
        *left -= octets;
        start as usize..start as usize + octets
    };
    // Documents have their own limit, so that a large one does not hide the text after it.
    let mut text_left = MAX_TEXT_OCTETS;
    let mut documents_left = documents::MAX_ENCODED_OCTETS;

    let ranges = parts.iter().flat_map(|part| {
        let header = take(&mut text_left, part.header_start, part.body_start, MAX_HEADER);
        let left = if is_text(part) {
            &mut text_left
        } else if documents::is_document(part) || signed::may_be_opaque(part) {
            &mut documents_left
        } else {
            &mut 0
        };
        [header, take(left, part.body_start, part.body_end, usize::MAX)]
    });
    ranges.collect()
}

/// Whether a part is searched as text. The type `message` is included for delivery and disposition reports.
pub(crate) fn is_text(part: &MimePart) -> bool {
    part.kind == PartKind::Leaf && matches!(part.media.main(), "text" | "message")
}

/// Copies the given byte ranges out of a message that is read in chunks, one buffer for each range.
fn cut<C: AsRef<[u8]>, E>(
    chunks: impl Iterator<Item = Result<C, E>>,
    ranges: &[Range<usize>],
) -> Result<Vec<Vec<u8>>, E> {
    let (mut pieces, mut offset) = (vec![Vec::new(); ranges.len()], 0);
    for chunk in chunks {
        let chunk = chunk?;
        let chunk = chunk.as_ref();
        let within = |position: usize| position.saturating_sub(offset).min(chunk.len());
        for (piece, range) in pieces.iter_mut().zip(ranges) {
            piece.extend_from_slice(
                chunk
                    .get(within(range.start)..within(range.end))
                    .unwrap_or_default(),
            );
        }
        offset += chunk.len();
    }
    Ok(pieces)
}

/// Appends a line for each field.
fn add_fields(header: &[u8], out: &mut String) {
    for (name, value) in decode::fields(header) {
        out.extend(name.iter().map(|octet| char::from(octet.to_ascii_uppercase())));
        out.push_str(": ");
        add_folded(&value, out);
        if matches!(&*name, b"from" | b"to" | b"cc" | b"bcc") {
            add_interrupted_addresses(&value, out);
        }
        out.push('\n');
    }
}

/// Appends the addresses of a field as ENVELOPE shows them, if a comment or a space stands beside an `@`. RFC 3501 §6.4.4
fn add_interrupted_addresses(value: &str, out: &mut String) {
    let is_gap = |character: char| matches!(character, '(' | ')') || character.is_whitespace();
    let is_interrupted = value.match_indices('@').any(|(at, _)| {
        let (before, after) = value.split_at(at);
        before.ends_with(is_gap) || after.chars().nth(1).is_some_and(is_gap)
    });
    if !is_interrupted {
        return;
    }

    let header = format!("To: {}\r\n\r\n", value.replace(['\r', '\n'], " "));
    let addresses = Structure::of(header.as_bytes()).envelope.to;
    for address in addresses.iter().filter_map(ImapAddress::text) {
        add_folded(&format!(" {address}"), out);
    }
}

/// The text of a part as a reader sees it: decoded, and HTML without its markup.
pub fn displayed(part: &MimePart, body: &[u8]) -> String {
    let text = decode::text(part, body);
    match part.media.sub() {
        "html" => html::displayed(&text),
        _ => text,
    }
}

/// The form in which text is compared and sorted: decomposed and in upper case, like `i;unicode-casemap` (RFC 5051). Each run of
/// white space becomes one space, so that a phrase is found across a line break.
pub fn fold(text: &str) -> String {
    let mut folded = String::new();
    add_folded(text, &mut folded);
    folded
}

/// ASCII skips the slow normalizer. The result is the same, because NFKD never reorders combining marks across an ASCII character.
fn add_folded(mut text: &str, out: &mut String) {
    out.reserve(text.len());
    while !text.is_empty() {
        let (ascii, rest) = text.split_at(ascii_length(text.as_bytes()));
        add_folded_ascii(ascii, out);

        let (other, rest) = rest.split_at(rest.bytes().take_while(|byte| !byte.is_ascii()).count());
        for character in DecomposingNormalizerBorrowed::new_nfkd().normalize_iter(other.chars()) {
            if character.is_ascii_graphic() {
                out.push(character.to_ascii_uppercase());
            } else if is_space(character) {
                add_space(out);
            } else if out.len() > 4 * MAX_TEXT_OCTETS {
                // Stop at the size limit: a single character can decompose into 18.
                return;
            } else if !is_invisible(character) {
                out.extend(character.to_uppercase());
            }
        }
        text = rest;
    }
}

/// The length of the beginning that is ASCII.
pub(crate) fn ascii_length(text: &[u8]) -> usize {
    let (blocks, _) = text.as_chunks::<16>();
    let in_blocks = 16 * blocks.iter().take_while(|block| block.is_ascii()).count();
    let (_, rest) = text.split_at(in_blocks);
    in_blocks + rest.iter().take_while(|byte| byte.is_ascii()).count()
}

/// Appends folded ASCII text. It works in two passes that use vector instructions. A branch at the end of each word would take most
/// of the time of a search.
fn add_folded_ascii(ascii: &str, out: &mut String) {
    static TWO_SPACES: LazyLock<memmem::Finder<'static>> = LazyLock::new(|| memmem::Finder::new("  "));

    let folded = Vec::from_iter(ascii.bytes().map(fold_ascii));
    let mut rest = str::from_utf8(&folded).unwrap_or_default();
    while !rest.is_empty() {
        if out.ends_with(' ') {
            rest = rest.trim_start_matches(' ');
        }
        let length = TWO_SPACES.find(rest.as_bytes()).map_or(rest.len(), |at| at + 1);
        let (words, after) = rest.split_at(length);
        out.push_str(words);
        rest = after;
    }
}

const fn fold_ascii(byte: u8) -> u8 {
    if byte.is_ascii_graphic() {
        byte.to_ascii_uppercase()
    } else {
        b' '
    }
}

fn add_space(out: &mut String) {
    if !out.ends_with(' ') {
        out.push(' ');
    }
}

pub(crate) fn is_space(character: char) -> bool {
    character.is_whitespace() || character.is_control()
}

/// Soft hyphens, and the characters without width with which newsletters fill their previews.
pub(crate) const fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{ad}' | '\u{34f}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
    )
}
