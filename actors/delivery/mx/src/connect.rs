//! Connects to the mail servers of a domain, one address after the other, until the caller has sent its mail.

use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
    vec,
};

use config::{Dnssec, HttpsUrl, IpVersion, TlsRequired};
use edge::Edges;
use message::{DomainName, Timestamp};
use net::{
    DnsError, DnsSettings, HttpsClient, Resolver, Socket, TlsClient, TlsFailure, TlsPolicy, TlsRequirement,
    WebAccess, dial, dial_socket, public_roots,
};
use runtime::node::Node;
use rustls::pki_types::ServerName;
use tokio::{sync::OnceCell, time::Instant};

use crate::{
    dane,
    mta_sts::{MtaSts, StsLookup, StsMode},
    route::{self, MxHost, RouteError, RouteRules},
    tls_results::TlsResults,
    token::AccessTokens,
};

/// The time limit for one delivery attempt. After it, no further address is tried; the next attempt begins with other addresses.
const ATTEMPT_TIME: Duration = Duration::from_secs(600);
/// The port of the web servers that have MTA-STS policies.
const HTTPS_PORT: u16 = 443;

/// The resolvers, caches and TLS client that all outgoing connections share.
pub struct Connector {
    /// The resolver for recipient domains. It validates DNSSEC.
    pub dns: Resolver,
    /// The resolver for smart hosts. It does not validate DNSSEC, because they may be in a private zone.
    pub private_dns: Resolver,
    /// The cache of the domains' MTA-STS policies.
    pub mta_sts: MtaSts,
    /// The OAuth access tokens for logins to smart hosts.
    pub tokens: AccessTokens,
    /// The counts for TLS reports (TLS-RPT) to other domains.
    pub tls_results: TlsResults,
    /// The TLS client for the handshake after STARTTLS.
    pub tls: TlsClient,
    /// Whether DNSSEC is used, once that is known: when valid signatures have arrived, or by `outbound.dnssec`.
    pub has_signatures: OnceCell<bool>,
}

impl WebAccess for Connector {
    fn resolver(&self) -> &Resolver {
        &self.private_dns
    }

    fn tls(&self) -> &TlsClient {
        &self.tls
    }
}

/// Where mail goes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ServerChoice {
    /// To the mail servers of a domain.
    Domain(DomainName),
    /// To a configured server, whatever the domain.
    SmartHost {
        /// The smart host's name or IP address.
        host: ServerName<'static>,
        /// The smart host's port, usually 25, 465 or 587.
        port: u16,
    },
    /// To a server on this machine, through its Unix socket.
    Socket(PathBuf),
}

/// How an attempt is made.
#[derive(Clone, Debug)]
pub struct AttemptSettings {
    /// Which servers of a domain may be used.
    pub rules: RouteRules,
    /// The port of mail servers: 25, except in tests.
    pub port: u16,
    /// The source addresses to connect from. If only one is given, servers are not reached over the other IP version.
    pub sources: Vec<IpAddr>,
    /// What is required of TLS if the domain itself requires less.
    pub tls: TlsRequired,
    /// Whether DANE and MTA-STS of the domain are ignored.
    pub ignores_policies: bool,
    /// Whether this is the last attempt before the mail bounces. A newer MTA-STS policy is then looked for.
    pub is_last: bool,
}

/// Why a server could not be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {why}", self.shown())]
pub struct HostFailure {
    /// The name of the server that could not be used.
    pub host: ServerName<'static>,
    /// The server's IP address, if one had been chosen.
    pub address: Option<IpAddr>,
    /// What happened.
    pub why: HostError,
}

impl HostFailure {
    fn shown(&self) -> String {
        let host = self.host.to_str();
        self.address
            .map_or_else(|| host.to_string(), |address| format!("{host} [{address}]"))
    }
}

/// The reason why a mail server could not be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The DNS lookup of the server's addresses has failed.
    #[error(transparent)]
    Dns(#[from] DnsError),
    /// The server does not accept connections.
    #[error("cannot connect: {0}")]
    Connect(Box<str>),
    /// The server cannot meet the TLS requirement, or the requirement cannot be determined.
    #[error(transparent)]
    Tls(#[from] TlsFailure),
    /// The server does not accept mail now. The SMTP client sets this error, not this crate.
    #[error("{0}")]
    Smtp(Box<str>),
}

/// A connection on which nothing has been sent.
#[derive(Debug)]
pub struct OpenSocket {
    /// The connection.
    pub stream: Socket,
    /// The name of the server that the socket is connected to.
    pub host: ServerName<'static>,
    /// The server's address, for connecting again with [`ConnectAttempt::dial`], when a server closes the connection after a failed
    /// handshake.
    pub address: SocketAddr,
    /// What the TLS handshake must prove about this server.
    pub tls: TlsRequirement,
}

/// Tries the servers of a destination.
pub struct ConnectAttempt<'a> {
    dns: &'a Resolver,
    /// Why servers could not be used. The caller may add servers with which the SMTP dialogue failed.
    pub failures: Vec<HostFailure>,
    mta_sts: StsLookup,
    hosts: VecDeque<MxHost>,
    current: Option<CurrentHost>,
    results: &'a TlsResults,
    /// The recipient domain; `None` if the destination is a smart host.
    domain: Option<DomainName>,
    /// The domain, if DNSSEC proves which servers it has.
    proven_domain: Option<ServerName<'static>>,
    /// The settings of this attempt. For a smart host, they contain its port.
    settings: AttemptSettings,
    socket: Option<PathBuf>,
    edges: Option<Edges>,
    /// The deadline of the attempt, which is set at the first connection.
    until: Option<Instant>,
}

/// The server that is being tried.
#[derive(Debug)]
struct CurrentHost {
    host: ServerName<'static>,
    tls: TlsRequirement,
    addresses: vec::IntoIter<IpAddr>,
}

impl Connector {
    /// Makes a connector that trusts the certificate authorities that browsers trust.
    ///
    /// # Errors
    /// [`DnsError::NoServer`] if `/etc/resolv.conf` is needed, and cannot be read.
    pub fn new(node: &Node, dns: &DnsSettings) -> Result<Self, DnsError> {
        Self::with_tls(node, dns, TlsClient::new(public_roots()))
    }

    /// Makes a connector that trusts the certificate authorities of this TLS client.
    ///
    /// # Errors
    /// Fails for the same reason as [`Self::new`].
    pub fn with_tls(node: &Node, dns: &DnsSettings, tls: TlsClient) -> Result<Self, DnsError> {
        let private_dns = Resolver::new(dns, false)?;
        Ok(Self {
            dns: Resolver::new(dns, true)?,
            mta_sts: MtaSts::new(node.clone(), tls.clone(), HTTPS_PORT),
            tokens: AccessTokens::new(node.clone(), private_dns.clone(), tls.clone()),
            private_dns,
            tls_results: TlsResults::default(),
            tls,
            has_signatures: OnceCell::new_with((dns.dnssec == Dnssec::Off).then_some(false)),
        })
    }

    /// Sends the file of a report about TLS to a web server. RFC 8460 §5.2
    ///
    /// # Errors
    /// Fails if the web server cannot be reached, or does not accept the report.
    pub async fn upload_report(&self, url: &HttpsUrl, file: Vec<u8>) -> Result<(), String> {
        let https = HttpsClient {
            dns: &self.private_dns,
            tls: &self.tls,
            allow_private: false,
        };
        let response = https
            .request(url, Some(("application/tlsrpt+gzip", file.into())))
            .await;
        let status = response.map_err(|why| why.to_string())?.status();
        match status.is_success() {
            true => Ok(()),
            false => Err(format!("{url} replied {status}")),
        }
    }

    /// The resolver for domains. While the DNS server removes signatures, every signed domain would seem forged, so nothing is
    /// validated. The same goes for a private network whose DNS server does not know the root. Once signatures have arrived,
    /// nobody can turn DANE off by removing them.
    pub async fn domain_dns(&self, is_private: bool) -> Result<&Resolver, DnsError> {
        if !self.has_signatures.initialized() {
            match self.dns.check_signatures().await {
                // The error is ignored: another attempt may have set the value first.
                Ok(true) => drop(self.has_signatures.set(true)),
                Ok(false) => {}
                Err(DnsError::Refused(_)) if is_private => {}
                Err(why) => return Err(why),
            }
        }

        let has_signatures = self.has_signatures.get() == Some(&true);
        Ok(if has_signatures {
            &self.dns
        } else {
            &self.private_dns
        })
    }

    /// The names of the most preferred mail servers of a domain, in lower case and sorted.
    ///
    /// # Errors
    /// When DNS does not answer.
    pub async fn primary_servers(
        &self,
        domain: &DomainName,
        allow_private: bool,
    ) -> Result<Vec<String>, DnsError> {
        let records = self.domain_dns(allow_private).await?.mx(domain).await?.records;
        let Some(best) = records.iter().map(|mx| mx.preference).min() else {
            return Ok(vec![domain.to_string()]);
        };

        let primary = records.iter().filter(|mx| mx.preference == best);
        let mut names = Vec::from_iter(primary.map(|mx| mx.host.trim_end_matches('.').to_ascii_lowercase()));
        names.sort_unstable();
        Ok(names)
    }

    /// Finds the servers of a destination.
    ///
    /// # Errors
    /// Fails with [`RouteError`] if the destination has no usable server. The error's status tells whether that is permanent.
    pub async fn attempt(
        &self,
        to: &ServerChoice,
        settings: &AttemptSettings,
        now: Timestamp,
    ) -> Result<ConnectAttempt<'_>, RouteError> {
        let mut attempt = ConnectAttempt {
            dns: &self.private_dns,
            failures: Vec::new(),
            mta_sts: StsLookup::default(),
            hosts: VecDeque::new(),
            current: None,
            results: &self.tls_results,
            domain: None,
            proven_domain: None,
            settings: settings.clone(),
            socket: None,
            edges: None,
            until: None,
        };
        match to {
            ServerChoice::Domain(domain) => {
                attempt.dns = self.domain_dns(settings.rules.allow_private).await?;
                attempt.add_mail_servers(domain, &self.mta_sts, now).await?;
            }
            ServerChoice::SmartHost { host, port } => {
                attempt.settings.port = *port;
                attempt.add_smart_host(host.clone()).await?;
            }
            ServerChoice::Socket(path) => {
                attempt.socket = Some(path.clone());
                attempt.add_smart_host(Ipv4Addr::LOCALHOST.into()).await?;
            }
        }
        Ok(attempt)
    }
}

impl ConnectAttempt<'_> {
    /// Looks up the MX records and the MTA-STS policy of a domain at the same time.
    async fn add_mail_servers(
        &mut self,
        domain: &DomainName,
        policies: &MtaSts,
        now: Timestamp,
    ) -> Result<(), RouteError> {
        let (dns, settings) = (self.dns, &self.settings);
        let mta_sts = async {
            if settings.ignores_policies {
                return StsLookup::default();
            }
            policies
                .look_up(dns, domain, settings.rules.allow_private, settings.is_last, now)
                .await
        };
        let (route, mta_sts) = tokio::join!(route::find(dns, domain, &settings.rules), mta_sts);
        let route = route?;
        for (host, why) in route.failures {
            self.failed(host, None, why.into());
        }
        self.domain = Some(domain.clone());
        if let Some(why) = &mta_sts.failure
            && let Ok(host) = ServerName::try_from(format!("mta-sts.{domain}"))
        {
            let tls = TlsRequirement::new(host, TlsPolicy::MtaSts, self.settings.tls);
            self.count(&tls, None, Some(why));
        }
        self.mta_sts = mta_sts;
        self.hosts = route.hosts.into();
        if route.is_secure {
            self.proven_domain = ServerName::try_from(domain.to_string()).ok();
        }
        Ok(())
    }

    async fn add_smart_host(&mut self, name: ServerName<'static>) -> Result<(), RouteError> {
        let mut addresses = match &name {
            ServerName::IpAddress(address) => vec![IpAddr::from(*address)],
            name => self.dns.configured_host(&name.to_str()).await?,
        };
        self.settings.rules.sort(&mut addresses);

        self.hosts.push_back(MxHost {
            name,
            alias_of: None,
            addresses,
            is_secure: false,
        });
        Ok(())
    }

    const fn is_smart_host(&self) -> bool {
        self.domain.is_none()
    }

    /// Records why a server could not be used.
    pub fn failed(&mut self, host: ServerName<'static>, address: Option<IpAddr>, why: HostError) {
        self.failures.push(HostFailure { host, address, why });
    }

    /// The group of servers that share a limit of connections: the registrable domain of the best MX, or the smart host with its
    /// port. Call it before [`Self::best`] and [`Self::next`].
    #[must_use]
    pub fn site(&self) -> String {
        let host = self
            .hosts
            .front()
            .map(|host| host.name.to_str())
            .unwrap_or_default();
        if self.is_smart_host() {
            return format!("{host}:{}", self.settings.port);
        }
        site_of(&host)
    }

    /// Whether there is more than one address to connect to. Call it before [`Self::best`] and [`Self::next`].
    #[must_use]
    pub fn has_several_addresses(&self) -> bool {
        self.hosts
            .iter()
            .flat_map(|host| &host.addresses)
            .nth(1)
            .is_some()
    }

    /// Leaves out an address that has just deferred a message, and tries the other addresses of its server last.
    pub fn avoid(&mut self, address: IpAddr) {
        self.hosts
            .make_contiguous()
            .sort_by_key(|host| host.addresses.contains(&address));
        for host in &mut self.hosts {
            host.addresses.retain(|other| *other != address);
        }
    }

    /// An address of a server that has both IPv4 and IPv6, if there is such a server. Call it before [`Self::best`] and [`Self::next`].
    #[must_use]
    pub fn address_of_server_with_both_versions(&self) -> Option<IpAddr> {
        let host = self.hosts.iter().find(|host| host.has_both_versions())?;
        host.addresses.first().copied()
    }

    /// Tries the addresses of one IP version only after all others. `version_for` gets the name of each server and chooses that
    /// version. A server without addresses of the other version keeps its place. Call it before [`Self::best`] and [`Self::next`].
    pub fn try_last(&mut self, version_for: impl Fn(&str) -> Option<IpVersion>) {
        let mut last = Vec::new();
        for host in self.hosts.iter_mut().filter(|host| host.has_both_versions()) {
            let Some(version) = version_for(&host.name.to_str()) else {
                continue;
            };

            let has_version = |address: &mut IpAddr| address.is_ipv4() == (version == IpVersion::V4);
            let addresses = Vec::from_iter(host.addresses.extract_if(.., has_version));
            last.push(MxHost {
                addresses,
                ..host.clone()
            });
        }
        self.hosts.extend(last);
    }

    /// The most preferred server, and what TLS must prove for it. The caller may already have a connection to that server.
    pub async fn best(&mut self) -> Option<(&ServerName<'static>, &TlsRequirement)> {
        while self.current.is_none() {
            let host = self.hosts.pop_front()?;
            self.begin(host).await;
        }
        self.current.as_ref().map(|current| (&current.host, &current.tls))
    }

    /// Lets the connections go through the edges of this server (rented servers that lend it their public addresses), if it has any.
    pub fn use_edges(&mut self, edges: &Edges) {
        self.edges = Some(edges.clone());
    }

    /// Connects to one address: through an edge (a rented server that relays connections) if this attempt uses edges, and otherwise
    /// directly.
    ///
    /// # Errors
    /// Fails if the connection cannot be made.
    pub async fn dial(&self, to: SocketAddr) -> io::Result<Socket> {
        match &self.edges {
            Some(edges) => edges.dial(to, &self.settings.sources).await,
            None => dial(to, &self.settings.sources).await,
        }
    }

    /// Connects to the next address. `None` if there is none left: [`ConnectAttempt::failures`] tells why.
    pub async fn next(&mut self) -> Option<OpenSocket> {
        let until = *self.until.get_or_insert_with(|| Instant::now() + ATTEMPT_TIME);
        while Instant::now() < until {
            let address = self.current.as_mut().and_then(|current| current.addresses.next());
            let (Some(current), Some(address)) = (&self.current, address) else {
                let host = self.hosts.pop_front()?;
                self.begin(host).await;
                continue;
            };
            let to = SocketAddr::new(address, self.settings.port);
            let dialled = match &self.socket {
                Some(path) => dial_socket(path).await,
                None => self.dial(to).await,
            };
            match dialled {
                Ok(stream) => {
                    return Some(OpenSocket {
                        stream,
                        host: current.host.clone(),
                        address: to,
                        tls: current.tls.clone(),
                    });
                }
                Err(why) => {
                    let why = HostError::Connect(why.to_string().into());
                    self.failed(current.host.clone(), Some(address), why);
                }
            }
        }
        None
    }

    /// Counts a connection for the report to the domain about TLS. RFC 8460
    pub fn count(&self, tls: &TlsRequirement, address: Option<IpAddr>, failure: Option<&TlsFailure>) {
        if let Some(domain) = self.domain.as_ref().filter(|_| !self.settings.ignores_policies) {
            let sts = self.mta_sts.policy.as_deref();
            self.results.count(domain, tls, sts, address, failure);
        }
    }

    /// Describes all servers, in the order in which they would be tried, and why others would not be. Connects to none.
    pub async fn describe(mut self) -> Vec<String> {
        let mut servers = Vec::new();
        while let Some(host) = self.hosts.pop_front() {
            self.begin(host).await;
            if let Some(CurrentHost { host, tls, addresses }) = self.current.take() {
                let addresses: Vec<_> = addresses.map(|address| address.to_string()).collect();
                servers.push(format!("{} [{}]: {tls}", host.to_str(), addresses.join(", ")));
            }
        }
        servers.extend(self.failures.iter().map(ToString::to_string));
        servers
    }

    async fn begin(&mut self, host: MxHost) {
        match self.requirement(&host).await {
            Ok(tls) => {
                self.current = Some(CurrentHost {
                    host: host.name,
                    tls,
                    addresses: host.addresses.into_iter(),
                });
            }
            Err(why) => {
                let policy = match why {
                    TlsFailure::Dns(_) => TlsPolicy::Dane,
                    _ => TlsPolicy::MtaSts,
                };
                let tls = TlsRequirement::new(host.name.clone(), policy, self.settings.tls);
                self.count(&tls, None, Some(&why));
                self.failed(host.name, None, why.into());
            }
        }
    }

    /// What TLS must prove for a host.
    ///
    /// # Errors
    /// [`TlsFailure`] if the host must not be used.
    async fn requirement(&self, host: &MxHost) -> Result<TlsRequirement, TlsFailure> {
        let mut tls = TlsRequirement::new(host.name.clone(), TlsPolicy::None, self.settings.tls);
        tls.is_host_proven = self.is_smart_host() || self.proven_domain.is_some();
        if self.is_smart_host() || self.settings.ignores_policies {
            return Ok(tls);
        }
        let tlsa = dane::look_up(self.dns, host, self.settings.port).await?;
        let policy = self.mta_sts.policy.as_ref();
        if let Some(policy) = policy.filter(|policy| policy.mode != StsMode::None) {
            tls.policy = TlsPolicy::MtaSts;
            let is_allowed = policy.allows(&host.name.to_str());
            if policy.mode == StsMode::Enforce {
                // DANE replaces MTA-STS only if DNSSEC proves the MX record: TLSA records do not help if an attacker may have
                // chosen the host.
                let is_replaced =
                    self.proven_domain.is_some() && tlsa.as_ref().is_some_and(|tlsa| !tlsa.usable.is_empty());
                if !is_allowed && !is_replaced {
                    return Err(TlsFailure::HostNotInPolicy);
                }
                tls.is_host_proven = true;
                tls.level = TlsRequired::Verified;
            } else if !is_allowed && tls.level < TlsRequired::Verified {
                tls.violation = Some(TlsFailure::HostNotInPolicy);
            }
        }
        match tlsa {
            None => {}
            Some(tlsa) if tlsa.usable.is_empty() => {
                tls.level = tls.level.max(TlsRequired::Encrypted);
                if tls.policy == TlsPolicy::None {
                    tls.policy = TlsPolicy::Dane;
                }
            }
            // DANE replaces MTA-STS, which must not excuse a failure of DANE (RFC 8461 §2).
            Some(tlsa) => {
                tls.policy = TlsPolicy::Dane;
                tls.level = TlsRequired::Verified;
                tls.violation = None;
                tls.name = tlsa.base;
                tls.other_name = self.proven_domain.clone();
                tls.tlsa = tlsa.usable;
            }
        }
        Ok(tls)
    }
}

/// The registrable domain of a mail server, or its address if it has no name.
#[must_use]
pub fn site_of(host: &str) -> String {
    if host.parse::<IpAddr>().is_ok() {
        return host.to_owned();
    }
    psl2::registrable_domain(host).unwrap_or_else(|| host.to_ascii_lowercase())
}

#[cfg(test)]
mod tests;
