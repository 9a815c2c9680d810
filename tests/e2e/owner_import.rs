//! The import from another IMAP server that the owner of an account starts.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use testdns::DnsServer;
use testkit::{Node, PASSWORD, eventually};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::has;

const IMPORT: &str = "/api/v1/accounts/bob@example.org/imap-import";
const OWNER: &str = "owner --account bob@example.org --scope mail:write --expires 1d";
/// The name in the certificate of a test server.
const OLD_HOST: &str = "example.org";
const ZONE: &str = "example.org. IN A 127.0.0.1";

fn request(host: &str, port: u16, password: &str) -> Value {
    json!({"host": host, "port": port, "user": "alice@example.org", "password": password})
}

/// A server with one message for Alice, and one whose operator lets users import from it.
async fn old_and_new(dns: &DnsServer) -> Result<(Node, Node)> {
    let old = Node::new(&[]).await?;
    old.imap("alice")
        .await?
        .ok("APPEND INBOX {18+}\r\nSubject: a\r\n\r\nHi\r\n")
        .await?;

    let new = Node::new(&[
        &format!("outbound.dns={}", dns.address),
        &format!("webhooks.ca_file={}", old.certificate.display()),
        "webhooks.allowed_networks=127.0.0.1/32",
    ])
    .await?;
    Ok((old, new))
}

#[tokio::test]
async fn an_owner_imports_what_is_missing() -> Result<()> {
    let dns = DnsServer::without_signatures(ZONE).await;
    let (old, new) = old_and_new(&dns).await?;
    let port = old.of("imaps")?.port();
    let bob = new.api(OWNER).await?;

    let alice = new
        .api("other --account alice@example.org --scope mail:write --expires 1d")
        .await?;
    alice
        .post(IMPORT, request(OLD_HOST, port, PASSWORD))
        .await?
        .expect(404)?;
    let refused = bob
        .post(IMPORT, request(OLD_HOST, port, "mistyped"))
        .await?
        .expect(409)?;
    has(refused, &["the log-in failed"]);

    for copied in [1, 0] {
        let report = bob
            .post(IMPORT, request(OLD_HOST, port, PASSWORD))
            .await?
            .expect(200)?;
        assert_eq!(report["copied"], copied, "{report}");
    }
    new.has("bob", 1).await?;

    let operator = new.api("operator --role operator").await?;
    let audit = operator.get("/api/v1/audit").await?.expect(200)?.to_string();
    assert!(
        audit.contains("alice@example.org at example.org") && !audit.contains("mistyped"),
        "{audit}"
    );
    old.stop().await?;
    new.stop().await
}

#[tokio::test]
async fn an_import_goes_on_without_its_client_and_excludes_another() -> Result<()> {
    let dns = DnsServer::without_signatures(ZONE).await;
    let (old, new) = old_and_new(&dns).await?;
    let bob = new.api(OWNER).await?;
    let relay = TcpListener::bind("127.0.0.1:0").await?;
    let body = request(OLD_HOST, relay.local_addr()?.port(), PASSWORD);

    // The request is dropped as soon as the import has connected.
    let mut importer = tokio::select! {
        accepted = relay.accept() => accepted?.0,
        response = bob.post(IMPORT, body.clone()) => anyhow::bail!("{}", response?.text()),
    };
    has(bob.post(IMPORT, body).await?.expect(409)?, &["running already"]);

    let mut server = TcpStream::connect(old.of("imaps")?).await?;
    tokio::spawn(async move { copy_bidirectional(&mut importer, &mut server).await });
    new.has("bob", 1).await?;

    let direct = request(OLD_HOST, old.of("imaps")?.port(), PASSWORD);
    eventually("the import has ended", async || {
        Ok(bob.post(IMPORT, direct.clone()).await?.status == 200)
    })
    .await?;
    old.stop().await?;
    new.stop().await
}

#[tokio::test]
async fn private_addresses_are_not_reached() -> Result<()> {
    let dns = DnsServer::without_signatures(ZONE).await;
    let node = Node::new(&[&format!("outbound.dns={}", dns.address)]).await?;
    let bob = node.api(OWNER).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();

    for (host, why) in [
        ("127.0.0.1", "private"),
        ("localhost", "private"),
        (OLD_HOST, "private"),
        ("example.org/inbox", "the name of a host"),
    ] {
        has(
            bob.post(IMPORT, request(host, port, PASSWORD))
                .await?
                .expect(422)?,
            &[why],
        );
    }
    assert!(
        timeout(Duration::from_millis(50), listener.accept())
            .await
            .is_err()
    );
    node.stop().await
}
