//! Finds the reasons for which TLS clients would reject a certificate chain.
//!
//! This server cannot know which private certificate authorities its clients trust. So the chain of a replacement is compared with the
//! chain in use:
//!
//! | in use | the replacement must |
//! |---|---|
//! | self-signed | nothing |
//! | from an authority that browsers or the system trust | lead to any such authority |
//! | from another authority | lead to a trusted authority, or to the one at which the old chain ends, by its name and key identifier |

use std::time::Duration;

use message::time::Timestamp;
use rustls::{
    RootCertStore, client::verify_server_cert_signed_by_trust_anchor, crypto::aws_lc_rs::default_provider,
    pki_types::UnixTime, server::ParsedCertificate,
};
use x509_parser::{certificate::X509Certificate, extensions::ParsedExtension, parse_x509_certificate};

use super::Certificate;

/// Why a TLS client rejects a certificate chain. The host names and the validity period of the server certificate are not checked.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChainFault {
    /// The certificate is self-signed.
    SelfSigned,
    /// The extended key usage of the certificate lacks serverAuth.
    NotForServers,
    /// A CA certificate of the chain has expired or is not valid yet. The text is the subject of that CA.
    OutdatedIssuer(String),
    /// The chain ends at this issuer, which is not among the trusted authorities. Clients that know the issuer accept the chain.
    UnknownIssuer(String),
}

/// Why a client that trusts the authorities in `roots` refuses the chain at the time `at`; `None` if the client accepts it.
#[doc(hidden)]
#[must_use]
pub fn find_chain_fault(
    certificate: &Certificate,
    roots: &RootCertStore,
    at: Timestamp,
) -> Option<ChainFault> {
    let file = parse_chain(certificate);
    if certificate.is_self_signed() {
        return Some(ChainFault::SelfSigned);
    }
    if !is_for_servers(file.first()?) {
        return Some(ChainFault::NotForServers);
    }

    // Verify within the validity period of the server certificate, so that its expiry is not mistaken for an unknown issuer.
    let (from, until) = certificate.period();
    let at = at.min(until).max(from);
    if is_trusted(certificate, roots, at) {
        return None;
    }

    let issuer = signed_path(&file, at).last()?.issuer();
    let mut of_issuer = file.iter().filter(|link| link.subject() == issuer).peekable();
    if of_issuer.peek().is_some() && of_issuer.all(|link| !is_valid_at(link, at)) {
        return Some(ChainFault::OutdatedIssuer(issuer.to_string()));
    }
    Some(ChainFault::UnknownIssuer(issuer.to_string()))
}

/// Why the chain of `new` is worse than that of `old`; `None` if it is not. `roots` are the trusted authorities.
#[doc(hidden)]
#[must_use]
pub fn describe_worse_chain(
    new: &Certificate,
    old: &Certificate,
    roots: &RootCertStore,
    now: Timestamp,
) -> Option<String> {
    let new_file = parse_chain(new);
    let old_file = parse_chain(old);
    let new_leaf = new_file.first()?;
    let old_leaf = old_file.first()?;

    if is_for_servers(old_leaf) && !is_for_servers(new_leaf) {
        return Some(
            "the certificate is not for servers: its extended key usage lacks serverAuth".to_owned(),
        );
    }
    if old.is_self_signed() {
        return None;
    }
    if new.is_self_signed() {
        return Some("the certificate is self-signed, unlike the one in use".to_owned());
    }
    if is_trusted(new, roots, now) {
        return None;
    }

    let new_path = signed_path(&new_file, now);
    let old_end = *signed_path(&old_file, now).last()?;
    let has_old_authority = new_path.iter().any(|link| has_same_issuer(link, old_end));
    if has_old_authority && !is_trusted(old, roots, now) {
        return None;
    }

    let authority = new_path.last()?.issuer();
    if matches!(
        find_chain_fault(new, roots, now),
        Some(ChainFault::OutdatedIssuer(_))
    ) {
        return Some(format!(
            "the certificate of the issuer \"{authority}\" has expired or is not valid yet"
        ));
    }
    if authority == old_end.issuer() && !has_old_authority {
        return Some(format!(
            "the authority \"{authority}\" has another key than before, which clients may not trust"
        ));
    }
    if new_path.len() == 1 {
        return Some(format!(
            "the chain lacks the certificate of the issuer \"{authority}\", or that issuer is not trusted"
        ));
    }
    Some(format!(
        "the chain ends at \"{authority}\", which is not trusted, like a staging authority"
    ))
}

/// Parses the certificates of a chain, beginning with the server's own certificate. Certificates that cannot be parsed are skipped.
fn parse_chain(certificate: &Certificate) -> Vec<X509Certificate<'_>> {
    let chain = certificate.chain().iter();
    chain
        .filter_map(|der| parse_x509_certificate(der).ok())
        .map(|(_, parsed)| parsed)
        .collect()
}

/// Builds the certification path from a chain file: the server's certificate, then the unexpired certificate that has signed it, and
/// so on until the file has no further issuer.
fn signed_path<'f, 'd>(file: &'f [X509Certificate<'d>], now: Timestamp) -> Vec<&'f X509Certificate<'d>> {
    let mut path = Vec::from_iter(file.first());
    let mut unused = Vec::from_iter(file.iter().skip(1).filter(|link| is_valid_at(link, now)));

    while let Some(last) = path.last()
        && let Some(index) = unused.iter().position(|issuer| has_signed(issuer, last))
    {
        path.push(unused.remove(index));
    }
    path
}

fn has_signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    issuer.subject() == certificate.issuer()
        && certificate.verify_signature(Some(issuer.public_key())).is_ok()
}

/// Whether two certificates have the same issuer. A recreated CA often keeps its name, so the authority key identifiers are compared
/// too, if both certificates have one.
fn has_same_issuer(one: &X509Certificate<'_>, other: &X509Certificate<'_>) -> bool {
    let keys = issuer_key_id(one).zip(issuer_key_id(other));
    one.issuer() == other.issuer() && keys.is_none_or(|(one, other)| one == other)
}

/// The authority key identifier of a certificate, which identifies the key that has signed it. RFC 5280 §4.2.1.1
fn issuer_key_id<'c>(certificate: &'c X509Certificate<'_>) -> Option<&'c [u8]> {
    let mut extensions = certificate.extensions().iter();
    extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => Some(authority.key_identifier.as_ref()?.0),
        _ => None,
    })
}

fn is_valid_at(certificate: &X509Certificate<'_>, now: Timestamp) -> bool {
    let validity = certificate.validity();
    let seconds = validity.not_before.timestamp()..=validity.not_after.timestamp();
    i64::try_from(now.as_secs()).is_ok_and(|now| seconds.contains(&now))
}

/// A certificate without an extended key usage may be used for anything. RFC 5280 §4.2.1.12
fn is_for_servers(certificate: &X509Certificate<'_>) -> bool {
    let usage = certificate.extended_key_usage().ok().flatten();
    usage.is_none_or(|usage| usage.value.server_auth)
}

/// Whether a TLS client that trusts the CAs in `roots` accepts the chain. Host names are not checked.
fn is_trusted(certificate: &Certificate, roots: &RootCertStore, now: Timestamp) -> bool {
    let Some((leaf, issuers)) = certificate.chain().split_first() else {
        return false;
    };
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()));
    let algorithms = default_provider().signature_verification_algorithms.all;

    ParsedCertificate::try_from(leaf)
        .and_then(|leaf| verify_server_cert_signed_by_trust_anchor(&leaf, roots, issuers, now, algorithms))
        .is_ok()
}
