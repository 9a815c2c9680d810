//! Every operation against every role and every scope. `permissions.txt` has who may call what, so a new operation or a wider right
//! fails this test until somebody has written it down there.

use operation_schema::{HttpRoute, Role, Scope};

use super::*;

const TABLE: &str = "tests/e2e/access/permissions.txt";

const ROLES: [&str; 6] = [
    "operator",
    "tenant-admin",
    "domain-admin",
    "help-desk",
    "auditor",
    "owner",
];

/// Whether a request passes the check of rights. The check of its input comes next and refuses its reason, so nothing is run.
async fn is_allowed(client: &Http, route: HttpRoute) -> Result<bool> {
    let words = route.path.split('/').map(|word| match word {
        "{address}" | "{identity}" => BOB,
        "{domain}" => "example.org",
        "{tenant}" => "default",
        _ if word.starts_with('{') => "1",
        _ => word,
    });
    let path = format!("/api/v1{}?reason=%00", Vec::from_iter(words).join("/"));

    let client = client.header("content-type", route.consumes.unwrap_or("application/json"));
    let response = client.send(route.method, &path, "").await?;
    // A session may send only JSON and files, which no form of another site can.
    if response.status == 403 || (response.status == 415 && route.consumes.is_some()) {
        return Ok(false);
    }
    let refusal = response.expect(422).with_context(|| path.clone())?;
    assert_eq!(refusal["field"], "reason", "{path}: {refusal}");
    Ok(true)
}

async fn allowed<'c>(clients: &[(&'c str, Http)], route: HttpRoute) -> Result<Vec<&'c str>> {
    let mut names = Vec::new();
    for (name, client) in clients {
        if is_allowed(client, route).await? {
            names.push(*name);
        }
    }
    Ok(names)
}

#[tokio::test]
async fn each_operation_is_open_to_the_roles_and_the_scope_in_the_table() -> Result<()> {
    let node = Node::new(&["web.token_rate=100000", "web.tenant_rate=100000"]).await?;

    let mut roles = Vec::new();
    for role in ROLES {
        let mut address = BOB.to_owned();
        if role != "owner" {
            address = format!("{role}@example.org");
            node.run(&format!("account add {address}")).await?;
            node.run(&format!("role set {address} {role}")).await?;
        }
        roles.push((role, browser(&node, &address).await?));
    }
    let mut scopes = Vec::new();
    for scope in Scope::ALL {
        let created = node
            .run(&format!("token add one --expires 1d --scope {scope}"))
            .await?;
        scopes.push((scope.name(), bearer(&node, &created)?));
    }

    let mut rows = Vec::new();
    for operation in shell::table::OPERATIONS {
        let spec = operation.command.spec;
        let local = if spec.role == Role::Reader {
            "reader"
        } else {
            "admin"
        };
        let mut row = format!("{:32}{local:8}", spec.name);
        if let Some(route) = operation.route {
            row += &format!(
                "{:18}{}",
                allowed(&scopes, route).await?.join(" "),
                allowed(&roles, route).await?.join(" ")
            );
        }
        rows.push(row.trim_end().to_owned());
    }
    rows.sort();

    let table = std::fs::read_to_string(TABLE)?;
    let expected = Vec::from_iter(table.lines().filter(|line| !line.starts_with('#')));
    let new = Vec::from_iter(
        rows.iter()
            .map(String::as_str)
            .filter(|row| !expected.contains(row)),
    );
    assert!(
        new.is_empty(),
        "if these rights are meant, put them into {TABLE}:\n{}\n",
        new.join("\n")
    );
    assert_eq!(rows, expected);
    node.stop().await
}
