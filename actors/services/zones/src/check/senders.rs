//! Evaluates SPF, DKIM and DMARC as a receiver would, for a message that is never sent.

use std::{
    net::{IpAddr, Ipv4Addr},
    slice,
};

use config::{MailSource, RouteConfig, RouteKind};
use directory::{
    dkim_keys::DomainKeys,
    dns::{DnsRow, DnsState},
};
use dkim::{MessageSigner, MessageVerifier};
use sender_auth::{AuthResult, Authentication, Client, Spf, authenticate, check_spf};
use sender_checks::SenderDns;
use store::record::directory::DkimKey;

use super::{CheckResult, DomainTest, Verdict, addresses::MAX_ADDRESSES};

/// An address that no SPF record names, so that all its terms are evaluated.
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(240, 0, 0, 1));

impl DomainTest<'_> {
    /// Checks the SPF record. A record that allows this server with other terms than the suggested ones counts as published.
    pub(super) async fn spf(&self, record: &mut DnsRow) -> Verdict {
        let name = record.name.as_str();
        let mut published = match self.dns.txt(name, false).await {
            Ok(answer) => answer.records,
            Err(error) => return Verdict::not_checked(error),
        };
        published.retain(|text| text.to_ascii_lowercase().starts_with("v=spf1"));
        let [text] = published.as_slice() else {
            return Verdict::of_state(record);
        };

        match self.evaluate(name, STRANGER).await.outcome {
            AuthResult::PermError => {
                return Verdict::fails(
                    "the record is invalid, includes a name without SPF, or needs more than 10 lookups: correct it",
                );
            }
            AuthResult::Pass => return Verdict::fails("the record allows everybody: end it with -all"),
            _ => {}
        }

        let is_of_domain = name == self.name().as_str();
        let mut verdicts = Vec::new();
        for (_, route) in self.ways() {
            if let Some(smart_host) = route.filter(|route| route.kind == RouteKind::SmartHost) {
                if is_of_domain {
                    verdicts.push(self.spf_of_smart_host(name, text, smart_host).await);
                }
                continue;
            }
            for source in self.sources(route) {
                if is_of_domain || source.name.as_str() == name {
                    verdicts.push(self.spf_of_source(name, &source).await);
                }
            }
        }
        if verdicts.is_empty() {
            return Verdict::of_state(record);
        }

        let verdict = Verdict::worst(verdicts);
        if verdict.result == CheckResult::Works && record.value != *text {
            record.set_state(DnsState::Published);
            record.value.clone_from(text);
            record.detail = None;
        }
        verdict
    }

    fn sources(&self, route: Option<&RouteConfig>) -> Vec<MailSource> {
        let named = route
            .map(|route| &route.sources)
            .filter(|sources| !sources.is_empty())
            .unwrap_or(&self.config.outbound.sources);
        if !named.is_empty() {
            return named.clone();
        }
        self.config
            .hostnames()
            .into_iter()
            .map(|name| MailSource {
                name: name.clone(),
                addresses: Vec::new(),
            })
            .collect()
    }

    async fn spf_of_source(&self, name: &str, source: &MailSource) -> Verdict {
        let mut addresses = source.addresses.clone();
        if addresses.is_empty() && source.name == self.config.server.hostname {
            addresses = net::default_sources();
        }

        // If this machine has no public address of its own, receivers see the address of its gateway, which the host name should have.
        let is_hidden = addresses.is_empty()
            || addresses
                .iter()
                .any(|address| address.is_ipv4() && !net::is_public(*address));
        addresses.retain(|address| net::is_public(*address));
        let seen = addresses.clone();
        if is_hidden {
            match self.addresses_of(source.name.as_str()).await {
                Ok(published) => addresses.extend(published),
                Err(verdict) => return verdict,
            }
        }

        for address in &addresses {
            match self.evaluate(name, *address).await.outcome {
                AuthResult::Pass => {}
                AuthResult::TempError => {
                    return Verdict::not_checked("a name in the record cannot be looked up: try again");
                }
                _ if !seen.contains(address) => {
                    return Verdict::fails(format!(
                        "the record does not allow {address}, which is the address of {0} in DNS: add a:{0} to the SPF record",
                        source.name
                    ));
                }
                _ => {
                    let way_out = if address.is_ipv6() {
                        "; or send only over IPv4, by listing only your IPv4 address in outbound.sources"
                    } else {
                        ""
                    };
                    return Verdict::fails(format!(
                        "mail leaves from {address}, which the record does not allow: publish {address} as an A or AAAA record of {0}, and put a:{0} into the SPF record{way_out}",
                        source.name
                    ));
                }
            }
        }

        let shown = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(", ");
        if is_hidden {
            return Verdict::not_checked(format!(
                "the record allows {shown}, but this machine cannot see from which public address its mail leaves: see the DMARC reports (`dmarc reports`)"
            ));
        }
        Verdict::works(format!("the record allows {shown}, from which mail leaves"))
    }

    /// Checks SPF for mail that leaves through a smart host. Large providers send from other addresses than those at which they accept
    /// mail.
    async fn spf_of_smart_host(&self, name: &str, text: &str, route: &RouteConfig) -> Verdict {
        let host = route.host.as_ref().map(|host| host.as_str()).unwrap_or_default();
        let addresses = match self.dns.configured_host(host).await {
            Ok(addresses) => addresses,
            Err(error) => return Verdict::not_checked(error),
        };

        let mut allows_all = true;
        for address in addresses.iter().take(MAX_ADDRESSES) {
            allows_all &= self.evaluate(name, *address).await.outcome == AuthResult::Pass;
        }
        if allows_all {
            return Verdict::works(format!(
                "the record allows the addresses of the smart host {host}"
            ));
        }

        let names_others = ["include:", "redirect=", "exists:", "ip4:", "ip6:"]
            .iter()
            .any(|term| text.contains(term));
        if names_others || !addresses.into_iter().all(net::is_public) {
            return Verdict::not_checked(format!(
                "the addresses from which the smart host {host} sends are unknown: see the DMARC reports (`dmarc reports`)"
            ));
        }
        Verdict::fails(format!(
            "the record does not allow the smart host {host}: add the include: that its provider names, or a:{host}"
        ))
    }

    async fn evaluate(&self, name: &str, address: IpAddr) -> Spf {
        let host = self.config.server.hostname.as_str();
        let client = Client {
            address,
            helo: host,
            sender: &format!("postmaster@{name}"),
            receiver: host,
            now: self.checker.context.clock.timestamp(),
        };
        check_spf(&SenderDns(self.dns), &client).await
    }

    pub(super) async fn dkim(&self, record: &DnsRow) -> Verdict {
        let key = self
            .domain
            .dkim_keys
            .iter()
            .find(|key| record.name.starts_with(&format!("{}._domainkey.", key.selector)));
        let results = match self
            .receive_signed(key.map(slice::from_ref).unwrap_or_default())
            .await
        {
            Ok(results) => results,
            Err(verdict) => return verdict,
        };

        Verdict::worst(results.dkim.iter().map(|dkim| match dkim.outcome {
            AuthResult::Pass => Verdict::works("a new signature is valid"),
            AuthResult::TempError => Verdict::not_checked("the key cannot be looked up: try again"),
            _ => Verdict::fails(format!(
                "a new signature is invalid ({}): correct the tags of the record",
                dkim.reason.unwrap_or_default()
            )),
        }))
    }

    /// Checks that the domain's mail passes DMARC by DKIM alone, as it must after being forwarded.
    pub(super) async fn dmarc(&self) -> Verdict {
        let results = match self.receive_signed(&self.domain.dkim_keys).await {
            Ok(results) => results,
            Err(verdict) => return verdict,
        };

        match results.dmarc.outcome {
            AuthResult::Pass => Verdict::works("a new message passes, also if it is forwarded"),
            AuthResult::TempError => Verdict::not_checked("a record cannot be looked up: try again"),
            AuthResult::Fail if self.domain.dkim_keys.is_empty() => Verdict::fails(
                "mail is not signed, so it fails when it is forwarded: add DKIM keys (`domain key add`)",
            ),
            AuthResult::Fail => {
                Verdict::fails("mail has no valid signature, so it fails when it is forwarded: correct DKIM")
            }
            _ => Verdict::fails(
                "receivers ignore the record: it must begin with v=DMARC1; p=none, p=quarantine or p=reject",
            ),
        }
    }

    async fn receive_signed(&self, keys: &[DkimKey]) -> Result<Authentication, Verdict> {
        let now = self.checker.context.clock.timestamp();
        let text = format!(
            "From: <postmaster@{}>\r\nDate: {}\r\n\r\nA test.\r\n",
            self.name(),
            now.rfc5322()
        );
        let mut signer = MessageSigner::new();
        signer.feed(text.as_bytes());
        let signatures = DomainKeys::read(self.name().clone(), keys)
            .sign(signer, now)
            .map_err(Verdict::fails)?;

        let mut message = MessageVerifier::new();
        message.feed((signatures + &text).as_bytes());
        let spf = Spf {
            outcome: AuthResult::None,
            domain: String::new(),
            is_helo: false,
            explanation: None,
        };
        Ok(authenticate(&SenderDns(self.dns), spf, message, now).await)
    }
}
