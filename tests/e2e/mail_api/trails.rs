//! Finding messages, and who sees what of their trails.

use serde_json::json;
use testkit::{MailServer, eventually, message_id};

use super::*;

const FIND: &str = "/api/v1/messages";

#[tokio::test]
async fn messages_of_all_tenants_are_found_the_newest_first() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    run(&node, &["alias add orders@example.org bob@example.org"]).await?;
    let (api, mut smtp) = (client(&node, "").await?, node.smtp().await?);
    // Longer than a chunk of the store.
    let text = format!(
        "Message-ID: <4711@client.example>\r\n{}{}",
        letter("=?utf-8?q?gr=C3=BCn?="),
        "line\r\n".repeat(30_000)
    );
    let id = smtp.deliver("orders@example.org", &text).await?;
    let mut all = vec!["grün".to_owned()];
    for number in 0..20 {
        all.insert(0, number.to_string());
        smtp.deliver([ALICE, ALICE, CAROL][number % 3], &letter(&all[0]))
            .await?;
    }
    assert_eq!(subjects(&api, &format!("{FIND}?limit=8")).await?, all);
    for search in [
        "GR%C3%9CN",
        "orders@",
        BOB,
        "4711@client",
        &format!("250%20accepted%20as%20{id}"),
    ] {
        assert_eq!(
            subjects(&api, &format!("{FIND}?search={search}")).await?,
            ["grün"],
            "{search}"
        );
    }
    node.stop().await
}

#[tokio::test]
async fn a_trail_tells_of_each_recipient() -> Result<()> {
    let remote = MailServer::start(0, |line| {
        line.contains("<late@").then_some("450 4.2.0 Greylisted")
    })
    .await?;
    let node = Node::relaying_to(remote.port, &[]).await?;
    let sent = node
        .run("mail send alice@example.org --to bob@example.org --to late@far.example")
        .await?;
    let (api, path) = (
        client(&node, "").await?,
        format!("{FIND}/{}/trail", sent["message"].as_str().unwrap()),
    );
    node.has("bob", 1).await?;
    eventually("it is deferred", async || {
        Ok(get(&api, &path).await?["state"] == "deferred")
    })
    .await?;
    let trail = get(&api, &path).await?;
    assert_eq!(
        trail["result"],
        "Will be tried again for late@far.example. Delivered to bob@example.org."
    );
    let mut kinds = column(&trail["steps"], "kind");
    kinds.sort();
    kinds.dedup();
    assert_eq!(
        kinds,
        ["accepted", "connected", "deferred", "delivered", "waiting"]
    );
    for words in [
        "Sent by the account alice@example.org",
        "Stored in INBOX",
        "Greylisted",
    ] {
        assert!(trail.to_string().contains(words), "{trail}");
    }
    node.stop().await
}

#[tokio::test]
async fn recipients_who_have_it_in_junk_are_named() -> Result<()> {
    let node = Node::new(&[]).await?;
    run(&node, &["rule add bob@example.org subject offer junk"]).await?;
    let mut smtp = node.smtp().await?;
    let reply = smtp
        .send_message("a@client.example", &[ALICE, BOB], &letter("offer"))
        .await?;
    let trail = format!("trail {}", message_id(&reply)?);
    eventually("it is delivered", async || {
        Ok(node.run(&trail).await?["state"] == "delivered")
    })
    .await?;

    assert_eq!(node.run(&trail).await?["junk_for"], json!([BOB]));
    assert_eq!(
        node.run("find offer").await?["items"][0]["junk_for"],
        json!([BOB])
    );
    node.stop().await
}

#[tokio::test]
async fn callers_see_and_find_only_what_is_theirs() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    run(
        &node,
        &[
            "domain add other.example",
            "account add dan@other.example",
            "alias add info@example.org bob@example.org",
        ],
    )
    .await?;
    let mut smtp = node.smtp().await?;
    let both = message_id(
        &smtp
            .send_message("a@client.example", &[ALICE, "dan@other.example"], &letter("both"))
            .await?,
    )?;
    let forged = message_id(
        &smtp
            .send_message("dan@other.example", &[ALICE], &letter("forged"))
            .await?,
    )?;
    run(
        &node,
        &["mail send carol@acme.example --to info@example.org --subject across"],
    )
    .await?;
    node.has("bob", 1).await?;
    let acme = client(&node, "--tenant acme").await?;
    let domain = client(&node, "--domain other.example").await?;
    let desk = client(&node, "--tenant default --role help-desk").await?;
    for (api, count, hidden) in [(&acme, 1, "bob@"), (&domain, 1, "alice@"), (&desk, 3, "both")] {
        let found = get(api, FIND).await?;
        let ids = column(&found["items"], "id");
        assert_eq!(ids.len(), count, "{found}");
        for id in ids {
            let trail = get(api, &format!("{FIND}/{id}/trail")).await?.to_string();
            assert!(!trail.contains(hidden) && !trail.contains("/tenants/"), "{trail}");
        }
        assert_eq!(
            get(api, &format!("{FIND}?search={hidden}")).await?["items"],
            json!([])
        );
    }
    for (api, id) in [(&acme, both), (&domain, forged)] {
        let refusal = async |id: &str| {
            anyhow::Ok(
                api.get(&format!("{FIND}/{id}/trail"))
                    .await?
                    .expect(404)?
                    .to_string()
                    .replace(id, ""),
            )
        };
        assert_eq!(refusal(&id.to_string()).await?, refusal(&"0".repeat(26)).await?);
        assert_eq!(
            get(api, &format!("{FIND}?search={id}")).await?["items"],
            json!([])
        );
    }
    node.stop().await
}
