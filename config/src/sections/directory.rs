//! The section `directory`.

use std::{fmt, net::IpAddr, path::PathBuf, time::Duration};

use message::DomainName;

use crate::{
    section::section,
    setting::{choices, text_setting},
    values::{
        duration::{DAY, MINUTE, SECOND},
        secret::SecretReference,
    },
};

choices! {
    /// Which attributes a directory has.
    pub enum DirectoryPreset {
        /// The attributes of inetOrgPerson, groupOfNames and posixGroup.
        OpenLdap = "openldap",
        /// The attributes of Active Directory.
        ActiveDirectory = "ad",
    }
}

section! {
    /// An LDAP directory from which accounts, names, aliases and groups are synchronised, and at which their passwords are checked.
    pub struct DirectoryConfig: Shared {
        /// The server. With "ldap://", STARTTLS is required, except on a loopback address. Required.
        url: Option<LdapUrl> = None;

        /// A PEM file with the authorities of the LDAP server's certificate, instead of those that browsers trust.
        ca_file: Option<PathBuf> = None;

        /// "openldap" or "ad" (Active Directory).
        preset: DirectoryPreset = DirectoryPreset::OpenLdap;

        /// The user that reads the directory. If it is not set, the directory is read anonymously.
        bind_dn: Option<String> = None;

        /// The password of bind_dn. Required with bind_dn.
        password: Option<SecretReference> = None;

        /// Where people and groups are searched, such as "dc=example,dc=org". Required.
        base: Option<String> = None;

        /// Which people get an account. If it is not set, all who have a mail address.
        filter: Option<String> = None;

        /// Which groups are synchronised. If it is not set, all that have a mail address.
        group_filter: Option<String> = None;

        /// The attribute with further addresses. If it is not set: proxyAddresses in Active Directory; otherwise further values
        /// of mail, mailLocalAddress, mailAlternateAddress and mailAlias.
        alias_attribute: Option<String> = None;

        /// The attribute with the quota, in bytes or such as "5G". If it is not set, quotas are left alone.
        quota_attribute: Option<String> = None;

        /// The domains whose addresses are synchronised. They must exist, and belong to one tenant. Required.
        domains: Vec<DomainName> = Vec::new();

        /// The time between synchronisations.
        interval: Duration = 5 * MINUTE, SECOND..=DAY;

        /// The time limit for connecting, and for each answer.
        timeout: Duration = 10 * SECOND, SECOND..=30 * SECOND;

        /// Different wrong passwords of an account that are passed on to the directory within 30 minutes; further logins are refused
        /// temporarily. Keep it below the lockout threshold of the directory. The last attempt is reserved for IP addresses that have
        /// logged in before. With 0, all are passed on.
        max_failed_binds: u32 = 4, 0..=1000;

        /// If more than this percentage of the accounts, and more than one, are missing from the directory, a synchronisation suspends
        /// none of them and raises an alert.
        max_suspended_percent: u32 = 10, 0..=100;
    }
}

/// The address of an LDAP server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapUrl(String);

text_setting!(LdapUrl: "a URL", "\"ldaps://ldap.example.org\"", Self::new);

impl LdapUrl {
    fn new(text: &str) -> Option<Self> {
        let text = text.trim_end_matches('/');
        let server = text.strip_prefix("ldaps://").or(text.strip_prefix("ldap://"))?;
        let is_of_server = |c: char| c.is_ascii_alphanumeric() || ".-_:[]".contains(c);
        (!server.is_empty() && server.chars().all(is_of_server)).then(|| Self(text.to_owned()))
    }

    /// Whether TLS must be started on a connection that begins without it.
    #[must_use]
    pub fn needs_starttls(&self) -> bool {
        let Some(server) = self.0.strip_prefix("ldap://") else {
            return false;
        };
        let host = match server.strip_prefix('[') {
            Some(rest) => rest.split(']').next(),
            None => server.split(':').next(),
        };
        let address = host.and_then(|host| host.parse::<IpAddr>().ok());
        !address.is_some_and(|address| address.is_loopback())
    }
}

impl fmt::Display for LdapUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loopback_address_goes_without_tls() {
        for (url, needs_starttls) in [
            ("ldap://127.0.0.1:3890", false),
            ("ldap://[::1]", false),
            ("ldaps://dc1.example.org/", false),
            ("ldap://dc1.example.org", true),
            ("ldap://127.0.0.1.example.org:389", true),
        ] {
            assert_eq!(
                LdapUrl::new(url).unwrap().needs_starttls(),
                needs_starttls,
                "{url}"
            );
        }
        assert_eq!(LdapUrl::new("ldap://127.0.0.1@example.org"), None);
        assert_eq!(LdapUrl::new("https://example.org"), None);
    }
}
