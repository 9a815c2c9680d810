//! The public ports of an edge, and their clients.

use std::{
    convert::Infallible,
    future::poll_fn,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    task::{Context, Poll},
    time::Duration,
};

use connection::listener::socket::{ListeningSocket, is_exhausted, is_transient};
use supervision::boxed;
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::sleep,
};

use super::room::Room;
use crate::{
    LOG,
    link::{Opener, Stream},
    relay::relay,
    wire::{self, ANSWER_TIME, Answer, Client, Heartbeat, Port, PortReport, Report, within},
};

const BACKLOG: u32 = 1024;

/// The pause after the system has had no descriptor for a connection.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(100);

/// One port on all addresses of the edge.
pub(super) struct Sockets {
    listeners: Vec<TcpListener>,
    port: u16,
}

impl Sockets {
    /// Without addresses it listens on all. With port 0 the system chooses.
    pub(super) fn bind(addresses: &[IpAddr], mut port: u16) -> io::Result<Self> {
        let mut addresses = addresses.to_vec();
        if addresses.is_empty() {
            addresses.push(Ipv4Addr::UNSPECIFIED.into());
            if std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok() {
                addresses.push(Ipv6Addr::UNSPECIFIED.into());
            }
        }

        let mut listeners = Vec::new();
        for address in addresses {
            let socket = ListeningSocket::bind(SocketAddr::new(address, port), BACKLOG)?;
            port = socket.address().port();
            listeners.push(socket.listen()?);
        }
        Ok(Self { listeners, port })
    }

    /// Runs until a socket is broken.
    pub(super) async fn accept(
        mut self,
        mut serve: impl FnMut(TcpStream, SocketAddr),
    ) -> io::Result<Infallible> {
        loop {
            match poll_fn(|context| self.poll_accept(context)).await {
                Ok((socket, peer)) => serve(socket, peer),
                Err(error) if is_transient(&error) => {}
                Err(error) if is_exhausted(&error) => sleep(EXHAUSTED_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        // In turn, so that a flood on one address does not starve the others.
        self.listeners.rotate_left(1);
        for listener in &self.listeners {
            if let Poll::Ready(accepted) = listener.poll_accept(context) {
                return Poll::Ready(accepted);
            }
        }
        Poll::Pending
    }
}

/// The ports that home has named. They are closed when this is dropped.
pub(super) struct Ports {
    addresses: Vec<IpAddr>,
    open: Vec<OpenPort>,
    home: watch::Sender<Home>,
    room: Room,
}

#[derive(Clone, Default)]
struct Home {
    hostname: String,
    link: Option<Opener>,
}

struct OpenPort {
    asked: Port,
    number: u16,
    acceptor: JoinSet<()>,
}

impl Ports {
    pub(super) fn new(addresses: Vec<IpAddr>) -> Self {
        Self {
            addresses,
            open: Vec::new(),
            home: watch::Sender::default(),
            room: Room::default(),
        }
    }

    /// Opens these ports, closes all others, and passes their clients to this link.
    pub(super) fn serve(&mut self, link: &Opener, heartbeat: &Heartbeat) -> Report {
        let wanted = &heartbeat.ports;
        self.room.set_limit(&heartbeat.address_limit);
        self.home.send_replace(Home {
            hostname: wire::plain(&heartbeat.hostname),
            link: Some(link.clone()),
        });
        self.open.retain_mut(|open| {
            let has_failed = open.acceptor.try_join_next().is_some();
            wanted.contains(&open.asked) && !has_failed
        });

        let mut reports = Vec::new();
        for port in wanted {
            let opened = self.open(port);
            reports.push(PortReport {
                listener: port.listener.clone(),
                number: *opened.as_ref().unwrap_or(&port.number),
                error: opened.err().map(|error| error.to_string()),
            });
        }
        Report {
            ports: reports,
            clients: self.room.clients(),
        }
    }

    /// Mail servers get 421 from now on. The other ports are closed, because a refused connection makes a mail client try the
    /// next address of the name, which is another edge.
    pub(super) fn lose_home(&mut self) {
        self.home.send_modify(|home| home.link = None);
        self.open.retain(|open| open.asked.is_for_servers);
    }

    fn open(&mut self, port: &Port) -> io::Result<u16> {
        if let Some(open) = self.open.iter().find(|open| open.asked == *port) {
            return Ok(open.number);
        }

        let sockets = Sockets::bind(&self.addresses, port.number)?;
        let number = sockets.port;
        let mut acceptor = JoinSet::new();
        let room = self.room.clone();
        acceptor.spawn(boxed(accept(sockets, port.clone(), self.home.subscribe(), room)));

        self.open.push(OpenPort {
            asked: port.clone(),
            number,
            acceptor,
        });
        Ok(number)
    }
}

/// Its clients outlive it: they end with their link.
async fn accept(sockets: Sockets, port: Port, home: watch::Receiver<Home>, room: Room) {
    let accepted = sockets.accept(|socket, address| {
        let mut home = home.borrow().clone();
        let place = room.enter(address.ip());
        if place.is_none() {
            home.link = None;
        }

        let served = serve_client(socket, address, port.clone(), home);
        tokio::spawn(boxed(async move {
            // The client has gone away.
            drop(served.await);
            drop(place);
        }));
    });

    let Err(error) = accepted.await;
    tracing::error!(target: LOG, port = port.number, %error, "cannot accept connections");
}

async fn serve_client(mut socket: TcpStream, address: SocketAddr, port: Port, home: Home) -> io::Result<()> {
    socket.set_nodelay(true)?;
    connection::keep_alive(&socket)?;

    let client = Client {
        listener: port.listener,
        address,
    };
    match within(ANSWER_TIME, announce(home.link, client)).await {
        Ok(stream) => relay(socket, stream).await,
        Err(_) if port.is_for_servers => {
            let reply = format!(
                "421 4.3.2 {} is not available, try again later\r\n",
                home.hostname
            );
            socket.write_all(reply.as_bytes()).await?;
        }
        Err(_) => {}
    }
    Ok(())
}

/// The stream of a client that home has taken.
async fn announce(link: Option<Opener>, client: Client) -> io::Result<Stream> {
    let mut stream = link.ok_or_else(wire::closed)?.open().await?;
    wire::send(&mut stream, &client).await?;
    let answer: Answer = wire::receive(&mut stream).await?;
    answer.map_err(io::Error::other)?;
    Ok(stream)
}
