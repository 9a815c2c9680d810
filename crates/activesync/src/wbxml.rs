//! WBXML, as far as ActiveSync uses it (MS-ASWBXML §2.1): no string tables, attributes, entities or extensions.

use bytes::Bytes;

use crate::{
    element::{Element, ElementContent},
    tags::{LAST_PAGE, Tag, base, compose},
};

/// The largest document in bytes, not counting the messages and attachments in it.
pub const MAX_OCTETS: usize = 1 << 20;
/// The deepest nesting of elements.
pub const MAX_DEPTH: usize = 32;
/// The most elements in a document: one byte of input can become an element of 48 bytes in memory.
pub const MAX_ELEMENTS: usize = 100_000;

/// WBXML 1.3, an unknown public identifier, UTF-8, no string table.
const HEADER: [u8; 4] = [0x03, 0x01, UTF_8 as u8, 0x00];
const UTF_8: usize = 106;
const SWITCH_PAGE: u8 = 0x00;
const END: u8 = 0x01;
const STR_I: u8 = 0x03;
const OPAQUE: u8 = 0xC3;
const HAS_CONTENT: u8 = 0x40;
/// Elements that carry messages and attachments. Their data does not count against [`MAX_OCTETS`].
const MESSAGE_DATA: [Tag; 3] = [compose::Mime, base::Content, base::Data];

/// Why a document is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the WBXML {0}")]
pub struct WbxmlError(&'static str);

const INCOMPLETE: WbxmlError = WbxmlError("is incomplete");

/// Reads a document. Its data shares the memory of the input. Unknown tags of known code pages are kept.
///
/// # Errors
/// Fails if the document is malformed or exceeds a limit.
pub fn decode(input: &Bytes) -> Result<Element, WbxmlError> {
    let mut decoder = WbxmlDecoder {
        input,
        rest: input,
        page: 0,
        elements: 0,
        message_octets: 0,
    };
    let (version, identifier) = (decoder.octet()?, decoder.number()?);
    if !(1..=3).contains(&version) || identifier == 0 || decoder.number()? != UTF_8 {
        return Err(WbxmlError("has an unknown version, identifier or character set"));
    }
    if decoder.number()? != 0 {
        return Err(WbxmlError("has a string table"));
    }
    let first = decoder.token()?;
    let root = decoder.element(first, 1)?;
    match decoder.rest {
        [] => Ok(root),
        _ => Err(WbxmlError("continues after its end")),
    }
}

struct WbxmlDecoder<'a> {
    input: &'a Bytes,
    rest: &'a [u8],
    page: u8,
    elements: usize,
    message_octets: usize,
}

impl<'a> WbxmlDecoder<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], WbxmlError> {
        self.rest.split_off(..length).ok_or(INCOMPLETE)
    }

    fn octet(&mut self) -> Result<u8, WbxmlError> {
        self.rest.split_off_first().copied().ok_or(INCOMPLETE)
    }

    /// mb_u_int32: seven bits in each octet, the high ones first.
    fn number(&mut self) -> Result<usize, WbxmlError> {
        let mut number = 0_usize;
        for _ in 0..5 {
            let octet = self.octet()?;
            number = number.saturating_mul(128) | usize::from(octet & 0x7F);
            if octet < 0x80 {
                return Ok(number);
            }
        }
        Err(WbxmlError("has a number that is too long"))
    }

    /// The next token that does not switch the code page.
    fn token(&mut self) -> Result<u8, WbxmlError> {
        loop {
            if self.input.len() - self.rest.len() - self.message_octets >= MAX_OCTETS {
                return Err(WbxmlError("is larger than 1 MiB"));
            }
            match self.octet()? {
                SWITCH_PAGE => self.page = self.octet()?,
                token => return Ok(token),
            }
            if self.page > LAST_PAGE || self.page == 3 {
                return Err(WbxmlError("has an unknown code page"));
            }
        }
    }

    fn element(&mut self, token: u8, depth: usize) -> Result<Element, WbxmlError> {
        let tag = Tag {
            page: self.page,
            token: token & !HAS_CONTENT,
        };
        if !(0x05..=0x3F).contains(&tag.token) {
            return Err(WbxmlError("has a token that ActiveSync does not use"));
        }
        self.elements += 1;
        if depth > MAX_DEPTH || self.elements > MAX_ELEMENTS {
            return Err(WbxmlError("has too many levels or elements"));
        }
        if token & HAS_CONTENT == 0 {
            return Ok(tag.empty());
        }
        let (mut children, mut pieces, mut is_opaque) = (Vec::new(), Vec::new(), false);
        loop {
            let token = self.token()?;
            match token {
                END => break,
                STR_I | OPAQUE => pieces.push(self.data(token, tag)?),
                _ => children.push(self.element(token, depth + 1)?),
            }
            is_opaque |= token == OPAQUE;
        }
        let data = match pieces.as_slice() {
            [] => return Ok(tag.of(ElementContent::Children(children))),
            _ if !children.is_empty() => return Err(WbxmlError("has text between elements")),
            [piece] => self.input.slice_ref(piece),
            pieces => pieces.concat().into(),
        };
        Ok(match is_opaque {
            true => tag.opaque(data),
            false if MESSAGE_DATA.contains(&tag) && !data.is_empty() => tag.of(ElementContent::Text(data)),
            false => tag.text(String::from_utf8_lossy(&data)),
        })
    }

    fn data(&mut self, token: u8, tag: Tag) -> Result<&'a [u8], WbxmlError> {
        let length = match token {
            OPAQUE => self.number()?,
            _ => self.rest.iter().position(|octet| *octet == 0).ok_or(INCOMPLETE)?,
        };
        let data = self.take(length)?;
        if token == STR_I {
            self.octet()?;
        }
        if MESSAGE_DATA.contains(&tag) {
            self.message_octets += length;
        }
        Ok(data)
    }
}

/// Writes a document.
pub fn encode(root: &Element) -> Vec<u8> {
    let mut out = Vec::with_capacity(root.size());
    out.extend(HEADER);
    write(root, &mut 0, &mut out);
    out
}

/// Encodes a multipart response: the number of parts, the offset and length of each part, and then their bytes. The WBXML document
/// `root` is the first part. MS-ASCMD §2.2.1.10.1.1
pub fn multipart(root: &Element, mut parts: Vec<Vec<u8>>) -> Vec<u8> {
    parts.insert(0, encode(root));
    let (mut out, mut offset) = ((parts.len() as u32).to_le_bytes().to_vec(), 4 + 8 * parts.len());
    for part in &parts {
        out.extend(
            [offset, part.len()]
                .into_iter()
                .flat_map(|number| (number as u32).to_le_bytes()),
        );
        offset += part.len();
    }
    parts.into_iter().for_each(|part| out.extend(part));
    out
}

fn write(element: &Element, page: &mut u8, out: &mut Vec<u8>) {
    let Element { tag, content } = element;
    if std::mem::replace(page, tag.page) != tag.page {
        out.extend([SWITCH_PAGE, tag.page]);
    }
    if matches!(content, ElementContent::Children(children) if children.is_empty()) {
        return out.push(tag.token);
    }
    out.push(tag.token | HAS_CONTENT);
    match content {
        ElementContent::Children(children) => children.iter().for_each(|child| write(child, page, out)),
        ElementContent::Text(text) => {
            out.push(STR_I);
            out.extend_from_slice(text);
            out.push(0);
        }
        ElementContent::Opaque(data) => {
            out.push(OPAQUE);
            let high = (1..5).rev().map(|group| data.len() >> (7 * group));
            out.extend(high.filter(|bits| *bits != 0).map(|bits| bits as u8 | 0x80));
            out.push(data.len() as u8 & 0x7F);
            out.extend_from_slice(data);
        }
    }
    out.push(END);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tags::{airsync, hierarchy};

    fn document(body: &[u8]) -> Result<Element, WbxmlError> {
        decode(&[&HEADER, body].concat().into())
    }

    #[test]
    fn known_octets() {
        let element = hierarchy::FolderSync.with([hierarchy::SyncKey.text(0)]);
        assert_eq!(
            encode(&element),
            b"\x03\x01\x6a\x00\x00\x07\x56\x52\x030\x00\x01\x01"
        );
        let pieces = document(b"\x4b\x03a\xff\x00\x03b\x00\x01");
        assert_eq!(pieces, Ok(airsync::SyncKey.text("a\u{fffd}b")));
    }

    #[test]
    fn refusals() {
        let nested = |levels| [vec![0x45; levels], vec![END; levels]].concat();
        let filled = |start: &[u8], octet, count, end: &[u8]| [start, &vec![octet; count], end].concat();
        assert!(document(&nested(MAX_DEPTH)).is_ok());
        assert!(document(&filled(b"\x00\x15\x50\x03", b'a', 2 * MAX_OCTETS, b"\x00\x01")).is_ok());
        for (body, why) in [
            (nested(MAX_DEPTH + 1), "levels"),
            (filled(b"\x45", 0x05, MAX_ELEMENTS, b"\x01"), "elements"),
            (filled(b"\x45\x03", b'a', MAX_OCTETS, b"\x00\x01"), "1 MiB"),
            (filled(b"", 0, 2 * MAX_OCTETS, b"\x05"), "1 MiB"),
            (b"\x00\x1a\x05".into(), "code page"),
            (b"\x45\x83\x7f\x01".into(), "token"),
            (b"\xc5\x01\x01".into(), "token"),
            (b"\x45\xc3\x8f\xff\xff\xff\x7f\x01".into(), "incomplete"),
            (b"\x45\xc3\x80\x80\x80\x80\x80\x00\x01".into(), "too long"),
            (b"\x45\x03a\x00\x05\x01".into(), "between"),
            (b"\x05\x05".into(), "after its end"),
        ] {
            assert!(document(&body).unwrap_err().0.contains(why), "{why}");
        }
        assert!(decode(&Bytes::from_static(b"\x03\x01\x6a\x02a\x00\x05")).is_err());
    }

    fn elements() -> impl Strategy<Value = Element> {
        let tag = || prop::sample::select(Vec::from_iter(Tag::all().map(|(tag, ..)| tag)));
        let leaf = prop_oneof![
            (tag(), any::<String>()).prop_map(|(tag, text)| tag.text(text)),
            (tag(), 0..40_000_usize).prop_map(|(tag, length)| tag.opaque(vec![0; length])),
        ];
        leaf.prop_recursive(4, 12, 3, move |inner| {
            (tag(), prop::collection::vec(inner, 0..3)).prop_map(|(tag, children)| tag.with(children))
        })
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(element in elements()) {
            let octets = Bytes::from(encode(&element));
            prop_assume!(octets.len() < MAX_OCTETS);
            prop_assert_eq!(decode(&octets), Ok(element));
            prop_assert!(decode(&octets.slice(..octets.len() - 1)).is_err());
        }
    }
}
