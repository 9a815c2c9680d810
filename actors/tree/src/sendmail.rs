//! Takes mail from programs of this machine over a Unix socket, without a password. The system says which user has connected.
//! That user sends as the account or alias of the same name in `auth.default_domain`.
//!
//! Supervised by `/sendmail` (permanent), if `server.sendmail` is set. If it dies, open connections continue, and new ones wait
//! in the backlog of the kernel.

use std::{
    io::{self, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpStream as StdTcpStream},
    os::fd::OwnedFd,
    sync::Arc,
    time::Duration,
};

use auth::Login;
use config::Config;
use connection::{
    Security, SessionActor,
    listener::socket::{is_exhausted, is_transient},
};
use message::EmailAddress;
use shell::{role::PeerUser, socket::LocalSocket};
use smtp_server::SmtpSession;
use supervision::{
    Actor, ActorError, Context, Drained, Dynamic, Inspection, Restart, Strategy, Supervisor, child,
};
use tokio::{
    net::{TcpStream, UnixStream},
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{SESSION_INTENSITY, ServerParts, SessionServices, listeners::ListenerFactory};

/// Open connections. Further ones get 421, for which sendmail exits with 75 (try again).
const MAX_CONNECTIONS: usize = 64;

/// The pause when no further connection can be opened.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(50);

/// The name for rate limits.
const NAME: &str = "sendmail";

/// What its own task sends it.
pub(super) enum Msg {
    /// The listening socket has failed.
    Failed(String),
}

/// What it needs to start.
#[derive(Clone)]
pub(super) struct Args {
    socket: LocalSocket,
    parts: ServerParts,
    shared: SessionServices,
    connections: Dynamic<SessionActor<SmtpSession>>,
}

/// The actor.
pub(super) struct Sendmail;

/// Its state.
pub(super) struct State {
    socket: LocalSocket,
    _accepting: JoinSet<()>,
}

/// The branch with the actor and its connections.
pub(super) fn branch(parts: &ServerParts, shared: &SessionServices, socket: &LocalSocket) -> Supervisor {
    let connections = Dynamic::new(
        "connections",
        MAX_CONNECTIONS,
        Restart::Transient,
        SESSION_INTENSITY,
    );
    let args = Args {
        socket: socket.clone(),
        parts: parts.clone(),
        shared: shared.clone(),
        connections: connections.clone(),
    };
    let (acceptor, _) = child::<Sendmail>("acceptor", Restart::Permanent, move |_| args.clone());
    Supervisor::new(NAME, Strategy::OneForOne)
        .child(&connections)
        .child(acceptor)
}

impl Actor for Sendmail {
    const CLASS: &'static str = "sendmail";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let (socket, address) = (args.socket.clone(), ctx.address());
        let listener = socket.listen().map_err(ActorError::because)?;
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => args.serve(stream).await,
                    Err(why) if is_transient(&why) => {}
                    Err(why) if is_exhausted(&why) => sleep(EXHAUSTED_PAUSE).await,
                    Err(why) => {
                        let _ = address.cast(Msg::Failed(format!("cannot accept: {why}")));
                        return;
                    }
                }
            }
        });
        Ok(State {
            socket,
            _accepting: accepting,
        })
    }

    async fn handle(_: &Context<Msg>, Msg::Failed(why): Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError(why))
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state._accepting.abort_all();
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("path", state.socket.path().display().to_string())
    }
}

impl Args {
    /// Starts a session for the user who has connected, or says why there is none.
    async fn serve(&self, stream: UnixStream) {
        let config = self.parts.admin.config();
        let admitted = match PeerUser::of(&stream) {
            Ok(peer) => self.login(&config, peer).await,
            Err(why) => Err(format!("421 4.3.0 The system does not tell who you are: {why}")),
        };
        let started = stream.into_std().and_then(|stream| {
            let mut stream = StdTcpStream::from(OwnedFd::from(stream));
            match admitted {
                Ok(login) => self.start(&config, login, stream),
                Err(reply) => stream.write_all(format!("{reply}\r\n").as_bytes()),
            }
        });
        if let Err(why) = started {
            tracing::debug!(target: "angarium::smtp", %why, "a connection to the socket of sendmail ended");
        }
    }

    /// The account of a user, or the reply that refuses it.
    async fn login(&self, config: &Config, peer: PeerUser) -> Result<Login, String> {
        let name = peer.name().await.ok_or_else(|| {
            format!(
                "421 4.3.0 The system does not know the name of the user {}",
                peer.uid
            )
        })?;
        let address = EmailAddress::parse_utf8(&format!("{name}@{}", config.default_domain()));
        let address = address
            .map_err(|_| format!("554 5.7.0 The user {name} has a name that cannot be in an address"))?;
        let account = self.shared.directory.snapshot().local_user(&address);
        let account = account.ok_or_else(|| {
            tracing::warn!(target: "angarium::security", user = name, %address, "a user without an account or alias used sendmail");
            format!("554 5.7.0 The user {name} cannot send mail: there is no account or alias {address}")
        })?;
        Ok(Login {
            account,
            name: address.lookup_key().into(),
            mechanism: "local user",
        })
    }

    fn start(&self, config: &Config, login: Login, stream: StdTcpStream) -> io::Result<()> {
        let (parts, shared) = (&self.parts, &self.shared);
        let factory = ListenerFactory::new(parts, shared);
        let mut session_parts = factory.submission(config);
        session_parts.local_user = Some(login);
        // The program completes addresses without a domain with the name in the greeting.
        let settings = Arc::make_mut(&mut session_parts.settings.loopback);
        settings.hostname = config.default_domain().as_str().to_owned();
        let connect = factory.connect(session_parts, &self.connections, &Security::Plain);
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let permit = shared
            .limits
            .listener(NAME)
            .admit(peer.ip())
            .map_err(io::Error::other)?;
        // Both are streams to the system; only the options of TCP differ, which the connection does not need.
        let refused = connect(TcpStream::from_std(stream)?, peer, permit).err();
        match refused {
            Some(stream) => stream
                .into_std()?
                .write_all(b"421 4.7.0 Too many connections\r\n"),
            None => Ok(()),
        }
    }
}
