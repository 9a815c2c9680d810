//! Accepts the connections of a listener and starts a session for each.
//!
//! Supervised by `/listeners/<name>`. It has a task for each address; the listening sockets belong to the process. If it dies,
//! open connections continue, and new ones wait in the kernel's backlog until it has restarted.

use std::{io, net::SocketAddr, os::fd::OwnedFd, pin::pin, sync::Arc};

use limits::{AddressPermit, ListenerLimits};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Settings, Tasks, catching, report_panic};
use telemetry::SECURITY_PROXIES_CLOSED;
use tokio::{
    net::{TcpListener, TcpStream, UnixStream},
    sync::watch,
    time::Instant,
};

use super::{
    connection_limit::{ConnectionLimit, ConnectionPermit},
    proxy::{self, Proxies},
    refusal::{RefusalLog, RefusalReason, RefusalReplies},
    socket::{ListeningSocket, accept_backlog, join_addresses},
};

/// This message type is kept only for compatibility. When a task of the acceptor fails, the acceptor crashes without getting a message.
pub enum Msg {
    /// A listening socket has failed.
    Failed(String),
}

/// Starts the session of a connection. Returns the socket when the connection limit is reached.
pub type Connect = Arc<dyn Fn(TcpStream, SocketAddr, AddressPermit) -> Result<(), TcpStream> + Send + Sync>;

/// The sockets, trusted proxies, limits and refusal replies of one listener.
pub struct AcceptorConfig {
    /// The listening sockets.
    pub sockets: Vec<ListeningSocket>,
    /// The callback that starts the session of an accepted connection.
    pub connect: Connect,
    /// Hosts that send a PROXY header first.
    pub proxies: Proxies,
    /// Rate limits and bans; health checks have none.
    pub limits: Option<ListenerLimits>,
    /// Replies to refused clients.
    pub replies: RefusalReplies,
}

/// Makes the configuration of the acceptor from the current settings; `None` if they do not contain the listener any
/// more.
pub type MakeConfig = Arc<dyn Fn(&Settings) -> Option<AcceptorConfig> + Send + Sync>;

/// Admits clients whose connections another machine, such as an edge (a rented server that lends its public address), has accepted, under
/// the limits and bans of a listener.
pub struct Entrance {
    config: AcceptorConfig,
    limit: ConnectionLimit,
    refusals: RefusalLog,
}

impl Entrance {
    /// Makes an entrance with the limits of `config`. The sockets and the proxies of `config` are not used.
    #[must_use]
    pub fn new(config: AcceptorConfig, limit: ConnectionLimit) -> Self {
        Self {
            config,
            limit,
            refusals: RefusalLog::new(),
        }
    }

    /// Starts the session of a client, or writes its refusal. Returns the client's end of the connection. That end counts as a
    /// further connection, because the limit keeps file descriptors free for the store.
    ///
    /// # Errors
    /// Fails at the connection limit, or when the system has no file descriptors left.
    pub fn admit(&self, peer: SocketAddr) -> io::Result<(UnixStream, ConnectionPermit)> {
        let Some(permit) = self.limit.acquire() else {
            self.refusals.add(peer.ip(), RefusalReason::ConnectionLimit);
            return Err(io::Error::other(RefusalReason::ConnectionLimit));
        };

        let (client, session) = std::os::unix::net::UnixStream::pair()?;
        client.set_nonblocking(true)?;
        session.set_nonblocking(true)?;

        // The session's end of the Unix socket pair is wrapped as a `TcpStream`. Both kinds are stream sockets; only the TCP
        // options differ.
        let session = TcpStream::from_std(OwnedFd::from(session).into())?;
        let client = UnixStream::from_std(client)?;
        connect(session, peer, &self.config, &self.refusals);
        Ok((client, permit))
    }
}

/// The actor that accepts the connections of one listener, with one task for each address.
pub struct Acceptor;

/// The state of an [`Acceptor`].
pub struct State {
    make_config: MakeConfig,
    refusals: Arc<RefusalLog>,
    listening: Vec<Listening>,
    tasks: Tasks,
}

/// An address with an accepting task. The task ends when the sender is dropped.
struct Listening {
    socket: ListeningSocket,
    listener: Arc<TcpListener>,
    config: watch::Sender<Arc<AcceptorConfig>>,
}

impl Actor for Acceptor {
    const CLASS: &'static str = "acceptor";
    type Msg = Msg;
    type Args = MakeConfig;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, make_config: MakeConfig) -> Result<State, ActorError> {
        let mut state = State {
            make_config,
            refusals: Arc::new(RefusalLog::new()),
            listening: Vec::new(),
            tasks: ctx.tasks(),
        };
        state.apply(&ctx.settings())?;
        Ok(state)
    }

    async fn handle(_: &Context<Msg>, Msg::Failed(why): Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError(why))
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.apply(settings)
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.tasks.clear();
        state.refuse_backlog();
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        let addresses = state.listening.iter().map(|listening| listening.socket.address());
        Inspection::default()
            .with("addresses", join_addresses(addresses))
            .with("refused", state.refusals.refused())
    }
}

impl State {
    /// Starts and ends tasks so that there is one for each configured address.
    fn apply(&mut self, settings: &Settings) -> Result<(), ActorError> {
        let Some(config) = (self.make_config)(settings).map(Arc::new) else {
            self.listening.clear();
            return Ok(());
        };
        self.listening
            .retain(|listening| config.sockets.iter().any(|socket| socket.is(&listening.socket)));
        for listening in &self.listening {
            listening.config.send_replace(Arc::clone(&config));
        }
        for socket in &config.sockets {
            if self.listening.iter().any(|listening| listening.socket.is(socket)) {
                continue;
            }
            let listener = Arc::new(socket.listen().map_err(ActorError::because)?);
            let (sender, receiver) = watch::channel(Arc::clone(&config));
            let accepting = accept(
                Arc::clone(&listener),
                socket.clone(),
                receiver,
                Arc::clone(&self.refusals),
            );
            self.tasks.spawn_fallible("accept", accepting);
            self.listening.push(Listening {
                socket: socket.clone(),
                listener,
                config: sender,
            });
        }
        Ok(())
    }

    /// Refuses the clients in the backlog of closed sockets, so that they get a reply instead of a TCP reset.
    fn refuse_backlog(&mut self) {
        for listening in self.listening.drain(..) {
            if listening.socket.is_closed() {
                let replies = listening.config.borrow().replies;
                accept_backlog(&listening.listener, |stream, _| {
                    replies.refuse(stream, RefusalReason::Closing);
                });
            }
        }
    }
}

/// Accepts the connections of one address until its configuration is dropped.
async fn accept(
    listener: Arc<TcpListener>,
    socket: ListeningSocket,
    config: watch::Receiver<Arc<AcceptorConfig>>,
    refusals: Arc<RefusalLog>,
) -> Result<(), ActorError> {
    let mut proxied = Tasks::nested();
    let mut watched = config.clone();
    let removed = async { while watched.changed().await.is_ok() {} };
    let accepted = socket.accept_until(&listener, removed, |stream, peer| {
        let config = Arc::clone(&config.borrow());
        if config.proxies.contains(peer.ip()) {
            let reading = read_proxy_header(stream, peer, config, Arc::clone(&refusals));
            proxied.spawn("proxy header", reading);
        } else {
            connect(stream, peer, &config, &refusals);
        }
    });
    if let Err(error) = accepted.await {
        return Err(ActorError(format!("cannot accept: {error}")));
    }

    drop(listener);
    while proxied.join_next().await.is_some() {}
    Ok(())
}

/// Reads the address of the client from the PROXY header, then starts the session.
async fn read_proxy_header(
    mut stream: TcpStream,
    proxy: SocketAddr,
    config: Arc<AcceptorConfig>,
    refusals: Arc<RefusalLog>,
) {
    let client = async {
        let _permit = config.proxies.permit()?;
        proxy::read_header(&mut stream, proxy).await
    };

    // A header that causes a panic costs only its connection: a proxy would send the same header again and again.
    let client = catching(pin!(client)).await;
    match client {
        Ok(Ok(peer)) => connect(stream, peer, &config, &refusals),
        Err(panic) => report_panic("proxy header", panic),
        Ok(Err(why)) => {
            SECURITY_PROXIES_CLOSED.count(1);
            tracing::warn!(target: "angarium::security", peer = %proxy, %why, "closed the connection of a proxy");
        }
    }
}

/// Starts the session of a connection, or refuses it.
fn connect(stream: TcpStream, peer: SocketAddr, config: &AcceptorConfig, refusals: &RefusalLog) {
    let admitted = config.limits.as_ref().map(|limits| limits.admit(peer.ip()));
    let (stream, why) = match admitted.transpose().map(Option::unwrap_or_default) {
        Err(why) => (stream, RefusalReason::Client(why)),
        Ok(permit) => {
            // Replies are written whole, so Nagle's algorithm would only delay them.
            drop(stream.set_nodelay(true));
            match (config.connect)(stream, peer, permit) {
                Ok(()) => return,
                Err(stream) => (stream, RefusalReason::ConnectionLimit),
            }
        }
    };
    config.replies.refuse(stream, why);
    refusals.add(peer.ip(), why);
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read as _, Write as _},
        time::Duration,
    };

    use config::Config;
    use supervision::{Restart, Strategy, Supervisor, child};

    use super::*;
    use limits::Limits;
    use runtime::clock::Clock;

    #[tokio::test]
    async fn clients_in_the_backlog_of_a_closing_listener_get_a_reply() {
        let config = Config::of(config::Profile::Testing);
        let socket = ListeningSocket::bind("127.0.0.1:0".parse().unwrap(), 128).unwrap();
        let (limits, sockets) = (Limits::new(&config, Clock::system()), vec![socket.clone()]);
        let make_config: MakeConfig = Arc::new(move |_| {
            Some(AcceptorConfig {
                sockets: sockets.clone(),
                connect: Arc::new(|stream, _, _| {
                    stream.into_std().unwrap().write_all(b"220 ready\r\n").unwrap();
                    Ok(())
                }),
                proxies: Proxies::in_networks(&[]),
                limits: Some(limits.listener("mx")),
                replies: RefusalReplies {
                    too_busy: b"",
                    banned: b"",
                    unavailable: b"421 closing\r\n",
                },
            })
        });
        let (acceptor, _) =
            child::<Acceptor>("acceptor", Restart::Permanent, move |_| Arc::clone(&make_config));
        let tree = Supervisor::root(Strategy::OneForOne).child(acceptor);
        let running = supervision::start(tree, Settings::shared(Arc::new(config)))
            .await
            .unwrap();
        // Nothing is accepted before the next await.
        let connect = |_| std::net::TcpStream::connect(socket.address()).unwrap();
        let clients: Vec<std::net::TcpStream> = (0..50).map(connect).collect();
        socket.close();
        running
            .drain(Instant::now() + Duration::from_secs(60))
            .await
            .unwrap();
        for mut client in clients {
            let mut reply = String::new();
            client.read_to_string(&mut reply).unwrap();
            assert!(
                ["220 ready\r\n", "421 closing\r\n"].contains(&&*reply),
                "{reply:?}"
            );
        }
        assert!(std::net::TcpStream::connect(socket.address()).is_err());
    }
}
