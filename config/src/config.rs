//! [`Config`]: all sections together.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use message::{DomainName, ReversePath};

use crate::{
    draft::path,
    section::Sections,
    sections::{
        alerts::{AlertReceiver, AlertsConfig},
        auth::{AuthConfig, OAuthConfig},
        cluster::{ClusterConfig, ShardConfig},
        directory::DirectoryConfig,
        fetch::FetchConfig,
        inbound::{DnsList, InboundConfig},
        limits::LimitsConfig,
        listener::{CertificateConfig, Listener, TlsConfig, TlsMode},
        log::LogConfig,
        oidc::OidcConfig,
        otlp::OtlpConfig,
        outbound::{MailSource, OutboundConfig, RouteConfig, RouteName},
        protocols::{GroupwareConfig, ImapConfig, Pop3Config, SmtpConfig},
        relays::RelayConfig,
        scanners::Scanner,
        secrets::SecretsConfig,
        server::{HttpConfig, ServerConfig, ShellConfig, StatsdConfig},
        store::{BucketConfig, EncryptionConfig, QueueConfig, StoreConfig},
        tenants::{TenantsConfig, Tier},
        web::{AcmeConfig, WebConfig},
        webhooks::WebhooksConfig,
        zones::{DkimConfig, DnsProviderConfig},
    },
    values::secret::SecretReference,
};

/// Defines the sections, in the order of the sample.
macro_rules! sections {
    ($( $(#[doc = $doc:literal])+ $name:ident: $type:ty, )+) => {
        /// All settings of a server.
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct Config {
            $( $(#[doc = $doc])+ pub $name: $type, )+
        }

        impl Config {
            pub(crate) fn sections(&self) -> Vec<(&'static str, &dyn Sections)> {
                vec![$( (stringify!($name), &self.$name) ),+]
            }

            pub(crate) fn section_mut(&mut self, name: &str) -> Option<&mut dyn Sections> {
                match name {
                    $( stringify!($name) => Some(&mut self.$name), )+
                    _ => None,
                }
            }
        }
    };
}

sections! {
    /// The server as a whole.
    server: ServerConfig,
    /// The log.
    log: LogConfig,
    /// Metrics for StatsD.
    statsd: StatsdConfig,
    /// Traces of messages.
    otlp: OtlpConfig,
    /// Health and metrics over HTTP.
    http: HttpConfig,
    /// Alerts.
    alerts: AlertsConfig,
    /// Receivers of alerts, by any name.
    notify: BTreeMap<String, AlertReceiver>,
    /// Listeners by name; only those that are opened.
    listeners: BTreeMap<String, Listener>,
    /// SMTP sessions.
    smtp: SmtpConfig,
    /// Checks of mail from other servers.
    inbound: InboundConfig,
    /// DNS block lists and allow lists, by any name.
    dns_lists: BTreeMap<String, DnsList>,
    /// POP3 sessions.
    pop3: Pop3Config,
    /// IMAP sessions. The timeouts and the limits of errors and failed log-ins apply to ManageSieve, too.
    imap: ImapConfig,
    /// Calendars, contacts, files and ActiveSync.
    groupware: GroupwareConfig,
    /// Web listeners.
    web: WebConfig,
    /// TLS on all listeners.
    tls: TlsConfig,
    /// Further certificates, by any name.
    certificates: BTreeMap<String, CertificateConfig>,
    /// Certificates by ACME.
    acme: AcmeConfig,
    /// Providers of DNS zones, by any name.
    dns_providers: BTreeMap<String, DnsProviderConfig>,
    /// The rotation of DKIM keys.
    dkim: DkimConfig,
    /// Where secrets come from.
    secrets: SecretsConfig,
    /// Passwords and log-ins.
    auth: AuthConfig,
    /// Log-ins with access tokens.
    oauth: OAuthConfig,
    /// Logins to the pages through an OpenID provider.
    oidc: OidcConfig,
    /// LDAP directories, by any name.
    directory: BTreeMap<String, DirectoryConfig>,
    /// Rate limits and bans.
    limits: LimitsConfig,
    /// Other programs that check messages, by name.
    scanners: BTreeMap<String, Scanner>,
    /// Tenants.
    tenants: TenantsConfig,
    /// Limits and features of tenants, by the name of the tier.
    tiers: BTreeMap<String, Tier>,
    /// Access to the administration socket.
    shell: ShellConfig,
    /// The store.
    store: StoreConfig,
    /// Replication between the nodes of a cluster.
    cluster: ClusterConfig,
    /// Further databases, by name.
    shards: BTreeMap<String, ShardConfig>,
    /// Object storage for old mail.
    bucket: BucketConfig,
    /// Encryption at rest.
    encryption: EncryptionConfig,
    /// Delivery.
    queue: QueueConfig,
    /// Events for web servers.
    webhooks: WebhooksConfig,
    /// Connected accounts, whose mail is fetched from other providers.
    fetch: FetchConfig,
    /// Mail to other servers.
    outbound: OutboundConfig,
    /// Routes of mail to other servers.
    routes: BTreeMap<RouteName, RouteConfig>,
    /// Networks that send without a login, by any name.
    relays: BTreeMap<String, RelayConfig>,
}

impl Config {
    /// The domain for addresses that lack one: `auth.default_domain`, or else the host name.
    pub fn default_domain(&self) -> &DomainName {
        self.auth.default_domain.as_ref().unwrap_or(&self.server.hostname)
    }

    /// Looks up a tenant's tier (a named set of limits and features) by its name. `None` without a name, or if no such tier is
    /// configured.
    pub fn tier_of(&self, name: Option<&str>) -> Option<&Tier> {
        self.tiers.get(name?)
    }

    /// The route for mail to the domain `to`, from the domain `from`, of `tenant`. `None` means delivery to the recipient's MX hosts.
    pub fn route(&self, to: &DomainName, from: Option<&DomainName>, tenant: &str) -> Option<&RouteConfig> {
        let routes = &self.routes;
        let of_sender = || routes.get(format!("from:{}", from?).as_str());
        let by_recipient = routes.get(to.as_str());
        by_recipient
            .or_else(of_sender)
            .or_else(|| routes.get(format!("tenant:{tenant}").as_str()))
            .or_else(|| routes.get("*"))
    }

    /// Like [`Self::route`], but a route for the address of the sender comes before that for its domain.
    pub fn route_of_sender(&self, to: &DomainName, from: &ReversePath, tenant: &str) -> Option<&RouteConfig> {
        self.specific_route(to, from, tenant)
            .or_else(|| self.routes.get("*"))
    }

    /// The host names of this node and of the others in its cluster, in the same order on all of them.
    pub fn hostnames(&self) -> BTreeSet<&DomainName> {
        self.cluster
            .hostnames
            .iter()
            .chain([&self.server.hostname])
            .collect()
    }

    /// The EHLO names under which mail is sent, each with its source IP addresses.
    pub fn mail_sources(&self) -> Vec<MailSource> {
        let of_routes = self.routes.values().flat_map(|route| &route.sources);
        let mut sources: Vec<_> = self.outbound.sources.iter().chain(of_routes).cloned().collect();
        if self.outbound.sources.is_empty() {
            sources.extend(self.hostnames().into_iter().map(|name| MailSource {
                name: name.clone(),
                addresses: Vec::new(),
            }));
        }
        sources
    }

    /// The source of mail if none is configured: the host name in EHLO, and an address that the system chooses.
    pub fn usual_source(&self) -> MailSource {
        MailSource {
            name: self.server.hostname.clone(),
            addresses: Vec::new(),
        }
    }

    /// Each setting that refers to a secret, with its reference.
    pub fn secret_references(&self) -> Vec<(String, SecretReference)> {
        let mut found = Vec::new();
        for (section, sections) in self.sections() {
            for (name, table) in sections.all() {
                for (key, value) in table.keys().iter().zip(table.values()) {
                    let optional = value.downcast_ref::<Option<SecretReference>>();
                    let secret = optional.and_then(Option::as_ref).or(value.downcast_ref());
                    found.extend(secret.map(|secret| (path(&[section, name, key.name]), secret.clone())));
                }
            }
        }
        let id = self.bucket.access_key.as_deref().and_then(SecretReference::new);
        found.extend(id.map(|id| ("bucket.access_key".to_owned(), id)));
        for (setting, url) in self.database_urls() {
            found.extend(url.and_then(SecretReference::new).map(|url| (setting, url)));
        }
        found.extend(self.certificate_references());
        found
    }

    /// Each setting that names a file, directory or program that the server reads, with its path. Secrets are among them.
    pub fn needed_files(&self) -> Vec<(String, PathBuf)> {
        let mut found = Vec::new();
        for (section, sections) in self.sections() {
            for (name, table) in sections.all() {
                for (key, value) in table.keys().iter().zip(table.values()) {
                    let is_written = matches!(
                        (section, key.name),
                        ("server", "sendmail") | ("log", "file") | ("routes", "path")
                    );
                    if let Some(Some(file)) = value.downcast_ref::<Option<PathBuf>>()
                        && !is_written
                        && SecretReference::in_path(file).is_none()
                    {
                        found.push((path(&[section, name, key.name]), file.clone()));
                    }
                }
            }
        }

        for (setting, secret) in self.secret_references() {
            match secret {
                SecretReference::File(file) => found.push((setting, file)),
                SecretReference::Command(line) => {
                    found.extend(line.split(' ').next().map(|program| (setting, program.into())));
                }
                SecretReference::Variable(_) | SecretReference::Managed { .. } => {}
            }
        }
        found
    }

    /// Each setting that names a database, with its value.
    pub(crate) fn database_urls(&self) -> impl Iterator<Item = (String, Option<&str>)> {
        let shards = self.shards.iter();
        let shards = shards.map(|(name, it)| (format!("shards.{name}.postgres"), it.postgres.as_deref()));
        [("store.postgres".to_owned(), self.store.postgres.as_deref())]
            .into_iter()
            .chain(shards)
    }

    /// Each setting that names a certificate or its key, with its value.
    pub fn certificate_files(&self) -> impl Iterator<Item = (String, &Path)> {
        let others = self.certificates.iter();
        others
            .map(|(name, it)| (format!("certificates.{name}"), &it.certificate, &it.key))
            .chain([("tls".to_owned(), &self.tls.certificate, &self.tls.key)])
            .flat_map(|(it, chain, key)| [(format!("{it}.certificate"), chain), (format!("{it}.key"), key)])
            .filter_map(|(setting, file)| Some((setting, file.as_deref()?)))
    }

    /// Each certificate or key setting whose value refers to a secret, with its reference.
    pub fn certificate_references(&self) -> impl Iterator<Item = (String, SecretReference)> {
        let files = self.certificate_files();
        files.filter_map(|(setting, file)| Some((setting, SecretReference::in_path(file)?)))
    }

    pub(crate) fn section(&self, name: &str) -> Option<&dyn Sections> {
        let mut sections = self.sections().into_iter();
        sections
            .find(|(known, _)| *known == name)
            .map(|(_, sections)| sections)
    }

    /// The value of a setting such as `smtp.max_errors` in TOML.
    pub(crate) fn get(&self, key: &str) -> Option<String> {
        let (section, key) = key.split_once('.')?;
        let (_, table) = self.section(section)?.all().into_iter().next()?;
        table.get(key)
    }

    /// Drops the listeners that are disabled or need a feature that is off (TLS or AUTH). If TLS is off, turns it off on the remaining
    /// listeners too.
    pub(crate) fn resolve(&mut self) {
        let (has_tls, has_auth) = (self.tls.enabled, self.auth.enabled);
        self.listeners
            .retain(|_, listener| listener.is_opened(has_tls, has_auth));
        if !has_tls {
            self.listeners
                .values_mut()
                .for_each(|listener| listener.tls = TlsMode::None);
        }
    }
}
