//! Visits the names of a domain that lead to the web listener, and fetches its MTA-STS policy.

use std::{net::SocketAddr, time::Duration};

use directory::discovery;
use futures_util::future::join_all;
use mx::{StsMode, StsPolicy};
use net::{ServerName, TlsRequirement};
use store::record::outbound::StsPolicyText;
use tokio::time::timeout;

use super::{
    CheckResult, DomainTest, Verdict,
    addresses::{Path, connect, judge_silence, unproven},
};

const HTTPS_PORT: u16 = 443;
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// An address of the web host, and whether the server at that address has shown a valid certificate.
type Visit = (SocketAddr, Result<(), Verdict>);

impl DomainTest<'_> {
    pub(super) async fn web_server(&self, name: &str) -> Verdict {
        let visits = match self.visit_each_address(name).await {
            Ok(visits) => visits,
            Err(verdict) => return verdict,
        };

        let mut verdicts = Vec::new();
        for (to, visit) in visits {
            // This machine reaches an edge over the internet, as everybody else does.
            let is_from_outside = self.edges.contains(&to.ip()) || matches!(Path::to(to), Path::Public(_));
            verdicts.push(match visit {
                Ok(()) if is_from_outside => {
                    Verdict::works(format!("https://{name} answers with a valid certificate"))
                }
                Ok(()) => unproven(
                    &format!("{name} answers this machine with a valid certificate"),
                    to,
                ),
                Err(verdict) => verdict,
            });
        }

        let (host, _) = discovery::web_host(self.config).unwrap_or_default();
        verdicts.extend(self.unlisted_addresses(host).await);
        Verdict::combined(verdicts)
    }

    /// Connects only to the addresses of the web host, which the name was seen to have: a tenant must not be able to choose the target
    /// of a connection through its DNS.
    async fn visit_each_address(&self, name: &str) -> Result<Vec<Visit>, Verdict> {
        let (host, _) = discovery::web_host(self.config).unwrap_or_default();
        let visits = self
            .addresses_of(host)
            .await?
            .into_iter()
            .map(|address| async move {
                let to = SocketAddr::new(address, HTTPS_PORT);
                (to, self.handshake(name, to).await)
            });
        Ok(join_all(visits).await)
    }

    async fn handshake(&self, name: &str, to: SocketAddr) -> Result<(), Verdict> {
        let stream = match connect(to).await {
            Ok(stream) => stream,
            Err(error) if self.edges.contains(&to.ip()) && Path::to(to) != Path::Missing => {
                return Err(Verdict::fails(format!(
                    "{name} does not answer at {to} ({error}): see `edge list`; if it is connected, open port {HTTPS_PORT} in the firewall of that edge"
                )));
            }
            Err(error) => return Err(judge_silence(name, to, &error)),
        };

        let tls = TlsRequirement::verified(
            ServerName::try_from(name.to_owned()).map_err(Verdict::fails)?,
            None,
        );
        match timeout(TIME_LIMIT, self.prober.connector().tls.handshake(stream, &tls)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(Verdict::fails(format!(
                "https://{name}: {error}; {}",
                self.web_remedy()
            ))),
            Err(_) => Err(Verdict::fails(format!("https://{name} does not answer in time"))),
        }
    }

    pub(super) async fn mta_sts(&self) -> Verdict {
        let policy = match self.fetch_policy().await {
            Ok(policy) => policy,
            Err(verdict) => return verdict,
        };
        let text = discovery::mta_sts_policy_with(self.config, self.enforcement);
        let own = StsPolicy::parse(&StsPolicyText {
            id: String::new(),
            fetched: policy.fetched,
            text,
        });
        if own.as_ref() != Ok(&policy) {
            return Verdict::fails(format!(
                "mta-sts.{} has another policy than this server: point that name to this server in DNS",
                self.name()
            ));
        }

        let mode = discovery::mta_sts_mode(self.config, self.enforcement);
        let mut verdicts = vec![Verdict::works(format!(
            "this machine can fetch the policy, and the mail servers comply with it; its mode is {mode}"
        ))];
        if policy.mode != StsMode::None {
            verdicts.extend(
                self.mail_servers()
                    .await
                    .into_iter()
                    .map(|server| server.certificate.clone()),
            );
        }
        Verdict::worst(verdicts)
    }

    async fn fetch_policy(&self) -> Result<StsPolicy, Verdict> {
        let name = format!("mta-sts.{}", self.name());
        let (host, _) = discovery::web_host(self.config).unwrap_or_default();
        let targets = discovery::targets(self.dns, &name, host)
            .await
            .map_err(Verdict::not_checked)?;
        if targets != [host] {
            return Err(Verdict::fails(format!(
                "{name} does not lead to this server: publish its CNAME record"
            )));
        }

        // One address is enough to fetch the policy. The row of the name says which addresses were not checked.
        let visits = self.visit_each_address(&name).await?;
        let address_count = visits.len();
        let obstacles = Vec::from_iter(visits.into_iter().filter_map(|(_, visit)| visit.err()));
        let has_failure = obstacles
            .iter()
            .any(|verdict| verdict.result == CheckResult::Fails);
        if has_failure || obstacles.len() == address_count {
            return Err(Verdict::combined(obstacles));
        }

        let now = self.checker.context.clock.timestamp();
        let request = self.prober.connector().mta_sts.fetch(
            self.dns,
            self.name(),
            self.config.outbound.allow_private,
            "",
            now,
        );
        match timeout(TIME_LIMIT, request).await {
            Ok(Ok((policy, _))) => Ok(policy),
            Ok(Err(error)) => Err(Verdict::fails(format!("{error}; {}", self.web_remedy()))),
            Err(_) => Err(Verdict::fails(format!("https://{name} does not answer in time"))),
        }
    }

    const fn web_remedy(&self) -> &'static str {
        if self.config.web.proxies.is_empty() {
            "see certificate list"
        } else {
            "compare the configuration of the reverse proxy with the output of `proxy config`"
        }
    }
}
