//! `Idempotency-Key`: a change is made at most once, and a repeated request gets the first response.
//!
//! The key is durable before the change begins. If the server dies before the response is durable, too, a repeated request is
//! told that the outcome is unknown.
//!
//! The id of a store command would not do: many changes are several commands, and some answer with a secret that is
//! stored only as a hash. So the response is stored, encrypted with a key that is derived from the caller's token.

use std::time::Duration;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt as _;
use http_listener::{
    http::{self, JSON, Request, Response},
    login::Credential,
};
use hyper::StatusCode;
use operation_schema::Problem;
use runtime::admin::{AdminContext, Caller};
use store::{
    command::{Command, Save},
    key::{SYSTEM_TENANT, api::IDEMPOTENT_REQUESTS},
    read::record,
    record::api::IdempotentRequest,
};

use super::Api;

/// How long a key is remembered.
const RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The longest `Idempotency-Key`, in bytes.
const MAX_KEY: usize = 255;
/// Bytes by which a remembered response may be larger than its request.
const MAX_GROWTH: usize = 8 << 10;

/// The key of a request.
pub(crate) struct IdempotencyKey {
    name: String,
    digest: [u8; 32],
    /// The key that encrypts the stored response. It is derived from the client's credential, so the store alone does not reveal a
    /// new token in a response.
    secret: [u8; 32],
    max_response: usize,
}

impl IdempotencyKey {
    pub(crate) fn of(
        credential: &Credential,
        request: &Request,
        body: &[u8],
    ) -> Result<Option<Self>, Problem> {
        let Some(key) = request.head.headers.get("idempotency-key") else {
            return Ok(None);
        };
        if !(1..=MAX_KEY).contains(&key.len()) {
            return Err(Problem::usage(format!(
                "an Idempotency-Key has 1 to {MAX_KEY} bytes"
            )));
        }
        let hash = |purpose: &str, data: &[u8]| {
            let mut hasher = blake3::Hasher::new_keyed(&credential.key);
            hasher
                .update(purpose.as_bytes())
                .update(b"\n")
                .update(data)
                .finalize()
        };
        let target = request
            .head
            .uri
            .path_and_query()
            .map_or("", |target| target.as_str());
        Ok(Some(Self {
            name: hash("name", key.as_bytes()).to_string(),
            digest: hash(&format!("{} {target}", request.head.method), body).into(),
            secret: hash("secret", key.as_bytes()).into(),
            max_response: target.len() + body.len() + MAX_GROWTH,
        }))
    }

    /// Makes the change, unless a request with this key has made it before.
    pub(crate) async fn once(
        self,
        api: &Api,
        context: &AdminContext,
        caller: &Caller,
        change: BoxFuture<'_, Result<Response, Problem>>,
    ) -> Result<Response, Problem> {
        let lock = api.running_keys.of(self.name.clone());
        let _turn = lock.acquire().await?;
        let _locked = context.lock(&format!("idempotency {}", self.name)).await?;
        let (tenant, now) = (
            context.store.tenant().unwrap_or(SYSTEM_TENANT),
            context.clock.latest(),
        );
        let key = IDEMPOTENT_REQUESTS.named(tenant, &self.name);
        let known: Option<IdempotentRequest> =
            context.read(move |store| record(&store.snapshot(), &key)).await?;
        if let Some(known) = known {
            return self.repeat(known);
        }
        context.count_record(caller, 0)?;

        let save = |response| {
            let request = IdempotentRequest {
                digest: self.digest,
                response,
                expires: now + RETENTION,
            };
            Save::new(&IDEMPOTENT_REQUESTS, tenant, &self.name, &request)
        };
        // The first write is conditional, because the lock does not exclude a node that has not answered.
        let first = save(None)?.replacing::<IdempotentRequest>(None)?;
        context.propose(Command::Save(first)).await?;

        let response = change.await.unwrap_or_else(|problem| http::problem(&problem));
        let (last, response) = match response.status() {
            status if status.is_success() => {
                let body = response.into_body().collect().await?.to_bytes();
                if body.len() > self.max_response {
                    return Ok(http::whole(status, JSON, body));
                }
                // The change is made, so its response is kept even if the quota was used up meanwhile.
                let _ = context.count_record(caller, body.len());
                (save(self.seal(status, &body))?, http::whole(status, JSON, body))
            }
            StatusCode::INTERNAL_SERVER_ERROR => return Ok(response),
            // The request was refused, so the key is deleted and may be used again.
            _ => (Save::delete(&IDEMPOTENT_REQUESTS, tenant, &self.name), response),
        };
        if let Err(why) = context.propose(Command::Save(last)).await {
            tracing::error!(target: "angarium::web", %why, "cannot record the response for an idempotency key");
        }
        Ok(response)
    }

    fn repeat(&self, known: IdempotentRequest) -> Result<Response, Problem> {
        if known.digest != self.digest {
            return Err(Problem::usage(
                "this Idempotency-Key was used for another request",
            ));
        }
        let mut response = known.response.and_then(|sealed| self.open(&sealed)).ok_or_else(|| {
            Problem::failed("the first request with this Idempotency-Key may have taken effect, but it was interrupted or its response was too large to keep; check that, then use a new key")
        })?;
        http::set(&mut response, "idempotent-replayed", "true");
        Ok(response)
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.secret)
            .ok()
            .map(LessSafeKey::new)
    }

    fn seal(&self, status: StatusCode, body: &[u8]) -> Option<Bytes> {
        let (nonce, mut data) = (rand::random(), [&status.as_u16().to_be_bytes(), body].concat());
        let cipher = self.cipher()?;
        cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut data)
            .ok()?;
        Some([nonce.as_slice(), &data].concat().into())
    }

    fn open(&self, sealed: &[u8]) -> Option<Response> {
        let (nonce, data) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let (nonce, mut data) = (Nonce::assume_unique_for_key(*nonce), data.to_vec());
        let (status, body) = self
            .cipher()?
            .open_in_place(nonce, Aad::empty(), &mut data)
            .ok()?
            .split_first_chunk()?;
        let status = StatusCode::from_u16(u16::from_be_bytes(*status)).ok()?;
        Some(http::whole(status, JSON, Bytes::copy_from_slice(body)))
    }
}
