//! A tenant that requires a second factor.

use std::time::Duration;

use super::{
    totp::{TOTP, code, enable, log_in, mail_logins},
    *,
};

const HOUR: Duration = Duration::from_hours(1);

async fn opens_mail(client: &Http) -> Result<bool> {
    let status = client.get("/jmap/session").await?.status;
    assert!([200, 401].contains(&status), "{status}");
    Ok(status == 200)
}

/// The state of an account in the list of who lacks a factor; null if it is not listed.
async fn state(node: &Node, address: &str) -> Result<Value> {
    let rows = node.run("second-factor list").await?;
    let row = rows
        .as_array()
        .context("no list")?
        .iter()
        .find(|row| row["address"] == address);
    Ok(row.map(|row| row["state"].clone()).unwrap_or_default())
}

#[tokio::test]
async fn the_grace_counts_from_the_rule_or_from_a_later_account() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    let alice = browser(&node, ALICE).await?;
    assert_eq!(state(&node, ALICE).await?, "not-required");

    node.run("second-factor require --grace 2h").await?;
    let deadline = node.run("second-factor show").await?["deadline"].take();
    assert!(deadline.is_string());
    assert_eq!(who(&alice).await?["totp_deadline"], deadline);

    node.advance_clock(HOUR);
    node.run("second-factor require").await?;
    node.run("account add late@example.org").await?;
    let late = browser(&node, "late@example.org").await?;
    assert!(opens_mail(&alice).await?);
    assert_eq!(mail_logins(&node).await?, ["235", "235"]);

    node.advance_clock(HOUR);
    assert!(!opens_mail(&alice).await? && opens_mail(&late).await?);
    assert_eq!(state(&node, ALICE).await?, "overdue");
    assert_eq!(state(&node, "late@example.org").await?, "in-grace");

    node.advance_clock(HOUR);
    assert!(!opens_mail(&late).await?);
    assert!(opens_mail(&browser(&node, "ada@acme.test").await?).await?);

    node.run("second-factor lift").await?;
    assert!(opens_mail(&alice).await?);
    node.stop().await
}

#[tokio::test]
async fn mail_programs_lose_the_password_and_keep_app_passwords() -> Result<()> {
    let node = Node::new(&[]).await?;
    let created = node
        .run(&format!("account app-password add {ALICE} printer"))
        .await?;
    let app_password = created["app_password"].as_str().context("no app password")?;
    let mut printer = node.submission(ALICE, app_password).await?;
    let mut submission = node.submission(ALICE, PASSWORD).await?;
    let mut pop3 = node.mailbox(ALICE, PASSWORD).await?;
    let mut imap = node.imap("alice").await?;

    node.run("second-factor require --grace 0s").await?;
    submission.ask(&format!("MAIL FROM:<{ALICE}>"), "421").await?;
    pop3.ask("STAT", "-ERR").await?;
    imap.send("a SELECT INBOX\r\n").await?;
    assert!(imap.read().await?.starts_with(b"* BYE"));
    printer.ask(&format!("MAIL FROM:<{ALICE}>"), "250").await?;
    drop((printer, submission, pop3, imap));

    let home = node.home.clone();
    node.stop().await?;
    let node = Node::start(&home).await?;
    assert_eq!(mail_logins(&node).await?, ["535", "535"]);
    assert!(node.pop3_login(ALICE, PASSWORD).await?.starts_with("-ERR"));
    assert!(node.imap("alice").await.is_err());

    for (method, path) in [
        ("PROPFIND", "/dav/"),
        ("GET", "/jmap/session"),
        ("OPTIONS", "/Microsoft-Server-ActiveSync"),
    ] {
        let web = node.web()?.header("depth", "0");
        assert!(
            web.basic(ALICE, app_password)
                .send(method, path, "")
                .await?
                .status
                < 300,
            "{path}"
        );
        assert_eq!(
            web.basic(ALICE, PASSWORD).send(method, path, "").await?.status,
            401,
            "{path}"
        );
    }
    node.stop().await
}

#[tokio::test]
async fn an_overdue_session_can_only_set_up_a_factor() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} operator")).await?;
    let older = browser(&node, ALICE).await?;
    let token = mint(&node, &older, json!({"name": "script"})).await?;
    node.run("second-factor require --grace 0s").await?;
    let newer = browser(&node, ALICE).await?;

    for session in [&older, &newer] {
        let user = who(session).await?;
        assert_eq!(user["totp_overdue"], true);
        assert_eq!(user["scopes"], json!([]));

        for (method, path) in [
            ("GET", "/jmap/session"),
            ("GET", "/dav/files/alice@example.org/"),
            ("GET", "/api/v1/events"),
            ("GET", "/api/v1/accounts"),
            ("POST", TOKENS),
            ("POST", "/api/v1/accounts/alice@example.org/app-passwords"),
            ("POST", "/api/v1/session/passkeys"),
            ("PUT", "/api/v1/session/password"),
            ("PUT", "/api/v1/session/recovery"),
            ("DELETE", "/api/v1/second-factor"),
        ] {
            let refusal = session.send(method, path, "").await?;
            assert_eq!(refusal.status, 401, "{path}");
            assert!(refusal.text().contains("requires a second factor"), "{path}");
        }
    }
    assert_eq!(column(&token, "/api/v1/sessions", "name").await?, [ALICE, ALICE]);

    enable(&newer).await?;
    assert_eq!(who(&newer).await?["role"], "operator");
    assert!(opens_mail(&newer).await?);
    assert_eq!(status(&older).await?, 401);
    assert_eq!(state(&node, ALICE).await?, Value::Null);
    node.stop().await
}

#[tokio::test]
async fn a_factor_moves_to_a_new_phone_but_cannot_be_turned_off() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run("second-factor require --grace 0s").await?;
    let alice = browser(&node, ALICE).await?;
    let (_, _, recovery) = enable(&alice).await?;
    let turn_off = json!({"password": PASSWORD, "code": recovery[0]});
    alice.json("DELETE", TOTP, turn_off).await?.expect(403)?;

    let proposed = alice.post(TOTP, json!({})).await?.expect(200)?;
    let secret = proposed["secret"].as_str().context("no secret")?;
    let mut request =
        json!({"secret": secret, "code": code(secret, 0), "password": PASSWORD, "old_code": "wrong"});
    alice.put(TOTP, request.clone()).await?.expect(403)?;
    request["old_code"] = json!(recovery[0]);
    alice.put(TOTP, request).await?.expect(200)?;

    node.advance_clock(Duration::from_secs(300));
    assert_eq!(log_in(&node, &recovery[1]).await?, 401);
    assert_eq!(log_in(&node, &code(secret, 300)).await?, 200);

    node.run(&format!("account totp reset {ALICE}")).await?;
    assert!(!opens_mail(&alice).await?);
    assert_eq!(mail_logins(&node).await?, ["535", "535"]);
    node.stop().await
}

#[tokio::test]
async fn exemptions_end_and_accounts_without_a_password_need_none() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("second-factor exempt {BOB}")).await?;
    node.run("second-factor require --grace 0s").await?;
    node.run(&format!("second-factor exempt {ALICE} --for 1h"))
        .await?;
    assert_eq!(state(&node, ALICE).await?, "exempt");
    assert_eq!(mail_logins(&node).await?, ["235", "235"]);

    node.advance_clock(HOUR);
    assert_eq!(mail_logins(&node).await?, ["535", "535"]);
    assert!(opens_mail(&browser(&node, BOB).await?).await?);

    let secured = node.run(&format!("account secure {BOB}")).await?;
    let include = format!("second-factor include {BOB}");
    assert!(secured.to_string().contains(&include), "{secured}");
    node.run(&include).await?;

    node.run("group add team@example.org").await?;
    node.run(&format!("account suspend {ALICE}")).await?;
    for address in [ALICE, BOB, "team@example.org"] {
        assert_eq!(state(&node, address).await?, Value::Null, "{address}");
    }

    let desk = node.api("desk --role help-desk").await?;
    desk.put(
        &format!("/api/v1/accounts/{BOB}/password"),
        json!({"password": PASSWORD}),
    )
    .await?
    .expect(200)?;
    assert!(!opens_mail(&browser(&node, BOB).await?).await?);
    node.stop().await
}

#[tokio::test]
async fn a_tier_can_forbid_new_rules() -> Result<()> {
    let node = Node::new(&["tiers.starter.organisation_rules=false"]).await?;
    add_acme(&node).await?;
    let admin = node.api("boss --role tenant-admin --tenant acme").await?;
    admin
        .put("/api/v1/second-factor", json!({"grace": "400d"}))
        .await?
        .expect(422)?;
    admin
        .put("/api/v1/second-factor", json!({"grace": "0s"}))
        .await?
        .expect(200)?;
    assert!(
        admin
            .get("/api/v1/audit")
            .await?
            .text()
            .contains("require a second factor")
    );
    assert!(opens_mail(&browser(&node, ALICE).await?).await?);

    node.run("tenant limit acme --tier starter").await?;
    assert!(!opens_mail(&browser(&node, "ada@acme.test").await?).await?);
    admin.delete("/api/v1/second-factor").await?.expect(200)?;
    admin.put("/api/v1/second-factor", json!({})).await?.expect(403)?;
    admin
        .put("/api/v1/signature", json!({"template": "{name}"}))
        .await?
        .expect(403)?;
    node.stop().await
}

#[tokio::test]
async fn a_reminder_reaches_only_those_with_a_deadline() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    assert!(node.run("second-factor remind").await.is_err());

    node.run("account add printer@example.org").await?;
    node.run("second-factor exempt printer@example.org").await?;
    node.run("second-factor require").await?;
    let reminded = node.run("second-factor remind").await?;
    assert_eq!(
        reminded["receipt"]["touches"],
        node.run("second-factor show").await?["lacking"]
    );

    let inbox = node.messages(ALICE, PASSWORD, 1).await?.concat();
    assert!(String::from_utf8(inbox)?.contains("Subject: Set up a second factor"));
    node.stop().await
}
