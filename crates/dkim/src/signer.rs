//! Signs a message that streams by.

use base64ct::{Base64, Encoding as _};
use message::address::DomainName;
use message::field::{FoldedField, append_header, split_field, split_header};
use message::time::Timestamp;

use crate::canonical::{BodyHasher, append_field};
use crate::{KeyError, SigningKey};

/// The header fields that are signed, each with whether it is oversigned against added copies. RFC 6376 §5.4.1, RFC 8058 §4
const SIGNED: [(&str, Additions); 27] = [
    ("From", Additions::Refused),
    ("Reply-To", Additions::Refused),
    ("Subject", Additions::Refused),
    ("To", Additions::Refused),
    ("Cc", Additions::Refused),
    ("Date", Additions::RefusedIfPresent),
    ("Message-ID", Additions::RefusedIfPresent),
    ("Sender", Additions::RefusedIfPresent),
    ("In-Reply-To", Additions::RefusedIfPresent),
    ("References", Additions::RefusedIfPresent),
    ("MIME-Version", Additions::RefusedIfPresent),
    ("Content-Type", Additions::RefusedIfPresent),
    ("Content-Transfer-Encoding", Additions::RefusedIfPresent),
    ("List-Unsubscribe", Additions::RefusedIfPresent),
    ("List-Unsubscribe-Post", Additions::RefusedIfPresent),
    ("List-Id", Additions::Allowed),
    ("List-Help", Additions::Allowed),
    ("List-Subscribe", Additions::Allowed),
    ("List-Post", Additions::Allowed),
    ("List-Owner", Additions::Allowed),
    ("List-Archive", Additions::Allowed),
    ("Resent-Date", Additions::Allowed),
    ("Resent-From", Additions::Allowed),
    ("Resent-To", Additions::Allowed),
    ("Resent-Cc", Additions::Allowed),
    ("Resent-Message-ID", Additions::Allowed),
    ("Feedback-ID", Additions::Allowed),
];

/// Whether the signature becomes invalid when somebody adds a field of this name: then the name is listed once more than it
/// occurs. RFC 6376 §5.4.2
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Additions {
    /// An added field breaks the signature even if the message had no such field: a reader would believe the added one.
    Refused,
    /// An added field breaks the signature only if the message had such a field. Mailing lists may add a first one.
    RefusedIfPresent,
    /// An added field does not break the signature.
    Allowed,
}

/// The length of the pieces into which a list of names or base64 is cut for folding. One piece fills a line.
const PIECE: usize = 68;

/// Whose signature a message gets.
#[derive(Debug, Clone, Copy)]
pub struct SignatureIdentity<'a> {
    /// The domain that signs. DMARC requires it to align with the domain in From.
    pub domain: &'a DomainName,
    /// Names the record with the public key, below `_domainkey`.
    pub selector: &'a DomainName,
    /// The private key.
    pub key: &'a SigningKey,
}

/// Reads a message in chunks of any size, with CRLF and without dot-stuffing. Nothing in it may change afterwards.
///
/// The header is kept in memory until it has ended: limit it with a [`HeaderGauge`](message::HeaderGauge).
pub struct MessageSigner {
    pub(crate) header: Vec<u8>,
    /// The hasher of the body; `None` until the header has ended.
    pub(crate) body: Option<BodyHasher>,
}

impl MessageSigner {
    /// A signer that has not read any of the message yet.
    #[expect(clippy::new_without_default, reason = "a signer without a message has no use")]
    pub const fn new() -> Self {
        Self {
            header: Vec::new(),
            body: None,
        }
    }

    /// Feeds the next chunk of the message to the signer, which buffers the header and hashes the body.
    pub fn feed(&mut self, chunk: &[u8]) {
        if let Some(body) = &mut self.body {
            return body.feed(chunk);
        }
        if let Some(end) = append_header(&mut self.header, chunk) {
            let mut body = BodyHasher::new();
            body.feed(self.header.get(end + 2..).unwrap_or_default());
            self.header.truncate(end);
            self.body = Some(body);
        }
    }

    /// A copy of this signer with more header fields prepended to the message. The body need not be read again.
    #[must_use]
    pub fn with_fields(&self, fields: &[u8]) -> Self {
        Self {
            header: [fields, &self.header].concat(),
            body: self.body.clone(),
        }
    }

    /// Ends the message. Returns a DKIM-Signature field for each identity, to be written before the message.
    pub fn finish(self, identities: &[SignatureIdentity<'_>], at: Timestamp) -> Result<String, KeyError> {
        let content = SignedContent::of(&self.header, self.body, &[]);
        let sign = |identity| content.signature("DKIM-Signature", "v=1;", identity, at);
        identities.iter().map(sign).collect()
    }
}

/// What the signatures of a message cover.
pub(crate) struct SignedContent {
    /// The signature's tags `h` (signed field names) and `bh` (body hash), cut into strings that each fit on one header line.
    tags: Vec<String>,
    /// The canonical form of the fields that `h` lists.
    fields: Vec<u8>,
}

impl SignedContent {
    /// Collects what a signature covers: the body hash, the header fields that are always signed, and the fields named in `further`.
    pub(crate) fn of(header: &[u8], body: Option<BodyHasher>, further: &[&str]) -> Self {
        let (mut tags, fields) = signed_fields(header, further);
        let body = body.unwrap_or_else(BodyHasher::new).finish();
        tags.push(format!("bh={};", Base64::encode_string(body.as_ref())));
        Self { tags, fields }
    }

    /// The field DKIM-Signature or ARC-Message-Signature, which differ in their first tag.
    pub(crate) fn signature(
        &self,
        name: &str,
        first_tag: &str,
        identity: &SignatureIdentity<'_>,
        at: Timestamp,
    ) -> Result<String, KeyError> {
        let mut tags = identity.tags(first_tag, "c=relaxed/relaxed;", at);
        tags.extend_from_slice(&self.tags);
        identity.signed_field(name, &tags, &self.fields)
    }
}

impl SignatureIdentity<'_> {
    /// The tags with which DKIM and ARC signatures begin. The caller supplies the first and the third tag, which differ between the
    /// kinds of signature.
    pub(crate) fn tags(&self, first: &str, third: &str, at: Timestamp) -> Vec<String> {
        vec![
            first.to_owned(),
            format!("a={};", self.key.algorithm()),
            third.to_owned(),
            format!("d={};", self.domain),
            format!("s={};", self.selector),
            format!("t={};", at.as_secs()),
        ]
    }

    /// A field with these tags and `b`, which signs the canonical fields in `covered` and the field itself.
    pub(crate) fn signed_field(
        &self,
        name: &str,
        tags: &[String],
        covered: &[u8],
    ) -> Result<String, KeyError> {
        // Folds between the tags are a space in the canonical form, and the value of `b` is left out. RFC 6376 §3.7
        let own = format!("{}:{} b=", name.to_ascii_lowercase(), tags.join(" "));
        let signature = self.key.sign(&[covered, own.as_bytes()].concat())?;
        let signature = format!("b={}", Base64::encode_string(&signature));

        let mut field = FoldedField::begin(&format!("{name}:"));
        tags.iter().for_each(|tag| field.word(tag));
        for piece in signature.as_bytes().chunks(PIECE) {
            field.word(&String::from_utf8_lossy(piece));
        }
        Ok(field.end())
    }
}

/// Reduces the signature fields that [`MessageSigner::finish`] has made to one: the RSA signature, which every verifier knows, or
/// else the first.
pub fn with_one_signature(fields: &[u8]) -> Vec<u8> {
    let is_signature = |field: &&[u8]| field.starts_with(b"DKIM-Signature:");
    let is_rsa = |field: &&[u8]| {
        field
            .split(u8::is_ascii_whitespace)
            .any(|tag| tag == b"a=rsa-sha256;")
    };

    let (signatures, mut kept): (Vec<_>, Vec<_>) = split_header(fields).partition(is_signature);
    let rsa = signatures.iter().copied().find(is_rsa);
    kept.extend(rsa.or(signatures.first().copied()));
    kept.concat()
}

/// The domain that has signed a message, from fields that [`MessageSigner::finish`] has made.
pub fn signing_domain(fields: &[u8]) -> Option<DomainName> {
    let mut tags = fields.split(u8::is_ascii_whitespace);
    let domain = tags.find_map(|tag| tag.strip_prefix(b"d=")?.strip_suffix(b";"))?;
    DomainName::parse(domain).ok()
}

/// Returns the signature's tag `h` (the names of the signed header fields), cut into strings that each fit on one line, and the
/// canonical form of those fields.
fn signed_fields(header: &[u8], further: &[&str]) -> (Vec<String>, Vec<u8>) {
    let fields: Vec<_> = split_header(header).filter_map(split_field).collect();
    let (mut pieces, mut piece, mut canonical) = (Vec::new(), "h=".to_owned(), Vec::new());
    let further = further.iter().map(|name| (*name, Additions::Allowed));
    for (name, additions) in SIGNED.into_iter().chain(further) {
        let mut count = 0;
        // A verifier takes repeated fields from the bottom up, so they are signed in that order. RFC 6376 §5.4.2
        for (known, value) in fields.iter().rev() {
            if known.eq_ignore_ascii_case(name.as_bytes()) {
                append_field(known, value, &mut canonical);
                count += 1;
            }
        }
        let is_listed_again = match additions {
            Additions::Refused => true,
            Additions::RefusedIfPresent => count > 0,
            Additions::Allowed => false,
        };
        for _ in 0..count + usize::from(is_listed_again) {
            if piece.len() + name.len() >= PIECE {
                pieces.push(std::mem::take(&mut piece));
            }
            piece.push_str(name);
            piece.push(':');
        }
    }
    // Replace the colon after the last name with the semicolon that ends the tag.
    piece.pop();
    piece.push(';');
    pieces.push(piece);
    (pieces, canonical)
}
