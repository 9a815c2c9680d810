//! The DNS records that a domain needs, and whether they are published.

mod reverse;

use std::fmt;

use config::{Config, Listener, MailSource, Protocol, RouteKind, TlsMode};
use dkim::SigningKey;
use message::address::DomainName;
use net::{DnsError, DnsSettings, Resolver};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::directory::{DkimKey, Domain};
use supervision::boxed;

use super::{discovery, find_domain};

/// Show the DNS records that a domain needs, as lines of a zone file, and check which of them are published
#[derive(Deserialize, JsonSchema)]
pub struct DomainDns {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for DomainDns {
    const SPEC: Spec = Spec::read("domain dns");
    /// Lines of a zone file: before each record there is a comment that says whether it is published.
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<String>, Problem> {
        let (_, domain) = find_domain(context, &self.domain).await?;
        let config = context.config();
        let mut lines = Vec::new();
        if domain.dkim_keys.is_empty() {
            let name = &domain.name;
            lines.push(format!(
                "; mail from {name} is not signed: make DKIM keys with domain key add {name}"
            ));
        }
        lines.extend(smart_host_note(&domain.name, &config));
        lines.extend(other_smart_host_notes(&domain.name, &config));
        for DnsRow {
            state, detail, line, ..
        } in check(&domain, &config).await?
        {
            lines.push(match detail {
                None => format!("; {state}"),
                Some(detail) if state == "different" => format!("; {state}, {detail}"),
                Some(detail) => format!("; {state}: {detail}"),
            });
            lines.push(line);
        }
        Ok(lines)
    }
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
    /// Its name.
    pub name: String,
    /// MX, TXT, SRV, CNAME or PTR.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// `published`, `missing`, `different` or `not checked`.
    pub state: &'static str,
    /// What should be published; if the state is `published`, what is.
    pub value: String,
    /// What is published instead, or why it was not checked.
    pub detail: Option<String>,
    #[serde(skip)]
    line: String,
}

impl Operation for DomainCheck {
    const SPEC: Spec = Spec::read("domain check");
    type Answer = Vec<DnsRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<DnsRow>, Problem> {
        let (_, domain) = find_domain(context, &self.domain).await?;
        check(&domain, &context.config()).await
    }
}

/// A resolver with an empty cache. It does not validate, because private zones have no valid signatures.
///
/// # Errors
/// When the DNS servers of the system cannot be found out.
pub fn resolver(config: &Config) -> Result<Resolver, Problem> {
    Resolver::new(&DnsSettings::of(config), false).map_err(|why| Problem::failed(why.to_string()))
}

/// Looks up the records that a domain needs.
pub async fn check(domain: &Domain, config: &Config) -> Result<Vec<DnsRow>, Problem> {
    // Without a DNS server the records are still listed, as not checked.
    let resolver = Resolver::new(&DnsSettings::of(config), false);
    // All at once, because a DNS server that does not answer takes its time for each.
    let checks = needed(domain, config).into_iter().map(|mut record| {
        let resolver = resolver.clone();
        tokio::spawn(boxed(async move {
            let lookup = async { record.published(&resolver?).await };
            let (state, detail) = match lookup.await {
                Ok(published) => {
                    record.keep_published(&published);
                    record.compare(&published)
                }
                Err(why) => ("not checked", Some(why.to_string())),
            };
            DnsRow {
                line: record.to_string(),
                name: record.name,
                kind: record.kind.name(),
                state,
                value: record.value,
                detail,
            }
        }))
    });
    let checks = Vec::from_iter(checks);
    let reverse_checks = direct_sources(&domain.name, config).into_iter();
    let reverse_checks =
        reverse_checks.map(|source| tokio::spawn(boxed(reverse::check(resolver.clone(), source))));
    let reverse_checks = Vec::from_iter(reverse_checks);

    let mut rows = Vec::new();
    for check in checks {
        rows.push(check.await?);
    }
    for check in reverse_checks {
        for row in check.await? {
            // Several sources may have one name.
            if !rows.iter().any(|other| other.line == row.line) {
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

/// The sources from which the servers of others get the mail of a domain: none if a smart host sends it.
fn direct_sources(domain: &DomainName, config: &Config) -> Vec<MailSource> {
    if smart_host_note(domain, config).is_some() {
        return Vec::new();
    }
    config.mail_sources()
}

/// The SPF record that is shown refuses mail that comes from a smart host. Only its provider knows what must be added.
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

/// The same for smart hosts that get only a part of the mail: by MX, or during a block.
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

/// Octets of one string in a TXT record. RFC 1035 §3.3
const MAX_STRING: usize = 255;

/// A record that a domain needs.
struct Record {
    name: String,
    kind: Kind,
    /// As [`Record::published`] returns it.
    value: String,
    /// What a published record must contain, between blanks or semicolons: one of these. The rest is up to the administrator.
    needed: Vec<String>,
}

enum Kind {
    Mx(DomainName),
    Srv,
    Cname,
    /// With the beginning of the text, because a name can have records for several purposes.
    Txt(&'static str),
}

impl Kind {
    const fn name(&self) -> &'static str {
        match self {
            Self::Mx(_) => "MX",
            Self::Srv => "SRV",
            Self::Cname => "CNAME",
            Self::Txt(_) => "TXT",
        }
    }
}

/// The records of a domain for the services that this server has.
fn needed(domain: &Domain, config: &Config) -> Vec<Record> {
    let (name, host) = (&domain.name, &config.server.hostname);
    let is_receiver = config.listeners.values().any(|it| it.protocol == Protocol::Smtp);
    let mx = |host: &DomainName| {
        Record::new(
            name,
            Kind::Mx(name.clone()),
            format!("10 {host}."),
            &[&format!("{host}.")],
        )
    };
    let mut records = Vec::from_iter(config.hostnames().into_iter().filter(|_| is_receiver).map(mx));
    records.extend(for_spf(name, config));
    records.extend(domain.dkim_keys.iter().filter_map(|key| for_dkim(name, key)));
    let policy = |label: &str, version, tags: &str| {
        Record::new(
            format!("{label}.{name}"),
            Kind::Txt(version),
            format!("{version}{tags}"),
            &[version],
        )
    };
    // Other servers send their DMARC and TLS reports (RFC 8460 §3) to the postmaster.
    let reports = is_receiver.then(|| format!("; rua=mailto:postmaster@{name}"));
    let dmarc = format!("; p=none{}", reports.as_deref().unwrap_or_default());
    records.push(policy("_dmarc", "v=DMARC1", &dmarc));
    records.extend(
        config
            .listeners
            .values()
            .filter_map(|it| for_listener(name, host, it)),
    );
    records.extend(reports.map(|reports| policy("_smtp._tls", "v=TLSRPTv1", &reports)));
    records.extend(for_web(name, config, is_receiver));
    records
}

fn for_spf(domain: &DomainName, config: &Config) -> Vec<Record> {
    let record = |name: &DomainName, mechanisms: &str, needed: &[&str]| {
        Record::new(
            name,
            Kind::Txt("v=spf1"),
            format!("v=spf1 {mechanisms} -all"),
            needed,
        )
    };
    let mut senders = Vec::from_iter(config.mail_sources().into_iter().map(|source| source.name));
    senders.dedup();
    let hosts = Vec::from_iter(senders.iter().map(|sender| format!("a:{sender}"))).join(" ");
    let mut records = vec![record(domain, &hosts, &[&hosts, "mx"])];
    // Bounces have no sender: the name in EHLO is checked instead. RFC 7208 §2.4
    senders.retain(|sender| sender.as_str().ends_with(&format!(".{domain}")));
    records.extend(senders.iter().map(|sender| record(sender, "a", &["a"])));
    records
}

/// `None` for a damaged key, which is reported when it should sign.
fn for_dkim(domain: &DomainName, key: &DkimKey) -> Option<Record> {
    let value = SigningKey::parse(&key.private_key).ok()?.record();
    let public = value.rsplit(' ').next()?.to_owned();
    let name = format!("{}._domainkey.{domain}", key.selector);
    Some(Record::new(name, Kind::Txt(""), value, &[&public]))
}

/// The SRV record by which mail programs find a public listener.
fn for_listener(domain: &DomainName, host: &DomainName, listener: &Listener) -> Option<Record> {
    // RFC 6186, RFC 8314 §5.1, RFC 5804 §1.8
    let service = match (listener.protocol, listener.tls) {
        (Protocol::Submission, TlsMode::Implicit) => "submissions",
        (Protocol::Submission, TlsMode::Starttls) => "submission",
        (Protocol::Imap, TlsMode::Implicit) => "imaps",
        (Protocol::Imap, TlsMode::Starttls) => "imap",
        (Protocol::Pop3, TlsMode::Implicit) => "pop3s",
        (Protocol::Pop3, TlsMode::Starttls) => "pop3",
        (Protocol::ManageSieve, TlsMode::Starttls) => "sieve",
        _ => return None,
    };
    let public = listener.bind.iter().find(|address| !address.ip().is_loopback())?;
    let target = format!("{} {host}.", public.port());
    let name = format!("_{service}._tcp.{domain}");
    Some(Record::new(name, Kind::Srv, format!("0 1 {target}"), &[&target]))
}

/// The records that lead to a web listener: for the setup of mail, calendar and contact programs, and for MTA-STS.
fn for_web(domain: &DomainName, config: &Config, is_receiver: bool) -> Vec<Record> {
    let Some((host, port)) = discovery::web_host(config) else {
        return Vec::new();
    };
    let record = |label: &str, kind, beginning: &str, needed: String| Record {
        name: format!("{label}.{domain}"),
        kind,
        value: format!("{beginning}{needed}"),
        needed: vec![needed],
    };
    let alias = |label| record(label, Kind::Cname, "", format!("{host}."));
    let service = |label| record(label, Kind::Srv, "0 1 ", format!("{port} {host}."));
    let mut records = vec![
        alias("autoconfig"),
        alias("autodiscover"),
        service("_autodiscover._tcp"),
    ];
    // RFC 8620 §2.2
    records.extend(config.web.jmap.then(|| service("_jmap._tcp")));
    // RFC 6764 §3, §4
    for label in ["_caldavs._tcp", "_carddavs._tcp"]
        .into_iter()
        .filter(|_| config.groupware.dav)
    {
        let path = record(label, Kind::Txt("path="), "", "path=/dav/".to_owned());
        records.extend([service(label), path]);
    }
    if is_receiver {
        // Other servers fetch the policy again when its id changes. RFC 8461 §3.1
        let id = crc32fast::hash(discovery::mta_sts_policy(config).as_bytes());
        records.push(alias("mta-sts"));
        records.push(record(
            "_mta-sts",
            Kind::Txt("v=STSv1"),
            "v=STSv1; ",
            format!("id={id:08x}"),
        ));
    }
    records
}

impl Record {
    fn new(name: impl ToString, kind: Kind, value: String, needed: &[&str]) -> Self {
        Self {
            name: name.to_string(),
            kind,
            value,
            needed: needed.iter().map(ToString::to_string).collect(),
        }
    }

    /// What is published under the name for the same purpose.
    async fn published(&self, resolver: &Resolver) -> Result<Vec<String>, DnsError> {
        match &self.kind {
            Kind::Mx(domain) => {
                let found = resolver.mx(domain).await?.records.into_iter();
                Ok(found
                    .map(|mx| format!("{} {}.", mx.preference, mx.host))
                    .collect())
            }
            Kind::Cname => discovery::targets(resolver, &self.name, &self.value).await,
            Kind::Srv => Ok(resolver.srv(&self.name).await?.records),
            Kind::Txt(beginning) => {
                let mut found = resolver.txt(&self.name, true).await?.records;
                found.retain(|text| text.starts_with(*beginning));
                Ok(found)
            }
        }
    }

    fn is_met_by(&self, published: &str) -> bool {
        let words = format!(" {} ", published.replace(';', " ").replace(" +", " "));
        self.needed
            .iter()
            .any(|needed| words.contains(&format!(" {needed} ")))
    }

    /// Changes the value so that pasting it loses nothing: a record that is enough stays, and SPF keeps its other senders.
    fn keep_published(&mut self, published: &[String]) {
        // Such a text cannot be shown as a line of a zone file.
        let is_plain = |text: &&String| {
            text.bytes()
                .all(|byte| (b' '..=b'~').contains(&byte) && !b"\"\\".contains(&byte))
        };
        let mut plain = published.iter().filter(is_plain);

        if let Some(enough) = plain.clone().find(|text| self.is_met_by(text)) {
            self.value.clone_from(enough);
        } else if let (Some(others), Some(own)) = (
            plain.find_map(|text| text.strip_prefix("v=spf1 ")),
            self.needed.first(),
        ) {
            self.value = format!("v=spf1 {own} {others}");
        }
    }

    fn compare(&self, published: &[String]) -> (&'static str, Option<String>) {
        if published.is_empty() {
            ("missing", None)
        } else if published.iter().any(|text| self.is_met_by(text)) {
            ("published", None)
        } else {
            (
                "different",
                Some(format!("published is: {}", published.join(", "))),
            )
        }
    }
}

/// As in a zone file. RFC 1035 §5.1
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, value, .. } = self;
        match self.kind {
            Kind::Mx(_) | Kind::Srv | Kind::Cname => write!(f, "{name}. IN {} {value}", self.kind.name()),
            Kind::Txt(_) => {
                write!(f, "{name}. IN TXT")?;
                let mut strings = value.as_bytes().chunks(MAX_STRING);
                strings.try_for_each(|string| write!(f, " \"{}\"", String::from_utf8_lossy(string)))
            }
        }
    }
}

#[cfg(test)]
mod tests;
