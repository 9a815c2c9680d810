//! DNS lookups. Answers are validated with DNSSEC and tell whether they are secure.
//!
//! An answer without records means that there are none; an error, that this could not be found out. Confusing the two would
//! send mail to the web server of a domain whose MX records are unavailable for a moment.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use config::Config;
use futures_util::future::BoxFuture;
use hickory_resolver::{
    NameServerPool, PoolContext, ResponseCache, TlsConfig, TtlConfig,
    caching_client::CachingClient,
    config::{NameServerConfig, ResolverOpts},
    lookup::Lookup,
    net::{
        DnsError as Refusal, NetError, NoRecords, dnssec::DnssecDnsHandle, runtime::TokioRuntimeProvider,
        xfer::RetryDnsHandle,
    },
    proto::{
        dnssec::{Proof, TrustAnchors},
        op::{DnsRequestOptions, Message, Query, ResponseCode},
        rr::{Name, RData, RecordType, rdata::TLSA},
    },
    system_conf::read_system_conf,
};
use message::DomainName;
use tokio::{sync::Semaphore, time::timeout};

use crate::trust::TrustRoots;

/// How often a query is repeated that got no answer.
const RETRIES: usize = 1;
/// The time for a lookup with all queries for its keys and signatures, in units of [`DnsSettings::timeout`].
const LOOKUP_TIMEOUTS: u32 = 6;
/// Lookups at the same time.
const MAX_LOOKUPS: usize = 128;
/// Answers that are cached, until their TTL ends but at most a day.
const CACHED_ANSWERS: u64 = 4096;
/// Answers with more records are not cached: a hostile zone must not fill the memory.
const MAX_CACHED_RECORDS: usize = 64;
/// The same for the octets of their texts.
const MAX_CACHED_TEXT: usize = 16 << 10;
/// How long it is remembered that there are no records. Validated answers give no time of their own.
const NEGATIVE_TTL: Duration = Duration::from_secs(60);
/// Results of validation that are cached: 4 MB; the default of a million entries took 47 MB after 10,000 domains.
const CACHED_PROOFS: usize = 1024;
/// Aliases (CNAME) that are followed within an answer.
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
}

impl DnsSettings {
    /// The servers of `outbound.dns`, with two seconds for a query.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        Self {
            servers: config.outbound.dns.clone(),
            timeout: Duration::from_secs(2),
            trust_anchors: TrustRoots::current().dns_keys.clone(),
        }
    }
}

/// Why a lookup has no result. All of these are temporary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DnsError {
    /// The answer is forged, the zone is badly signed, or its keys are unavailable.
    #[error("the DNSSEC signatures of {0} cannot be verified")]
    Bogus(Box<str>),
    /// The server does not look up this name; the root zone is `.`.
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
    /// May be empty.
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
    /// Lower ones are tried first.
    pub preference: u16,
    /// The host, without trailing dot and not checked; empty if the domain accepts no mail (RFC 7505).
    pub host: Box<str>,
}

type Servers = RetryDnsHandle<NameServerPool<TokioRuntimeProvider>>;

/// Without a cache of their own: they would keep signatures, and forget that there are no records.
#[derive(Clone)]
enum Client {
    Validating(CachingClient<DnssecDnsHandle<Servers>>),
    Plain(CachingClient<Servers>),
}

/// Looks up DNS records. Clones share the cache. A name without records gives an empty answer, never an error.
#[derive(Clone)]
pub struct Resolver {
    client: Client,
    cache: ResponseCache,
    options: DnsRequestOptions,
    lookup_time: Duration,
    permits: Arc<Semaphore>,
}

impl Resolver {
    /// Without validation nothing is secure, so DANE is not used. That is for servers that remove signatures,
    /// and for private zones, which contradict the signed root.
    ///
    /// # Errors
    /// [`DnsError::NoServer`] if none is configured.
    pub fn new(settings: &DnsSettings, validate: bool) -> Result<Self, DnsError> {
        let unusable = |why: NetError| DnsError::NoServer(why.to_string().into());
        let servers = match settings.servers.is_empty() {
            true => read_system_conf().map_err(unusable)?.0.name_servers,
            false => settings.servers.iter().map(name_server).collect(),
        };
        let mut pool = ResolverOpts::default();
        pool.timeout = settings.timeout;
        pool.attempts = RETRIES;
        pool.negative_min_ttl = Some(NEGATIVE_TTL);
        pool.negative_max_ttl = Some(NEGATIVE_TTL);
        let cache = ResponseCache::new(CACHED_ANSWERS, TtlConfig::from_opts(&pool));
        let context = PoolContext::new(pool, TlsConfig::new().map_err(unusable)?);
        let pool = NameServerPool::from_config(servers, Arc::new(context), TokioRuntimeProvider::default());
        let servers = RetryDnsHandle::new(pool, RETRIES);
        let client = if validate {
            let anchors = Arc::new(settings.trust_anchors.clone());
            let handle = DnssecDnsHandle::with_trust_anchor(servers, anchors);
            Client::Validating(CachingClient::new(
                0,
                handle.validation_cache_size(CACHED_PROOFS),
                true,
            ))
        } else {
            Client::Plain(CachingClient::new(0, servers, true))
        };
        let mut options = DnsRequestOptions::default();
        options.edns_set_dnssec_ok = validate;
        Ok(Self {
            client,
            cache,
            options,
            lookup_time: settings.timeout * LOOKUP_TIMEOUTS,
            permits: Arc::new(Semaphore::new(MAX_LOOKUPS)),
        })
    }

    /// The same with another limit of lookups at the same time.
    #[must_use]
    pub fn with_max_lookups(self, lookups: usize) -> Self {
        let permits = Arc::new(Semaphore::new(lookups));
        Self { permits, ..self }
    }

    /// Whether valid DNSSEC signatures arrive. If not, the DNS server removes them or the clock is wrong, and every signed domain
    /// would seem forged: use a resolver that does not validate.
    ///
    /// # Errors
    /// When the server does not answer.
    pub(crate) async fn check_signatures(&self) -> Result<bool, DnsError> {
        // The root zone is signed and has no MX record. To prove that takes all that a server may have removed.
        match self.lookup("", RecordType::MX, true, |_| Some(())).await {
            Err(DnsError::Bogus(_)) => Ok(false),
            answer => answer.map(|_| true),
        }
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
            // Some DNS servers fail for one of the types.
            (Ok(answer), Err(_)) | (Err(_), Ok(answer)) if !answer.records.is_empty() => Ok(answer),
            (Err(why), _) | (_, Err(why)) => Err(why),
        }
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
            Err(NetError::Dns(Refusal::DnssecBogus | Refusal::Nsec { .. })) => {
                Err(DnsError::Bogus(shown(query.name())))
            }
            Err(NetError::Dns(Refusal::ResponseCode(ResponseCode::Refused))) => {
                Err(DnsError::Refused(query.name().to_ascii().into()))
            }
            Err(why) => Err(unanswered(&shown(query.name()), why)),
        }
    }

    /// Asks the DNS server. The future is large: boxed, it neither enlarges cached lookups nor is compiled into each calling crate.
    fn ask<'q>(&'q self, query: &'q Query) -> BoxFuture<'q, Result<Message, NetError>> {
        Box::pin(async move {
            let lookup = async {
                match &self.client {
                    Client::Validating(client) => client.lookup(query.clone(), self.options).await,
                    Client::Plain(client) => client.lookup(query.clone(), self.options).await,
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
    /// Follows the aliases to the records.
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

fn name_server(address: &SocketAddr) -> NameServerConfig {
    let mut server = NameServerConfig::udp_and_tcp(address.ip());
    for connection in &mut server.connections {
        connection.port = address.port();
    }
    server
}

/// What is used of an answer, without signatures and additional records.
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
        // A proof with more NSEC3 iterations than are computed is as good as none (RFC 9276 §3.2).
        Err(NetError::Dns(Refusal::Nsec {
            query,
            response,
            proof: Proof::Insecure,
            ..
        })) => {
            let mut message = response.into_message();
            if message.answers.is_empty() {
                return Err(NoRecords::new(query, message.metadata.response_code).into());
            }
            for record in &mut message.answers {
                record.proof = Proof::Insecure;
            }
            message.authorities = Vec::new();
            message.additionals = Vec::new();
            Ok(message)
        }
        Err(why) => Err(why),
    }
}

/// In lower case and ASCII, without trailing dot.
fn shown(name: &Name) -> Box<str> {
    let name = name.to_lowercase().to_ascii();
    name.strip_suffix('.').unwrap_or(&name).into()
}

#[cfg(test)]
mod tests;
