//! Event streams. tests/interop/events.py has an independent client for WebSocket.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{Http, HttpStream, Node, PASSWORD, eventually, message_id};

pub(crate) const ALICE: &str = "alice@example.org";
pub(crate) const CAROL: &str = "carol@acme.example";
pub(crate) const TEXT: &str = "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n\r\nA body.\r\n";
const BOB: &str = "bob@example.org";
const OWNER: &str = "--account alice@example.org --scope mail:read --expires 1d";

/// A client with a new token, and the id of that.
pub(crate) async fn client(node: &Node, options: &str) -> Result<(Http, String)> {
    let added = node.run(&format!("token add events {options}")).await?;
    let [token, id] = ["token", "id"].map(|name| added[name].as_str().unwrap());
    Ok((node.web()?.bearer(token), id.to_owned()))
}

struct Events(HttpStream);

impl Events {
    /// Opens a stream that must begin with this type.
    async fn open(client: &Http, query: &str, first: &str) -> Result<Self> {
        let mut events = Self(client.open("GET", &format!("/api/v1/events?{query}"), "").await?);
        assert_eq!(events.0.head.status, 200);
        events.expect(first).await?;
        Ok(events)
    }

    async fn next(&mut self) -> Result<Option<Value>> {
        while let Some(line) = self.0.line().await? {
            if let Some(id) = line.strip_prefix("id: ") {
                let event: Value =
                    serde_json::from_str(self.0.line().await?.unwrap().strip_prefix("data: ").unwrap())?;
                assert_eq!(event["id"], id);
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    async fn expect(&mut self, kind: &str) -> Result<Value> {
        let event = self.next().await?.context("the stream has ended")?;
        assert_eq!(event["type"], kind, "{event}");
        Ok(event)
    }
}

#[tokio::test]
async fn everybody_sees_only_what_is_in_their_reach() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("--tier professional").await?;
    node.run("domain add other.example --tenant acme").await?;
    let ((owner, token), (acme, _)) = (client(&node, OWNER).await?, client(&node, "--tenant acme").await?);
    let (operator, _) = client(&node, "").await?;
    let (domain, _) = client(&node, "--domain other.example").await?;
    assert!(!node.server.store.has_events());
    let mut of_owner = Events::open(&owner, "", "ready").await?;
    let mut of_acme = Events::open(&acme, "", "ready").await?;
    let mut of_domain = Events::open(&domain, "", "ready").await?;
    let mut of_bob = Events::open(&operator, &format!("account={BOB}&type=message.*"), "ready").await?;
    let mut smtp = node.smtp().await?;
    smtp.deliver("postmaster@example.org", TEXT).await?;
    smtp.send_message("a@client.example", &[BOB, ALICE], TEXT).await?;

    let received = of_bob.expect("message.received").await?;
    assert_eq!(received["data"]["to"], json!([BOB, ALICE]));
    assert_eq!(
        of_owner.expect("message.received").await?["data"]["to"],
        json!([ALICE])
    );
    let delivered = of_owner.expect("message.delivered").await?;
    let link = delivered["data"]["link"].as_str().unwrap();
    let changed = of_owner.expect("mailbox.changed").await?;
    assert_eq!(
        json!([changed["data"]["account"], changed["data"]["unseen"]]),
        json!([ALICE, 1])
    );
    assert_eq!(owner.get(link).await?.expect(200)?["subject"], "Gr\u{fc}\u{df}e");

    node.run(&format!("token delete {token}")).await?;
    smtp.deliver(ALICE, TEXT).await?;
    assert_eq!(of_owner.next().await?, None);
    smtp.deliver(CAROL, TEXT).await?;
    assert_eq!(of_acme.expect("message.received").await?["tenant"], "acme");
    assert_eq!(of_acme.expect("queue.changed").await?["tenant"], "acme");

    // Foreign ids and accounts are like unknown ones.
    Events::open(
        &acme,
        &format!("after={}", received["id"].as_str().unwrap()),
        "reset",
    )
    .await?;
    let refusal = async |name| {
        acme.get(&format!("/api/v1/events?account={name}"))
            .await?
            .expect(404)
    };
    assert_eq!(refusal(ALICE).await?, refusal("nobody@example.org").await?);
    acme.get("/api/v1/events?type=actor.crashed").await?.expect(403)?;
    node.stop().await?;
    assert_eq!(of_domain.next().await?, None);
    Ok(())
}

#[tokio::test]
async fn a_client_continues_after_its_last_event() -> Result<()> {
    let node = Node::new(&[]).await?;
    let ((owner, _), query) = (client(&node, OWNER).await?, "type=message.received");
    let (mut events, mut smtp) = (Events::open(&owner, query, "ready").await?, node.smtp().await?);
    smtp.deliver(ALICE, TEXT).await?;
    let owner = owner.header(
        "last-event-id",
        events.expect("message.received").await?["id"].as_str().unwrap(),
    );
    let stream = node
        .below("/web/streams")
        .into_iter()
        .find(|row| row.class == "event_stream")
        .unwrap();
    node.run(&format!("actor restart {}", stream.path)).await?;
    assert_eq!(events.next().await?, None);

    let missed = smtp.deliver(ALICE, TEXT).await?;
    let mut events = Events::open(&owner, query, "ready").await?;
    assert_eq!(
        events.expect("message.received").await?["data"]["message"],
        json!(missed)
    );
    node.kill("/web/events").await?;
    assert_eq!(events.next().await?, None);
    Events::open(&owner, query, "reset").await?;
    node.stop().await
}

#[tokio::test]
async fn streams_are_limited_and_refused_with_a_reason() -> Result<()> {
    let node = Node::new(&[]).await?;
    let ((owner, _), path) = (client(&node, OWNER).await?, "/api/v1/events");
    node.web()?.get(path).await?.expect(401)?;
    owner
        .header("origin", "https://evil.example")
        .get(path)
        .await?
        .expect(403)?;
    owner
        .header("upgrade", "websocket")
        .get(path)
        .await?
        .expect(400)?;
    owner.get(&format!("{path}?type=message")).await?.expect(422)?;
    owner.get(&format!("{path}?account={BOB}")).await?.expect(404)?;
    let mut streams = Vec::new();
    for _ in 0..10 {
        streams.push(Events::open(&owner, "", "ready").await?);
    }
    owner.get(path).await?.expect(429)?;
    drop(streams);
    eventually("their actors have ended", async || {
        Ok(node.below("/web").iter().all(|row| row.class != "event_stream"))
    })
    .await?;
    Events::open(&owner, "", "ready").await?;
    node.stop().await
}

#[tokio::test]
async fn operators_see_failures_crashes_backups_and_changes() -> Result<()> {
    // A route for a sender defers its messages instead of pausing their domain.
    let route = "routes.\"from:example.org\"";
    let relay = ["kind=smarthost", "host=127.0.0.1", "port=1"].map(|setting| format!("{route}.{setting}"));
    let node = Node::new(&relay.each_ref().map(String::as_str)).await?;
    let ((operator, _), mut shell) = (client(&node, "").await?, node.shell().await?);
    let mut events = Events::open(
        &operator,
        "type=message.deferred,message.bounced&type=audit.written",
        "ready",
    )
    .await?;
    let mut alice = node.submission(ALICE, PASSWORD).await?;
    let id = message_id(
        &alice
            .send_message(ALICE, &["x@far.test"], &format!("From: <{ALICE}>\r\n\r\n"))
            .await?,
    )?;
    assert_eq!(
        events.expect("message.deferred").await?["data"]["reason"],
        "unreachable"
    );
    let bounced = shell.run(&format!("queue bounce {id}")).await?;
    assert_eq!(
        events.expect("message.bounced").await?["data"]["to"],
        json!(["x@far.test"])
    );
    assert_eq!(
        events.expect("audit.written").await?["data"]["receipt"],
        bounced["receipt"]["id"]
    );

    let mut events = Events::open(&operator, "path=/store", "ready").await?;
    node.kill("/telemetry/sampler").await?;
    node.kill("/store/sweeper").await?;
    assert_eq!(
        events.expect("actor.crashed").await?["data"]["path"],
        "/store/sweeper"
    );
    let mut events = Events::open(&operator, "type=backup.done", "ready").await?;
    shell
        .run(&format!("backup {}", node.home.path().join("backups").display()))
        .await?;
    events.expect("backup.done").await?;
    node.stop().await
}
