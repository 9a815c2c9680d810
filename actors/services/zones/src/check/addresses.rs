//! The addresses of this machine, and connections to them.

use std::{
    io,
    net::{IpAddr, SocketAddr, UdpSocket},
    time::Duration,
};

use edge::Edges;
use net::{Socket, dial};
use tokio::time::timeout;

use super::{Checker, Verdict};

/// Addresses of a name that are tried.
pub(super) const MAX_ADDRESSES: usize = 8;
const CONNECT_TIME: Duration = Duration::from_secs(5);

/// Whether an interface of this machine has the address.
pub(crate) fn is_local(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

impl Checker<'_> {
    /// Connects to a mail server that others must reach. Behind an edge, port 25 is usually blocked, so it goes through that.
    pub(super) async fn connect_to_mail_server(&self, host: &str, to: SocketAddr) -> Result<Socket, Verdict> {
        let addresses = edge::public_addresses(self.context).await;
        if addresses.map_err(Verdict::not_checked)?.is_empty() {
            return connect(host, to).await;
        }

        let Ok(edges) = self.context.service::<Edges>() else {
            return Err(Verdict::fails("the edges have no link: start the server"));
        };
        match timeout(CONNECT_TIME, edges.dial(to, &[])).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(Verdict::fails(format!(
                "{host} does not answer at {to} ({error}): see `edge list`"
            ))),
            Err(_) => Err(Verdict::not_checked(format!(
                "{host} does not answer at {to} from an edge: open port 25 in its firewall, in both directions, and try from elsewhere"
            ))),
        }
    }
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
