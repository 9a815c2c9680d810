//! The DNS servers, which are asked one at a time, in the order of the configuration.
//!
//! Each server has its own hickory pool. A pool of several servers gives up at the second truncated answer if it asks them at once,
//! and spends all its time on a dead server if it does not.

use std::{
    fs,
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use hickory_resolver::{
    NameServerPool, PoolContext, TlsConfig,
    config::{NameServerConfig, ResolverOpts},
    net::{
        DnsError as Refusal, DnsHandle, NetError, NoRecords, runtime::TokioRuntimeProvider,
        xfer::FirstAnswer as _,
    },
    proto::op::{DnsRequest, DnsResponse, Message, OpCode, ResponseCode},
};
use parking_lot::Mutex;

use super::{DnsError, DnsSettings};

const RESOLV_CONF: &str = "/etc/resolv.conf";
pub(super) const DNS_PORT: u16 = 53;
/// How often each server is asked while none replies.
const ROUNDS: usize = 2;
/// How long a DNS server is asked last, after another server had to answer in its place.
const DEMOTION_TIME: Duration = Duration::from_secs(60);

/// At least one server. Clones share what is known about them.
#[derive(Clone)]
pub(super) struct NameServers(Arc<[NameServer]>);

/// A recursive resolver.
pub(super) struct NameServer {
    pub(super) address: SocketAddr,
    udp: NameServerPool<TokioRuntimeProvider>,
    context: Arc<PoolContext>,
    demoted_at: Mutex<Option<Instant>>,
}

impl NameServers {
    pub(super) fn new(settings: &DnsSettings) -> Result<Self, DnsError> {
        let addresses = if settings.servers.is_empty() {
            system_servers()?
        } else {
            settings.servers.clone()
        };

        let mut options = ResolverOpts::default();
        options.timeout = settings.timeout;
        let tls = TlsConfig::new().map_err(|why| DnsError::NoServer(why.to_string().into()))?;
        let context = Arc::new(PoolContext::new(options, tls));

        let servers = addresses
            .into_iter()
            .map(|address| NameServer::new(address, &context));
        Ok(Self(servers.collect()))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The first answer, which may be that there are no records, and the server that gave it.
    pub(super) async fn ask(&self, request: &DnsRequest) -> Result<(&NameServer, DnsResponse), NetError> {
        let mut servers = Vec::from_iter(self.0.iter());
        servers.sort_by_cached_key(|server| server.is_demoted());

        let mut failure = NetError::NoConnections;
        for _ in 0..ROUNDS {
            let mut silent: Vec<&NameServer> = Vec::new();
            let mut error_code = None;
            for server in &servers {
                match server.ask(request.clone()).await {
                    Ok(response) => {
                        // Another server has answered, so the silent servers are at fault, and not the name's authoritative
                        // servers.
                        for server in silent {
                            server.demote();
                        }
                        return Ok((server, response));
                    }
                    // Report REFUSED only if no other server has tried the lookup and failed.
                    Err(NetError::Dns(Refusal::ResponseCode(ResponseCode::Refused))) => {
                        error_code = error_code.or(Some(ResponseCode::Refused));
                    }
                    Err(NetError::Dns(Refusal::ResponseCode(code))) => error_code = Some(code),
                    Err(why) => {
                        silent.push(server);
                        failure = why;
                    }
                }
            }

            if let Some(code) = error_code {
                return Err(Refusal::ResponseCode(code).into());
            }
        }
        Err(failure)
    }
}

impl DnsHandle for NameServers {
    type Response = BoxStream<'static, Result<DnsResponse, NetError>>;
    type Runtime = TokioRuntimeProvider;

    fn send(&self, request: DnsRequest) -> Self::Response {
        let servers = self.clone();
        stream::once(async move { Ok(servers.ask(&request).await?.1) }).boxed()
    }
}

impl NameServer {
    fn new(address: SocketAddr, context: &Arc<PoolContext>) -> Self {
        Self {
            address,
            udp: pool(NameServerConfig::udp(address.ip()), address.port(), context),
            context: Arc::clone(context),
            demoted_at: Mutex::default(),
        }
    }

    /// Asks over UDP, and over TCP if the answer is truncated. Any reply other than records or "no records" is an error.
    pub(super) async fn ask(&self, request: DnsRequest) -> Result<DnsResponse, NetError> {
        let mut answer = self.udp.send(request.clone()).first_answer().await;
        if let Err(NetError::Truncated) = answer {
            // A connection for this query alone, as in the C library. dnsmasq answers the queries of a connection one after the
            // other, and with `--no-daemon` no others while it is open.
            let tcp = pool(
                NameServerConfig::tcp(self.address.ip()),
                self.address.port(),
                &self.context,
            );
            answer = tcp.send(request).first_answer().await;
        }

        match answer {
            Ok(response) => match response.response_code {
                ResponseCode::NoError | ResponseCode::NXDomain => Ok(response),
                code => Err(Refusal::ResponseCode(code).into()),
            },
            Err(NetError::Dns(Refusal::NoRecordsFound(none))) => negative_response(none),
            Err(why) => Err(why),
        }
    }

    fn is_demoted(&self) -> bool {
        let demoted_at = self.demoted_at.lock();
        demoted_at.is_some_and(|at| at.elapsed() < DEMOTION_TIME)
    }

    fn demote(&self) {
        let mut demoted_at = self.demoted_at.lock();
        if demoted_at.replace(Instant::now()).is_none() {
            let server = self.address;
            tracing::warn!(target: "angarium::outbound", %server, "a DNS server does not answer; using the next one");
        }
    }
}

/// Makes a hickory pool for one server. The pool's connections end when it is dropped.
fn pool(
    mut server: NameServerConfig,
    port: u16,
    context: &Arc<PoolContext>,
) -> NameServerPool<TokioRuntimeProvider> {
    for connection in &mut server.connections {
        connection.port = port;
    }
    NameServerPool::from_config([server], Arc::clone(context), TokioRuntimeProvider::default())
}

/// Turns hickory's error for "no records" back into a DNS response.
fn negative_response(none: NoRecords) -> Result<DnsResponse, NetError> {
    // A server without recursion names other servers, which does not mean that there are no records. RFC 2308 §2.2
    let is_referral = none.response_code == ResponseCode::NoError && none.ns.is_some() && none.soa.is_none();
    if is_referral {
        return Err(Refusal::ResponseCode(ResponseCode::Refused).into());
    }

    let mut message = Message::response(0, OpCode::Query);
    message.metadata.response_code = none.response_code;
    message.queries.push(*none.query);
    message.authorities = none.authorities.as_deref().unwrap_or_default().to_vec();
    Ok(DnsResponse::from_message(message)?)
}

fn system_servers() -> Result<Vec<SocketAddr>, DnsError> {
    match fs::read(RESOLV_CONF) {
        Ok(text) => Ok(listed_servers(&String::from_utf8_lossy(&text))),
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(listed_servers("")),
        Err(why) => Err(DnsError::NoServer(
            format!("cannot read {RESOLV_CONF}: {why}").into(),
        )),
    }
}

/// The `nameserver` entries of resolv.conf. As in the C library, other lines are ignored, and this machine is asked if no server is
/// listed. See resolv.conf(5).
pub(super) fn listed_servers(resolv_conf: &str) -> Vec<SocketAddr> {
    let listed = resolv_conf.lines().filter_map(|line| {
        let value = line.trim_start().strip_prefix("nameserver")?;
        let address = value.trim_start().split([' ', '\t', '#', ';', '%']).next()?;
        Some(SocketAddr::new(address.parse().ok()?, DNS_PORT))
    });

    let mut servers = Vec::from_iter(listed);
    if servers.is_empty() {
        servers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
    }
    servers
}
