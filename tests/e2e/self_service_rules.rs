//! An organisation turns off masks, connected accounts and sending through other providers. Also the masks that Bitwarden asks for.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{Http, Node, PASSWORD, eventually, message_id};

use crate::{fetching::Provider, has};

const BOB: &str = "bob@example.org";
const CAROL: &str = "carol@acme.example";
const OLD: &str = "bob@old.example";
const MASKS: &str = "/api/v1/accounts/bob@example.org/masks";
const SOURCES: &str = "/api/v1/accounts/bob@example.org/connected-accounts";
const SOURCE: &str = "/api/v1/accounts/bob@example.org/connected-accounts/bob@old.example";
const NO_MASKS: &str = "the organisation has turned off masked addresses";
const NO_SOURCES: &str = "the organisation has turned off connected accounts";
const NO_SENDING: &str = "the organisation has turned off sending through other providers";

async fn refused(node: &Node, line: &str, reason: &str) -> Result<()> {
    node.shell().await?.refused(line, reason).await
}

async fn turned_off(node: &Node, account: &str) -> Result<Value> {
    Ok(node.run(&format!("account show {account}")).await?["turned_off"].take())
}

async fn api_of_bob(node: &Node) -> Result<Http> {
    let scopes = "--scope mail:read --scope mail:write --scope mail:send";
    node.api(&format!("owner --account {BOB} {scopes} --expires 1d"))
        .await
}

async fn jmap_of_bob(node: &Node, method: &str, mut arguments: Value) -> Result<Value> {
    let http = node.web()?.basic(BOB, PASSWORD);
    let mut session = http.get("/.well-known/jmap").await?.expect(200)?;
    arguments["accountId"] = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].take();

    let using = [
        "urn:ietf:params:jmap:core",
        "urn:ietf:params:jmap:submission",
        "https://www.fastmail.com/dev/maskedemail",
    ];
    let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
    Ok(http.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take())
}

async fn bitwarden_of_bob(node: &Node) -> Result<Http> {
    let token = node
        .token(&format!("vault --account {BOB} --scope masks:write"))
        .await?;
    Ok(node.web()?.header("authentication", &token))
}

/// The request that connects the provider with its outgoing server.
fn with_outgoing_server(provider: &Provider) -> Result<Value> {
    let mut request = provider.request()?;
    let port = provider.node.of("submissions")?.port();
    request["send_through"] = json!(format!("example.org:{port}/tls"));
    Ok(request)
}

/// Schedules a message of Bob for Alice. Returns the command that makes it due.
async fn schedule(node: &Node, sender: &str) -> Result<String> {
    let mut smtp = node.submission(BOB, PASSWORD).await?;
    smtp.ask(&format!("MAIL FROM:<{sender}> HOLDFOR=3600"), "250")
        .await?;
    smtp.dialogue("RCPT TO:<alice@example.org> => 250\nDATA => 354")
        .await?;

    let text = format!("From: {sender}\r\nSubject: Later\r\n\r\nHi\r\n.");
    Ok(format!(
        "queue release {}",
        message_id(&smtp.command(&text).await?)?
    ))
}

async fn wait_for_hold(node: &Node, reason: &str) -> Result<()> {
    eventually(reason, async || {
        Ok(node.run("queue why").await?.to_string().contains(reason))
    })
    .await
}

#[tokio::test]
async fn a_feature_is_on_only_if_tier_and_tenant_allow_it() -> Result<()> {
    let node = Node::new(&["tiers.enterprise.allow_masks=false"]).await?;
    node.add_acme("--tier enterprise").await?;
    assert_eq!(turned_off(&node, BOB).await?, json!([]));
    refused(&node, &format!("mask add {CAROL}"), NO_MASKS).await?;
    refused(&node, "self-service set --masks on --tenant acme", "tier").await?;
    refused(&node, "self-service set --tenant acme", "name what").await?;

    let line = "self-service set --connected-accounts off --tenant acme";
    node.run(&format!("{line} --dry-run")).await?;
    assert_eq!(turned_off(&node, CAROL).await?, json!(["masks"]));
    let changed = node.run(line).await?;
    assert_eq!(node.run(line).await?["receipt"], Value::Null);
    assert_eq!(
        node.run("self-service show --tenant acme").await?,
        json!([
            {"feature": "masks", "state": "off", "tier": "off", "tenant": "on"},
            {"feature": "connected_accounts", "state": "off", "tier": "on", "tenant": "off"},
            {"feature": "provider_sending", "state": "off", "tier": "on", "tenant": "on"},
            {"feature": "assistants", "state": "on", "tier": "on", "tenant": "on"},
        ])
    );
    assert_eq!(
        turned_off(&node, CAROL).await?,
        json!(["masks", "connected_accounts", "provider_sending"])
    );
    assert_eq!(turned_off(&node, BOB).await?, json!([]));
    has(
        node.run("self-service set --provider-sending on --tenant acme")
            .await?,
        &["while connected accounts are off"],
    );

    let undo = changed["receipt"]["undo"].as_str().context("no undo")?;
    node.run(undo).await?;
    node.reload(&[
        "tiers.enterprise.allow_masks=true",
        "tiers.enterprise.allow_provider_sending=false",
    ])
    .await?;
    assert_eq!(turned_off(&node, CAROL).await?, json!(["provider_sending"]));
    node.run(&format!("mask add {CAROL}")).await?;
    node.stop().await
}

#[tokio::test]
async fn an_administrator_sets_the_rule_only_for_the_own_tenant() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    let admin = node.api("admin --role tenant-admin --tenant acme").await?;

    let of_another = json!({"masks": "off", "tenant": "default"});
    assert!(admin.patch("/api/v1/self-service", of_another).await?.status >= 400);
    admin
        .patch("/api/v1/self-service", json!({"masks": "off"}))
        .await?
        .expect(200)?;

    assert_eq!(turned_off(&node, CAROL).await?, json!(["masks"]));
    assert_eq!(turned_off(&node, BOB).await?, json!([]));
    node.stop().await
}

#[tokio::test]
async fn no_route_makes_a_mask_but_existing_ones_receive() -> Result<()> {
    let node = Node::new(&[]).await?;
    let added = node.run(&format!("mask add {BOB}")).await?;
    let mask = added["mask"].as_str().context("no mask")?;
    has(
        node.run("self-service set --masks off").await?,
        &["can no longer send: 1"],
    );

    refused(&node, &format!("mask add {BOB}"), NO_MASKS).await?;
    let api = node
        .api(&format!("script --account {BOB} --scope masks:write"))
        .await?;
    has(api.post(MASKS, json!({})).await?.expect(403)?, &[NO_MASKS]);
    let bitwarden = bitwarden_of_bob(&node).await?;
    let response = bitwarden.post("/api/alias/random/new", json!({})).await?;
    assert_eq!(
        (response.status, response.json()?),
        (403, json!({"error": NO_MASKS}))
    );
    let set = jmap_of_bob(&node, "MaskedEmail/set", json!({"create": {"k": {}}})).await?;
    has(&set["notCreated"]["k"], &["forbidden", NO_MASKS]);

    node.smtp()
        .await?
        .deliver(mask, "Subject: Order\r\n\r\nHello\r\n")
        .await?;
    node.has("bob", 1).await?;
    has(node.run(&format!("mask list {BOB}")).await?, &[mask]);
    for verb in ["block", "unblock", "delete"] {
        node.run(&format!("mask {verb} {BOB} {mask}")).await?;
    }

    node.run("self-service set --masks on").await?;
    node.run(&format!("mask add {BOB}")).await?;
    node.stop().await
}

#[tokio::test]
async fn masked_mail_is_answered_from_neither_address() -> Result<()> {
    let node = Node::new(&[]).await?;
    let added = node.run(&format!("mask add {BOB}")).await?;
    let mask = added["mask"].as_str().context("no mask")?;
    node.smtp()
        .await?
        .deliver(mask, "Message-ID: <1@shop.example>\r\n\r\nHello\r\n")
        .await?;
    node.has("bob", 1).await?;
    node.run("self-service set --masks off").await?;

    let mut smtp = node.submission(BOB, PASSWORD).await?;
    for (sender, field) in [(mask, "Subject: New"), (BOB, "In-Reply-To: <1@shop.example>")] {
        smtp.begin(sender, &["alice@example.org"]).await?;
        let reply = smtp
            .ask(&format!("From: {sender}\r\n{field}\r\n\r\nHi\r\n."), "550 5.7.1")
            .await?;
        has(reply, &[NO_MASKS]);
    }
    node.stop().await
}

#[tokio::test]
async fn scheduled_mail_from_a_mask_is_held() -> Result<()> {
    let node = Node::new(&[]).await?;
    let added = node.run(&format!("mask add {BOB}")).await?;
    let release = schedule(&node, added["mask"].as_str().context("no mask")?).await?;

    node.run("self-service set --masks off").await?;
    node.run(&release).await?;
    wait_for_hold(&node, NO_MASKS).await?;
    node.has("alice", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn a_restricted_tenant_adds_no_mask() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    node.run("tenant restrict acme").await?;
    refused(&node, &format!("mask add {CAROL}"), "restricted").await?;
    node.stop().await
}

#[tokio::test]
async fn sources_stop_while_they_are_turned_off_and_go_on_by_themselves() -> Result<()> {
    let provider = Provider::start().await?;
    let node = Node::new(&provider.settings()).await?;
    let bob = api_of_bob(&node).await?;
    let mut request = with_outgoing_server(&provider)?;
    request["delete_after"] = json!("14d");
    bob.post(SOURCES, request).await?.expect(201)?;
    node.has("bob", 1).await?;

    has(
        node.run("self-service set --connected-accounts off").await?,
        &["no longer fetched: 1", "can no longer send: 1"],
    );
    provider.has_connections(0).await?;
    provider.receive(2).await?;
    has(
        node.run(&format!("fetch list {BOB}")).await?,
        &["turned-off", NO_SOURCES, NO_SENDING],
    );
    let mut smtp = node.submission(BOB, PASSWORD).await?;
    has(
        smtp.ask(&format!("MAIL FROM:<{OLD}>"), "550 5.7.1").await?,
        &[NO_SENDING],
    );

    has(
        bob.post(SOURCES, provider.request()?).await?.expect(403)?,
        &[NO_SOURCES],
    );
    refused(&node, &format!("fetch resume {BOB} {OLD}"), NO_SOURCES).await?;
    for patch in [
        json!({"password": PASSWORD}),
        json!({"delete_after": "0s"}),
        json!({"send_through": "none", "user": "x"}),
    ] {
        has(bob.patch(SOURCE, patch).await?.expect(403)?, &[NO_SOURCES]);
    }
    bob.patch(SOURCE, json!({"delete_after": "never"}))
        .await?
        .expect(200)?;
    let patch = json!({"send_through": "none", "password": "not tested"});
    has(
        bob.patch(SOURCE, patch).await?.expect(200)?,
        &["neither tested nor stored"],
    );
    node.has("bob", 1).await?;

    node.run("self-service set --connected-accounts on").await?;
    node.has("bob", 2).await?;

    node.run("self-service set --connected-accounts off").await?;
    node.run(&format!("fetch pause {BOB} {OLD}")).await?;
    node.run(&format!("fetch delete {BOB} {OLD}")).await?;
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn sources_follow_a_reload_of_their_tier() -> Result<()> {
    let provider = Provider::start().await?;
    let node = Node::new(&provider.settings()).await?;
    node.add_acme("--tier enterprise").await?;
    let carol = node
        .api(&format!(
            "owner --account {CAROL} --scope mail:write --expires 1d"
        ))
        .await?;
    let sources = format!("/api/v1/accounts/{CAROL}/connected-accounts");
    carol.post(&sources, provider.request()?).await?.expect(201)?;
    provider.has_connections(1).await?;

    for (is_allowed, connections) in [(false, 0), (true, 1)] {
        node.reload(&[&format!("tiers.enterprise.allow_connected_accounts={is_allowed}")])
            .await?;
        provider.has_connections(connections).await?;
    }
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn nothing_is_sent_through_a_provider_but_its_mail_is_fetched() -> Result<()> {
    let provider = Provider::start().await?;
    // Without the check of senders, only the rule keeps the mail from leaving by another way.
    let node = Node::new(&[&provider.settings()[..], &["smtp.check_senders=false"]].concat()).await?;
    let bob = api_of_bob(&node).await?;
    let request = with_outgoing_server(&provider)?;

    node.run("self-service set --provider-sending off").await?;
    has(
        bob.post(SOURCES, request.clone()).await?.expect(403)?,
        &[NO_SENDING],
    );
    bob.post(SOURCES, provider.request()?).await?.expect(201)?;
    let patch = json!({"send_through": request["send_through"], "password": PASSWORD});
    has(
        bob.patch(SOURCE, patch.clone()).await?.expect(403)?,
        &[NO_SENDING],
    );
    node.has("bob", 1).await?;

    node.run("self-service set --provider-sending on").await?;
    bob.patch(SOURCE, patch).await?.expect(200)?;
    has(jmap_of_bob(&node, "Identity/get", json!({})).await?, &[OLD]);
    let release = schedule(&node, OLD).await?;

    node.run("self-service set --provider-sending off").await?;
    let identities = jmap_of_bob(&node, "Identity/get", json!({})).await?.to_string();
    assert!(
        identities.contains(BOB) && !identities.contains(OLD),
        "{identities}"
    );
    let mut smtp = node.submission(BOB, PASSWORD).await?;
    has(
        smtp.ask(&format!("MAIL FROM:<{OLD}>"), "550 5.7.1").await?,
        &[NO_SENDING],
    );

    node.run(&release).await?;
    wait_for_hold(&node, NO_SENDING).await?;
    let notice = String::from_utf8(node.mail("bob", 2).await?.remove(1))?;
    has(notice, &["Not sent: Later", NO_SENDING]);

    // The first release ends only the hold, because the time has not come. Then it is queued mail, which waits.
    node.run(&release).await?;
    node.run(&release).await?;
    eventually("the mail is deferred", async || {
        let waiting = node.run("queue why").await?.to_string();
        Ok(waiting.contains(NO_SENDING) && !waiting.contains("to be sent later"))
    })
    .await?;
    provider.node.has("alice", 1).await?;

    provider.node.reload(&["smtp.check_senders=false"]).await?;
    node.run("self-service set --provider-sending on").await?;
    node.run(&release).await?;
    provider.node.has("alice", 2).await?;
    node.has("alice", 0).await?;
    node.stop().await?;
    provider.node.stop().await
}

#[tokio::test]
async fn bitwarden_gets_a_readable_mask_for_any_login_url() -> Result<()> {
    let node = Node::new(&[]).await?;
    let bitwarden = bitwarden_of_bob(&node).await?;
    let long = "x".repeat(12_000);
    let login = "https://login.shop.example/in";

    for (url, prefix, site) in [
        (format!("{login}?client=web&state={long}"), "shop.", login),
        (format!("{login}#token=secret"), "shop.", login),
        (format!("{login}?scope=openid email&state=secret"), "shop.", login),
        (format!("{login}/{long}"), "shop.", "https://login.shop.example"),
        (
            "shop.example/in?token=secret".to_owned(),
            "shop.",
            "shop.example/in",
        ),
        (
            "http://localhost:8080/?token=secret".to_owned(),
            "mail.",
            "http://localhost:8080/",
        ),
        (
            "www.xn--bcher-kva.example".to_owned(),
            "bucher.",
            "www.xn--bcher-kva.example",
        ),
        ("bücher.example".to_owned(), "bucher.", "bücher.example"),
        (
            "xn--wgv71a119e.example".to_owned(),
            "mail.",
            "xn--wgv71a119e.example",
        ),
    ] {
        // A browser escapes only what cannot be in a request line.
        let hostname = url.replace(' ', "%20").replace('#', "%23").replace('ü', "%C3%BC");
        let path = format!("/api/alias/random/new?hostname={hostname}");
        let note = json!({"note": format!("Website: {url}. Generated by Bitwarden.")});
        let added = bitwarden.post(&path, note).await?.expect(201)?;
        let mask = added["alias"].as_str().context("no mask")?;
        assert!(mask.starts_with(prefix), "{mask} for {site}");

        let listed = node.run(&format!("mask list {BOB}")).await?;
        let rows = listed.as_array().context("no list")?;
        let row = rows
            .iter()
            .find(|row| row["mask"] == mask)
            .context("not listed")?;
        assert_eq!(row["for"], site);
        assert_eq!(
            row["description"],
            format!("Website: {site}. Generated by Bitwarden.")
        );
    }

    let added = bitwarden
        .post("/api/alias/random/new", json!({"note": "ü".repeat(4000)}))
        .await?;
    assert_eq!(added.expect(201)?["note"], "ü".repeat(250));
    node.stop().await
}
