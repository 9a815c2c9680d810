//! The section `oidc`.

use std::{fmt, path::PathBuf};

use message::DomainName;

use crate::{
    section::section,
    setting::text_setting,
    values::{secret::SecretReference, url::HttpsUrl},
};

section! {
    /// Logins to the console, the webmail and the account page through an OpenID provider. Register
    /// the path /api/v1/session/oidc/callback of this server there as the redirect URI.
    pub struct OidcConfig: Shared {
        /// The provider, as in the claim "iss" of its tokens. If it is not set, this log-in is not offered.
        issuer: Option<HttpsUrl> = None;

        /// The id of this server at the provider. Required with issuer.
        client_id: Option<String> = None;

        /// The secret of client_id, unless this server is a public client.
        client_secret: Option<SecretReference> = None;

        /// A PEM file with the authorities of the provider's certificate, instead of those that browsers trust.
        ca_file: Option<PathBuf> = None;

        /// The scopes that are requested. Some providers name groups only with the scope "groups".
        scope: String = "openid email profile".to_owned();

        /// The claim of the ID token that lists the groups of the user.
        groups_claim: String = "groups".to_owned();

        /// The roles of groups: "GROUP=operator", "GROUP=tenant-admin TENANT", "GROUP=help-desk TENANT",
        /// "GROUP=auditor TENANT" or "GROUP=domain-admin DOMAIN...". The first that matches counts.
        roles: Vec<GroupRole> = Vec::new();

        /// The claim with the address of an account, such as "email". If it is set, users log in to their accounts. They must not
        /// be able to choose its value at the provider.
        account_claim: Option<String> = None;
    }
}

/// The role of the members of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupRole {
    /// The group.
    pub group: String,
    /// The name of the role.
    pub role: String,
    /// The tenant of a tenant administrator, a help desk or an auditor.
    pub tenant: Option<String>,
    /// The domains of a domain administrator.
    pub domains: Vec<DomainName>,
}

text_setting!(GroupRole: "a group and its role", "\"admins=operator\" or \"support=help-desk acme\"", Self::new);

impl GroupRole {
    pub(crate) fn new(text: &str) -> Option<Self> {
        // The names of LDAP groups contain equals signs.
        let (group, role) = text.rsplit_once('=').filter(|(group, _)| !group.is_empty())?;
        let words: Vec<&str> = role.split(' ').collect();
        let (role, names) = words.split_first()?;
        let domain = |name: &&str| DomainName::parse_utf8(name).ok();
        let (tenant, domains) = match (*role, names) {
            ("operator", []) => (None, Vec::new()),
            ("tenant-admin" | "help-desk" | "auditor", [tenant]) => (Some((*tenant).to_owned()), Vec::new()),
            ("domain-admin", [_, ..]) => (None, names.iter().map(domain).collect::<Option<_>>()?),
            _ => return None,
        };
        Some(Self {
            group: group.to_owned(),
            role: (*role).to_owned(),
            tenant,
            domains,
        })
    }
}

impl fmt::Display for GroupRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.group, self.role)?;
        self.tenant.iter().try_for_each(|tenant| write!(f, " {tenant}"))?;
        self.domains.iter().try_for_each(|domain| write!(f, " {domain}"))
    }
}
