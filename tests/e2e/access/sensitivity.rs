//! Every request that writes, tried with a session whose login is no longer recent. `sensitivity.txt` has what each one needs, so a
//! new one fails this test until somebody has decided whether a stolen cookie may be enough for it.

use std::{collections::BTreeSet, fs};

use testkit::HttpResponse;

use super::{proof::STALE, *};

const TABLE: &str = "tests/e2e/access/sensitivity.txt";

/// The router of the paths below `/api/v1/session`.
const LOGIN_ROUTES: &str = "actors/protocols/http/src/login.rs";

/// The files that list the methods of JMAP.
const JMAP_METHODS: [&str; 5] = [
    "core/src/lib.rs",
    "groupware/src/lib.rs",
    "mail/src/lib.rs",
    "submission/src/lib.rs",
    "submission/src/masked_email.rs",
];
const READING_VERBS: [&str; 4] = ["get", "changes", "query", "queryChanges"];

fn row(name: &str, need: &str) -> String {
    format!("{name:44}{need}")
}

fn asks_for_proof(response: &HttpResponse) -> bool {
    response.status == 403 && response.json().is_ok_and(|problem| problem["proofs"].is_array())
}

/// Each request has an invalid reason, which is noticed after the proof, so nothing is run.
async fn operations(node: &Node) -> Result<Vec<String>> {
    let stale = browser(node, ALICE).await?;
    node.advance_clock(STALE);
    let fresh = browser(node, ALICE).await?;

    let mut rows = Vec::new();
    for operation in shell::table::OPERATIONS {
        let Some(route) = operation.route.filter(|route| route.method != "GET") else {
            continue;
        };
        let words = route.path.split('/').map(|word| match word {
            "{address}" | "{identity}" => ALICE,
            "{domain}" => "example.org",
            "{tenant}" => "default",
            _ if word.starts_with('{') => "1",
            _ => word,
        });
        let path = format!("/api/v1{}?reason=%00", Vec::from_iter(words).join("/"));
        let send = async |page: &Http| {
            let page = page.header("content-type", route.consumes.unwrap_or("application/json"));
            page.send(route.method, &path, "").await
        };

        let response = send(&stale).await?;
        let need = match response.status {
            _ if asks_for_proof(&send(&fresh).await?) => "proof",
            _ if asks_for_proof(&response) => "login or proof",
            422 => "nothing",
            403 | 415 => "token",
            status => anyhow::bail!("{path} has answered {status}: {}", response.text()),
        };
        rows.push(row(operation.command.spec.name, need));
    }
    Ok(rows)
}

async fn login_routes(node: &Node) -> Result<Vec<String>> {
    let mut rows = Vec::new();
    for line in fs::read_to_string(LOGIN_ROUTES)?.lines() {
        let pattern = line
            .trim()
            .strip_prefix('(')
            .and_then(|rest| rest.split_once(')'));
        let Some((methods, paths)) = pattern.and_then(|(pattern, _)| pattern.split_once(", ")) else {
            continue;
        };
        let quoted = |text: &str| Vec::from_iter(text.split('"').skip(1).step_by(2).map(str::to_owned));

        for method in quoted(methods).into_iter().filter(|method| method != "GET") {
            for path in quoted(paths) {
                let page = browser(node, BOB).await?.header("host", "localhost");
                node.advance_clock(STALE);
                let response = page.json(&method, &format!("{SESSION}{path}"), json!({})).await?;

                let field = response.json().unwrap_or_default()["field"].take();
                let need = match field.as_str() {
                    _ if asks_for_proof(&response) => "login or proof",
                    Some("password" | "old_password") => "password",
                    _ => "nothing",
                };
                rows.push(row(&format!("{method} /session{path}"), need));
            }
        }
    }
    Ok(rows)
}

/// Each call names no account, which is noticed after the proof, so nothing is run.
async fn jmap_methods(node: &Node) -> Result<Vec<String>> {
    let mut names = BTreeSet::new();
    for file in JMAP_METHODS {
        let source = fs::read_to_string(format!("actors/protocols/jmap/{file}"))?;
        for text in source.split('"') {
            if let Some((kind, verb)) = text.split_once('/')
                && kind.starts_with(char::is_uppercase)
                && [kind, verb]
                    .iter()
                    .all(|word| word.chars().all(char::is_alphabetic))
                && !READING_VERBS.contains(&verb)
            {
                names.insert(text.to_owned());
            }
        }
    }

    let page = browser(node, BOB).await?;
    node.advance_clock(STALE);
    let session = page.get("/jmap/session").await?.expect(200)?;
    let using = Vec::from_iter(session["capabilities"].as_object().unwrap().keys());

    let mut rows = Vec::new();
    for name in names {
        let arguments = json!({"create": {"new": {"bcc": [{"email": "thief@elsewhere.test"}]}}});
        let request = json!({"using": using, "methodCalls": [[name, arguments, "0"]]});
        let answer = page.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take();
        assert_ne!(answer["type"], "unknownMethod", "{name}");

        let need = if answer["proofs"].is_array() {
            "login or proof"
        } else {
            "nothing"
        };
        rows.push(row(&name, need));
    }
    Ok(rows)
}

#[tokio::test]
async fn each_request_that_writes_needs_what_the_table_says() -> Result<()> {
    let node = Node::new(&["web.token_rate=100000", "web.tenant_rate=100000"]).await?;
    node.run(&format!("role set {ALICE} operator")).await?;

    let mut rows = operations(&node).await?;
    rows.extend(login_routes(&node).await?);
    rows.extend(jmap_methods(&node).await?);
    rows.sort();

    let table = fs::read_to_string(TABLE)?;
    let expected = Vec::from_iter(table.lines().filter(|line| !line.starts_with('#')));
    let new = Vec::from_iter(
        rows.iter()
            .map(String::as_str)
            .filter(|row| !expected.contains(row)),
    );
    assert!(
        new.is_empty(),
        "mark these as sensitive if they open a lasting way into an account or out for its mail, and put them into {TABLE}:\n{}\n",
        new.join("\n")
    );
    assert_eq!(rows, expected);
    node.stop().await
}
