//! A server whose directory is still loading.

use std::{
    cell::Cell,
    iter,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use anyhow::Result;
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use serde_json::json;
use store::{
    command::DEFAULT_TENANT,
    engine::{Engine, Group, Row, Scan, Snapshot, StoreError, memory::MemoryEngine},
    key::{Key, KeyRange, Keyspace, tenant_of},
    options::Options,
    store::Store,
};
use testdns::DnsServer;
use testkit::{Home, Imap, Node, PASSWORD, eventually};
use tokio::time::timeout;

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";
const SENDER: &str = "a@client.example";
const TEXT: &str = "Subject: x\r\n\r\nx\r\n";

/// An engine that can hold back the pages of the default tenant, and also the lookups of its records.
#[derive(Clone, Default)]
struct SlowEngine {
    memory: Arc<MemoryEngine>,
    holds_pages: Arc<AtomicBool>,
    holds_lookups: Arc<AtomicBool>,
}

struct SlowSnapshot {
    memory: Box<dyn Snapshot>,
    engine: SlowEngine,
    has_failed: Cell<bool>,
}

impl Engine for SlowEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        Engine::get(&*self.memory, key)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.memory.write(group)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(SlowSnapshot {
            memory: self.memory.snapshot(),
            engine: self.clone(),
            has_failed: Cell::new(false),
        })
    }
}

impl SlowSnapshot {
    fn fail(&self) -> StoreError {
        self.has_failed.set(true);
        StoreError::Unavailable("held by a test".to_owned())
    }
}

impl Snapshot for SlowSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        let is_lookup = key.space == Keyspace::Directory && tenant_of(&key.bytes) == Some(DEFAULT_TENANT);
        if is_lookup && self.engine.holds_lookups.load(SeqCst) {
            return Err(self.fail());
        }
        self.memory.get(key)
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        let whole_tenant = KeyRange::prefix(Keyspace::Directory, DEFAULT_TENANT.get().to_be_bytes());
        let is_page = range.space == Keyspace::Directory && range.end() == whole_tenant.end();
        if is_page && self.engine.holds_pages.load(SeqCst) {
            return Box::new(iter::once(Err(self.fail())));
        }
        self.memory.rows(range)
    }

    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        self.memory.keys(range)
    }

    fn check_available(&self) -> Result<(), StoreError> {
        if self.has_failed.get() {
            return Err(self.fail());
        }
        Ok(())
    }
}

impl SlowEngine {
    async fn start(&self, home: &Home) -> Result<Node> {
        std::fs::create_dir_all(home.data())?;
        Node::start_with(home, Store::over(self.clone(), Options::default())?, Vec::new()).await
    }

    /// Starts a server with Alice and Bob, and runs these commands.
    async fn prepare(&self, settings: &[&str], commands: &[&str]) -> Result<Node> {
        let node = self.start(&Home::empty(settings)?).await?;
        node.run("domain add example.org --no-keys").await?;
        for address in [ALICE, BOB] {
            node.run(&format!("account add {address}")).await?;
        }
        for command in commands {
            node.run(command).await?;
        }
        Ok(node)
    }

    async fn restart_without_pages(&self, node: Node) -> Result<Node> {
        let home = node.home.clone();
        node.stop().await?;
        self.holds_pages.store(true, SeqCst);

        let node = self.start(&home).await?;
        let status = node.run("status").await?;
        assert!(
            status["directory"].to_string().contains("loading: 1 of"),
            "{status}"
        );
        Ok(node)
    }

    async fn finish_loading(&self, node: &Node) -> Result<()> {
        self.holds_pages.store(false, SeqCst);
        eventually("the directory is loaded", async || {
            Ok(node.run("status").await?["directory"].is_null())
        })
        .await
    }
}

async fn expect_recipients(node: &Node, recipients: &[&str], reply: &str) -> Result<()> {
    for recipient in recipients {
        let mut client = node.smtp().await?;
        client.ask(&format!("MAIL FROM:<{SENDER}>"), "250").await?;
        client.ask(&format!("RCPT TO:<{recipient}>"), reply).await?;
    }
    Ok(())
}

async fn log_in(node: &Node, address: &str) -> Result<String> {
    let mut imap = Imap::connect(node.of("imap")?).await?;
    Ok(imap.command(&format!("LOGIN {address} {PASSWORD}")).await?.status)
}

#[tokio::test]
async fn a_recipient_is_looked_up_or_deferred() -> Result<()> {
    let engine = SlowEngine::default();
    let commands = [
        "alias add info@example.org alice@example.org",
        "alias add shop*@example.org alice@example.org",
        "group add team@example.org alice@example.org",
        "domain catch-all example.org bob@example.org",
        "domain add example.net --no-keys",
        "tenant add acme",
        "domain add acme.example --tenant acme --no-keys",
    ];
    let node = engine
        .restart_without_pages(engine.prepare(&[], &commands).await?)
        .await?;

    for recipient in [ALICE, "alice+tag@example.org", "info@example.org"] {
        node.smtp().await?.deliver(recipient, TEXT).await?;
    }
    node.mail("alice", 3).await?;
    let indirect = [
        "shop1@example.org",
        "team@example.org",
        "anyone@example.org",
        "postmaster@example.net",
    ];
    expect_recipients(&node, &indirect, "451").await?;
    expect_recipients(&node, &["nobody@example.net"], "451").await?;
    expect_recipients(&node, &["nobody@acme.example", "a@far.example"], "55").await?;

    engine.finish_loading(&node).await?;
    expect_recipients(&node, &indirect, "250").await?;
    expect_recipients(&node, &["nobody@example.net"], "550").await?;
    node.has("bob", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn a_stranger_with_a_full_name_waits_for_the_names_of_colleagues() -> Result<()> {
    let dns = DnsServer::without_signatures("client.example. IN A 192.0.2.1\n").await;
    let resolver = format!("outbound.dns={}", dns.address);
    let engine = SlowEngine::default();
    let node = engine
        .prepare(&[&resolver, "listeners.mx.xclient_from=127.0.0.0/8"], &[])
        .await?;
    let node = engine.restart_without_pages(node).await?;

    let mut client = node.smtp().await?;
    client.ask("XCLIENT ADDR=192.0.2.1", "220").await?;
    client.ask("EHLO client.example", "250").await?;
    let from_person = format!("From: Bob Miller <{SENDER}>\r\n{TEXT}");
    let from_shop = format!("From: Shop <{SENDER}>\r\n{TEXT}");
    assert!(
        client
            .send_message(SENDER, &[ALICE], &from_person)
            .await?
            .starts_with("451")
    );
    assert!(
        client
            .send_message(SENDER, &[ALICE], &from_shop)
            .await?
            .starts_with("250")
    );

    engine.finish_loading(&node).await?;
    assert!(
        client
            .send_message(SENDER, &[ALICE], &from_person)
            .await?
            .starts_with("250")
    );
    node.stop().await
}

#[tokio::test]
async fn mail_for_a_script_waits_without_an_attempt() -> Result<()> {
    let engine = SlowEngine::default();
    let node = engine
        .prepare(&[], &["forwarding set bob@example.org alice@example.org"])
        .await?;
    let node = engine.restart_without_pages(node).await?;

    let waiting = node.smtp().await?.deliver(BOB, TEXT).await?;
    node.smtp().await?.deliver(ALICE, TEXT).await?;
    node.has("alice", 1).await?;
    assert_eq!(node.trail(waiting)?.len(), 1);

    engine.finish_loading(&node).await?;
    node.has("alice", 2).await?;
    node.stop().await
}

#[tokio::test]
async fn a_failed_lookup_is_no_wrong_password() -> Result<()> {
    let engine = SlowEngine::default();
    let node = engine
        .prepare(
            &["auth.free_failures=1"],
            &["mailbox share bob@example.org alice@example.org --folder INBOX"],
        )
        .await?;
    let node = engine.restart_without_pages(node).await?;

    engine.holds_lookups.store(true, SeqCst);
    for _ in 0..3 {
        assert!(log_in(&node, ALICE).await?.starts_with("NO [UNAVAILABLE]"));
    }
    expect_recipients(&node, &[ALICE], "451").await?;
    let authenticator = node.server.tree.inspect("/authenticator").await?;
    assert_eq!(authenticator.value("failing_sources"), Some(&0_usize.into()));

    engine.holds_lookups.store(false, SeqCst);
    let mut imap = node.imap("alice").await?;
    assert!(imap.ok("LIST \"\" *").await?.text().contains(BOB));
    assert!(
        imap.command("GETACL INBOX")
            .await?
            .status
            .starts_with("NO [UNAVAILABLE]")
    );
    node.stop().await
}

#[tokio::test]
async fn no_guard_of_a_login_is_missing() -> Result<()> {
    for guard in [
        "account suspend alice@example.org",
        "second-factor require --grace 0s",
    ] {
        let engine = SlowEngine::default();
        let node = engine
            .restart_without_pages(engine.prepare(&[], &[guard]).await?)
            .await?;
        assert!(
            log_in(&node, ALICE)
                .await?
                .starts_with("NO [AUTHENTICATIONFAILED]"),
            "{guard}"
        );
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_user_sends_only_from_own_addresses() -> Result<()> {
    let engine = SlowEngine::default();
    let commands = [
        "alias add info@example.org alice@example.org",
        "alias add both@example.org alice@example.org bob@example.org",
        "alias add alice+boss@example.org bob@example.org",
    ];
    let node = engine
        .restart_without_pages(engine.prepare(&[], &commands).await?)
        .await?;

    let mut client = node.submission(ALICE, PASSWORD).await?;
    client.ask("MAIL FROM:<both@example.org>", "55").await?;
    client.ask("MAIL FROM:<unknown@example.org>", "451").await?;
    for (author, expected) in [
        ("unknown@example.org", "451"),
        ("alice+boss@example.org", "550"),
        ("info@example.org", "250"),
    ] {
        let reply = client
            .send_message("info@example.org", &[BOB], &format!("From: <{author}>\r\n{TEXT}"))
            .await?;
        assert!(reply.starts_with(expected), "{author}: {reply}");
    }
    node.has("bob", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn sessions_and_tokens_wait_and_do_not_end() -> Result<()> {
    let engine = SlowEngine::default();
    let node = engine.prepare(&[], &[]).await?;
    let token = node
        .token("own --account alice@example.org --scope mail:read --expires 1d")
        .await?;
    let web = node.web()?;
    let form = json!({"address": ALICE, "password": PASSWORD});
    let login = web
        .header("sec-fetch-site", "same-origin")
        .post("/api/v1/session", form)
        .await?;
    login.expect(200)?;

    let node = engine.restart_without_pages(node).await?;
    let web = node.web()?;
    let clients = [
        web.bearer(&token),
        web.cookie(login.cookie().unwrap())
            .header("sec-fetch-site", "same-origin"),
        web.basic(ALICE, PASSWORD),
    ];
    let mut requests = FuturesUnordered::from_iter(clients.iter().map(|client| client.get("/jmap/session")));
    assert!(
        timeout(Duration::from_millis(500), requests.next())
            .await
            .is_err()
    );

    engine.finish_loading(&node).await?;
    while let Some(response) = requests.next().await {
        response?.expect(200)?;
    }
    node.stop().await
}

#[tokio::test]
async fn a_token_waits_while_its_maker_cannot_be_read() -> Result<()> {
    let engine = SlowEngine::default();
    let node = engine
        .prepare(&[], &["role set alice@example.org operator"])
        .await?;
    let page = node.web()?.header("sec-fetch-site", "same-origin");
    let login = page
        .post("/api/v1/session", json!({"address": ALICE, "password": PASSWORD}))
        .await?;
    let added = page
        .cookie(login.cookie().unwrap())
        .post("/api/v1/tokens", json!({"name": "own"}))
        .await?
        .json()?;
    let client = node.web()?.bearer(added["token"].as_str().unwrap());

    engine.holds_pages.store(true, SeqCst);
    node.kill("/directory").await?;
    engine.holds_lookups.store(true, SeqCst);
    client.get("/api/v1/status").await?.expect(503)?;

    engine.holds_lookups.store(false, SeqCst);
    client.get("/api/v1/status").await?.expect(200)?;
    node.stop().await
}

#[tokio::test]
async fn users_are_served_while_the_directory_is_read_again() -> Result<()> {
    let engine = SlowEngine::default();
    let node = engine.prepare(&[], &[]).await?;
    let mut imap = node.imap("alice").await?;

    engine.holds_pages.store(true, SeqCst);
    node.kill("/directory").await?;
    assert!(node.run("status").await?["directory"].is_string());
    imap.ok("SELECT INBOX").await?;
    node.web()?
        .basic(BOB, PASSWORD)
        .get("/jmap/session")
        .await?
        .expect(200)?;
    expect_recipients(&node, &["postmaster@example.org"], "250").await?;
    expect_recipients(&node, &["nobody@example.org"], "451").await?;

    engine.finish_loading(&node).await?;
    imap.ok("NOOP").await?;
    node.stop().await
}
