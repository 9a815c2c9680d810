//! What the checks need of a resolver, and domain names as text.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use message::DomainName;

/// The longest domain name in bytes, without its final dot. RFC 1035 §2.3.4
pub(crate) const MAX_NAME: usize = 253;
const MAX_LABEL: usize = 63;

/// The type of DNS record that is looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RecordType {
    /// Text.
    Txt,
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Mail servers.
    Mx,
    /// The names of an address, under its [`reverse_name`].
    Ptr,
}

/// The data of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DnsRecord {
    /// TXT, its strings joined.
    Text(Vec<u8>),
    /// A or AAAA.
    Address(IpAddr),
    /// MX or PTR, in lower case and without the final dot.
    Name(String),
}

/// A lookup has failed or taken too long. It may succeed later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DnsFailure;

/// The records of one type; `None` if the name does not exist (NXDOMAIN).
pub type DnsRecords = Option<Arc<[DnsRecord]>>;

/// A resolver.
pub trait Dns: Sync {
    /// Looks up an absolute name in lower case without the final dot, and follows aliases. Labels may have any characters.
    fn lookup(
        &self,
        name: &str,
        kind: RecordType,
    ) -> impl Future<Output = Result<DnsRecords, DnsFailure>> + Send;
}

/// Looks up a name. A name that DNS cannot express is reported as nonexistent.
pub(crate) async fn lookup(dns: &impl Dns, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
    if name.len() > MAX_NAME
        || name
            .split('.')
            .any(|label| !(1..=MAX_LABEL).contains(&label.len()))
    {
        return Ok(None);
    }
    dns.lookup(name, kind).await
}

pub(crate) async fn records(
    dns: &impl Dns,
    name: &str,
    kind: RecordType,
) -> Result<Arc<[DnsRecord]>, DnsFailure> {
    Ok(lookup(dns, name, kind).await?.unwrap_or_default())
}

pub(crate) fn texts(records: &[DnsRecord]) -> impl Iterator<Item = &[u8]> {
    records.iter().filter_map(|record| match record {
        DnsRecord::Text(text) => Some(text.as_slice()),
        _ => None,
    })
}

/// A name from a sender in lower case and A-labels; empty if it is not a valid domain name. The result is safe in header fields, XML
/// and logs.
pub(crate) fn normal_name(name: &str) -> String {
    let name = name.strip_suffix('.').unwrap_or(name);
    if name.len() <= MAX_NAME
        && name
            .bytes()
            .all(|octet| octet.is_ascii_alphanumeric() || b"-_.".contains(&octet))
    {
        return name.to_ascii_lowercase();
    }
    DomainName::parse_utf8(name)
        .map(|name| name.as_str().to_owned())
        .unwrap_or_default()
}

/// Whether `name` is `domain` or below it.
pub(crate) fn is_within(name: &str, domain: &str) -> bool {
    name.strip_suffix(domain)
        .is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
}

/// The octets (IPv4) or nibbles (IPv6) of an address with dots between them, and the label of its version below `arpa`.
pub(crate) fn dotted(address: IpAddr) -> (String, &'static str) {
    match address {
        IpAddr::V4(address) => (address.to_string(), "in-addr"),
        IpAddr::V6(address) => {
            let octets = address
                .octets()
                .map(|octet| format!("{:X}.{:X}", octet >> 4, octet & 15));
            (octets.join("."), "ip6")
        }
    }
}

/// The name that has the PTR records of an address.
pub fn reverse_name(address: IpAddr) -> String {
    let (labels, version) = dotted(address.to_canonical());
    let labels: Vec<_> = labels.rsplit('.').chain([version, "arpa"]).collect();
    labels.join(".").to_ascii_lowercase()
}

/// Records in memory, for tests and benchmarks. Its futures are ready at once.
#[derive(Debug, Clone, Default)]
pub struct Zone {
    names: HashMap<String, Vec<DnsRecord>>,
    failing: Vec<String>,
}

impl Zone {
    /// Returns the zone with this record added.
    pub fn add(mut self, name: &str, record: DnsRecord) -> Self {
        self.names.entry(name.to_owned()).or_default().push(record);
        self
    }

    /// Returns the zone with this TXT record added.
    pub fn text(self, name: &str, text: &str) -> Self {
        self.add(name, DnsRecord::Text(text.into()))
    }

    /// Returns the zone with a name whose lookups fail, except for the types that it has records of.
    pub fn failing(mut self, name: &str) -> Self {
        self.failing.push(name.to_owned());
        self
    }
}

impl Dns for Zone {
    async fn lookup(&self, name: &str, kind: RecordType) -> Result<DnsRecords, DnsFailure> {
        let is_wanted = |record: &&DnsRecord| match record {
            DnsRecord::Text(_) => kind == RecordType::Txt,
            DnsRecord::Address(IpAddr::V4(_)) => kind == RecordType::A,
            DnsRecord::Address(IpAddr::V6(_)) => kind == RecordType::Aaaa,
            DnsRecord::Name(_) => matches!(kind, RecordType::Mx | RecordType::Ptr),
        };
        let answer: DnsRecords = self
            .names
            .get(name)
            .map(|all| all.iter().filter(is_wanted).cloned().collect());
        if answer.as_deref().is_none_or(<[_]>::is_empty) && self.failing.iter().any(|it| it == name) {
            return Err(DnsFailure);
        }
        Ok(answer)
    }
}
