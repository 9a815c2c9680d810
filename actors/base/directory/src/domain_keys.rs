//! The parsed DKIM keys of one domain, which sign and ARC-seal the domain's mail.

use std::sync::Arc;

use dkim::{Algorithm, KeyError, MessageSigner, SignatureIdentity, SigningKey};
use message::{address::DomainName, time::Timestamp};
use store::record::directory::DkimKey;
use tokio::sync::OnceCell;

/// The keys that sign the mail of a domain.
#[derive(Debug)]
pub struct DomainKeys {
    pub(crate) domain: DomainName,
    /// At most one key of each algorithm, each with its selector.
    pub(crate) keys: Vec<(DomainName, SigningKey)>,
}

/// The cache of a domain's DKIM keys, which are read from the store at their first use. Any change of the domain replaces this
/// cache with an empty one.
pub(crate) type DkimKeyCache = Arc<OnceCell<Arc<DomainKeys>>>;

impl DomainKeys {
    /// Parses the stored keys of a domain, and keeps the first usable key of each algorithm.
    #[must_use]
    pub fn read(domain: DomainName, stored: &[DkimKey]) -> Self {
        let mut keys: Vec<(DomainName, SigningKey)> = Vec::new();
        for DkimKey {
            selector,
            private_key,
            ..
        } in stored
        {
            match SigningKey::parse(private_key) {
                Ok(key) if keys.iter().any(|(_, known)| known.algorithm() == key.algorithm()) => {}
                Ok(key) => keys.push((selector.clone(), key)),
                Err(error) => {
                    tracing::error!(target: "angarium::directory", %domain, %selector, why = %error, "cannot use a DKIM key");
                }
            }
        }
        Self { domain, keys }
    }

    /// Returns the DKIM-Signature header fields to prepend to a message. Empty if the domain has no keys.
    ///
    /// # Errors
    /// Fails with [`KeyError`] if a key cannot be used.
    pub fn sign(&self, message: MessageSigner, at: Timestamp) -> Result<String, KeyError> {
        let keys = self.keys.iter();
        let identities = keys.map(|(selector, key)| SignatureIdentity {
            domain: &self.domain,
            selector,
            key,
        });
        message.finish(&identities.collect::<Vec<_>>(), at)
    }

    /// Whether the domain can add an ARC seal. That needs an RSA key, because ARC verifiers support no other kind.
    #[must_use]
    pub fn can_seal(&self) -> bool {
        self.sealing_identity().is_some()
    }

    /// Returns the ARC header fields from [`MessageSigner::seal`] to prepend to a message. Empty unless the domain [can
    /// seal](Self::can_seal).
    ///
    /// # Errors
    /// Fails with [`KeyError`] if the key cannot be used.
    pub fn seal(&self, message: MessageSigner, at: Timestamp) -> Result<String, KeyError> {
        match self.sealing_identity() {
            Some(identity) => message.seal(&identity, at),
            None => Ok(String::new()),
        }
    }

    /// Whether the key with this selector is one of those that sign the domain's mail now.
    #[must_use]
    pub fn signs_with(&self, selector: &DomainName) -> bool {
        self.keys.iter().any(|(own, _)| own == selector)
    }

    fn sealing_identity(&self) -> Option<SignatureIdentity<'_>> {
        let (selector, key) = self
            .keys
            .iter()
            .find(|(_, key)| key.algorithm() == Algorithm::Rsa)?;
        Some(SignatureIdentity {
            domain: &self.domain,
            selector,
            key,
        })
    }
}
