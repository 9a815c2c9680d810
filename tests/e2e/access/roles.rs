//! Nobody gets more rights than they were given.

use super::*;

const ROLES: [&str; 5] = ["operator", "tenant-admin", "domain-admin", "help-desk", "owner"];

#[tokio::test]
async fn nobody_gives_or_takes_over_a_wider_role() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (alice, bob) = (browser(&node, ALICE).await?, format!("/api/v1/accounts/{BOB}"));
    // For each of the roles: p sets the password of such an account, r gives the role, d takes it away, t makes such a token.
    for (own, expected) in [
        ("operator", ["prdt", "prdt", "prdt", "prdt", "prdt"]),
        ("tenant-admin", ["", "prdt", "prdt", "prdt", "prdt"]),
        ("domain-admin", ["", "", "prdt", "", "prdt"]),
        ("help-desk", ["", "", "", "t", "pt"]),
        ("owner", ["", "", "", "", ""]),
    ] {
        node.run(&format!("role set {ALICE} {own}")).await?;
        assert_eq!(who(&alice).await?["role"], own);
        for (role, expected) in ROLES.into_iter().zip(expected) {
            let give = async |role| alice.put(&format!("{bob}/role"), json!({"role": role})).await;
            node.run(&format!("role set {BOB} owner")).await?;
            let given = give(role).await?;
            node.run(&format!("role set {BOB} {role}")).await?;
            let password = alice
                .put(&format!("{bob}/password"), json!({"password": "another one"}))
                .await?;
            let request = match role {
                "domain-admin" => json!({"name": "x", "domain": ["example.org"]}),
                "owner" => json!({"name": "x", "account": BOB}),
                _ => json!({"name": "x", "role": role}),
            };
            let responses = [
                password,
                given,
                give("owner").await?,
                alice.post(TOKENS, request).await?,
            ];
            for (letter, response) in "prdt".chars().zip(responses) {
                let statuses = if expected.contains(letter) {
                    [200, 201]
                } else {
                    [403, 404]
                };
                assert!(
                    statuses.contains(&response.status),
                    "{own} on {role}, {letter}: {}",
                    response.text()
                );
            }
        }
    }
    node.stop().await
}

#[tokio::test]
async fn few_scopes_or_domains_do_not_become_more() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run("domain add other.test").await?;
    node.run(&format!(
        "role set {ALICE} domain-admin --domain example.org --domain other.test"
    ))
    .await?;
    let wider = json!({"role": "domain-admin", "domain": ["example.org", "other.test"]});
    for (arguments, refusal) in [
        (
            "a --scope passwords:write --scope roles:write --scope tokens:write",
            403,
        ),
        ("b --domain example.org", 404),
    ] {
        let api = node.api(arguments).await?;
        let (alice, bob) = (
            format!("/api/v1/accounts/{ALICE}"),
            format!("/api/v1/accounts/{BOB}"),
        );
        let password = json!({"password": "another one"});
        api.put(&format!("{bob}/password"), password.clone())
            .await?
            .expect(200)?;
        api.put(&format!("{bob}/role"), wider.clone())
            .await?
            .expect(refusal)?;
        for spelling in [alice.clone(), alice.replace("alice", "ALICE")] {
            api.put(&format!("{spelling}/password"), password.clone())
                .await?
                .expect(403)?;
        }
        api.delete(&format!("{alice}/totp")).await?.expect(403)?;
        api.post(&format!("{alice}/app-passwords"), json!({"name": "x"}))
            .await?
            .expect(403)?;
        api.post(TOKENS, json!({"name": "x", "account": ALICE}))
            .await?
            .expect(403)?;
    }
    node.stop().await
}

#[tokio::test]
async fn a_token_does_not_outlive_the_rights_of_its_maker() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} tenant-admin")).await?;
    let api = mint(&node, &browser(&node, ALICE).await?, json!({"name": "x"})).await?;
    let of_bob = mint(&node, &api, json!({"name": "y", "account": BOB})).await?;
    for (line, expected) in [
        (format!("role set {BOB} operator"), (200, 401)),
        (format!("role set {BOB} owner"), (200, 200)),
        (format!("role set {ALICE} domain-admin"), (401, 401)),
        (format!("role set {ALICE} operator"), (200, 200)),
        (format!("account suspend {ALICE}"), (401, 401)),
        (format!("account delete {ALICE}"), (401, 401)),
    ] {
        node.run(&line).await?;
        assert_eq!((status(&api).await?, status(&of_bob).await?), expected, "{line}");
    }
    node.run(&format!("account add {ALICE}")).await?;
    assert_eq!(
        (status(&api).await?, node.run("role list").await?),
        (401, json!([]))
    );
    node.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn the_credentials_of_others_look_unknown() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    node.run("role set ada@acme.test tenant-admin").await?;
    node.run(&format!("role set {ALICE} help-desk")).await?;
    let (ada, bob) = (browser(&node, "ada@acme.test").await?, browser(&node, BOB).await?);
    for (path, victim) in [
        (TOKENS, node.api("a").await?),
        (TOKENS, node.api("b --tenant default").await?),
        ("/api/v1/sessions", browser(&node, ALICE).await?),
    ] {
        let id = who(&victim).await?["id"].as_str().unwrap().to_owned();
        for client in [&ada, &bob] {
            let unknown = client.delete(&format!("{path}/{}", "0".repeat(id.len()))).await?;
            assert_eq!(
                client.delete(&format!("{path}/{id}")).await?.expect(404)?,
                unknown.json()?
            );
            assert!(!column(client, path, "id").await?.contains(&id));
        }
    }
    for (field, value) in [
        ("tenant", json!("default")),
        ("domain", json!(["example.org"])),
        ("account", json!(BOB)),
    ] {
        ada.post(TOKENS, json!({"name": "x", field: value}))
            .await?
            .expect(404)?;
    }
    assert_eq!(column(&ada, "/api/v1/roles", "address").await?, ["ada@acme.test"]);
    node.stop().await
}
