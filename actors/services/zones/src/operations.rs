//! The operations `domain dns` and `domain check`.

use std::sync::Arc;

use config::Config;
use directory::{dns::zone_file, find_domain, host_names::HostNames};
use message::DomainName;
use operation_schema::{Exit, Problem, Scope, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{CheckObserver, CheckedRecord, Checker, FinishedCheck, check::is_in_zone, publish::renaming};

/// Show the DNS records that a domain needs, as lines of a zone file, and check which of them are published
#[derive(Deserialize, JsonSchema)]
pub struct DomainDns {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Give each record this TTL in seconds, which some providers need for an import
    ttl: Option<u32>,
}

impl Operation for DomainDns {
    const SPEC: Spec = Spec::read("domain dns");
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<String>, Problem> {
        let (tenant, domain) = find_domain(context, &self.domain).await?;
        let config = context.config();
        let server = context.of_tenant(None);

        // Everything that is printed must be safe to publish now.
        let names = HostNames::read(&server, &config).await?;
        let mut records = Checker::new(&server, &config).records(tenant, &domain).await?;
        records.retain(|record| names.new_target(record.kind, &record.value).is_none());

        let notes = renaming::notes(&names, context.clock.timestamp());
        let mut lines = Vec::from_iter(notes.iter().map(|note| format!("; {note}")));
        lines.extend(zone_file(&domain, &config, records));
        lines.extend(offer_caa(&server, &config, &domain.name).await?);
        if let Some(ttl) = self.ttl {
            for line in lines.iter_mut().filter(|line| !line.starts_with(';')) {
                *line = line.replacen(" IN ", &format!(" {ttl} IN "), 1);
            }
        }
        Ok(lines)
    }
}

/// Suggests a CAA record, because whoever controls an edge could answer the ACME challenges for the host name. The record is printed as
/// a comment, because it also stops other certificates for that name which the operator may need.
async fn offer_caa(
    server: &AdminContext,
    config: &Config,
    domain: &DomainName,
) -> Result<Vec<String>, Problem> {
    let host = &config.server.hostname;
    if !is_in_zone(host, domain) || edge::public_addresses(server).await?.is_empty() {
        return Ok(Vec::new());
    }

    let mut lines = Vec::new();
    if let Some(value) = acme::caa_record(server).await? {
        lines.push(
            "; optional: with this record, the owner of an edge cannot get a certificate for your name"
                .to_owned(),
        );
        lines.push(format!("; {host}. IN CAA {value}"));
    }
    Ok(lines)
}

/// Test whether mail works for a domain: look up each DNS record, and use it as other servers do
#[derive(Deserialize, JsonSchema)]
pub struct DomainCheck {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Greet the mail server of this other domain, to see whether port 25 is open (default: outbound.probe)
    probe: Option<Arg<DomainName>>,
}

impl Operation for DomainCheck {
    const SPEC: Spec = Spec::read("domain check");
    type Answer = Vec<CheckedRecord>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (tenant, domain) = find_domain(context, &self.domain).await?;
        let is_operator = context.store.tenant().is_none() && call.caller.scopes.has(Scope::ServerWrite);
        let has_usual_outgoing_test = is_operator && self.probe.is_none();
        let mut config = Config::clone(&context.config());
        if let Some(probe) = self.probe {
            if !is_operator {
                return Err(Problem::not_allowed(
                    "only the operator of the server may name a domain to probe",
                ));
            }
            config.outbound.probe = Some(probe.0);
        }

        let server = context.of_tenant(None);
        let mut checker = Checker::new(&server, &config);
        checker.tries_routes = is_operator;
        let rows = checker.check(tenant, &domain).await?;

        if let Ok(observer) = context.service::<Arc<dyn CheckObserver>>() {
            let check = FinishedCheck {
                tenant,
                domain: &domain,
                rows: &rows,
                has_usual_outgoing_test,
            };
            observer.observe(&server, check).await;
        }
        Ok(rows)
    }

    fn exit(rows: &Self::Answer) -> Exit {
        if rows.iter().any(CheckedRecord::is_problem) {
            Exit::FAILED
        } else {
            Exit::DONE
        }
    }
}
