//! The names in the verified certificate of a client.

use rustls::pki_types::CertificateDer;
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, prelude::FromDer as _};

/// The most email addresses that are read from a client certificate.
const MAX_ADDRESSES: usize = 16;

/// The longest name in bytes: that of an email address (RFC 5321 §4.5.3.1.3).
const MAX_NAME: usize = 254;

/// The identity of a client. All names are printable and short.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The certificate's email addresses (rfc822Name, RFC 5280 §4.2.1.6).
    pub mailboxes: Box<[Box<str>]>,
    /// The name in logs: the certificate's first address, host name or common name.
    pub name: Box<str>,
}

impl ClientIdentity {
    /// Reads the client's identity from a verified certificate.
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let names = names.map_or(&[][..], |names| &names.value.general_names);
        let addresses = names.iter().filter_map(|name| match name {
            GeneralName::RFC822Name(address) => Some(*address),
            _ => None,
        });
        let hosts = names.iter().filter_map(|name| match name {
            GeneralName::DNSName(host) => Some(*host),
            _ => None,
        });
        let subject = certificate.subject().iter_common_name();
        let common_names = subject.filter_map(|name| name.as_str().ok());
        let is_valid =
            |name: &&str| !name.is_empty() && name.len() <= MAX_NAME && !name.contains(char::is_control);
        let mut all = addresses
            .clone()
            .chain(hosts)
            .chain(common_names)
            .filter(is_valid);
        Some(Self {
            name: all.next().unwrap_or("unnamed").into(),
            mailboxes: addresses
                .filter(is_valid)
                .take(MAX_ADDRESSES)
                .map(Into::into)
                .collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    fn identity(names: Vec<SanType>, common_name: &str) -> ClientIdentity {
        let mut params = CertificateParams::default();
        params.subject_alt_names = names;
        params.distinguished_name.push(DnType::CommonName, common_name);
        let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        ClientIdentity::of(made.der()).unwrap()
    }

    fn mailbox(address: &str) -> SanType {
        SanType::Rfc822Name(address.try_into().unwrap())
    }

    #[test]
    fn is_named_by_address_host_or_common_name() {
        let host = || SanType::DnsName("relay.example.org".try_into().unwrap());
        let client = identity(vec![host(), mailbox("alice@example.org")], "Alice");
        assert_eq!(&*client.mailboxes, ["alice@example.org".into()]);
        assert_eq!(&*client.name, "alice@example.org");
        assert_eq!(&*identity(vec![host()], "Alice").name, "relay.example.org");
        assert_eq!(&*identity(vec![], "Alice").name, "Alice");
    }

    #[test]
    fn ignores_names_that_are_long_or_contain_control_characters() {
        let long = format!("{}@example.org", "a".repeat(300));
        let mut names = vec![mailbox("a@example.org\r\nX"), mailbox(&long), mailbox("")];
        names.extend((0..100).map(|number| mailbox(&format!("u{number}@example.org"))));
        let client = identity(names, "Alice");
        assert_eq!(client.mailboxes.len(), MAX_ADDRESSES);
        assert_eq!(client.mailboxes[0], "u0@example.org".into());
        assert_eq!(&*identity(vec![], "Alice\nBob").name, "unnamed");
        assert_eq!(ClientIdentity::of(&CertificateDer::from(vec![0x30, 0x00])), None);
    }
}
