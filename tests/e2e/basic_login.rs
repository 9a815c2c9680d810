//! The log-in of DAV and ActiveSync clients, which send their password with every request.

use anyhow::Result;
use testkit::{Http, Node, PASSWORD};

const ALICE: &str = "alice@example.org";

/// The statuses of a request for DAV and of one for ActiveSync.
async fn statuses(client: &Http) -> Result<[u16; 2]> {
    let dav = client.header("depth", "0").send("PROPFIND", "/dav/", "").await?;
    let phone = client.send("OPTIONS", "/microsoft-server-activesync", "").await?;
    Ok([dav.status, phone.status])
}

#[tokio::test]
async fn a_remembered_password_ends_with_its_rights() -> Result<()> {
    let node = Node::new(&[]).await?;
    let web = node.web()?;
    let alice = web.basic(ALICE, PASSWORD);
    assert_eq!(statuses(&alice).await?, [207, 200]);
    assert_eq!(
        statuses(&web.basic("example.org\\alice", PASSWORD)).await?,
        [207, 200]
    );
    assert_eq!(statuses(&web.basic(ALICE, "wrong")).await?, [401, 401]);
    // A client behind an unknown proxy is not on this machine, and has no TLS.
    assert_eq!(statuses(&alice.header("via", "1.1 proxy")).await?, [403, 403]);

    let added = node
        .run(&format!(
            "account app-password add {ALICE} phone --protocol activesync"
        ))
        .await?;
    let phone = web.basic(ALICE, added["app_password"].as_str().unwrap());
    assert_eq!(statuses(&phone).await?, [401, 200]);

    node.reload(&["groupware.activesync=false"]).await?;
    assert_eq!(statuses(&alice).await?, [207, 404]);
    node.reload(&["groupware.activesync=true", "groupware.dav=false"])
        .await?;
    assert_eq!(statuses(&alice).await?, [404, 200]);
    node.run(&format!("account suspend {ALICE}")).await?;
    assert_eq!(statuses(&alice).await?, [404, 401]);
    node.stop().await
}
