//! Rules follow a folder that is renamed.

use anyhow::Result;
use testkit::{Imap, Node, eventually};

async fn statement_lands_in(node: &Node, imap: &mut Imap, folder: &str, messages: u32) -> Result<()> {
    let text = "Subject: Your statement\r\n\r\nHello\r\n";
    node.smtp().await?.deliver("alice@example.org", text).await?;

    eventually(folder, async || {
        let reply = imap.command(&format!("EXAMINE {folder}")).await?;
        Ok(reply.is_ok() && reply.text().contains(&format!("* {messages} EXISTS")))
    })
    .await
}

#[tokio::test]
async fn a_rule_follows_its_folder_but_not_into_trash() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.ok("CREATE Money").await?;
    node.run("rule add alice@example.org subject statement folder Money/Bank")
        .await?;
    node.run("rule add alice@example.org subject offer folder Moneybox")
        .await?;
    statement_lands_in(&node, &mut imap, "Money/Bank", 1).await?;

    imap.ok("EXAMINE INBOX").await?;
    imap.ok("RENAME Money Finance").await?;
    statement_lands_in(&node, &mut imap, "Finance/Bank", 2).await?;
    let rules = node.run("rule list alice@example.org").await?.to_string();
    assert!(
        rules.contains("Finance/Bank") && rules.contains("Moneybox"),
        "{rules}"
    );

    imap.ok("EXAMINE INBOX").await?;
    imap.ok("RENAME Finance Trash/Finance").await?;
    statement_lands_in(&node, &mut imap, "Finance/Bank", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn a_rule_follows_its_folder_in_another_unicode_spelling() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.ok("CREATE B&APw-ro").await?;
    node.run("rule add alice@example.org subject statement folder Bu\u{308}ro/Bank")
        .await?;

    imap.ok("RENAME B&APw-ro Office").await?;
    statement_lands_in(&node, &mut imap, "Office/Bank", 1).await?;
    node.stop().await
}
