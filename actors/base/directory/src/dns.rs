//! The DNS records that a domain needs, and whether they are published.

mod disagreement;
mod lookups;
mod record;
mod reverse;
mod state;

use config::{Config, MailSource, RouteKind};
use futures_util::future::{join, join_all};
use message::address::DomainName;
use net::{DnsError, DnsSettings, Resolver};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::{
    directory::{DkimKey, Domain},
    zone::Enforcement,
};

pub use self::{lookups::Lookups, record::with_reject, state::DnsState};
use super::{discovery, find_domain};

/// Show the DNS records that a domain needs, as lines of a zone file, and check which of them are published
#[derive(Deserialize, JsonSchema)]
pub struct DomainDns {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for DomainDns {
    const SPEC: Spec = Spec::read("domain dns");
    /// Lines of a zone file. A comment before each record says whether the record is published.
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<String>, Problem> {
        let (tenant, domain) = find_domain(context, &self.domain).await?;
        let config = context.config();
        let enforcement = discovery::enforcement(context, tenant, &domain).await?;
        let rows = compare(
            &domain,
            &config,
            enforcement,
            &Lookups::new(&domain.name, &config).await,
        )
        .await?;
        Ok(zone_file(&domain, &config, rows))
    }
}

/// Formats the records as lines of a zone file, each after a comment that gives its state.
pub fn zone_file(domain: &Domain, config: &Config, rows: Vec<DnsRow>) -> Vec<String> {
    let name = &domain.name;
    let mut lines = Vec::new();
    if domain.dkim_keys.is_empty() {
        lines.push(format!(
            "; mail from {name} is not signed: make DKIM keys with domain key add {name}"
        ));
    }
    lines.extend(smart_host_note(name, config));
    lines.extend(other_smart_host_notes(name, config));

    for DnsRow {
        state,
        state_code,
        detail,
        line,
        ..
    } in rows
    {
        let comment = match detail {
            None => format!("; {state}"),
            Some(detail) if state_code == DnsState::Different => format!("; {state}, {detail}"),
            Some(detail) => format!("; {state}: {detail}"),
        };
        lines.push(comment.replace(char::is_control, " "));
        lines.push(line);
    }
    lines
}

/// List the DNS records that a domain needs, and whether each is published
#[derive(Deserialize, JsonSchema)]
pub struct DomainCheck {
    /// Name of the domain
    domain: Arg<DomainName>,
}

/// A DNS record that a domain needs.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct DnsRow {
    /// The DNS name of the record.
    pub name: String,
    /// The record type: MX, TXT, SRV, CNAME, PTR, A or TLSA.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// The state in words: `published`, `missing`, `different` or `not checked`.
    pub state: &'static str,
    /// The state as a code, for programs.
    #[schemars(extend("x-code" = true))]
    pub state_code: DnsState,
    /// The value that should be published. If the state is `published`, the value that is in DNS.
    pub value: String,
    /// The value that is published instead, or the reason why the record was not checked.
    pub detail: Option<String>,
    #[serde(skip)]
    line: String,
}

impl DnsRow {
    /// Builds the row of a record whose value needs no quotes in a zone file.
    #[must_use]
    pub fn with_state(name: String, kind: &'static str, value: String, state: DnsState) -> Self {
        Self {
            line: format!("{name}. IN {kind} {value}"),
            name,
            kind,
            state: state.text(),
            state_code: state,
            value,
            detail: None,
        }
    }

    /// Like [`with_state`](Self::with_state), but takes the state as text, as version 1.1.0 wrote it. An unknown text counts as not
    /// checked.
    #[must_use]
    pub fn new(name: String, kind: &'static str, value: String, state: &'static str) -> Self {
        let code = DnsState::from_released_text(state).unwrap_or(DnsState::NotChecked);
        Self {
            state,
            ..Self::with_state(name, kind, value, code)
        }
    }

    /// Sets the state of the record, both as a code and as text.
    pub const fn set_state(&mut self, state: DnsState) {
        self.state = state.text();
        self.state_code = state;
    }
}

impl Operation for DomainCheck {
    const SPEC: Spec = Spec::read("domain check");
    type Answer = Vec<DnsRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<DnsRow>, Problem> {
        let (_, domain) = find_domain(context, &self.domain).await?;
        check(&domain, &context.config()).await
    }
}

/// Creates a resolver with an empty cache. It does not validate DNSSEC, because private zones have no valid signatures.
///
/// # Errors
/// Fails if the DNS servers of the system cannot be determined.
pub fn resolver(config: &Config) -> Result<Resolver, Problem> {
    Resolver::new(&DnsSettings::of(config), false).map_err(|error| Problem::failed(error.to_string()))
}

/// Looks up the records that a domain needs, and reports whether each is published.
pub async fn check(domain: &Domain, config: &Config) -> Result<Vec<DnsRow>, Problem> {
    compare(
        domain,
        config,
        Enforcement::default(),
        &Lookups::new(&domain.name, config).await,
    )
    .await
}

/// The records that a domain needs in an empty zone. No DNS query is made.
#[must_use]
pub fn needed(domain: &Domain, config: &Config, enforcement: Enforcement) -> Vec<DnsRow> {
    record::needed_records(domain, config, enforcement)
        .into_iter()
        .map(|record| record.into_row(DnsState::NotChecked, None))
        .collect()
}

/// Looks up the DNS record of one DKIM key. `None` if the key is damaged.
pub async fn check_key(
    domain: &DomainName,
    key: &DkimKey,
    lookups: &Result<Lookups, DnsError>,
) -> Option<DnsRow> {
    Some(Box::pin(record::dkim_record(domain, key)?.check(lookups.clone())).await)
}

/// Compares the records that a domain needs with those in DNS. If no DNS server answers, the records are still listed, as not
/// checked.
pub async fn compare(
    domain: &Domain,
    config: &Config,
    enforcement: Enforcement,
    lookups: &Result<Lookups, DnsError>,
) -> Result<Vec<DnsRow>, Problem> {
    // Query all records concurrently, because a DNS server that does not answer costs a full timeout for each.
    let records = record::needed_records(domain, config, enforcement).into_iter();
    let checks = join_all(records.map(|record| record.check(lookups.clone())));

    let resolver = lookups.clone().map(|lookups| lookups.any);
    let reverse_checks = direct_mail_sources(&domain.name, config).into_iter();
    let reverse_checks =
        join_all(reverse_checks.map(|source| reverse::check_reverse_dns(resolver.clone(), source)));

    let (mut rows, reverse_rows) = join(checks, reverse_checks).await;
    for row in reverse_rows.into_iter().flatten() {
        // Skip duplicate rows: several of the IP addresses from which we send mail may have the same host name.
        if !rows.iter().any(|other| other.line == row.line) {
            rows.push(row);
        }
    }
    Ok(rows)
}

/// The mail sources (host names and IP addresses) that deliver a domain's mail directly to other servers. Empty if a smart host
/// sends the mail.
fn direct_mail_sources(domain: &DomainName, config: &Config) -> Vec<MailSource> {
    if smart_host_note(domain, config).is_some() {
        return Vec::new();
    }
    config.mail_sources()
}

/// A zone file comment for a domain whose mail goes through a smart host. The suggested SPF record would fail for such mail, and
/// only the smart host's provider knows what must be added.
fn smart_host_note(domain: &DomainName, config: &Config) -> Option<String> {
    let of_sender = config.routes.get(format!("from:{domain}").as_str());
    let route = of_sender.or_else(|| config.routes.get("*"))?;
    let host = route
        .host
        .as_ref()
        .filter(|_| route.kind == RouteKind::SmartHost)?
        .as_str();
    Some(format!(
        "; mail is sent through {host}: add what its provider names (include:…) to the SPF record of {domain}, or SPF fails"
    ))
}

/// Zone file comments about the smart hosts (relay hosts) that send only some of the domain's mail: mail to certain MX hosts, or mail
/// to a provider that has blocklisted this server.
fn other_smart_host_notes(domain: &DomainName, config: &Config) -> std::collections::BTreeSet<String> {
    let by_mx = config
        .routes
        .iter()
        .filter(|(name, _)| name.as_ref().starts_with("mx:"))
        .map(|(_, route)| route);
    let routes = by_mx
        .chain(config.fallback_route())
        .filter(|route| route.kind == RouteKind::SmartHost);
    let hosts = routes.filter_map(|route| Some(route.host.as_ref()?.as_str()));
    hosts
        .map(|host| format!("; some mail is sent through {host}: add it to the SPF record of {domain}"))
        .collect()
}

/// Whether this server is expected to have DNS records. A server for development or tests has none, unless a DNS server is
/// configured.
#[must_use]
pub fn has_records(config: &Config) -> bool {
    config.server.profile.is_public() || !config.outbound.dns.is_empty()
}
