//! Access tokens of OAuth 2.0 (RFC 6749), with which smart hosts are used instead of passwords.
//!
//! Some servers replace the refresh token with each use: the newest is saved before its access token is used. It is encrypted with
//! the first refresh token, which only the configuration refers to, so that backups do not reveal it.
//!
//! An account makes one request at a time, because a server may revoke all tokens when an old one is used again.

use std::{collections::HashMap, sync::Arc, time::Duration};

use auth::Secret;
use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest, hkdf,
};
use config::{HttpsUrl, SecretReference};
use data_encoding::{BASE64, HEXLOWER};
use message::{address::is_unfit, time::Timestamp};
use net::{HttpsClient, Resolver, TlsClient};
use parking_lot::Mutex;
use runtime::{clock::is_due, node::Node, secret::read_secret};
use serde::Deserialize;
use serde_json::Value;
use store::{
    key::{SYSTEM_TENANT, outbound::REFRESH_TOKENS},
    record::outbound::RefreshToken,
};
use tokio::sync::Mutex as AsyncMutex;

/// The lifetime of an access token, in seconds, if the OAuth server states none.
const USUAL_LIFE: u64 = 300;
/// The longest token lifetime that is honoured, in seconds.
const MAX_LIFE: u64 = 24 * 60 * 60;
/// A token that expires within this time is not used any more.
const MARGIN: Duration = Duration::from_secs(60);
/// The most characters of the OAuth server's error that are quoted.
const MAX_ERROR: usize = 200;
/// The marker at the start of a saved token that is encrypted. No token begins with it (RFC 6749 §A.17). Earlier versions did not
/// encrypt.
const ENCRYPTED: char = '\0';

/// Where access tokens come from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TokenSource {
    /// The URL of the OAuth token endpoint.
    pub url: HttpsUrl,
    /// This application's client id at the OAuth server.
    pub client_id: String,
    /// This application's client secret at the OAuth server.
    pub client_secret: Option<SecretReference>,
    /// The first refresh token. Without one the application logs in as itself. RFC 6749 §4.4
    pub refresh_token: Option<SecretReference>,
    /// The OAuth scope that is requested for the tokens.
    pub scope: Option<String>,
}

/// Gets access tokens and keeps them while they are valid. Copies share them.
#[derive(Clone)]
pub struct AccessTokens {
    node: Node,
    dns: Resolver,
    tls: TlsClient,
    kept: Arc<Mutex<HashMap<TokenSource, Slot>>>,
}

/// The current token. It is locked while another is requested: two requests would use the same refresh token.
type Slot = Arc<AsyncMutex<Option<AccessToken>>>;

struct AccessToken {
    token: Secret,
    until: Timestamp,
}

/// The answer of the server. RFC 6749 §5
#[derive(Deserialize, Default)]
#[serde(default)]
struct TokenResponse {
    access_token: String,
    expires_in: Value,
    refresh_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl TokenResponse {
    /// The token's lifetime in seconds. Version 1 of the endpoint of Microsoft Entra writes the number as a string.
    fn life(&self) -> u64 {
        let written = || self.expires_in.as_str()?.parse().ok();
        let seconds = self.expires_in.as_f64().or_else(written);
        seconds.map_or(USUAL_LIFE, |seconds| (seconds as u64).min(MAX_LIFE))
    }
}

impl AccessTokens {
    pub(crate) fn new(node: Node, dns: Resolver, tls: TlsClient) -> Self {
        let kept = Arc::default();
        Self { node, dns, tls, kept }
    }

    fn slot(&self, source: &TokenSource) -> Slot {
        let mut kept = self.kept.lock();
        Arc::clone(kept.entry(source.clone()).or_default())
    }

    /// A valid token.
    ///
    /// # Errors
    /// Fails with the reason why no access token could be obtained.
    pub async fn get(&self, source: &TokenSource) -> Result<Secret, String> {
        let mut slot = self.slot(source).lock_owned().await;
        let now = self.node.clock.steady();
        let is_valid =
            |token: &&AccessToken| !is_due(token.until - MARGIN, Duration::from_secs(MAX_LIFE), now);
        if let Some(token) = slot.as_ref().filter(is_valid) {
            return Ok(token.token.clone());
        }
        let (tokens, source) = (self.clone(), source.clone());
        #[expect(
            clippy::disallowed_methods,
            reason = "if it ended with its caller between request and write, a refresh token would be lost"
        )]
        let request = tokio::spawn(async move {
            let (token, life) = tokens.request(&source).await?;
            let until = now + Duration::from_secs(life);
            *slot = Some(AccessToken {
                token: token.clone(),
                until,
            });
            Ok(token)
        });
        request.await.map_err(|why| why.to_string())?
    }

    /// Forgets the token, because it was refused.
    pub async fn forget(&self, source: &TokenSource) {
        *self.slot(source).lock().await = None;
    }

    /// Requests a token. Returns it with its life in seconds.
    async fn request(&self, source: &TokenSource) -> Result<(Secret, u64), String> {
        let read = |secret: &SecretReference| {
            read_secret(secret).map_err(|why| format!("cannot read the secret in {secret}: {why}"))
        };
        let first = source.refresh_token.as_ref().map(read).transpose()?;
        let client_secret = source.client_secret.as_ref().map(read).transpose()?;
        // The saved token's name depends on the configured token. So when an administrator replaces that token, the saved one is no
        // longer used.
        let name = first.as_ref().map(|first| {
            let parts = [source.url.to_string(), source.client_id.clone(), first.clone()];
            HEXLOWER.encode(digest::digest(&digest::SHA256, parts.join("\n").as_bytes()).as_ref())
        });
        let mut newest = None;
        if let Some(name) = &name {
            let found = self.node.read_saved(REFRESH_TOKENS, SYSTEM_TENANT, name).await;
            newest = found.map_err(|why| format!("cannot read the refresh token: {why}"))?;
        }
        let key = first.as_deref().and_then(token_key);
        let newest = newest.and_then(|saved| decrypt(key.as_ref()?, saved));
        let refresh_token = newest.or(first);
        let grant = match refresh_token {
            Some(_) => "refresh_token",
            None => "client_credentials",
        };
        let fields = [
            ("grant_type", Some(grant)),
            ("client_id", Some(&source.client_id)),
            ("client_secret", client_secret.as_deref()),
            ("refresh_token", refresh_token.as_deref()),
            ("scope", source.scope.as_deref()),
        ];
        let given = fields
            .into_iter()
            .filter_map(|(field, value)| Some((field, value?)));
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(given)
            .finish();
        let https = HttpsClient {
            dns: &self.dns,
            tls: &self.tls,
            allow_private: true,
        };
        let kind = "application/x-www-form-urlencoded";
        let response = https.request(&source.url, Some((kind, form.into()))).await;
        let response = response.map_err(|why| format!("no answer from {}: {why}", source.url))?;
        let answer: TokenResponse = serde_json::from_slice(response.body()).unwrap_or_default();
        if answer.access_token.is_empty() {
            let mut why = [answer.error, answer.error_description]
                .map(Option::unwrap_or_default)
                .join(" ");
            for secret in client_secret.iter().chain(&refresh_token) {
                why = why.replace(secret, "[secret]");
            }
            let why: String = why.replace(is_unfit, " ").chars().take(MAX_ERROR).collect();
            return Err(format!("{} replied {}: {why}", source.url, response.status()));
        }

        let life = answer.life();
        if let (Some(token), Some(name)) = (answer.refresh_token, name)
            && !token.is_empty()
            && Some(&token) != refresh_token.as_ref()
            && let Some(token) = key.and_then(|key| encrypt(&key, token))
            && let Err(why) = self
                .node
                .save(REFRESH_TOKENS, SYSTEM_TENANT, &name, Some(&token))
                .await
        {
            tracing::error!(target: "angarium::outbound", url = %source.url, %why, "cannot save a new refresh token");
        }
        Ok((Secret::new(answer.access_token), life))
    }
}

fn token_key(first: &str) -> Option<LessSafeKey> {
    let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"angarium refresh token").extract(first.as_bytes());
    let key = secret.expand(&[], &AES_256_GCM).ok()?;
    Some(LessSafeKey::new(UnboundKey::from(key)))
}

fn encrypt(key: &LessSafeKey, token: String) -> Option<RefreshToken> {
    let (nonce, mut text) = (rand::random(), token.into_bytes());
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text)
        .ok()?;
    text.extend(nonce);
    Some(RefreshToken(format!("{ENCRYPTED}{}", BASE64.encode(&text))))
}

fn decrypt(key: &LessSafeKey, RefreshToken(saved): RefreshToken) -> Option<String> {
    let Some(encoded) = saved.strip_prefix(ENCRYPTED) else {
        return Some(saved);
    };
    let mut octets = BASE64.decode(encoded.as_bytes()).ok()?;
    let (text, nonce) = octets.split_last_chunk_mut()?;
    let token = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), text);
    String::from_utf8(token.ok()?.to_vec()).ok()
}

#[cfg(test)]
mod tests;
