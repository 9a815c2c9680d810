//! SPF: whether a domain allows an address to send its mail. RFC 7208

mod macros;
mod record;

use std::{net::IpAddr, pin::Pin, sync::Arc};

use message::Timestamp;

use crate::dns::{MAX_NAME, dotted, is_within, normal_name, records, texts};
use crate::{AuthResult, Dns, DnsFailure, DnsRecord, RecordType, reverse_name};
use macros::MacroString;
use record::{Mechanism, Prefixes, SpfRecord};

/// The most SPF terms that need a DNS lookup. RFC 7208 §4.6.4 sets this and the next two limits.
const MAX_DNS_TERMS: u8 = 10;
/// The most SPF terms whose DNS lookup finds nothing.
const MAX_VOID_LOOKUPS: u8 = 2;
/// The most names from MX or PTR records whose addresses are looked up for a term.
const MAX_HOSTS: usize = 10;
/// The longest explanation, in bytes. It must fit into an SMTP reply.
const MAX_EXPLANATION: usize = 300;

/// Who sends a message.
#[derive(Debug, Clone, Copy)]
pub struct Client<'a> {
    /// The IP address of the connected client.
    pub address: IpAddr,
    /// The client's name in EHLO.
    pub helo: &'a str,
    /// The return path without angle brackets; may be empty.
    pub sender: &'a str,
    /// The name of this host.
    pub receiver: &'a str,
    /// The time, which an explanation may name.
    pub now: Timestamp,
}

/// The result of SPF.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spf {
    /// What the domain says about the client.
    pub outcome: AuthResult,
    /// The domain; empty if the client has named none.
    pub domain: String,
    /// Whether `domain` is the name in EHLO, because the return path is empty.
    pub is_helo: bool,
    /// The domain's own words about a failure, in printable ASCII.
    pub explanation: Option<String>,
}

/// Checks the return path, or the name in EHLO if there is none. RFC 7208 §2.4
pub async fn check_spf(dns: &impl Dns, client: &Client<'_>) -> Spf {
    let is_helo = client.sender.is_empty();
    let (local, domain) = client.sender.rsplit_once('@').unwrap_or(("", client.sender));
    let domain = normal_name(if is_helo { client.helo } else { domain });
    let mut evaluation = Evaluation {
        dns,
        client,
        address: client.address.to_canonical(),
        local: if local.is_empty() { "postmaster" } else { local },
        sender_domain: &domain,
        terms: 0,
        void_lookups: 0,
        client_names: None,
        explanation: None,
    };
    let (Ok(outcome) | Err(outcome)) = evaluation.check_host(&domain, true).await;
    let explanation = evaluation.explanation;
    Spf {
        outcome,
        domain,
        is_helo,
        explanation,
    }
}

/// The result of one step of the SPF evaluation. The error is `TempError` or `PermError`, and ends the evaluation.
type Step<T> = Result<T, AuthResult>;

struct Evaluation<'a, D> {
    dns: &'a D,
    client: &'a Client<'a>,
    /// The client's IP address; an IPv4-mapped address is converted to IPv4. RFC 7208 §5
    address: IpAddr,
    local: &'a str,
    sender_domain: &'a str,
    terms: u8,
    void_lookups: u8,
    /// The client's validated reverse DNS names. They are looked up once, when first needed.
    client_names: Option<Vec<String>>,
    explanation: Option<String>,
}

impl<D: Dns> Evaluation<'_, D> {
    /// Evaluates the SPF record of a domain: the function `check_host()` of RFC 7208 §4.
    async fn check_host(&mut self, domain: &str, explains: bool) -> Step<AuthResult> {
        if !domain.contains('.') {
            return Ok(AuthResult::None);
        }
        let answer = records(self.dns, domain, RecordType::Txt).await?;
        let Some(record) = SpfRecord::select(&answer)? else {
            return Ok(AuthResult::None);
        };
        for (outcome, mechanism) in &record.directives {
            if self.matches(mechanism, domain).await? {
                if explains
                    && *outcome == AuthResult::Fail
                    && let Some(name) = &record.explanation
                {
                    self.explanation = self.explain(name, domain).await;
                }
                return Ok(*outcome);
            }
        }
        match &record.redirect {
            Some(name) => self.follow(name, domain, explains).await,
            None => Ok(AuthResult::Neutral),
        }
    }

    /// Evaluates the record that `include` or `redirect` names. [`MAX_DNS_TERMS`] bounds the recursion.
    fn follow<'a>(
        &'a mut self,
        name: &'a MacroString<'a>,
        domain: &'a str,
        explains: bool,
    ) -> Pin<Box<dyn Future<Output = Step<AuthResult>> + Send + 'a>> {
        Box::pin(async move {
            let target = self.target(name, domain).await?;
            match self.check_host(&target, explains).await? {
                AuthResult::None => Err(AuthResult::PermError),
                outcome => Ok(outcome),
            }
        })
    }

    /// Whether the client matches an SPF mechanism. RFC 7208 §5
    async fn matches(&mut self, mechanism: &Mechanism<'_>, domain: &str) -> Step<bool> {
        Ok(match mechanism {
            Mechanism::All => true,
            Mechanism::Network(network, prefixes) => prefixes.matches(*network, self.address),
            Mechanism::Include(name) => self.follow(name, domain, false).await? == AuthResult::Pass,
            Mechanism::Exists(name) => !self.lookup(name, domain, RecordType::A).await?.is_empty(),
            Mechanism::A(name, prefixes) => {
                let addresses = self.lookup(name, domain, self.address_type()).await?;
                self.is_among(&addresses, *prefixes)
            }
            Mechanism::Mx(name, prefixes) => {
                let hosts = self.lookup(name, domain, RecordType::Mx).await?;
                if hosts.len() > MAX_HOSTS {
                    return Err(AuthResult::PermError);
                }
                for host in hosts.iter() {
                    if let DnsRecord::Name(host) = host
                        && self.is_host(host, *prefixes).await?
                    {
                        return Ok(true);
                    }
                }
                false
            }
            Mechanism::Ptr(name) => {
                let target = self.target(name, domain).await?;
                self.client_names()
                    .await
                    .iter()
                    .any(|name| is_within(name, &target))
            }
        })
    }

    /// Counts an SPF term against the limit of DNS lookups, and returns the domain name to look up, with its macros expanded.
    async fn target(&mut self, name: &MacroString<'_>, domain: &str) -> Step<String> {
        count(&mut self.terms, MAX_DNS_TERMS)?;
        Ok(shortened(&self.expand(name, domain).await))
    }

    async fn lookup(
        &mut self,
        name: &MacroString<'_>,
        domain: &str,
        kind: RecordType,
    ) -> Step<Arc<[DnsRecord]>> {
        let answer = records(self.dns, &self.target(name, domain).await?, kind).await?;
        if answer.is_empty() {
            count(&mut self.void_lookups, MAX_VOID_LOOKUPS)?;
        }
        Ok(answer)
    }

    const fn address_type(&self) -> RecordType {
        match self.address {
            IpAddr::V4(_) => RecordType::A,
            IpAddr::V6(_) => RecordType::Aaaa,
        }
    }

    fn is_among(&self, addresses: &[DnsRecord], prefixes: Prefixes) -> bool {
        addresses
            .iter()
            .any(|it| matches!(it, DnsRecord::Address(network) if prefixes.matches(*network, self.address)))
    }

    async fn is_host(&self, host: &str, prefixes: Prefixes) -> Result<bool, DnsFailure> {
        Ok(self.is_among(&records(self.dns, host, self.address_type()).await?, prefixes))
    }

    /// The client's reverse DNS names that resolve back to its address. Errors of DNS are ignored here. RFC 7208 §5.5
    async fn client_names(&mut self) -> &[String] {
        if self.client_names.is_none() {
            let answer = records(self.dns, &reverse_name(self.address), RecordType::Ptr).await;
            let mut names = Vec::new();
            for record in answer.unwrap_or_default().iter().take(MAX_HOSTS) {
                if let DnsRecord::Name(name) = record
                    && self.is_host(name, Prefixes::WHOLE).await == Ok(true)
                {
                    names.push(name.clone());
                }
            }
            self.client_names = Some(names);
        }
        self.client_names.as_deref().unwrap_or_default()
    }

    /// Fetches the domain's explanation for a failure. After any error there is no explanation. RFC 7208 §6.2
    async fn explain(&mut self, name: &MacroString<'_>, domain: &str) -> Option<String> {
        let name = shortened(&self.expand(name, domain).await);
        let answer = records(self.dns, &name, RecordType::Txt).await.ok()?;
        let text = texts(&answer).next().filter(|_| answer.len() == 1)?;
        let text = MacroString::text(str::from_utf8(text).ok()?)?;
        let text = self.expand(&text, domain).await;
        macros::is_printable(&text).then(|| text.chars().take(MAX_EXPLANATION).collect())
    }

    /// Expands the SPF macros in a text. RFC 7208 §7.2
    async fn expand(&mut self, text: &MacroString<'_>, domain: &str) -> String {
        if text.uses(b'p') {
            self.client_names().await;
        }
        text.expand(|letter| match letter {
            b's' => format!("{}@{}", self.local, self.sender_domain),
            b'l' => self.local.to_owned(),
            b'o' => self.sender_domain.to_owned(),
            b'i' => dotted(self.address).0,
            b'v' => dotted(self.address).1.to_owned(),
            b'h' => self.client.helo.to_owned(),
            b'c' => self.address.to_string(),
            b'r' => self.client.receiver.to_owned(),
            b't' => self.client.now.as_secs().to_string(),
            b'p' => {
                let names = self.client_names.iter().flatten();
                let best = names.min_by_key(|name| (*name != domain, !is_within(name, domain)));
                best.map_or("unknown", String::as_str).to_owned()
            }
            _ => domain.to_owned(),
        })
    }
}

fn count(counter: &mut u8, limit: u8) -> Step<()> {
    *counter += 1;
    (*counter <= limit).then_some(()).ok_or(AuthResult::PermError)
}

/// A name that is too long loses labels on the left. RFC 7208 §7.3
fn shortened(name: &str) -> String {
    let mut name = name.strip_suffix('.').unwrap_or(name);
    while name.len() > MAX_NAME {
        name = name.split_once('.').unwrap_or_default().1;
    }
    name.to_ascii_lowercase()
}
