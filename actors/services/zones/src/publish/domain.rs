//! Plans the records of a domain.

use std::time::Duration;

use config::RouteKind;
use directory::{
    Directory, discovery,
    dns::{self, DnsRow, Lookups},
    host_names::HostNames,
};
use dns_provider::record_version;
use message::{DomainName, TenantId};
use net::Resolver;
use operation_schema::Problem;
use sender_checks::SenderDns;
use store::{
    engine::StoreError,
    read::directory::{domains, tenant, tenants},
    record::{directory::Domain, zone::Publication},
};

use super::{
    Mandate, Planner,
    plan::{Decision, Plan, RecordSet},
    read, rules, spf,
};
use crate::check::{Purpose, inherited::InheritedPolicy, outgoing::ways, syntax};

/// The facts about a domain on which the decisions about its DNS records depend.
struct Situation<'s> {
    domain: &'s DomainName,
    tenant: String,
    hosts: &'s Publication,
    dns: Resolver,
    is_mail_elsewhere: bool,
    /// The host names of this server that have an MX record after this plan.
    mx_hosts: Vec<String>,
    /// The other mail servers whose MX records this plan deletes.
    replaced_hosts: Vec<String>,
    names: &'s HostNames,
    /// Whether the domain stays with its present records until the new host names are ready.
    awaits_new_names: bool,
}

impl Planner<'_> {
    pub(crate) async fn plan_domain(
        &mut self,
        owner: TenantId,
        domain: &Domain,
        hosts: &Publication,
    ) -> Result<Plan, Problem> {
        let name = domain.name.as_str();
        let stored = read(self.context, name)
            .await?
            .filter(|stored| stored.domain_created == domain.created);
        let mut plan = Plan::new(
            name,
            Publication {
                domain_created: domain.created,
                ..stored.unwrap_or_default()
            },
        );

        let dns = Lookups::new(&domain.name, self.config).await?.any;
        self.require_consent(&mut plan.publication)?;
        self.require_addresses(hosts, &dns).await?;
        self.refuse_inherited_records(&domain.name, &dns).await?;

        let names = HostNames::read(self.context, self.config).await?;
        let needed = dns::needed(
            domain,
            &names.allowing_earlier(self.config),
            discovery::enforcement(self.context, owner, domain).await?,
        );
        let tenant = self
            .context
            .read(move |store| tenant(&store.snapshot(), owner))
            .await?;

        let mut mx = self
            .read_set(&plan, name, "MX", values(&needed, name, "MX"))
            .await?;
        let awaits_new_names =
            !mx.wanted.is_empty() && self.order_mx_of_host_names(&mut mx, &names, hosts, &dns).await?;
        let mut other_hosts = self.other_mail_servers(&mx);
        let mut mx_hosts = Vec::from_iter(mx.wanted.iter().map(|value| rules::host(value).to_owned()));
        let is_mail_elsewhere = self.plan_mx(&mut plan, mx, hosts, &dns).await?;
        if self.mandate != Mandate::Maintain
            && !other_hosts.is_empty()
            && let Some(warning) = Box::pin(self.warn_of_old_policy(&domain.name, &dns)).await?
        {
            plan.add_remark(warning);
        }
        if is_mail_elsewhere {
            other_hosts.clear();
            mx_hosts.clear();
        }

        let situation = Situation {
            domain: &domain.name,
            tenant: tenant.map(|tenant| tenant.name).unwrap_or_default(),
            hosts,
            is_mail_elsewhere,
            mx_hosts,
            replaced_hosts: other_hosts,
            dns,
            names: &names,
            awaits_new_names,
        };

        let mut planned = vec![(name, "MX")];
        for row in &needed {
            if !planned.contains(&(row.name.as_str(), row.kind)) {
                planned.push((&row.name, row.kind));
                let set = self
                    .read_set(&plan, &row.name, row.kind, values(&needed, &row.name, row.kind))
                    .await?;
                self.plan_set(&mut plan, set, Purpose::of(row), &situation)
                    .await?;
            }
        }

        // Change the SPF record before the MX records. Once those are gone, a plan after a crash would not know which servers SPF must
        // keep.
        if !situation.replaced_hosts.is_empty() {
            plan.change_first(name, "TXT");
        }

        let keep = self.config.dkim.keep;
        self.expire(&mut plan, |record| {
            if record.name.contains("._domainkey.") {
                return Some(keep);
            }
            // Never expire an entry for an address that this server has added to the SPF record. The SPF merge forgets the entry once the
            // address has left that record.
            if spf::is_added_address(record) {
                return None;
            }
            // MX and DMARC records never expire. They are only ever replaced.
            if record.kind == "MX" || record.name.starts_with("_dmarc.") {
                return None;
            }
            Some(Duration::ZERO)
        })
        .await?;
        Ok(plan)
    }

    /// The hosts of the MX records that are neither this server nor one of `web.mta_sts_mx`.
    fn other_mail_servers(&self, mx: &RecordSet) -> Vec<String> {
        let ours = mx.own.iter().chain(&mx.wanted).map(|value| rules::host(value));
        let known = Vec::from_iter(ours.chain(self.config.web.mta_sts_mx.iter().map(DomainName::as_str)));

        let hosts = mx.found.iter().map(|value| rules::host(value));
        hosts
            .filter(|host| !host.is_empty() && !known.contains(host))
            .map(str::to_owned)
            .collect()
    }

    /// Plans the MX records. Returns whether another server has the mail of the domain.
    async fn plan_mx(
        &mut self,
        plan: &mut Plan,
        set: RecordSet,
        hosts: &Publication,
        dns: &Resolver,
    ) -> Result<bool, Problem> {
        if set.wanted.is_empty() {
            return Ok(!set.found.is_empty());
        }

        let allies = Vec::from_iter(self.config.web.mta_sts_mx.iter().map(DomainName::as_str));
        let mut decision = rules::mx(&set, &allies, self.mandate);
        let is_arriving = matches!(decision, Decision::Set(_))
            && (self.mandate == Mandate::MoveMail || !plan.publication.has_mail);
        if is_arriving && self.mandate == Mandate::Maintain {
            decision = Decision::Keep("domain publish brings the mail here".to_owned());
        } else if is_arriving && let Some(doubt) = self.doubt_about_host(hosts, dns).await? {
            if self.mandate == Mandate::MoveMail {
                return Err(Problem::failed(doubt));
            }
            decision = Decision::Keep(doubt);
        }

        let is_elsewhere = matches!(decision, Decision::Keep(_));
        if self.mandate != Mandate::Maintain {
            plan.publication.has_mail = !is_elsewhere;
        }
        self.enter(plan, set, decision).await?;
        Ok(is_elsewhere)
    }

    async fn plan_set(
        &mut self,
        plan: &mut Plan,
        mut set: RecordSet,
        purpose: Purpose,
        situation: &Situation<'_>,
    ) -> Result<(), Problem> {
        // Other texts under the same name, such as proofs of ownership, are not looked at.
        let beginning = match purpose {
            _ if set.kind != "TXT" => "",
            Purpose::Spf => "v=spf1",
            Purpose::Dmarc => "v=dmarc1",
            Purpose::MtaSts => "v=stsv1",
            Purpose::TlsReports => "v=tlsrptv1",
            Purpose::MailPrograms => "path=",
            _ => "",
        };
        let ignored = syntax::why_ignored(purpose, &set.found);
        set.found.retain(|value| begins_with(value, beginning));

        // A first record beside a mistyped one would put our policy in place of the policy that the operator has meant.
        if set.found.is_empty()
            && let Some(reason) = ignored
        {
            let decision = plan.leave_broken(&set, Vec::new(), reason, !situation.is_mail_elsewhere);
            return self.enter(plan, set, decision).await;
        }

        let leads_to_new_name = set
            .wanted
            .iter()
            .any(|value| situation.names.new_target(set.kind, value).is_some());
        let decision = match purpose {
            _ if situation.awaits_new_names && leads_to_new_name => {
                set.wanted = set.own.clone();
                Decision::Set(set.found.clone())
            }
            // An unattended run leaves SPF alone while another server has the mail, unless there are two SPF records. Those are left over
            // from an old version or from a crash, and are always merged.
            Purpose::Spf
                if situation.is_mail_elsewhere
                    && self.mandate == Mandate::Maintain
                    && set.found.len() < 2 =>
            {
                Decision::Set(set.found.clone())
            }
            Purpose::Spf => Box::pin(self.decide_spf(plan, &mut set, situation)).await?,
            Purpose::Dkim => rules::dkim(&set),
            Purpose::Dmarc => decide_dmarc(plan, &set, situation).await?,
            // Senders who remember our policy must still learn of its changes.
            Purpose::MtaSts if set.found.iter().any(|value| set.own.contains(value)) => {
                rules::service(&set, self.mandate)
            }
            // While another server has the mail, leave the other records alone. The plan's remark about the MX records explains that to
            // the operator.
            _ if situation.is_mail_elsewhere => Decision::Set(set.found.clone()),
            Purpose::TlsReports => rules::policy(&set),
            // Keep a record that names another node of the cluster. Otherwise each leader would name itself, and the records would
            // follow every election.
            _ if self.names_other_node(&set) => {
                set.wanted = set.found.clone();
                Decision::Set(set.found.clone())
            }
            Purpose::MtaSts if set.kind == "CNAME" => {
                Box::pin(self.decide_policy_host(plan, &set, situation.hosts, &situation.dns)).await?
            }
            Purpose::MtaSts if plan.is_policy_elsewhere => Decision::Keep(format!(
                "our policy is announced when mta-sts.{} leads to this server",
                situation.domain
            )),
            _ => rules::service(&set, self.mandate),
        };
        self.enter(plan, set, decision).await
    }

    fn names_other_node(&self, set: &RecordSet) -> bool {
        let own = format!("{}.", self.config.server.hostname);
        self.config.cluster.hostnames.iter().any(|node| {
            set.wanted
                .iter()
                .map(|value| value.replace(&own, &format!("{node}.")))
                .eq(set.found.iter().cloned())
        })
    }

    async fn decide_spf(
        &mut self,
        plan: &mut Plan,
        set: &mut RecordSet,
        situation: &Situation<'_>,
    ) -> Result<Decision, Problem> {
        // A domain's first SPF record ends with -all, so it would make mail from any senders that it does not list fail.
        let mut obstacle = None;
        if set.name == situation.domain.as_str() {
            for (name, route) in ways(self.config, situation.domain, &situation.tenant) {
                let Some(route) = route.filter(|route| route.kind == RouteKind::SmartHost) else {
                    continue;
                };
                match &route.spf {
                    Some(terms) => {
                        set.wanted = vec![spf::with_senders(
                            &set.wanted.concat(),
                            &Vec::from_iter(terms.split(' ')),
                        )]
                    }
                    None => {
                        obstacle = Some(format!(
                            "SPF would refuse the smart host: set spf in the route {name}"
                        ))
                    }
                }
            }
            if situation.is_mail_elsewhere {
                obstacle = Some(
                    "SPF would refuse the present mail server: publish a record for that, or move the mail"
                        .to_owned(),
                );
            }
        } else if !self.has_address_record(situation.hosts, &set.name).await? {
            obstacle = Some("the name has no address record of its own".to_owned());
        }

        if !set.found.is_empty() {
            return self.merge_spf(plan, set, situation).await;
        }

        if obstacle.is_none() && set.name == situation.domain.as_str() && !situation.replaced_hosts.is_empty()
        {
            plan.add_remark(format!(
                "{} TXT: the new SPF record refuses mail from {}; add each server that still sends for the domain",
                set.name,
                situation.replaced_hosts.join(", ")
            ));
        }
        Ok(obstacle.map_or(Decision::Set(set.wanted.clone()), Decision::Keep))
    }

    async fn merge_spf(
        &self,
        plan: &mut Plan,
        set: &RecordSet,
        situation: &Situation<'_>,
    ) -> Result<Decision, Problem> {
        let mut mx_hosts: &[String] = &[];
        let mut replaced_hosts: &[String] = &[];
        if set.name == situation.domain.as_str() {
            mx_hosts = &situation.mx_hosts;
            replaced_hosts = &situation.replaced_hosts;
        }

        let mut neighbours = Vec::new();
        if !replaced_hosts.is_empty() || !spf::has_all_senders(set) {
            neighbours = self.neighbours(&set.name).await?;
        }

        let merger = spf::Merger {
            dns: &SenderDns(&situation.dns),
            name: &set.name,
            hosts: situation.hosts,
            has_mail: !situation.is_mail_elsewhere,
            mx_hosts,
            replaced_hosts,
            neighbours: &neighbours,
            now: self.context.clock.timestamp(),
        };
        merger.merge(plan, set).await
    }

    /// The known domains that may include the SPF record of `name`: those of this server, the configured zones, the parents of
    /// `name` in its zone, and the names with an SPF record in a zone that the provider has listed as a whole.
    async fn neighbours(&self, name: &str) -> Result<Vec<String>, Problem> {
        let mut names = self.providers.names_with_spf();
        if let Some((zone, _, settings)) = self.config.dns_provider(name) {
            names.extend(settings.zones.iter().map(ToString::to_string));
            let parents = name
                .match_indices('.')
                .filter_map(|(index, _)| name.get(index + 1..));
            names.extend(
                parents
                    .filter(|parent| parent.ends_with(zone.as_str()))
                    .map(str::to_owned),
            );
        }

        // The directory of a running server also knows the domains in a shard that is unavailable.
        if let Ok(directory) = self.context.service::<Directory>() {
            names.extend(directory.snapshot().domain_names().map(ToString::to_string));
        } else {
            let stored = self.context.read(|store| {
                let view = store.snapshot();
                let mut stored = Vec::new();
                for (id, _) in tenants(&view)? {
                    domains(&view, id, |domain| stored.push(domain.name.to_string()))?;
                }
                Ok::<_, StoreError>(stored)
            });
            names.extend(stored.await?);
        }

        names.sort();
        names.dedup();
        names.retain(|other| other != name);
        Ok(names)
    }
}

/// Decides about the DMARC record. A subdomain without a record has the policy of its parent, which a lenient record would override.
async fn decide_dmarc(
    plan: &mut Plan,
    set: &RecordSet,
    situation: &Situation<'_>,
) -> Result<Decision, Problem> {
    if set.found.iter().all(|value| set.own.contains(value))
        && set.wanted.concat().contains("p=none")
        && let Some(inherited) = InheritedPolicy::find(&situation.dns, situation.domain).await?
    {
        if !set.found.is_empty() {
            return Ok(Decision::Set(Vec::new()));
        }
        return Ok(Decision::Keep(format!(
            "a record would weaken the policy of {}; domain enforce adds a strict one",
            inherited.parent
        )));
    }

    let decision = rules::dmarc(set, &mut plan.publication.replaced_dmarc);
    if let Decision::Set(values) = &decision
        && let Some(reason) = syntax::why_ignored(Purpose::Dmarc, values)
    {
        // Only the operator knows which policy was meant. `domain enforce --off` must still put the operator's record back.
        let is_error = !situation.is_mail_elsewhere || *values != set.found;
        return Ok(plan.leave_broken(set, values.clone(), reason, is_error));
    }
    Ok(decision)
}

/// Whether a text begins with a version or another tag. A tag may have spaces around its equals sign.
fn begins_with(text: &str, beginning: &str) -> bool {
    if beginning.starts_with("v=") {
        return record_version(text) == Some(beginning);
    }
    text.replace(" =", "=")
        .replace("= ", "=")
        .to_ascii_lowercase()
        .starts_with(beginning)
}

fn values(needed: &[DnsRow], name: &str, kind: &str) -> Vec<String> {
    let rows = needed.iter().filter(|row| row.name == name && row.kind == kind);
    let mut values = Vec::from_iter(rows.map(|row| row.value.clone()));
    values.sort();
    values.dedup();
    values
}
