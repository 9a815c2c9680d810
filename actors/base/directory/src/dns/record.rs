//! The DNS records that a domain needs, and their comparison with the published records.

use std::fmt;

use config::{Config, Listener, Protocol, TlsMode};
use dkim::SigningKey;
use invariant::Invariant;
use message::DomainName;
use net::{DnsError, Resolver};
use store::record::{
    directory::{DkimKey, Domain},
    zone::Enforcement,
};

use super::{
    DnsRow, DnsState, Lookups,
    disagreement::{self, ServerAnswer},
};
use crate::discovery;

/// The most bytes in one string of a TXT record. RFC 1035 §3.3
const MAX_TXT_STRING_BYTES: usize = 255;
/// The DMARC tag for the strictest policy.
const DMARC_REJECT_TAG: &str = "p=reject";

/// A DNS record that a domain needs.
pub(super) struct Record {
    name: String,
    kind: Kind,
    /// The data of the record, in the format that [`Record::look_up_published`] returns.
    value: String,
    /// The record in DNS counts as correct if it contains one of these strings as a whole word, between spaces or semicolons. The rest
    /// of the record is up to the administrator.
    needed: Vec<String>,
}

enum Kind {
    /// An MX record. Holds the domain, and all hosts that may receive the domain's mail.
    Mx(DomainName, Vec<String>),
    /// An SRV record. Holds all host names of this server.
    Srv(Vec<String>),
    Cname,
    /// A TXT record. Holds the prefix that identifies the record, such as `v=spf1`, because one name can have TXT records for
    /// several purposes.
    Txt(&'static str),
}

impl Kind {
    fn srv(config: &Config) -> Self {
        Self::Srv(
            config
                .hostnames()
                .into_iter()
                .map(|host| format!("{host}."))
                .collect(),
        )
    }

    const fn name(&self) -> &'static str {
        match self {
            Self::Mx(..) => "MX",
            Self::Srv(_) => "SRV",
            Self::Cname => "CNAME",
            Self::Txt(_) => "TXT",
        }
    }
}

/// Lists the DNS records that a domain needs for the services that this server offers.
pub(super) fn needed_records(domain: &Domain, config: &Config, enforcement: Enforcement) -> Vec<Record> {
    let name = &domain.name;
    let is_receiver = config
        .listeners
        .values()
        .any(|listener| listener.protocol == Protocol::Smtp);
    let known_hosts = Vec::from_iter(
        config
            .hostnames()
            .into_iter()
            .chain(&config.web.mta_sts_mx)
            .map(|host| format!("{host}.")),
    );

    let mut records = Vec::new();
    if is_receiver {
        for host in config.hostnames() {
            let kind = Kind::Mx(name.clone(), known_hosts.clone());
            records.push(Record::new(
                name,
                kind,
                format!("10 {host}."),
                &[&format!("{host}.")],
            ));
        }
    }
    records.extend(spf_records(name, config));
    records.extend(domain.dkim_keys.iter().filter_map(|key| dkim_record(name, key)));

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
    let level = if enforcement.dmarc {
        DMARC_REJECT_TAG
    } else {
        "p=none"
    };
    let mut dmarc = policy(
        "_dmarc",
        "v=DMARC1",
        &format!("; {level}{}", reports.as_deref().unwrap_or_default()),
    );
    if enforcement.dmarc {
        dmarc.needed = vec![DMARC_REJECT_TAG.to_owned()];
    }
    records.push(dmarc);

    records.extend(
        config
            .listeners
            .values()
            .filter_map(|listener| listener_record(name, config, listener)),
    );
    if let Some(reports) = reports {
        records.push(policy("_smtp._tls", "v=TLSRPTv1", &reports));
    }
    records.extend(web_records(name, config, is_receiver, enforcement));
    records
}

fn spf_records(domain: &DomainName, config: &Config) -> Vec<Record> {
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

    // Bounces have a null sender, for which SPF checks the EHLO name instead. So each sending host in the domain needs an SPF
    // record, too. RFC 7208 §2.4
    senders.retain(|sender| sender.as_str().ends_with(&format!(".{domain}")));
    records.extend(senders.iter().map(|sender| record(sender, "a", &["a"])));
    records
}

/// The TXT record that publishes a DKIM key. `None` for a damaged key, which is reported when the key is loaded for signing.
pub(super) fn dkim_record(domain: &DomainName, key: &DkimKey) -> Option<Record> {
    let value = SigningKey::parse(&key.private_key).ok()?.record();
    let public = value.rsplit(' ').next()?.to_owned();
    let name = format!("{}._domainkey.{domain}", key.selector);
    Some(Record::new(name, Kind::Txt(""), value, &[&public]))
}

/// The SRV record by which mail clients find a public listener.
fn listener_record(domain: &DomainName, config: &Config, listener: &Listener) -> Option<Record> {
    // The service names are from RFC 6186, RFC 8314 §5.1 and RFC 5804 §1.8.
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
    let target = format!("{} {}.", public.port(), config.server.hostname);
    let name = format!("_{service}._tcp.{domain}");
    Some(Record::new(
        name,
        Kind::srv(config),
        format!("0 1 {target}"),
        &[&target],
    ))
}

/// The records that point to the web listener: for the automatic setup of mail, calendar and contact clients, and for MTA-STS.
fn web_records(
    domain: &DomainName,
    config: &Config,
    is_receiver: bool,
    enforcement: Enforcement,
) -> Vec<Record> {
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
    let service = |label| record(label, Kind::srv(config), "0 1 ", format!("{port} {host}."));

    let mut records = vec![
        alias("autoconfig"),
        alias("autodiscover"),
        service("_autodiscover._tcp"),
    ];

    // The SRV record for JMAP autodiscovery. RFC 8620 §2.2
    if config.web.jmap {
        records.push(service("_jmap._tcp"));
    }
    // The SRV and TXT records by which clients find CalDAV and CardDAV. RFC 6764 §3, §4
    if config.groupware.dav {
        for label in ["_caldavs._tcp", "_carddavs._tcp"] {
            let path = record(label, Kind::Txt("path="), "", "path=/dav/".to_owned());
            records.extend([service(label), path]);
        }
    }

    if is_receiver {
        // The id is a checksum of the MTA-STS policy, because other servers fetch the policy again when the id changes.
        // RFC 8461 §3.1
        let id = crc32fast::hash(discovery::mta_sts_policy_with(config, enforcement).as_bytes());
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

    /// Compares this record with the answer of each name server, and returns the row for the report.
    pub(super) async fn check(mut self, lookups: Result<Lookups, DnsError>) -> DnsRow {
        let looked_up = async { self.look_up_and_compare(&lookups?).await };
        let (state, detail) = looked_up
            .await
            .unwrap_or_else(|error| (DnsState::NotChecked, Some(error.to_string())));
        self.into_row(state, detail)
    }

    pub(super) fn into_row(self, state: DnsState, detail: Option<String>) -> DnsRow {
        DnsRow {
            line: self.to_string(),
            name: self.name,
            kind: self.kind.name(),
            state: state.text(),
            state_code: state,
            value: self.value,
            detail,
        }
    }

    async fn look_up_and_compare(
        &mut self,
        lookups: &Lookups,
    ) -> Result<(DnsState, Option<String>), DnsError> {
        let published = self.look_up_published(&lookups.any).await?;
        self.merge_published_value(&published);

        let mut answers = Vec::new();
        for (server, resolver) in &lookups.each {
            let fault = match self.compare(&self.look_up_published(resolver).await?) {
                (DnsState::Published, _) => None,
                (state, detail) => Some(detail.unwrap_or_else(|| format!("it is {}", state.text()))),
            };
            answers.push(ServerAnswer {
                server,
                serial: None,
                fault,
            });
        }

        let faults = answers.iter().filter(|answer| answer.fault.is_some()).count();
        if 0 < faults && faults < answers.len() {
            for (answer, (_, resolver)) in answers.iter_mut().zip(&lookups.each) {
                answer.serial = disagreement::zone_serial(resolver, &self.name).await;
            }
            return Ok((
                DnsState::Different,
                Some(disagreement::advise_on_disagreement(&answers)),
            ));
        }
        Ok(self.compare(&published))
    }

    /// Looks up the published records that have this record's name, type and purpose.
    async fn look_up_published(&self, resolver: &Resolver) -> Result<Vec<String>, DnsError> {
        match &self.kind {
            Kind::Mx(domain, _) => {
                let found = resolver.mx(domain).await?.records.into_iter();
                Ok(found
                    .map(|mx| format!("{} {}.", mx.preference, mx.host))
                    .collect())
            }
            Kind::Cname => discovery::targets(resolver, &self.name, &self.value).await,
            Kind::Srv(_) => Ok(resolver.srv(&self.name).await?.records),
            Kind::Txt(beginning) => {
                let mut found = resolver.txt(&self.name, true).await?.records;
                found.retain(|text| {
                    text.get(..beginning.len())
                        .is_some_and(|start| start.eq_ignore_ascii_case(beginning))
                });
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

    /// Adapts the suggested value to the published records, so that pasting the suggestion loses nothing. A record that is good
    /// enough stays, SPF keeps its other senders, and DMARC keeps its other tags.
    fn merge_published_value(&mut self, published: &[String]) {
        // Ignore texts with quotes, backslashes or unprintable bytes, which cannot be shown as a line of a zone file.
        let is_plain = |text: &&String| {
            text.bytes()
                .all(|byte| (b' '..=b'~').contains(&byte) && !b"\"\\".contains(&byte))
        };
        let mut plain = published.iter().filter(is_plain);

        if let Some(enough) = plain.clone().find(|text| self.is_met_by(text)) {
            self.value.clone_from(enough);
        } else if let (Some(others), Some(own)) = (
            plain.clone().find_map(|text| text.strip_prefix("v=spf1 ")),
            self.needed.first(),
        ) {
            self.value = format!("v=spf1 {own} {others}");
        } else if let Some(weaker) = plain.find(|_| self.needed == [DMARC_REJECT_TAG]) {
            self.value = with_reject(weaker);
        }
    }

    /// Describes another published record that defeats this one, such as an MX record for a foreign host. `None` if there is no
    /// conflict.
    fn describe_conflict(&self, published: &[String]) -> Option<String> {
        match &self.kind {
            Kind::Mx(_, known_hosts) => {
                let foreign = published
                    .iter()
                    .find(|mx| !known_hosts.iter().any(|host| mx.split(' ').nth(1) == Some(host)))?;
                Some(format!(
                    "mail also goes to MX {foreign} Delete that record, or add its host to web.mta_sts_mx if it is yours"
                ))
            }
            Kind::Srv(known_hosts) => {
                let foreign = published.iter().find(|srv| {
                    !self.is_met_by(srv)
                        && !known_hosts
                            .iter()
                            .any(|host| srv.rsplit(' ').next() == Some(host))
                })?;
                Some(format!(
                    "mail programs are also sent to {foreign} Delete that record"
                ))
            }
            // SPF, DKIM, DMARC, TLSRPT and MTA-STS each allow only one record. RFC 7208 §4.5, RFC 6376 §3.6.2.2, RFC 9989 §4.10,
            // RFC 8460 §3, RFC 8461 §3.1
            Kind::Txt(_) if published.len() > 1 => Some(format!(
                "there must be only one such record, but published are: {}",
                published.join(", ")
            )),
            _ => None,
        }
    }

    fn compare(&self, published: &[String]) -> (DnsState, Option<String>) {
        if published.is_empty() {
            (DnsState::Missing, None)
        } else if published.iter().any(|text| self.is_met_by(text)) {
            match self.describe_conflict(published) {
                Some(conflict) => (DnsState::Different, Some(conflict)),
                None => (DnsState::Published, None),
            }
        } else {
            (
                DnsState::Different,
                Some(format!("DNS has {} instead", published.join(", "))),
            )
        }
    }
}

/// Rewrites a DMARC record so that it rejects all failing mail. Tags other than `p`, `pct` and `t` are kept.
#[must_use]
pub fn with_reject(record: &str) -> String {
    let others = record.split(';').skip(1).map(str::trim).filter(|tag| {
        let name = tag
            .split('=')
            .next()
            .expect_or_default("a split has a first piece");
        !["", "p", "pct", "t"].contains(&name.trim())
    });
    Vec::from_iter(["v=DMARC1", DMARC_REJECT_TAG].into_iter().chain(others)).join("; ")
}

/// Formats the record as a line of a zone file. RFC 1035 §5.1
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, value, .. } = self;
        match self.kind {
            Kind::Mx(..) | Kind::Srv(_) | Kind::Cname => write!(f, "{name}. IN {} {value}", self.kind.name()),
            Kind::Txt(_) => {
                write!(f, "{name}. IN TXT")?;
                let mut strings = value.as_bytes().chunks(MAX_TXT_STRING_BYTES);
                strings.try_for_each(|string| write!(f, " \"{}\"", String::from_utf8_lossy(string)))
            }
        }
    }
}

#[cfg(test)]
mod tests;
