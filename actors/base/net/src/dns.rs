//! DNS lookups. Answers are validated with DNSSEC and tell whether they are secure.
//!
//! An answer without records means that there are none; an error, that this could not be found out. Confusing the two would
//! send mail to the web server of a domain whose MX records are unavailable for a moment.

mod authoritative;
mod denials;
mod servers;
mod validator;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use config::{Config, Dnssec};
use futures_util::future::BoxFuture;
use hickory_resolver::{
    ResponseCache, TtlConfig,
    caching_client::CachingClient,
    config::ResolverOpts,
    lookup::Lookup,
    net::{DnsError as Refusal, NetError, NoRecords},
    proto::{
        dnssec::TrustAnchors,
        op::{DnsRequestOptions, Message, Query, ResponseCode},
        rr::{Name, RData, RecordType, rdata::TLSA},
    },
};
use message::DomainName;
use tokio::{net::lookup_host, sync::Semaphore, time::timeout};

pub use self::authoritative::DnsZone;
use self::{authoritative::ZoneServers, servers::NameServers, validator::Validator};
use crate::trust::TrustRoots;

/// The timeout for a lookup with all queries for its keys and signatures, in units of [`DnsSettings::timeout`]. One unit is added
/// for each DNS server, since any of them may be down.
const LOOKUP_TIMEOUTS: u32 = 5;
/// The time for the resolver of the system, which by default asks three servers twice for five seconds.
const SYSTEM_LOOKUP_TIME: Duration = Duration::from_secs(30);
/// The most DNS lookups that run at the same time.
const MAX_LOOKUPS: usize = 128;
/// The most answers in the cache. Each is kept until its TTL ends, but at most a day.
const CACHED_ANSWERS: u64 = 4096;
/// Answers with more records are not cached: a hostile zone must not fill the memory.
const MAX_CACHED_RECORDS: usize = 64;
/// Answers whose TXT data has more bytes are not cached, so that a hostile zone cannot fill the memory.
const MAX_CACHED_TEXT: usize = 16 << 10;
/// How long a negative answer (no records) is cached. Validated negative answers come without a TTL.
const NEGATIVE_TTL: Duration = Duration::from_secs(60);
/// The most aliases (CNAME) that are followed within an answer.
const MAX_ALIASES: usize = 8;

/// Which DNS servers are asked, and how.
#[derive(Clone)]
pub struct DnsSettings {
    /// Recursive resolvers; if there are none, those of `/etc/resolv.conf`.
    pub servers: Vec<SocketAddr>,
    /// How long a server may take for a query.
    pub timeout: Duration,
    /// The keys of the root zone.
    pub trust_anchors: TrustAnchors,
    /// Whether DNSSEC is validated by the DNS server or by this program.
    pub dnssec: Dnssec,
}

impl DnsSettings {
    /// The servers of `outbound.dns`, with two seconds for a query.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        Self {
            servers: config.outbound.dns.clone(),
            timeout: Duration::from_secs(2),
            trust_anchors: TrustRoots::current().dns_keys.clone(),
            dnssec: config.outbound.dnssec,
        }
    }
}

/// Why a lookup has no result. All of these are temporary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DnsError {
    /// The answer is forged, the zone is badly signed, or its keys are unavailable.
    #[error("the DNSSEC signatures of {0} cannot be verified")]
    Bogus(Box<str>),
    /// The DNS server refuses to look up this name. The root zone is written `.`.
    #[error("the DNS server refuses to look up {0}")]
    Refused(Box<str>),
    /// No server gave a usable answer.
    #[error("DNS lookup of {name} failed: {why}")]
    Unanswered {
        /// The name that was looked up.
        name: Box<str>,
        /// What happened.
        why: Box<str>,
    },
    /// `/etc/resolv.conf` cannot be used.
    #[error("there is no DNS server: {0}")]
    NoServer(Box<str>),
}

/// The records of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsAnswer<T> {
    /// The records; empty if the name has none of this type.
    pub records: Vec<T>,
    /// Whether there are records, and DNSSEC proves all of them and the aliases that led to them.
    pub is_secure: bool,
    /// Whether the name exists: it may have other records.
    pub name_exists: bool,
    /// The name that has the records, if the one that was looked up is an alias (CNAME).
    pub alias_of: Option<Box<str>>,
}

/// An MX record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mx {
    /// Hosts with a lower preference value are tried first.
    pub preference: u16,
    /// The host, without trailing dot and not checked; empty if the domain accepts no mail (RFC 7505).
    pub host: Box<str>,
}

/// How queries are sent: with DNSSEC validation, without it, or to authoritative servers. The clients cache nothing themselves,
/// because their cache would keep signatures, and would not keep negative answers.
#[derive(Clone)]
enum Client {
    Validating(Box<CachingClient<Validator>>, Validator),
    Plain(CachingClient<NameServers>),
    Authoritative(CachingClient<ZoneServers>),
}

/// Looks up DNS records. Clones share the cache. A name without records gives an empty answer, never an error.
#[derive(Clone)]
pub struct Resolver {
    client: Client,
    cache: ResponseCache,
    lookup_time: Duration,
    /// Whether the resolver uses configured DNS servers instead of the servers in `/etc/resolv.conf`.
    has_own_servers: bool,
    permits: Arc<Semaphore>,
}

impl Resolver {
    /// Makes a resolver, which validates DNSSEC if `validate` is set. Without validation nothing is secure, so DANE is not used.
    /// That is for servers that remove signatures, and for private zones, which contradict the signed root.
    ///
    /// # Errors
    /// [`DnsError::NoServer`] if `/etc/resolv.conf` is needed, and cannot be read.
    pub fn new(settings: &DnsSettings, validate: bool) -> Result<Self, DnsError> {
        let servers = NameServers::new(settings)?;
        let timeouts = LOOKUP_TIMEOUTS.saturating_add(servers.len().try_into().unwrap_or(u32::MAX));
        let client = if validate {
            let validator = Validator::new(servers, settings);
            let client = CachingClient::new(0, validator.clone(), true);
            Client::Validating(Box::new(client), validator)
        } else {
            Client::Plain(CachingClient::new(0, servers, true))
        };

        let mut ttls = ResolverOpts::default();
        ttls.negative_min_ttl = Some(NEGATIVE_TTL);
        ttls.negative_max_ttl = Some(NEGATIVE_TTL);

        Ok(Self {
            client,
            cache: ResponseCache::new(CACHED_ANSWERS, TtlConfig::from_opts(&ttls)),
            lookup_time: settings.timeout.saturating_mul(timeouts),
            has_own_servers: !settings.servers.is_empty(),
            permits: Arc::new(Semaphore::new(MAX_LOOKUPS)),
        })
    }

    /// Sets the most lookups that this resolver runs at the same time.
    #[must_use]
    pub fn with_max_lookups(self, lookups: usize) -> Self {
        let permits = Arc::new(Semaphore::new(lookups));
        Self { permits, ..self }
    }

    /// Whether valid DNSSEC signatures arrive. If not, every signed domain would seem forged: use a resolver that does not validate.
    ///
    /// # Errors
    /// Fails if the test lookup fails, so that the answer is not known yet.
    pub async fn check_signatures(&self) -> Result<bool, DnsError> {
        let Client::Validating(_, validator) = &self.client else {
            return Ok(false);
        };

        let probe: BoxFuture<'_, _> = Box::pin(validator.has_signatures());
        let found = timeout(self.lookup_time, probe).await;
        match found.unwrap_or(Err(NetError::Timeout)) {
            Err(NetError::Dns(Refusal::DnssecBogus)) => Err(unanswered(
                "",
                "its DNSSEC signatures are invalid: check the clock of this machine, or see outbound.dnssec",
            )),
            found => found.map_err(|why| failure(&Name::root(), why)),
        }
    }

    /// The addresses of a host that the configuration names; at least one. If the servers in `outbound.dns` do not know the host,
    /// the system's resolver is asked, which also uses the hosts file and the search list.
    pub async fn configured_host(&self, host: &str) -> Result<Vec<IpAddr>, DnsError> {
        let mut failure = None;
        if self.has_own_servers {
            match self.addresses(host).await {
                Ok(answer) if !answer.records.is_empty() => return Ok(answer.records),
                Ok(_) => {}
                Err(why) => failure = Some(why),
            }
        }

        let why = match timeout(SYSTEM_LOOKUP_TIME, lookup_host((host, 0))).await {
            Ok(Ok(found)) => return Ok(found.map(|address| address.ip()).collect()),
            Ok(Err(why)) => why.to_string(),
            Err(_) => "no answer".to_owned(),
        };
        let why = format!("the host of the route is neither in DNS nor in the hosts file ({why})");
        Err(failure.unwrap_or_else(|| unanswered(host, why)))
    }

    /// MX records, in no order.
    pub async fn mx(&self, domain: &DomainName) -> Result<DnsAnswer<Mx>, DnsError> {
        let read = |data: &RData| match data {
            RData::MX(mx) => Some(Mx {
                preference: mx.preference,
                host: shown(&mx.exchange),
            }),
            _ => None,
        };
        self.lookup(domain.as_str(), RecordType::MX, false, read).await
    }

    /// SRV records as in a zone file: `0 1 587 mail.example.org.` (RFC 2782).
    pub async fn srv(&self, name: &str) -> Result<DnsAnswer<String>, DnsError> {
        let read = |data: &RData| match data {
            RData::SRV(srv) => Some(format!(
                "{} {} {} {}.",
                srv.priority,
                srv.weight,
                srv.port,
                shown(&srv.target)
            )),
            _ => None,
        };
        self.lookup(name, RecordType::SRV, false, read).await
    }

    /// The serial number in the SOA record, which only the top of a zone has.
    pub async fn serial(&self, name: &str) -> Result<DnsAnswer<u32>, DnsError> {
        let read = |data: &RData| match data {
            RData::SOA(soa) => Some(soa.serial),
            _ => None,
        };
        self.lookup(name, RecordType::SOA, false, read).await
    }

    /// IPv4 and IPv6 addresses.
    pub async fn addresses(&self, host: &str) -> Result<DnsAnswer<IpAddr>, DnsError> {
        let (v4, v6) = tokio::join!(
            self.lookup(host, RecordType::A, false, RData::ip_addr),
            self.lookup(host, RecordType::AAAA, false, RData::ip_addr),
        );
        match (v4, v6) {
            (Ok(mut v4), Ok(v6)) => {
                let is_unproven = |answer: &DnsAnswer<_>| !answer.is_secure && !answer.records.is_empty();
                v4.is_secure = (v4.is_secure || v6.is_secure) && !is_unproven(&v4) && !is_unproven(&v6);
                v4.alias_of = v4.alias_of.or(v6.alias_of);
                v4.records.extend(v6.records);
                Ok(v4)
            }
            // Some DNS servers fail for either A or AAAA queries. The addresses of the other type are then enough.
            (Ok(answer), Err(_)) | (Err(_), Ok(answer)) if !answer.records.is_empty() => Ok(answer),
            (Err(why), _) | (_, Err(why)) => Err(why),
        }
    }

    /// The name that has the PTR records of an address, such as `1.2.0.192.in-addr.arpa`.
    #[must_use]
    pub fn reverse_name(address: IpAddr) -> Box<str> {
        shown(&address.into())
    }

    /// The names of an address (PTR), without trailing dot.
    pub async fn ptr(&self, address: IpAddr) -> Result<DnsAnswer<Box<str>>, DnsError> {
        let read = |data: &RData| match data {
            RData::PTR(name) => Some(shown(&name.0)),
            _ => None,
        };
        self.records(address.into(), RecordType::PTR, false, read).await
    }

    /// TLSA records of a port (RFC 6698).
    pub async fn tlsa(&self, host: &str, port: u16) -> Result<DnsAnswer<TLSA>, DnsError> {
        let read = |data: &RData| match data {
            RData::TLSA(tlsa) => Some(tlsa.clone()),
            _ => None,
        };
        self.lookup(&format!("_{port}._tcp.{host}"), RecordType::TLSA, false, read)
            .await
    }

    /// TXT records, their strings joined. With `skips_cache`, the DNS server is always asked.
    pub async fn txt(&self, name: &str, skips_cache: bool) -> Result<DnsAnswer<String>, DnsError> {
        let read = |data: &RData| match data {
            RData::TXT(txt) => Some(String::from_utf8_lossy(&txt.txt_data.concat()).into_owned()),
            _ => None,
        };
        self.lookup(name, RecordType::TXT, skips_cache, read).await
    }

    async fn lookup<T>(
        &self,
        name: &str,
        kind: RecordType,
        skips_cache: bool,
        read: impl Fn(&RData) -> Option<T>,
    ) -> Result<DnsAnswer<T>, DnsError> {
        // Without the dot at its end, a name would also be searched in the domain of this machine.
        let name = Name::from_ascii(format!("{name}.")).map_err(|why| unanswered(name, why))?;
        self.records(name, kind, skips_cache, read).await
    }

    /// Records of any type. With `skips_cache`, the DNS server is always asked.
    pub async fn records<T>(
        &self,
        name: Name,
        kind: RecordType,
        skips_cache: bool,
        read: impl Fn(&RData) -> Option<T>,
    ) -> Result<DnsAnswer<T>, DnsError> {
        let query = Query::query(name, kind);
        let cached = match skips_cache {
            true => None,
            false => self.cache.get(&query, Instant::now()),
        };
        let answer = match cached {
            Some(answer) => answer,
            None => self.ask(&query).await,
        };
        match answer {
            Ok(message) => Ok(DnsAnswer::read(&query, &message, read)),
            Err(NetError::Dns(Refusal::NoRecordsFound(none))) => Ok(DnsAnswer {
                records: Vec::new(),
                is_secure: false,
                name_exists: none.response_code != ResponseCode::NXDomain,
                alias_of: None,
            }),
            Err(why) => Err(failure(query.name(), why)),
        }
    }

    /// Asks the DNS server. The future is large: boxed, it neither enlarges cached lookups nor is compiled into each calling crate.
    fn ask<'q>(&'q self, query: &'q Query) -> BoxFuture<'q, Result<Message, NetError>> {
        Box::pin(async move {
            let lookup = async {
                let options = DnsRequestOptions::default();
                match &self.client {
                    Client::Validating(client, _) => client.lookup(query.clone(), options).await,
                    Client::Plain(client) => client.lookup(query.clone(), options).await,
                    Client::Authoritative(client) => client.lookup(query.clone(), options).await,
                }
            };
            let permit = self.permits.acquire().await;
            let answer = timeout(self.lookup_time, lookup).await;
            drop(permit);
            let answer = shortened(answer.unwrap_or(Err(NetError::Timeout)));
            if !matches!(&answer, Ok(message) if is_large(message)) {
                self.cache.insert(query.clone(), answer.clone(), Instant::now());
            }
            answer
        })
    }
}

impl<T> DnsAnswer<T> {
    /// Extracts the queried records from a DNS response, following CNAME aliases.
    fn read(query: &Query, message: &Message, read: impl Fn(&RData) -> Option<T>) -> Self {
        let (mut name, mut is_secure) = (query.name(), true);
        for _ in 0..MAX_ALIASES {
            let alias = message.answers.iter().find_map(|record| match &record.data {
                RData::CNAME(target) if record.name == *name => Some((&target.0, record.proof)),
                _ => None,
            });
            let Some((target, proof)) = alias else { break };
            name = target;
            is_secure &= proof.is_secure();
        }
        let mut records = Vec::new();
        for record in message.answers.iter().filter(|record| record.name == *name) {
            if let Some(value) = read(&record.data) {
                is_secure &= record.proof.is_secure();
                records.push(value);
            }
        }
        Self {
            is_secure: is_secure && !records.is_empty(),
            records,
            name_exists: true,
            alias_of: (name != query.name()).then(|| shown(name)),
        }
    }
}

/// The value of a tag in the only TXT record that begins with `version`. Two such records count as none. RFC 8461 §3.1, RFC 8460 §3
#[must_use]
pub fn policy_tag<'r>(records: &'r [String], version: &str, tag: &str) -> Option<&'r str> {
    let mut matching = records.iter().filter_map(|record| {
        record
            .split_once(';')
            .filter(|(first, _)| first.trim_end() == version)
    });
    let ((_, tags), None) = (matching.next()?, matching.next()) else {
        return None;
    };
    let mut tags = tags.split(';').filter_map(|it| it.split_once('='));
    tags.find(|(name, _)| name.trim() == tag)
        .map(|(_, value)| value.trim())
}

fn failure(name: &Name, why: NetError) -> DnsError {
    match why {
        NetError::Dns(Refusal::DnssecBogus) => DnsError::Bogus(shown(name)),
        NetError::Dns(Refusal::ResponseCode(ResponseCode::Refused)) => {
            DnsError::Refused(name.to_ascii().into())
        }
        why => unanswered(&shown(name), why),
    }
}

fn unanswered(name: &str, why: impl ToString) -> DnsError {
    DnsError::Unanswered {
        name: if name.is_empty() { "the root zone" } else { name }.into(),
        why: why.to_string().into(),
    }
}

fn is_large(message: &Message) -> bool {
    let texts = message.answers.iter().filter_map(|record| match &record.data {
        RData::TXT(txt) => Some(txt.txt_data.iter().map(|text| size_of_val(text) + text.len())),
        _ => None,
    });
    message.answers.len() > MAX_CACHED_RECORDS || texts.flatten().sum::<usize>() > MAX_CACHED_TEXT
}

/// Reduces an answer to the parts that are used, without signatures and additional records.
fn shortened(answer: Result<Lookup, NetError>) -> Result<Message, NetError> {
    match answer {
        Ok(lookup) => {
            let mut message = Message::from(lookup);
            message
                .answers
                .retain(|record| record.record_type() != RecordType::RRSIG);
            message.authorities = Vec::new();
            message.additionals = Vec::new();
            Ok(message)
        }
        Err(NetError::Dns(Refusal::NoRecordsFound(none))) => {
            Err(NoRecords::new(none.query, none.response_code).into())
        }
        Err(why) => Err(why),
    }
}

/// Formats a DNS name in lower-case ASCII, without the trailing dot.
fn shown(name: &Name) -> Box<str> {
    let name = name.to_lowercase().to_ascii();
    name.strip_suffix('.').unwrap_or(&name).into()
}

#[cfg(test)]
mod tests;
