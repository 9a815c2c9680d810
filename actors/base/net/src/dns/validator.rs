//! Decides whether an answer is secure, unsigned or forged (DNSSEC).
//!
//! A trusted DNS server that validates says so with the AD bit. For any other, hickory verifies the signatures and most proofs
//! that there are no records. Wildcards, aliases and unsigned zones are judged here: hickory 0.26 takes some of them for forged.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use config::Dnssec;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use hickory_resolver::{
    net::{
        DnsError as Refusal, DnsHandle, NetError, dnssec::DnssecDnsHandle, runtime::TokioRuntimeProvider,
        xfer::FirstAnswer as _,
    },
    proto::{
        dnssec::{Proof, TrustAnchors, rdata::DNSSECRData},
        op::{DnsRequest, DnsRequestOptions, DnsResponse, Message, Query, ResponseCode},
        rr::{Name, RData, Record, RecordType},
        serialize::binary::BinDecodable as _,
    },
};
use parking_lot::{Mutex, MutexGuard};

use super::{
    DnsSettings, MAX_ALIASES,
    denials::{Denials, is_delegation, signature},
    servers::{NameServer, NameServers},
};

/// The most validation results that are cached, which take 4 MB. The default of a million entries took 47 MB after 10,000 domains.
const CACHED_PROOFS: usize = 1024;
/// How long it is remembered whether a server validates.
const VALIDATES_TIME: Duration = Duration::from_secs(60);
/// How long it is remembered that no signatures arrive. Short, because mail is sent without DANE meanwhile.
const UNSIGNED_TIME: Duration = Duration::from_secs(1);

/// Validates DNSSEC. In its responses, the `proof` of each record tells whether the record is secure. A forged response is an
/// error.
#[derive(Clone)]
pub(super) struct Validator {
    servers: NameServers,
    verifier: DnssecDnsHandle<WithoutZoneSearch>,
    anchors: Arc<TrustAnchors>,
    mode: Dnssec,
    probes: Arc<Mutex<Probes>>,
}

/// Cached results of probing the DNS servers for DNSSEC support, with the time of each probe.
#[derive(Default)]
struct Probes {
    validates: HashMap<SocketAddr, (bool, Instant)>,
    unsigned_at: Option<Instant>,
}

/// What a signed zone proves about a child name, one label below a name that is known to be in the zone.
#[derive(Debug, PartialEq, Eq)]
enum Child {
    /// The child name is in the same zone.
    SameZone,
    SignedZone,
    UnsignedZone,
    /// The child name does not exist, or the response proves nothing.
    Unproven,
}

impl Validator {
    pub(super) fn new(servers: NameServers, settings: &DnsSettings) -> Self {
        let anchors = Arc::new(settings.trust_anchors.clone());
        let verifier =
            DnssecDnsHandle::with_trust_anchor(WithoutZoneSearch(servers.clone()), Arc::clone(&anchors));
        Self {
            servers,
            verifier: verifier.validation_cache_size(CACHED_PROOFS),
            anchors,
            mode: settings.dnssec,
            probes: Arc::default(),
        }
    }

    /// Whether DNSSEC can be used: not if the server removes signatures, or has a root zone with unknown keys.
    ///
    /// # Errors
    /// When a lookup fails or a signature is invalid. Both may be temporary, so neither is a reason to do without DNSSEC.
    pub(super) async fn has_signatures(&self) -> Result<bool, NetError> {
        if self
            .probes()
            .unsigned_at
            .is_some_and(|at| at.elapsed() < UNSIGNED_TIME)
        {
            return Ok(false);
        }

        // The root zone is signed and has no MX record. Proving that needs all the DNSSEC records that a server might strip.
        let query = Query::query(Name::root(), RecordType::MX);
        let (server, response) = self.servers.ask(&request(query.clone())).await?;
        if self.relies_on(server).await {
            return Ok(true);
        }
        if is_signed(&response) && self.knows_root_key().await? {
            return self.verify(&query).await.map(|_| true);
        }

        let is_news = self.probes().unsigned_at.replace(Instant::now()).is_none();
        if is_news {
            tracing::warn!(
                target: "angarium::outbound",
                server = %server.address,
                "the DNS server removes DNSSEC signatures, or its root zone has unknown keys: mail is sent without DANE",
            );
        }
        Ok(false)
    }

    async fn knows_root_key(&self) -> Result<bool, NetError> {
        let query = Query::query(Name::root(), RecordType::DNSKEY);
        let (_, response) = self.servers.ask(&request(query)).await?;
        Ok(response.answers.iter().any(|record| match &record.data {
            RData::DNSSEC(DNSSECRData::DNSKEY(key)) => self.anchors.contains(key.public_key()),
            _ => false,
        }))
    }

    async fn answer(&self, query: Query) -> Result<DnsResponse, NetError> {
        let (server, response) = self.servers.ask(&request(query.clone())).await?;
        if self.relies_on(server).await {
            let proof = if response.authentic_data {
                Proof::Secure
            } else {
                Proof::Insecure
            };
            return Ok(with_proof(response, proof));
        }

        let mut failure = Refusal::DnssecBogus.into();
        if is_signed(&response) {
            match self.verify(&query).await {
                Ok(verified) => return Ok(verified),
                Err(why) => failure = why,
            }
        }

        if self.is_unsigned(query.name()).await? {
            return Ok(with_proof(response, Proof::Insecure));
        }
        Err(failure)
    }

    /// Whether the server is trusted and validates DNSSEC. If it did not validate, a missing AD bit would mean nothing.
    async fn relies_on(&self, server: &NameServer) -> bool {
        let is_trusted = match self.mode {
            Dnssec::Auto => server.address.ip().to_canonical().is_loopback(),
            Dnssec::Trust => true,
            Dnssec::Validate | Dnssec::Off => false,
        };
        if !is_trusted {
            return false;
        }

        let known = self.probes().validates.get(&server.address).copied();
        if let Some((validates, _)) = known.filter(|(_, at)| at.elapsed() < VALIDATES_TIME) {
            return validates;
        }

        let root = server
            .ask(request(Query::query(Name::root(), RecordType::SOA)))
            .await;
        let validates = root.is_ok_and(|response| response.authentic_data);
        self.probes()
            .validates
            .insert(server.address, (validates, Instant::now()));
        validates
    }

    /// Looks up a query, and returns only the records that DNSSEC signatures prove. If these end with a CNAME, the caller must look up
    /// its target.
    async fn verify(&self, query: &Query) -> Result<DnsResponse, NetError> {
        let (mut response, denial) = self.verify_signatures(query.clone()).await?;

        if !response.answers.is_empty() {
            response.answers = proven_records(query, &response);
            if response.answers.is_empty() {
                return Err(Refusal::DnssecBogus.into());
            }
            response.metadata.response_code = ResponseCode::NoError;
            return Ok(with_proof(response, Proof::Secure));
        }

        // `Proof::Insecure` means that the proof has more NSEC3 iterations than are computed, so the zone counts as unsigned. RFC
        // 9276 §3.2
        if !matches!(denial, Proof::Secure | Proof::Insecure) {
            if !proves_no_records(query, &response) {
                return Err(Refusal::DnssecBogus.into());
            }
            // The response code is not signed, and some servers say NXDOMAIN of a name that their own proof shows to exist.
            response.metadata.response_code = ResponseCode::NoError;
        }
        Ok(with_proof(response, Proof::Secure))
    }

    /// Has hickory verify a lookup. Returns the response, in which validly signed records are marked, and hickory's verdict on its NSEC
    /// or NSEC3 records.
    async fn verify_signatures(&self, query: Query) -> Result<(DnsResponse, Proof), NetError> {
        match self.verifier.send(request(query)).first_answer().await {
            Ok(response) => Ok((response, Proof::Secure)),
            Err(NetError::Dns(Refusal::Nsec { response, proof, .. })) => Ok((*response, proof)),
            Err(why) => Err(why),
        }
    }

    /// Whether the name is proven to be in an unsigned zone. Goes down from the root, so only signed zones are asked: the servers
    /// of an unsigned one may fail every query that they do not expect.
    async fn is_unsigned(&self, name: &Name) -> Result<bool, NetError> {
        let mut zone = Name::root();
        for labels in 1..=name.iter().count() {
            let child = name.trim_to(labels);
            let query = Query::query(child.clone(), RecordType::DS);
            let (response, _) = self.verify_signatures(query).await?;

            match Child::of(&response, &zone, &child) {
                Child::SameZone => {}
                Child::SignedZone => zone = child,
                Child::UnsignedZone => return Ok(true),
                Child::Unproven => return Ok(false),
            }
        }
        Ok(false)
    }

    fn probes(&self) -> MutexGuard<'_, Probes> {
        self.probes.lock()
    }
}

impl DnsHandle for Validator {
    type Response = BoxStream<'static, Result<DnsResponse, NetError>>;
    type Runtime = TokioRuntimeProvider;

    fn send(&self, request: DnsRequest) -> Self::Response {
        let validator = self.clone();
        let query = request.queries.first().cloned();
        stream::once(async move { validator.answer(query.ok_or("a request has no query")?).await }).boxed()
    }
}

impl Child {
    /// Reads the response to a query for DS records. RFC 4035 §5.2, RFC 5155 §8.9
    fn of(response: &Message, zone: &Name, child: &Name) -> Self {
        if is_proven(response, child, RecordType::DS) {
            let has_known_key = response.answers.iter().any(|record| match &record.data {
                RData::DNSSEC(DNSSECRData::DS(key)) if record.name == *child => {
                    key.algorithm().is_supported() && key.digest_type().is_supported()
                }
                _ => false,
            });
            return if has_known_key {
                Self::SignedZone
            } else {
                Self::UnsignedZone
            };
        }

        let denials = Denials::new(response, zone);
        match denials.types_of(child) {
            Some(types) if types.contains(&RecordType::DS) => Self::Unproven,
            Some(types) if is_delegation(&types) => Self::UnsignedZone,
            Some(_) => Self::SameZone,
            None if denials.is_opted_out(child) || denials.is_too_costly => Self::UnsignedZone,
            None => Self::Unproven,
        }
    }
}

/// The DNS servers as hickory's verifier sees them, with its zone search blocked. For each unsigned record the verifier would
/// search the zone with NS queries, which the servers of some zones never answer. [`Validator::is_unsigned`] needs no such queries.
#[derive(Clone)]
struct WithoutZoneSearch(NameServers);

impl DnsHandle for WithoutZoneSearch {
    type Response = BoxStream<'static, Result<DnsResponse, NetError>>;
    type Runtime = TokioRuntimeProvider;

    fn send(&self, request: DnsRequest) -> Self::Response {
        // The verifier sets AD in every query whose answer it will verify.
        let asks_for_servers = request.queries.iter().any(|it| it.query_type() == RecordType::NS);
        if asks_for_servers && !request.authentic_data {
            return stream::iter([Err("zones are not searched".into())]).boxed();
        }
        self.0.send(request)
    }
}

/// Asks for signatures, and for the AD bit.
fn request(query: Query) -> DnsRequest {
    let mut options = DnsRequestOptions::default();
    options.edns_set_dnssec_ok = true;

    let mut request = DnsRequest::from_query(query, options);
    request.metadata.authentic_data = true;
    request
}

fn is_signed(response: &Message) -> bool {
    let mut records = response.answers.iter().chain(&response.authorities);
    records.any(|record| record.record_type() == RecordType::RRSIG)
}

/// Keeps only the answer section of a response, and marks all its records with `proof`.
fn with_proof(mut response: DnsResponse, proof: Proof) -> DnsResponse {
    response.authorities.clear();
    response.additionals.clear();
    for record in &mut response.answers {
        record.proof = proof;
    }
    response
}

/// The chain of CNAME records that begins at the queried name, and the records at its end, as far as DNSSEC proves them.
fn proven_records(query: &Query, response: &Message) -> Vec<Record> {
    let mut proven = Vec::new();
    let mut name = query.name();
    for _ in 0..MAX_ALIASES {
        let records = response.answers.iter().filter(|record| record.name == *name);
        if is_proven(response, name, query.query_type()) {
            proven.extend(
                records
                    .filter(|it| it.record_type() == query.query_type())
                    .cloned(),
            );
            break;
        }

        let alias = records.into_iter().find_map(|record| match &record.data {
            RData::CNAME(target) => Some((record, &target.0)),
            _ => None,
        });
        let Some((alias, target)) = alias else { break };
        if !is_proven(response, name, RecordType::CNAME) && !follows_from_dname(response, name, target) {
            break;
        }

        proven.push(alias.clone());
        name = target;
    }
    proven
}

/// Whether the answers with this name and type are signed. If a wildcard has made them, no closer name may exist. RFC 4035 §5.3.4
fn is_proven(response: &Message, name: &Name, kind: RecordType) -> bool {
    let Some(signature) = signature(&response.answers, name, kind) else {
        return false;
    };
    let signed = signature.input();
    if signed.num_labels >= name.num_labels() {
        return true;
    }

    let next_closer = name.trim_to(usize::from(signed.num_labels) + 1);
    Denials::new(response, &signed.signer_name).excludes(&next_closer)
}

/// Whether a signed DNAME record makes this alias, which then has no signature of its own. RFC 6672 §5.3.1
fn follows_from_dname(response: &Message, name: &Name, target: &Name) -> bool {
    let substituted = |record: &Record| {
        let RData::Unknown {
            code: RecordType::DNAME,
            rdata,
        } = &record.data
        else {
            return None;
        };
        let is_above = record.name != *name && record.name.zone_of(name);
        if !is_above || !is_proven(response, &record.name, RecordType::DNAME) {
            return None;
        }

        let kept = name.iter().count() - record.name.iter().count();
        let suffix = Name::from_bytes(&rdata.anything).ok()?;
        Name::from_labels(name.iter().take(kept).chain(suffix.iter())).ok()
    };
    response
        .answers
        .iter()
        .filter_map(substituted)
        .any(|made| made == *target)
}

/// Whether the zone of the SOA record proves that the name has no records of the type.
fn proves_no_records(query: &Query, response: &DnsResponse) -> bool {
    response.soa().is_some_and(|soa| {
        let denials = Denials::new(response, soa.name());
        soa.name().zone_of(query.name()) && denials.has_no_records(query.name(), query.query_type())
    })
}

#[cfg(test)]
mod tests;
