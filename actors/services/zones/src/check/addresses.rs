//! The addresses of this machine, connections to published addresses, and what the success or failure of a connection proves.
//!
//! A connection to this machine passes no firewall, so it does not prove that others get in. A connection that fails proves a
//! fault only if nothing on this side explains it: a missing version of IP, a router with NAT, or a provider that blocks port 25.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use config::Protocol;
use edge::Edges;
use futures_util::future::join_all;
use net::{Socket, dial, is_local};
use tokio::time::timeout;

use super::{Checker, Verdict};

/// The most addresses of a smart host that are evaluated.
pub(super) const MAX_ADDRESSES: usize = 8;
const CONNECT_TIME: Duration = Duration::from_secs(5);

/// How a connection from this machine gets to an address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    /// The address belongs to this machine.
    Local,
    /// This machine has no route, or for IPv6 no public address.
    Missing,
    /// The connection leaves from a private address, through a NAT router. The target may be that router's own public address, and the
    /// router then treats this machine differently from clients on the internet.
    Private,
    /// The connection leaves from this public address, as a connection of anybody else does.
    Public(IpAddr),
}

impl Path {
    pub(super) fn to(to: SocketAddr) -> Self {
        if is_local(to.ip()) {
            return Self::Local;
        }

        match source_for(to) {
            Ok(source) if net::is_public(source) => Self::Public(source),
            Ok(source) if source.is_ipv4() || !net::is_public(to.ip()) => Self::Private,
            _ => Self::Missing,
        }
    }
}

/// The address that the system chooses for a connection. Connecting a UDP socket sends nothing.
fn source_for(to: SocketAddr) -> io::Result<IpAddr> {
    let any = match to {
        SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}

impl Checker<'_> {
    /// Connects to a mail server that others must reach. Behind an edge, port 25 is usually blocked, so the connection goes through the
    /// edge.
    pub(super) async fn connect_to_mail_server(&self, host: &str, to: SocketAddr) -> Result<Socket, Verdict> {
        let addresses = edge::public_addresses(self.context).await;
        let addresses = addresses.map_err(Verdict::not_checked)?;
        if addresses.is_empty() {
            return match connect(to).await {
                Ok(stream) => Ok(stream),
                Err(error) => Err(self.judge_silent_mail_server(host, to, &error).await),
            };
        }

        let Ok(edges) = self.context.service::<Edges>() else {
            return Err(Verdict::fails("the edges have no link: start the server"));
        };
        let has_version = addresses.iter().any(|edge| edge.is_ipv4() == to.is_ipv4());
        match timeout(CONNECT_TIME, edges.dial(to, &[])).await {
            Ok(Ok(stream)) => Ok(stream),
            _ if !has_version => Err(Verdict::not_checked(format!(
                "no edge has {} to reach {host} at {to}: {}",
                ip_version(to),
                try_elsewhere(to)
            ))),
            Ok(Err(error)) => Err(Verdict::fails(format!(
                "{host} does not answer at {to} ({error}): see `edge list`"
            ))),
            Err(_) => Err(Verdict::not_checked(format!(
                "{host} does not answer at {to} from an edge, whose firewall may block port 25 in one direction: {}",
                try_elsewhere(to)
            ))),
        }
    }

    /// The verdict if a connection to a mail server gets no answer. Many providers block port 25, so that is a fault only if the other
    /// ports of this server do not answer either.
    async fn judge_silent_mail_server(&self, host: &str, to: SocketAddr, error: &io::Error) -> Verdict {
        if !matches!(Path::to(to), Path::Public(_)) {
            return judge_silence(host, to, error);
        }

        let is_own = self.config.hostnames().iter().any(|own| own.as_str() == host);
        let other_ports = if is_own { self.other_ports() } else { Vec::new() };
        let attempts = other_ports
            .iter()
            .map(|port| connect(SocketAddr::new(to.ip(), *port)));
        let attempts = join_all(attempts).await;
        if !attempts.is_empty() && attempts.iter().all(Result::is_err) {
            return judge_silence(host, to, error);
        }

        Verdict::not_checked(format!(
            "{host} does not answer at {to} ({error}), but your provider may block connections to port 25: {}",
            try_elsewhere(to)
        ))
    }

    /// The public ports for mail clients and the web.
    fn other_ports(&self) -> Vec<u16> {
        let listeners = self.config.listeners.values();
        listeners
            .filter(|listener| listener.protocol != Protocol::Smtp)
            .flat_map(|listener| &listener.bind)
            .filter(|address| !address.ip().is_loopback() && address.port() != 0)
            .map(SocketAddr::port)
            .collect()
    }
}

pub(super) async fn connect(to: SocketAddr) -> io::Result<Socket> {
    match timeout(CONNECT_TIME, dial(to, &[])).await {
        Ok(result) => result,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// The verdict if this machine cannot connect to a published address.
pub(super) fn judge_silence(host: &str, to: SocketAddr, error: &io::Error) -> Verdict {
    let what = format!("{host} does not answer at {to} ({error})");
    match Path::to(to) {
        Path::Local => Verdict::fails(format!("{what}: start the server, or open the port")),
        Path::Missing => Verdict::not_checked(format!(
            "this machine has no {} connection to reach {host} at {to}: {}",
            ip_version(to),
            try_elsewhere(to)
        )),
        Path::Private => Verdict::not_checked(format!(
            "{what}, which is usual behind NAT: check that this is your public address, and {}",
            try_elsewhere(to)
        )),
        Path::Public(own) => Verdict::fails(format!(
            "{what}, and this machine has the address {own}: correct or delete the DNS record of {host} with the unreachable address, unless that server is only down for a while"
        )),
    }
}

/// The result for a name that answers, but only over a network path that the connections of others do not take.
pub(super) fn unproven(observed: &str, to: SocketAddr) -> Verdict {
    Verdict::not_checked(format!(
        "{observed}, which does not show that the firewall lets others in: {}",
        try_elsewhere(to)
    ))
}

fn try_elsewhere(to: SocketAddr) -> String {
    format!("run nc -vz {} {} on another machine", to.ip(), to.port())
}

const fn ip_version(address: SocketAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}
