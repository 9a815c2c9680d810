//! AWS Secrets Manager, and the keys of a role for other services. The variables and their order are those of the SDKs.

use std::time::Duration;

use bytes::Bytes;
use config::{SecretsConfig, WebhookUrl};
use hyper::{
    Request,
    header::{AUTHORIZATION, CONTENT_TYPE, HOST},
};
use net::AwsCredentials;
use runtime::clock::Clock;
use serde_json::json;

use crate::client::{
    CLOUD_LOGIN, ManagerClient, Result, base, credential_file, json, required, text_at, variable,
};

const CONTAINER_HOST: &str = "http://169.254.170.2";
const INSTANCE_HOST: &str = "http://169.254.169.254";

/// The role that this machine, task or pod has in AWS.
pub struct AwsRole(ManagerClient);

/// The keys of a role. They expire, so they are asked for with each request.
pub struct AwsKeys {
    /// The id of the key.
    pub access_key: String,
    /// The secret access key.
    pub secret_key: String,
    /// The session token, for the header `x-amz-security-token`.
    pub token: Option<String>,
}

impl AwsRole {
    /// Makes the handle without any request. Keys are fetched at their first use.
    #[must_use]
    pub fn new(config: &SecretsConfig) -> Self {
        Self(ManagerClient::new(config))
    }

    /// The role's current keys. They are fetched again after a minute.
    ///
    /// # Errors
    /// If there is no role, or its service does not answer.
    pub async fn keys(&self, region: &str) -> std::result::Result<AwsKeys, String> {
        let read = async {
            let credentials = self
                .0
                .aws
                .with(log_in(&self.0, region), async |it| Ok(it))
                .await?;
            let credentials = json(&credentials)?;
            Result::Ok(AwsKeys {
                access_key: text_at(&credentials, &["AccessKeyId"])?,
                secret_key: text_at(&credentials, &["SecretAccessKey"])?,
                token: text_at(&credentials, &["Token"]).ok(),
            })
        };
        read.await.map_err(|why| why.to_string())
    }
}

/// The current version of a secret, by its name or its ARN.
pub(crate) async fn read(client: &ManagerClient, name: &str) -> Result<String> {
    let region = name.strip_prefix("arn:").and_then(|arn| arn.split(':').nth(2));
    let region = region.or(client.config.aws_region.as_deref()).map(str::to_owned);
    let region = region.or_else(|| variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")));
    let region = region.ok_or("secrets.aws_region is not set")?;
    let read = |credentials| get_value(client, name, &region, credentials);
    let answer = client.aws.with(log_in(client, &region), read).await?;
    text_at(&json(&answer)?, &["SecretString"])
}

async fn get_value(client: &ManagerClient, name: &str, region: &str, credentials: String) -> Result<String> {
    let url = endpoint("secretsmanager", "SECRETS_MANAGER", region);
    let host = WebhookUrl::new(&url).ok_or("the address is not valid")?.authority;
    let credentials = json(&credentials)?;
    let mut request = Request::post(url)
        .header(HOST, host)
        .header(CONTENT_TYPE, "application/x-amz-json-1.1")
        .header("x-amz-target", "secretsmanager.GetSecretValue");
    if let Ok(token) = text_at(&credentials, &["Token"]) {
        request = request.header("x-amz-security-token", token);
    }
    let mut request = request.body(Bytes::from(json!({"SecretId": name}).to_string()))?;
    let signer = AwsCredentials {
        access_key: &text_at(&credentials, &["AccessKeyId"])?,
        secret_key: &text_at(&credentials, &["SecretAccessKey"])?,
        region,
        service: "secretsmanager",
    };
    signer.sign(&mut request, Clock::system().timestamp())?;
    client.send(request).await
}

/// Credentials in the JSON format of the metadata services.
async fn log_in(client: &ManagerClient, region: &str) -> Result<(String, Duration)> {
    let container =
        variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| format!("{CONTAINER_HOST}{path}"));
    let credentials = if let Some(id) = variable("AWS_ACCESS_KEY_ID") {
        credentials(
            &id,
            &required("AWS_SECRET_ACCESS_KEY")?,
            variable("AWS_SESSION_TOKEN").as_deref(),
        )
    } else if let Some(file) = variable("AWS_WEB_IDENTITY_TOKEN_FILE") {
        of_web_identity(client, region, &file).await?
    } else if let Some(url) = container.or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")) {
        of_container(client, url).await?
    } else {
        of_instance(client).await?
    };
    text_at(&json(&credentials)?, &["AccessKeyId"])?;
    Ok((credentials, CLOUD_LOGIN))
}

async fn of_web_identity(client: &ManagerClient, region: &str, file: &str) -> Result<String> {
    let (role, token) = (required("AWS_ROLE_ARN")?, credential_file(file)?);
    let session = variable("AWS_ROLE_SESSION_NAME");
    let fields = [
        ("Action", "AssumeRoleWithWebIdentity"),
        ("Version", "2011-06-15"),
        ("RoleArn", &role),
        ("RoleSessionName", session.as_deref().unwrap_or("angarium")),
        ("WebIdentityToken", &token),
    ];
    let xml = client.post_form(endpoint("sts", "STS", region), &fields).await?;
    let element = |name| xml_text::first(&xml, name).ok_or("the answer has no credentials");
    Ok(credentials(
        &element("AccessKeyId")?,
        &element("SecretAccessKey")?,
        Some(&element("SessionToken")?),
    ))
}

/// Fetches credentials from the container endpoint of ECS or EKS Pod Identity.
async fn of_container(client: &ManagerClient, url: String) -> Result<String> {
    let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
        .map(credential_file)
        .transpose()?;
    let mut request = Request::get(url);
    if let Some(token) = token.or_else(|| variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")) {
        request = request.header(AUTHORIZATION, token);
    }
    client.call(request).await
}

/// Fetches credentials from EC2's instance metadata service, version 2 (IMDSv2).
async fn of_instance(client: &ManagerClient) -> Result<String> {
    let host = base(
        variable("AWS_EC2_METADATA_SERVICE_ENDPOINT")
            .as_deref()
            .unwrap_or(INSTANCE_HOST),
    );
    let session = Request::put(format!("{host}/latest/api/token")).header("content-length", 0);
    let token = client
        .call(session.header("x-aws-ec2-metadata-token-ttl-seconds", 60))
        .await?;
    let get = |role: &str| {
        let url = format!("{host}/latest/meta-data/iam/security-credentials/{role}");
        client.call(Request::get(url).header("x-aws-ec2-metadata-token", token.trim()))
    };
    let role = get("").await?;
    get(role.trim()).await
}

fn credentials(id: &str, key: &str, token: Option<&str>) -> String {
    json!({"AccessKeyId": id, "SecretAccessKey": key, "Token": token}).to_string()
}

fn endpoint(service: &str, in_variable: &str, region: &str) -> String {
    let given = variable(&format!("AWS_ENDPOINT_URL_{in_variable}")).or_else(|| variable("AWS_ENDPOINT_URL"));
    base(given.unwrap_or_else(|| public_endpoint(service, region))) + "/"
}

/// The regions in China have a domain of their own.
fn public_endpoint(service: &str, region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{country}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_follow_the_region() {
        assert_eq!(
            public_endpoint("sts", "eu-west-1"),
            "https://sts.eu-west-1.amazonaws.com"
        );
        assert_eq!(
            public_endpoint("secretsmanager", "cn-north-1"),
            "https://secretsmanager.cn-north-1.amazonaws.com.cn"
        );
    }
}
