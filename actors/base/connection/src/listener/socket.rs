//! Listening TCP sockets. They belong to the process and outlive the acceptors that use them.
//!
//! `SO_REUSEPORT` is used only while a reload binds an address that overlaps with one in use. If it were always on, a
//! second server would start unnoticed and get half of the connections.

use std::{io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use socket2::{Domain, Protocol, SockRef, Type};
use tokio::net::{TcpListener, TcpStream};

/// The pause after an error because the system has no file descriptor or memory left.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(50);

/// The most connections that are still accepted from the backlog of a closing socket. The kernel resets further ones.
const MAX_LATE: usize = 1024;

/// A bound socket. Clones are the same socket.
#[derive(Clone, Debug)]
pub struct ListeningSocket {
    pub(super) listener: Arc<ArcSwapOption<std::net::TcpListener>>,
    address: SocketAddr,
}

impl ListeningSocket {
    /// Binds an address and listens. With port 0 the system chooses a free port.
    ///
    /// # Errors
    /// When the address is in use, does not belong to this host, or needs privileges.
    pub fn bind(address: SocketAddr, backlog: u32) -> io::Result<Self> {
        let socket = bind(address, false)?;
        socket.listen(backlog_length(backlog))?;
        Self::new(socket.into())
    }

    /// Binds an address that overlaps with one of ours whose port is [shared](Self::share_port). It does not listen
    /// yet, so clients still connect to the other socket.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::bind`].
    pub(super) fn bind_shared(address: SocketAddr) -> io::Result<Self> {
        Self::new(bind(address, true)?.into())
    }

    /// Takes a socket that listens already, such as one of systemd.
    pub(super) fn new(listener: std::net::TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        Ok(Self {
            listener: Arc::new(ArcSwapOption::from_pointee(listener)),
            address,
        })
    }

    /// Starts to listen, or changes the length of the backlog.
    ///
    /// # Errors
    /// When the system refuses, or the socket was closed.
    pub(super) fn set_backlog(&self, backlog: u32) -> io::Result<()> {
        match &*self.listener.load() {
            Some(listener) => SockRef::from(&**listener).listen(backlog_length(backlog)),
            None => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Sets or clears `SO_REUSEPORT`, which lets processes of this user bind the socket's port at other addresses of the host.
    pub(super) fn share_port(&self, is_shared: bool) {
        if let Some(listener) = &*self.listener.load()
            && let Err(why) = SockRef::from(&**listener).set_reuse_port(is_shared)
        {
            tracing::warn!(target: "angarium::listener", address = %self.address, %why, "cannot set SO_REUSEPORT");
        }
    }

    /// The socket's local address. If port 0 was asked for, the address has the port that the system has chosen.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether `self` and `other` are clones of the same socket.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.listener, &other.listener)
    }

    /// A listener that accepts from this socket. Needs a runtime.
    ///
    /// # Errors
    /// When the system has no file descriptor left, or the socket was closed.
    pub fn listen(&self) -> io::Result<TcpListener> {
        match &*self.listener.load() {
            Some(listener) => TcpListener::from_std(listener.try_clone()?),
            None => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Releases the socket. It is closed as soon as its acceptor has ended, too.
    pub fn close(&self) {
        self.listener.store(None);
    }

    /// Whether [`Self::close`] has been called on this socket or a clone of it.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.listener.load().is_none()
    }

    /// Accepts connections until `end`. If the socket was closed by then, also accepts those in the backlog, which
    /// would be reset otherwise.
    ///
    /// # Errors
    /// When the socket is broken.
    pub async fn accept_until(
        &self,
        listener: &TcpListener,
        end: impl Future<Output = ()>,
        mut serve: impl FnMut(TcpStream, SocketAddr),
    ) -> io::Result<()> {
        let mut end = pin!(end);
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = &mut end => break,
            };
            match accepted {
                Ok((stream, peer)) => serve(stream, peer),
                Err(why) if is_transient(&why) => {}
                Err(why) if is_exhausted(&why) => {
                    tracing::warn!(target: "angarium::listener", %why, "cannot accept a connection");
                    tokio::time::sleep(EXHAUSTED_PAUSE).await;
                }
                Err(why) => return Err(why),
            }
        }
        if self.is_closed() {
            accept_backlog(listener, serve);
        }
        Ok(())
    }
}

/// Accepts the connections in the backlog, without waiting for others.
pub(super) fn accept_backlog(listener: &TcpListener, mut serve: impl FnMut(TcpStream, SocketAddr)) {
    // Call accept(2) directly, not through tokio, which knows only of connections that it has been notified of.
    let accept = || -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = SockRef::from(listener).accept()?;
        stream.set_nonblocking(true)?;
        let peer = peer.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok((TcpStream::from_std(stream.into())?, peer))
    };
    for _ in 0..MAX_LATE {
        match accept() {
            Ok((stream, peer)) => serve(stream, peer),
            Err(why) if is_transient(&why) => {}
            Err(_) => return,
        }
    }
}

fn bind(address: SocketAddr, is_shared: bool) -> io::Result<socket2::Socket> {
    let socket = socket2::Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        // An IPv6 socket accepts only IPv6, whatever the system's default. IPv4 has its own socket, so that clients are not shown
        // as ::ffff:192.0.2.1.
        socket.set_only_v6(true)?;
    }
    // Without SO_REUSEADDR, a restarted server would have to wait for connections in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(is_shared)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Converts a backlog length for listen(2). The kernel reduces a length that is larger than it allows.
fn backlog_length(backlog: u32) -> i32 {
    i32::try_from(backlog).unwrap_or(i32::MAX)
}

/// Addresses separated by commas: `0.0.0.0:25,[::]:25`.
#[must_use]
pub fn join_addresses(addresses: impl IntoIterator<Item = SocketAddr>) -> String {
    let addresses: Vec<String> = addresses.into_iter().map(|it| it.to_string()).collect();
    addresses.join(",")
}

/// Whether an error of accept(2) concerns only the connection: it was closed early, or its network has failed (ENONET,
/// EPROTO, ENOPROTOOPT, EOPNOTSUPP, ENETDOWN, ENETUNREACH, EHOSTDOWN, EHOSTUNREACH).
pub fn is_transient(why: &io::Error) -> bool {
    matches!(
        why.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::Interrupted
    ) || matches!(
        why.raw_os_error(),
        Some(64 | 71 | 92 | 95 | 100 | 101 | 112 | 113)
    )
}

/// Whether the system has no file descriptor or memory left (EMFILE, ENFILE, ENOBUFS, ENOMEM).
pub fn is_exhausted(why: &io::Error) -> bool {
    matches!(why.raw_os_error(), Some(24 | 23 | 105 | 12))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ipv4_and_ipv6_can_use_the_same_port() {
        if std::net::TcpListener::bind("[::]:0").is_err() {
            prerequisite::missing("IPv6");
            return;
        }

        // Another process may use the port with IPv4, so several ports are tried.
        let bound = (0..10).find_map(|_| {
            let ipv6 = ListeningSocket::bind("[::]:0".parse().unwrap(), 1).unwrap();
            let ipv4 = SocketAddr::from(([0, 0, 0, 0], ipv6.address().port()));
            Some((ListeningSocket::bind(ipv4, 1).ok()?, ipv6))
        });
        let (ipv4, ipv6) = bound.expect("the same port of IPv4");
        assert_eq!(
            join_addresses([ipv4.address(), ipv6.address()]),
            format!("0.0.0.0:{0},[::]:{0}", ipv6.address().port())
        );
    }

    #[tokio::test]
    async fn only_a_closed_socket_empties_its_backlog() {
        for is_closed in [true, false] {
            let socket = ListeningSocket::bind("127.0.0.1:0".parse().unwrap(), 128).unwrap();
            let listener = socket.listen().unwrap();
            // Nothing is accepted before the next await.
            let connect = |_| std::net::TcpStream::connect(socket.address()).unwrap();
            let clients: Vec<std::net::TcpStream> = (0..50).map(connect).collect();
            if is_closed {
                socket.close();
            }
            let mut accepted = 0;
            let end = std::future::ready(());
            socket
                .accept_until(&listener, end, |_, _| accepted += 1)
                .await
                .unwrap();
            let mut left = 0;
            accept_backlog(&listener, |_, _| left += 1);
            assert_eq!(accepted + left, clients.len());
            assert_eq!(left == 0, is_closed, "{left}");
        }
    }
}
