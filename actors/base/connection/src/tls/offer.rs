//! What a client offers at the start of a handshake, compared with what the server has.

use rustls::{
    NamedGroup, SignatureAlgorithm, SignatureScheme, SupportedCipherSuite,
    crypto::aws_lc_rs::{DEFAULT_CIPHER_SUITES, DEFAULT_KX_GROUPS},
    server::ClientHello,
    sign::SigningKey,
};

const RSA_PSS: &[SignatureScheme] = &[
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PSS_SHA512,
];
/// Only TLS 1.2 allows these signature schemes in a handshake. RFC 8446 §4.2.3
const RSA_PKCS1: &[SignatureScheme] = &[
    SignatureScheme::RSA_PKCS1_SHA256,
    SignatureScheme::RSA_PKCS1_SHA384,
    SignatureScheme::RSA_PKCS1_SHA512,
];

/// The cipher suites that both sides have.
fn common_suites(hello: &ClientHello<'_>) -> impl Iterator<Item = &'static SupportedCipherSuite> {
    let offered = hello.cipher_suites();
    DEFAULT_CIPHER_SUITES
        .iter()
        .filter(move |suite| offered.contains(&suite.suite()))
}

pub(super) fn has_common_cipher(hello: &ClientHello<'_>) -> bool {
    common_suites(hello).next().is_some()
}

pub(super) fn has_common_group(hello: &ClientHello<'_>) -> bool {
    let offered = hello.named_groups().unwrap_or_default();
    DEFAULT_KX_GROUPS
        .iter()
        .any(|group| offered.contains(&group.name()))
}

/// Whether the client offers TLS 1.3. rustls does not expose the client's versions, but TLS 1.3 has its own cipher suites.
fn has_tls13(hello: &ClientHello<'_>) -> bool {
    common_suites(hello).any(|suite| suite.tls13().is_some())
}

fn has_cipher_for(hello: &ClientHello<'_>, algorithm: SignatureAlgorithm) -> bool {
    common_suites(hello).any(|suite| suite.usable_for_signature_algorithm(algorithm))
}

/// Whether the client can use a certificate with this key.
pub(super) fn accepts_key(hello: &ClientHello<'_>, key: &dyn SigningKey) -> bool {
    if key.algorithm() == SignatureAlgorithm::RSA {
        return accepts_rsa(hello);
    }

    let Some(signer) = key.choose_scheme(hello.signature_schemes()) else {
        return false;
    };
    has_cipher_for(hello, key.algorithm()) && accepts_curve(hello, signer.scheme())
}

/// Whether the client could use a certificate with an RSA key.
pub(super) fn accepts_rsa(hello: &ClientHello<'_>) -> bool {
    let has_any =
        |schemes: &[SignatureScheme]| schemes.iter().any(|it| hello.signature_schemes().contains(it));
    let has_signature = has_any(RSA_PSS) || (has_any(RSA_PKCS1) && !has_tls13(hello));
    has_signature && has_cipher_for(hello, SignatureAlgorithm::RSA)
}

/// Whether the client could use a certificate with the usual ECDSA key, that of P-256.
pub(super) fn accepts_ecdsa(hello: &ClientHello<'_>) -> bool {
    let scheme = SignatureScheme::ECDSA_NISTP256_SHA256;
    hello.signature_schemes().contains(&scheme)
        && has_cipher_for(hello, SignatureAlgorithm::ECDSA)
        && accepts_curve(hello, scheme)
}

/// In TLS 1.2, the client's groups also limit the curve of the certificate. RFC 8422 §5.1
fn accepts_curve(hello: &ClientHello<'_>, scheme: SignatureScheme) -> bool {
    let curve = match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => NamedGroup::secp256r1,
        SignatureScheme::ECDSA_NISTP384_SHA384 => NamedGroup::secp384r1,
        SignatureScheme::ECDSA_NISTP521_SHA512 => NamedGroup::secp521r1,
        _ => return true,
    };
    has_tls13(hello) || hello.named_groups().is_none_or(|groups| groups.contains(&curve))
}
