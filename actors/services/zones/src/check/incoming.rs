//! Connects to the mail servers of the domains, as senders with and without DANE and MTA-STS do.

use std::net::{IpAddr, SocketAddr};

use config::{Protocol, TlsRequired};
use directory::dns::{DnsRow, DnsState};
use futures_util::future::join_all;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use message::DomainName;
use mx::HostError;
use net::{DnsError, Resolver, ServerName, TlsFailure, TlsPolicy, TlsRequirement, default_sources};

use super::{CheckResult, Checker, DomainTest, Verdict, addresses::unproven, edges::wrong_address};

/// The port for which the TLSA records of SMTP are published. RFC 7672 §2.2.3
const SMTP_PORT: u16 = 25;

/// What a connection to one of the configured mail servers has revealed.
pub(super) struct MailServer {
    pub(super) host: DomainName,
    pub(super) answers: Verdict,
    /// Whether MTA-STS accepts the mail server's certificate.
    pub(super) certificate: Verdict,
    dane: Verdict,
}

impl Checker<'_> {
    /// The TLSA records that the hosts should have. Senders use them only in a signed zone.
    pub(super) async fn tlsa_records(&self, dns: &Resolver) -> Vec<DnsRow> {
        let mut rows = Vec::new();
        if !self
            .config
            .listeners
            .values()
            .any(|listener| listener.protocol == Protocol::Smtp)
        {
            return rows;
        }

        for host in self.config.hostnames() {
            let name = format!("_{SMTP_PORT}._tcp.{host}");
            let published = match dns.tlsa(host.as_str(), SMTP_PORT).await {
                Ok(answer) => Vec::from_iter(
                    answer
                        .records
                        .iter()
                        .map(|record| record.to_string().to_ascii_lowercase()),
                ),
                Err(error) => {
                    let mut row = DnsRow::with_state(name, "TLSA", String::new(), DnsState::NotChecked);
                    row.detail = Some(error.to_string());
                    rows.push(row);
                    continue;
                }
            };
            if published.is_empty() && !self.is_signed(dns, host).await {
                continue;
            }

            // A stopped server knows no certificates. The published TLSA records are still tested.
            let mut wanted = acme::tlsa_records(self.context, host.as_str())
                .await
                .unwrap_or_default();
            if wanted.is_empty() {
                wanted.extend(published.first().cloned());
            }
            for value in wanted {
                let state = if published.contains(&value) {
                    DnsState::Published
                } else {
                    DnsState::Missing
                };
                rows.push(DnsRow::with_state(name.clone(), "TLSA", value, state));
            }
        }
        rows
    }

    /// Whether the mail server at an address has a key of ours. Always false while this server is stopped, because its keys are unknown
    /// then.
    pub(crate) async fn is_this_server(&self, address: IpAddr) -> bool {
        let keys = acme::served_keys(self.context).await.unwrap_or_default();
        !keys.is_empty() && self.shows_key(&self.config.server.hostname, address, &keys).await == Some(true)
    }

    /// Whether the mail server at an address presents the key of one of these TLSA records; `None` if it cannot be reached.
    pub(crate) async fn shows_key(
        &self,
        host: &DomainName,
        address: IpAddr,
        records: &[String],
    ) -> Option<bool> {
        Some(self.demand_key(host, address, records).await?.is_ok())
    }

    /// Starts TLS with the mail server at an address, and accepts only the keys of these TLSA records; `None` if the server cannot be
    /// reached.
    async fn demand_key(
        &self,
        host: &DomainName,
        address: IpAddr,
        records: &[String],
    ) -> Option<Result<(), HostError>> {
        let mut tls = TlsRequirement::new(
            ServerName::try_from(host.to_string()).ok()?,
            TlsPolicy::Dane,
            TlsRequired::Verified,
        );
        let records =
            records
                .iter()
                .filter_map(|record| match RData::try_from_str(RecordType::TLSA, record) {
                    Ok(RData::TLSA(tlsa)) => Some(tlsa),
                    _ => None,
                });
        tls.tlsa = records.collect();

        let stream = self
            .connect_to_mail_server(host.as_str(), SocketAddr::new(address, self.config.outbound.port))
            .await
            .ok()?;
        let prober = self.prober.as_ref().ok()?;
        Some(prober.try_server(stream, address, &tls).await)
    }

    pub(crate) async fn is_signed(&self, dns: &Resolver, host: &DomainName) -> bool {
        // Do not ask the validating resolver for a name that does not exist yet, because it would cache the absence.
        let exists = dns
            .addresses(host.as_str())
            .await
            .is_ok_and(|answer| !answer.records.is_empty());
        let Some(prober) = self.prober.as_ref().ok().filter(|_| exists) else {
            return false;
        };

        let Ok(validator) = prober.connector().domain_dns(true).await else {
            return false;
        };
        if let Some((zone, ..)) = self.config.dns_provider(host.as_str())
            && let Ok(apex) = Name::from_ascii(format!("{zone}."))
        {
            // The resolver may remember that the host, which was just published, did not exist.
            let soa = validator.records(apex, RecordType::SOA, false, |data| {
                matches!(data, RData::SOA(_)).then_some(())
            });
            return soa.await.is_ok_and(|answer| answer.is_secure);
        }
        validator
            .addresses(host.as_str())
            .await
            .is_ok_and(|answer| answer.is_secure)
    }
}

impl DomainTest<'_> {
    pub(super) async fn incoming(&self, record: &DnsRow) -> Verdict {
        let validated = async {
            self.prober
                .connector()
                .domain_dns(true)
                .await?
                .mx(self.name())
                .await
        };
        if let Err(error @ DnsError::Bogus(_)) = validated.await {
            return Verdict::fails(format!("{error}: sign the zone again, or correct its DS record"));
        }

        // The mail servers in `web.mta_sts_mx` have no row of their own, so the result for this MX record includes them.
        let own = self.config.hostnames();
        let servers = self.mail_servers().await.into_iter();
        let meant = servers.filter(|server| {
            record.value.ends_with(&format!(" {}.", server.host)) || !own.contains(&server.host)
        });
        Verdict::combined(meant.map(|server| server.answers.clone()).collect())
    }

    pub(super) async fn dane(&self, record: &DnsRow) -> Verdict {
        let servers = self.mail_servers().await.into_iter();
        let meant = servers.filter(|server| record.name.ends_with(&format!("._tcp.{}", server.host)));
        let verdict = Verdict::worst(meant.map(|server| server.dane.clone()));

        // The test has seen only the key that most senders get, and not the RSA key or a future key. So a missing TLSA record for those
        // keys is still reported.
        if verdict.result == CheckResult::Works && record.state_code == DnsState::Missing {
            return Verdict::not_checked(
                "DANE works through another TLSA record, but this key has no TLSA record: publish this record, too",
            );
        }
        verdict
    }

    /// The hosts of this server, and those of `web.mta_sts_mx` that the domain uses.
    pub(super) async fn mail_servers(&self) -> Vec<&MailServer> {
        let own = self.config.hostnames();
        let hosts = Vec::from_iter(own.iter().copied().chain(&self.config.web.mta_sts_mx));
        let all = self
            .checker
            .servers
            .get_or_init(|| join_all(hosts.into_iter().map(|host| self.try_host(host))))
            .await;

        let records = self
            .dns
            .mx(self.name())
            .await
            .map(|answer| answer.records)
            .unwrap_or_default();
        all.iter()
            .filter(|server| {
                own.contains(&server.host) || records.iter().any(|mx| *mx.host == *server.host.as_str())
            })
            .collect()
    }

    async fn try_host(&self, host: &DomainName) -> MailServer {
        let unreached =
            Verdict::not_checked(format!("{host} was not reached: see the check of incoming mail"));
        let mut server = MailServer {
            host: host.clone(),
            answers: unreached.clone(),
            certificate: unreached.clone(),
            dane: unreached,
        };
        let Ok(name) = ServerName::try_from(host.to_string()) else {
            return server;
        };
        let is_behind_edge = !self.edges.is_empty() && *host == self.config.server.hostname;
        if is_behind_edge && let Some(answers) = wrong_address(self.dns, host.as_str(), self.edges).await {
            return MailServer { answers, ..server };
        }
        let addresses = match self.addresses_of(host.as_str()).await {
            Ok(addresses) => addresses,
            Err(answers) => return MailServer { answers, ..server },
        };

        let mut tls = TlsRequirement::new(name, TlsPolicy::None, TlsRequired::Encrypted);
        let mut to = Vec::from_iter(
            addresses
                .iter()
                .map(|address| SocketAddr::new(*address, self.config.outbound.port)),
        );
        let success = "answers this machine, with STARTTLS";
        let mut answers = self.try_each(&to, &tls, success, "see its log").await;
        if *host == self.config.server.hostname {
            let mut answering = to.clone();
            let mut results = answers.iter().map(|verdict| verdict.result);
            answering.retain(|_| results.next() == Some(CheckResult::Works));

            // Many routers have no hairpin NAT, so this machine cannot reach its own public address. The local listener shows the same
            // certificate.
            if answers
                .iter()
                .any(|verdict| verdict.result == CheckResult::NotChecked)
            {
                to = Vec::from_iter(self.own_listener());
                if !is_behind_edge {
                    answers.extend(leads_elsewhere(host, &addresses));
                }
            }
            for address in answering {
                answers.push(self.identify(host, address, is_behind_edge).await);
            }
        }
        answers.extend(self.unlisted_addresses(host.as_str()).await);
        server.answers = Verdict::combined(answers);

        tls.level = TlsRequired::Verified;
        server.certificate = self
            .try_addresses(&to, &tls, "has a valid certificate", "see certificate list")
            .await;
        server.dane = self.try_dane(host, &to, tls).await;
        server
    }

    /// Finds out whether it is this server that answers at the host name. The server that answers at the host name may be the previous
    /// mail server. If this server answers, the connection has not come from outside.
    async fn identify(&self, host: &DomainName, to: SocketAddr, is_behind_edge: bool) -> Verdict {
        // A stopped server has no keys, and cannot be the server that answers.
        let keys = match acme::served_keys(self.checker.context).await {
            Ok(keys) => keys,
            Err(_) if self.checker.context.running().is_err() => Vec::new(),
            Err(error) => {
                return Verdict::not_checked(format!("the keys of this server are unknown: {error}"));
            }
        };

        let address = to.ip();
        match self.checker.demand_key(host, address, &keys).await {
            _ if keys.is_empty() => {}
            Some(Err(HostError::Tls(TlsFailure::TlsaMismatch))) => {}
            Some(Ok(())) if is_behind_edge => return unproven(&format!("{host} answers its own edge"), to),
            Some(Ok(())) => return unproven(&format!("{host} answers this machine"), to),
            Some(Err(_)) | None => {
                return Verdict::not_checked(format!(
                    "the server at {address} has answered only once, so it could not be identified as this server: try again"
                ));
            }
        }

        let what = format!("another mail server answers for {host} at {address}");
        if self.checker.context.cluster.is_some() {
            return Verdict::not_checked(format!(
                "{what}, or a node with another certificate: run the check on the node that has this address"
            ));
        }
        Verdict::fails(format!(
            "{what}, or a proxy with another key: correct the address, or let this server have the port"
        ))
    }

    async fn try_dane(&self, host: &DomainName, to: &[SocketAddr], mut tls: TlsRequirement) -> Verdict {
        tls.tlsa = match self.dns.tlsa(host.as_str(), SMTP_PORT).await {
            Ok(answer) => answer.records.into_iter().filter(mx::is_usable_tlsa).collect(),
            Err(error) => return Verdict::not_checked(error),
        };
        if tls.tlsa.is_empty() {
            return Verdict::not_checked("DANE is not in use: publish this record to turn it on");
        }

        tls.policy = TlsPolicy::Dane;
        let verdict = self
            .try_addresses(
                to,
                &tls,
                "has a certificate that matches a TLSA record",
                "correct or delete its TLSA records",
            )
            .await;
        if verdict.result == CheckResult::Works && !self.checker.is_signed(self.dns, host).await {
            return Verdict::not_checked(
                "the certificate matches, but no DNSSEC signature was seen: senders use DANE only in a signed zone",
            );
        }
        verdict
    }

    async fn try_addresses(
        &self,
        addresses: &[SocketAddr],
        tls: &TlsRequirement,
        success: &str,
        remedy: &str,
    ) -> Verdict {
        Verdict::combined(self.try_each(addresses, tls, success, remedy).await)
    }

    /// A verdict for each address, in the order of the addresses.
    async fn try_each(
        &self,
        addresses: &[SocketAddr],
        tls: &TlsRequirement,
        success: &str,
        remedy: &str,
    ) -> Vec<Verdict> {
        let host = &tls.name.to_str();
        let attempts = addresses.iter().map(|to| async move {
            let stream = match self.checker.connect_to_mail_server(host, *to).await {
                Ok(stream) => stream,
                Err(verdict) => return verdict,
            };
            match self.prober.try_server(stream, to.ip(), tls).await {
                Ok(()) => Verdict::works(format!("{host} {success}")),
                Err(error) => Verdict::fails(format!("{host} at {to}: {error}; {remedy}")),
            }
        });
        join_all(attempts).await
    }

    /// Each address that any name server has for a host of the configuration; at least one.
    pub(super) async fn addresses_of(&self, host: &str) -> Result<Vec<IpAddr>, Verdict> {
        let mut addresses = Vec::new();
        for answer in join_all(self.resolvers.iter().map(|resolver| resolver.addresses(host))).await {
            addresses.extend(answer.map_err(Verdict::not_checked)?.records);
        }
        if addresses.is_empty() {
            return Err(Verdict::fails(format!(
                "{host} has no address: publish its A or AAAA record"
            )));
        }

        addresses.sort_unstable();
        addresses.dedup();
        Ok(addresses)
    }

    /// A "not checked" verdict if the lookup of the host's A or AAAA records fails. The usual address lookup succeeds if only one of the
    /// two answers, and the other addresses are then not tested.
    pub(super) async fn unlisted_addresses(&self, host: &str) -> Option<Verdict> {
        let name = Name::from_ascii(format!("{host}.")).ok()?;
        for kind in [RecordType::A, RecordType::AAAA] {
            if let Err(error) = self.dns.records(name.clone(), kind, false, RData::ip_addr).await {
                return Some(Verdict::not_checked(format!(
                    "the {kind} records of {host} are unknown ({error}): try again"
                )));
            }
        }
        None
    }

    /// The address at which this machine reaches its own SMTP listener. On Linux, a connection to the unspecified address goes to
    /// loopback.
    fn own_listener(&self) -> Option<SocketAddr> {
        let listeners = self
            .config
            .listeners
            .values()
            .filter(|listener| listener.protocol == Protocol::Smtp);
        listeners
            .flat_map(|listener| &listener.bind)
            .find(|address| address.port() != 0)
            .copied()
    }
}

fn leads_elsewhere(host: &DomainName, addresses: &[IpAddr]) -> Option<Verdict> {
    let foreign = addresses.iter().find(|address| !net::is_local(**address))?;
    let own = default_sources()
        .into_iter()
        .find(|own| net::is_public(*own) && own.is_ipv4() == foreign.is_ipv4())?;
    Some(Verdict::not_checked(format!(
        "{host} has the address {foreign}, but this machine has {own}: correct the address record, unless {foreign} is forwarded to this machine"
    )))
}
