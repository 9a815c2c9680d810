//! The public ports of an edge, and their clients.

use std::{
    convert::Infallible,
    future::poll_fn,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use connection::listener::socket::{ListeningSocket, is_exhausted, is_transient};
use parking_lot::Mutex;
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
    sync::watch,
    time::sleep,
};

use super::room::{Place, Room};
use crate::{
    link::{Opener, Stream},
    relay::relay,
    wire::{self, ANSWER_TIME, Answer, Client, Heartbeat, Port, PortReport, Report, within},
};

const BACKLOG: u32 = 1024;

/// The pause after accepting has failed for lack of file descriptors.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(100);

/// One port on all addresses of the edge.
pub(super) struct Sockets {
    /// Empty once the port is closed.
    listeners: Mutex<Vec<TcpListener>>,
    /// Held by the task that accepts. A listener wakes only the task that polled it last, which must not be one that is ending.
    accepting: tokio::sync::Mutex<()>,
    port: u16,
}

impl Sockets {
    /// Binds the port on these addresses, or on all addresses if the list is empty. With port 0 the system chooses.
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
        Ok(Self {
            listeners: Mutex::new(listeners),
            accepting: tokio::sync::Mutex::default(),
            port,
        })
    }

    /// Frees the port at once, even if a task still accepts on it.
    pub(super) fn close(&self) {
        self.listeners.lock().clear();
    }

    /// Accepts connections until a socket is broken.
    pub(super) async fn accept(
        &self,
        mut serve: impl FnMut(TcpStream, SocketAddr),
    ) -> io::Result<Infallible> {
        let _accepting = self.accepting.lock().await;
        loop {
            match poll_fn(|context| self.poll_accept(context)).await {
                Ok((socket, peer)) => serve(socket, peer),
                Err(error) if is_transient(&error) => {}
                Err(error) if is_exhausted(&error) => sleep(EXHAUSTED_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let mut listeners = self.listeners.lock();
        if listeners.is_empty() {
            return Poll::Pending;
        }

        // Poll the listeners round-robin, so that a flood on one address does not starve the others.
        listeners.rotate_left(1);
        for listener in listeners.iter() {
            if let Poll::Ready(accepted) = listener.poll_accept(context) {
                return Poll::Ready(accepted);
            }
        }
        Poll::Pending
    }
}

/// The public ports that the mail server (home) has asked the edge to open.
pub(super) struct Ports {
    addresses: Vec<IpAddr>,
    open: watch::Sender<Vec<Arc<OpenPort>>>,
    home: watch::Sender<Home>,
    room: Room,
}

#[derive(Clone, Default)]
struct Home {
    hostname: String,
    link: Option<Opener>,
}

pub(super) struct OpenPort {
    pub(super) asked: Port,
    pub(super) sockets: Sockets,
}

/// A connection to a public port.
pub(super) struct NewClient {
    socket: TcpStream,
    address: SocketAddr,
    port: Port,
    /// The link to the mail server (home) at the time of accepting. If there was no link, the client is turned away.
    home: Home,
    _place: Option<Place>,
}

impl Ports {
    pub(super) fn new(addresses: Vec<IpAddr>) -> Self {
        Self {
            addresses,
            open: watch::Sender::default(),
            home: watch::Sender::default(),
            room: Room::default(),
        }
    }

    /// Subscribes to the list of open ports.
    pub(super) fn follow(&self) -> watch::Receiver<Vec<Arc<OpenPort>>> {
        self.open.subscribe()
    }

    /// Opens these ports, closes all others, and passes their clients to this link.
    pub(super) fn serve(&self, link: &Opener, heartbeat: &Heartbeat) -> Report {
        let wanted = &heartbeat.ports;
        self.room.set_limit(&heartbeat.address_limit);
        self.home.send_replace(Home {
            hostname: wire::plain(&heartbeat.hostname),
            link: Some(link.clone()),
        });
        self.close_unless(|open| wanted.contains(&open.asked));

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

    /// Handles the loss of the link. Mail servers get 421 from now on. The other ports are closed, because a refused connection
    /// makes a mail client try the next address of the name, which is another edge.
    pub(super) fn lose_home(&self) {
        self.home.send_modify(|home| home.link = None);
        self.close_unless(|open| open.asked.is_for_servers);
    }

    /// Closes each port that is not to stay open. Its clients continue: they end with their link.
    pub(super) fn close_unless(&self, stays_open: impl Fn(&OpenPort) -> bool) {
        self.open.send_if_modified(|open| {
            let before = open.len();
            for port in open.extract_if(.., |port| !stays_open(port)) {
                port.sockets.close();
            }
            open.len() < before
        });
    }

    /// Counts a new client. A client beyond a limit is treated as if there were no link.
    pub(super) fn admit(&self, port: &Port, socket: TcpStream, address: SocketAddr) -> NewClient {
        let mut home = self.home.borrow().clone();
        let place = self.room.enter(address.ip());
        if place.is_none() {
            home.link = None;
        }

        NewClient {
            socket,
            address,
            port: port.clone(),
            home,
            _place: place,
        }
    }

    fn open(&self, port: &Port) -> io::Result<u16> {
        if let Some(open) = self.open.borrow().iter().find(|open| open.asked == *port) {
            return Ok(open.sockets.port);
        }

        let sockets = Sockets::bind(&self.addresses, port.number)?;
        let number = sockets.port;
        let opened = Arc::new(OpenPort {
            asked: port.clone(),
            sockets,
        });
        self.open.send_modify(|open| open.push(opened));
        Ok(number)
    }
}

impl NewClient {
    /// Passes the client on to the mail server (home), or turns it away. Returns when its connection has ended.
    pub(super) async fn serve(mut self) -> io::Result<()> {
        self.socket.set_nodelay(true)?;
        connection::keep_alive(&self.socket)?;

        let client = Client {
            listener: self.port.listener,
            address: self.address,
        };
        match within(ANSWER_TIME, announce(self.home.link, client)).await {
            Ok(stream) => relay(self.socket, stream).await,
            Err(_) if self.port.is_for_servers => {
                let reply = format!(
                    "421 4.3.2 {} is not available, try again later\r\n",
                    self.home.hostname
                );
                self.socket.write_all(reply.as_bytes()).await?;
            }
            Err(_) => {}
        }
        Ok(())
    }
}

/// Opens a stream for a client, and announces the client to the mail server (home). Returns the stream if home accepts the client.
async fn announce(link: Option<Opener>, client: Client) -> io::Result<Stream> {
    let mut stream = link.ok_or_else(wire::closed)?.open().await?;
    wire::send(&mut stream, &client).await?;
    let answer: Answer = wire::receive(&mut stream).await?;
    answer.map_err(io::Error::other)?;
    Ok(stream)
}
