//! Compares a host with the names of a certificate, as libpq does.

use rustls::pki_types::ServerName;
use x509_parser::{certificate::X509Certificate, extensions::GeneralName};

/// Whether the certificate names the host. The first common name counts only if no alternative name is of the host's type. RFC 6125
/// §6.4.4
///
/// Alternative names that are IP addresses are left to rustls.
pub(super) fn has_name(certificate: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let alternatives = match certificate.subject_alternative_name() {
        Ok(Some(extension)) => extension.value.general_names.as_slice(),
        Ok(None) => &[],
        Err(_) => return false,
    };

    let is_address = matches!(host, ServerName::IpAddress(_));
    let mut subject_counts = true;
    for alternative in alternatives {
        match alternative {
            GeneralName::DNSName(name) if covers(name, host) => return true,
            GeneralName::DNSName(_) if !is_address => subject_counts = false,
            GeneralName::IPAddress(_) if is_address => subject_counts = false,
            GeneralName::Invalid(..) => subject_counts = false,
            _ => {}
        }
    }

    let Some(common_name) = certificate.subject().iter_common_name().next() else {
        return false;
    };
    subject_counts && common_name.as_str().is_ok_and(|name| covers(name, host))
}

fn covers(name: &str, host: &ServerName<'_>) -> bool {
    let text = host.to_str();
    match (name.strip_prefix("*."), text.split_once('.')) {
        (Some(wanted), Some((_, parent))) => {
            matches!(host, ServerName::DnsName(_))
                && !parent.is_empty()
                && parent.eq_ignore_ascii_case(wanted)
        }
        _ => name.eq_ignore_ascii_case(&text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_stands_for_one_label_of_a_name() {
        for (name, host, expected) in [
            ("DB.example.org", "db.example.org", true),
            ("*.example.org", "db.example.org", true),
            ("*.example.org", "a.db.example.org", false),
            ("*.example.org", "example.org", false),
            ("*", "db", false),
            ("*.", "db.", false),
            ("192.0.2.1", "192.0.2.1", true),
            ("*.0.2.1", "192.0.2.1", false),
        ] {
            assert_eq!(covers(name, &host.try_into().unwrap()), expected, "{name} {host}");
        }
    }
}
