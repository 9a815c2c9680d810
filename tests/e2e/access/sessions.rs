//! The sessions of browsers.

use std::time::Duration;

use super::*;

#[tokio::test]
async fn another_site_cannot_use_a_session() -> Result<()> {
    let node = Node::new(&[]).await?;
    let web = node.web()?.cookie(&cookie(&node.web()?, ALICE).await?);
    let (own, body) = (web.header("origin", &web.origin()), json!({"name": "x"}));
    web.post(TOKENS, body.clone()).await?.expect(403)?;
    for foreign in [
        own.header("sec-fetch-site", "cross-site"),
        own.header("sec-fetch-site", "same-site"),
        web.header("origin", "null"),
        web.header("origin", "http://127.0.0.1:1"),
        web.header("origin", &format!("{}.evil.test", web.origin())),
    ] {
        foreign.post(TOKENS, body.clone()).await?.expect(403)?;
        foreign.post(SESSION, login(BOB)).await?.expect(403)?;
        foreign.delete(SESSION).await?.expect(403)?;
        assert_eq!(status(&foreign.header("sec-websocket-key", "x")).await?, 403);
    }
    for kind in [
        "text/plain",
        "application/x-www-form-urlencoded",
        "text/plain; application/json",
    ] {
        own.header("content-type", kind)
            .send("POST", TOKENS, body.to_string())
            .await?
            .expect(415)?;
        web.header("content-type", kind)
            .send("POST", SESSION, login(BOB).to_string())
            .await?
            .expect(415)?;
    }
    own.post(TOKENS, body).await?.expect(201)?;
    assert_eq!(column(&web, TOKENS, "name").await?, ["x"]);
    node.stop().await
}

#[tokio::test]
async fn a_cookie_cannot_be_planted() -> Result<()> {
    let node = Node::new(&[
        "listeners.https.protocol=web",
        "listeners.https.tls=implicit",
        "listeners.https.bind=127.0.0.1:0",
    ])
    .await?;
    let web = node.web()?;
    for planted in [format!("angarium={}", "0".repeat(64)), cookie(&web, BOB).await?] {
        let new = cookie(&web.cookie(&planted), ALICE).await?;
        assert_eq!(who(&web.cookie(&format!("a=b; {new}"))).await?["address"], ALICE);
        assert_eq!(status(&web.cookie(&planted)).await?, 401);
        assert_eq!(status(&web.bearer(new.split_once('=').unwrap().1)).await?, 401);
    }
    let https = node.http("https")?.tls(&node.trust()?);
    let response = https.post(SESSION, login(ALICE)).await?;
    let (cookie, attributes) = response.header("set-cookie").unwrap().split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/; HttpOnly; SameSite=Lax; Secure");
    assert_eq!(status(&https.cookie(cookie)).await?, 200);
    // Another host of the domain can set this one.
    assert_eq!(
        status(&https.cookie(cookie.strip_prefix("__Host-").unwrap())).await?,
        401
    );
    node.stop().await
}

#[tokio::test]
async fn a_session_ends_on_request_by_suspension_and_with_a_new_password() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (first, second) = (browser(&node, ALICE).await?, browser(&node, ALICE).await?);
    assert_eq!(column(&first, "/api/v1/sessions", "name").await?, [ALICE, ALICE]);
    let path = format!("/api/v1/sessions/{}", who(&second).await?["id"].as_str().unwrap());
    first.delete(&path).await?.expect(200)?;
    assert_eq!((status(&first).await?, status(&second).await?), (200, 401));
    first.delete(SESSION).await?.expect(204)?;
    assert_eq!(status(&first).await?, 401);

    let (alice, bob) = (browser(&node, ALICE).await?, browser(&node, BOB).await?);
    for verb in ["suspend", "resume"] {
        node.run(&format!("account {verb} {ALICE}")).await?;
        assert_eq!((status(&alice).await?, status(&bob).await?), (401, 200));
    }

    let other = browser(&node, BOB).await?;
    let change = async |old, new| {
        bob.put(
            "/api/v1/session/password",
            json!({"old_password": old, "password": new}),
        )
        .await
    };
    change("wrong", "long enough").await?.expect(403)?;
    change(PASSWORD, "short").await?.expect(422)?;
    let renewed = bob.cookie(change(PASSWORD, "long enough").await?.cookie().unwrap());
    assert_eq!(
        (
            status(&renewed).await?,
            status(&bob).await?,
            status(&other).await?
        ),
        (200, 401, 401)
    );
    node.submission(BOB, "long enough").await?;
    let wrong = node.web()?.post(SESSION, login(BOB)).await?.expect(401)?;
    assert_eq!(
        node.web()?
            .post(SESSION, login("nobody@example.org"))
            .await?
            .json()?,
        wrong
    );
    node.stop().await
}

#[tokio::test]
async fn a_session_ends_after_twelve_idle_hours_and_one_without_an_account_after_one() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} help-desk")).await?;
    let alice = browser(&node, ALICE).await?;
    let by_link = node.web()?.get(&link(&node).await?).await?;
    let operator = node.web()?.cookie(by_link.cookie().unwrap());

    for (minutes, expected) in [
        (50, (200, 200)),
        (50, (200, 200)),
        (61, (401, 200)),
        (710, (401, 200)),
        (721, (401, 401)),
    ] {
        node.advance_clock(Duration::from_mins(minutes));
        assert_eq!(
            (status(&operator).await?, status(&alice).await?),
            expected,
            "{minutes}"
        );
    }
    node.stop().await
}

#[tokio::test]
async fn administrators_are_only_owners_outside_the_networks_of_the_console() -> Result<()> {
    let node = Node::new(&["web.console=[\"127.0.0.1/32\"]"]).await?;
    node.run(&format!("role set {ALICE} operator")).await?;
    let far = browser(&node, ALICE).await?.source("127.0.0.2")?;
    assert_eq!(who(&far).await?["role"], "owner");
    far.post(TOKENS, json!({"name": "x", "role": "operator"}))
        .await?
        .expect(403)?;
    far.post(SESSION, login(BOB)).await?.expect(403)?;
    let link = link(&node).await?;
    far.get(&link).await?.expect(403)?;
    let response = node.web()?.get(&link).await?;
    assert_eq!(status(&far.cookie(response.cookie().unwrap())).await?, 403);
    node.stop().await
}

/// The path of a new link.
async fn link(node: &Node) -> Result<String> {
    let created = node.run("web").await?;
    let path = created["link"]
        .as_str()
        .unwrap()
        .strip_prefix(&node.web()?.origin());
    Ok(path.context("the link leads elsewhere")?.to_owned())
}

#[tokio::test]
async fn a_link_logs_in_once() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (web, path, late) = (node.web()?, link(&node).await?, link(&node).await?);
    let (start, code) = path.split_once('=').unwrap();
    assert_eq!(status(&web.bearer(code)).await?, 401);
    assert_eq!(status(&web.cookie(&format!("angarium={code}"))).await?, 401);
    let token = node.run("token add narrow --scope audit:read").await?;
    web.get(&format!("{start}={}", token["token"].as_str().unwrap()))
        .await?
        .expect(401)?;
    let (a, b, c) = tokio::try_join!(web.get(&path), web.get(&path), web.get(&path))?;
    let mut statuses = [a.status, b.status, c.status];
    statuses.sort_unstable();
    assert_eq!(statuses, [303, 401, 401]);
    node.advance_clock(Duration::from_mins(16));
    web.get(&late).await?.expect(401)?;
    node.stop().await
}

#[tokio::test]
async fn the_first_start_prints_a_link_and_its_use_is_logged() -> Result<()> {
    let program = crate::program(&[])?;
    let server = program.serve().await?;
    let (web, log) = (server.web()?, server.log()?);
    let path = log
        .lines()
        .find_map(|line| line.trim().strip_prefix(&web.origin()));
    let response = web.get(path.context("no link")?).await?;
    let cookie = response.cookie().context("no cookie")?;
    assert_eq!(who(&web.cookie(cookie)).await?["role"], "operator");
    assert!(server.stop().await?.contains("an administrator logged in"));

    let created = program.json("token add offline").await?;
    let server = program.serve().await?;
    assert_eq!(status(&server.web()?.cookie(cookie)).await?, 200);
    assert_eq!(
        status(&server.web()?.bearer(created["token"].as_str().unwrap())).await?,
        200
    );
    assert!(!server.stop().await?.contains("/session/link"));
    Ok(())
}
