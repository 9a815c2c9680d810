//! HashiCorp Vault and OpenBao: version 2 of the KV engine.

use std::{path::Path, time::Duration};

use config::{SecretsConfig, VaultAuth};
use hyper::{Method, Request, http::request::Builder};
use serde_json::{Value, json};

use crate::client::{ManagerClient, Result, base, credential_file, json, text_at};

const POD_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
/// The longest lease that is honoured, in seconds: the default limit of Vault.
const MAX_LEASE: u64 = 32 * 24 * 60 * 60;

/// All fields of a secret as a JSON object. A mount with slashes is written as in the API, with `/data/` after it.
pub(crate) async fn read(client: &ManagerClient, name: &str) -> Result<String> {
    let path = match name.contains("/data/") {
        true => name.to_owned(),
        false => name.replacen('/', "/data/", 1),
    };
    let request = request(&client.config, Method::GET, &path)?;
    let read = |token: String| client.call(request.header("x-vault-token", token));
    let answer = json(&client.vault.with(log_in(client), read).await?)?;
    let fields = answer.pointer("/data/data");
    Ok(fields
        .ok_or("the answer is not that of a KV 2 engine")?
        .to_string())
}

/// Logs in to Vault, and returns a token with the time for which to use it. A token is not renewed, but replaced after two thirds
/// of its lease.
async fn log_in(client: &ManagerClient) -> Result<(String, Duration)> {
    let config = &client.config;
    let (auth, file) = (config.vault_auth, config.vault_credential_file.as_deref());
    let file = file.or((auth == VaultAuth::Kubernetes).then_some(Path::new(POD_TOKEN)));
    let credential = credential_file(file.ok_or("secrets.vault_credential_file is not set")?)?;
    let body = match (auth, &config.vault_role) {
        (VaultAuth::Token, _) => return Ok((credential, Duration::ZERO)),
        (_, None) => return Err("secrets.vault_role is not set".into()),
        (VaultAuth::AppRole, Some(role)) => json!({"role_id": role, "secret_id": credential}),
        (VaultAuth::Kubernetes, Some(role)) => json!({"role": role, "jwt": credential}),
    };
    let mount = config.vault_auth_mount.as_deref().unwrap_or(auth.word());
    let request = request(config, Method::POST, &format!("auth/{mount}/login"))?;
    let request = request.body(body.to_string().into())?;
    let answer = json(&client.send(request).await?)?;
    let lease = answer.pointer("/auth/lease_duration").and_then(Value::as_u64);
    let lifetime = Duration::from_secs(lease.unwrap_or_default().min(MAX_LEASE)) * 2 / 3;
    Ok((text_at(&answer, &["auth", "client_token"])?, lifetime))
}

fn request(config: &SecretsConfig, method: Method, path: &str) -> Result<Builder> {
    let url = base(config.vault_url.as_ref().ok_or("secrets.vault_url is not set")?);
    let request = Request::builder().method(method).uri(format!("{url}/v1/{path}"));
    // Vault Agent can be set up to require this field.
    let request = request.header("x-vault-request", "true");
    Ok(match &config.vault_namespace {
        Some(namespace) => request.header("x-vault-namespace", namespace),
        None => request,
    })
}
