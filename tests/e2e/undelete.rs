//! How long deletions can be undone. `tests/interop/chores.py` undoes them.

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
async fn a_deleted_account_is_purged_after_its_time() -> Result<()> {
    let node = Node::new(&[]).await?;
    delete_a_message(&node, "alice").await?;
    node.run("account delete alice@example.org").await?;
    assert_eq!(
        node.run("account deleted").await?[0]["address"],
        "alice@example.org"
    );

    node.reload(&["store.undelete_accounts=0s"]).await?;

    becomes_empty(&node, "account deleted").await?;
    node.run("check store").await?;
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
