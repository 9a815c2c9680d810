//! The record of a maker lasts as long as what was made.

use std::time::Duration;

use anyhow::Result;
use directory::credentials::made::is_orphan;
use store::{command::DEFAULT_TENANT, key::credential::PROVENANCES, read::outbound::all_saved};
use testkit::{Node, PASSWORD, eventually};

use super::{ALICE, scheduled_mail::schedule};

/// For each record, whether the sweeper would remove it.
fn orphans(node: &Node) -> Result<Vec<bool>> {
    let view = node.server.store.snapshot();
    let rows = all_saved(&view, &PROVENANCES, DEFAULT_TENANT, None, 10)?.rows;
    Ok(rows
        .iter()
        .map(|(name, _)| is_orphan(&view, DEFAULT_TENANT, name))
        .collect())
}

#[tokio::test]
async fn records_are_removed_after_their_mail_and_links() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = node.web()?.basic(ALICE, PASSWORD);
    let file = format!("/dav/files/{ALICE}/a.txt");
    let link = format!(
        r#"<propertyupdate xmlns="DAV:"><set><prop><link xmlns="urn:angarium">{}</link></prop></set></propertyupdate>"#,
        "s".repeat(32)
    );

    let release = schedule(&node, PASSWORD, ALICE, ALICE).await?;
    node.run(&format!("collection publish {ALICE} Calendar")).await?;
    assert_eq!(alice.send("PUT", &file, "a").await?.status, 201);
    assert_eq!(alice.send("PROPPATCH", &file, link).await?.status, 207);
    assert_eq!(orphans(&node)?, [false; 3]);

    node.run(&release).await?;
    node.has("bob", 1).await?;
    node.run(&format!("collection unpublish {ALICE} Calendar"))
        .await?;
    assert_eq!(alice.send("PUT", &file, "b").await?.status, 204);

    // The sweeper begins a round when it starts, and trusts the clock once a trail is a day old.
    node.advance_clock(Duration::from_hours(36));
    node.kill("/store/sweeper").await?;
    eventually("the records are gone", async || Ok(orphans(&node)?.is_empty())).await?;
    node.stop().await
}
