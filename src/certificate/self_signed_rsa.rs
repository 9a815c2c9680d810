//! The self-signed RSA certificate, for clients that cannot use the self-signed ECDSA certificate.

use std::path::Path;

use anyhow::Context as _;
use connection::tls::Certificate;
use parking_lot::Mutex;
use rcgen::{CertificateParams, KeyPair, PKCS_RSA_SHA256, RsaKeySize};
use store::disk::write_file;

use super::read_pair;

const CERTIFICATE_FILE: &str = "development-rsa-certificate.pem";
const KEY_FILE: &str = "development-rsa-key.pem";

/// Serialises creating the certificate. Listeners from before and after a reload may both ask for it, and must not overwrite each
/// other's files.
static MAKING: Mutex<()> = Mutex::new(());

/// Reads the certificate from the data directory. `None` if its files are missing or cannot be used. Blocks.
pub(super) fn read(data: &Path) -> Option<Certificate> {
    read_pair("tls", &data.join(CERTIFICATE_FILE), &data.join(KEY_FILE)).ok()
}

/// Reads the RSA certificate from the data directory, or creates it. Blocks for up to a second. On failure, logs the error and returns
/// `None`.
pub(super) fn read_or_make(data: &Path, hostname: &str) -> Option<Certificate> {
    let _making = MAKING.lock();
    if let Some(certificate) = read(data) {
        return Some(certificate);
    }

    match make(&data.join(CERTIFICATE_FILE), &data.join(KEY_FILE), hostname) {
        Ok(certificate) => Some(certificate),
        Err(error) => {
            tracing::error!(target: "angarium::tls", "cannot make a self-signed RSA certificate: {error:#}");
            None
        }
    }
}

/// Creates the RSA key and certificate, and writes both files. A crash between the two writes leaves files that do not match, and the
/// next call replaces both.
fn make(certificate_file: &Path, key_file: &Path, hostname: &str) -> anyhow::Result<Certificate> {
    let key = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)?;
    let chain = CertificateParams::new([hostname.to_owned()])?
        .self_signed(&key)?
        .pem();
    let key = key.serialize_pem();

    for (path, mode, text) in [(key_file, 0o600, &key), (certificate_file, 0o644, &chain)] {
        let written = write_file(path, mode, text.as_bytes())
            .with_context(|| format!("cannot write {}", path.display()));
        if let Err(error) = written {
            tracing::warn!(target: "angarium::tls", "the self-signed RSA certificate will change at the next start: {error:#}");
            break;
        }
    }
    Ok(Certificate::read(chain.as_bytes(), key.as_bytes())?)
}
