//! Who may set which recovery address, and what becomes of it in the life of an account.

use store::{command::DEFAULT_TENANT, key::recovery::RECOVERIES, read::outbound::saved_after};

use super::*;

const OTHER: &str = "other@elsewhere.test";

fn path_of(account: &str) -> String {
    format!("/api/v1/accounts/{account}/recovery")
}

#[tokio::test]
async fn a_new_address_needs_the_password_and_counts_once_it_is_confirmed() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let alice = browser(&node, ALICE).await?;
    alice
        .put(
            OWN_ADDRESS,
            json!({"recovery_address": OTHER, "password": "wrong"}),
        )
        .await?
        .expect(403)?;
    alice
        .put(&path_of(ALICE), json!({"recovery_address": OTHER}))
        .await?
        .expect(403)?;
    for unfit in [
        ALICE,
        BOB,
        "unknown@example.org",
        "no address",
        "a@elsewhere.test\r\nBcc: b@elsewhere.test",
    ] {
        let refused = alice
            .put(
                OWN_ADDRESS,
                json!({"recovery_address": unfit, "password": PASSWORD}),
            )
            .await?;
        assert_eq!(refused.json()?["field"], "recovery_address", "{unfit}");
    }

    assert_eq!(set_address(&node, ALICE, OTHER).await?, 204);
    let code = code_in(&next_mail(&mut provider, "Confirm").await?)?;
    node.web()?
        .post(CONFIRMATION, json!({"link": code}))
        .await?
        .expect(200)?;
    assert_eq!(reset(&node, &code).await?, 401);
    let waiting = alice.get(&path_of(ALICE)).await?.expect(200)?;
    assert_eq!(waiting["recovery_address"], PRIVATE);
    assert_eq!(waiting["pending"], OTHER);

    let at_old_address = new_link(&node, &mut provider).await?;
    assert_eq!(confirm(&node, &code).await?, 200);
    assert_eq!(confirm(&node, &code).await?, 401);
    assert_eq!(reset(&node, &at_old_address).await?, 401);
    assert_eq!(shown(&node, ALICE).await?["recovery_address"], OTHER);
    let notice = next_mail(&mut provider, "Your account has a new").await?;
    has(notice.envelope.join(" "), &[PRIVATE]);
    node.stop().await
}

#[tokio::test]
async fn removing_an_address_does_not_lift_the_limit_of_confirmations() -> Result<()> {
    let (node, _provider) = servers(&[]).await?;
    let bob = browser(&node, BOB).await?;
    for _ in 0..5 {
        assert_eq!(set_address(&node, BOB, OTHER).await?, 204);
        bob.json("DELETE", &path_of(BOB), json!({})).await?.expect(200)?;
    }
    assert_eq!(set_address(&node, BOB, OTHER).await?, 429);

    node.advance_clock(Duration::from_hours(24));
    assert_eq!(set_address(&node, BOB, OTHER).await?, 204);
    node.stop().await
}

#[tokio::test]
async fn an_address_is_no_way_to_a_higher_rank() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    node.run(&format!("role set {BOB} help-desk")).await?;
    let desk = browser(&node, BOB).await?;
    let body = json!({"recovery_address": OTHER});
    desk.put(&path_of(BOB), body.clone()).await?.expect(403)?;
    desk.put(&path_of(ALICE), body.clone()).await?.expect(200)?;
    let code = code_in(&next_mail(&mut provider, "Confirm").await?)?;

    node.run(&format!("role set {ALICE} tenant-admin")).await?;
    assert_eq!(confirm(&node, &code).await?, 401);
    has(&shown(&node, ALICE).await?["obstacle"], &["new role"]);
    desk.put(&path_of(ALICE), body).await?.expect(403)?;
    desk.json("DELETE", &path_of(ALICE), json!({}))
        .await?
        .expect(403)?;

    set_and_confirm(&node, &mut provider, ALICE).await?;
    let code = new_link(&node, &mut provider).await?;
    assert_eq!(reset(&node, &code).await?, 200);
    node.stop().await
}

#[tokio::test]
async fn accounts_of_an_identity_provider_have_none() -> Result<()> {
    let (node, _provider) = servers(&[]).await?;
    let user = json!({"userName": "dora@example.org", "password": NEW_PASSWORD});
    let scim = node.api("scim --role tenant-admin --tenant default").await?;
    scim.post("/scim/v2/Users", user).await?.expect(201)?;
    node.run(&format!("account password {BOB} --no-password")).await?;

    let mut shell = node.shell().await?;
    shell
        .refused(
            &format!("account recovery set dora@example.org {OTHER}"),
            "identity provider",
        )
        .await?;
    shell
        .refused(&format!("account recovery set {BOB} {OTHER}"), "no password")
        .await?;
    node.stop().await
}

#[tokio::test]
async fn a_secured_account_and_a_leaver_lose_their_addresses() -> Result<()> {
    for chore in ["secure", "leave"] {
        let (node, mut provider) = servers(&[]).await?;
        assert_eq!(set_address(&node, ALICE, OTHER).await?, 204);
        let code = code_in(&next_mail(&mut provider, "Confirm").await?)?;
        has(
            node.run(&format!("account exposure {ALICE}")).await?,
            &[PRIVATE, OTHER],
        );

        node.run(&format!("account {chore} {ALICE}")).await?;
        let left = node.run(&format!("account exposure {ALICE}")).await?.to_string();
        assert!(!left.contains("recovery address"), "{chore}: {left}");
        assert_eq!(confirm(&node, &code).await?, 401);
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_address_is_restored_renamed_and_erased_with_its_account() -> Result<()> {
    let (node, mut provider) = servers(&["store.undelete_accounts=0s"]).await?;
    let code = new_link(&node, &mut provider).await?;
    let backups = node.home.path().join("backups");
    node.run(&format!("backup {}", backups.display())).await?;
    node.run(&format!("account delete {ALICE}")).await?;
    node.run(&format!("account restore {ALICE} {}", backups.display()))
        .await?;
    assert_eq!(reset(&node, &code).await?, 401);
    new_link(&node, &mut provider).await?;

    node.run(&format!("account rename {ALICE} miller@example.org"))
        .await?;
    assert_eq!(shown(&node, "miller@example.org").await?["can_reset"], true);

    node.run("account erase miller@example.org").await?;
    assert_eq!(
        saved_after(&node.server.store.snapshot(), &RECOVERIES, DEFAULT_TENANT, None).count(),
        0
    );
    node.stop().await
}

#[tokio::test]
async fn securing_an_administrator_names_the_addresses_that_it_has_set() -> Result<()> {
    let (node, _provider) = servers(&[]).await?;
    node.run("account add desk@example.org").await?;
    node.run("role set desk@example.org help-desk").await?;
    let path = format!("/api/v1/accounts/{ALICE}/recovery");
    let planted = json!({"recovery_address": "thief@elsewhere.test"});
    browser(&node, "desk@example.org")
        .await?
        .put(&path, planted)
        .await?
        .expect(200)?;

    let found = node.run("account secure desk@example.org").await?.to_string();
    assert!(
        found.contains("thief@elsewhere.test") && !found.contains(PRIVATE),
        "{found}"
    );
    node.stop().await
}
