//! TLS with the database. The parameters mean what they do for libpq, but another machine is verified by default.

use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use aws_lc_rs::digest;
use net::{ServiceVerifier, Verification};
use rustls::{
    ClientConfig, SupportedProtocolVersion,
    crypto::{CryptoProvider, aws_lc_rs::default_provider},
    pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, pem::PemObject as _},
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use x509_parser::{parse_x509_certificate, signature_algorithm::SignatureAlgorithm};

use crate::{
    DatabaseError,
    url::{Parameters, read_private},
};

/// The name of the protocol in ALPN.
pub(crate) const PROTOCOL: &[u8] = b"postgresql";

const MODES: [&str; 6] = [
    "verify-full",
    "verify-ca",
    "require",
    "prefer",
    "allow",
    "disable",
];

/// The value of `sslrootcert` that names no file.
const SYSTEM: &str = "system";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    Disabled,
    Preferred,
    Required,
}

pub(crate) struct TlsOptions {
    pub(crate) encryption: Encryption,
    pub(crate) verification: Verification,
    /// Whether the handshake begins without asking the server first (`sslnegotiation=direct`).
    pub(crate) is_direct: bool,
    sends_name: bool,
    versions: Vec<&'static SupportedProtocolVersion>,
    authorities: Option<String>,
    /// The files with certificate revocation lists, and directories of such files.
    revocation_lists: Vec<PathBuf>,
    client: Option<ClientCertificate>,
}

struct ClientCertificate {
    chain: PathBuf,
    key: PathBuf,
}

impl TlsOptions {
    pub(crate) fn take(parameters: &mut Parameters, is_local: bool) -> Result<Self, DatabaseError> {
        let mode = parameters.take_one_of("sslmode", &MODES)?;
        let authorities = parameters.take::<String>("sslrootcert")?;
        let verification = match (mode, authorities.as_deref()) {
            (Some("disable"), Some(SYSTEM)) => {
                return Err(DatabaseError::unusable(
                    "sslrootcert=system needs sslmode=verify-full",
                ));
            }
            (Some("verify-ca"), None) => {
                return Err(DatabaseError::unusable(
                    "sslmode=verify-ca needs sslrootcert=FILE",
                ));
            }
            (None, None) if is_local => Verification::None,
            // Anybody can get some certificate from a public authority, so only its name proves anything.
            (None | Some("verify-full"), _) | (_, Some(SYSTEM)) => Verification::Name,
            (Some("disable"), _) | (_, None) => Verification::None,
            (_, Some(_)) => Verification::Authority,
        };
        let encryption = match mode {
            Some("disable") => Encryption::Disabled,
            None | Some("prefer" | "allow") if verification < Verification::Name => Encryption::Preferred,
            _ => Encryption::Required,
        };

        let is_direct = parameters.take_one_of("sslnegotiation", &["postgres", "direct"])? == Some("direct");
        if is_direct && encryption != Encryption::Required {
            return Err(DatabaseError::unusable(
                "sslnegotiation=direct needs at least sslmode=require",
            ));
        }

        let mut revocation_lists = Vec::new();
        revocation_lists.extend(parameters.take::<PathBuf>("sslcrl")?);
        revocation_lists.extend(parameters.take::<PathBuf>("sslcrldir")?);

        Ok(Self {
            encryption,
            verification,
            is_direct,
            sends_name: parameters.take_one_of("sslsni", &["0", "1"])? != Some("0"),
            versions: take_versions(parameters)?,
            authorities,
            revocation_lists,
            client: ClientCertificate::take(parameters)?,
        })
    }

    /// Builds the TLS configuration. Reads the files anew, so that certificates can be renewed without a restart. Blocks.
    pub(crate) fn load(&self) -> Result<ClientConfig, DatabaseError> {
        let provider = Arc::new(default_provider());
        let verifier = self.verifier().map_err(DatabaseError::Unusable)?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions)
            .map_err(DatabaseError::unusable)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));

        let mut config = match &self.client {
            Some(client) => builder.with_client_cert_resolver(Arc::new(client.load(&provider)?)),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        config.enable_sni = self.sends_name;
        Ok(config)
    }

    fn verifier(&self) -> Result<ServiceVerifier, String> {
        let verifier = match self.authorities.as_deref() {
            None => ServiceVerifier::new(self.verification, Vec::new()),
            Some(SYSTEM) => {
                ServiceVerifier::new(self.verification, rustls_native_certs::load_native_certs().certs)
            }
            Some(path) => ServiceVerifier::from_file(self.verification, "sslrootcert", Path::new(path))?,
        };
        if self.revocation_lists.is_empty() {
            return Ok(verifier);
        }

        let mut lists = Vec::new();
        for path in &self.revocation_lists {
            read_revocation_lists(path, &mut lists)
                .map_err(|error| format!("sslcrl: {}: {error}", path.display()))?;
        }
        verifier
            .with_revocation_lists(lists)
            .map_err(|error| format!("sslcrl: {error}"))
    }
}

impl ClientCertificate {
    fn take(parameters: &mut Parameters) -> Result<Option<Self>, DatabaseError> {
        let mode = parameters.take_one_of("sslcertmode", &["disable", "allow"])?;
        match (
            parameters.take::<PathBuf>("sslcert")?,
            parameters.take::<PathBuf>("sslkey")?,
        ) {
            _ if mode == Some("disable") => Ok(None),
            (Some(chain), Some(key)) => Ok(Some(Self { chain, key })),
            (None, None) => Ok(None),
            _ => Err(DatabaseError::unusable("sslcert and sslkey need each other")),
        }
    }

    fn load(&self, provider: &CryptoProvider) -> Result<SingleCertAndKey, DatabaseError> {
        let chain = CertificateDer::pem_file_iter(&self.chain)
            .and_then(|certificates| certificates.collect::<Result<Vec<_>, _>>())
            .map_err(|error| DatabaseError::Unusable(format!("sslcert: {error}")))?;
        if chain.is_empty() {
            return Err(DatabaseError::unusable(
                "sslcert: expected a certificate in PEM format",
            ));
        }

        let file = read_private("sslkey", &self.key)?;
        let key = PrivateKeyDer::from_pem_slice(&file)
            .ok()
            .or_else(|| PrivateKeyDer::try_from(file).ok());
        let Some(Ok(key)) = key.map(|key| provider.key_provider.load_private_key(key)) else {
            return Err(DatabaseError::unusable(
                "sslkey: expected a private key without a passphrase",
            ));
        };

        // The server checks that key and certificate match. rustls cannot do so for X.509 version 1.
        Ok(CertifiedKey::new(chain, key).into())
    }
}

fn take_versions(
    parameters: &mut Parameters,
) -> Result<Vec<&'static SupportedProtocolVersion>, DatabaseError> {
    let min = parameters.take_one_of(
        "ssl_min_protocol_version",
        &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"],
    )?;
    let max = parameters.take_one_of("ssl_max_protocol_version", &["TLSv1.2", "TLSv1.3"])?;
    match (min, max) {
        (Some("TLSv1.3"), Some("TLSv1.2")) => Err(DatabaseError::unusable(
            "ssl_min_protocol_version is above ssl_max_protocol_version",
        )),
        (Some("TLSv1.3"), _) => Ok(vec![&TLS13]),
        (_, Some("TLSv1.2")) => Ok(vec![&TLS12]),
        _ => Ok(vec![&TLS13, &TLS12]),
    }
}

fn read_revocation_lists(
    path: &Path,
    lists: &mut Vec<CertificateRevocationListDer<'static>>,
) -> Result<(), Box<dyn Error>> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            read_revocation_lists(&entry?.path(), lists)?;
        }
    } else {
        for list in CertificateRevocationListDer::pem_file_iter(path)? {
            lists.push(list?);
        }
    }
    Ok(())
}

/// The hash of the server's certificate, by the function of its signature, which ties SCRAM to this connection. RFC 5929 §4.1
pub(crate) fn channel_binding(certificate: &[u8]) -> Option<Vec<u8>> {
    let parsed = parse_x509_certificate(certificate).ok()?.1;
    let identifier = match SignatureAlgorithm::try_from(&parsed.signature_algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => parameters.hash_algorithm_oid().to_id_string(),
        _ => parsed.signature_algorithm.algorithm.to_id_string(),
    };

    // Each line has the identifiers of a hash function alone, with RSA, and with ECDSA. SHA-1, in the first line, is replaced by
    // SHA-256.
    let function = match identifier.as_str() {
        "1.3.14.3.2.26" | "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" => &digest::SHA256,
        "2.16.840.1.101.3.4.2.1" | "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" => &digest::SHA256,
        "2.16.840.1.101.3.4.2.2" | "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => &digest::SHA384,
        "2.16.840.1.101.3.4.2.3" | "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => &digest::SHA512,
        _ => return None,
    };
    Some(digest::digest(function, certificate).as_ref().to_vec())
}
