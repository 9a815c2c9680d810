//! The OpenID provider with whose access tokens users log in. Its keys are fetched at the first log-in, and again when they are
//! old or do not match a token.

mod code_flow;

use std::{sync::Arc, time::Duration};

use auth::jwt::{ExpectedClaims, KeySet, TokenError};
use bytes::Bytes;
use config::{Config, HttpsUrl};
use hyper::Response;
use message::time::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::{
    sync::Mutex as AsyncMutex,
    time::{Instant, timeout},
};

use crate::{DnsSettings, Resolver, TlsClient, https::HttpsClient, public_roots};

/// Keys are fetched again after this time, so that a withdrawn key is noticed.
const KEYS_FRESH: Duration = Duration::from_secs(15 * 60);
/// How long keys are used while the provider cannot be reached.
const KEYS_USABLE: Duration = Duration::from_secs(24 * 60 * 60);
/// The shortest time between two fetches: anybody can send a token with an unknown key.
const FETCH_INTERVAL: Duration = Duration::from_secs(30);
/// The time limit of a fetch.
const FETCH_LIMIT: Duration = Duration::from_secs(20);

/// Verifies the tokens of the configured provider.
pub struct OpenIdProvider {
    issuer: HttpsUrl,
    audience: String,
    account_claim: String,
    dns: DnsSettings,
    tls: TlsClient,
    /// A file with CA certificates that replace those of `tls`.
    ca_file: Option<std::path::PathBuf>,
    keys: Mutex<Option<Arc<FetchedKeys>>>,
    /// When the last fetch began. It is locked during a fetch.
    last_fetch: AsyncMutex<Option<Instant>>,
}

struct FetchedKeys {
    discovery: Discovery,
    set: KeySet,
    at: Instant,
}

/// The provider's metadata document. OpenID Connect Discovery 1.0 §3
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
    #[serde(default)]
    authorization_endpoint: String,
    #[serde(default)]
    token_endpoint: String,
}

impl OpenIdProvider {
    /// The provider of the section `oauth`, if there is one.
    #[must_use]
    pub fn of(config: &Config) -> Option<Self> {
        let (issuer, audience) = (config.oauth.issuer.clone()?, config.oauth.audience.clone()?);
        Some(Self {
            ca_file: config.oauth.ca_file.clone(),
            ..Self::new(config, issuer, audience, &config.oauth.account_claim)
        })
    }

    fn new(config: &Config, issuer: HttpsUrl, audience: String, account_claim: &str) -> Self {
        Self {
            issuer,
            audience,
            account_claim: account_claim.to_owned(),
            dns: DnsSettings::of(config),
            tls: TlsClient::new(public_roots()),
            ca_file: None,
            keys: Mutex::default(),
            last_fetch: AsyncMutex::default(),
        }
    }

    /// The challenge that tells a client that its token is refused, and where it gets another. RFC 7628 §3.2.2
    #[must_use]
    pub fn refusal(&self) -> Vec<u8> {
        let url = self.discovery_url().to_string();
        let refusal = serde_json::json!({"status": "invalid_token", "openid-configuration": url});
        refusal.to_string().into()
    }

    fn discovery_url(&self) -> HttpsUrl {
        let path = self.issuer.path.trim_end_matches('/').to_owned() + "/.well-known/openid-configuration";
        HttpsUrl {
            path,
            ..self.issuer.clone()
        }
    }

    /// The login name in a valid token; `None` if the keys of the provider cannot be fetched.
    pub async fn verify(&self, token: &[u8], now: Timestamp) -> Option<Result<String, TokenError>> {
        Some(self.claims(token, now).await?.map(|(name, _)| name))
    }

    /// Like [`Self::verify`], but also returns all claims of the token.
    pub async fn claims(&self, token: &[u8], now: Timestamp) -> Option<Result<(String, Value), TokenError>> {
        let verify = |max_age| {
            let keys = self.fetched(max_age)?;
            let expected = ExpectedClaims {
                issuer: &keys.discovery.issuer,
                audience: &self.audience,
                account_claim: &self.account_claim,
            };
            Some(keys.set.claims(token, expected, now))
        };
        if let Some(result) = verify(KEYS_FRESH).filter(|result| *result != Err(TokenError::Signature)) {
            return Some(result);
        }
        self.refresh().await;
        verify(KEYS_USABLE)
    }

    fn fetched(&self, max_age: Duration) -> Option<Arc<FetchedKeys>> {
        let keys = self.keys.lock();
        keys.clone().filter(|keys| keys.at.elapsed() < max_age)
    }

    async fn refresh(&self) {
        let keys = || self.keys.lock();
        let mut last_fetch = self.last_fetch.lock().await;
        if last_fetch.is_none_or(|last| last.elapsed() >= FETCH_INTERVAL) {
            *last_fetch = Some(Instant::now());
            let fetched = timeout(FETCH_LIMIT, self.fetch()).await;
            match fetched.unwrap_or_else(|_| Err("it takes too long".to_owned())) {
                Ok(fetched) => *keys() = Some(Arc::new(fetched)),
                Err(why) => {
                    tracing::error!(target: "angarium::security", issuer = %self.issuer, why, "cannot fetch the keys of the OpenID provider")
                }
            }
        }
    }

    async fn fetch(&self) -> Result<FetchedKeys, String> {
        let discovery: Discovery = self.get(&self.discovery_url()).await?;
        let Discovery { issuer, jwks_uri, .. } = &discovery;
        // The issuer in the metadata must be the configured one. OpenID Connect Discovery 1.0 §4.3
        if HttpsUrl::new(issuer).as_ref() != Some(&self.issuer) {
            return Err(format!("its issuer is {issuer:.200}"));
        }
        let url = HttpsUrl::new(jwks_uri).ok_or("its jwks_uri is not an HTTPS address")?;
        let (set, at) = (self.get(&url).await?, Instant::now());
        Ok(FetchedKeys { discovery, set, at })
    }

    /// Sends a request to the provider, which may have a private address.
    async fn request(
        &self,
        url: &HttpsUrl,
        content: Option<(&str, Bytes)>,
    ) -> Result<Response<Bytes>, String> {
        let tls = match &self.ca_file {
            Some(path) => TlsClient::trusting_only("oauth.ca_file", path)?,
            None => self.tls.clone(),
        };
        let https = HttpsClient {
            dns: &Resolver::new(&self.dns, false).map_err(|why| why.to_string())?,
            tls: &tls,
            allow_private: true,
        };
        let response = https.request(url, content).await;
        response.map_err(|why| format!("{url}: {why}"))
    }

    async fn get<T: DeserializeOwned>(&self, url: &HttpsUrl) -> Result<T, String> {
        let response = self.request(url, None).await?;
        if !response.status().is_success() {
            return Err(format!("{url} replied {}", response.status()));
        }
        serde_json::from_slice(response.body()).map_err(|why| format!("{url}: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Authority, web_server};

    #[tokio::test]
    async fn follows_the_keys_at_a_bounded_rate() {
        let mut lines = include_str!("../../../../crates/auth/src/jwt/tokens.txt").lines();
        let (keys, token) = (
            lines.next().unwrap(),
            lines.next().unwrap().rsplit('\t').next().unwrap(),
        );
        let discovery = r#"{"issuer":"https://127.0.0.1:{port}","jwks_uri":"https://127.0.0.1:{port}/keys"}"#;
        let foreign = discovery.replacen("127.0.0.1", "other.example", 1);
        let no_keys = r#"{"keys":[]}"#;
        let answers = [
            &foreign, discovery, no_keys, discovery, keys, "down", "down", discovery, no_keys,
        ];
        let answers = answers.map(|body| format!("HTTP/1.1 200 OK\r\n\r\n{body}"));
        let authority = Authority::new();
        let (port, requests) = web_server(&authority, "127.0.0.1", answers.into()).await;
        let mut config = Config::default();
        config.oauth.issuer = HttpsUrl::new(&format!("https://127.0.0.1:{port}"));
        config.oauth.audience = Some("mail".to_owned());
        config.outbound.dns = vec![([127, 0, 0, 1], 1).into()];
        let provider = OpenIdProvider {
            tls: authority.client(),
            ..OpenIdProvider::of(&config).unwrap()
        };
        // Claims are only read if the signature is valid.
        let (signed, unsigned) = (
            Some(TokenError::Invalid("has another issuer")),
            Some(TokenError::Signature),
        );
        for (wait, expected, requested) in [
            (Duration::ZERO, None, 1),
            (FETCH_INTERVAL, unsigned, 3),
            (Duration::ZERO, unsigned, 3),
            (FETCH_INTERVAL, signed, 5),
            (FETCH_INTERVAL, signed, 5),
            (KEYS_FRESH, signed, 6),
            (KEYS_USABLE, None, 7),
            (FETCH_INTERVAL, unsigned, 9),
        ] {
            tokio::time::pause();
            tokio::time::advance(wait).await;
            tokio::time::resume();
            let result = provider.verify(token.as_bytes(), Timestamp::EPOCH).await;
            assert_eq!(
                (result, requests.lock().unwrap().len()),
                (expected.map(Err), requested)
            );
        }
    }
}
