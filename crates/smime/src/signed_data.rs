//! The fields of `SignedData`. RFC 5652 §5
//!
//! Mail programs write BER with indefinite lengths and content in pieces. What is signed keeps the bytes that it came with.

use x509_parser::asn1_rs::{Any, FromBer, Header, Oid, oid};

const SIGNED_DATA: Oid<'_> = oid!(1.2.840.113549.1.7.2);
pub(crate) const DATA: Oid<'_> = oid!(1.2.840.113549.1.7.1);

const OCTET_STRING: u8 = 0x04;
const OCTET_STRING_IN_PIECES: u8 = 0x24;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const FIELD_0: u8 = 0xa0;

/// The most elements in one ASN.1 sequence or set, and so also the most certificates in a signature.
const MAX_ELEMENTS: usize = 32;

/// A value, with and without its tag and length.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a> {
    pub(crate) whole: &'a [u8],
    pub(crate) content: &'a [u8],
}

/// The certificates and the first signer.
pub(crate) struct SignedData<'a> {
    pub(crate) certificates: Vec<Element<'a>>,
    pub(crate) signer: SignerId<'a>,
    pub(crate) digest_algorithm: Oid<'a>,
    attributes: Option<Element<'a>>,
    pub(crate) signature_algorithm: Oid<'a>,
    pub(crate) signature: &'a [u8],
}

pub(crate) enum SignerId<'a> {
    IssuerAndSerial(&'a [u8], &'a [u8]),
    KeyIdentifier(&'a [u8]),
}

/// The content inside of a signature. If the signature is cut off, returns as much content as there is.
#[must_use]
pub fn content(signature: &[u8]) -> Option<Vec<u8>> {
    let fields = enter(SEQUENCE, typed_content(&SIGNED_DATA, signature)?)?;
    let (fields, _version) = Any::from_ber(fields).ok()?;
    let (fields, _digest_algorithms) = Any::from_ber(fields).ok()?;
    let string = typed_content(&DATA, fields)?;

    let Some(mut pieces) = enter(OCTET_STRING_IN_PIECES, string) else {
        return enter(OCTET_STRING, string).map(<[u8]>::to_vec);
    };
    let mut content = Vec::new();
    while let Some(piece) = enter(OCTET_STRING, pieces) {
        content.extend_from_slice(piece);
        pieces = Any::from_ber(pieces).map(|(rest, _)| rest).unwrap_or_default();
    }
    Some(content)
}

/// The content of a `ContentInfo`, if it has this type.
fn typed_content<'a>(wanted: &Oid<'_>, info: &'a [u8]) -> Option<&'a [u8]> {
    let (rest, kind) = Oid::from_ber(enter(SEQUENCE, info)?).ok()?;
    enter(FIELD_0, rest).filter(|_| kind == *wanted)
}

/// The content of a BER value, if the value has this tag. If the length is indefinite or the input is cut off, returns all bytes after
/// the value's header.
fn enter(tag: u8, value: &[u8]) -> Option<&[u8]> {
    if value.first() != Some(&tag) {
        return None;
    }
    let (rest, header) = Header::from_ber(value).ok()?;
    let length = header.length().definite().unwrap_or(usize::MAX);
    Some(rest.get(..length).unwrap_or(rest))
}

impl<'a> Element<'a> {
    fn take(rest: &mut &'a [u8]) -> Option<Self> {
        let (behind, value) = Any::from_ber(rest).ok()?;
        let whole = rest.split_off(..rest.len() - behind.len())?;
        Some(Self {
            whole,
            content: value.data,
        })
    }

    fn has_tag(self, tag: u8) -> bool {
        self.whole.first() == Some(&tag)
    }

    fn children(self) -> Option<Vec<Self>> {
        let mut rest = self.content;
        let mut children = Vec::new();
        while !rest.is_empty() && children.len() < MAX_ELEMENTS {
            children.push(Self::take(&mut rest)?);
        }
        rest.is_empty().then_some(children)
    }

    fn child(self, position: usize) -> Option<Self> {
        self.children()?.get(position).copied()
    }

    /// The identifier with which an algorithm or an attribute begins.
    fn kind(self) -> Option<Oid<'a>> {
        Oid::from_ber(self.content).ok().map(|(_, oid)| oid)
    }
}

impl<'a> SignedData<'a> {
    pub(crate) fn parse(signature: &'a [u8]) -> Option<Self> {
        let fields = Element::take(&mut typed_content(&SIGNED_DATA, signature)?)?.children()?;
        let certificates = fields.iter().find(|field| field.has_tag(FIELD_0))?.children()?;

        let mut signer = fields
            .last()?
            .child(0)?
            .children()?
            .into_iter()
            .skip(1)
            .peekable();
        let id = signer.next()?;
        let id = if id.has_tag(SEQUENCE) {
            SignerId::IssuerAndSerial(id.child(0)?.whole, id.child(1)?.content)
        } else {
            SignerId::KeyIdentifier(id.content)
        };

        Some(Self {
            certificates,
            signer: id,
            digest_algorithm: signer.next()?.kind()?,
            attributes: signer.next_if(|field| field.has_tag(FIELD_0)),
            signature_algorithm: signer.next()?.kind()?,
            signature: signer.next()?.content,
        })
    }

    /// The attributes as they are signed. Without them, the content itself is signed. RFC 5652 §5.4
    pub(crate) fn signed_attributes(&self) -> Option<Vec<u8>> {
        Some([&[SET], self.attributes?.whole.get(1..)?].concat())
    }

    pub(crate) fn attribute(&self, wanted: &Oid<'_>) -> Option<&'a [u8]> {
        let mut attributes = self.attributes?.children()?.into_iter();
        let attribute = attributes.find(|it| it.kind().is_some_and(|kind| kind == *wanted))?;
        Some(attribute.child(1)?.child(0)?.content)
    }
}
