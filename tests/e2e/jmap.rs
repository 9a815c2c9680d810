//! JMAP: log-in, uploads and push. `tests/transcripts/jmap` has the details.

mod irregular;

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{Http, Node, PASSWORD};

const ALICE: &str = "alice@example.org";
const USING: [&str; 2] = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"];

async fn account(client: &Http) -> Result<String> {
    let session = client.get("/.well-known/jmap").await?.expect(200)?;
    Ok(session["primaryAccounts"][USING[1]]
        .as_str()
        .context("no account")?
        .to_owned())
}

async fn call(client: &Http, method: &str, arguments: Value) -> Result<Value> {
    let request = json!({"using": USING, "methodCalls": [[method, arguments, "0"]]});
    Ok(client.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take())
}

#[tokio::test]
async fn an_upload_becomes_an_email_and_expires() -> Result<()> {
    const MESSAGE: &str = "Subject: Hello\r\n\r\nText\r\n";
    let node = Node::new(&[]).await?;
    let alice = node.web()?.basic(ALICE, PASSWORD);
    let account = account(&alice).await?;
    let mut events = alice
        .open("GET", "/jmap/events?types=Email&closeafter=state", "")
        .await?;

    let upload = alice
        .send("POST", &format!("/jmap/upload/{account}/"), MESSAGE)
        .await?
        .expect(200)?;
    let inbox = call(
        &alice,
        "Mailbox/query",
        json!({"accountId": account, "filter": {"role": "inbox"}}),
    )
    .await?;
    let email = json!({"blobId": upload["blobId"], "mailboxIds": {inbox["ids"][0].as_str().unwrap(): true}});
    let imported = call(
        &alice,
        "Email/import",
        json!({"accountId": account, "emails": {"a": email}}),
    )
    .await?;
    let mut pushed = Value::Null;
    while let Some(line) = events.line().await? {
        pushed = line
            .strip_prefix("data: ")
            .map_or(Ok(pushed), serde_json::from_str)?;
    }
    assert_eq!(
        pushed["changed"],
        json!({&account: {"Email": imported["newState"]}})
    );

    let download = async |object: &Value| {
        let path = format!(
            "/jmap/download/{account}/{}/a.eml",
            object["blobId"].as_str().unwrap()
        );
        alice.get(&path).await
    };
    assert_eq!(download(&upload).await?.text(), MESSAGE);
    node.advance_clock(Duration::from_hours(25));
    assert_eq!(download(&upload).await?.status, 404);
    assert_eq!(download(&imported["created"]["a"]).await?.text(), MESSAGE);

    node.reload(&["web.jmap=false"]).await?;
    assert_eq!(alice.get("/jmap/session").await?.status, 404);
    node.stop().await
}

#[tokio::test]
async fn only_the_user_keeps_a_session_alive() -> Result<()> {
    let node = Node::new(&[]).await?;
    let web = node.web()?;
    let login = web
        .post("/api/v1/session", json!({"address": ALICE, "password": PASSWORD}))
        .await?;
    let page = web.cookie(login.cookie().context("no cookie")?);
    let (background, half) = (page.header("x-background", "1"), Duration::from_hours(7));
    for _ in 0..2 {
        node.advance_clock(half);
        account(&page).await?;
    }
    node.advance_clock(half);
    account(&background).await?;
    let mut events = page.open("GET", "/jmap/events?ping=1", "").await?;
    assert_eq!(events.head.status, 200);

    node.advance_clock(half);
    assert_eq!(background.get("/jmap/session").await?.status, 401);
    let end = async {
        while events.line().await?.is_some() {}
        anyhow::Ok(())
    };
    tokio::time::timeout(Duration::from_secs(60), end).await??;
    node.stop().await
}
