//! Which names need a certificate, and what the store has for them.
//!
//! Each name has its own certificate: an order fails if one of its names does, tenants control their own DNS, and a
//! certificate should not show the other domains. Files take precedence, so that turning ACME on does not replace a key
//! that a TLSA record names.

use std::{collections::BTreeMap, net::IpAddr};

use config::Config;
use connection::{
    listener::table::ListenerTable,
    tls::{Certificate, IssuedCertificates},
};
use directory::{Directory, host_names::HostNames};
use message::address::DomainName;
use operation_schema::Problem;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256, RsaKeySize};
use runtime::admin::AdminContext;
use store::{
    key::{SYSTEM_TENANT, Table, acme::ACME_CERTIFICATES},
    read::outbound::saved_after,
    record::{Record, acme::AcmeCertificate},
};

/// Why a name needs a certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The configuration has the name.
    Configuration,
    /// The name was a host name of the server, and may still be in use.
    EarlierHostName,
    /// The name is one of `acme.subdomains` below a domain.
    Domain,
}

/// Which of the two certificates of a name is meant.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyKind {
    Ecdsa,
    Rsa,
}

impl KeyKind {
    /// The key of the certificate's record in the store. The key for an RSA certificate is no host name, so releases that know only
    /// ECDSA neither serve the record nor delete it.
    pub(crate) fn record_key(self, name: &str) -> String {
        match self {
            Self::Ecdsa => name.to_owned(),
            Self::Rsa => format!("{name}/rsa"),
        }
    }

    /// Makes a private key in PEM. An RSA key takes up to a second.
    pub(crate) async fn generate(self) -> Result<String, Problem> {
        let key = supervision::blocking(move || match self {
            Self::Ecdsa => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256),
            Self::Rsa => KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048),
        });
        Ok(key.await?.serialize_pem())
    }

    /// The certificate of this kind that listeners use for a name.
    pub(crate) fn installed(self, context: &AdminContext, name: &str) -> Option<Certificate> {
        match self {
            Self::Ecdsa => installed(context, name),
            Self::Rsa => issued(context).ok()?.get_rsa(name),
        }
    }
}

/// A name that gets a certificate by ACME.
pub(crate) struct ManagedName {
    pub(crate) name: String,
    pub(crate) kind: KeyKind,
    pub(crate) origin: Origin,
    /// The stored record of the certificate. `None` before the first order.
    pub(crate) record: Option<AcmeCertificate>,
}

impl ManagedName {
    pub(crate) fn record_key(&self) -> String {
        self.kind.record_key(&self.name)
    }
}

/// The certificates that were read from files, each with whether it is the server's own self-signed one.
pub(crate) fn files(context: &AdminContext) -> Result<Vec<(Certificate, bool)>, Problem> {
    let certificates = context.service::<ListenerTable>()?.certificates();
    let all = certificates.iter().flat_map(|it| it.all()).cloned().enumerate();
    let has_own = context.config().tls.certificate.is_none();
    Ok(all.map(|(place, it)| (it, has_own && place == 0)).collect())
}

/// The self-signed RSA certificate, if a client has ever needed it.
pub(crate) async fn self_signed_rsa(context: &AdminContext) -> Result<Option<Certificate>, Problem> {
    let Some(certificates) = context.service::<ListenerTable>()?.certificates() else {
        return Ok(None);
    };
    Ok(certificates.existing_rsa_on_demand().await)
}

/// The host names of the server itself.
pub(crate) fn hosts(config: &Config) -> impl Iterator<Item = String> {
    let of_url = config.web.url.iter().map(|url| url.host.to_ascii_lowercase());
    of_url
        .filter(|host| host.parse::<IpAddr>().is_err())
        .chain(config.hostnames().into_iter().map(ToString::to_string))
}

/// The names that need a certificate.
pub(crate) async fn wanted(context: &AdminContext) -> Result<BTreeMap<String, Origin>, Problem> {
    let (config, mut names) = (context.config(), BTreeMap::new());
    if !config.acme.enabled {
        return Ok(names);
    }

    let earlier = HostNames::read(context, &config).await?.earlier;
    for domain in context.service::<Directory>()?.snapshot().domain_names() {
        let below = config
            .acme
            .subdomains
            .iter()
            .map(|label| format!("{label}.{domain}"));
        names.extend(
            below
                .filter(|name| name.parse::<DomainName>().is_ok())
                .map(|name| (name, Origin::Domain)),
        );
    }
    names.extend(
        earlier
            .iter()
            .map(|name| (name.to_string(), Origin::EarlierHostName)),
    );
    let configured = config.acme.names.iter().map(ToString::to_string);
    names.extend(
        hosts(&config)
            .chain(configured)
            .map(|name| (name, Origin::Configuration)),
    );
    let files = files(context)?;
    names.retain(|name, _| !files.iter().any(|(file, is_own)| !is_own && file.covers(name)));
    Ok(names)
}

/// The names that need a certificate, with the records of their ECDSA certificates. The names of the configuration come first.
pub(crate) async fn managed(context: &AdminContext) -> Result<Vec<ManagedName>, Problem> {
    let mut records = read_all(context, &ACME_CERTIFICATES).await?;
    let managed = |(name, origin)| ManagedName {
        record: records.remove(&name),
        name,
        kind: KeyKind::Ecdsa,
        origin,
    };
    let (of_domains, mut all): (Vec<_>, _) = wanted(context)
        .await?
        .into_iter()
        .map(managed)
        .partition(|it| it.origin != Origin::Configuration);
    all.extend(of_domains);
    Ok(all)
}

/// Gives the listeners the stored certificates of the names that need one, and no others.
pub(crate) async fn publish(context: &AdminContext) -> Result<(), Problem> {
    let (wanted, config) = (wanted(context).await?, context.config());
    let has_default =
        config.tls.certificate.is_none() && wanted.contains_key(config.server.hostname.as_str());
    let issued = issued(context)?;
    issued.retain(|name| match name {
        IssuedCertificates::DEFAULT => has_default,
        name => wanted.contains_key(name),
    });
    issued.retain_rsa(|name| wanted.get(name) != Some(&Origin::Domain));
    if wanted.is_empty() {
        return Ok(());
    }

    let records = read_all(context, &ACME_CERTIFICATES).await?;
    let read = |name: &str, kind: KeyKind| {
        let record = records.get(&kind.record_key(name))?;
        Some(Certificate::read(
            record.chain.as_ref()?.as_bytes(),
            record.key.as_bytes(),
        ))
    };
    for (name, origin) in &wanted {
        if let Some(certificate) = read(name, KeyKind::Ecdsa) {
            install(context, name, KeyKind::Ecdsa, certificate?)?;
        }
        if *origin != Origin::Domain {
            match read(name, KeyKind::Rsa) {
                Some(Ok(certificate)) => install(context, name, KeyKind::Rsa, certificate)?,
                Some(Err(why)) => {
                    tracing::error!(target: "angarium::tls", name, %why, "cannot read the RSA certificate")
                }
                None => {}
            }
        }
        tokio::task::yield_now().await;
    }

    // Until a new host name has its certificate, clients that ask for no name get the certificate of an earlier host name.
    for kind in [KeyKind::Ecdsa, KeyKind::Rsa] {
        if has_default && kind.installed(context, config.server.hostname.as_str()).is_none() {
            let mut earlier = wanted
                .iter()
                .filter(|(_, origin)| **origin == Origin::EarlierHostName);
            if let Some(certificate) = earlier.find_map(|(name, _)| kind.installed(context, name)) {
                install(context, IssuedCertificates::DEFAULT, kind, certificate)?;
            }
        }
    }
    Ok(())
}

/// Gives the listeners one certificate.
pub(crate) fn install(
    context: &AdminContext,
    name: &str,
    kind: KeyKind,
    certificate: Certificate,
) -> Result<(), Problem> {
    let issued = issued(context)?;
    let insert = match kind {
        KeyKind::Ecdsa => IssuedCertificates::insert,
        KeyKind::Rsa => IssuedCertificates::insert_rsa,
    };

    let config = context.config();
    if name == config.server.hostname.as_str() && config.tls.certificate.is_none() {
        insert(issued, IssuedCertificates::DEFAULT, certificate.clone());
    }
    insert(issued, name, certificate);
    Ok(())
}

pub(crate) fn issued(context: &AdminContext) -> Result<&IssuedCertificates, Problem> {
    Ok(context.service::<ListenerTable>()?.issued())
}

/// The certificate that listeners use for a name.
pub(crate) fn installed(context: &AdminContext, name: &str) -> Option<Certificate> {
    context.service::<ListenerTable>().ok()?.issued().get(name)
}

/// Deletes the certificates and keys of deleted domains. Those of names that have left the configuration stay: a typing
/// error must not destroy the key that a TLSA record names.
pub(crate) async fn remove_obsolete(context: &AdminContext) -> Result<(), Problem> {
    let records = read_all(context, &ACME_CERTIFICATES).await?;
    let (directory, wanted) = (context.service::<Directory>()?.snapshot(), wanted(context).await?);
    for (name, record) in &records {
        let is_above = |domain: &DomainName| {
            name.strip_suffix(domain.as_str())
                .is_some_and(|rest| rest.ends_with('.'))
        };
        let is_unused = record.is_of_domain && !wanted.contains_key(name) && directory.unreadable() == 0;
        if is_unused && (!wanted.is_empty() || !directory.domain_names().any(is_above)) {
            // The name has an RSA certificate if it was in the configuration for a while.
            let rsa = KeyKind::Rsa.record_key(name);
            if records.contains_key(&rsa) {
                context.save(ACME_CERTIFICATES, SYSTEM_TENANT, &rsa, None).await?;
            }
            context.save(ACME_CERTIFICATES, SYSTEM_TENANT, name, None).await?;
        }
    }
    Ok(())
}

pub(crate) async fn read_all<R: Record + Send + Sync>(
    context: &AdminContext,
    table: &'static Table<String, R>,
) -> Result<BTreeMap<String, R>, Problem> {
    context
        .read(move |store| {
            saved_after(&store.snapshot(), table, SYSTEM_TENANT, None).collect::<Result<_, _>>()
        })
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_ecdsa_key_is_on_the_curve_that_all_clients_know() {
        let key = KeyPair::from_pem(&KeyKind::Ecdsa.generate().await.unwrap()).unwrap();
        assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
    }
}
