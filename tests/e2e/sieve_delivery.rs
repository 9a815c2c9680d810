//! What Sieve scripts do when mail is delivered. A smart host is the other server, so that no DNS is needed.

use anyhow::Result;
use message::MessageId;
use operations::protocol::VERSION;
use serde_json::json;
use store::record::trail::TrailEvent;
use testkit::{MailServer, Node, PASSWORD, eventually};

use crate::has;

const ALICE: &str = "alice@example.org";
const TEXT: &str = "From: <a@client.example>\r\nTo: <alice@example.org>\r\nSubject: lunch\r\n\r\nToday?\r\n";

async fn servers(more: &[&str]) -> Result<(Node, MailServer)> {
    let other = MailServer::start(0, |_| None).await?;
    let node = Node::relaying_to(other.port, more).await?;
    node.run("domain key add example.org").await?;
    Ok((node, other))
}

async fn activate(node: &Node, user: &str, script: &str) -> Result<()> {
    let script = format!("require {:?}; {script}", sieve::EXTENSIONS);
    let mut shell = node.shell().await?;
    let fields =
        json!({"address": format!("{user}@example.org"), "name": "main", "script": script, "activate": true});
    let request = json!({"version": VERSION, "operation": "sieve put", "request": fields});
    shell.send(format!("{request}\n")).await?;
    assert_eq!(shell.answer().await?.error, "");
    Ok(())
}

/// Waits for the delivery of a message, and checks what its trail says.
async fn noted(node: &Node, message: MessageId, parts: &[&str]) -> Result<()> {
    eventually("the delivery ends", async || {
        Ok(node.trail(message)?.iter().any(TrailEvent::is_last))
    })
    .await?;
    for command in ["trace", "trail"] {
        has(node.run(&format!("{command} {message}")).await?, parts);
    }
    Ok(())
}

async fn deliver(node: &Node, notes: &[&str]) -> Result<()> {
    noted(node, node.smtp().await?.deliver(ALICE, TEXT).await?, notes).await
}

#[tokio::test]
async fn mail_is_filed_edited_discarded_or_kept_after_an_error() -> Result<()> {
    let node = Node::new(&[]).await?;
    let script = r#"if body :contains "today" { fileinto :create :flags "\\Flagged food" "Plans/Lunch"; }
        deleteheader "subject"; addheader :last "Subject" "dinner"; fileinto :specialuse "\\Archive" "Other";"#;
    activate(&node, "alice", script).await?;
    deliver(
        &node,
        &["stored in Plans/Lunch; stored in Archive with an edited header"],
    )
    .await?;
    let mut imap = node.imap("alice").await?;
    for (mailbox, parts) in [
        ("Plans/Lunch", ["\\Flagged", "food", TEXT]),
        (
            "Archive",
            [
                "\"dinner\"",
                "Return-Path: <a@client.example>",
                &TEXT.replace("lunch", "dinner"),
            ],
        ),
    ] {
        assert_eq!(imap.select(mailbox).await?.len(), 1);
        has(
            imap.ok("UID FETCH 1 (FLAGS ENVELOPE BODY.PEEK[])").await?.text(),
            &parts,
        );
    }
    activate(&node, "alice", "discard;").await?;
    deliver(&node, &["discarded"]).await?;
    activate(&node, "alice", "discard;\nfileinto \"Absent\";").await?;
    deliver(&node, &["failed: line 2: there is no mailbox", "stored in INBOX"]).await?;
    node.has("alice", 3).await?;
    node.stop().await
}

#[tokio::test]
async fn redirects_have_srs_and_end_at_limits_and_loops() -> Result<()> {
    let (node, mut other) = servers(&["limits.sent_per_account=2"]).await?;
    activate(&node, "alice", r#"redirect "me@elsewhere.test";"#).await?;
    deliver(&node, &["redirect to <me@elsewhere.test> sent"]).await?;
    let mail = other.next().await?;
    has(
        mail.envelope.concat(),
        &["MAIL FROM:<SRS0=", "RCPT TO:<me@elsewhere.test>"],
    );
    assert!(
        mail.text.starts_with("Received: ") && mail.text.ends_with(TEXT),
        "{mail:?}"
    );

    let (bob, text) = (
        "bob@example.org",
        TEXT.replace("a@client.example", "bob@example.org"),
    );
    node.submission(bob, PASSWORD)
        .await?
        .send_message(bob, &[ALICE], &text)
        .await?;
    has(&other.next().await?.text, &["DKIM-Signature:"]);
    deliver(&node, &["rate limit exceeded; stored in INBOX"]).await?;

    activate(&node, "alice", r#"redirect "bob@example.org";"#).await?;
    activate(&node, "bob", r#"redirect "alice@example.org";"#).await?;
    deliver(&node, &[]).await?;
    has(
        String::from_utf8_lossy(&node.mail("alice", 2).await?[1]),
        &["X-Sieve-Redirected-From: bob@"],
    );

    node.run("tenant limit default --sent 0").await?;
    deliver(&node, &["daily limit", "stored in INBOX"]).await?;
    node.stop().await
}

#[tokio::test]
async fn replies_and_notifications_are_signed() -> Result<()> {
    let (node, mut other) = servers(&[]).await?;
    let mut sent = async |to: &str, part: &str| {
        let mail = other.next().await?;
        has(mail.envelope.concat(), &["MAIL FROM:<>", to]);
        has(
            &mail.text,
            &["DKIM-Signature:", "d=example.org", "Message-ID:", part],
        );
        anyhow::Ok(())
    };
    activate(&node, "alice", r#"vacation :days 1 "away";"#).await?;
    for day in [0, 2] {
        node.set_clock(day);
        deliver(&node, &["vacation reply sent"]).await?;
        sent("a@client.example", "Subject: Auto: lunch").await?;
        deliver(&node, &["no vacation reply: the sender has had one"]).await?;
    }
    activate(&node, "alice", r#"notify "mailto:me@elsewhere.test";"#).await?;
    deliver(&node, &["notification to"]).await?;
    sent("me@elsewhere.test", "auto-notified").await?;
    activate(&node, "alice", r#"reject "not hungry";"#).await?;
    deliver(&node, &["rejection sent", "bounced"]).await?;
    sent("a@client.example", "not hungry").await?;
    node.has("alice", 5).await?;
    node.stop().await
}

/// Each round has deliveries at the same time, which create the same mailbox and test the same identifier, and a kill.
#[tokio::test]
async fn all_effects_happen_once_although_deliveries_are_killed() -> Result<()> {
    const ROUNDS: usize = 3;
    const CLIENTS: usize = 6;
    let node = Node::new(&[]).await?;
    let script = r#"if header :matches "subject" "*" { fileinto :create "${1}"; }
        addheader "X-A" "b"; redirect "bob@example.org"; if not duplicate :header "subject" { keep; }"#;
    activate(&node, "alice", script).await?;
    let body = "More than one chunk, so that a delivery writes before its command.\r\n".repeat(2500);
    for round in 1..=ROUNDS {
        let text = format!("Subject: Round{round}\r\n\r\n{body}");
        let send = async |_| node.smtp().await?.deliver(ALICE, &text).await;
        let ids = futures_util::future::try_join_all((0..CLIENTS).map(send)).await?;
        node.kill("/tenants/default/queues/local/queue").await?;
        for id in ids {
            noted(&node, id, &["redirect to <bob@example.org> sent"]).await?;
        }
        node.has("alice", round * (CLIENTS + 1)).await?;
        node.has("bob", round * CLIENTS).await?;
    }
    assert!(
        node.mail("bob", ROUNDS * CLIENTS)
            .await?
            .iter()
            .all(|mail| mail.ends_with(body.as_bytes()))
    );
    assert_eq!(node.imap("alice").await?.select("INBOX").await?.len(), ROUNDS);
    node.stop().await
}
