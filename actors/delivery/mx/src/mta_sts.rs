//! MTA-STS (RFC 8461): a domain says over HTTPS which mail servers it has, and that their certificates must be valid.
//!
//! Policies are kept until they expire, also over a restart.

use std::{collections::HashMap, sync::Arc, time::Duration};

use config::HttpsUrl;
use hyper::{StatusCode, header};
use message::{DomainName, Timestamp};
use net::{HttpsClient, HttpsError, Resolver, TlsClient, TlsFailure, policy_tag};
use parking_lot::{Mutex, MutexGuard};
use runtime::{clock::is_due, node::Node};
use store::{
    command::{Command, Save},
    key::{SYSTEM_TENANT, outbound::STS_POLICIES},
    read::outbound::all_saved,
    record::outbound::StsPolicyText,
    store::Store,
};
use tokio::sync::OnceCell;

/// The most MX patterns in an MTA-STS policy. Providers have up to ten.
const MAX_PATTERNS: usize = 64;
/// The longest time that a policy is kept: a year. RFC 8461 §3.2
const MAX_AGE: u32 = 31_557_600;
/// The most MTA-STS policies in the cache. Above this, the oldest is evicted, and fetched again when it is needed.
const MAX_KEPT: usize = 4096;
/// After a failure, the policy is not asked for again within this time. RFC 8461 §3.3
const RETRY_TIME: Duration = Duration::from_secs(300);
const PATH: &str = "/.well-known/mta-sts.txt";

/// What the sender does with a host that breaks the policy. RFC 8461 §5
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StsMode {
    /// Mail is not sent to such a host.
    Enforce,
    /// Mail is sent to such a host, and the failure is reported.
    Testing,
    /// Mail is sent to any host, because the domain has withdrawn its policy.
    None,
}

/// The policy of a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StsPolicy {
    /// The policy id that DNS had when the policy was fetched. A different id announces a new policy.
    pub id: Box<str>,
    /// When the policy was fetched.
    pub fetched: Timestamp,
    /// For how many seconds the policy is valid.
    pub max_age: u32,
    /// What happens to mail for hosts that break the policy.
    pub mode: StsMode,
    /// The names of the mail servers in lower case; the first label may be `*`.
    pub hosts: Vec<Box<str>>,
}

impl StsPolicy {
    /// Parses a policy. RFC 8461 §3.2
    pub fn parse(StsPolicyText { id, fetched, text }: &StsPolicyText) -> Result<Self, TlsFailure> {
        let malformed = TlsFailure::PolicyMalformed;
        let (mut is_known, mut mode, mut max_age, mut hosts) = (false, None, None, Vec::new());
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let (key, value) = line.split_once(':').ok_or(malformed("a line without a colon"))?;
            match (key.trim(), value.trim()) {
                ("version", value) => is_known = value == "STSv1",
                ("mode", value) if mode.is_none() => {
                    mode = Some(match value {
                        "enforce" => StsMode::Enforce,
                        "testing" => StsMode::Testing,
                        "none" => StsMode::None,
                        _ => return Err(malformed("an unknown mode")),
                    });
                }
                ("max_age", value) if max_age.is_none() => {
                    let seconds: u64 = value.parse().map_err(|_| malformed("max_age is not a number"))?;
                    max_age = Some(u32::try_from(seconds).unwrap_or(MAX_AGE).min(MAX_AGE));
                }
                ("mx", _) if hosts.len() == MAX_PATTERNS => return Err(malformed("too many hosts")),
                ("mx", value) => hosts.push(value.trim_end_matches('.').to_ascii_lowercase().into()),
                _ => {} // Unknown fields, and repeated ones.
            }
        }
        let mode = mode.ok_or(malformed("no mode"))?;
        if !is_known {
            return Err(malformed("not version STSv1"));
        }
        if hosts.is_empty() && mode != StsMode::None {
            return Err(malformed("no hosts"));
        }
        Ok(Self {
            id: id.as_str().into(),
            fetched: *fetched,
            max_age: max_age.ok_or(malformed("no max_age"))?,
            mode,
            hosts,
        })
    }

    /// Whether the policy lists this host. RFC 8461 §4.1
    #[must_use]
    pub fn allows(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        let parent = host.split_once('.').map(|(_, parent)| parent);
        self.hosts.iter().any(|pattern| match pattern.strip_prefix("*.") {
            Some(pattern) => parent == Some(pattern),
            None => **pattern == *host,
        })
    }

    fn has_expired(&self, now: Timestamp) -> bool {
        now.since(self.fetched) >= Duration::from_secs(self.max_age.into())
    }

    /// The age at which the policy is fetched again: half of its `max_age`.
    fn renewal_time(&self) -> Duration {
        Duration::from_secs((self.max_age / 2).into())
    }
}

/// The result of [`MtaSts::look_up`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StsLookup {
    /// The policy in force.
    pub policy: Option<Arc<StsPolicy>>,
    /// Why a policy that the domain announces could not be fetched. Mail is sent under the previous policy, or without one.
    pub failure: Option<TlsFailure>,
}

/// Fetches and keeps policies.
pub struct MtaSts {
    node: Node,
    tls: TlsClient,
    port: u16,
    /// The cached policies, which are loaded from the store at their first use.
    kept: OnceCell<Mutex<Policies>>,
    failures: Mutex<HashMap<DomainName, LastFailure>>,
}

type Policies = HashMap<DomainName, Arc<StsPolicy>>;

/// When a policy could not be fetched, the id that was announced, and the reason.
type LastFailure = (Timestamp, Box<str>, TlsFailure);

impl MtaSts {
    /// Makes an empty cache of policies. `port` is the HTTPS port, which is 443 except in tests.
    #[must_use]
    pub fn new(node: Node, tls: TlsClient, port: u16) -> Self {
        Self {
            node,
            tls,
            port,
            kept: OnceCell::new(),
            failures: Mutex::default(),
        }
    }

    /// The policies that are kept. The first call reads them from the store.
    pub(crate) async fn kept(&self) -> MutexGuard<'_, Policies> {
        let load = || async { Mutex::new(self.saved().await) };
        self.kept.get_or_init(load).await.lock()
    }

    /// Reads the policies that other nodes have saved.
    pub async fn read_again(&self) {
        let saved = self.saved().await;
        if !saved.is_empty() {
            *self.kept().await = saved;
        }
    }

    async fn saved(&self) -> Policies {
        let read = |store: &Store| all_saved(&store.snapshot(), &STS_POLICIES, SYSTEM_TENANT, None, MAX_KEPT);
        let saved = self
            .node
            .try_read(read)
            .await
            .map(|page| page.rows)
            .unwrap_or_else(|why| {
                tracing::error!(target: "angarium::outbound", %why, "cannot read the MTA-STS policies");
                Vec::new()
            });
        let policies = saved.into_iter().filter_map(|(domain, saved)| {
            Some((domain.parse().ok()?, Arc::new(StsPolicy::parse(&saved).ok()?)))
        });
        policies.collect()
    }

    /// Finds the policy of a domain.
    ///
    /// With `is_last`, the DNS cache is bypassed: before mail bounces because of a policy, a newer policy must be looked for (RFC
    /// 8461 §5.1).
    pub async fn look_up(
        &self,
        dns: &Resolver,
        domain: &DomainName,
        allow_private: bool,
        is_last: bool,
        now: Timestamp,
    ) -> StsLookup {
        let kept = self.kept().await.get(domain).cloned();
        let kept = kept.filter(|policy| !policy.has_expired(now));
        let answer = dns.txt(&format!("_mta-sts.{domain}"), is_last).await;
        // If the record is missing or unavailable, the policy that is kept stays in force (§3.1).
        let id = answer.ok().and_then(|answer| announced_id(&answer.records));
        let unchanged = |failure| StsLookup {
            policy: kept.clone(),
            failure,
        };
        let Some(id) = id else {
            return unchanged(None);
        };
        // A policy is fetched again before it expires, so that an attacker cannot wait for its expiry.
        if let Some(policy) = &kept
            && policy.id == id
            && !is_due(policy.fetched + policy.renewal_time(), policy.renewal_time(), now)
        {
            return unchanged(None);
        }
        let failed = self.failures.lock().get(domain).cloned();
        if let Some((at, failed_id, failure)) = failed
            && failed_id == id
            && !is_due(at + RETRY_TIME, RETRY_TIME, now)
            && !is_last
        {
            return unchanged(Some(failure));
        }
        match Box::pin(self.fetch(dns, domain, allow_private, &id, now)).await {
            Ok((policy, text)) => {
                let policy = Arc::new(policy);
                self.keep(domain, &policy, &text).await;
                StsLookup {
                    policy: Some(policy),
                    failure: None,
                }
            }
            Err(failure) => {
                let failed = (now, id, failure.clone());
                keep(&mut self.failures.lock(), domain.clone(), failed, |failed| {
                    failed.0
                });
                unchanged(Some(failure))
            }
        }
    }

    async fn keep(&self, domain: &DomainName, policy: &Arc<StsPolicy>, text: &StsPolicyText) {
        let by_age = |policy: &Arc<StsPolicy>| policy.fetched;
        let removed = keep(
            &mut *self.kept().await,
            domain.clone(),
            Arc::clone(policy),
            by_age,
        );
        let removed = removed.map(|removed| Save::delete(&STS_POLICIES, SYSTEM_TENANT, removed.as_str()));
        let new = Save::new(&STS_POLICIES, SYSTEM_TENANT, domain.as_str(), text);
        for save in removed.into_iter().chain(new.ok()) {
            if let Err(why) = self.node.propose(Command::Save(save)).await {
                tracing::warn!(target: "angarium::outbound", %domain, %why, "cannot save an MTA-STS policy");
            }
        }
    }

    /// Fetches the policy that is announced with `id`, and does not keep it.
    pub async fn fetch(
        &self,
        dns: &Resolver,
        domain: &DomainName,
        allow_private: bool,
        id: &str,
        now: Timestamp,
    ) -> Result<(StsPolicy, StsPolicyText), TlsFailure> {
        let url = HttpsUrl {
            host: format!("mta-sts.{domain}"),
            port: self.port,
            path: PATH.to_owned(),
        };
        let https = HttpsClient {
            dns,
            tls: &self.tls,
            allow_private,
        };
        let response = https.request(&url, None).await.map_err(|why| match why {
            HttpsError::Unavailable(why) => TlsFailure::PolicyUnavailable(why),
            HttpsError::Untrusted(why) => TlsFailure::PolicyUntrusted(Box::new(why)),
        })?;
        if response.status() != StatusCode::OK {
            let why = format!("the web server replied {}", response.status());
            return Err(TlsFailure::PolicyUnavailable(why.into()));
        }
        // Require `text/plain`, because some web servers let users upload images and pages under any name.
        let kind = response.headers().get(header::CONTENT_TYPE);
        if !kind.is_some_and(|kind| kind.as_bytes().to_ascii_lowercase().starts_with(b"text/plain")) {
            return Err(TlsFailure::PolicyMalformed("it is not plain text"));
        }
        let text = String::from_utf8(response.into_body().into());
        let text = StsPolicyText {
            id: id.to_owned(),
            fetched: now,
            text: text.map_err(|_| TlsFailure::PolicyMalformed("it is not UTF-8"))?,
        };
        Ok((StsPolicy::parse(&text)?, text))
    }
}

/// The id of the only valid TXT record. RFC 8461 §3.1
pub fn announced_id(records: &[String]) -> Option<Box<str>> {
    let id = policy_tag(records, "v=STSv1", "id")?;
    let is_valid = (1..=32).contains(&id.len()) && id.bytes().all(|octet| octet.is_ascii_alphanumeric());
    is_valid.then(|| id.into())
}

/// Adds a value. If there are too many, removes the oldest and returns its domain.
fn keep<V>(
    map: &mut HashMap<DomainName, V>,
    domain: DomainName,
    value: V,
    age: impl Fn(&V) -> Timestamp,
) -> Option<DomainName> {
    map.insert(domain, value);
    if map.len() <= MAX_KEPT {
        return None;
    }
    let oldest = map.iter().min_by_key(|(_, value)| age(value));
    let oldest = oldest.map(|(domain, _)| domain.clone())?;
    map.remove(&oldest);
    Some(oldest)
}

#[cfg(test)]
mod tests;
