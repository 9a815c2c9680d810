//! The requests to the OpenID provider for a login with the authorization code flow. OpenID Connect Core 1.0 §3.1

use std::sync::Arc;

use config::{Config, HttpsUrl};
use message::time::Timestamp;
use serde_json::Value;

use super::{FetchedKeys, KEYS_FRESH, KEYS_USABLE, OpenIdProvider};
use crate::{TlsClient, file_roots};

const UNAVAILABLE: &str = "the OpenID provider cannot be reached";

impl OpenIdProvider {
    /// The provider of the section `oidc`.
    ///
    /// # Errors
    /// Fails if no provider is configured, or its CA certificates cannot be read.
    pub fn for_administrators(config: &Config) -> Result<Self, String> {
        let oidc = &config.oidc;
        let (issuer, client) = oidc
            .issuer
            .clone()
            .zip(oidc.client_id.clone())
            .ok_or("oidc.issuer is not set")?;
        let mut provider = Self::new(config, issuer, client, "sub");
        if let Some(path) = &oidc.ca_file {
            provider.tls = TlsClient::new(file_roots("oidc.ca_file", path)?);
        }
        Ok(provider)
    }

    async fn discovered(&self) -> Result<Arc<FetchedKeys>, &'static str> {
        if self.fetched(KEYS_FRESH).is_none() {
            self.refresh().await;
        }
        self.fetched(KEYS_USABLE).ok_or(UNAVAILABLE)
    }

    /// Where browsers are sent to log in.
    ///
    /// # Errors
    /// Fails if the provider's metadata cannot be fetched, or names no HTTPS endpoint.
    pub async fn authorization_endpoint(&self) -> Result<HttpsUrl, &'static str> {
        let url = HttpsUrl::new(&self.discovered().await?.discovery.authorization_endpoint);
        url.ok_or("its authorization_endpoint is not an HTTPS address")
    }

    /// Sends a form to the token endpoint. Returns the subject and the claims of the verified ID token in the answer.
    ///
    /// # Errors
    /// Fails if the provider returns no valid ID token. The error text is meant for the log.
    pub async fn exchange(&self, form: String, now: Timestamp) -> Result<(String, Value), String> {
        let url = HttpsUrl::new(&self.discovered().await?.discovery.token_endpoint);
        let url = url.ok_or("its token_endpoint is not an HTTPS address")?;
        let content = ("application/x-www-form-urlencoded", form.into());
        let response = self.request(&url, Some(content)).await?;
        let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let text = |name| answer.get(name).and_then(Value::as_str);
        let Some(token) = text("id_token") else {
            let error = text("error").unwrap_or("no ID token");
            return Err(format!("{url} replied {}: {error:.200}", response.status()));
        };
        let claims = self.claims(token.as_bytes(), now).await.ok_or(UNAVAILABLE)?;
        claims.map_err(|why| why.to_string())
    }
}
