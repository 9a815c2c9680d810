//! What a client wants of the items of a folder: the children of `Options` (MS-ASCMD §2.2.3.125).

use crate::{
    element::Element,
    tags::{airsync, base},
};

/// The format of a body. MS-ASAIRS §2.2.2.41.1
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyType {
    /// Plain text.
    Plain = 1,
    /// HTML.
    Html = 2,
    /// The whole message.
    Mime = 4,
}

const BODY_TYPES: [BodyType; 3] = [BodyType::Plain, BodyType::Html, BodyType::Mime];
/// The size limit in bytes for each value of `MIMETruncation`.
const MIME_SIZES: [u32; 8] = [0, 4096, 5120, 7168, 10_240, 20_480, 51_200, 102_400];
/// Days for each value of `FilterType` from 1.
const FILTER_DAYS: [u16; 7] = [1, 3, 7, 14, 31, 92, 183];
/// In the packed options, sizes below this value are exact bytes, and larger sizes are stored in KiB.
const EXACT: u32 = 1 << 15;

/// The options of a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncOptions {
    /// The value of `FilterType`, which limits the items that are synchronised, usually by their age.
    pub filter: u8,
    /// Whether a change of the client overwrites a conflicting change on the server.
    pub client_wins: bool,
    /// When the client wants the whole MIME message. 0: never, 1: for S/MIME, 2: always.
    pub mime_support: u8,
    /// The length of the body preview that the client wants, in characters.
    pub preview: u8,
    /// For each of [`BODY_TYPES`] that the client accepts, the size limit in bytes.
    sizes: [Option<u32>; 3],
    /// A bit for each body type that must be sent whole or not at all (`AllOrNone`).
    all_or_none: u8,
}

impl SyncOptions {
    /// The size of the packed options, in bytes.
    pub(crate) const PACKED: usize = 9;

    /// Reads the children of `Options`, of any command.
    pub fn parse(options: &Element) -> Self {
        let mut parsed = Self {
            filter: options.number(airsync::FilterType).unwrap_or(0),
            client_wins: options.flag(airsync::Conflict) == Some(false),
            mime_support: options.number(airsync::MIMESupport).unwrap_or(0).min(2),
            ..Self::default()
        };
        for ((kind, size), bit) in BODY_TYPES.into_iter().zip(&mut parsed.sizes).zip([1, 2, 4]) {
            let mut preferences = options.all(base::BodyPreference);
            let Some(preference) = preferences.find(|it| it.number(base::Type) == Some(kind as u8)) else {
                continue;
            };
            let of_mime = options
                .number(airsync::MIMETruncation)
                .filter(|_| kind == BodyType::Mime);
            let of_mime = of_mime.and_then(|index: usize| MIME_SIZES.get(index).copied());
            *size = Some(
                preference
                    .number(base::TruncationSize)
                    .or(of_mime)
                    .unwrap_or(u32::MAX),
            );
            parsed.all_or_none |= bit * u8::from(preference.flag(base::AllOrNone) == Some(true));
            parsed.preview = parsed.preview.max(preference.number(base::Preview).unwrap_or(0));
        }
        parsed
    }

    /// How many days back the filter reaches, if it is a date filter.
    pub fn days(&self) -> Option<u16> {
        FILTER_DAYS.get(usize::from(self.filter).checked_sub(1)?).copied()
    }

    /// The size limit in bytes for a body of this type, if the client accepts the type.
    pub fn size(&self, kind: BodyType) -> Option<usize> {
        let (_, size) = BODY_TYPES
            .into_iter()
            .zip(self.sizes)
            .find(|(known, _)| *known == kind)?;
        size.map(|size| size as usize)
    }

    /// Whether the client takes a body of this type and length, whole or truncated.
    pub fn takes(&self, kind: BodyType, length: usize) -> bool {
        self.size(kind)
            .is_some_and(|size| length <= size || self.all_or_none & kind as u8 == 0)
    }

    /// The `Body` of an item with plain text.
    pub fn text_body(&self, text: &str) -> Element {
        self.body(BodyType::Plain, text.into(), text.len())
    }

    /// A `Body` with as much of `data` as the client wants. The whole body has `length` bytes.
    pub fn body(&self, kind: BodyType, mut data: Vec<u8>, length: usize) -> Element {
        // A client that asks only for another body type gets this type within the same size limit.
        let other = self.sizes.into_iter().flatten().max().unwrap_or(u32::MAX);
        let mut end = match self.size(kind) {
            Some(_) if !self.takes(kind, length) => 0,
            size => size.unwrap_or(other as usize),
        };
        // Do not truncate in the middle of a UTF-8 character.
        while end > 0 && data.get(end).is_some_and(|octet| octet & 0xC0 == 0x80) {
            end -= 1;
        }
        data.truncate(end);
        base::Body.with([
            Some(base::Type.text(kind as u8)),
            Some(base::EstimatedDataSize.text(length)),
            (data.len() < length).then(|| base::Truncated.flag(true)),
            (!data.is_empty() || length == 0).then(|| base::Data.inline(data)),
        ])
    }

    /// Packs the options for the sync key, because options last until the client sends others. Sizes above 32 KiB are rounded down to
    /// KiB.
    pub(crate) fn pack(&self) -> [u8; Self::PACKED] {
        let [[a, b], [c, d], [e, f]] = self.sizes.map(|size| {
            let packed = match size {
                None => u32::from(u16::MAX),
                Some(size @ ..EXACT) => size,
                Some(size) => (EXACT + (size >> 10)).min(0xFFFE),
            };
            (packed as u16).to_be_bytes()
        });
        let flags = self.mime_support | (self.all_or_none << 2) | (u8::from(self.client_wins) << 5);
        [self.filter, flags, self.preview, a, b, c, d, e, f]
    }

    pub(crate) fn unpack([filter, flags, preview, a, b, c, d, e, f]: [u8; Self::PACKED]) -> Self {
        Self {
            filter,
            client_wins: flags & 32 != 0,
            mime_support: flags & 3,
            preview,
            sizes: [[a, b], [c, d], [e, f]].map(|packed| match u32::from(u16::from_be_bytes(packed)) {
                0xFFFF => None,
                0xFFFE => Some(u32::MAX),
                size @ ..EXACT => Some(size),
                size => Some((size - EXACT) << 10),
            }),
            all_or_none: (flags >> 2) & 7,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn preference(kind: u8, size: Option<u32>, is_all: bool) -> Element {
        let size = size.map(|size| base::TruncationSize.text(size));
        base::BodyPreference.with([
            Some(base::Type.text(kind)),
            size,
            Some(base::AllOrNone.flag(is_all)),
        ])
    }

    #[test]
    fn bodies_are_truncated_between_characters() {
        for (wanted, data) in [
            (preference(1, None, false), Some("aäb")),
            (preference(1, Some(2), false), Some("a")),
            (preference(2, Some(3), false), Some("aä")),
            (preference(1, Some(3), true), None),
            (preference(1, Some(4), true), Some("aäb")),
        ] {
            let body = SyncOptions::parse(&airsync::Options.with([wanted])).text_body("aäb");
            assert_eq!(body.text_of(base::Data), data);
            assert_eq!(body.has(base::Truncated), data != Some("aäb"));
        }
    }

    #[test]
    fn usual_options_are_packed_exactly() {
        let options = SyncOptions::parse(&airsync::Options.with([
            airsync::FilterType.text(5),
            airsync::Conflict.text(0),
            airsync::MIMESupport.text(2),
            preference(1, Some(500), false),
            preference(2, Some(204_800), true),
            preference(4, None, true),
        ]));
        assert_eq!(SyncOptions::unpack(options.pack()), options);
    }
}
