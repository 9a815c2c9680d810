//! New settings in a running server: all of them are used, or none.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener},
    sync::{Arc, Mutex},
};

use anyhow::Result;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use runtime::reload::ConfigSubscriber;
use rustix::process::Signal;
use store::{read::audit, record::audit::AuditOutcome};
use testkit::{Client, Home, Node, eventually, pause};
use tokio::sync::oneshot;

const ALICE: &str = "alice@example.org";

/// A free port below those that the system gives to clients (32768 on): a client of another test that has one would keep every
/// address with its number from being bound.
fn quiet_port() -> u16 {
    let first = 20_000 + u16::try_from(std::process::id() % 10_000).unwrap();
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok();
    (first..32_768).find(is_free).unwrap()
}

fn max_errors(node: &Node) -> u32 {
    node.settings(|config| config.smtp.max_errors)
}

#[tokio::test]
async fn new_sessions_have_the_new_settings() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut old = node.smtp().await?;
    node.home.set(&["smtp.max_message_size=77KiB"]);
    let planned = node.plan().await?;
    let reloaded = node.reload(&[]).await?;
    assert_eq!(reloaded.outcome.word(), "done", "{reloaded:?}");
    assert_eq!(planned.changes, reloaded.changes);
    let changed: Vec<_> = reloaded
        .changes
        .settings
        .iter()
        .map(|change| change.key.as_str())
        .collect();
    assert_eq!(changed, ["smtp.max_message_size"]);
    let entry = audit::entry(&node.server.store.snapshot(), reloaded.id)?.unwrap();
    assert_eq!(
        (&entry.outcome, entry.who.as_str()),
        (&AuditOutcome::Done, "a test")
    );
    assert!(
        entry.detail.contains("smtp.max_message_size: "),
        "{}",
        entry.detail
    );
    let large = "MAIL FROM:<a@client.example> SIZE=100000";
    node.smtp().await?.ask(large, "552").await?;
    old.ask(large, "250").await?;
    node.stop().await
}

/// Every actor that keeps settings uses the new ones on open connections.
#[tokio::test]
async fn actors_use_the_new_settings() -> Result<()> {
    let node = Node::new(&["limits.allow=[]", "auth.free_failures=100"]).await?;
    let mut client = node.smtp().await?;
    client.ask("MAIL FROM:<a@client.example>", "250").await?;
    client.ask("RCPT TO:<x@dropped.test>", "550").await?;
    node.reload(&["routes.\"dropped.test\".kind=discard"]).await?;
    eventually("the directory has the route", async || {
        Ok(client
            .command("RCPT TO:<x@dropped.test>")
            .await?
            .starts_with("250"))
    })
    .await?;
    client.ask("RSET", "250").await?;
    client.deliver(ALICE, "Subject: x\r\n\r\n").await?;
    node.reload(&["limits.messages_per_address=1"]).await?;
    client.ask("MAIL FROM:<a@client.example>", "45").await?;
    assert!(node.pop3_login(ALICE, "wrong").await?.starts_with("-ERR [AUTH]"));
    node.reload(&[
        "limits.allow=127.0.0.0/8",
        "auth.free_failures=0",
        "auth.address_pause=1h",
    ])
    .await?;
    // The first failure makes the next log-in from this address wait.
    assert!(node.pop3_login(ALICE, "wrong").await?.starts_with("-ERR [AUTH]"));
    let mut guesses = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let addresses = node.addresses()?;
        guesses.spawn(async move { addresses.pop3_login(ALICE, "wrong").await });
    }
    let mut refused = false;
    while let Some(reply) = guesses.join_next().await {
        refused |= !reply??.starts_with("-ERR [AUTH]");
        if refused {
            break;
        }
    }
    assert!(refused, "nobody was told to wait");
    node.stop().await
}

#[tokio::test]
async fn listeners_move_and_keep_their_connections() -> Result<()> {
    let home = Home::new(&[&format!("listeners.pop3.bind=127.0.0.1:{}", quiet_port())]).await?;
    let node = Node::start(&home).await?;
    let (mx, pop3) = (node.of("mx")?, node.of("pop3")?);
    let (mut smtp, mut reader) = (node.smtp().await?, node.pop3().await?);
    let bind = |name: &str, address: SocketAddr| format!("listeners.{name}.bind={address}");
    // They exchange their ports, and there is a third listener.
    node.home.set(&[
        &bind("mx", pop3),
        &bind("pop3", mx),
        "listeners.extra.protocol=lmtp",
        "listeners.extra.bind=127.0.0.1:0",
        "listeners.extra.tls=none",
    ]);
    let planned = node.plan().await?;
    assert_eq!((node.of("mx")?, node.of("pop3")?), (mx, pop3));
    let reloaded = node.reload(&[]).await?;
    assert_eq!(reloaded.outcome.word(), "done", "{reloaded:?}");
    assert_eq!(planned.changes, reloaded.changes);
    let now = node.addresses()?;
    assert_eq!((now.of("mx")?, now.of("pop3")?), (pop3, mx));
    now.smtp().await?;
    now.pop3().await?;
    smtp.ask("NOOP", "250").await?;
    reader.ask("CAPA", "+OK").await?;
    let mut extra = now.connect("extra").await?;
    extra.expect("220 ").await?;
    // It is removed with its connections. Those of `mx` stay, also where its address becomes another.
    let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), pop3.port());
    let reloaded = node
        .reload(&[&bind("mx", any), "listeners.extra.enabled=false"])
        .await?;
    assert_eq!(reloaded.outcome.word(), "done", "{reloaded:?}");
    extra.expect("421").await?;
    smtp.ask("NOOP", "250").await?;
    Client::connect(pop3).await?.expect("220 ").await?;
    eventually("the listener is gone", async || {
        Ok(node.row("/listeners/extra").is_none() && Client::connect(now.of("extra")?).await.is_err())
    })
    .await?;
    node.stop().await
}

#[tokio::test]
async fn a_refused_reload_changes_nothing() -> Result<()> {
    let node = Node::new(&["smtp.max_errors=20"]).await?;
    let before = node.server.ready_line();
    let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let taken = other.local_addr()?.to_string();
    let broken = node.home.path().join("broken.pem");
    std::fs::write(&broken, "no certificate")?;
    let broken = broken.display();
    for (word, settings, undo, expected) in [
        (
            "refused",
            vec![format!("listeners.mx.bind={taken}")],
            vec!["listeners.mx.bind=127.0.0.1:0"],
            &*taken,
        ),
        // What was prepared before is released.
        (
            "refused",
            vec![
                "shell.readers=no such group".to_owned(),
                "http.bind=127.0.0.1:0".to_owned(),
            ],
            vec!["http.bind=[]"],
            "no such group",
        ),
        (
            "invalid",
            vec!["listeners.mx.bind=127.0.0.1".to_owned()],
            vec!["listeners.mx.bind=127.0.0.1:0"],
            "mx.bind",
        ),
        (
            "invalid",
            vec![format!("tls.certificate={broken}"), format!("tls.key={broken}")],
            vec![],
            "tls",
        ),
    ] {
        node.home
            .set(&settings.iter().map(String::as_str).collect::<Vec<_>>());
        let reloaded = node.reload(&["smtp.max_errors=7"]).await?;
        assert_eq!(reloaded.outcome.word(), word, "{reloaded:?}");
        let errors = reloaded.outcome.errors();
        assert!(errors.iter().any(|error| error.contains(expected)), "{errors:?}");
        assert_eq!(
            (node.server.ready_line(), max_errors(&node)),
            (before.clone(), 20)
        );
        let entry = audit::entry(&node.server.store.snapshot(), reloaded.id)?.unwrap();
        assert!(
            matches!(entry.outcome, AuditOutcome::Failed(_)) && entry.detail.contains(expected),
            "{entry:?}"
        );
        node.home.set(&undo);
        node.home.unset("shell.readers");
    }
    node.smtp().await?;
    node.stop().await
}

/// Stops a reload while it prepares, until it may go on.
type Gate = Arc<Mutex<Option<(oneshot::Sender<()>, oneshot::Receiver<()>)>>>;

fn subscriber(gate: &Gate) -> ConfigSubscriber {
    let gate = Arc::clone(gate);
    Arc::new(move |_| {
        let closed = gate.lock().unwrap().take();
        if let Some((reached, resume)) = closed {
            let _ = reached.send(());
            drop(resume.blocking_recv());
        }
        Ok(Box::new(|| ()))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn actors_that_crash_during_a_reload_start_with_the_new_settings() -> Result<()> {
    let (home, gate) = (Home::new(&["smtp.max_errors=20"]).await?, Gate::default());
    let node = Node::start_with(&home, home.open_store_to_serve().await?, vec![subscriber(&gate)]).await?;
    // Starts the queue.
    node.smtp().await?.deliver("alice@example.org", "\r\n").await?;
    node.has("alice", 1).await?;
    for (errors, path) in (30..).zip([
        "/directory",
        "/limits",
        "/tenants/default/queues/local/queue",
        "/listeners/mx/acceptor",
        "/listeners/mx/connections",
        "/listeners/pop3",
        "/reloader",
    ]) {
        let ((reached, is_reached), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
        *gate.lock().unwrap() = Some((reached, resumed));
        home.set(&[&format!("smtp.max_errors={errors}")]);
        let reloads = node.server.reloads();
        let reload = tokio::spawn(async move { reloads.reload("a test").await });
        is_reached.await?;
        node.kill(path).await?;
        drop(resume);
        // A reloader that is killed does not answer, and completes the reload after its restart.
        assert_eq!(reload.await?.is_ok(), path != "/reloader", "{path}");
        eventually("the new settings are used", async || {
            Ok(max_errors(&node) == errors)
        })
        .await?;
        node.complete().await?;
        node.smtp().await?;
    }
    node.stop().await
}

/// The program: signals, its file, and two commands at once.
#[tokio::test]
async fn signals_and_commands_reload_the_file() -> Result<()> {
    let program = crate::program(&[])?;
    let size = |number: u32| {
        format!("[server]\nprofile = \"development\"\n[smtp]\nmax_message_size = \"{number}MiB\"\n")
    };
    program.home.write_config(&size(1))?;
    let server = program.serve().await?;
    let offered = async || {
        let mut client = server.connect("mx").await?;
        client.expect("220").await?;
        client.send("EHLO client.example\r\n").await?;
        let lines = client.reply_lines().await?;
        let size = lines.iter().find_map(|line| line.split_once("SIZE "));
        Ok::<u64, anyhow::Error>(size.unwrap().1.parse::<u64>()? >> 20)
    };
    let mut open = server.smtp().await?;
    program.home.write_config("[smtp]\nmax_error = 5\n")?;
    server.signal(Signal::HUP)?;
    eventually("the mistake is logged", async || {
        Ok(server.log()?.contains("smtp.max_error: unknown setting"))
    })
    .await?;
    assert_eq!(offered().await?, 1);
    // Several signals may be handled as one; the last comes after the last change.
    for number in 2..=50 {
        program.home.write_config(&size(number))?;
        server.signal(Signal::HUP)?;
    }
    eventually("the last file is used", async || Ok(offered().await? == 50)).await?;
    program.home.write_config(&size(51))?;
    let (one, two) = tokio::join!(
        program.json("reload --reason both"),
        program.json("reload --reason both")
    );
    let (one, two) = (one?, two?);
    let changes = [&one, &two].map(|answer| answer["settings"].as_array().unwrap().len());
    // A reload for one of the signals may have come first and made the change.
    assert!(changes.iter().sum::<usize>() <= 1, "{one} {two}");
    assert_ne!(one["receipt"]["id"], two["receipt"]["id"]);
    assert_eq!(offered().await?, 51);
    open.ask("NOOP", "250").await?;
    server.stop().await.map(drop)
}

/// Long work goes on with its old settings, and can be ended.
#[tokio::test]
async fn maintenance_goes_on_during_reloads() -> Result<()> {
    let program = crate::program(&["store.maintenance_pace=64KiB"])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    // Random text is not compressed: at this pace it takes a minute.
    let mut rng = SmallRng::seed_from_u64(3053);
    let noise: String = (0..4 << 20)
        .map(|_| char::from(rng.random_range(b'/'..=b'~')))
        .collect();
    let lines: Vec<&str> = noise
        .as_bytes()
        .chunks(76)
        .map(|line| std::str::from_utf8(line).unwrap())
        .collect();
    server
        .smtp()
        .await?
        .deliver(ALICE, &format!("Subject: x\r\n\r\n{}\r\n", lines.join("\r\n")))
        .await?;
    for (line, name) in [("backup copy", "backup"), ("check store", "check")] {
        let work = tokio::spawn(testkit::run(program.command(line)?, ""));
        eventually("it is under way", async || {
            Ok(program.run("maintenance").await?.contains(name))
        })
        .await?;
        program
            .home
            .set(&[&format!("smtp.max_message_size={}MiB", line.len())]);
        assert_eq!(program.json("reload").await?["outcome"], "done");
        pause(std::time::Duration::from_millis(10)).await;
        assert!(!work.is_finished() && program.run("maintenance").await?.contains(name));
        program.run("maintenance end").await?;
        let output = work.await??;
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("stopped by an administrator"),
            "{output:?}"
        );
    }
    let audit = program.run("audit list").await?;
    assert!(!audit.contains("begun"), "{audit}");
    server.stop().await.map(drop)
}
