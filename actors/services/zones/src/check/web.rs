//! Visits the names of a domain that lead to the web listener, and fetches its MTA-STS policy.

use std::{net::SocketAddr, time::Duration};

use directory::discovery;
use futures_util::future::join_all;
use mx::{StsMode, StsPolicy};
use net::{ServerName, TlsRequirement};
use store::record::outbound::StsPolicyText;
use tokio::time::timeout;

use super::{CheckResult, DomainTest, Verdict, addresses::connect};

const HTTPS_PORT: u16 = 443;
const TIME_LIMIT: Duration = Duration::from_secs(10);

impl DomainTest<'_> {
    /// It connects to the addresses of the web host, which the name was seen to have: a tenant's DNS chooses no target.
    pub(super) async fn web_server(&self, name: &str) -> Verdict {
        let (host, _) = discovery::web_host(self.config).unwrap_or_default();
        let addresses = match self.addresses_of(host).await {
            Ok(addresses) => addresses,
            Err(verdict) => return verdict,
        };

        let visits = addresses
            .into_iter()
            .map(|address| self.handshake(name, SocketAddr::new(address, HTTPS_PORT)));
        Verdict::worst(join_all(visits).await.into_iter().map(|visit| match visit {
            Ok(()) => Verdict::works(format!("https://{name} answers with a valid certificate")),
            Err(verdict) => verdict,
        }))
    }

    async fn handshake(&self, name: &str, to: SocketAddr) -> Result<(), Verdict> {
        let stream = match connect(name, to).await {
            Ok(stream) => stream,
            // This machine reaches an edge over the internet, as everybody else does.
            Err(_) if self.edges.contains(&to.ip()) => {
                return Err(Verdict::fails(format!(
                    "{name} does not answer at {to}: see `edge list`, and open port {HTTPS_PORT} in the firewall of that edge"
                )));
            }
            Err(verdict) => return Err(verdict),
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
                "mta-sts.{} has another policy than this server: let that name lead here",
                self.name()
            ));
        }

        let mode = discovery::mta_sts_mode(self.config, self.enforcement);
        let mut verdicts = vec![Verdict::works(format!(
            "the policy can be fetched and is met; its mode is {mode}"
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
        let visit = self.web_server(&name).await;
        if visit.result != CheckResult::Works {
            return Err(visit);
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
            "compare the proxy with what proxy config prints"
        }
    }
}
