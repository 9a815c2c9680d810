//! The addresses of this machine, and connections to them.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use net::{Socket, dial};
use tokio::time::timeout;

use super::Verdict;

/// Addresses of a name that are tried.
pub(super) const MAX_ADDRESSES: usize = 8;
const CONNECT_TIME: Duration = Duration::from_secs(5);

/// Addresses for documentation, to which the default routes lead. RFC 5737, RFC 3849
const ELSEWHERE: [(IpAddr, IpAddr); 2] = [
    (
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    ),
    (
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    ),
];

/// The addresses that the system chooses for connections to the internet. Connecting a UDP socket sends nothing.
pub(crate) fn default_sources() -> Vec<IpAddr> {
    let sources = ELSEWHERE.into_iter().filter_map(|(any, elsewhere)| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((elsewhere, 25)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    });
    sources.collect()
}

/// Whether an interface of this machine has the address.
pub(crate) fn is_local(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

/// Connects to a server that others must reach.
pub(super) async fn connect(host: &str, to: SocketAddr) -> Result<Socket, Verdict> {
    let error = match timeout(CONNECT_TIME, dial(to, &[])).await {
        Ok(Ok(stream)) => return Ok(stream),
        Ok(Err(error)) => error,
        Err(_) => io::ErrorKind::TimedOut.into(),
    };

    let what = format!("{host} does not answer at {to} ({error})");
    if is_local(to.ip()) {
        return Err(Verdict::fails(format!(
            "{what}: start the server, or open the port"
        )));
    }
    Err(Verdict::not_checked(format!(
        "{what}, and this machine does not have that address: correct it, or behind NAT try from outside"
    )))
}
