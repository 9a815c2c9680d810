//! Each side against the real other one, and against one that breaks the rules. All of it is on loopback, so only an imitated edge
//! can bring clients with public addresses. tests/interop/deployment/edge.py has the real thing.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use config::{Config, Listener, PlaintextAuth, Profile, Protocol, TlsMode};
use connection::listener::{
    acceptor::{AcceptorConfig, Entrance},
    connection_limit::ConnectionLimit,
    proxy::Proxies,
    refusal::RefusalReplies,
};
use fixture::Fixture;
use runtime::admin::{AdminContext, RunningServices};
use store::{
    key::{SYSTEM_TENANT, edge::EDGES},
    record::edge::{Edge, EdgeStanding, LinkKey},
};
use supervision::{PanicIn, Running, Settings, Strategy, Supervisor};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use yamux::Mode;

use super::*;
use crate::{
    link::{self, Link, Opener, Stream},
    wire::{Answer, Client, Greeting, Report, Request},
};

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// More than the 256 streams without an answer after which yamux opens no further one.
const MAX_CONNECTIONS: usize = 270;
const PATIENCE: Duration = Duration::from_secs(60);

/// A server with one edge in its store. Its sessions say whom they take the client for, and then repeat what it sends.
struct Home {
    context: AdminContext,
    edges: Edges,
    tree: Running,
    _entrance: Arc<Entrance>,
}

fn listener(protocol: Protocol, bind: &str) -> Listener {
    Listener {
        protocol,
        bind: vec![bind.parse().unwrap()],
        ..Listener::default()
    }
}

impl Home {
    async fn start(record: &Edge) -> Self {
        let mut config = Config::of(Profile::Development);
        config.listeners = [
            ("mx", listener(Protocol::Smtp, "0.0.0.0:0")),
            ("imap", listener(Protocol::Imap, "0.0.0.0:0")),
            ("lmtp", listener(Protocol::Lmtp, "0.0.0.0:0")),
            ("inside", listener(Protocol::Smtp, "10.0.0.2:0")),
        ]
        .map(|(name, listener)| (name.to_owned(), listener))
        .into();
        let config = Arc::new(config);

        let edges = Edges::default();
        let entrance = Arc::new(echoing_entrance());
        for name in config.listeners.keys() {
            edges.set_entrance(name, &entrance);
        }

        let context = AdminContext::new(Fixture::new().await.node, Arc::clone(&config))
            .with(RunningServices::default().with(edges.clone()));
        context
            .save(EDGES, SYSTEM_TENANT, "127.0.0.1", Some(record))
            .await
            .unwrap();
        let root = Supervisor::root(Strategy::OneForOne).child(branch(&context, &edges));
        Self {
            tree: supervision::start(root, Settings::shared(config)).await.unwrap(),
            context,
            edges,
            _entrance: entrance,
        }
    }

    async fn until(&self, holds: impl Fn(&EdgeRow) -> bool) -> EdgeRow {
        let found = async {
            loop {
                let row = list(&self.context).await.unwrap().remove(0);
                if holds(&row) {
                    return row;
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, found).await.unwrap()
    }

    async fn until_error(&self, part: &str) {
        self.until(|row| row.error.as_ref().is_some_and(|error| error.contains(part)))
            .await;
    }
}

fn echoing_entrance() -> Entrance {
    let config = AcceptorConfig {
        sockets: Vec::new(),
        connect: Arc::new(|mut socket, peer, _| {
            tokio::spawn(async move {
                connection::keep_alive(&socket).unwrap();
                socket.write_all(format!("{peer}\n").as_bytes()).await?;
                let (mut from, mut to) = socket.split();
                tokio::io::copy(&mut from, &mut to).await
            });
            Ok(())
        }),
        proxies: Proxies::in_networks(&[]),
        limits: None,
        replies: RefusalReplies::default(),
    };
    Entrance::new(config, ConnectionLimit::new(MAX_CONNECTIONS))
}

/// What `edge add` makes, for a port that stays reserved until the test ends.
struct Invitation {
    token: EdgeToken,
    record: Edge,
    _reservation: TcpSocket,
}

impl Invitation {
    fn new() -> Self {
        let reservation = TcpSocket::new_v4().unwrap();
        reservation.set_reuseaddr(true).unwrap();
        reservation.bind(SocketAddr::new(LOOPBACK, 0)).unwrap();

        let key = tls::generate_key().unwrap();
        let token = EdgeToken {
            address: reservation.local_addr().unwrap(),
            home: tls::fingerprint(&key).unwrap(),
            secret: [7; 16],
            expires: runtime::clock::Clock::system().timestamp() + Duration::from_secs(3600),
        };
        let standing = EdgeStanding::Invited {
            secret: token.secret,
            expires: token.expires,
        };
        Self {
            record: Edge::new(token.address, key, Vec::new(), standing),
            token,
            _reservation: reservation,
        }
    }
}

/// The real one.
struct RunningEdge {
    states: watch::Receiver<LinkState>,
    task: JoinSet<()>,
}

impl RunningEdge {
    fn start(mut file: EdgeFile) -> Self {
        file.set_addresses(vec![LOOPBACK]);
        let server = EdgeServer::bind(file).unwrap();
        let states = server.follow();
        let mut task = JoinSet::new();
        task.spawn(async move { drop(server.run().await) });
        Self { states, task }
    }

    fn join(token: &EdgeToken) -> Self {
        Self::start(EdgeFile::new(token).unwrap())
    }

    async fn outcome(&mut self) -> LinkState {
        let known = self.states.wait_for(|state| *state != LinkState::Waiting);
        timeout(PATIENCE, known).await.unwrap().unwrap().clone()
    }
}

/// An edge that has the token, and then does what it likes.
async fn imitate_edge(token: &EdgeToken) -> Opener {
    let acceptor = tls::acceptor(&tls::generate_key().unwrap(), token.home).unwrap();
    let listener = TcpListener::bind(token.address).await.unwrap();
    let mut socket = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
    let hello = Greeting::Hello {
        proof: Some(tls::proof(socket.get_ref().1, &token.secret).unwrap().into()),
        addresses: ["10.0.0.1", "2001:db8::1", "2001:db8::2"]
            .map(|it| it.parse().unwrap())
            .into(),
    };
    wire::send(&mut socket, &hello).await.unwrap();
    wire::receive::<Answer>(&mut socket).await.unwrap().unwrap();

    let (link, opener) = Link::new(Mode::Server, tls::protocol(socket.get_ref().1));
    tokio::spawn(link.run(socket, |mut stream| {
        tokio::spawn(async move {
            if let Ok(Request::Connect(_)) = wire::receive(&mut stream).await {
                return wire::send(&mut stream, &Answer::Err("no\r\n250 \x1b[2J".to_owned())).await;
            }
            loop {
                wire::receive::<wire::Heartbeat>(&mut stream).await?;
                wire::send(&mut stream, &Report::default()).await?;
            }
        });
    }));
    opener
}

/// A home that has this key, and then does what it likes.
async fn imitate_home(token: &EdgeToken, key: &LinkKey) -> std::io::Result<Opener> {
    let mut socket = tls::connect(TcpStream::connect(token.address).await?, key).await?;
    wire::receive::<Greeting>(&mut socket).await?;
    wire::send(&mut socket, &Answer::Ok(())).await?;

    let (link, opener) = Link::new(Mode::Client, tls::protocol(socket.get_ref().1));
    tokio::spawn(link.run(socket, drop));
    Ok(opener)
}

async fn ask(opener: &Opener, request: &impl serde::Serialize) -> Result<Stream, String> {
    let mut stream = opener.open().await.unwrap();
    wire::send(&mut stream, request).await.unwrap();
    let answer: Answer = wire::receive(&mut stream).await.unwrap();
    answer.map(|()| stream)
}

async fn bring(opener: &Opener, listener: &str, address: &str) -> Result<Stream, String> {
    let client = Client {
        listener: listener.to_owned(),
        address: address.parse().unwrap(),
    };
    ask(opener, &client).await
}

/// Sends this, finishes, and returns all replies.
async fn converse(stream: Stream, input: &[u8]) -> Vec<u8> {
    let (mut from, mut to) = tokio::io::split(stream);
    let mut output = Vec::new();
    let write = async {
        to.write_all(input).await?;
        to.shutdown().await
    };
    tokio::try_join!(write, from.read_to_end(&mut output)).unwrap();
    output
}

/// `None` if the port is closed.
async fn greeting(port: u16) -> Option<String> {
    let mut text = String::new();
    let mut socket = TcpStream::connect((LOOPBACK, port)).await.ok()?;
    socket.read_to_string(&mut text).await.ok()?;
    Some(text)
}

#[tokio::test]
async fn a_token_works_once_and_the_key_from_then_on() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let mut file = EdgeFile::new(&invitation.token).unwrap();
    let mut first = RunningEdge::start(file.clone());
    assert!(matches!(first.outcome().await, LinkState::Connected { ports, .. } if ports.len() == 2));
    first.task.shutdown().await;

    let mut second = RunningEdge::join(&invitation.token);
    assert!(matches!(second.outcome().await, LinkState::Refused(reason) if reason.contains("has been used")));
    home.until_error("has been used").await;
    second.task.shutdown().await;

    file.set_joined();
    let _again = RunningEdge::start(file);
    home.until(|row| row.state == EdgeState::Connected).await;
}

#[tokio::test]
async fn the_secret_and_the_fingerprint_of_a_token_are_both_needed() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;

    let mut token = invitation.token.clone();
    token.secret = [8; 16];
    let mut edge = RunningEdge::join(&token);
    assert!(
        matches!(edge.outcome().await, LinkState::Refused(reason) if reason.contains("not have the token"))
    );
    edge.task.shutdown().await;

    let mut token = invitation.token.clone();
    token.home = [8; 32];
    let edge = RunningEdge::join(&token);
    home.until_error("another token").await;
    assert_eq!(*edge.states.borrow(), LinkState::Waiting);
    assert_eq!(home.until(|_| true).await.state, EdgeState::Invited);
}

#[tokio::test]
async fn a_token_that_expires_during_the_handshake_is_refused() {
    let mut invitation = Invitation::new();
    let expires = runtime::clock::Clock::system().timestamp() + Duration::from_secs(3);
    invitation.record.standing = EdgeStanding::Invited {
        secret: invitation.token.secret,
        expires,
    };
    let listener = TcpListener::bind(invitation.token.address).await.unwrap();
    let home = Home::start(&invitation.record).await;
    home.until(|row| row.state == EdgeState::Expired).await;

    // On a slow machine it has expired before the first attempt.
    if let Ok(accepted) = timeout(Duration::from_secs(1), listener.accept()).await {
        let acceptor = tls::acceptor(&tls::generate_key().unwrap(), invitation.token.home).unwrap();
        let mut socket = acceptor.accept(accepted.unwrap().0).await.unwrap();
        let hello = Greeting::Hello {
            proof: Some(
                tls::proof(socket.get_ref().1, &invitation.token.secret)
                    .unwrap()
                    .into(),
            ),
            addresses: Vec::new(),
        };
        wire::send(&mut socket, &hello).await.unwrap();
        let answer: Answer = wire::receive(&mut socket).await.unwrap();
        assert_eq!(answer, Err("the token has expired".to_owned()));
    }
    assert_eq!(home.until(|_| true).await.state, EdgeState::Expired);
}

#[tokio::test]
async fn a_link_is_paced_unless_the_edge_is_of_release_1_1_0() {
    let key = tls::generate_key().unwrap();
    let today = tls::acceptor(&key, tls::fingerprint(&key).unwrap()).unwrap();
    let mut released = rustls::ServerConfig::clone(today.config());
    released.alpn_protocols = vec![b"angarium-edge/1".to_vec()];

    for (acceptor, expected) in [
        (today, link::Protocol::Paced),
        (Arc::new(released).into(), link::Protocol::FixedWindows),
    ] {
        let listener = TcpListener::bind((LOOPBACK, 0)).await.unwrap();
        let home = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let edge = listener.accept().await.unwrap().0;
        let (home, edge) = tokio::try_join!(tls::connect(home, &key), acceptor.accept(edge)).unwrap();

        assert_eq!(tls::protocol(home.get_ref().1), expected);
        assert_eq!(tls::protocol(edge.get_ref().1), expected);
    }
}

#[tokio::test]
async fn a_client_keeps_its_address_and_its_bytes() {
    let invitation = Invitation::new();
    let _home = Home::start(&invitation.record).await;
    let edge = imitate_edge(&invitation.token).await;

    let input = Vec::from_iter((0..3_000_000_u32).map(|number| (number % 251) as u8));
    let stream = bring(&edge, "mx", "[::ffff:198.51.100.7]:4711").await.unwrap();
    assert!(converse(stream, &input).await == [&b"198.51.100.7:4711\n"[..], &input].concat());
}

#[tokio::test]
async fn clients_that_read_nothing_do_not_stop_the_others() {
    let invitation = Invitation::new();
    let _home = Home::start(&invitation.record).await;
    let edge = imitate_edge(&invitation.token).await;

    let mut stalled = bring(&edge, "imap", "198.51.100.7:1").await.unwrap();
    let mut written = 0;
    while timeout(Duration::from_millis(200), stalled.write_all(&[0; 1 << 16]))
        .await
        .is_ok()
    {
        written += 1 << 16;
        assert!(written < 8 << 20, "somebody buffers without a limit");
    }
    let mut silent = Vec::new();
    for _ in 2..MAX_CONNECTIONS {
        silent.push(bring(&edge, "imap", "198.51.100.7:2").await.unwrap());
    }

    let stream = bring(&edge, "imap", "198.51.100.8:3").await.unwrap();
    let beyond_the_limit = bring(&edge, "imap", "198.51.100.9:4").await;
    assert_eq!(beyond_the_limit.unwrap_err(), "too many connections");
    assert_eq!(converse(stream, b"hello").await, b"198.51.100.8:3\nhello");
}

#[tokio::test]
async fn an_edge_cannot_claim_a_local_client_or_another_listener() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let edge = imitate_edge(&invitation.token).await;

    for address in [
        "127.0.0.1:1",
        "[::1]:1",
        "[::ffff:127.0.0.1]:1",
        "0.0.0.0:1",
        "[::]:1",
        "10.0.0.1:1",
        "192.168.1.1:1",
        "100.64.0.1:1",
        "[fd00::1]:1",
        "[fe80::1]:1",
        "[64:ff9b::a00:1]:1",
    ] {
        assert_eq!(
            bring(&edge, "mx", address).await.unwrap_err(),
            "its address is not public"
        );
    }
    home.until_error("last 11 clients had private addresses").await;

    for listener in ["lmtp", "inside", "none"] {
        let refusal = bring(&edge, listener, "198.51.100.7:1").await.unwrap_err();
        assert_eq!(refusal, "the listener is not open on this edge");
    }
}

#[tokio::test]
async fn what_an_edge_says_is_checked() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let _edge = imitate_edge(&invitation.token).await;

    let row = home.until(|row| row.state == EdgeState::Connected).await;
    assert_eq!(row.addresses, ["2001:db8::1".parse::<IpAddr>().unwrap()]);
    assert!(row.ports.is_empty() && row.error.unwrap().contains("has not answered"));

    // The imitation connects nowhere.
    let error = home
        .edges
        .dial("192.0.2.1:25".parse().unwrap(), &[])
        .await
        .unwrap_err();
    assert_eq!(error.to_string(), "from the edge 127.0.0.1: no  250  [2J");
}

#[tokio::test]
async fn an_edge_is_no_proxy() {
    let invitation = Invitation::new();
    let _edge = RunningEdge::join(&invitation.token);
    assert!(
        imitate_home(&invitation.token, &tls::generate_key().unwrap())
            .await
            .is_err()
    );

    let home = imitate_home(&invitation.token, &invitation.record.key)
        .await
        .unwrap();
    let service = TcpListener::bind((LOOPBACK, 0)).await.unwrap();
    let refusal = ask(&home, &Request::Connect(service.local_addr().unwrap()))
        .await
        .unwrap_err();
    assert!(refusal.contains("only to port 25 of public addresses"));
}

#[tokio::test]
async fn without_home_servers_get_421_and_mail_clients_no_connection() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let mut edge = RunningEdge::join(&invitation.token);
    let ports = home.until(|row| row.state == EdgeState::Connected).await.ports;

    home.tree
        .drain(tokio::time::Instant::now() + PATIENCE)
        .await
        .unwrap();
    edge.states
        .wait_for(|state| *state == LinkState::Waiting)
        .await
        .unwrap();
    let mut greetings = Vec::new();
    for port in ports {
        greetings.extend(greeting(port).await.filter(|text| !text.is_empty()));
    }
    let hostname = &home.context.config().server.hostname;
    assert_eq!(
        greetings,
        [format!(
            "421 4.3.2 {hostname} is not available, try again later\r\n"
        )]
    );
}

#[tokio::test]
async fn a_killed_actor_connects_again() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let mut links = home.edges.follow_links();
    let _edge = RunningEdge::join(&invitation.token);

    for path in ["/edges/peers/127.0.0.1", "/edges/peers", "/edges"] {
        timeout(PATIENCE, links.changed()).await.unwrap().unwrap();
        home.tree.kill(path).unwrap();
    }
    timeout(PATIENCE, links.changed()).await.unwrap().unwrap();
}

#[tokio::test]
async fn an_edge_whose_actor_crashes_again_and_again_fails_and_frees_its_port() {
    let invitation = Invitation::new();
    let mut file = EdgeFile::new(&invitation.token).unwrap();
    file.set_addresses(vec![LOOPBACK]);
    let edge = EdgeServer::bind(file.clone()).unwrap().start().await.unwrap();

    let crash = async {
        loop {
            // The injection fails while the actor restarts.
            let _ = edge.tree().inject_panic("/acceptor", PanicIn::Task);
            sleep(Duration::from_millis(10)).await;
        }
    };
    let error = tokio::select! {
        failed = timeout(PATIENCE, edge.failed()) => failed.unwrap(),
        never = crash => never,
    };
    assert!(error.to_string().contains("has failed"), "{error}");
    assert!(EdgeServer::bind(file.clone()).is_err());

    drop(edge);
    let again = EdgeServer::bind(file).unwrap().start().await.unwrap();
    let tree = again.tree().clone();
    again.stop().await.unwrap();
    assert_eq!(tree.crash_reports(), []);
}

#[tokio::test]
async fn a_copy_of_home_does_not_take_a_link_that_works() {
    let invitation = Invitation::new();
    let home = Home::start(&invitation.record).await;
    let _edge = RunningEdge::join(&invitation.token);
    home.until(|row| row.state == EdgeState::Connected).await;
    let mut links = home.edges.follow_links();
    links.mark_unchanged();

    let copy = Home::start(&invitation.record).await;
    copy.until_error("another copy of this server").await;
    assert!(!links.has_changed().unwrap());
    assert_eq!(home.until(|_| true).await.state, EdgeState::Connected);
}

#[test]
fn only_listeners_for_everybody_are_opened_unasked() {
    let mut config = Config::of(Profile::Development);
    let changed = |change: fn(&mut Listener)| {
        let mut listener = listener(Protocol::Web, "0.0.0.0:443");
        change(&mut listener);
        listener
    };
    config.listeners = [
        (
            "web",
            changed(|it| it.bind.insert(0, "127.0.0.1:8443".parse().unwrap())),
        ),
        ("inside", listener(Protocol::Imap, "192.168.1.2:143")),
        ("lmtp", listener(Protocol::Lmtp, "[::]:24")),
        ("clear", changed(|it| it.tls = TlsMode::None)),
        (
            "passwords",
            changed(|it| it.plaintext_auth = PlaintextAuth::Always),
        ),
        (
            "office",
            changed(|it| it.allow_from = vec!["192.0.2.0/24".parse().unwrap()]),
        ),
    ]
    .map(|(name, listener)| (name.to_owned(), listener))
    .into();

    let numbers = |chosen: &[String]| {
        Vec::from_iter(
            home::listeners::ports(&config, chosen)
                .iter()
                .map(|port| port.number),
        )
    };
    assert_eq!(numbers(&[]), [443]);
    assert_eq!(
        numbers(&Vec::from_iter(config.listeners.keys().cloned())),
        [143, 443]
    );
}
