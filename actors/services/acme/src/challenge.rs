//! Answers to the challenges of the authority. They are read from the store, so that any node can give them.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use message::address::DomainName;
use operation_schema::Problem;
use rcgen::{CertificateParams, CustomExtension, KeyPair, PKCS_ECDSA_P256_SHA256};
use runtime::admin::AdminContext;
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::{default_provider, sign::any_ecdsa_type},
    pki_types::PrivateKeyDer,
    sign::{CertifiedKey, SingleCertAndKey},
};
use store::key::{SYSTEM_TENANT, acme::ACME_CHALLENGES};

/// The protocol that the authority asks for in TLS. RFC 8737 §6.2
pub const ALPN: &[u8] = b"acme-tls/1";

/// The longest token or host name, in bytes.
pub(crate) const MAX_TOKEN: usize = 255;

/// The answer to the challenge with this token. RFC 8555 §8.3
///
/// # Errors
/// Fails when there is no such challenge.
pub async fn key_authorization(context: &AdminContext, token: &str) -> Result<String, Problem> {
    let not_found = || Problem::not_found("there is no such challenge");
    if token.len() > MAX_TOKEN {
        return Err(not_found());
    }
    // The leader may have written the challenge a moment ago, so catch up with it before reading.
    context.catch_up().await?;
    let found = context.read_saved(ACME_CHALLENGES, SYSTEM_TENANT, token);
    Ok(found.await?.ok_or_else(not_found)?.0)
}

/// TLS with the certificate that answers the challenge for a host name. RFC 8737 §3
///
/// # Errors
/// Fails when there is no such challenge.
pub async fn tls_config(context: &AdminContext, name: &str) -> Result<Arc<ServerConfig>, Problem> {
    let name = DomainName::parse(name.as_bytes())?.to_string();
    let answer = digest(&SHA256, key_authorization(context, &name).await?.as_bytes());
    let mut params = CertificateParams::new([name])?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(answer.as_ref())];
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let chain = vec![params.self_signed(&key)?.into()];
    // `with_single_cert` would refuse the critical extension.
    let certified = CertifiedKey::new(
        chain,
        any_ecdsa_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?,
    );
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    config.alpn_protocols = vec![ALPN.to_vec()];
    Ok(Arc::new(config))
}
