//! The signature template of a tenant, and the profiles that fill it.

use store::key::organisation::PROFILE_DETAILS;

use super::*;

const SIGNATURE: &str = "/api/v1/signature";
const TEMPLATE: &str = "{title}\nPhone: {phone}\n{email}";

async fn jmap(user: &Http, method: &str, mut arguments: Value) -> Result<Value> {
    let session = user.get("/jmap/session").await?.expect(200)?;
    arguments["accountId"] = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].clone();
    let request = json!({
        "using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:submission"],
        "methodCalls": [[method, arguments, "0"]],
    });
    Ok(user.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take())
}

async fn signature(user: &Http, address: &str) -> Result<Value> {
    let answer = jmap(user, "Identity/get", json!({})).await?;
    let mut identities = answer["list"].as_array().context("no list")?.iter();
    let identity = identities.find(|identity| identity["email"] == address);
    Ok(identity.context("no such identity")?["textSignature"].clone())
}

/// Changes the first identity. Returns the type of the error, or null.
async fn update(user: &Http, patch: Value) -> Result<Value> {
    let answer = jmap(user, "Identity/set", json!({"update": {"I0": patch}})).await?;
    Ok(answer["notUpdated"]["I0"]["type"].clone())
}

#[tokio::test]
async fn identities_follow_the_template_and_keep_their_own_signature() -> Result<()> {
    let node = Node::new(&[]).await?;
    let admin = node.api("boss --role tenant-admin").await?;
    let alice = browser(&node, ALICE).await?;
    update(&alice, json!({"textSignature": "Mine"})).await?;

    admin
        .put(SIGNATURE, json!({"template": "{titel}"}))
        .await?
        .expect(422)?;
    admin
        .put(SIGNATURE, json!({"template": TEMPLATE}))
        .await?
        .expect(200)?;
    node.run(&format!("account profile set {ALICE} --title Chef"))
        .await?;
    assert_eq!(signature(&alice, ALICE).await?, "Chef\nalice@example.org");
    assert_eq!(
        update(&alice, json!({"textSignature": "Other"})).await?,
        "forbidden"
    );
    assert_eq!(update(&alice, json!({"name": "Al"})).await?, Value::Null);

    admin
        .put(SIGNATURE, json!({"template": TEMPLATE, "allow_own": true}))
        .await?
        .expect(200)?;
    assert_eq!(signature(&alice, ALICE).await?, "Mine");
    update(&alice, json!({"textSignature": ""})).await?;
    assert_eq!(update(&alice, json!({"name": "Alice"})).await?, Value::Null);

    let profile = format!("/api/v1/accounts/{ALICE}/profile");
    alice
        .patch(&profile, json!({"title": "Boss"}))
        .await?
        .expect(403)?;
    alice
        .patch(&format!("{profile}/personal"), json!({"phone": "12"}))
        .await?
        .expect(200)?;
    assert_eq!(
        signature(&alice, ALICE).await?,
        "Chef\nPhone: 12\nalice@example.org"
    );

    admin.delete(SIGNATURE).await?.expect(200)?;
    assert_eq!(signature(&alice, ALICE).await?, "");
    node.stop().await
}

#[tokio::test]
async fn only_addresses_of_the_organisation_get_the_template() -> Result<()> {
    let node = Node::new(&[]).await?;
    add_acme(&node).await?;
    let admin = node.api("boss --role tenant-admin").await?;
    admin
        .put(SIGNATURE, json!({"template": TEMPLATE}))
        .await?
        .expect(200)?;
    node.run(&format!("alias add sales@example.org {ALICE}")).await?;
    node.run(&format!("account identity add {ALICE} @example.org"))
        .await?;

    let alice = browser(&node, ALICE).await?;
    assert_eq!(signature(&alice, "sales@example.org").await?, "sales@example.org");

    let added = node.run(&format!("mask add {ALICE} --for shop.example")).await?;
    let mask = added["mask"].as_str().context("no mask")?;
    jmap(
        &alice,
        "Identity/set",
        json!({"create": {"new": {"email": mask}}}),
    )
    .await?;
    assert_eq!(signature(&alice, mask).await?, "");

    let elsewhere = node
        .run(&format!(
            "account signature {ALICE} --from alice@provider.example"
        ))
        .await?;
    assert_eq!(elsewhere, json!({"allow_own": true, "signature": null}));
    let ada = browser(&node, "ada@acme.test").await?;
    assert_eq!(signature(&ada, "ada@acme.test").await?, "");
    node.stop().await
}

#[tokio::test]
async fn a_profile_is_imported_renamed_and_erased_with_its_account() -> Result<()> {
    let node = Node::new(&[]).await?;
    let admin = node.api("boss --role tenant-admin").await?;
    let file = format!("Email,Job title,Mobile phone\n{ALICE},Chef,+44 7700 900123\n");
    let imported = admin
        .post("/api/v1/account-imports", json!({"file": file}))
        .await?;
    assert!(imported.status < 300, "{}", imported.text());

    node.run(&format!("account rename {ALICE} ali@example.org"))
        .await?;
    assert_eq!(
        node.run("account profile show ali@example.org").await?["title"],
        "Chef"
    );
    let secured = node.run("account secure ali@example.org").await?;
    assert!(secured.to_string().contains("+44 7700 900123"), "{secured}");

    let tenant = runtime::admin::DEFAULT_TENANT;
    let stored =
        store::read::outbound::saved_after(&node.server.store.snapshot(), &PROFILE_DETAILS, tenant, None)
            .count();
    node.run("account erase ali@example.org").await?;
    let left =
        store::read::outbound::saved_after(&node.server.store.snapshot(), &PROFILE_DETAILS, tenant, None)
            .count();
    assert_eq!((stored, left), (1, 0));
    node.stop().await
}
