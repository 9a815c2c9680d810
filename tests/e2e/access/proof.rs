//! Sensitive requests need a recent proof, and an administrative role lapses without one.

use std::time::Duration;

use super::*;

const PROOF: &str = "/api/v1/session/proof";
const APP_PASSWORDS: &str = "/api/v1/accounts/alice@example.org/app-passwords";
const ACCOUNTS: &str = "/api/v1/accounts";

/// Longer than a proof lasts.
pub(super) const STALE: Duration = Duration::from_mins(11);

/// A browser with the cookie of a session, which a thief may have copied.
struct Browser {
    page: Http,
}

impl Browser {
    async fn log_in(node: &Node, address: &str) -> Result<Self> {
        let page = passkeys::owner(node, address).await?;
        Ok(Self { page })
    }

    /// The cookie that a proof gives.
    async fn proof_cookie(&self, proof: Value) -> Result<String> {
        let response = self.page.post(PROOF, proof).await?;
        assert!(response.expect(200)?["proved_until"].is_string());
        Ok(response.cookie().context("no cookie")?.to_owned())
    }

    fn with(&self, proof_cookie: &str) -> Http {
        self.page.with_another_cookie(proof_cookie)
    }

    /// The same browser after its user has given the password.
    async fn proved(&self) -> Result<Http> {
        Ok(self.with(&self.proof_cookie(json!({"password": PASSWORD})).await?))
    }
}

/// The accepted proofs if a new app password is refused for lack of one, or else null.
async fn try_sensitive(page: &Http) -> Result<Value> {
    let name = format!("phone {}", rand::random::<u64>());
    let response = page.post(APP_PASSWORDS, json!({"name": name})).await?;
    assert!(matches!(response.status, 201 | 403), "{}", response.text());
    Ok(response.json()?["proofs"].take())
}

#[tokio::test]
async fn a_login_counts_for_ten_minutes_and_so_does_a_proof() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    assert_eq!(try_sensitive(&alice.page).await?, Value::Null);
    let token = mint(&node, &alice.page, json!({"name": "script"})).await?;

    node.advance_clock(STALE);
    assert_eq!(try_sensitive(&alice.page).await?, json!(["password"]));
    let dry_run = format!("{APP_PASSWORDS}?dry_run=true");
    alice
        .page
        .post(&dry_run, json!({"name": "x"}))
        .await?
        .expect(200)?;
    let line = json!({"line": format!("account app-password add {ALICE} x")});
    let refusal = alice.page.post("/api/v1/commands", line).await?.expect(403)?;
    assert_eq!(refusal["proofs"], json!(["password"]));
    assert_eq!(try_sensitive(&token).await?, Value::Null);

    let wrong = alice.page.post(PROOF, json!({"password": "wrong"})).await?;
    assert_eq!((wrong.status, wrong.cookie()), (403, None));
    let proved = alice.proved().await?;
    assert_eq!(try_sensitive(&proved).await?, Value::Null);

    node.advance_clock(STALE);
    assert_eq!(try_sensitive(&proved).await?, json!(["password"]));
    node.stop().await
}

#[tokio::test]
async fn a_proof_helps_neither_a_copy_of_the_cookie_nor_another_session() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let other = Browser::log_in(&node, ALICE).await?;
    node.advance_clock(STALE);

    let proof = alice.proof_cookie(json!({"password": PASSWORD})).await?;
    assert_eq!(try_sensitive(&alice.with(&proof)).await?, Value::Null);
    assert_eq!(try_sensitive(&alice.page).await?, json!(["password"]));
    assert_eq!(try_sensitive(&other.with(&proof)).await?, json!(["password"]));

    let (time, signature) = proof
        .trim_start_matches("angarium-proof=")
        .split_once('.')
        .unwrap();
    let later = time.parse::<u64>()? + 1000;
    let forged = alice.with(&format!("angarium-proof={later}.{signature}"));
    assert_eq!(try_sensitive(&forged).await?, json!(["password"]));
    node.stop().await
}

#[tokio::test]
async fn a_stored_answer_with_a_secret_is_not_repeated_without_a_proof() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let add = async |page: &Http| {
        let page = page.header("idempotency-key", "first");
        page.post(APP_PASSWORDS, json!({"name": "phone"})).await
    };
    let created = add(&alice.page).await?.expect(201)?;

    node.advance_clock(STALE);
    assert_eq!(
        add(&alice.page).await?.expect(403)?["proofs"],
        json!(["password"])
    );
    assert_eq!(add(&alice.proved().await?).await?.expect(201)?, created);
    node.stop().await
}

#[tokio::test]
async fn a_login_at_a_wrong_clock_does_not_stay_recent() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.set_clock(3);
    let alice = Browser::log_in(&node, ALICE).await?;
    node.set_clock(0);

    assert_eq!(try_sensitive(&alice.page).await?, json!(["password"]));
    assert_eq!(try_sensitive(&alice.proved().await?).await?, Value::Null);
    node.stop().await
}

#[tokio::test]
async fn the_proof_of_an_account_with_a_second_factor_needs_a_code_or_its_own_passkey() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let own_device = passkeys::add(&alice.page).await?;
    let other_device = passkeys::add(&passkeys::owner(&node, BOB).await?).await?;
    let (_, _, recovery_codes) = totp::enable(&alice.page).await?;
    node.advance_clock(STALE);
    assert_eq!(try_sensitive(&alice.page).await?, json!(["password", "passkey"]));

    for (proof, status) in [
        (json!({"password": PASSWORD}), 202),
        (json!({"password": PASSWORD, "code": "000000"}), 403),
        (other_device.answer(&node).await?, 403),
    ] {
        let response = alice.page.post(PROOF, proof).await?;
        assert_eq!((response.status, response.cookie()), (status, None));
    }
    for proof in [
        json!({"password": PASSWORD, "code": recovery_codes[0]}),
        own_device.answer(&node).await?,
    ] {
        let proved = alice.with(&alice.proof_cookie(proof).await?);
        assert_eq!(try_sensitive(&proved).await?, Value::Null);
    }
    node.stop().await
}

#[tokio::test]
async fn the_login_is_not_enough_to_take_over_the_own_account_of_an_administrator() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} tenant-admin")).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let password = json!({"password": "seven purple lanterns drift"});

    for (method, path, body) in [
        ("PUT", "password", &password),
        ("DELETE", "totp", &json!({})),
        ("POST", "invitation", &json!({})),
        ("POST", "secure", &json!({})),
    ] {
        let path = format!("{ACCOUNTS}/ALICE@Example.ORG/{path}");
        let refusal = alice.page.json(method, &path, body.clone()).await?.expect(403)?;
        assert_eq!(refusal["proofs"], json!(["password"]), "{path}");
    }
    let of_bob = format!("{ACCOUNTS}/{BOB}/password");
    alice.page.put(&of_bob, password.clone()).await?.expect(200)?;

    let own = format!("{ACCOUNTS}/{ALICE}/password");
    alice.proved().await?.put(&own, password).await?.expect(200)?;
    node.stop().await
}

#[tokio::test]
async fn the_login_is_not_enough_to_delete_mail_at_a_provider() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let path = format!("{ACCOUNTS}/{ALICE}/connected-accounts/alice@provider.test");
    let at_once = json!({"delete_after": "0s"});

    let refusal = alice.page.patch(&path, at_once.clone()).await?.expect(403)?;
    assert_eq!(refusal["proofs"], json!(["password"]));
    // These get as far as looking for the connected account.
    alice
        .page
        .patch(&path, json!({"delete_after": "never"}))
        .await?
        .expect(404)?;
    alice.proved().await?.patch(&path, at_once).await?.expect(404)?;
    node.stop().await
}

#[tokio::test]
async fn an_idle_administrator_keeps_the_mail_and_gets_the_role_back_with_a_proof() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} operator")).await?;
    let alice = Browser::log_in(&node, ALICE).await?;
    let mailboxes = format!("{ACCOUNTS}/{ALICE}/mailboxes");

    // Neither the own mail nor a page that refreshes itself keeps the role.
    node.advance_clock(Duration::from_mins(50));
    alice.page.get(&mailboxes).await?.expect(200)?;
    alice
        .page
        .header("x-background", "1")
        .get(ACCOUNTS)
        .await?
        .expect(200)?;
    node.advance_clock(Duration::from_mins(20));
    alice.page.get(&mailboxes).await?.expect(200)?;

    let session = who(&alice.page).await?;
    assert_eq!(
        (&session["role"], &session["lapsed_role"]),
        (&json!("owner"), &json!("operator"))
    );
    let of_bob = format!("{ACCOUNTS}/{BOB}");
    for path in [
        ACCOUNTS,
        &of_bob,
        "/api/v1/status",
        "/api/v1/tenants/default/accounts",
        "/api/v1/events",
    ] {
        let refusal = alice.page.get(path).await?.expect(403)?;
        assert_eq!(refusal["proofs"], json!(["password"]), "{path}");
    }

    let proved = alice.proved().await?;
    proved.get(ACCOUNTS).await?.expect(200)?;
    assert_eq!(
        who(&alice.page).await?["role"],
        "owner",
        "a copy of the first cookie"
    );

    // Work keeps the role for twelve hours.
    for minutes in (50..12 * 60).step_by(50) {
        node.advance_clock(Duration::from_mins(50));
        assert_eq!(proved.get(ACCOUNTS).await?.status, 200, "{minutes}");
    }
    node.advance_clock(Duration::from_mins(50));
    proved.get(ACCOUNTS).await?.expect(403)?;
    proved.get(&mailboxes).await?.expect(200)?;
    node.stop().await
}

#[tokio::test]
async fn a_scope_that_is_enough_for_less_does_not_weaken_logins_or_divert_mail() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run("second-factor require --grace 1d").await?;
    let exemption = format!("{ACCOUNTS}/{BOB}/second-factor-exemption");

    for (scopes, status) in [("", 403), ("--scope passwords:write", 200)] {
        let api = node
            .api(&format!("x --tenant default --scope accounts:write {scopes}"))
            .await?;
        api.put("/api/v1/second-factor", json!({"grace": "1h"}))
            .await?
            .expect(200)?;
        api.put("/api/v1/second-factor", json!({"grace": "30d"}))
            .await?
            .expect(status)?;
        api.put(&exemption, json!({})).await?.expect(status)?;
        api.delete("/api/v1/second-factor").await?.expect(status)?;
    }

    let api = node
        .api(&format!("x --account {ALICE} --expires 1d --scope mail:write"))
        .await?;
    let source = json!({"host": "imap.provider.test", "user": "a", "password": "b", "send_through": "smtp.provider.test"});
    let refusal = api
        .post(&format!("{ACCOUNTS}/{ALICE}/connected-accounts"), source)
        .await?
        .expect(403)?;
    assert_eq!(refusal["field"], "send_through");
    node.stop().await
}
