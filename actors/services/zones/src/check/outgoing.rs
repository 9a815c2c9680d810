//! Tries the routes by which the mail of a domain leaves: its smart hosts, or port 25.

use config::{Config, RouteConfig, RouteKind};
use directory::dns::{DnsRow, DnsState};
use edge::Edges;
use futures_util::future::join_all;
use message::DomainName;
use net::default_sources;
use store::record::reason::{Reason, ReasonKind};

use super::{DomainTest, Verdict};

/// A route with its name. Without a route, mail goes to the recipient's MX.
pub(crate) type Way<'c> = (&'c str, Option<&'c RouteConfig>);

impl DomainTest<'_> {
    /// The row for the address record: the first address of the host name, or else the one that it should have.
    pub(super) async fn address_record(&self) -> DnsRow {
        let host = self.config.server.hostname.as_str();
        let (address, state) = match self.dns.addresses(host).await {
            Ok(answer) if answer.records.is_empty() => (
                self.edges
                    .iter()
                    .copied()
                    .chain(default_sources())
                    .find(|own| net::is_public(*own)),
                DnsState::Missing,
            ),
            Ok(answer) => (answer.records.into_iter().min(), DnsState::Published),
            Err(_) => (None, DnsState::NotChecked),
        };

        let kind = if address.is_some_and(|address| address.is_ipv6()) {
            "AAAA"
        } else {
            "A"
        };
        DnsRow::with_state(
            host.to_owned(),
            kind,
            address.map(|address| address.to_string()).unwrap_or_default(),
            state,
        )
    }

    pub(super) fn ways(&self) -> Vec<Way<'_>> {
        ways(self.config, self.name(), &self.tenant_name)
    }

    pub(super) async fn outgoing(&self) -> Verdict {
        if !self.checker.tries_routes {
            return Verdict::not_checked("only the operator of the server can test outgoing connections");
        }

        let mut tried = self.checker.routes.lock().await;
        let mut verdicts = Vec::new();
        for (name, route) in self.ways() {
            if !tried.contains_key(name) {
                tried.insert(name.to_owned(), self.try_way(name, route).await);
            }
            verdicts.extend(tried.get(name).cloned());
        }
        Verdict::worst(verdicts)
    }

    async fn try_way(&self, name: &str, route: Option<&RouteConfig>) -> Verdict {
        if let Some(smart_host) = route.filter(|route| route.kind == RouteKind::SmartHost) {
            return match self.prober.try_route(route, self.name()).await {
                Ok(server) if smart_host.user.is_some() => {
                    Verdict::works(format!("the smart host {server} accepts the login"))
                }
                Ok(server) => Verdict::works(format!(
                    "the smart host {server} answers; no mail was offered to it"
                )),
                Err(reason) => Verdict::fails(format!(
                    "the smart host fails: {}; correct the route {name}",
                    reason.text
                )),
            };
        }

        let Some(probe) = &self.config.outbound.probe else {
            return Verdict::not_checked(
                "to try port 25, name another domain in the setting outbound.probe (`--probe`)",
            );
        };
        if !self.edges.is_empty() {
            return self.try_each_edge(route, probe).await;
        }

        match self.prober.try_route(route, probe).await {
            Ok(server) => Verdict::works(format!("{server} answers on port 25")),
            Err(reason) if reason.kind == ReasonKind::Unreachable => Verdict::fails(format!(
                "port 25 of {probe} cannot be reached ({}): if another domain fails too, ask your provider to open the port, or use a smart host or an edge",
                reason.text
            )),
            Err(reason) => refused(probe, &reason),
        }
    }

    async fn try_each_edge(&self, route: Option<&RouteConfig>, probe: &DomainName) -> Verdict {
        let Ok(edges) = self.checker.context.service::<Edges>() else {
            return Verdict::not_checked(
                "mail leaves through an edge, to which only the running server has a link",
            );
        };

        let attempts = edges.one_by_one().into_iter().map(|(name, edge)| async move {
            match self.prober.try_route_through(&edge, route, probe).await {
                Ok(server) => Verdict::works(format!("{server} answers on port 25, through each edge")),
                Err(reason) if reason.kind == ReasonKind::Unreachable => Verdict::fails(format!(
                    "the edge {name} cannot reach port 25 of {probe} ({}): see `edge list`, or ask its provider to open the port",
                    reason.text
                )),
                Err(reason) => refused(probe, &reason),
            }
        });
        Verdict::worst(join_all(attempts).await)
    }
}

fn refused(probe: &DomainName, reason: &Reason) -> Verdict {
    Verdict::not_checked(format!(
        "{probe} takes no mail from here ({}): try another domain",
        reason.text
    ))
}

/// The routes by which a domain's mail leaves, the usual one first. Routes to single domains are left out: they often lead to an
/// internal server.
pub(crate) fn ways<'c>(config: &'c Config, domain: &DomainName, tenant: &str) -> Vec<Way<'c>> {
    let routes = &config.routes;
    let names = [
        format!("from:{domain}"),
        format!("tenant:{tenant}"),
        "*".to_owned(),
    ];
    let usual = names.iter().find_map(|name| routes.get_key_value(name.as_str()));
    let usual: Way<'_> = usual.map_or(("*", None), |(name, route)| (name.as_ref(), Some(route)));

    let mut ways = vec![usual];
    for (name, route) in routes {
        let name: &str = name.as_ref();
        let is_of_account = name.starts_with("from:") && name.ends_with(&format!("@{domain}"));
        let is_by_mx = name.starts_with("mx:") && usual.0 == "*";
        if is_of_account || is_by_mx || config.outbound.fallback.as_deref() == Some(name) {
            ways.push((name, Some(route)));
        }
    }
    ways.retain(|(_, route)| {
        route.is_none_or(|route| matches!(route.kind, RouteKind::Mx | RouteKind::SmartHost))
    });
    ways
}
