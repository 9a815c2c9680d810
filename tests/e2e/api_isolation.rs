//! What a tenant can learn of another, or do to it, through the REST API: nothing. The requests are made from `openapi.json`, so
//! a new route is tested without being named here.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use message::Timestamp;
use operation_schema::Scope;
use serde_json::{Map, Value, json};
use store::key::{KeyRange, Keyspace, PREFIX_OCTETS};
use testkit::{Http, Node, message_id};

use crate::api::text;

/// The objects of a tenant, each with its kind.
type Objects = Vec<(&'static str, String)>;

/// An operation of `openapi.json`.
struct Described {
    method: String,
    path: String,
    /// Name, place, whether it is required, and schema.
    fields: Vec<(String, String, bool, Value)>,
}

async fn described(node: &Node) -> Result<Vec<Described>> {
    let description = node.web()?.get("/api/v1/openapi.json").await?.expect(200)?;
    let members = |value: &Value, pointer| {
        value
            .pointer(pointer)
            .and_then(Value::as_object)
            .cloned()
            .unwrap_or_default()
    };
    let items = |value: &Value, pointer| {
        value
            .pointer(pointer)
            .and_then(Value::as_array)
            .cloned()
            .unwrap_or_default()
    };
    let mut all = Vec::new();
    // The stream of events has no end, and tests of its own.
    for (path, methods) in members(&description, "/paths")
        .into_iter()
        .filter(|(path, _)| path != "/events")
    {
        for (method, operation) in members(&methods, "") {
            let mut fields = Vec::new();
            for own in items(&operation, "/parameters") {
                let shared = text(&own, "/$ref")
                    .ok()
                    .and_then(|to| description.pointer(to.strip_prefix('#')?));
                let it = shared.unwrap_or(&own);
                fields.push((
                    text(it, "/name")?,
                    text(it, "/in")?,
                    it["required"] == true,
                    it["schema"].clone(),
                ));
            }
            let body = members(&operation, "/requestBody/content/application~1json/schema").into();
            for (name, schema) in members(&body, "/properties") {
                let is_required = items(&body, "/required").contains(&json!(name));
                fields.push((name, "body".to_owned(), is_required, schema));
            }
            all.push(Described {
                method: method.to_uppercase(),
                path: path.clone(),
                fields,
            });
        }
    }
    Ok(all)
}

impl Described {
    /// The kind of object that a field names.
    fn kind(&self, field: &str) -> Option<&'static str> {
        let is_below = |start| self.path.starts_with(start);
        Some(match field {
            "address" if is_below("/aliases") => "alias",
            "address" if is_below("/groups") => "group",
            "address" if is_below("/deleted-accounts") => "deleted",
            "with" | "hand_to" => "account",
            "of" => "domain",
            "item" => "event",
            "email" | "answers" if is_below("/accounts") => "email",
            "address" | "after" if is_below("/lists") && (field == "address" || self.path == "/lists") => {
                "list"
            }
            "name" if is_below("/holds") => "hold",
            "to" if is_below("/retention") => "account",
            "participant" if is_below("/archive/") => "account",
            "after" if is_below("/archive/") => "message",
            "member" | "members" | "moderators" => "account",
            "address" | "new_address" | "account" | "identity" | "sender" | "recipient" | "search"
            | "from" | "user" | "attendees" => "account",
            "id" if is_below("/webhooks") => "webhook",
            "id" if is_below("/accounts") => "mail",
            "id" if is_below("/sessions") => "session",
            "id" => "token",
            "after" if is_below("/audit") => "receipt",
            "after" if is_below("/accounts") || is_below("/aliases") => "account",
            "after" if is_below("/queue") => "message",
            _ => [
                "tenant",
                "domain",
                "message",
                "receipt",
                "collection",
                "event",
                "contact",
                "task",
                "mask",
            ]
            .into_iter()
            .find(|kind| *kind == field)?,
        })
    }

    /// Sends it with one field from other objects than the caller's. Returns all of the response that must not differ.
    async fn send(&self, api: &Http, own: &Objects, (changed, other): (&str, &Objects)) -> Result<String> {
        let (mut path, mut query, mut body) = (self.path.clone(), String::new(), Map::new());
        for (name, place, _, schema) in self.fields.iter().filter(|field| field.2 || field.0 == changed) {
            let objects = if name == changed { other } else { own };
            let object = objects.iter().find(|(kind, _)| Some(*kind) == self.kind(name));
            let word = object
                .map(|(_, word)| word.as_str())
                .unwrap_or(match name.as_str() {
                    "url" => "https://hooks.example/",
                    "host" => "imap.example",
                    "source" | "targets" | "to" | "recovery_address" => "somebody@remote.example",
                    "keep" => "30d",
                    "role" => "help-desk",
                    "policy" => "junk",
                    "mailbox" => "Trash",
                    "script" => "keep;",
                    "field" => "subject",
                    "kind" if self.path.ends_with("/resource") => "room",
                    "kind" => "calendar",
                    "access" => "read",
                    "answer" => "accepted",
                    "start" => "2001-03-01",
                    "action" if self.path.ends_with("/rules") => "junk",
                    _ => "1",
                });
            match place.as_str() {
                "path" => path = path.replace(&format!("{{{name}}}"), word),
                "query" => query += &format!("&{name}={word}"),
                _ if schema.get("items").is_some() => drop(body.insert(name.clone(), json!([word]))),
                _ => drop(body.insert(name.clone(), json!(word))),
            }
        }
        // A change of another's object is tried in earnest; one of the caller's own must not alter the next answer.
        let is_read = self.method == "GET" || self.path == "/archive/search";
        if !is_read && !self.path.contains(&format!("{{{changed}}}")) {
            query += "&dry_run=true";
        }
        let path = format!("/api/v1{path}?{query}");
        let mut response = match body.is_empty() {
            true => api.send(&self.method, &path, "").await?,
            false => api.json(&self.method, &path, body.into()).await?,
        };
        ensure!(
            response.status < 500,
            "{} {path}: {}",
            self.method,
            response.text()
        );
        response.headers.remove("date");
        let mut shown = response.text();
        if let Ok(mut answer) = response.json()
            && forget_times(&mut answer)
        {
            response.headers.remove("etag");
            response.headers.remove("content-length");
            shown = answer.to_string();
        }
        // It is a hash of the answer, which may repeat the request.
        if changed == "attendees" {
            response.headers.remove("etag");
        }
        let shown = format!("{} {:?} {shown}", response.status, response.headers);
        Ok(other
            .iter()
            .fold(shown, |shown, (kind, word)| shown.replace(word, kind)))
    }
}

/// Removes what changes with the time, or by the requests themselves. Returns whether there was any.
fn forget_times(answer: &mut Value) -> bool {
    let mut found = false;
    for pointer in [
        "/receipt/id",
        "/receipt/at",
        "/at",
        "/steps/2/at",
        "/hours",
        "/checks",
        "/items/0/last_used",
    ] {
        found |= answer.pointer_mut(pointer).map(Value::take).is_some();
    }
    found
}

/// Adds a tenant with one object of every kind, and returns a client with all that its administrator may have.
async fn populate(node: &Node, name: &str) -> Result<(Http, Objects)> {
    let (domain, account, alias) = (
        format!("{name}.example"),
        format!("user@{name}.example"),
        format!("info@{name}.example"),
    );
    let mut shell = node.shell().await?;
    shell
        .run(&format!("tenant add {name} --tier professional --features all"))
        .await?;
    shell.run(&format!("domain add {domain} --tenant {name}")).await?;
    let scopes = Scope::ALL.iter().filter(|scope| {
        !matches!(
            scope,
            Scope::ServerRead | Scope::ServerWrite | Scope::TenantsWrite
        )
    });
    let scopes: String = scopes.map(|scope| format!(" --scope {scope}")).collect();
    let api = node
        .api(&format!("all --tenant {name} --expires 1d{scopes}"))
        .await?;
    let add = async |path: &str, body| api.post(&format!("/api/v1/{path}"), body).await?.expect(201);
    let first = async |path: &str| {
        text(
            &api.get(&format!("/api/v1/{path}")).await?.expect(200)?,
            "/items/0/id",
        )
    };

    let login = json!({"address": account, "password": "secret"});
    add("accounts", login.clone()).await?;
    node.web()?
        .header("sec-fetch-site", "same-origin")
        .post("/api/v1/session", login)
        .await?
        .expect(200)?;
    let added = add("aliases", json!({"address": alias, "targets": [account]})).await?;
    api.put(
        &format!("/api/v1/accounts/{account}/scripts/1"),
        json!({"script": "keep;"}),
    )
    .await?
    .expect(200)?;
    let (group, deleted) = (format!("staff@{domain}"), format!("left@{domain}"));
    add("groups", json!({"address": group, "members": [account]})).await?;
    add("accounts", json!({"address": deleted, "no_password": true})).await?;
    shell.run(&format!("account delete {deleted}")).await?;
    let list = format!("team@{domain}");
    add("lists", json!({"address": list})).await?;
    add(&format!("lists/{list}/members"), json!({"members": [account]})).await?;
    add(
        "holds",
        json!({"name": format!("case-{name}"), "account": account}),
    )
    .await?;
    shell.run(&format!("archive keep 365d --tenant {name}")).await?;
    shell
        .run(&format!("retention set {name} 365d --tenant {name}"))
        .await?;
    add("suppressions", json!({"address": "gone@remote.example"})).await?;
    add(
        "webhooks",
        json!({"url": "https://hooks.example/", "events": ["message.bounced"]}),
    )
    .await?;
    node.smtp()
        .await?
        .deliver(&account, "Subject: In\r\n\r\nHello\r\n")
        .await?;
    let mut client = node.submission(&account, "secret").await?;
    client
        .ask(&format!("MAIL FROM:<{account}> HOLDFOR=86400"), "250")
        .await?;
    client.ask("RCPT TO:<somebody@remote.example>", "250").await?;
    client.ask("DATA", "354").await?;
    let queued = client
        .ask(&format!("From: {account}\r\n\r\nHello\r\n."), "250")
        .await?;
    import_event(node, &account).await?;
    let add_own =
        async |path: &str, body| text(&add(&format!("accounts/{account}/{path}"), body).await?, "/id");
    let mask = add(&format!("accounts/{account}/masks"), json!({})).await?;
    let objects = vec![
        ("mask", text(&mask, "/mask")?),
        (
            "event",
            first(&format!("accounts/{account}/events?start=2001-03-01")).await?,
        ),
        (
            "contact",
            add_own("contacts", json!({"last_name": "Keller"})).await?,
        ),
        ("task", add_own("tasks", json!({"title": "Order oak"})).await?),
        (
            "collection",
            add_own("collections", json!({"kind": "calendar", "name": "Club"})).await?,
        ),
        (
            "mail",
            first(&format!("accounts/{account}/messages?wait=60s")).await?,
        ),
        (
            "email",
            text(
                &api.get(&format!("/api/v1/accounts/{account}/mail-search"))
                    .await?
                    .expect(200)?,
                "/items/0/email",
            )?,
        ),
        ("message", message_id(&queued)?.to_string()),
        ("receipt", text(&added, "/receipt/id")?),
        ("token", first("tokens").await?),
        ("session", first("sessions").await?),
        ("webhook", first("webhooks").await?),
        ("account", account),
        ("alias", alias),
        ("group", group),
        ("deleted", deleted),
        ("list", list),
        ("hold", format!("case-{name}")),
        ("domain", domain),
        ("tenant", name.to_owned()),
    ];
    Ok((api, objects))
}

/// With the attachments 0 and 1.
async fn import_event(node: &Node, account: &str) -> Result<()> {
    let event = "BEGIN:VCALENDAR BEGIN:VEVENT UID:a SUMMARY:Planning DTSTART;VALUE=DATE:20010301 \
        ATTACH;ENCODING=BASE64;VALUE=BINARY:b25l ATTACH;ENCODING=BASE64;VALUE=BINARY:dHdv END:VEVENT END:VCALENDAR ";
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("event.ics");
    std::fs::write(&file, event.replace(' ', "\r\n"))?;
    node.run(&format!(
        "collection import file {account} Calendar {}",
        file.display()
    ))
    .await?;
    Ok(())
}

/// All that a tenant can read of itself, except what differs each time: usage and history record these requests, and a ZIP file has its time.
async fn everything(all: &[Described], api: &Http, own: &Objects) -> Result<Vec<(String, String)>> {
    let varies = |path: &str| ["/usage", "/history", ".zip"].iter().any(|it| path.contains(it));
    let mut answers = Vec::new();
    for read in all.iter().filter(|it| it.method == "GET" && !varies(&it.path)) {
        answers.push((read.path.clone(), read.send(api, own, ("", own)).await?));
    }
    Ok(answers)
}

#[tokio::test]
async fn a_tenant_cannot_tell_whether_another_exists() -> Result<()> {
    let dns = testdns::DnsServer::without_signatures("").await;
    let node = Node::new(&[&format!("outbound.dns={}", dns.address)]).await?;
    // The answer of `/today` changes when an hour begins, so the test gets a whole one.
    node.set_time(Timestamp::parse_rfc3339("2100-01-01T12:00:00Z").context("no time")?);

    let all = described(&node).await?;
    let (api, own) = populate(&node, "alpha").await?;
    let alone = everything(&all, &api, &own).await?;
    for (path, answer) in &alone {
        assert!(
            ["200", "403"].contains(&&answer[..3])
                || path.ends_with("/logo")
                || path.starts_with("/quarantine/"),
            "{path}: {answer}"
        );
    }
    let (other_api, other) = populate(&node, "bravo").await?;
    for (before, after) in alone.iter().zip(&everything(&all, &api, &own).await?) {
        assert_eq!(before, after);
    }

    let archived = api.post("/api/v1/archive/search", json!({})).await?.expect(200)?;
    let archived = archived["messages"].to_string();
    assert!(
        archived.contains("alpha") && !archived.contains("bravo"),
        "{archived}"
    );
    for operation in &all {
        let of_server = ["/alerts", "/secrets", "/otlp", "/store"];
        if of_server.iter().any(|it| operation.path.starts_with(it)) {
            let answer = operation.send(&api, &own, ("", &own)).await?;
            assert!(answer.starts_with("403"), "{}: {answer}", operation.path);
        }
    }

    // Ids keep their beginning, which is their time.
    let unknown = other.iter().map(|(kind, word)| match word.contains("bravo") {
        true => (*kind, word.replace("bravo", "ghost")),
        false => (
            *kind,
            format!("{}00000{}", &word[..word.len() - 8], &word[word.len() - 3..]),
        ),
    });
    let unknown: Objects = unknown.collect();
    let untouched = everything(&all, &other_api, &other).await?;
    let (mut tried, mut leaks) = (0, Vec::new());
    for operation in &all {
        for (field, ..) in operation
            .fields
            .iter()
            .filter(|field| operation.kind(&field.0).is_some())
        {
            let case = format!("{} {} with {field}", operation.method, operation.path);
            let answer = operation
                .send(&api, &own, (field, &other))
                .await
                .context(case.clone())?;
            let expected = operation.send(&api, &own, (field, &unknown)).await?;
            leaks.extend((answer != expected).then(|| format!("{case}:\n{answer}\n{expected}")));
            tried += usize::from(answer.starts_with("404"));
        }
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
    assert!(tried > 100, "only {tried} requests have reached an object");
    for (before, after) in untouched.iter().zip(&everything(&all, &other_api, &other).await?) {
        assert_eq!(before, after);
    }
    node.stop().await
}

/// The tables in whose keys or values one of these occurs.
fn tables_with(node: &Node, wanted: &[Vec<u8>]) -> Result<BTreeSet<String>> {
    let (view, mut found) = (node.server.store.snapshot(), BTreeSet::new());
    for space in Keyspace::with_tables() {
        for row in view.rows(KeyRange::all(space)) {
            let (key, value) = row?;
            let both = [&key[..], &value[..]].concat();
            if wanted
                .iter()
                .any(|it| both.windows(it.len()).any(|part| part == it))
            {
                found.insert(format!("{} {}", space.name(), char::from(key[PREFIX_OCTETS - 1])));
            }
        }
    }
    Ok(found)
}

#[tokio::test]
async fn an_erased_account_is_only_where_its_receipt_says() -> Result<()> {
    let dns = testdns::DnsServer::without_signatures("").await;
    let node = Node::new(&[&format!("outbound.dns={}", dns.address)]).await?;
    let (address, _) = ("user@alpha.example", populate(&node, "alpha").await?);
    let lock = r#"<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>"#;
    let dav = node
        .web()?
        .header("authorization", "Basic dXNlckBhbHBoYS5leGFtcGxlOnNlY3JldA==");
    let locked = dav
        .send("LOCK", &format!("/dav/files/{address}/a.txt"), lock)
        .await?;
    assert_eq!(locked.status, 201);
    let found = store::read::directory::find_address(&node.server.store.snapshot(), &address.parse()?)?;
    let store::record::directory::AddressOwner::Account(id) = found.context("no address")?.1.owner else {
        anyhow::bail!("no account");
    };
    let wanted = [address.into(), id.to_string().into(), id.to_bytes().to_vec()];
    assert!(tables_with(&node, &wanted)?.len() > 20);

    node.run("hold release case-alpha --tenant alpha").await?;
    let receipt = node.run(&format!("account erase {address}")).await?;
    let stays = receipt["stays"].to_string();
    for table in tables_with(&node, &wanted)? {
        let line = match table.as_str() {
            "directory @" => "the alias info@alpha.example",
            "directory f" => "this receipt",
            "summary A" | "blob c" => "its mail in the archive",
            "spool m" | "spool r" => "in the queue",
            "trail h" => "trails",
            "trail u" => "audit log",
            _ => "nothing",
        };
        assert!(stays.contains(line), "the account is still in the table {table}");
    }
    node.stop().await
}
