//! Connected accounts through the life of their owner, with a second server as the provider. `tests/interop/mailboxes/fetching.py` has the
//! faults of a provider.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use store::{
    key::fetching::{CONNECTED_ACCOUNTS, FETCH_PROGRESS, FETCHED_MESSAGES},
    read::outbound::saved_after,
};
use testdns::DnsServer;
use testkit::{Node, PASSWORD, TestCluster, eventually};
use tokio::{net::TcpListener, time::timeout};

use crate::has;

const SOURCES: &str = "/api/v1/accounts/bob@example.org/connected-accounts";
const OWNER: &str = "owner --account bob@example.org --scope mail:write --expires 1d";
const ACTORS: &str = "/tenants/default/sources";
/// The certificate of a test server is for this name.
const ZONE: &str = "example.org. IN A 127.0.0.1";

pub(crate) struct Provider {
    pub(crate) node: Node,
    /// These let another server find and trust the provider.
    settings: [String; 3],
    _dns: DnsServer,
}

impl Provider {
    /// Starts with one message.
    pub(crate) async fn start() -> Result<Self> {
        let dns = DnsServer::without_signatures(ZONE).await;
        let node = Node::new(&[]).await?;
        let settings = [
            format!("outbound.dns={}", dns.address),
            format!("webhooks.ca_file={}", node.certificate.display()),
            "webhooks.allowed_networks=127.0.0.1/32".to_owned(),
        ];
        let provider = Self {
            node,
            settings,
            _dns: dns,
        };
        provider.receive(1).await?;
        Ok(provider)
    }

    pub(crate) fn settings(&self) -> [&str; 3] {
        self.settings.each_ref().map(String::as_str)
    }

    pub(crate) fn request(&self) -> Result<Value> {
        let host = format!("example.org:{}", self.node.of("imaps")?.port());
        Ok(
            json!({"host": host, "source": "bob@old.example", "user": "alice@example.org", "password": PASSWORD}),
        )
    }

    pub(crate) async fn receive(&self, number: usize) -> Result<()> {
        let text = format!("Message-ID: <{number}@old.example>\r\nSubject: {number}\r\n\r\nHi\r\n");
        let append = format!("APPEND INBOX {{{}+}}\r\n{text}", text.len());
        self.node.imap("alice").await?.ok(&append).await?;
        Ok(())
    }

    pub(crate) async fn has_connections(&self, count: usize) -> Result<()> {
        eventually("the number of connections", async || {
            Ok(self.node.below("/listeners/imaps/connections").len() == count)
        })
        .await
    }

    /// A server where Bob has connected this provider, and has got its message.
    async fn connected(&self) -> Result<Node> {
        let node = Node::new(&self.settings()).await?;
        node.api(OWNER)
            .await?
            .post(SOURCES, self.request()?)
            .await?
            .expect(201)?;
        node.has("bob", 1).await?;
        Ok(node)
    }
}

fn records(node: &Node) -> usize {
    let view = node.server.store.snapshot();
    let tenant = store::command::DEFAULT_TENANT;
    saved_after(&view, &CONNECTED_ACCOUNTS, tenant, None).count()
        + saved_after(&view, &FETCH_PROGRESS, tenant, None).count()
        + saved_after(&view, &FETCHED_MESSAGES, tenant, None).count()
}

#[tokio::test]
async fn a_source_follows_its_account_until_that_is_erased() -> Result<()> {
    let provider = Provider::start().await?;
    let node = provider.connected().await?;

    let found = node.run("find bob@example.org").await?;
    let message = found["items"][0]["id"].as_str().unwrap_or_default();
    has(
        node.run(&format!("trail {message}")).await?,
        &["Fetched from the connected account bob@old.example"],
    );
    let audit = node.run("audit list").await?.to_string();
    assert!(
        audit.contains("fetch the mail of bob@old.example") && !audit.contains(PASSWORD),
        "{audit}"
    );

    node.run("account rename bob@example.org rob@example.org").await?;
    for (count, stop, start) in [(2, "suspend", "resume"), (3, "delete", "undelete")] {
        node.run(&format!("account {stop} rob@example.org")).await?;
        provider.has_connections(0).await?;
        provider.receive(count).await?;
        node.run(&format!("account {start} rob@example.org")).await?;
        node.has("rob", count).await?;
    }

    has(
        node.run("account secure rob@example.org").await?,
        &["bob@old.example"],
    );
    provider.has_connections(0).await?;
    node.run("fetch resume rob@example.org bob@old.example").await?;
    provider.has_connections(1).await?;

    assert_eq!(records(&node), 5);
    node.run("account erase rob@example.org").await?;
    provider.has_connections(0).await?;
    assert_eq!(records(&node), 0);
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn killed_actors_come_back_and_fetch_each_message_once() -> Result<()> {
    let provider = Provider::start().await?;
    let node = provider.connected().await?;
    let source = node.below(ACTORS)[0].path.clone();

    for (count, path) in (2..).zip([&source, ACTORS, "/tenants/default", "/fetcher"]) {
        node.kill(path).await?;
        provider.receive(count).await?;
        node.has("bob", count).await?;
        provider.has_connections(1).await?;
    }
    assert_eq!(node.run("fetch list bob@example.org").await?[0]["fetched"], 5);
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn a_restored_account_has_its_source_and_gets_no_mail_twice() -> Result<()> {
    let provider = Provider::start().await?;
    let node = provider.connected().await?;
    let directory = tempfile::tempdir()?;
    let backups = directory.path().join("backups");

    node.run(&format!("backup {}", backups.display())).await?;
    node.run("account delete bob@example.org").await?;
    node.run("account purge bob@example.org").await?;
    provider.receive(2).await?;
    node.run(&format!("account restore bob@example.org {}", backups.display()))
        .await?;
    node.run("fetch resume bob@example.org bob@old.example").await?;

    eventually("the source has caught up", async || {
        Ok(node.run("fetch list bob@example.org").await?[0]["state"] == "working")
    })
    .await?;
    assert_eq!(node.run("fetch list bob@example.org").await?[0]["fetched"], 1);
    node.has("bob", 2).await?;
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn a_tier_limits_sources_and_a_deleted_tenant_stops_them() -> Result<()> {
    let provider = Provider::start().await?;
    let node = Node::new(
        &[
            &provider.settings()[..],
            &["tiers.enterprise.connected_accounts=1"],
        ]
        .concat(),
    )
    .await?;
    node.add_acme("--tier enterprise").await?;
    let owner = node
        .api("owner --account carol@acme.example --scope mail:read --scope mail:write --scope mail:send --expires 1d")
        .await?;
    let sources = "/api/v1/accounts/carol@acme.example/connected-accounts";

    let mut request = provider.request()?;
    request["source"] = json!("alice@example.org");
    request["send_through"] = request["host"].clone();
    has(
        owner.post(sources, request).await?.expect(422)?,
        &["not an address at another provider"],
    );
    owner.post(sources, provider.request()?).await?.expect(201)?;
    has(
        owner.post(sources, provider.request()?).await?.expect(403)?,
        &["limit"],
    );

    for field in ["host", "send_through", "user"] {
        let path = format!("{sources}/bob@old.example");
        let response = owner
            .json("PATCH", &path, json!({field: "intruder.example"}))
            .await?;
        has(response.expect(422)?, &["needs the password again"]);
    }

    eventually("the source runs under its tenant", async || {
        Ok(node.below("/tenants/acme/sources").len() == 1)
    })
    .await?;
    provider.has_connections(1).await?;
    node.run("tenant delete acme").await?;
    provider.has_connections(0).await?;
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn private_addresses_are_not_reached_and_attempts_are_limited() -> Result<()> {
    let dns = DnsServer::without_signatures(ZONE).await;
    let node = Node::new(&[&format!("outbound.dns={}", dns.address)]).await?;
    let bob = node.api(OWNER).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();

    for (attempt, host) in (0..11).zip(["127.0.0.1", "localhost", "example.org"].iter().cycle()) {
        let request = json!({"host": format!("{host}:{port}"), "source": "bob@old.example", "password": "x", "pop3": attempt % 2 == 0});
        let response = bob.post(SOURCES, request).await?;
        if attempt < 10 {
            has(response.expect(422)?, &["private"]);
        } else {
            response.expect(429)?;
        }
    }
    assert!(
        timeout(Duration::from_millis(50), listener.accept())
            .await
            .is_err()
    );
    node.stop().await
}

#[tokio::test]
async fn in_a_cluster_a_source_moves_with_the_leader() -> Result<()> {
    let provider = Provider::start().await?;
    let mut cluster = TestCluster::start(env!("CARGO_BIN_EXE_angarium"), &provider.settings()).await?;
    let follower = &cluster.nodes[2];
    cluster.hand_over(0).await?;
    let host = format!("example.org:{}", provider.node.of("imaps")?.port());
    let add = format!("fetch add bob@example.org {host} --source bob@old.example --user alice@example.org");
    follower.run(&add).await?;

    for (count, leader) in [(2, 0), (3, 1), (4, 0)] {
        cluster.hand_over(leader).await?;
        provider.receive(count).await?;
        eventually("the message is fetched", async || {
            Ok(follower.run("fetch list bob@example.org").await?[0]["fetched"] == count)
        })
        .await?;
        provider.has_connections(1).await?;
    }

    // The leader dies while it fetches.
    for number in 5..=40 {
        provider.receive(number).await?;
    }
    cluster.nodes[0].kill().await?;
    provider.receive(41).await?;
    let leader = &cluster.nodes[cluster.settle().await?];
    let mut fetched = 0;
    eventually("the last message is fetched", async || {
        let found = leader.run("find bob@example.org").await?;
        fetched = leader.run("fetch list bob@example.org").await?[0]["fetched"]
            .as_u64()
            .unwrap_or(0);
        Ok(found["items"][0]["subject"] == "41")
    })
    .await?;
    assert_eq!(fetched, 41);
    provider.node.stop().await
}

#[tokio::test]
async fn today_counts_the_sources_of_all_tenants() -> Result<()> {
    let provider = Provider::start().await?;
    let node = provider.connected().await?;
    node.add_acme("--tier enterprise").await?;
    node.api("owner --account carol@acme.example --scope mail:write --expires 1d")
        .await?
        .post(
            "/api/v1/accounts/carol@acme.example/connected-accounts",
            provider.request()?,
        )
        .await?
        .expect(201)?;

    eventually("today has both sources", async || {
        Ok(node.run("today").await?.to_string().contains("0 of 2 failing"))
    })
    .await?;
    node.stop().await?;
    provider.node.stop().await
}
