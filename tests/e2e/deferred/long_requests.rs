//! Imports and downloads that are running when their credential ends.

use anyhow::{Result, bail};
use serde_json::json;
use testdns::DnsServer;
use testkit::{HttpStream, Node, PASSWORD};
use tokio::net::TcpListener;

use super::{ALICE, app_password, remove_app_password};
use crate::has;

const TOKEN: &str = "script --account alice@example.org --scope mail:read --scope mail:write --expires 1d";

#[tokio::test]
async fn an_import_stops_with_its_token() -> Result<()> {
    let dns = DnsServer::without_signatures("example.org. IN A 127.0.0.1").await;
    let node = Node::new(&[
        &format!("outbound.dns={}", dns.address),
        "webhooks.allowed_networks=127.0.0.1/32",
    ])
    .await?;

    for route in ["imap-import", "dav-import"] {
        // The other server never answers.
        let other = TcpListener::bind("127.0.0.1:0").await?;
        let port = other.local_addr()?.port();
        let body = match route {
            "imap-import" => json!({"host": "example.org", "port": port, "password": PASSWORD}),
            _ => json!({"url": format!("https://example.org:{port}/"), "password": PASSWORD}),
        };

        let script = node.api(TOKEN).await?;
        let path = format!("/api/v1/accounts/{ALICE}/{route}");
        let mut import = Box::pin(script.post(&path, body));
        let _connection = tokio::select! {
            accepted = other.accept() => accepted?,
            response = &mut import => bail!("{}", response?.text()),
        };

        node.run("token delete script").await?;
        has(
            import.await?.expect(409)?,
            &["stopped, because the token has ended"],
        );
    }
    node.stop().await
}

/// Lines of a download. Together they are larger than the buffers of a connection.
const LINES: usize = 300_000;

fn long_text() -> String {
    format!("{}\r\n", "x".repeat(78)).repeat(LINES)
}

async fn expect_cut_off(mut download: HttpStream) {
    assert_eq!(download.head.status, 200);

    let mut lines = 0;
    let end = loop {
        match download.line().await {
            Ok(Some(_)) => lines += 1,
            end => break end,
        }
    };
    assert!(end.is_err() && lines < LINES, "{end:?} after {lines} lines");
}

#[tokio::test]
async fn the_download_of_a_file_stops_with_its_app_password() -> Result<()> {
    let node = Node::new(&[]).await?;
    let phone = node.web()?.basic(ALICE, &app_password(&node, "phone").await?);
    let path = format!("/dav/files/{ALICE}/long.txt");
    assert_eq!(phone.send("PUT", &path, long_text()).await?.status, 201);

    let download = phone.open("GET", &path, "").await?;
    remove_app_password(&node, "phone").await?;
    expect_cut_off(download).await;
    node.stop().await
}

#[tokio::test]
async fn the_download_of_mail_stops_with_its_token() -> Result<()> {
    let node = Node::new(&[]).await?;
    let message = format!("Subject: long\r\n\r\n{}", long_text());
    assert!(node.imap("alice").await?.append("INBOX", message).await?.is_ok());

    let script = node.api(TOKEN).await?;
    let session = script.get("/.well-known/jmap").await?.expect(200)?;
    let account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"]
        .as_str()
        .unwrap();
    let request = json!({
        "using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"],
        "methodCalls": [["Email/get", {"accountId": account, "properties": ["blobId"]}, "0"]],
    });
    let found = script.post("/jmap/api", request).await?.expect(200)?;
    let email = &found["methodResponses"][0][1]["list"][0];
    let blob = email["blobId"].as_str().unwrap();
    let listed = script
        .get(&format!("/api/v1/accounts/{ALICE}/messages"))
        .await?
        .expect(200)?;
    let id = listed["items"][0]["id"].as_str().unwrap();

    let over_jmap = script
        .open("GET", &format!("/jmap/download/{account}/{blob}/long"), "")
        .await?;
    let over_rest = script
        .open("GET", &format!("/api/v1/accounts/{ALICE}/messages/{id}/raw"), "")
        .await?;
    node.run("token delete script").await?;
    expect_cut_off(over_jmap).await;
    expect_cut_off(over_rest).await;
    node.stop().await
}
