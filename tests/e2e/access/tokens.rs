//! Bearer tokens.

use store::read::access::keys;
use testkit::eventually;

use super::*;

#[tokio::test]
async fn a_token_is_shown_once_and_lasts_until_it_is_deleted() -> Result<()> {
    let node = Node::new(&[]).await?;
    let created = node.run("token add billing").await?;
    let secret = created["token"].as_str().unwrap().strip_prefix("ang_").unwrap();
    assert!(node.run("token list").await?[0]["last_used"].is_null());
    let stored = || {
        let view = node.server.store.snapshot();
        view.get(&keys(&view).unwrap()[0]).unwrap().unwrap()
    };
    let unused = stored();
    assert!(!String::from_utf8_lossy(&unused).contains(secret));
    assert_eq!(who(&bearer(&node, &created)?).await?["role"], "operator");
    eventually("the use is saved", async || Ok(stored() != unused)).await?;

    let home = node.home.clone();
    node.stop().await?;
    let node = Node::start(&home).await?;
    let list = node.run("token list").await?;
    assert!(!list[0]["last_used"].is_null() && !list.to_string().contains(secret));
    let api = bearer(&node, &created)?;
    let child = mint(&node, &api, json!({"name": "child"})).await?;
    assert_eq!(status(&child).await?, 200);
    node.run("token delete billing").await?;
    assert_eq!((status(&api).await?, status(&child).await?), (401, 401));
    assert_eq!(node.run("token list").await?, json!([]));
    node.stop().await
}

#[tokio::test]
async fn a_token_passes_its_limits_on() -> Result<()> {
    let node = Node::new(&[]).await?;
    let limits = "--scope tokens:write --scope accounts:read --network 127.0.0.0/31 --expires 1d";
    let parent = node.api(&format!("parent {limits}")).await?;
    for wider in [
        json!({"name": "x", "scope": ["domains:read"]}),
        json!({"name": "x", "network": ["127.0.0.0/8"]}),
    ] {
        parent.post(TOKENS, wider).await?.expect(403)?;
    }
    let child = mint(&node, &parent, json!({"name": "child", "expires": "9d"})).await?;
    for api in [&parent, &child] {
        api.get("/api/v1/accounts").await?.expect(200)?;
        api.get("/api/v1/domains").await?.expect(403)?;
        assert_eq!(status(&api.source("127.0.0.2")?).await?, 403);
    }
    let mut last = child.clone();
    for _ in 2..8 {
        last = mint(&node, &last, json!({"name": "next"})).await?;
    }
    last.post(TOKENS, json!({"name": "ninth"})).await?.expect(409)?;
    node.set_clock(2);
    assert_eq!((status(&parent).await?, status(&child).await?), (401, 401));
    node.stop().await
}

#[tokio::test]
async fn guessing_tokens_or_passwords_ends_in_a_ban() -> Result<()> {
    let node = Node::new(&["limits.allow=[]", "limits.auth_failures=4"]).await?;
    let created = node.run("token add real").await?;
    let (real, id) = (
        created["token"].as_str().unwrap(),
        created["id"].as_str().unwrap(),
    );
    let (first, second) = (node.web()?.source("127.0.0.2")?, node.web()?.source("127.0.0.3")?);
    let mut guesses = [&real[..real.len() - 1], &real[4..], id, "ang_"]
        .into_iter()
        .cycle();
    // A banned client may get no answer at all.
    eventually("both are banned", async || {
        let guess = guesses.next().unwrap();
        let form = json!({"address": ALICE, "password": guess});
        for response in [
            first.bearer(guess).get(SESSION).await,
            second.post(SESSION, form).await,
        ]
        .into_iter()
        .flatten()
        {
            assert!([401, 403, 429].contains(&response.status), "{}", response.status);
        }
        let bans = node.run("ban list").await?.to_string();
        Ok(bans.contains("127.0.0.2") && bans.contains("127.0.0.3"))
    })
    .await?;
    eventually("the ban applies", async || {
        Ok(status(&first.bearer(real)).await.ok() != Some(200))
    })
    .await?;
    assert_eq!(status(&node.web()?.bearer(real)).await?, 200);
    node.stop().await
}

#[tokio::test]
async fn access_to_mail_is_explicit_expires_and_is_shown_to_the_owner() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} tenant-admin")).await?;
    let (alice, bob) = (browser(&node, ALICE).await?, browser(&node, BOB).await?);
    let has_mail = async |client: &Http| who(client).await.unwrap()["scopes"].to_string().contains("mail:");
    let operator = node.api("operator").await?;
    let plain = mint(&node, &alice, json!({"name": "plain", "account": BOB})).await?;
    let mut request = json!({"name": "audit", "account": BOB, "scope": ["mail:read"]});
    alice.post(TOKENS, request.clone()).await?.expect(422)?;
    request["expires"] = "1d".into();
    assert!(!has_mail(&alice).await);
    for api in [&operator, &plain] {
        assert!(!has_mail(api).await);
        api.post(TOKENS, request.clone()).await?.expect(403)?;
    }
    let audit = mint(&node, &alice, request.clone()).await?;
    let own = mint(&node, &bob, json!({"name": "own"})).await?;
    assert!(has_mail(&audit).await && has_mail(&own).await);
    for (client, status, is_recorded) in [
        (&alice, 403, false),
        (&bob, 200, false),
        (&own, 200, false),
        (&audit, 200, true),
    ] {
        client
            .get(&format!("/api/v1/accounts/{BOB}/mailboxes"))
            .await?
            .expect(status)?;
        let log = node.run("audit list").await?.to_string();
        assert_eq!(log.contains("use the mail of"), is_recorded);
    }
    node.api("archive --scope mail:read --expires 1d").await?;
    mint(&node, &alice, json!({"name": "of alice", "role": "owner"})).await?;
    let path = format!("/api/v1/accounts/{BOB}/mail-access");
    assert_eq!(column(&bob, &path, "name").await?, ["archive", "audit", "own"]);

    node.run(&format!("role set {ALICE} help-desk")).await?;
    assert_eq!(status(&audit).await?, 401);
    alice.post(TOKENS, request).await?.expect(403)?;
    assert_eq!(column(&bob, &path, "name").await?, ["archive", "own"]);
    node.stop().await
}

#[tokio::test]
async fn the_state_and_the_tier_of_a_tenant_apply_at_once() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    let api = node.api("acme --tenant acme").await?;
    let ada = browser(&node, "ada@acme.test").await?;
    for (line, of_token, of_session, of_adding) in [
        ("tenant limit acme --tier free", 403, 200, 403),
        ("tenant limit acme --tier starter", 200, 200, 201),
        ("tenant restrict acme", 200, 200, 403),
        ("tenant suspend acme", 401, 401, 401),
        ("tenant resume acme", 200, 401, 401),
        ("tenant suspend acme", 401, 401, 401),
        ("tenant delete acme", 401, 401, 401),
    ] {
        node.run(line).await?;
        let added = ada.post(TOKENS, json!({"name": "x"})).await?.status;
        assert_eq!(
            (status(&api).await?, status(&ada).await?, added),
            (of_token, of_session, of_adding),
            "{line}"
        );
    }
    node.stop().await
}
