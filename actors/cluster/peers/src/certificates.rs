//! The certificate authority of a cluster, and the certificates of its nodes. Keys, requests and certificates are in PEM.

use std::{io, time::Duration};

use message::{id::NodeId, time::Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::{Deserialize, Serialize};
use x509_parser::parse_x509_certificate;

/// How long the certificate of a node is valid. Its validity begins decades ago, so that a node whose clock is behind can still
/// connect, and learn of its offset.
const LIFETIME: Duration = Duration::from_hours(90 * 24);

/// A certificate is renewed when less than this time is left. It is therefore also the most that another node's clock may be ahead.
const RENEWAL: Duration = Duration::from_hours(60 * 24);

/// The name that all nodes have in their certificates, beside their own. It is never looked up (RFC 6761 §6.4).
pub(crate) const ANY_NODE: &str = "cluster.invalid";

/// The certificate authority of a cluster. It does not expire.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterAuthority {
    /// The authority's self-signed certificate, in PEM.
    pub certificate: String,
    /// The authority's private key, in PEM.
    pub key: String,
}

impl ClusterAuthority {
    /// Makes a new authority.
    pub fn generate() -> io::Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(DnType::CommonName, "Angarium cluster");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(Self {
            certificate: params.self_signed(&key).map_err(io::Error::other)?.pem(),
            key: key.serialize_pem(),
        })
    }

    /// Makes the certificate of a node. Only the public key is taken from the request, whose signature must be valid.
    pub fn sign(&self, request: &str, node: NodeId, now: Timestamp) -> io::Result<String> {
        let sign = || {
            let request = CertificateSigningRequestParams::from_pem(request)?;
            let issuer = Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?;
            let mut params = CertificateParams::new([name_of(node), ANY_NODE.to_owned()])?;
            params
                .distinguished_name
                .push(DnType::CommonName, node.to_string());
            params.not_after =
                rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_secs()) + LIFETIME;
            params.extended_key_usages = vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ];
            params.signed_by(&request.public_key, &issuer)
        };
        Ok(sign().map_err(io::Error::other)?.pem())
    }

    /// Makes a new key and its certificate for this node.
    pub fn issue(&self, node: NodeId, now: Timestamp) -> io::Result<NodeIdentity> {
        let (key, request) = signing_request()?;
        Ok(NodeIdentity {
            authority: self.certificate.clone(),
            certificate: self.sign(&request, node, now)?,
            key,
        })
    }
}

/// What a node needs to prove who it is, and to verify the others.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeIdentity {
    /// The certificate of the authority.
    pub authority: String,
    /// The certificate of the node.
    pub certificate: String,
    /// The node's private key, in PEM.
    pub key: String,
}

impl NodeIdentity {
    /// The node number that the certificate names.
    pub fn node(&self) -> io::Result<NodeId> {
        node_of(&der(&self.certificate)?)
    }

    /// When the certificate expires.
    pub fn expires(&self) -> io::Result<Timestamp> {
        let der = der(&self.certificate)?;
        let (_, parsed) = parse_x509_certificate(&der).map_err(io::Error::other)?;
        let seconds = u64::try_from(parsed.validity().not_after.timestamp());
        seconds.map(Timestamp::from_secs).map_err(io::Error::other)
    }

    /// Whether a third of the certificate's lifetime has passed.
    pub fn needs_renewal(&self, now: Timestamp) -> io::Result<bool> {
        Ok(self.expires()?.since(now) < RENEWAL)
    }
}

/// Makes a private key, and the request to sign its public key (RFC 2986).
pub fn signing_request() -> io::Result<(String, String)> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
    let request = CertificateParams::default().serialize_request(&key);
    let request = request
        .and_then(|request| request.pem())
        .map_err(io::Error::other)?;
    Ok((key.serialize_pem(), request))
}

/// The BLAKE3 hash of a certificate, by which a joining node recognises the authority.
pub fn fingerprint(certificate: &str) -> io::Result<[u8; 32]> {
    Ok(blake3::hash(&der(certificate)?).into())
}

pub(crate) fn der(certificate: &str) -> io::Result<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(io::Error::other)
}

/// The name that only this node has in its certificate.
pub(crate) fn name_of(node: NodeId) -> String {
    format!("node-{node}.{ANY_NODE}")
}

pub(crate) fn node_of(certificate: &CertificateDer<'_>) -> io::Result<NodeId> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(io::Error::other)?;
    let name = parsed.subject().iter_common_name().next();
    let number = name.and_then(|name| name.as_str().ok()?.parse().ok());
    number
        .map(NodeId::new)
        .ok_or_else(|| io::Error::other("the certificate is not that of a node"))
}
