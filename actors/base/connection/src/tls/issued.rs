//! Certificates that are obtained and replaced while the server runs.

use std::{collections::HashMap, sync::Arc};

use parking_lot::{Mutex, MutexGuard};

use super::Certificate;

/// Certificates by host name, for the next handshake on any listener. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct IssuedCertificates(Arc<Mutex<ByName>>);

#[derive(Debug, Default)]
struct ByName {
    preferred: HashMap<String, Certificate>,
    /// RSA certificates by host name, for clients that cannot use the preferred certificate.
    rsa: HashMap<String, RsaCertificate>,
}

#[derive(Debug)]
struct RsaCertificate {
    certificate: Certificate,
    /// Whether senders that use DANE are known to accept this certificate: the host name has no TLSA records, or has one for this key.
    passes_dane: bool,
}

impl IssuedCertificates {
    /// The name of the certificate for clients that ask for no name, or for an unknown one.
    pub const DEFAULT: &str = "";

    /// Adds or replaces the certificate of a name.
    pub fn insert(&self, name: &str, certificate: Certificate) {
        self.lock().preferred.insert(name.to_owned(), certificate);
    }

    /// Adds or replaces the RSA certificate of a name. Other mail servers get a new RSA certificate only after
    /// [`Self::set_rsa_passes_dane`] has confirmed that DANE accepts it.
    pub fn insert_rsa(&self, name: &str, certificate: Certificate) {
        let mut all = self.lock();
        if all
            .rsa
            .get(name)
            .is_some_and(|old| old.certificate == certificate)
        {
            return;
        }

        let new = RsaCertificate {
            certificate,
            passes_dane: false,
        };
        all.rsa.insert(name.to_owned(), new);
    }

    /// Notes whether senders that use DANE accept an RSA certificate, under each name that has it.
    pub fn set_rsa_passes_dane(&self, certificate: &Certificate, passes_dane: bool) {
        for rsa in self.lock().rsa.values_mut() {
            if rsa.certificate == *certificate {
                rsa.passes_dane = passes_dane;
            }
        }
    }

    /// Removes the certificates of all names for which `is_kept` returns false.
    pub fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        let mut all = self.lock();
        all.preferred.retain(|name, _| is_kept(name));
        all.rsa.retain(|name, _| is_kept(name));
    }

    /// Removes the RSA certificates of all names for which `is_kept` returns false.
    pub fn retain_rsa(&self, is_kept: impl Fn(&str) -> bool) {
        self.lock().rsa.retain(|name, _| is_kept(name));
    }

    /// The certificate of a name in lower case.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<Certificate> {
        self.lock().preferred.get(name).cloned()
    }

    /// The RSA certificate of a name in lower case.
    #[must_use]
    pub fn get_rsa(&self, name: &str) -> Option<Certificate> {
        self.lock().rsa.get(name).map(|rsa| rsa.certificate.clone())
    }

    /// Whether the RSA certificate of a host name is known to pass DANE. Only then is it presented to other mail servers.
    #[must_use]
    pub fn rsa_passes_dane(&self, name: &str) -> bool {
        self.lock().rsa.get(name).is_some_and(|rsa| rsa.passes_dane)
    }

    fn lock(&self) -> MutexGuard<'_, ByName> {
        self.0.lock()
    }
}
