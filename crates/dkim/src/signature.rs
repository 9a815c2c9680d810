//! A signature in a received message, and the key record that it is verified with. RFC 6376 §3.5, §3.6.1

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ED25519, RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY, UnparsedPublicKey};
use base64ct::{Base64Unpadded, Encoding as _};
use message::time::Timestamp;

use crate::canonical::{Canonical, Field};
use crate::{Algorithm, rsa};
use SignatureFault::{Mismatch, Unusable};

/// The most tags in a signature or a key record. RFC 6376 defines 14.
const MAX_TAGS: usize = 32;

pub(crate) const MALFORMED: SignatureFault = Unusable("malformed signature");
const MALFORMED_KEY: SignatureFault = Unusable("malformed key");

/// Why a signature is not valid, in a few words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureFault {
    /// The signature does not match the message.
    Mismatch(&'static str),
    /// The signature or its key is malformed or not acceptable.
    Unusable(&'static str),
}

pub(crate) fn require(condition: bool, fault: SignatureFault) -> Result<(), SignatureFault> {
    condition.then_some(()).ok_or(fault)
}

/// A DKIM tag list: `name=value` pairs. RFC 6376 §3.2
#[derive(Default)]
pub(crate) struct Tags<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Tags<'a> {
    pub(crate) fn parse(text: &'a [u8]) -> Option<Self> {
        let mut tags = Self::default();
        for tag in str::from_utf8(text).ok()?.trim_ascii().split_terminator(';') {
            let (name, value) = tag.split_once('=')?;
            let name = name.trim_ascii();
            let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic());
            if !is_name || tags.get(name).is_some() || tags.0.len() == MAX_TAGS {
                return None;
            }
            tags.0.push((name, value.trim_ascii()));
        }
        Some(tags)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|tag| tag.0 == name).map(|tag| tag.1)
    }

    /// Whether the list in the tag `name` contains `item`; `None` if there is no such tag.
    fn lists(&self, name: &str, item: &str) -> Option<bool> {
        let mut items = self.get(name)?.split(':');
        Some(items.any(|listed| listed.trim_ascii().eq_ignore_ascii_case(item)))
    }

    pub(crate) fn base64(&self, name: &str) -> Option<Vec<u8>> {
        let text: String = self.get(name)?.split_ascii_whitespace().collect();
        Base64Unpadded::decode_vec(text.trim_end_matches('=')).ok()
    }
}

/// The kind of header field that a signature is in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignatureKind {
    Dkim,
    ArcMessage,
    ArcSeal,
}

/// A signature that is not verified yet.
pub struct Signature<'a> {
    pub(crate) kind: SignatureKind,
    pub(crate) field: &'a Field<'a>,
    /// The tags of the signature; empty if the field is malformed.
    pub(crate) tags: Tags<'a>,
}

impl<'a> Signature<'a> {
    pub(crate) fn new(kind: SignatureKind, field: &'a Field<'a>) -> Self {
        let tags = Tags::parse(field.value).unwrap_or_default();
        Self { kind, field, tags }
    }

    /// The signing domain (tag `d`). It is unvalidated text from the sender.
    pub fn domain(&self) -> &'a str {
        self.tags.get("d").unwrap_or_default()
    }

    /// The selector (tag `s`), which names the key below `_domainkey`. It is unvalidated text from the sender.
    pub fn selector(&self) -> &'a str {
        self.tags.get("s").unwrap_or_default()
    }

    /// Whether the signature lists this header field among the signed fields.
    pub fn covers(&self, field: &str) -> bool {
        let mut names = self.tags.get("h").unwrap_or_default().split(':');
        names.any(|name| name.trim_ascii().eq_ignore_ascii_case(field))
    }

    /// The algorithm that the signature names. SHA-1 is refused. RFC 8301 §3.1
    fn algorithm(&self) -> Result<Algorithm, SignatureFault> {
        match self.tags.get("a").ok_or(MALFORMED)? {
            "rsa-sha256" => Ok(Algorithm::Rsa),
            "ed25519-sha256" => Ok(Algorithm::Ed25519),
            _ => Err(Unusable("algorithm not accepted")),
        }
    }

    /// The canonicalisations of header and body.
    pub(crate) fn forms(&self) -> Result<(Canonical, Canonical), SignatureFault> {
        let form = |name| match name {
            "simple" => Ok(Canonical::Simple),
            "relaxed" => Ok(Canonical::Relaxed),
            _ => Err(MALFORMED),
        };
        let names = match (self.kind, self.tags.get("c")) {
            (SignatureKind::ArcSeal, _) | (SignatureKind::ArcMessage, None) => "relaxed/relaxed",
            (_, names) => names.unwrap_or("simple"),
        };
        let (header, body) = names.split_once('/').unwrap_or((names, "simple"));
        Ok((form(header)?, form(body)?))
    }

    /// Whether the tag `i` names a subdomain of the signing domain. It must not name any other domain.
    fn is_for_subdomain(&self) -> Result<bool, SignatureFault> {
        let (SignatureKind::Dkim, Some(identity)) = (self.kind, self.tags.get("i")) else {
            return Ok(false);
        };
        let named = identity.rsplit_once('@').ok_or(MALFORMED)?.1.to_ascii_lowercase();
        match named.strip_suffix(&self.domain().to_ascii_lowercase()) {
            Some("") => Ok(false),
            Some(labels) if labels.ends_with('.') => Ok(true),
            _ => Err(Unusable("identity outside the domain")),
        }
    }

    /// Validates the tags of a signature, before any key is looked up. RFC 6376 §6.1.1, RFC 8617 §4.1
    pub(crate) fn check_tags(&self, now: Timestamp) -> Result<(), SignatureFault> {
        let tags = &self.tags;
        self.algorithm()?;
        self.is_for_subdomain()?;
        require(
            !self.domain().is_empty() && !self.selector().is_empty(),
            MALFORMED,
        )?;
        require(tags.lists("q", "dns/txt") != Some(false), MALFORMED)?;
        let time = |name| {
            tags.get(name)
                .map(str::parse::<u64>)
                .transpose()
                .or(Err(MALFORMED))
        };
        let earliest = time("t")?.unwrap_or(0).max(now.as_secs());
        require(
            time("x")?.is_none_or(|end| end >= earliest),
            Unusable("signature expired"),
        )?;
        match self.kind {
            SignatureKind::Dkim => {
                require(tags.get("v") == Some("1"), MALFORMED)?;
                require(
                    tags.lists("h", "from") == Some(true),
                    Unusable("From is not signed"),
                )
            }
            SignatureKind::ArcMessage => require(tags.lists("h", "arc-seal") == Some(false), MALFORMED),
            SignatureKind::ArcSeal => require(tags.get("h").is_none(), MALFORMED),
        }
    }

    /// The public key in a TXT record, if it may be used for this signature. RFC 6376 §6.1.2
    fn key(&self, record: &[u8]) -> Result<Vec<u8>, SignatureFault> {
        let tags = Tags::parse(record).ok_or(MALFORMED_KEY)?;
        require(
            tags.get("v").is_none_or(|version| version == "DKIM1"),
            MALFORMED_KEY,
        )?;
        let key = tags.base64("p").ok_or(MALFORMED_KEY)?;
        require(!key.is_empty(), Unusable("key revoked"))?;
        let kind = (self.algorithm()?, tags.get("k").unwrap_or("rsa"));
        let fits = matches!(kind, (Algorithm::Rsa, "rsa") | (Algorithm::Ed25519, "ed25519"))
            && tags.lists("h", "sha256") != Some(false)
            && ["*", "email"]
                .iter()
                .any(|service| tags.lists("s", service) != Some(false))
            && !(tags.lists("t", "s") == Some(true) && self.is_for_subdomain()?);
        require(fits, Unusable("key not meant for this signature"))?;
        Ok(key)
    }

    /// Whether the key in `record` has signed `data`. RSA keys must have 1024 bits or more. RFC 8301 §3.2
    pub(crate) fn verify(&self, data: &[u8], record: &[u8]) -> Result<(), SignatureFault> {
        let (key, value) = (self.key(record)?, self.tags.base64("b").ok_or(MALFORMED)?);
        let verified = match self.algorithm()? {
            Algorithm::Rsa => {
                // DNS records have the key either as a SubjectPublicKeyInfo or as a bare RSAPublicKey.
                let key = rsa::public_key_in(&key).unwrap_or(&key);
                UnparsedPublicKey::new(&RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY, key)
                    .verify(data, &value)
            }
            Algorithm::Ed25519 => {
                UnparsedPublicKey::new(&ED25519, key).verify(digest(&SHA256, data).as_ref(), &value)
            }
        };
        verified.or(Err(Mismatch("signature does not match")))
    }
}
