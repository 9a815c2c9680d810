//! Verifies the signatures of a message that streams by. The caller looks up the keys. RFC 6376 §6

use aws_lc_rs::digest::Digest;
use message::field::{append_header, split_header};
use message::time::Timestamp;

use crate::canonical::{BodyHasher, Canonical, Field};
use crate::signature::{MALFORMED, Signature, SignatureFault, SignatureKind, require};

/// The most DKIM signatures that are verified, from the top of the header. Each takes a DNS lookup.
const MAX_SIGNATURES: usize = 10;

/// Reads a message in chunks of any size, with CRLF and without dot-stuffing.
///
/// The header is kept in memory: limit it with a [`HeaderGauge`](message::HeaderGauge).
#[derive(Default)]
pub struct MessageVerifier {
    header: Vec<u8>,
    /// A body hasher for each canonicalisation that a signature uses; `None` until the header has ended.
    bodies: Option<Vec<(Canonical, BodyHasher)>>,
}

impl MessageVerifier {
    /// A verifier that has not read any of the message yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Feeds the next chunk of the message to the verifier.
    pub fn feed(&mut self, chunk: &[u8]) {
        if let Some(bodies) = &mut self.bodies {
            bodies.iter_mut().for_each(|(_, body)| body.feed(chunk));
        } else if let Some(end) = append_header(&mut self.header, chunk) {
            let rest = self.header.split_off(end);
            self.bodies = Some(hashers(&self.header));
            self.feed(rest.get(2..).unwrap_or_default());
        }
    }

    /// Ends the input, and returns the message's header with the hashes of its body, ready for checking signatures.
    pub fn finish(self) -> ReceivedMessage {
        let bodies = self.bodies.unwrap_or_else(|| hashers(&self.header));
        ReceivedMessage {
            bodies: bodies
                .into_iter()
                .map(|(form, body)| {
                    let (hash, length) = body.finish_with_length();
                    HashedBody { form, hash, length }
                })
                .collect(),
            header: self.header,
        }
    }
}

fn hashers(header: &[u8]) -> Vec<(Canonical, BodyHasher)> {
    let mut hashers = Vec::new();
    for field in split_header(header).filter_map(Field::parse) {
        let kind = match &*field.name {
            b"dkim-signature" => SignatureKind::Dkim,
            b"arc-message-signature" => SignatureKind::ArcMessage,
            _ => continue,
        };
        if let Ok((_, form)) = Signature::new(kind, &field).forms()
            && hashers.iter().all(|(known, _)| *known != form)
        {
            hashers.push((form, BodyHasher::of(form)));
        }
    }
    hashers
}

/// The header of a message and the hashes of its body.
pub struct ReceivedMessage {
    header: Vec<u8>,
    bodies: Vec<HashedBody>,
}

/// The whole body in one canonical form.
struct HashedBody {
    form: Canonical,
    hash: Digest,
    /// The length of the canonical body, in bytes.
    length: u64,
}

impl ReceivedMessage {
    /// Splits the header into its fields.
    pub fn header(&self) -> SignedHeader<'_> {
        SignedHeader {
            bodies: &self.bodies,
            ..SignedHeader::without_body(&self.header)
        }
    }
}

/// The fields of a [`ReceivedMessage`].
pub struct SignedHeader<'a> {
    /// The fields, sorted by name and then by position: a long list of signed names must not take quadratic time.
    fields: Vec<Field<'a>>,
    bodies: &'a [HashedBody],
}

impl<'a> SignedHeader<'a> {
    pub(crate) fn without_body(header: &'a [u8]) -> Self {
        let mut fields: Vec<_> = split_header(header).filter_map(Field::parse).collect();
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        Self { fields, bodies: &[] }
    }
}

impl SignedHeader<'_> {
    fn position(&self, name: &str) -> usize {
        self.fields
            .partition_point(|field| *field.name < *name.as_bytes())
    }

    pub(crate) fn named(&self, name: &str) -> &[Field<'_>] {
        let end = self
            .fields
            .partition_point(|field| *field.name <= *name.as_bytes());
        self.fields.get(self.position(name)..end).unwrap_or_default()
    }

    /// The values of the fields with a name, which is in lower case.
    pub fn values(&self, name: &str) -> Vec<&[u8]> {
        self.named(name).iter().map(|field| field.value).collect()
    }

    /// The first ten DKIM signatures.
    pub fn signatures(&self) -> Vec<Signature<'_>> {
        let fields = self.named("dkim-signature").iter().take(MAX_SIGNATURES);
        fields
            .map(|field| Signature::new(SignatureKind::Dkim, field))
            .collect()
    }

    /// Runs all checks of a signature that need no key. Returns a function that completes the verification, given the TXT record with
    /// the key.
    pub fn check(
        &self,
        signature: &Signature<'_>,
        now: Timestamp,
    ) -> Result<impl Fn(&[u8]) -> Result<(), SignatureFault>, SignatureFault> {
        signature.check_tags(now)?;
        let (form, body_form) = signature.forms()?;
        let fields = if signature.kind == SignatureKind::ArcSeal {
            self.sealed_fields(signature).ok_or(MALFORMED)?
        } else {
            self.check_body(signature, body_form)?;
            self.listed_fields(signature.tags.get("h").ok_or(MALFORMED)?)
        };
        let mut data = Vec::new();
        for field in fields
            .into_iter()
            .filter(|field| !std::ptr::eq(*field, signature.field))
        {
            field.append(form, field.value, &mut data);
        }
        signature
            .field
            .append(form, &without_signature(signature.field.value), &mut data);
        if data.ends_with(b"\r\n") {
            data.truncate(data.len() - 2);
        }
        Ok(move |record: &[u8]| signature.verify(&data, record))
    }

    /// A signature must cover the whole body, also if it has `l`: else anybody could append text. RFC 6376 §8.2
    fn check_body(&self, signature: &Signature<'_>, form: Canonical) -> Result<(), SignatureFault> {
        let signed = signature.tags.base64("bh").ok_or(MALFORMED)?;
        let body = self.bodies.iter().find(|body| body.form == form);
        let body = body.ok_or(MALFORMED)?;

        if let Some(length) = signature.tags.get("l") {
            let length: u64 = length.parse().or(Err(MALFORMED))?;
            require(
                length >= body.length,
                SignatureFault::Unusable("a part of the body is not signed"),
            )?;
            require(
                length == body.length,
                SignatureFault::Mismatch("body is shorter than signed"),
            )?;
        }

        require(
            body.hash.as_ref() == signed,
            SignatureFault::Mismatch("body hash does not match"),
        )
    }

    /// The header fields that a signature's tag `h` lists in `names`. Each repetition of a name selects the next field with that name
    /// from the bottom, if there is one. RFC 6376 §5.4.2
    fn listed_fields(&self, names: &str) -> Vec<&Field<'_>> {
        let mut taken = vec![0; self.fields.len()];
        let take = |name| {
            let taken = taken.get_mut(self.position(name))?;
            let field = self.named(name).iter().nth_back(*taken)?;
            *taken += 1;
            Some(field)
        };
        let names = names.to_ascii_lowercase();
        names.split(':').map(str::trim_ascii).filter_map(take).collect()
    }
}

/// The tags of a signature without the value of `b`. RFC 6376 §3.7
fn without_signature(value: &[u8]) -> Vec<u8> {
    let tags = value.split(|octet| *octet == b';').map(|tag| {
        let name = tag
            .split_inclusive(|octet| *octet == b'=')
            .next()
            .unwrap_or_default();
        match name.strip_suffix(b"=").map(<[u8]>::trim_ascii) {
            Some(b"b") => name,
            _ => tag,
        }
    });
    tags.collect::<Vec<_>>().join(&b';')
}
