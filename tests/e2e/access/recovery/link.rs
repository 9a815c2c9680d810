//! What a reset link does, when it ends, and who cannot read it.

use testkit::TestCluster;

use super::*;
use crate::webhooks::Receiver;

#[tokio::test]
async fn a_link_works_once_ends_sessions_and_tells_both_addresses() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let web = node.web()?;
    let session = browser(&node, ALICE).await?;
    let mut connection = node.imap("alice").await?;
    let mut colleague = node.imap("bob").await?;
    node.has("alice", 2).await?;
    let code = new_link(&node, &mut provider).await?;
    let later = new_link(&node, &mut provider).await?;

    web.get(&format!("{RESET}?link={code}")).await?.expect(404)?;
    let weak = web.put(RESET, json!({"link": code, "password": "123"})).await?;
    assert_eq!(weak.json()?["field"], "password");
    assert_eq!(reset(&node, &format!("{code}0")).await?, 401);
    assert_eq!(confirm(&node, &code).await?, 401);

    assert_eq!(reset(&node, &code).await?, 200);
    assert_eq!(reset(&node, &code).await?, 401);
    assert_eq!(reset(&node, &later).await?, 401);

    assert_eq!(status(&session).await?, 401);
    has(String::from_utf8(connection.read().await?)?, &["* BYE"]);
    colleague.ok("NOOP").await?;
    web.post(SESSION, login(ALICE)).await?.expect(401)?;

    let notice = next_mail(&mut provider, "Your password was reset").await?;
    has(notice.envelope.join(" "), &[PRIVATE]);
    node.has("alice", 3).await?;
    let inbox = node.messages(ALICE, NEW_PASSWORD, 3).await?.concat();
    has(String::from_utf8(inbox)?, &["Subject: Your password was reset"]);
    has(node.run("audit list").await?, &["reset the password of alice@"]);
    has(
        node.run(&format!("account history {ALICE}")).await?,
        &["recovery link"],
    );
    node.stop().await
}

#[tokio::test]
async fn a_link_has_the_configured_host_and_expires() -> Result<()> {
    let (node, mut provider) = servers(&["web.url=https://mail.example.org"]).await?;
    let web = node.web()?.header("host", "other.test");
    web.post(REQUEST, json!({"address": ALICE})).await?.expect(202)?;
    let mail = next_mail(&mut provider, "Reset").await?;
    has(&mail.text, &["\nhttps://mail.example.org/account#reset="]);
    has(&mail.envelope[0], &["MAIL FROM:<>"]);

    let code = code_in(&mail)?;
    node.advance_clock(Duration::from_mins(25));
    web.post(RESET, json!({"link": code})).await?.expect(200)?;
    node.advance_clock(Duration::from_mins(5));
    assert_eq!(reset(&node, &code).await?, 401);
    node.stop().await
}

#[tokio::test]
async fn a_link_ends_when_the_account_changes() -> Result<()> {
    for change in [
        format!("account password {ALICE} --hash {{PLAIN}}another"),
        format!("account password {ALICE} --no-password"),
        format!("account recovery set {ALICE} other@elsewhere.test"),
        format!("account recovery remove {ALICE}"),
        format!("account suspend {ALICE}"),
        format!("account secure {ALICE}"),
        format!("account delete {ALICE}"),
        format!("role set {ALICE} operator"),
        "domain add elsewhere.test".to_owned(),
    ] {
        let (node, mut provider) = servers(&[]).await?;
        let code = new_link(&node, &mut provider).await?;
        node.run(&change).await?;
        assert_eq!(reset(&node, &code).await?, 401, "{change}");
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_link_does_not_come_back_with_its_account() -> Result<()> {
    for (away, back) in [
        (
            format!("account suspend {ALICE}"),
            format!("account resume {ALICE}"),
        ),
        (
            format!("account delete {ALICE}"),
            format!("account undelete {ALICE}"),
        ),
    ] {
        let (node, mut provider) = servers(&[]).await?;
        let code = new_link(&node, &mut provider).await?;
        node.run(&away).await?;
        node.run(&back).await?;
        assert_eq!(reset(&node, &code).await?, 401, "{away}");
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_link_does_not_come_back_with_its_tenant() -> Result<()> {
    const ADA: &str = "ada@acme.test";
    let (node, mut provider) = servers(&[]).await?;
    add_acme(&node).await?;
    set_and_confirm(&node, &mut provider, ADA).await?;

    let web = node.web()?;
    web.post(REQUEST, json!({"address": ADA})).await?.expect(202)?;
    let code = code_in(&next_mail(&mut provider, "Reset").await?)?;
    web.post(RESET, json!({"link": code})).await?.expect(200)?;

    node.run("tenant suspend acme").await?;
    node.run("tenant resume acme").await?;
    assert_eq!(reset(&node, &code).await?, 401);
    node.stop().await
}

#[tokio::test]
async fn a_link_needs_the_code_of_the_second_factor() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let code = new_link(&node, &mut provider).await?;
    let recovery_codes = totp::enable(&browser(&node, ALICE).await?).await?.2;

    assert_eq!(reset(&node, &code).await?, 403);
    assert_eq!(reset_with(&node, &code, json!({"code": "wrong"})).await?, 403);
    assert_eq!(
        reset_with(&node, &code, json!({"code": recovery_codes[0]})).await?,
        200
    );

    let answer = node
        .web()?
        .post(SESSION, json!({"address": ALICE, "password": NEW_PASSWORD}))
        .await?;
    assert_eq!(answer.expect(202)?["code_required"], true);
    node.stop().await
}

#[tokio::test]
async fn a_link_needs_a_passkey_of_its_own_account() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let own = passkeys::add(&passkeys::owner(&node, ALICE).await?).await?;
    let foreign = passkeys::add(&passkeys::owner(&node, BOB).await?).await?;
    let code = new_link(&node, &mut provider).await?;

    assert_eq!(reset(&node, &code).await?, 403);
    assert_eq!(reset_with(&node, &code, json!({"code": "123456"})).await?, 403);
    assert_eq!(reset_with(&node, &code, foreign.answer(&node).await?).await?, 403);
    assert_eq!(reset_with(&node, &code, own.answer(&node).await?).await?, 200);
    node.stop().await
}

#[tokio::test]
async fn archives_webhooks_and_the_trail_do_not_have_the_link() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let mut receiver = Receiver::start(200).await?;
    receiver
        .add(&mut node.shell().await?, "--text --events message.delivered")
        .await?;
    node.run("archive keep 30d").await?;
    node.run("archive copy vault@archive.test").await?;

    let code = new_link(&node, &mut provider).await?;
    let mut event = receiver.next().await?;
    while event["data"]["subject"] != "Reset your password" {
        event = receiver.next().await?;
    }
    assert_eq!(event["data"]["text"], Value::Null);

    let message = event["data"]["message"].as_str().context("no id")?;
    let trail = node.run(&format!("trail {message}")).await?.to_string();
    has(&trail, &[PRIVATE]);
    assert!(!trail.contains(&code) && !trail.contains("vault@"), "{trail}");

    assert_eq!(reset(&node, &code).await?, 200);
    let archive = node.run("archive search password").await?.to_string();
    has(&archive, &["Your password was reset"]);
    assert!(!archive.contains("Reset your password"), "{archive}");
    assert!(!node.run("audit list").await?.to_string().contains(&code));
    node.stop().await
}

#[tokio::test]
async fn only_one_node_of_a_cluster_accepts_a_link() -> Result<()> {
    let mut provider = MailServer::start(0, |_| None).await?;
    let route = MailServer::settings(provider.port);
    let cluster = TestCluster::start(PROGRAM, &[ALLOWED, &route[0], &route[1], &route[2]]).await?;
    cluster.settle().await?;
    let nodes = &cluster.nodes;
    set_and_confirm(&nodes[1], &mut provider, ALICE).await?;
    let code = new_link(&nodes[2], &mut provider).await?;
    let mut connections = Vec::new();
    for node in nodes {
        connections.push(node.imap("alice").await?);
    }

    let statuses = tokio::try_join!(
        reset(&nodes[0], &code),
        reset(&nodes[1], &code),
        reset(&nodes[2], &code)
    )?;
    let mut statuses = <[u16; 3]>::from(statuses);
    statuses.sort_unstable();
    assert!(matches!(statuses, [200, 401 | 409, 401 | 409]), "{statuses:?}");

    for mut connection in connections {
        has(String::from_utf8(connection.read().await?)?, &["* BYE"]);
    }
    for node in nodes {
        assert!(!node.log()?.contains(&code));
    }
    Ok(())
}
