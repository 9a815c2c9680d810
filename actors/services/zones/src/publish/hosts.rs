//! Plans the records of the server itself: its addresses, and TLSA.

use std::{net::IpAddr, time::Duration};

use config::Protocol;
use directory::{dns::Lookups, host_names::HostNames};
use message::DomainName;
use net::Resolver;
use operation_schema::Problem;
use store::record::zone::Publication;

use super::{
    HOSTS, Mandate, Planner,
    location::Location,
    plan::{Decision, Plan, RecordSet},
    read,
};
use crate::Checker;

/// Within this time, each node of a cluster has read a new certificate.
const CERTIFICATE_SPREAD: Duration = Duration::from_secs(60 * 60);

pub(super) fn owns_address(hosts: &Publication, name: &str) -> bool {
    hosts.own.iter().any(|record| record.name == name)
}

/// The addresses that the server has published for a name.
pub(super) fn own_addresses(hosts: &Publication, name: &str) -> Vec<IpAddr> {
    let records = hosts.own.iter().filter(|record| record.name == name);
    records.filter_map(|record| record.value.parse().ok()).collect()
}

/// The addresses that a host name will have once the plan is published. `lookup` asks DNS, and is awaited only if the server
/// publishes no address for the name.
pub(super) async fn addresses_after_plan<E>(
    hosts: &Publication,
    name: &str,
    lookup: impl Future<Output = Result<Vec<IpAddr>, E>>,
) -> Result<Vec<IpAddr>, E> {
    let planned = own_addresses(hosts, name);
    if planned.is_empty() {
        return lookup.await;
    }
    Ok(planned)
}

impl Planner<'_> {
    pub(crate) async fn plan_hosts(&mut self) -> Result<Plan, Problem> {
        let config = self.config;
        let mut plan = Plan::new(HOSTS, read(self.context, HOSTS).await?.unwrap_or_default());
        let is_running = self.context.service::<acme::Renewals>().is_ok();
        let earlier = HostNames::read(self.context, config).await?.earlier;
        let mut tlsa_names = Vec::new();

        for host in config.hostnames() {
            let Some((zone, ..)) = config.dns_provider(host.as_str()) else {
                continue;
            };
            let dns = Lookups::new(zone, config).await?.any;
            let addresses = self.plan_addresses(&mut plan, host, &earlier).await?;
            if *host == config.server.hostname {
                self.plan_earlier_names(&mut plan, &earlier, &addresses).await?;
            }

            // Plan TLSA records only while the server runs, because a stopped server does not know which certificates it will use.
            if is_running && self.providers.takes_tlsa(host.as_str()) {
                let name = format!("_25._tcp.{host}");
                self.plan_tlsa(&mut plan, host, &name, &dns).await?;
                tlsa_names.push(name);
            }
        }

        // Keep the records of an earlier host name, because clients and other domains may still use that name.
        let grace = if self.context.cluster.is_some() {
            CERTIFICATE_SPREAD
        } else {
            Duration::ZERO
        };
        self.expire(&mut plan, |record| {
            tlsa_names.contains(&record.name).then_some(grace)
        })
        .await?;
        Ok(plan)
    }

    /// A name that gets its address from a wildcard loses it by any record at or below the name. RFC 4592 §2.2.2
    pub(super) async fn has_address_record(
        &mut self,
        hosts: &Publication,
        name: &str,
    ) -> Result<bool, Problem> {
        Ok(owns_address(hosts, name)
            || !self.providers.list(name, "A").await?.is_empty()
            || !self.providers.list(name, "AAAA").await?.is_empty())
    }

    /// Returns the addresses that the host will have. Foreign addresses stay unless the operator names others, because they may
    /// belong to a gateway or to the previous server.
    async fn plan_addresses(
        &mut self,
        plan: &mut Plan,
        host: &DomainName,
        earlier: &[DomainName],
    ) -> Result<Vec<IpAddr>, Problem> {
        let name = host.as_str();
        let sets = self.read_addresses(plan, name).await?;
        let has_foreign = sets.iter().any(|set| set.foreign().is_some());

        let mut chosen = Vec::new();
        if self.mandate != Mandate::Maintain && *host == self.config.server.hostname {
            chosen = self.addresses.to_vec();
            if chosen.is_empty() && !has_foreign {
                chosen = self.find_addresses(&plan.publication, host, earlier).await?;
            }
            chosen.sort();
            chosen.dedup();
        }
        if chosen.is_empty() && has_foreign {
            plan.publication.own.retain(|record| record.name != name);
            let found = sets.iter().flat_map(|set| &set.found);
            return Ok(found.filter_map(|value| value.parse().ok()).collect());
        }

        self.set_addresses(plan, sets, &chosen).await?;
        Ok(own_addresses(&plan.publication, name))
    }

    /// The addresses for the host name if the operator names none. Empty if the addresses cannot be known.
    async fn find_addresses(
        &self,
        hosts: &Publication,
        host: &DomainName,
        earlier: &[DomainName],
    ) -> Result<Vec<IpAddr>, Problem> {
        let edges = edge::public_addresses(self.context).await?;
        if !edges.is_empty() {
            return Ok(edges);
        }

        // A new name takes over the addresses of an earlier name. In a cluster, the earlier name may have been another node.
        let mut published = own_addresses(hosts, host.as_str());
        for name in earlier {
            if published.is_empty() && self.context.cluster.is_none() {
                published = own_addresses(hosts, name.as_str());
            }
        }
        if published.is_empty() {
            return Ok(self.public_addresses());
        }

        Ok(match self.locate(&published).await? {
            Location::Here | Location::AsNamed => published,
            Location::Moved(machine) => machine,
            Location::Ambiguous(_) | Location::Unknown => Vec::new(),
        })
    }

    /// The addresses that the server has published for its earlier names move with the server. Addresses that the operator has
    /// deleted or changed are left alone.
    async fn plan_earlier_names(
        &mut self,
        plan: &mut Plan,
        earlier: &[DomainName],
        addresses: &[IpAddr],
    ) -> Result<(), Problem> {
        let may_move = self.mandate != Mandate::Maintain && self.context.cluster.is_none();
        if !may_move || earlier.is_empty() || addresses.is_empty() {
            return Ok(());
        }
        if !matches!(self.locate(addresses).await?, Location::Here | Location::AsNamed) {
            return Ok(());
        }

        for name in earlier {
            let name = name.as_str();
            if !owns_address(&plan.publication, name) || self.config.dns_provider(name).is_none() {
                continue;
            }
            let sets = self.read_addresses(plan, name).await?;
            if sets.iter().all(|set| set.found.is_empty()) || sets.iter().any(|set| set.foreign().is_some()) {
                plan.publication.own.retain(|record| record.name != name);
                continue;
            }
            self.set_addresses(plan, sets, addresses).await?;
        }
        Ok(())
    }

    /// Reads the A and the AAAA records of a name at the DNS provider. The values that this server has published count as the wanted
    /// ones.
    async fn read_addresses(&mut self, plan: &Plan, name: &str) -> Result<[RecordSet; 2], Problem> {
        let ipv4 = self.read_set(plan, name, "A", plan.own(name, "A")).await?;
        let ipv6 = self.read_set(plan, name, "AAAA", plan.own(name, "AAAA")).await?;
        Ok([ipv4, ipv6])
    }

    /// Plans to give a name exactly the chosen addresses. If none is chosen, the name keeps the addresses that the server
    /// has published.
    async fn set_addresses(
        &mut self,
        plan: &mut Plan,
        sets: [RecordSet; 2],
        chosen: &[IpAddr],
    ) -> Result<(), Problem> {
        for mut set in sets {
            if !chosen.is_empty() {
                let of_kind = chosen
                    .iter()
                    .filter(|address| address.is_ipv4() == (set.kind == "A"));
                set.wanted = of_kind.map(ToString::to_string).collect();
                plan.publication.own.retain(|record| {
                    record.name != set.name || record.kind != set.kind || set.wanted.contains(&record.value)
                });
            }
            let decision = Decision::Set(set.wanted.clone());
            self.enter(plan, set, decision).await?;
        }
        Ok(())
    }

    /// The public addresses of this machine. Behind NAT they are unknown.
    pub(super) fn public_addresses(&self) -> Vec<IpAddr> {
        let mut addresses = net::default_sources();
        if addresses
            .iter()
            .any(|address| address.is_ipv4() && !net::is_public(*address))
        {
            return Vec::new();
        }

        let has_ipv6 = self
            .config
            .listeners
            .values()
            .flat_map(|listener| &listener.bind)
            .any(|address| address.is_ipv6() && !address.ip().is_loopback());
        addresses.retain(|address| net::is_public(*address) && (address.is_ipv4() || has_ipv6));
        addresses
    }

    async fn plan_tlsa(
        &mut self,
        plan: &mut Plan,
        host: &DomainName,
        name: &str,
        dns: &Resolver,
    ) -> Result<(), Problem> {
        let wanted = acme::own_tlsa_records(self.context, host.as_str()).await?;
        if wanted.is_empty()
            || !self
                .config
                .listeners
                .values()
                .any(|listener| listener.protocol == Protocol::Smtp)
        {
            return Ok(());
        }

        let set = self.read_set(plan, name, "TLSA", wanted).await?;
        if set.found.is_empty()
            && let Some(reason) = self.obstacle_to_dane(plan, host, &set, dns).await?
        {
            return self.enter(plan, set, Decision::Keep(reason)).await;
        }

        // Senders accept a key that matches any TLSA record, so an additional record does no harm.
        let mut values = set.found.clone();
        values.extend(
            set.wanted
                .iter()
                .filter(|value| !set.found.contains(value))
                .cloned(),
        );
        self.enter(plan, set, Decision::Set(values)).await
    }

    /// Why the first TLSA record must not be published yet, if anything speaks against it. After the first TLSA record, senders refuse
    /// each server of that name that has another key.
    async fn obstacle_to_dane(
        &mut self,
        plan: &Plan,
        host: &DomainName,
        set: &RecordSet,
        dns: &Resolver,
    ) -> Result<Option<String>, Problem> {
        let checker = Checker::new(self.context, self.config);
        if !checker.is_signed(dns, host).await {
            return Ok(Some("DANE needs DNSSEC, and no signature was seen".to_owned()));
        }
        if !self.has_address_record(&plan.publication, host.as_str()).await? {
            return Ok(Some(format!("{host} has no address record of its own")));
        }

        for address in dns.addresses(host.as_str()).await?.records {
            // Behind NAT an address may not be reachable from this machine. It then counts as this server's if it is among the records
            // that this server publishes.
            let is_own = plan
                .publication
                .own
                .iter()
                .any(|record| record.value == address.to_string());
            if !checker
                .shows_key(host, address, &set.wanted)
                .await
                .unwrap_or(is_own)
            {
                return Ok(Some(format!("the key of this server was not seen at {address}")));
            }
        }
        Ok(None)
    }
}
