//! The DNS records that a domain needs, and whether they are published.

use std::fmt;

use config::{Config, Protocol, RouteKind, TlsMode};
use dkim::SigningKey;
use message::address::DomainName;
use operations::{Problem, Spec};
use outbound::{DnsError, DnsSettings, Resolver};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::record::directory::Domain;

use super::find_domain;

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
        // Private zones have no valid signatures.
        let settings = DnsSettings {
            servers: config.outbound.dns.clone(),
            ..DnsSettings::default()
        };
        let resolver = Resolver::new(&settings, false)?;
        let mut lines = Vec::new();
        if domain.dkim_keys.is_empty() {
            let name = &domain.name;
            lines.push(format!(
                "; mail from {name} is not signed: make DKIM keys with domain key add {name}"
            ));
        }
        lines.extend(smart_host_note(&domain.name, &config));
        // All at once, because a DNS server that does not answer takes its time for each.
        let checks = needed(&domain, &config).into_iter().map(|record| {
            let resolver = resolver.clone();
            tokio::spawn(async move {
                let state = match record.published(&resolver).await {
                    Ok(published) => record.compare(&published),
                    Err(why) => format!("not checked: {why}"),
                };
                [format!("; {state}"), record.to_string()]
            })
        });
        for check in checks.collect::<Vec<_>>() {
            lines.extend(check.await?);
        }
        Ok(lines)
    }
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
    /// With the beginning of the text, because a name can have records for several purposes.
    Txt(&'static str),
}

/// Only for services that run.
fn needed(domain: &Domain, config: &Config) -> Vec<Record> {
    let (name, host) = (&domain.name, &config.server.hostname);
    let record = |name: String, kind, value: String, needed: &[&str]| Record {
        name,
        kind,
        value,
        needed: needed.iter().map(ToString::to_string).collect(),
    };
    let listeners = config.listeners.values();
    let mut records = Vec::new();
    let is_receiver = listeners
        .clone()
        .any(|listener| listener.protocol == Protocol::Smtp);
    if is_receiver {
        let value = format!("10 {host}.");
        records.push(record(
            name.to_string(),
            Kind::Mx(name.clone()),
            value,
            &[&format!("{host}.")],
        ));
    }
    let mut senders: Vec<_> = config
        .mail_sources()
        .into_iter()
        .map(|source| source.name)
        .collect();
    senders.dedup();
    let from_hosts: Vec<_> = senders.iter().map(|sender| format!("a:{sender}")).collect();
    let from_hosts = from_hosts.join(" ");
    let value = format!("v=spf1 {from_hosts} -all");
    records.push(record(
        name.to_string(),
        Kind::Txt("v=spf1"),
        value,
        &[&from_hosts, "mx"],
    ));
    // Bounces have no sender: the name in EHLO is checked instead. RFC 7208 §2.4
    for sender in senders {
        if sender.as_str().ends_with(&format!(".{name}")) {
            let value = "v=spf1 a -all".to_owned();
            records.push(record(sender.to_string(), Kind::Txt("v=spf1"), value, &["a"]));
        }
    }
    for key in &domain.dkim_keys {
        // A damaged one is reported when it should sign.
        if let Ok(private) = SigningKey::parse(&key.private_key) {
            let (name, value) = (format!("{}._domainkey.{name}", key.selector), private.record());
            let public = value.rsplit(' ').next().unwrap_or_default().to_owned();
            records.push(record(name, Kind::Txt(""), value, &[&public]));
        }
    }
    let (value, version) = ("v=DMARC1; p=none".to_owned(), "v=DMARC1");
    records.push(record(
        format!("_dmarc.{name}"),
        Kind::Txt(version),
        value,
        &[version],
    ));
    for listener in listeners {
        // RFC 6186, RFC 8314 §5.1
        let service = match (listener.protocol, listener.tls) {
            (Protocol::Submission, TlsMode::Implicit) => "submissions",
            (Protocol::Submission, TlsMode::Starttls) => "submission",
            (Protocol::Imap, TlsMode::Implicit) => "imaps",
            (Protocol::Imap, TlsMode::Starttls) => "imap",
            (Protocol::Pop3, TlsMode::Implicit) => "pop3s",
            (Protocol::Pop3, TlsMode::Starttls) => "pop3",
            _ => continue,
        };
        let mut public = listener.bind.iter().filter(|address| !address.ip().is_loopback());
        if let Some(address) = public.next() {
            let place = format!("{} {host}.", address.port());
            let name = format!("_{service}._tcp.{name}");
            records.push(record(name, Kind::Srv, format!("0 1 {place}"), &[&place]));
        }
    }
    if is_receiver {
        // Other servers tell the postmaster when they cannot connect securely. RFC 8460 §3
        let (version, address) = ("v=TLSRPTv1", format!("mailto:postmaster@{name}"));
        let value = format!("{version}; rua={address}");
        records.push(record(
            format!("_smtp._tls.{name}"),
            Kind::Txt(version),
            value,
            &[version],
        ));
    }
    records
}

impl Record {
    /// What is published under the name for the same purpose.
    async fn published(&self, resolver: &Resolver) -> Result<Vec<String>, DnsError> {
        match &self.kind {
            Kind::Mx(domain) => {
                let found = resolver.mx(domain).await?.records.into_iter();
                Ok(found
                    .map(|mx| format!("{} {}.", mx.preference, mx.host))
                    .collect())
            }
            Kind::Srv => Ok(resolver.srv(&self.name).await?.records),
            Kind::Txt(beginning) => {
                let mut found = resolver.txt(&self.name, true).await?.records;
                found.retain(|text| text.starts_with(*beginning));
                Ok(found)
            }
        }
    }

    fn compare(&self, published: &[String]) -> String {
        let is_enough = |published: &String| {
            let words = format!(" {} ", published.replace(';', " ").replace(" +", " "));
            self.needed
                .iter()
                .any(|needed| words.contains(&format!(" {needed} ")))
        };
        if published.is_empty() {
            "missing".to_owned()
        } else if published.iter().any(is_enough) {
            "published".to_owned()
        } else {
            format!("different, published is: {}", published.join(", "))
        }
    }
}

/// As in a zone file. RFC 1035 §5.1
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, value, .. } = self;
        match self.kind {
            Kind::Mx(_) => write!(f, "{name}. IN MX {value}"),
            Kind::Srv => write!(f, "{name}. IN SRV {value}"),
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
