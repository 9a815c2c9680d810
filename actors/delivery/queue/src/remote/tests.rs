//! The queue of a domain with a mail server and a DNS server on loopback.

mod cluster;
mod slow_disk;

use std::net::SocketAddr;

use config::{Host, Profile, RouteConfig as RouteSettings, RouteName, Source, TlsRequired};
use fixture::Fixture;
use message::{EmailAddress, ReversePath, envelope::RecipientOptions};
use runtime::admin::DEFAULT_TENANT;
use store::{
    apply::Change,
    command::{Addressee, Command, PauseDomain},
    feed::{Changes, Feed},
    key::{SYSTEM_TENANT, outbound::SITE_LIMITS},
    read::{
        outbound::all_saved,
        spool::{recipients, tenants},
        trail::of_message,
    },
    record::{reason::ReasonKind, spool::Route, trail::TrailEvent},
};
use supervision::{
    Address, Dynamic, Intensity, Restart, Running, Settings, Strategy, Supervisor, alone, child, start,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, UdpSocket},
    sync::mpsc,
    time::timeout,
};

use super::{pool::keeper::PoolKeeper, *};
use crate::scheduler::{self, Scheduler};

/// The timeout for each wait. It is far more than loopback needs, because the machine may be busy.
const DEADLINE: Duration = Duration::from_secs(60);

/// Gives the fake mail server's reply to a line, from the connection's number and the line. An empty reply sends nothing, and
/// `None` closes the connection. The connection is also closed after `220`, so that the TLS handshake fails.
type Answer = fn(usize, &str) -> Option<&'static str>;

/// The replies of a server that takes everything.
fn usual(line: &str) -> Option<&'static str> {
    Some(match line.split([' ', ':']).next().unwrap_or_default() {
        "EHLO" => "250-mx\r\n250-PIPELINING\r\n250 8BITMIME",
        "DATA" => "354 go on",
        "QUIT" => "221 2.0.0 bye",
        _ => "250 2.0.0 thanks",
    })
}

/// Runs the fake mail server, and reports each received line to `lines` with the number of its connection.
async fn serve(listener: TcpListener, answer: Answer, lines: mpsc::UnboundedSender<String>) {
    for number in 0..=usize::MAX {
        let (stream, _) = listener.accept().await.unwrap();
        let lines = lines.clone();
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream);
            stream.write_all(b"220 mx ready\r\n").await.unwrap();
            let (mut octets, mut is_text) = (Vec::new(), false);
            while stream
                .read_until(b'\n', &mut octets)
                .await
                .is_ok_and(|read| read > 0)
            {
                let line = String::from_utf8_lossy(&octets).trim_end().to_owned();
                octets.clear();
                let _ = lines.send(format!("{number} {line}"));
                if is_text && line != "." {
                    continue;
                }
                let Some(reply) = answer(number, &line) else {
                    return;
                };
                if reply.is_empty() {
                    continue;
                }
                is_text = reply.starts_with("354");
                stream.write_all(format!("{reply}\r\n").as_bytes()).await.unwrap();
                if reply.starts_with("220") {
                    return;
                }
            }
        });
    }
}

/// A DNS server in which every name has the address 127.0.0.1.
async fn dns() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut query = [0; 1024];
        while let Ok((_, client)) = socket.recv_from(&mut query).await {
            // The name ends with an empty label; type and class follow.
            let end = 12 + query[12..].iter().position(|octet| *octet == 0).unwrap() + 5;
            let is_type_a = query[end - 3] == 1;
            let header = [0x81, 0x80, 0, 1, 0, u8::from(is_type_a), 0, 0, 0, 0];
            let mut reply = [&query[..2], &header, &query[12..end]].concat();
            if is_type_a {
                reply.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1]);
            }
            socket.send_to(&reply, client).await.unwrap();
        }
    });
    address
}

struct Test {
    fixture: Fixture,
    pool: ConnectionPool,
    changes: Changes,
    /// The changes of the last committed group that the test has not consumed yet.
    committed: Vec<Change>,
    config: Config,
    lines: mpsc::UnboundedReceiver<String>,
}

impl Test {
    /// All mail goes to a smart host with these replies.
    async fn new(answer: Answer) -> Self {
        let (sender, lines) = mpsc::unbounded_channel();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut test = Self::to(listener.local_addr().unwrap().port(), lines).await;
        tokio::spawn(serve(listener, answer, sender));
        test.config.outbound.connections = 1;
        test
    }

    async fn to(port: u16, lines: mpsc::UnboundedReceiver<String>) -> Self {
        let fixture = Fixture::new().await;
        let mut config = (*fixture.config).clone();
        config.outbound.port = port;
        let route = RouteSettings {
            host: Host::new("127.0.0.1"),
            port,
            tls: Some(TlsRequired::None),
            ..RouteSettings::default()
        };
        config.routes.insert(RouteName::others(), route);
        Self {
            changes: fixture.store.changes(),
            committed: Vec::new(),
            pool: ConnectionPool::new(fixture.node.clone()),
            fixture,
            config,
            lines,
        }
    }

    /// Accepts a message for these addresses at example.net.
    async fn accept(&self, names: &[&str]) -> MessageId {
        let addressee = |name: &&str| Addressee {
            address: EmailAddress::parse(format!("{name}@example.net").as_bytes()).unwrap(),
            original: (*name).to_owned(),
            route: Route::Remote(domain()),
            options: RecipientOptions::default(),
        };
        let text = b"Subject: x\r\n\r\n.hello\r\n";
        let edit = |spooled: &mut store::command::Spooled| {
            spooled.recipients = names.iter().map(addressee).collect();
            spooled.signatures = "DKIM-Signature: x\r\n".into();
            // Without a login, the empty return path would make the message a bounce, which never pauses a domain.
            spooled.arrival.login = Some(self.fixture.account);
        };
        self.fixture.accept_text(text, edit).await.message
    }

    fn args(&self) -> Args {
        Args {
            tenant: DEFAULT_TENANT,
            domain: domain().as_str().to_owned(),
            starts: StartCursors::default(),
            node: self.fixture.node.clone(),
            directory: Directory::default(),
            pool: self.pool.clone(),
        }
    }

    fn queue(&self) -> Address<Msg> {
        alone::<RemoteQueue>(Settings::new(self.config.clone()), self.args())
    }

    /// Starts a scheduler with its queues and the keeper of the pool.
    async fn scheduler(&self) -> (Running, Dynamic<RemoteQueue>, Address<scheduler::Msg>) {
        let args = self.args();
        let queues = Dynamic::on_demand("remote", 1, Intensity::default(), move |_, _| args.clone());
        let args = scheduler::Args {
            tenant: DEFAULT_TENANT,
            node: self.fixture.node.clone(),
            queues: queues.clone(),
            starts: StartCursors::default(),
            has_mail: Arc::default(),
        };
        let (scheduler, address) = child::<Scheduler>("scheduler", Restart::Permanent, move |_| args.clone());
        let pool = self.pool.clone();
        let (keeper, _) = child::<PoolKeeper>("connections", Restart::Permanent, move |_| pool.clone());
        let root = Supervisor::root(Strategy::OneForOne)
            .child(keeper)
            .child(&queues)
            .child(scheduler);
        let running = start(root, Settings::new(self.config.clone())).await.unwrap();
        (running, queues, address)
    }

    /// Waits for the next committed change that satisfies `is_it`.
    async fn until(&mut self, is_it: impl Fn(&Change) -> bool) {
        let wait = async {
            loop {
                if let Some(place) = self.committed.iter().position(&is_it) {
                    self.committed.drain(..=place);
                    return;
                }
                let Some(Feed::Committed(group)) = self.changes.next().await else {
                    panic!("the feed has ended");
                };
                let changes = group.iter().flat_map(|committed| &committed.changes);
                self.committed = changes.cloned().collect();
            }
        };
        timeout(DEADLINE, wait).await.unwrap();
    }

    async fn line(&mut self) -> String {
        timeout(DEADLINE, self.lines.recv()).await.unwrap().unwrap()
    }

    /// How the attempts for a message have ended.
    fn history(&self, message: MessageId) -> Vec<String> {
        let steps = of_message(&self.fixture.store.snapshot(), DEFAULT_TENANT, message).unwrap();
        let settled = steps.into_iter().filter_map(|(_, step)| match step.event {
            TrailEvent::Settled(settlement) => Some(format!("{settlement:?}")),
            _ => None,
        });
        settled.collect()
    }

    /// Checks that there was one attempt for a message, whose result has these words.
    #[track_caller]
    fn assert_settled(&self, message: MessageId, words: &[&str]) {
        let history = self.history(message);
        assert_eq!(history.len(), 1, "{history:?}");
        assert!(words.iter().all(|word| history[0].contains(word)), "{history:?}");
    }

    fn pause(&self) -> Option<Pause> {
        pause(&self.fixture.store.snapshot(), DEFAULT_TENANT, &domain()).unwrap()
    }
}

fn domain() -> DomainName {
    DomainName::parse(b"example.net").unwrap()
}

const fn is_done(change: &Change) -> bool {
    matches!(change, Change::RecipientDone { pending: 0, .. })
}

const fn is_deferred(change: &Change) -> bool {
    matches!(change, Change::Deferred { .. })
}

const fn is_paused(change: &Change) -> bool {
    matches!(change, Change::Paused { .. })
}

#[tokio::test]
async fn messages_share_a_connection_and_recipients_a_transaction() {
    let mut test = Test::new(|_, line| match line {
        "RCPT TO:<b@example.net>" => Some("550 5.1.1 unknown"),
        line => usual(line),
    })
    .await;
    let first = test.accept(&["a", "b"]).await;
    test.accept(&["c"]).await;
    let _queue = test.queue();
    test.until(is_done).await;
    test.until(is_done).await;
    let history = test.history(first);
    assert_eq!(history.len(), 2, "{history:?}");
    assert!(history[0].contains("Delivered") && history[0].contains("250 2.0.0 thanks"));
    assert!(history[1].contains("Bounced") && history[1].contains("550 5.1.1 unknown"));
    assert!(tenants(&test.fixture.store.snapshot()).unwrap().is_empty());

    // The connection stays open for others.
    let mut lines: Vec<String> = Vec::new();
    while lines.last().is_none_or(|line| line != "0 QUIT") {
        for connection in test.pool.take_idle_connections(Instant::now()) {
            connection.quit().await;
        }
        match test.lines.try_recv() {
            Ok(line) => lines.push(line),
            Err(_) => tokio::task::yield_now().await,
        }
    }
    let expected = "\
0 EHLO localhost
0 MAIL FROM:<>
0 RCPT TO:<a@example.net>
0 RCPT TO:<b@example.net>
0 DATA
0 DKIM-Signature: x
0 Subject: x
0 
0 ..hello
0 .
0 MAIL FROM:<>
0 RCPT TO:<c@example.net>
0 DATA
0 DKIM-Signature: x
0 Subject: x
0 
0 ..hello
0 .
0 QUIT";
    assert_eq!(lines.join("\n"), expected);
}

#[tokio::test]
async fn each_of_many_messages_is_sent_once() {
    let mut test = Test::new(|connection, line| match line {
        "RCPT TO:<a7@example.net>" => Some("550 5.1.1 unknown"),
        // With it, the server may have closed the connection before it has confirmed the message before.
        "RCPT TO:<a20@example.net>" if connection == 0 => None,
        line => usual(line),
    })
    .await;
    let mut messages = Vec::new();
    for number in 0..60 {
        messages.push(test.accept(&[&format!("a{number}")]).await);
    }
    let _queue = test.queue();
    while !tenants(&test.fixture.store.snapshot()).unwrap().is_empty() {
        test.until(is_done).await;
    }
    for (number, message) in messages.into_iter().enumerate() {
        test.assert_settled(message, &[if number == 7 { "Bounced" } else { "Delivered" }]);
    }
}

#[tokio::test]
async fn a_temporary_refusal_defers_the_recipient() {
    let mut test = Test::new(|_, line| match line {
        "DATA" => Some("451 4.7.1 greylisted"),
        line => usual(line),
    })
    .await;
    let message = test.accept(&["a"]).await;
    let _queue = test.queue();
    test.until(is_deferred).await;
    test.assert_settled(message, &["451 4.7.1 greylisted"]);
    assert_eq!(test.pause(), None);
}

#[tokio::test]
async fn a_site_that_throttles_gets_fewer_connections() {
    let mut test = Test::new(|_, line| match line {
        "MAIL FROM:<>" => Some("421 4.7.0 [TSS04] Messages temporarily deferred"),
        line => usual(line),
    })
    .await;
    test.accept(&["a"]).await;
    let _queue = test.queue();
    test.until(is_paused).await;
    assert_eq!(test.pause().unwrap().why.kind, ReasonKind::Throttled);
    let view = test.fixture.store.snapshot();
    let sites = all_saved(&view, &SITE_LIMITS, SYSTEM_TENANT, None, 10)
        .unwrap()
        .rows;
    let sites = Vec::from_iter(
        sites
            .iter()
            .filter(|(name, _)| traffic::is_key_for_all_mail(name)),
    );
    let [(site, limit)] = &sites[..] else {
        panic!("{sites:?}");
    };
    assert!(site.starts_with("127.0.0.1"), "{site}");
    assert_eq!(limit.connections, 1);
    assert!(limit.until > test.fixture.clock.timestamp());
}

#[tokio::test]
async fn a_message_that_was_not_confirmed_is_sent_again() {
    let mut test = Test::new(|_, line| match line {
        "." => None,
        line => usual(line),
    })
    .await;
    let message = test.accept(&["a"]).await;
    let _queue = test.queue();
    test.until(is_deferred).await;
    test.assert_settled(message, &["it may have been delivered"]);
}

#[tokio::test]
async fn the_end_of_a_session_between_two_messages_fails_neither() {
    let mut test = Test::new(|connection, line| match line {
        "RCPT TO:<b@example.net>" if connection == 0 => Some("421 4.7.0 enough"),
        line => usual(line),
    })
    .await;
    test.accept(&["a"]).await;
    let second = test.accept(&["b"]).await;
    let _queue = test.queue();
    test.until(is_done).await;
    test.until(is_done).await;
    test.assert_settled(second, &["Delivered"]);
}

#[tokio::test]
async fn a_domain_without_a_server_is_paused_and_its_recipients_stay_as_they_are() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let (sender, lines) = mpsc::unbounded_channel();
    let mut test = Test::to(address.port(), lines).await;
    let messages = [test.accept(&["a"]).await, test.accept(&["b"]).await];
    let queue = test.queue();
    test.until(is_paused).await;
    let pause = test.pause().unwrap();
    assert!(
        pause.why.text.contains("cannot connect") && pause.failures == 1,
        "{pause:?}"
    );
    for message in messages {
        let pending = recipients(&test.fixture.store.snapshot(), DEFAULT_TENANT, message).unwrap();
        assert_eq!((pending.len(), pending[0].1.attempts), (1, 0));
    }

    while queue.inspect().await.unwrap().value("paused").unwrap().is_null() {
        tokio::task::yield_now().await;
    }
    // An administrator ends the pause when the server is back.
    tokio::spawn(serve(
        TcpListener::bind(address).await.unwrap(),
        |_, line| usual(line),
        sender,
    ));
    let resume = Command::PauseDomain(PauseDomain {
        tenant: DEFAULT_TENANT,
        domain: domain(),
        pause: None,
    });
    test.fixture.propose(resume).await.unwrap();
    queue.cast(Msg::Wake(None)).unwrap();
    test.until(is_done).await;
    test.until(is_done).await;
    assert_eq!(test.pause(), None);
}

#[tokio::test]
async fn messages_expire_while_their_domain_is_paused() {
    let (_sender, lines) = mpsc::unbounded_channel();
    // Nothing listens on port 1.
    let mut test = Test::to(1, lines).await;
    test.config.outbound.expire = Duration::ZERO;
    let messages = [test.accept(&["a"]).await, test.accept(&["b"]).await];
    let _queue = test.queue();
    test.until(is_done).await;
    test.until(is_done).await;
    for message in messages {
        test.assert_settled(message, &["Bounced", "cannot connect"]);
    }
    assert_eq!(test.pause().unwrap().failures, 1);
}

#[tokio::test]
async fn a_message_on_which_deliveries_crash_is_held() {
    // The server is silent, so that the first delivery does not end.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (_sender, lines) = mpsc::unbounded_channel();
    let mut test = Test::to(listener.local_addr().unwrap().port(), lines).await;
    let message = test.accept(&["a"]).await;
    let queue = test.queue();
    let _connection = listener.accept().await.unwrap();
    for _ in 0..2 {
        let crash = Box::new(Err("a panic".to_owned()));
        queue.cast(Msg::Ended(vec![message], crash)).unwrap();
        queue.cast(Msg::Connected).unwrap();
    }
    test.until(|change| matches!(change, Change::Held { .. })).await;
    test.assert_settled(message, &["2 deliveries crashed", "with panic: a panic"]);
}

#[tokio::test]
async fn the_dead_smart_host_of_one_sender_delays_no_other() {
    let mut test = Test::new(|_, line| usual(line)).await;
    let dead = ["host=127.0.0.1", "port=1"]
        .map(|line| Source::command_line(&format!("routes.\"from:dead.example\".{line}")));
    test.config
        .routes
        .extend(config::parse(&dead, Profile::Development).unwrap().routes);
    let edit = |spooled: &mut store::command::Spooled| {
        spooled.reverse_path = ReversePath::Address("a@dead.example".parse().unwrap());
        spooled.recipients[0].route = Route::Remote(domain());
    };
    let first = test
        .fixture
        .accept_text(b"Subject: x\r\n\r\n", edit)
        .await
        .message;
    test.accept(&["b"]).await;
    let _queue = test.queue();
    test.until(|change| is_done(change) || is_paused(change)).await;
    assert_eq!(test.pause(), None);
    test.assert_settled(first, &["Deferred", "cannot connect"]);
}

#[tokio::test]
async fn mail_is_sent_in_clear_text_after_a_failed_handshake() {
    let mut test = Test::new(|_, line| match line {
        line if line.starts_with("EHLO") => Some("250-mx\r\n250 STARTTLS"),
        "STARTTLS" => Some("220 go on"),
        line => usual(line),
    })
    .await;
    test.config.routes.clear();
    test.config.outbound.dns = vec![dns().await];
    let message = test.accept(&["a"]).await;
    let _queue = test.queue();
    test.until(|change| is_done(change) || is_paused(change)).await;
    assert_eq!(test.pause(), None);
    test.assert_settled(message, &["Delivered"]);
}

#[tokio::test]
async fn a_killed_queue_loses_nothing_and_a_shutdown_sends_quit() {
    let mut test = Test::new(|connection, line| match line {
        "RCPT TO:<a@example.net>" | "DATA" if connection == 0 => Some(""),
        line => usual(line),
    })
    .await;
    test.accept(&["a"]).await;
    let (running, queues, address) = test.scheduler().await;
    while test.line().await != "0 RCPT TO:<a@example.net>" {}
    running.kill("/remote/example.net").unwrap();
    while queues.count() > 0 {
        tokio::task::yield_now().await;
    }
    let due = scheduler::Msg::Due(domain(), test.fixture.clock.timestamp());
    address.cast(due).unwrap();
    test.until(is_done).await;
    running.drain(Instant::now() + DEADLINE).await.unwrap();
    while test.line().await != "1 QUIT" {}
}

#[tokio::test]
async fn the_scheduler_wakes_a_running_queue() {
    // The first message gets no reply, so its queue neither ends nor reads again by itself.
    let mut test = Test::new(|connection, line| match line {
        "." if connection == 0 => Some(""),
        line => usual(line),
    })
    .await;
    test.config.outbound.connections = 2;
    test.accept(&["a"]).await;
    let (_running, queues, scheduler) = test.scheduler().await;
    while test.line().await != "0 ." {}
    // A read from the start of the queue may still find one message, but not both.
    for name in ["b", "c"] {
        let message = test.accept(&[name]).await;
        assert_eq!(queues.count(), 1);
        scheduler
            .cast(scheduler::Msg::Due(domain(), Timestamp::EPOCH))
            .unwrap();
        test.until(is_done).await;
        test.assert_settled(message, &["Delivered"]);
    }
}

#[tokio::test]
async fn a_queue_that_is_woken_while_it_ends_starts_again() {
    let mut test = Test::new(|_, line| usual(line)).await;
    let args = test.args();
    let queues: Dynamic<RemoteQueue> =
        Dynamic::on_demand("remote", 1, Intensity::default(), move |_, _| args.clone());
    // There is no scheduler, whose next look would find the message too.
    let root = Supervisor::root(Strategy::OneForOne).child(&queues);
    let _running = start(root, Settings::new(test.config.clone())).await.unwrap();
    let message = test.accept(&["a"]).await;

    // The queue is idle until it has handled `Start`. This runtime has one thread, so both messages are in its mailbox together.
    let queue = queues.address(domain().as_str());
    queue.start();
    while queue.cast(Msg::End).is_err() {
        tokio::task::yield_now().await;
    }
    queue.cast(Msg::Wake(None)).unwrap();

    test.until(is_done).await;
    test.assert_settled(message, &["Delivered"]);
}
