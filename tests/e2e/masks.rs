//! Masked addresses through the life of an account. `masks.py`, `answers.py` and `mask_property.py` in `tests/interop/outbound` search
//! outgoing mail for the real address.

use anyhow::{Context as _, Result};
use serde_json::json;
use store::{
    command::DEFAULT_TENANT,
    key::masks::{MASK_OWNERS, MASKED_MESSAGES, MASKS, MASKS_MADE},
    read::outbound::saved_after,
};
use testkit::{Node, PASSWORD};

const TEXT: &str =
    "From: orders@shop.example\r\nMessage-ID: <1@shop.example>\r\nSubject: Order\r\n\r\nHello\r\n";
const ZOE: &str = "zoe@acme.example";
const OF_ALICE: &str = "/api/v1/accounts/alice@example.org/masks";

async fn add(node: &Node, account: &str) -> Result<String> {
    let added = node
        .run(&format!("mask add {account} --for shop.example"))
        .await?;
    Ok(added["mask"].as_str().context("no mask")?.to_owned())
}

async fn is_refused(node: &Node, mask: &str) -> Result<()> {
    let mut smtp = node.smtp().await?;
    smtp.ask("MAIL FROM:<orders@shop.example>", "250").await?;
    smtp.ask(&format!("RCPT TO:<{mask}>"), "550").await.map(drop)
}

#[tokio::test]
async fn a_block_beats_the_catch_all_and_nobody_else_gets_the_address() -> Result<()> {
    let node = Node::new(&["smtp.tag_separators=+-"]).await?;
    node.run("domain catch-all example.org bob@example.org").await?;
    node.run("alias add shop*@example.org bob@example.org").await?;
    let mask = add(&node, "alice@example.org").await?;
    let tagged = mask.to_uppercase().replace('@', "+news@");
    node.smtp().await?.deliver(&tagged, TEXT).await?;
    node.has("alice", 1).await?;

    let mut bob = node.submission("bob@example.org", PASSWORD).await?;
    bob.ask(&format!("MAIL FROM:<{mask}>"), "553").await?;
    bob.begin("bob@example.org", &["bob@example.org"]).await?;
    bob.ask(&format!("From: {mask}\r\n\r\nHello\r\n."), "550").await?;

    for verb in ["block", "delete"] {
        node.run(&format!("mask {verb} alice@example.org {mask}")).await?;
        is_refused(&node, &mask).await?;
        is_refused(&node, &tagged).await?;
        is_refused(&node, &mask.replace('@', "-news@")).await?;
    }
    for line in [
        format!("account add {mask}"),
        format!("alias add {mask} bob@example.org"),
        format!("account rename bob@example.org {mask}"),
    ] {
        node.shell().await?.refused(&line, "reserved").await?;
    }
    node.has("bob", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn masking_cannot_grow_a_message_beyond_the_size_limit() -> Result<()> {
    let node = Node::new(&["smtp.max_message_size=100KiB"]).await?;
    let mask = add(&node, "alice@example.org").await?;
    let mut alice = node.submission("alice@example.org", PASSWORD).await?;

    // Both messages are below the limit as they are submitted.
    for (lines, reply) in [(5000, "552 5.3.4 Cannot send from the masked"), (2000, "250")] {
        let text = "alice@example.org\r\n".repeat(lines);
        alice.begin(&mask, &["bob@example.org"]).await?;
        alice.ask(&format!("From: {mask}\r\n\r\n{text}."), reply).await?;
    }
    node.has("bob", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn only_a_colleague_is_told_who_has_written_from_a_mask() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    node.run("account add zoe@acme.example").await?;
    let mask = add(&node, "alice@example.org").await?;

    let mut alice = node.submission("alice@example.org", PASSWORD).await?;
    let text = format!("From: The Boss <{mask}>\r\nSubject: Pay\r\n\r\nNow\r\n");
    alice
        .send_message(&mask, &["bob@example.org", ZOE], &text)
        .await?;
    // Without a return path, only From has the mask.
    alice.send_message("", &["bob@example.org"], &text).await?;

    for message in node.mail("bob", 2).await? {
        let message = String::from_utf8(message)?;
        assert!(
            message.contains("\r\nX-Angarium-Written-By: alice@example.org\r\n"),
            "{message}"
        );
        assert!(message.contains(&format!("\r\nFrom: <{mask}>\r\n")), "{message}");
    }
    let of_zoe = String::from_utf8(node.messages(ZOE, PASSWORD, 1).await?.concat())?;
    assert!(!of_zoe.contains("alice"), "{of_zoe}");
    node.stop().await
}

#[tokio::test]
async fn a_reply_is_masked_unless_other_mail_has_the_same_message_id() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mask = add(&node, "alice@example.org").await?;
    let reply = "From: alice@example.org\r\nIn-Reply-To: <1@shop.example>\r\n\r\nThanks\r\n";
    let mut alice = node.submission("alice@example.org", PASSWORD).await?;

    node.smtp().await?.deliver(&mask, TEXT).await?;
    node.has("alice", 1).await?;
    alice
        .send_message("alice@example.org", &["bob@example.org"], reply)
        .await?;
    let received = String::from_utf8(node.mail("bob", 1).await?.concat())?;
    assert!(
        received.contains(&format!("\r\nFrom: <{mask}>\r\n")),
        "{received}"
    );

    node.smtp().await?.deliver("alice@example.org", TEXT).await?;
    node.has("alice", 2).await?;
    alice.begin("alice@example.org", &["bob@example.org"]).await?;
    alice
        .ask(&format!("{reply}."), "554 5.6.0 The server cannot tell")
        .await?;
    node.stop().await
}

#[tokio::test]
async fn a_secured_account_is_told_of_its_blocked_masks() -> Result<()> {
    let node = Node::new(&[]).await?;
    let blocked = add(&node, "alice@example.org").await?;
    let open = add(&node, "alice@example.org").await?;
    node.run(&format!("mask block alice@example.org {blocked}"))
        .await?;

    for line in [
        "account exposure alice@example.org",
        "account secure alice@example.org",
    ] {
        crate::has(
            node.run(line).await?,
            &[
                &format!("mail is refused for {blocked}\""),
                &format!("1 in use; the newest is {open}"),
            ],
        );
    }
    node.stop().await
}

#[tokio::test]
async fn masks_follow_their_account_until_it_is_erased() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mask = add(&node, "alice@example.org").await?;
    node.run("account rename alice@example.org ann@example.org")
        .await?;
    let message = node.smtp().await?.deliver(&mask, TEXT).await?;
    node.has("ann", 1).await?;
    for line in [
        &format!("trail {message}"),
        "audit list",
        "account secure ann@example.org",
    ] {
        assert!(node.run(line).await?.to_string().contains(&mask), "{line}");
    }

    node.run("account delete ann@example.org").await?;
    is_refused(&node, &mask).await?;
    node.run("account undelete ann@example.org").await?;
    node.smtp().await?.deliver(&mask, TEXT).await?;
    node.has("ann", 2).await?;
    node.run("account suspend ann@example.org --refuse-mail").await?;
    is_refused(&node, &mask).await?;

    node.run("account erase ann@example.org").await?;
    node.run("account add ann@example.org").await?;
    is_refused(&node, &mask).await?;
    let view = node.server.store.snapshot();
    assert_eq!(saved_after(&view, &MASKS, DEFAULT_TENANT, None).count(), 0);
    assert_eq!(saved_after(&view, &MASKS_MADE, DEFAULT_TENANT, None).count(), 0);
    assert_eq!(
        saved_after(&view, &MASKED_MESSAGES, DEFAULT_TENANT, None).count(),
        0
    );
    assert_eq!(saved_after(&view, &MASK_OWNERS, DEFAULT_TENANT, None).count(), 1);
    drop(view);
    node.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn the_limit_of_the_tier_holds_in_a_race_and_other_tenants_see_only_the_mask() -> Result<()> {
    let node = Node::new(&["tiers.enterprise.masks=2"]).await?;
    node.add_acme("--tier enterprise").await?;
    node.run("account add zoe@acme.example").await?;
    let attempts = tokio::join!(add(&node, ZOE), add(&node, ZOE), add(&node, ZOE), add(&node, ZOE));
    let masks = Vec::from_iter(<[_; 4]>::from(attempts).into_iter().flatten());
    assert_eq!(masks.len(), 2);

    let mut bob = node.submission("bob@example.org", PASSWORD).await?;
    let reply = bob
        .send_message("bob@example.org", &[&masks[0]], "Subject: Hello\r\n\r\nHello\r\n")
        .await?;
    node.messages("zoe@acme.example", PASSWORD, 1).await?;
    let trail = node
        .run(&format!("trail {}", testkit::message_id(&reply)?))
        .await?;
    assert!(!trail.to_string().contains("zoe@"), "{trail}");
    let senders = node
        .run(&format!("mask senders zoe@acme.example {}", masks[0]))
        .await?;
    assert_eq!(senders[0]["stranger"], true);

    node.run(&format!("mask delete zoe@acme.example {}", masks[0]))
        .await?;
    add(&node, "zoe@acme.example").await?;
    node.stop().await
}

#[tokio::test]
async fn the_scope_opens_the_masks_of_one_account_and_nothing_else() -> Result<()> {
    let node = Node::new(&[]).await?;
    let of_bob = add(&node, "bob@example.org").await?;
    let api = node
        .api("vault --account alice@example.org --scope masks:write")
        .await?;
    api.post(OF_ALICE, json!({"for": "shop.example"}))
        .await?
        .expect(201)?;
    api.post(OF_ALICE, json!({"prefix": "a b"})).await?.expect(422)?;
    api.post(
        &format!("{OF_ALICE}?dry_run=true"),
        json!({"prefix": "a".repeat(64)}),
    )
    .await?
    .expect(200)?;
    api.get(OF_ALICE).await?.expect(200)?;
    api.delete(&format!("{OF_ALICE}/{of_bob}")).await?.expect(404)?;
    api.get("/api/v1/accounts/bob@example.org/masks")
        .await?
        .expect(404)?;
    api.get("/api/v1/accounts/alice@example.org").await?.expect(403)?;

    let token = node
        .token("reader --account alice@example.org --scope mail:read --expires 1d")
        .await?;
    node.web()?
        .bearer(&token)
        .post(OF_ALICE, json!({}))
        .await?
        .expect(403)?;
    let bitwarden = node.web()?.header("authentication", &token);
    assert_eq!(
        bitwarden.post("/api/alias/random/new", json!({})).await?.status,
        403
    );
    node.stop().await
}
