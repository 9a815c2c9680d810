//! The rules that all routes of the REST API share.

use anyhow::{Context as _, Result};
use message::id::CommandId;
use serde_json::{Value, json};
use store::{
    command::{Command, Proposal, Save},
    key::{SYSTEM_TENANT, api::IDEMPOTENT_REQUESTS},
    read::outbound::all_saved,
};
use testkit::{Http, Node};

const ALICE: &str = "/api/v1/accounts/alice@example.org";

pub(crate) fn text(value: &Value, pointer: &str) -> Result<String> {
    let found = value.pointer(pointer).and_then(Value::as_str);
    Ok(found
        .with_context(|| format!("no {pointer} in {value}"))?
        .to_owned())
}

async fn start() -> Result<(Node, Http)> {
    let node = Node::new(&[]).await?;
    let api = node.api("test").await?;
    Ok((node, api))
}

/// A column of all pages of a list.
async fn column(api: &Http, path: &str, name: &str) -> Result<Vec<String>> {
    let (mut values, mut after) = (Vec::new(), String::new());
    loop {
        let page = api.get(&format!("/api/v1/{path}{after}")).await?.expect(200)?;
        for item in page.get("items").and_then(Value::as_array).context("no items")? {
            values.push(text(item, &format!("/{name}"))?);
        }
        match text(&page, "/next") {
            Ok(next) => after = format!("&after={next}"),
            Err(_) => return Ok(values),
        }
    }
}

#[tokio::test]
async fn small_pages_have_the_items_of_one_large_page() -> Result<()> {
    let (node, api) = start().await?;
    api.post("/api/v1/tenants", json!({"tenant": "acme", "accounts": 2}))
        .await?
        .expect(201)?;
    api.post("/api/v1/tenants/acme/domains", json!({"domain": "acme.example"}))
        .await?
        .expect(201)?;
    for address in ["z@example.org", "a@acme.example", "b@acme.example"] {
        api.post("/api/v1/accounts", json!({"address": address, "password": "x"}))
            .await?
            .expect(201)?;
        api.post("/api/v1/suppressions", json!({"address": address}))
            .await?
            .expect(201)?;
    }
    let too_many = json!({"address": "c@acme.example", "password": "x"});
    api.post("/api/v1/accounts?dry_run=true", too_many)
        .await?
        .expect(409)?;
    for (list, name) in [
        ("accounts?", "address"),
        ("domains?", "domain"),
        ("tenants?", "tenant"),
        ("suppressions?", "address"),
        ("audit?", "receipt"),
        ("actors?depth=1&", "path"),
    ] {
        let all = column(&api, &format!("{list}limit=1000"), name).await?;
        assert!(all.len() > 1, "{list}");
        assert_eq!(column(&api, &format!("{list}limit=1"), name).await?, all);
        let first = api.get(&format!("/api/v1/{list}limit=1")).await?.expect(200)?;
        assert_eq!(first["items"].as_array().map(Vec::len), Some(1), "{list}");
    }
    for list in ["tenants/acme/accounts?limit=1", "accounts?search=ACME"] {
        assert_eq!(
            column(&api, list, "address").await?,
            ["a@acme.example", "b@acme.example"]
        );
    }
    node.stop().await
}

#[tokio::test]
async fn a_wrong_request_gets_a_problem_that_names_its_field() -> Result<()> {
    let (node, api) = start().await?;
    let many = format!(r#"{{"targets": [{}0]}}"#, "0,".repeat(10_000));
    let deep = "[".repeat(5000);
    for (request, body, status, field) in [
        ("GET nothing", "", 404, ""),
        ("GET accounts/nobody@example.org", "", 404, ""),
        ("GET accounts/%ff", "", 404, ""),
        ("GET tenants/default/actors", "", 404, ""),
        ("GET queue/hold", "", 405, ""),
        ("GET accounts/..%2Fstatus", "", 422, "address"),
        ("GET accounts?limit=1001", "", 422, "limit"),
        ("GET accounts?limit=many", "", 422, "limit"),
        ("GET accounts?serach=a", "", 422, "serach"),
        ("GET tenants?after=x", "", 422, "after"),
        ("POST accounts", "{", 400, ""),
        ("POST accounts", &deep, 400, ""),
        ("POST aliases", &many, 413, ""),
        (
            "POST accounts",
            r#"{"address": "a@example.org", "password": ""}"#,
            422,
            "password",
        ),
        (
            "POST accounts?password=x",
            r#"{"address": "a@example.org"}"#,
            422,
            "password",
        ),
        (
            "POST accounts",
            r#"{"address": "alice@example.org", "password": "x"}"#,
            409,
            "",
        ),
        (
            "POST aliases",
            r#"{"address": "a@example.org", "targets": []}"#,
            422,
            "targets",
        ),
        ("POST tenants?reason=%1b[2J", r#"{"tenant": "a"}"#, 422, "reason"),
        ("POST tenants?dry_run=yes", r#"{"tenant": "a"}"#, 422, "dry_run"),
        (
            "PATCH accounts/alice@example.org",
            r#"{"address": "bob@example.org"}"#,
            422,
            "address",
        ),
        (
            "POST commands",
            r#"{"line": "mailbox export alice@example.org out"}"#,
            422,
            "",
        ),
    ] {
        let (method, path) = request.split_once(' ').unwrap();
        let json = api.header("content-type", "application/json");
        let response = json.send(method, &format!("/api/v1/{path}"), body).await?;
        assert_eq!(
            response.header("content-type"),
            Some("application/problem+json"),
            "{request}"
        );
        let problem = response.expect(status).context(request)?;
        assert_eq!(
            problem["field"].as_str().unwrap_or_default(),
            field,
            "{request}: {problem}"
        );
    }
    api.send("POST", "/api/v1/tenants", "tenant=a")
        .await?
        .expect(415)?;
    node.web()?.get(ALICE).await?.expect(401)?;
    let reader = node.api("reader --scope accounts:read").await?;
    reader.get(ALICE).await?.expect(200)?;
    reader.delete(ALICE).await?.expect(403)?;
    reader
        .post(
            "/api/v1/commands",
            json!({"line": "account delete alice@example.org"}),
        )
        .await?
        .expect(403)?;
    node.stop().await
}

#[tokio::test]
async fn a_command_line_has_the_grammar_of_the_shell_and_may_have_a_password() -> Result<()> {
    let (node, api) = start().await?;
    for (line, status, expected) in [
        (
            "account add -x@example.org --dry-run --password hidden",
            200,
            "would",
        ),
        ("account add -x@example.org --password hidden", 200, "done"),
        ("audit list --limit=1", 200, "-x@example.org"),
        ("account add y@example.org", 422, "password is required"),
        ("tenant add --dryrun", 422, "unexpected argument '--dryrun'"),
        ("tenant add a --reason 'b --dry-run", 422, "not closed"),
    ] {
        let answer = api.post("/api/v1/commands", json!({"line": line})).await?;
        let answer = answer.expect(status)?.to_string();
        assert!(
            answer.contains(expected) && !answer.contains("hidden"),
            "{line}: {answer}"
        );
    }
    node.stop().await
}

#[tokio::test]
async fn of_two_changes_with_the_same_etag_one_is_made() -> Result<()> {
    let (node, api) = start().await?;
    let read = api.get(ALICE).await?;
    let tag = read.header("etag").unwrap();
    api.header("if-none-match", tag).get(ALICE).await?.expect(304)?;
    let conditional = api.header("if-match", tag);
    let (one, other) = tokio::try_join!(
        conditional.patch(ALICE, json!({"messages": 5})),
        conditional.patch(ALICE, json!({"messages": 6}))
    )?;
    assert!(matches!((one.status, other.status), (200, 412) | (412, 200)));
    conditional
        .post(&format!("{ALICE}/suspend"), json!({}))
        .await?
        .expect(412)?;
    api.header("if-none-match", tag).get(ALICE).await?.expect(200)?;
    node.stop().await
}

#[tokio::test]
async fn a_change_is_checked_made_recorded_and_undone() -> Result<()> {
    let (node, api) = start().await?;
    let (alias, path) = (
        json!({"address": "info@example.org", "targets": ["alice@example.org", "b@b.example"]}),
        "/api/v1/aliases/info@example.org",
    );
    api.post("/api/v1/aliases?dry_run=true", alias.clone())
        .await?
        .expect(200)?;
    api.get(path).await?.expect(404)?;
    api.post("/api/v1/aliases", alias).await?.expect(201)?;
    let before = api.get(path).await?.expect(200)?;
    let receipt = text(
        &api.delete(&format!("{path}?reason=unused")).await?.expect(200)?,
        "/receipt/id",
    )?;
    let entry = api.get(&format!("/api/v1/audit/{receipt}")).await?.expect(200)?;
    assert_eq!(entry["line"], "alias delete --reason unused info@example.org");
    assert!(text(&entry, "/who")?.contains("127.0.0.1"), "{entry}");
    api.post(&format!("/api/v1/changes/{receipt}/undo"), json!({}))
        .await?
        .expect(201)?;
    let shown = api
        .post("/api/v1/commands", json!({"line": "alias show info@example.org"}))
        .await?
        .expect(200)?;
    assert_eq!(shown["answer"], before);

    let changed = api
        .put(&format!("{ALICE}/password"), json!({"password": "hidden"}))
        .await?
        .expect(200)?;
    let receipt = text(&changed, "/receipt/id")?;
    assert!(
        !api.get(&format!("/api/v1/audit/{receipt}"))
            .await?
            .text()
            .contains("hidden")
    );
    api.post(&format!("/api/v1/changes/{receipt}/undo"), json!({}))
        .await?
        .expect(409)?;
    node.stop().await
}

#[tokio::test]
async fn a_repeated_request_gets_the_first_response_also_after_a_restart() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (token, home) = (node.token("test").await?, node.home.clone());
    let add = async |node: &Node, name: &str| {
        let api = node.web()?.bearer(&token).header("idempotency-key", "one");
        api.post(&format!("{ALICE}/app-passwords"), json!({"name": name}))
            .await
    };
    add(&node, "").await?.expect(422)?;
    let (first, second) = tokio::try_join!(add(&node, "phone"), add(&node, "phone"))?;
    let first = first.expect(201)?;
    assert_eq!(second.expect(201)?, first);
    add(&node, "tablet").await?.expect(422)?;
    node.stop().await?;

    let node = Node::start(&home).await?;
    assert_eq!(add(&node, "phone").await?.expect(201)?, first);
    let mut saved = all_saved(
        &node.server.store.snapshot(),
        &IDEMPOTENT_REQUESTS,
        SYSTEM_TENANT,
        None,
        9,
    )?;
    let (name, mut request) = saved.rows.pop().unwrap();
    let stored = request.response.take().unwrap();
    assert!(!String::from_utf8_lossy(&stored).contains(&text(&first, "/app_password")?));

    // As if the server had died during the change.
    let interrupted = Save::new(&IDEMPOTENT_REQUESTS, SYSTEM_TENANT, &name, &request)?;
    let proposal = Proposal::new(
        CommandId::from_bytes([1; 16]),
        request.expires,
        Command::Save(interrupted),
    );
    node.server.store.propose(proposal).await?;
    let problem = add(&node, "phone").await?.expect(409)?;
    assert!(text(&problem, "/detail")?.contains("interrupted"));
    node.stop().await
}

#[tokio::test]
async fn too_many_requests_get_429_with_retry_after() -> Result<()> {
    let (node, api) = start().await?;
    node.reload(&["web.token_rate=1"]).await?;
    let refused = testkit::until(testkit::DEADLINE, async || {
        Ok(Some(api.get(ALICE).await?).filter(|response| response.status == 429))
    });
    assert_eq!(refused.await?.unwrap().header("retry-after"), Some("1"));
    node.stop().await
}

#[tokio::test]
async fn a_domain_administrator_and_an_owner_reach_only_their_own() -> Result<()> {
    let (node, api) = start().await?;
    let carol = "/api/v1/accounts/carol@other.example";
    api.post(
        "/api/v1/accounts",
        json!({"address": "carol@other.example", "password": "x"}),
    )
    .await?
    .expect(201)?;
    let admin = node.api("admin --domain other.example").await?;
    assert_eq!(
        column(&admin, "accounts?limit=1", "address").await?,
        ["carol@other.example"]
    );
    assert_eq!(
        column(&admin, "domains?limit=1", "domain").await?,
        ["other.example"]
    );
    for (path, body) in [
        (format!("{ALICE}/suspend"), json!({})),
        (
            format!("{carol}/rename"),
            json!({"new_address": "carol@example.org"}),
        ),
        (format!("{carol}/identities"), json!({"identity": "@example.org"})),
        (
            "/api/v1/aliases".to_owned(),
            json!({"address": "ceo@example.org", "targets": ["carol@other.example"]}),
        ),
        ("/api/v1/domains/example.org/keys".to_owned(), json!({})),
    ] {
        admin.post(&path, body).await?.expect(404).context(path)?;
    }
    admin
        .post(
            &format!("{carol}/identities"),
            json!({"identity": "@other.example"}),
        )
        .await?
        .expect(201)?;
    let desk = node.api("desk --role help-desk --tenant default").await?;
    for (client, status) in [(&desk, 403), (&admin, 201)] {
        client
            .post(&format!("{carol}/app-passwords"), json!({"name": "x"}))
            .await?
            .expect(status)?;
    }
    let owner = node.api("owner --account alice@example.org").await?;
    for (path, status) in [(ALICE, 200), (carol, 404), ("/api/v1/accounts", 403)] {
        owner.get(path).await?.expect(status)?;
    }
    node.stop().await
}
