//! The authorities whose S/MIME certificates are trusted.

use std::{fs, sync::LazyLock};

use jmap_server::JmapCall;
use smime::Authorities;

static OF_SYSTEM: LazyLock<Authorities> = LazyLock::new(|| {
    let mut authorities = Authorities::default();
    for certificate in rustls_native_certs::load_native_certs().certs {
        authorities.add(&certificate);
    }
    authorities
});

/// The certificate authorities of the system and of `web.smime_ca_file`. Blocks.
pub(super) fn trusted(call: &JmapCall) -> Authorities {
    let mut authorities = OF_SYSTEM.clone();
    let Some(path) = &call.config().web.smime_ca_file else {
        return authorities;
    };

    // If the CA file is unusable, the message must open anyway. Its signature is then shown as not trusted.
    match fs::read(path).map(|file| authorities.add_file(&file)) {
        Ok(true) => {}
        Ok(false) => tracing::error!(target: "angarium::web", "web.smime_ca_file has no certificate"),
        Err(error) => tracing::error!(target: "angarium::web", %error, "cannot read web.smime_ca_file"),
    }
    authorities
}
