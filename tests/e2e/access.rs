//! Tokens, roles, web sessions, second factors, passkeys, and the log-in through an OpenID provider.

mod factor_rule;
mod image_proxy;
pub(crate) mod makers;
mod oidc;
pub(crate) mod passkeys;
mod permissions;
mod proof;
mod recovery;
mod remembered;
mod roles;
mod sensitivity;
mod sessions;
mod signature;
mod slots;
mod tokens;
mod totp;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{Http, Node, PASSWORD};

const SESSION: &str = "/api/v1/session";
const TOKENS: &str = "/api/v1/tokens";
const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";

/// A client with a token that another client has made.
async fn mint(node: &Node, maker: &Http, request: Value) -> Result<Http> {
    bearer(node, &maker.post(TOKENS, request).await?.expect(201)?)
}

fn bearer(node: &Node, created: &Value) -> Result<Http> {
    Ok(node.web()?.bearer(created["token"].as_str().context("no token")?))
}

fn login(address: &str) -> Value {
    json!({"address": address, "password": PASSWORD})
}

/// The cookie of a new session.
async fn cookie(web: &Http, address: &str) -> Result<String> {
    let response = web.post(SESSION, login(address)).await?;
    response.expect(200)?;
    Ok(response.cookie().context("no cookie")?.to_owned())
}

/// A page of the console in a browser that has logged in.
async fn browser(node: &Node, address: &str) -> Result<Http> {
    let web = node.web()?.header("sec-fetch-site", "same-origin");
    Ok(web.cookie(&cookie(&web, address).await?))
}

async fn status(client: &Http) -> Result<u16> {
    Ok(client.get(SESSION).await?.status)
}

async fn who(client: &Http) -> Result<Value> {
    client.get(SESSION).await?.expect(200)
}

/// A field of all items of a list, sorted.
async fn column(client: &Http, path: &str, field: &str) -> Result<Vec<String>> {
    let list = client.get(path).await?.expect(200)?;
    let items = list["items"].as_array().context("no items")?.iter();
    let mut values: Vec<_> = items
        .map(|item| item[field].as_str().unwrap().to_owned())
        .collect();
    values.sort();
    Ok(values)
}

/// Adds the tenant acme with the account `ada@acme.test`.
async fn add_acme(node: &Node) -> Result<()> {
    node.run("tenant add acme").await?;
    node.run("domain add acme.test --tenant acme").await?;
    node.run("account add ada@acme.test").await.map(drop)
}
