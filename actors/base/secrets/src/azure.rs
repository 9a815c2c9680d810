//! Azure Key Vault. The variables and their order are those of the SDKs.

use std::time::Duration;

use hyper::{Request, header::AUTHORIZATION};

use crate::client::{
    CLOUD_LOGIN, ManagerClient, Result, base, credential_file, form, json, required, text_at, variable,
};

const AUTHORITY: &str = "https://login.microsoftonline.com";
const INSTANCE_HOST: &str = "http://169.254.169.254";

/// The current version of a secret.
pub(crate) async fn read(client: &ManagerClient, name: &str) -> Result<String> {
    let url = client
        .config
        .azure_url
        .as_ref()
        .ok_or("secrets.azure_url is not set")?;
    // Each of Azure's clouds has its own domain, which is also the audience of tokens.
    let domain = url
        .host
        .split_once(".vault.")
        .map_or("azure.net", |(_, domain)| domain);
    let resource = format!("https://vault.{domain}");
    let request = Request::get(format!("{}/secrets/{name}?api-version=7.4", base(url)));
    let read = |token: String| client.call(request.header(AUTHORIZATION, format!("Bearer {token}")));
    let answer = client.azure.with(log_in(client, &resource), read).await?;
    text_at(&json(&answer)?, &["value"])
}

async fn log_in(client: &ManagerClient, resource: &str) -> Result<(String, Duration)> {
    let answer = if let Some(secret) = variable("AZURE_CLIENT_SECRET") {
        of_application(client, resource, &[("client_secret", &secret)]).await?
    } else if let Some(file) = variable("AZURE_FEDERATED_TOKEN_FILE") {
        let (kind, token) = (
            "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
            credential_file(file)?,
        );
        let proof = [("client_assertion_type", kind), ("client_assertion", &token)];
        of_application(client, resource, &proof).await?
    } else {
        of_managed_identity(client, resource).await?
    };
    Ok((text_at(&json(&answer)?, &["access_token"])?, CLOUD_LOGIN))
}

/// The client credentials grant (RFC 6749 §4.4, RFC 7523 §2.2).
async fn of_application(client: &ManagerClient, resource: &str, proof: &[(&str, &str)]) -> Result<String> {
    let (tenant, id) = (required("AZURE_TENANT_ID")?, required("AZURE_CLIENT_ID")?);
    let authority = base(variable("AZURE_AUTHORITY_HOST").as_deref().unwrap_or(AUTHORITY));
    let scope = format!("{resource}/.default");
    let mut fields = vec![
        ("grant_type", "client_credentials"),
        ("client_id", &id),
        ("scope", &scope),
    ];
    fields.extend_from_slice(proof);
    client
        .post_form(format!("{authority}/{tenant}/oauth2/v2.0/token"), &fields)
        .await
}

/// Fetches a token for a managed identity. App Service and Container Apps name their endpoint; virtual machines have the metadata
/// service.
async fn of_managed_identity(client: &ManagerClient, resource: &str) -> Result<String> {
    let id = variable("AZURE_CLIENT_ID");
    let mut fields = vec![("resource", resource)];
    fields.extend(id.as_deref().map(|id| ("client_id", id)));
    let query = form(&fields);
    let request = match variable("IDENTITY_ENDPOINT").zip(variable("IDENTITY_HEADER")) {
        Some((url, proof)) => {
            Request::get(format!("{url}?api-version=2019-08-01&{query}")).header("x-identity-header", proof)
        }
        None => {
            let host = base(
                variable("AZURE_POD_IDENTITY_AUTHORITY_HOST")
                    .as_deref()
                    .unwrap_or(INSTANCE_HOST),
            );
            Request::get(format!(
                "{host}/metadata/identity/oauth2/token?api-version=2018-02-01&{query}"
            ))
        }
    };
    client.call(request.header("metadata", "true")).await
}
