//! How long deletions can be undone. `tests/interop/people/chores.py` undoes them.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;
use testkit::{Node, eventually};

const TEXT: &str = "Subject: Contract\r\n\r\nHello\r\n";

async fn delete_a_message(node: &Node, name: &str) -> Result<()> {
    let mut imap = node.imap(name).await?;
    imap.append("INBOX", TEXT).await?;
    for command in ["SELECT INBOX", "STORE 1 +FLAGS \\Deleted", "CLOSE"] {
        imap.ok(command).await?;
    }
    Ok(())
}

async fn becomes_empty(node: &Node, line: &str) -> Result<()> {
    eventually(line, async || Ok(node.run(line).await? == json!([]))).await
}

#[tokio::test]
async fn accounts_and_mail_are_deleted_for_good_after_their_time() -> Result<()> {
    let node = Node::new(&["store.undelete_accounts=1d", "store.undelete_mail=1d"]).await?;
    // With the trail of a message from the day before, the server trusts its clock.
    node.smtp().await?.deliver("bob@example.org", TEXT).await?;
    node.has("bob", 1).await?;
    delete_a_message(&node, "bob").await?;
    node.run("account delete alice@example.org").await?;
    assert_eq!(node.run("space deleted").await?.as_array().unwrap().len(), 2);

    node.advance_clock(Duration::from_hours(36));
    for actor in ["/tenancy", "/store/sweeper"] {
        node.kill(actor).await?;
    }

    becomes_empty(&node, "space deleted").await?;
    node.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn mail_that_is_purged_while_it_is_listed_is_not_damage() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    for _ in 0..200 {
        imap.append("INBOX", TEXT).await?;
    }
    for command in ["SELECT INBOX", "STORE 1:* +FLAGS.SILENT \\Deleted", "CLOSE"] {
        imap.ok(command).await?;
    }

    let list = async || {
        let mut shell = node.shell().await?;
        while shell.run("mail deleted alice@example.org").await? != json!([]) {}
        anyhow::Ok(())
    };
    tokio::try_join!(list(), list(), node.run("mail purge alice@example.org"))?;
    node.stop().await
}

#[tokio::test]
async fn deleted_mail_is_forgotten_when_the_server_keeps_none_unless_it_is_held() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run("hold add case --account bob@example.org").await?;
    for name in ["alice", "bob"] {
        delete_a_message(&node, name).await?;
        assert_eq!(
            node.run(&format!("mail deleted {name}@example.org")).await?[0]["subject"],
            "Contract"
        );
    }

    node.reload(&["store.undelete_mail=0s"]).await?;

    becomes_empty(&node, "mail deleted alice@example.org").await?;
    assert_eq!(
        node.run("mail deleted bob@example.org").await?[0]["subject"],
        "Contract"
    );
    node.shell()
        .await?
        .refused("mail purge bob@example.org", "legal hold")
        .await?;
    node.run("check store").await?;
    node.stop().await
}
