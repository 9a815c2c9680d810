//! Webhooks. tests/interop/events.py checks their signatures with an independent library.

use std::sync::{
    Arc,
    atomic::{AtomicU16, Ordering::SeqCst},
};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{DEADLINE, Node, PASSWORD, Shell, eventually, in_own_network, message_id};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::timeout,
};

use crate::events::{ALICE, CAROL, TEXT, client};

/// As a status: requests get no response.
const SILENT: u16 = 0;

/// A web server for webhooks.
pub(crate) struct Receiver {
    url: String,
    status: Arc<AtomicU16>,
    events: mpsc::UnboundedReceiver<Value>,
}

impl Receiver {
    pub(crate) async fn start(status: u16) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}/secret-path", listener.local_addr()?);
        let ((sender, events), status) = (mpsc::unbounded_channel(), Arc::new(AtomicU16::new(status)));
        let current = Arc::clone(&status);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(answer(
                    BufReader::new(socket),
                    current.load(SeqCst),
                    sender.clone(),
                ));
            }
        });
        Ok(Self { url, status, events })
    }

    /// Adds a webhook for it, and returns the id.
    pub(crate) async fn add(&self, shell: &mut Shell, options: &str) -> Result<String> {
        let added = shell
            .run(&format!("webhook add {} --private {options}", self.url))
            .await?;
        Ok(added["id"].as_str().unwrap().to_owned())
    }

    pub(crate) async fn next(&mut self) -> Result<Value> {
        timeout(DEADLINE, self.events.recv())
            .await?
            .context("it has ended")
    }
}

async fn answer(
    mut socket: BufReader<TcpStream>,
    status: u16,
    events: mpsc::UnboundedSender<Value>,
) -> Result<()> {
    let mut head = String::new();
    while socket.read_line(&mut head).await? > 2 {}
    let field = |name| {
        head.lines()
            .find_map(|line| line.strip_prefix(name))
            .context(name)
    };
    let mut body = vec![0; field("content-length: ")?.parse()?];
    socket.read_exact(&mut body).await?;
    let event: Value = serde_json::from_slice(&body)?;
    assert!(body.len() < 20_000 && event["id"] == field("webhook-id: ")?);
    events.send(event)?;
    if status != SILENT {
        // The body never ends.
        let response = format!(
            "HTTP/1.1 {status} X\r\nlocation: /other\r\n\r\n{}",
            "x".repeat(2000)
        );
        socket.write_all(response.as_bytes()).await?;
    }
    socket.read_u8().await?;
    Ok(())
}

/// Waits until the queue has so many messages, and these are held.
async fn only_held(shell: &mut Shell, count: usize) -> Result<()> {
    eventually("the queue has nothing else", async || {
        let (all, held) = (
            shell.run("queue list").await?,
            shell.run("queue list --held").await?,
        );
        Ok([all, held]
            .iter()
            .all(|list| list["items"].as_array().unwrap().len() == count))
    })
    .await
}

#[tokio::test]
async fn an_event_survives_a_kill_and_does_not_delay_mail() -> Result<()> {
    let (mut silent, mut working) = (Receiver::start(SILENT).await?, Receiver::start(200).await?);
    let program = crate::program(&["webhooks.retry=1s,1s,1s,1s,1s"])?;
    program.home.add_accounts(["alice".to_owned()]).await?;
    let serve = async |url: &str| {
        let mut command = program.command("serve")?;
        command.env("SMTP_WEBHOOK_URL", url);
        testkit::Process::start(command, &program.home).await
    };
    let server = serve(&silent.url).await?;
    let id = server.smtp().await?.deliver(ALICE, TEXT).await?;
    let event = silent.next().await?;
    assert_eq!(
        (&event["type"], &event["tenant"]),
        (&json!("message.received"), &json!("default"))
    );
    let data = &event["data"];
    assert_eq!(
        json!([data["message"], data["to"], data["subject"], data["text"]]),
        json!([id, [ALICE], "Gr\u{fc}\u{df}e", null])
    );
    server.messages(ALICE, PASSWORD, 1).await?;
    // Killed immediately after the reply.
    let second = server.smtp().await?.deliver(ALICE, TEXT).await?;
    server.kill().await?;

    let server = serve(&working.url).await?;
    let events = [working.next().await?, working.next().await?];
    assert!(events.contains(&event), "{events:?}");
    assert!(
        events
            .iter()
            .any(|event| event["data"]["message"] == json!(second))
    );
    server.stop().await?;
    // Nothing has changed, so only the store knows of the webhook.
    let server = serve(&working.url).await?;
    let third = server.smtp().await?.deliver(ALICE, TEXT).await?;
    while working.next().await?["data"]["message"] != json!(third) {}
    server.stop().await?;
    program.run("check store").await.map(drop)
}

#[tokio::test]
async fn a_shutdown_does_not_wait_for_a_silent_webhook() -> Result<()> {
    let mut silent = Receiver::start(SILENT).await?;
    let program = crate::program(&[
        "server.drain_deadline=5m",
        &format!("webhooks.url={}", silent.url),
    ])?;
    program.home.add_accounts(["alice".to_owned()]).await?;
    let server = program.serve().await?;
    server.smtp().await?.deliver(ALICE, TEXT).await?;
    silent.next().await?;
    server.stop().await?;
    // Had it waited until the request timed out, there would be a failed attempt.
    let queue = program.json("queue list --domain config.webhook.invalid").await?;
    assert_eq!(queue["items"][0]["attempts"], 0, "{queue}");
    Ok(())
}

#[tokio::test]
async fn an_event_is_retried_held_released_and_sent_again() -> Result<()> {
    let (node, mut receiver) = (
        Node::new(&["webhooks.retry=1s"]).await?,
        Receiver::start(307).await?,
    );
    let mut shell = node.shell().await?;
    let hook = receiver
        .add(&mut shell, "--text --events message.delivered")
        .await?;
    let text = format!("From: <{ALICE}>\r\n\r\n{}", "\"\"\"\"\"\"\"\"\"\r\n".repeat(3000));
    let mut alice = node.submission(ALICE, PASSWORD).await?;
    let id = message_id(&alice.send_message(ALICE, &["bob@example.org"], &text).await?)?;
    let event = receiver.next().await?;
    assert!(event["data"]["text"].as_str().unwrap().len() > 1000);
    assert_eq!(receiver.next().await?, event);
    only_held(&mut shell, 1).await?;
    let why = shell.run(&format!("queue why {id}")).await?.to_string();
    assert!(
        why.contains(&format!("hook/{hook}")) && why.contains("replied 307; this was the last"),
        "{why}"
    );
    shell
        .refused(&format!("queue bounce {id}"), "nothing to return")
        .await?;

    receiver.status.store(200, SeqCst);
    shell.run(&format!("queue release {id}")).await?;
    assert_eq!(receiver.next().await?, event);
    only_held(&mut shell, 0).await?;
    let trace = shell.run(&format!("trace {id}")).await?.to_string();
    assert!(
        trace.contains("replied 200 to message.delivered") && !trace.contains("secret-path"),
        "{trace}"
    );
    let page = shell.run(&format!("webhook attempts {hook} --limit 1")).await?;
    let (last, attempt) = (&page["items"][0], page["next"].as_str().unwrap());
    assert_eq!(
        json!([last["status"], last["response"]]),
        json!([200, "x".repeat(1024)])
    );
    let rest = shell
        .run(&format!("webhook attempts {hook} --after {attempt}"))
        .await?;
    assert_eq!(rest["items"].as_array().unwrap().len(), 2);

    for which in ["--since 1h", &format!("--attempt {attempt}")] {
        let replayed = shell.run(&format!("webhook replay {hook} {which}")).await?;
        assert_eq!(replayed["receipt"]["touches"], 1);
        assert_eq!(receiver.next().await?, event);
    }
    shell
        .refused(
            &format!("webhook replay {hook} --since 2h --until 1h"),
            "nothing to send",
        )
        .await?;
    only_held(&mut shell, 0).await?;
    assert!(
        receiver.events.is_empty(),
        "a redirect was followed, or a report delivered"
    );
    assert!(!shell.run("audit list").await?.to_string().contains("secret-path"));
    shell.run("check store").await?;

    let (view, now) = (node.server.store.snapshot(), id.id().timestamp());
    let expired = |time| {
        store::read::webhook::attempts_before(&view, store::key::SYSTEM_TENANT, time, 100)
            .map(|old| old.len())
    };
    assert_eq!((expired(now)?, expired(now + 100 * DEADLINE)?), (0, 5));
    drop(view);
    node.stop().await
}

#[tokio::test]
async fn gone_disables_a_webhook_and_deleting_it_empties_its_queue() -> Result<()> {
    let (node, mut receiver) = (Node::new(&[]).await?, Receiver::start(410).await?);
    let mut shell = node.shell().await?;
    let hook = receiver.add(&mut shell, "").await?;
    shell.run(&format!("webhook test {hook}")).await?;
    assert_eq!(receiver.next().await?["type"], "webhook.test");
    only_held(&mut shell, 1).await?;
    shell.refused(&format!("webhook test {hook}"), "410").await?;
    node.smtp().await?.deliver(ALICE, TEXT).await?;
    only_held(&mut shell, 1).await?;
    shell.run("check store").await?;

    receiver.status.store(200, SeqCst);
    shell
        .run(&format!("webhook change {hook} --enabled --events actor.crashed"))
        .await?;
    node.kill("/feed").await?;
    assert_eq!(receiver.next().await?["data"]["path"], "/feed");
    shell.run(&format!("webhook delete {hook}")).await?;
    only_held(&mut shell, 0).await?;

    node.reload(&[&format!("webhooks.url={}", receiver.url)]).await?;
    eventually("it is configured", async || {
        Ok(shell
            .run("webhook list")
            .await?
            .to_string()
            .contains("\"config\""))
    })
    .await?;
    shell.refused("webhook delete config", "webhooks.url").await?;
    node.stop().await
}

#[tokio::test]
async fn every_event_of_many_messages_arrives_once() -> Result<()> {
    let (node, mut receiver) = (
        Node::new(&["smtp.max_recipients=1000", "routes.\"bench.test\".kind=discard"]).await?,
        Receiver::start(200).await?,
    );
    let mut shell = node.shell().await?;
    let hook = receiver
        .add(&mut shell, "--events message.*,mailbox.changed")
        .await?;
    let mut smtp = node.smtp().await?;
    for _ in 0..20 {
        smtp.send_message("a@client.example", &[ALICE, "bob@example.org"], TEXT)
            .await?;
    }
    only_held(&mut shell, 0).await?;
    let mut ids = std::collections::HashSet::new();
    while let Ok(event) = receiver.events.try_recv() {
        assert!(ids.insert(event["id"].to_string()));
    }
    assert_eq!(ids.len(), 20 * 5);

    // This message has no room for one more recipient.
    shell
        .run(&format!("webhook change {hook} --events message.received"))
        .await?;
    let to: Vec<_> = (0..1000).map(|number| format!("{number}@bench.test")).collect();
    let to: Vec<_> = to.iter().map(String::as_str).collect();
    smtp.send_message("a@client.example", &to, TEXT).await?;
    assert_eq!(receiver.next().await?["data"]["subject"], "Gr\u{fc}\u{df}e");
    only_held(&mut shell, 0).await?;
    shell.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn a_tenant_cannot_suppress_events_for_the_operator() -> Result<()> {
    let (node, receiver) = (
        Node::new(&["webhooks.retry=1h"]).await?,
        Receiver::start(500).await?,
    );
    let mut shell = node.shell().await?;
    let own = receiver.add(&mut shell, "--tenant default").await?;
    let foreign = receiver.add(&mut shell, "").await?;
    node.smtp().await?.deliver(ALICE, TEXT).await?;
    let (tenant, operator) = (node.api("a --tenant default").await?, node.api("b").await?);
    for (api, hook, status) in [
        (&tenant, &foreign, 409),
        (&tenant, &own, 200),
        (&operator, &foreign, 200),
    ] {
        for path in ["/api/v1/queue/hold", "/api/v1/queue/delete"] {
            let selection = json!({"domain": format!("{hook}.webhook.invalid")});
            api.post(path, selection).await?.expect(status)?;
        }
    }
    node.stop().await
}

#[tokio::test]
async fn a_tenant_has_only_its_own_webhooks_and_events() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (mut own, other) = (Receiver::start(200).await?, Receiver::start(200).await?);
    let mut shell = node.shell().await?;
    node.add_acme("--tier professional").await?;
    let hook = own.add(&mut shell, "--tenant acme").await?;
    let foreign = [
        other.add(&mut shell, "--tenant default").await?,
        other.add(&mut shell, "").await?,
    ];
    let mut alice = node.submission(ALICE, PASSWORD).await?;
    alice
        .send_message(
            ALICE,
            &["bob@example.org", CAROL],
            &format!("From: <{ALICE}>\r\n\r\n"),
        )
        .await?;
    assert_eq!(own.next().await?["data"]["to"], json!([CAROL]));
    only_held(&mut shell, 0).await?;
    assert_eq!((own.events.len(), other.events.len()), (0, 3));

    let (acme, _) = client(&node, "--tenant acme").await?;
    let listed = acme.get("/api/v1/webhooks").await?.expect(200)?;
    assert_eq!(
        json!([listed["items"][0]["id"], listed["items"][1]]),
        json!([hook, null])
    );
    for route in [
        "GET ",
        "PATCH ",
        "DELETE ",
        "GET /attempts",
        "POST /test",
        "POST /rotate",
        "POST /replay",
    ] {
        let (method, rest) = route.split_once(' ').unwrap();
        let ask = async |id: &str| {
            acme.send(method, &format!("/api/v1/webhooks/{id}{rest}"), "")
                .await?
                .expect(404)
        };
        for id in &foreign {
            assert_eq!(ask(id).await?, ask("unknown").await?);
        }
    }
    let url = "https://hooks.example.net/";
    for (request, status) in [
        (json!({"url": other.url}), 422),
        (json!({"url": "https://127.0.0.1/"}), 422),
        (json!({"url": other.url, "private": true}), 403),
        (json!({"url": url, "text": true}), 403),
        (json!({"url": url, "events": ["queue.changed"]}), 422),
    ] {
        acme.post("/api/v1/webhooks", request.clone())
            .await?
            .expect(status)?;
        acme.patch(&format!("/api/v1/webhooks/{hook}"), request)
            .await?
            .expect(status)?;
    }
    acme.post("/api/v1/webhooks", json!({"url": url, "tenant": "default"}))
        .await?
        .expect(404)?;

    shell.run("tenant limit acme --tier starter").await?;
    acme.post("/api/v1/webhooks", json!({"url": url}))
        .await?
        .expect(403)?;
    node.smtp().await?.deliver(CAROL, TEXT).await?;
    only_held(&mut shell, 1).await?;
    assert!(own.events.is_empty());
    node.stop().await
}

#[test]
fn a_name_with_a_private_address_is_not_called() -> Result<()> {
    in_own_network(async || {
        let (dns, authority) = (
            testdns::DnsServer::start("hook.test. A 127.0.0.1\n", "").await,
            testdns::Authority::new(),
        );
        let answers = vec!["HTTP/1.1 204 No Content\r\n\r\n".to_owned()];
        let (port, requests) = testdns::web_server(&authority, "hook.test", answers).await;
        let mut trust = net::TrustRoots {
            dns_keys: Default::default(),
            authorities: rustls::RootCertStore::empty(),
        };
        trust.authorities.add(authority.certificate().clone())?;
        assert!(trust.begin().is_ok());
        let node = Node::new(&[&format!("outbound.dns={}", dns.address), "webhooks.retry=[]"]).await?;
        let mut shell = node.shell().await?;
        shell
            .run(&format!("webhook add https://hook.test:{port}/ --tenant default"))
            .await?;
        node.smtp().await?.deliver(ALICE, TEXT).await?;
        only_held(&mut shell, 1).await?;
        let shown = shell.run("webhook list").await?.to_string();
        assert!(shown.contains("an address that is private"), "{shown}");
        assert!(requests.lock().unwrap().is_empty());

        node.reload(&["webhooks.allowed_networks=127.0.0.0/8"]).await?;
        shell.run("queue release --held").await?;
        only_held(&mut shell, 0).await?;
        assert_eq!(requests.lock().unwrap().len(), 1);
        node.stop().await
    })
}
