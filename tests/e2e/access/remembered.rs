//! Devices that stay logged in.

use std::time::Duration;

use super::*;

const SESSIONS: &str = "/api/v1/sessions";

const fn days(count: u64) -> Duration {
    Duration::from_hours(24 * count)
}

/// A browser whose user has asked to stay logged in, and whether its cookie outlasts the browser.
async fn remember(node: &Node, address: &str) -> Result<(Http, bool)> {
    let web = node.web()?.header("sec-fetch-site", "same-origin");
    let form = json!({"address": address, "password": PASSWORD, "remember": true});
    let response = web.post(SESSION, form).await?;

    let is_persistent = response.header("set-cookie").unwrap().contains("Max-Age");
    assert_eq!(response.expect(200)?["remembered"], is_persistent);
    Ok((web.cookie(response.cookie().unwrap()), is_persistent))
}

#[tokio::test]
async fn a_remembered_device_stays_for_ninety_idle_days_and_at_most_a_year() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (used, is_persistent) = remember(&node, ALICE).await?;
    let (forgotten, _) = remember(&node, ALICE).await?;
    let borrowed = browser(&node, ALICE).await?;
    assert!(is_persistent);

    node.advance_clock(days(89));
    assert_eq!(status(&forgotten.header("x-background", "1")).await?, 200);
    assert_eq!((status(&used).await?, status(&borrowed).await?), (200, 401));
    node.advance_clock(days(2));
    assert_eq!(status(&forgotten).await?, 401);
    let exposure = node.run(&format!("account exposure {ALICE}")).await?;
    assert_eq!(
        exposure.to_string().matches("\"session\"").count(),
        1,
        "{exposure}"
    );

    for (later, expected) in [(80, 200), (80, 200), (80, 200), (33, 200), (2, 401)] {
        node.advance_clock(days(later));
        assert_eq!(status(&used).await?, expected, "{later}");
    }
    node.stop().await
}

#[tokio::test]
async fn a_user_sees_the_devices_and_ends_one() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (phone, _) = remember(&node, ALICE).await?;
    node.advance_clock(days(30));
    let desk = browser(&node, ALICE).await?;
    node.advance_clock(proof::STALE);

    let listed = desk.get(SESSIONS).await?.expect(200)?["items"].take();
    assert_eq!(
        (&listed[0]["remembered"], &listed[1]["remembered"]),
        (&json!(false), &json!(true))
    );
    assert!(listed[0]["ends"].as_str() < listed[1]["ends"].as_str());

    let id = listed[1]["id"].as_str().unwrap();
    desk.delete(&format!("{SESSIONS}/{id}")).await?.expect(200)?;
    assert_eq!((status(&phone).await?, status(&desk).await?), (401, 200));
    node.stop().await
}

#[tokio::test]
async fn a_tenant_shortens_the_time_and_a_longer_one_brings_no_device_back() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    let (alice, _) = remember(&node, ALICE).await?;
    let (ada, _) = remember(&node, "ada@acme.test").await?;

    assert!(node.run("session policy set 91").await.is_err());
    node.run("session policy set 7 --tenant acme").await?;
    assert_eq!(node.run("session policy show").await?["remember_days"], 90);
    node.advance_clock(days(8));
    assert_eq!((status(&alice).await?, status(&ada).await?), (200, 401));

    node.run("session policy set 90 --tenant acme").await?;
    assert_eq!(status(&ada).await?, 401);

    node.run("session policy set 0").await?;
    assert!(!remember(&node, ALICE).await?.1);
    node.advance_clock(Duration::from_hours(13));
    assert_eq!(status(&alice).await?, 401);
    node.stop().await
}

#[tokio::test]
async fn neither_many_logins_nor_its_own_change_of_the_password_log_a_device_out() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (phone, _) = remember(&node, ALICE).await?;
    for _ in 0..55 {
        browser(&node, ALICE).await?;
    }
    assert_eq!(status(&phone).await?, 200);

    let change = json!({"old_password": PASSWORD, "password": "seven purple lanterns drift"});
    let response = phone.put("/api/v1/session/password", change).await?;
    assert_eq!(response.expect(200)?["remembered"], true);
    node.stop().await
}

#[tokio::test]
async fn a_provider_that_sends_the_same_password_again_logs_no_device_out() -> Result<()> {
    let node = Node::new(&[]).await?;
    let scim = node.api("provider --tenant default").await?;
    let user = |password: &str| json!({"userName": "carol@example.org", "externalId": "carol", "password": password});
    let created = scim.post("/scim/v2/Users", user(PASSWORD)).await?.expect(201)?;
    let path = format!("/scim/v2/Users/{}", created["id"].as_str().unwrap());
    let (phone, _) = remember(&node, "carol@example.org").await?;

    for (password, expected) in [(PASSWORD, 200), ("seven purple lanterns drift", 401)] {
        scim.put(&path, user(password)).await?.expect(200)?;
        assert_eq!(status(&phone).await?, expected);
    }
    node.stop().await
}

#[tokio::test]
async fn the_sessions_of_a_passkey_end_with_it_except_that_which_removes_it() -> Result<()> {
    let node = Node::new(&[]).await?;
    let with_password = passkeys::owner(&node, ALICE).await?;
    let device = passkeys::add(&with_password).await?;

    let mut with_passkey = Vec::new();
    for _ in 0..2 {
        let mut form = device.answer(&node).await?;
        form["remember"] = true.into();
        let page = node
            .web()?
            .header("host", "localhost")
            .header("sec-fetch-site", "same-origin");
        let response = page.put("/api/v1/session/passkey-login", form).await?;
        assert_eq!(response.expect(200)?["remembered"], true);
        with_passkey.push(page.cookie(response.cookie().unwrap()));
    }

    let id = column(&with_password, "/api/v1/session/passkeys", "id")
        .await?
        .remove(0);
    let removal = with_passkey[0].json("DELETE", "/api/v1/session/passkeys", json!({"id": id}));
    removal.await?.expect(204)?;
    assert_eq!(status(&with_passkey[0]).await?, 200);
    assert_eq!(status(&with_passkey[1]).await?, 401);
    assert_eq!(status(&with_password).await?, 200);
    node.stop().await
}
