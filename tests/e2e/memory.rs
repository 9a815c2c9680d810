//! `server.memory`

use anyhow::Result;
use config::ByteSize;
use testkit::{Home, Node};

const ALICE: &str = "alice@example.org";
const TEXT: &str = "From: <a@client.example>\r\nSubject: one\r\n\r\nA body.\r\n";

#[tokio::test]
async fn a_server_without_memory_refuses_connections_and_still_takes_mail() -> Result<()> {
    let home = Home::new(&[]).await?;
    let mut config = home.config()?;
    config.server.memory = ByteSize::mib(1);
    let node = Node::start_configured(&home, config).await?;

    let mut idle = Vec::new();
    for _ in 0..32 {
        let mut client = node.connect("imap").await?;
        client.expect("* OK").await?;
        idle.push(client);
    }
    node.connect("imap").await?.expect("* BYE").await?;

    let mut admitted = Vec::new();
    for _ in 0..32 {
        admitted.push(node.smtp().await?);
    }
    node.connect("mx").await?.expect("421 4.7.0").await?;
    admitted[0].deliver(ALICE, TEXT).await?;
    node.has("alice", 1).await?;

    let today = node.run("today").await?.to_string();
    assert!(today.contains("The memory is nearly used up"), "{today}");
    node.stop().await
}

#[tokio::test]
async fn a_server_with_enough_memory_admits_connections() -> Result<()> {
    let node = Node::new(&["server.memory=1024GiB"]).await?;
    let mut admitted = Vec::new();
    for _ in 0..40 {
        admitted.push(node.smtp().await?);
    }

    let today = node.run("today").await?.to_string();
    assert!(
        today.contains("in use") && !today.contains("nearly used up"),
        "{today}"
    );
    node.stop().await
}
