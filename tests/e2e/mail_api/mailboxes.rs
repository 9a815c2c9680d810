//! Lists, searches, waits and changes.

use std::collections::HashMap;

use serde_json::json;
use store::{command::DEFAULT_TENANT, key::Partition, read::directory};
use testkit::Home;
use tokio::task::JoinSet;

use super::*;

#[tokio::test]
async fn messages_are_listed_and_searched_in_pages() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (api, mut imap) = (owner(&node, ALICE).await?, node.imap("alice").await?);
    imap.append("INBOX", "Subject: =?utf-8?q?gr=C3=BCn?=\r\nTo: x@far.example\r\nContent-Transfer-Encoding: base64\r\n\r\nYSBuZWVkbGU=\r\n").await?;
    imap.append(
        "INBOX (\\Seen \\Flagged) \"01-Jan-2020 00:00:00 +0000\"",
        letter("old"),
    )
    .await?;
    imap.append("INBOX", letter("new")).await?;
    let ids = column(&get(&api, MESSAGES).await?["items"], "id");
    for (query, expected) in [
        ("mailbox=inbox", &["new", "old", "grün"][..]),
        ("mailbox=Trash", &[]),
        ("search=NEEDLE", &["grün"]),
        ("subject=GR%C3%9C&to=far.example", &["grün"]),
        ("subject=needle", &[]),
        ("from=ann&unseen=true", &["new"]),
        ("flagged=true", &["old"]),
        ("since=2021-01-01T00:00:00Z", &["new", "grün"]),
        (&format!("newer_than={}", ids[2]), &["new", "old"]),
    ] {
        assert_eq!(
            subjects(&api, &format!("{MESSAGES}?limit=1&{query}")).await?,
            expected,
            "{query}"
        );
    }
    for (query, status) in [
        ("mailbox=None", 404),
        ("after=1", 422),
        ("wait=1h", 422),
        (&format!("mailbox=Sent&after={}", ids[0]), 422),
    ] {
        api.get(&format!("{MESSAGES}?{query}")).await?.expect(status)?;
    }
    // More than one chunk of the view has.
    imap.select("INBOX").await?;
    for _ in 0..8 {
        imap.ok("UID COPY 1:* INBOX").await?;
    }
    assert_eq!(
        subjects(&api, &format!("{MESSAGES}?limit=128")).await?,
        ["new", "old", "grün"].repeat(256)
    );
    let mailboxes = get(&api, &MESSAGES.replace("messages", "mailboxes")).await?;
    let inbox = mailboxes["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "INBOX")
        .unwrap();
    assert_eq!([&inbox["messages"], &inbox["unseen"]], [768, 512]);
    node.stop().await
}

#[tokio::test]
async fn waiting_requests_are_limited_and_end_with_a_matching_message() -> Result<()> {
    let node = Node::new(&[]).await?;
    let api = owner(&node, ALICE).await?;
    let mut waiting = JoinSet::new();
    for api in vec![api.clone(); 33] {
        waiting.spawn(async move { api.get(&format!("{MESSAGES}?subject=code&wait=2m")).await });
    }
    // So all others are waiting.
    waiting.join_next().await.unwrap()??.expect(429)?;
    node.smtp().await?.deliver(ALICE, &letter("other")).await?;
    node.has("alice", 1).await?;
    node.smtp().await?.deliver(ALICE, &letter("your code")).await?;
    for response in waiting.join_all().await {
        assert_eq!(column(&response?.expect(200)?["items"], "subject"), ["your code"]);
    }
    assert_eq!(
        get(&api, &format!("{MESSAGES}?subject=never&wait=10ms")).await?,
        json!({"items": [], "next": null})
    );
    node.stop().await
}

#[tokio::test]
async fn imap_sessions_see_changes_but_no_dry_runs() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (api, mut imap) = (owner(&node, ALICE).await?, node.imap("alice").await?);
    imap.append("INBOX (\\Draft)", letter("one")).await?;
    let (path, before) = (newest(&api, MESSAGES).await?, imap.select("INBOX").await?);
    let (flags, trash) = (
        json!({"add": ["$seen", "paid"], "remove": ["$draft"]}),
        json!({"mailbox": "Trash"}),
    );
    api.patch(&format!("{path}/flags?dry_run=true"), flags.clone())
        .await?
        .expect(200)?;
    api.post(&format!("{path}/move?dry_run=true"), trash.clone())
        .await?
        .expect(200)?;
    api.delete(&format!("{path}?dry_run=true")).await?.expect(200)?;
    api.patch(&format!("{path}/flags"), json!({"add": ["a) b"]}))
        .await?
        .expect(422)?;
    assert_eq!(get(&api, &path).await?["flags"], json!(["$draft"]));
    imap.ok("NOOP").await?;
    assert_eq!(imap.known(), before);

    assert_eq!(
        api.patch(&format!("{path}/flags"), flags).await?.expect(200)?["flags"],
        json!(["$seen", "paid"])
    );
    assert!(imap.ok("NOOP").await?.text().contains("FLAGS (\\Seen paid"));
    let moved = api.post(&format!("{path}/move"), trash).await?.expect(200)?;
    assert!(imap.ok("NOOP").await?.text().contains("* 1 EXPUNGE"));
    api.get(&path).await?.expect(404)?;
    assert_eq!(imap.select("Trash").await?.len(), 1);
    api.delete(&format!("{MESSAGES}/{}", moved["id"].as_str().unwrap()))
        .await?
        .expect(200)?;
    assert!(imap.ok("NOOP").await?.text().contains("* 1 EXPUNGE"));
    node.stop().await
}

/// The keys of a mailbox name the partition of its owner, not the owner. There are 256 partitions.
#[tokio::test]
async fn ids_of_others_are_unknown_even_in_the_same_partition() -> Result<()> {
    let home = Home::empty(&[])?;
    home.add_accounts((0..257).map(|number| format!("u{number}")))
        .await?;
    let node = Node::start(&home).await?;
    node.add_acme("").await?;
    let mut partitions = HashMap::<_, Vec<_>>::new();
    directory::accounts(&node.server.store.snapshot(), DEFAULT_TENANT, |entry| {
        partitions
            .entry(Partition::of_account(entry.id))
            .or_default()
            .push(entry.account.address.to_string());
    })?;
    let [victim, neighbour] = partitions
        .values()
        .find_map(|accounts| accounts.first_chunk())
        .unwrap();
    node.smtp().await?.deliver(victim, &letter("secret")).await?;
    let own = owner(&node, victim).await?;
    let path = newest(&own, &MESSAGES.replace(ALICE, victim)).await?;
    for address in [neighbour, CAROL] {
        let api = owner(&node, address).await?;
        let unknown = format!("{}/{}-1", MESSAGES.replace(ALICE, address), "0".repeat(26));
        for (method, rest, body) in [
            ("GET", "", ""),
            ("GET", "/raw", ""),
            ("GET", "/parts/1", ""),
            ("DELETE", "", ""),
            ("PATCH", "/flags", r#"{"add": ["$seen"]}"#),
            ("POST", "/move", r#"{"mailbox": "INBOX"}"#),
        ] {
            let api = api.header("content-type", "application/json");
            let refusal = async |path: &str| {
                api.send(method, &format!("{path}{rest}"), body)
                    .await?
                    .expect(404)
            };
            assert_eq!(
                refusal(&path.replace(victim, address)).await?,
                refusal(&unknown).await?
            );
            refusal(&path).await?;
        }
    }
    client(&node, "").await?.get(&path).await?.expect(403)?;
    assert_eq!(get(&own, &path).await?["flags"], json!([]));
    node.stop().await
}
