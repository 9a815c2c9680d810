//! Takes mail from programs of this machine over Unix sockets, without a password. The system says which user has connected.
//! One socket speaks SMTP, and the other takes the requests of the `sendmail` command.
//!
//! The acceptor of each is supervised by `/sendmail` (permanent), if `server.sendmail` is set. If it dies, new connections wait in
//! the backlog of the kernel. SMTP sessions continue, and the commands whose requests were open write them to the spool.

use std::{
    convert::Infallible,
    io::{self, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpStream as StdTcpStream},
    os::fd::OwnedFd,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use connection::{
    Security, SessionActor,
    listener::socket::{is_exhausted, is_transient},
};
use sendmail::{
    LocalMail,
    pickup::{self, Pickup},
    spool::Spool,
};
use shell::{role::PeerUser, socket::LocalSocket};
use smtp_server::SmtpSession;
use supervision::{
    Actor, ActorError, Address, Context, Drained, Dynamic, Inspection, Restart, Strategy, Supervisor, Tasks,
    catching, permanent, report_panic,
};
use tokio::{
    net::{TcpStream, UnixListener, UnixStream},
    time::{Instant, sleep},
};

use super::{SESSION_INTENSITY, ServerParts, SessionServices, listeners::ListenerFactory};

/// The most open SMTP connections. Further connections get 421.
const MAX_CONNECTIONS: usize = 64;

/// The most requests that are answered at once. Each has its message in memory; further requests wait in the backlog.
const MAX_REQUESTS: usize = 8;

/// The pause when no further connection can be opened.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(50);

/// The listener name under which local mail is rate-limited.
const NAME: &str = "sendmail";

/// The arguments for starting the acceptor of a sendmail socket.
#[derive(Clone)]
pub(super) struct Args {
    socket: LocalSocket,
    service: Service,
    parts: ServerParts,
    shared: SessionServices,
    mail: LocalMail,
}

/// What a socket is for.
#[derive(Clone)]
enum Service {
    Smtp(Dynamic<SessionActor<SmtpSession>>),
    Requests(Address<pickup::Msg>),
}

/// The actor that accepts connections on one sendmail socket.
pub(super) struct Sendmail;

/// The state of the [`Sendmail`] actor.
pub(super) struct State {
    socket: LocalSocket,
    accepting: Tasks,
}

/// The branch with the acceptors, their connections, and the actor that empties the spool.
pub(super) fn branch(parts: &ServerParts, shared: &SessionServices, socket: &LocalSocket) -> Supervisor {
    let connections = Dynamic::new(
        "connections",
        MAX_CONNECTIONS,
        Restart::Transient,
        SESSION_INTENSITY,
    );
    let factory = ListenerFactory::new(parts, shared);
    let mail = LocalMail {
        admin: parts.admin.clone(),
        submission: Arc::new(move |config| factory.submission(config)),
        spool: Spool::of(socket.path()),
    };
    let acceptor = |name: &str, socket: &LocalSocket, service: Service| {
        let args = Args {
            socket: socket.clone(),
            service,
            parts: parts.clone(),
            shared: shared.clone(),
            mail: mail.clone(),
        };
        permanent::<Sendmail>(name, args)
    };

    let (pickup, pickup_address) = permanent::<Pickup>("pickup", mail.clone());
    let branch = Supervisor::new(NAME, Strategy::OneForOne)
        .child(pickup)
        .child(&connections)
        .child(acceptor("acceptor", socket, Service::Smtp(connections.clone())));
    match &parts.sendmail_requests {
        Some(socket) => branch.child(acceptor("requests", socket, Service::Requests(pickup_address))),
        None => branch,
    }
}

impl Actor for Sendmail {
    const CLASS: &'static str = "sendmail";
    type Msg = Infallible;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Infallible>, args: Args) -> Result<State, ActorError> {
        let socket = args.socket.clone();
        let listener = socket.listen().map_err(ActorError::because)?;

        let mut accepting = ctx.tasks();
        accepting.spawn_fallible("accept", accept(listener, args));
        Ok(State { socket, accepting })
    }

    async fn handle(_: &Context<Infallible>, msg: Infallible, _: &mut State) -> Result<(), ActorError> {
        match msg {}
    }

    async fn drain(_: &Context<Infallible>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.accepting.clear();
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("path", state.socket.path().display().to_string())
    }
}

/// Accepts connections until the socket fails.
async fn accept(listener: UnixListener, args: Args) -> Result<(), ActorError> {
    let mut requests = Tasks::nested();
    loop {
        if requests.len() >= MAX_REQUESTS {
            requests.join_next().await;
        }

        match listener.accept().await {
            Ok((stream, _)) => match &args.service {
                Service::Smtp(connections) => args.serve_smtp(connections, stream).await,
                Service::Requests(pickup) => {
                    requests.spawn(
                        "request",
                        serve_request(args.mail.clone(), pickup.clone(), stream),
                    );
                }
            },
            Err(error) if is_transient(&error) => {}
            Err(error) if is_exhausted(&error) => sleep(EXHAUSTED_PAUSE).await,
            Err(error) => return Err(ActorError(format!("cannot accept: {error}"))),
        }
    }
}

/// Serves one request of the `sendmail` command. A panic fails only this request. A crash would cut off the other open requests
/// too, perhaps after their mail was queued.
async fn serve_request(mail: LocalMail, pickup: Address<pickup::Msg>, stream: UnixStream) {
    match catching(pin!(sendmail::serve(&mail, &pickup, stream))).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => {
            tracing::debug!(target: "angarium::smtp", %why, "a request of sendmail ended without its answer");
        }
        Err(panic) => report_panic("sendmail request", panic),
    }
}

impl Args {
    /// Starts a session for the user who has connected, or says why there is none.
    async fn serve_smtp(&self, connections: &Dynamic<SessionActor<SmtpSession>>, stream: UnixStream) {
        let admitted = match PeerUser::of(&stream) {
            Ok(peer) => self.mail.session_parts(peer.uid).await,
            Err(why) => Err(format!("The system does not tell who you are: {why}")),
        };
        let started = stream.into_std().and_then(|stream| {
            let mut stream = StdTcpStream::from(OwnedFd::from(stream));
            match admitted {
                Ok((session_parts, _)) => self.start(connections, session_parts, stream),
                Err(why) => stream.write_all(format!("421 4.3.0 {why}\r\n").as_bytes()),
            }
        });
        if let Err(why) = started {
            tracing::debug!(target: "angarium::smtp", %why, "a connection to the socket of sendmail ended");
        }
    }

    fn start(
        &self,
        connections: &Dynamic<SessionActor<SmtpSession>>,
        mut session_parts: smtp_server::Parts,
        stream: StdTcpStream,
    ) -> io::Result<()> {
        let shared = &self.shared;
        // Clients complete addresses without a domain with the name in the greeting.
        let settings = Arc::make_mut(&mut session_parts.settings.loopback);
        settings.hostname = self.parts.admin.config().default_domain().as_str().to_owned();

        let factory = ListenerFactory::new(&self.parts, shared);
        let connect = factory.connect(session_parts, connections, &Security::Plain);
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let permit = shared
            .limits
            .listener(NAME)
            .admit(peer.ip())
            .map_err(io::Error::other)?;
        // The Unix socket is wrapped as a `TcpStream`. Both are stream sockets; only the TCP options differ, which the connection
        // does not need.
        let refused = connect(TcpStream::from_std(stream)?, peer, permit).err();
        match refused {
            Some(stream) => stream
                .into_std()?
                .write_all(b"421 4.7.0 Too many connections\r\n"),
            None => Ok(()),
        }
    }
}
