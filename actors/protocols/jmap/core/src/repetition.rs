//! Recognises a request that sends mail when a client repeats it. JMAP has no idempotency key, so the request itself is one.
//!
//! Each email and each submission is committed with a memo. A retry runs like any request, but takes these objects from their
//! memos. So it also completes a request that a kill has ended between the two.

use std::time::Duration;

use jmap::JmapRequest;
use runtime::memo::Memo;

use crate::{call::JmapCall, error::Result};

/// Within this time, the same request or submission is taken for a retry after a lost response.
pub const REPEAT_WINDOW: Duration = Duration::from_secs(10 * 60);

/// Returns the request, and its hash if it sends mail.
pub(crate) async fn identify(
    call: &JmapCall,
    request: JmapRequest,
) -> Result<(JmapRequest, Option<[u8; 32]>)> {
    let sends = request.method_calls.iter().any(|(name, arguments, _)| {
        name == "EmailSubmission/set" && arguments.get("create").is_some_and(|it| it.is_object())
    });
    if !sends {
        return Ok((request, None));
    }

    let hashed = call.read(move |call, _| {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(call.user.as_bytes())
            .update(&serde_json::to_vec(&request)?);
        // A restricted credential must not get the answer to the request of another credential.
        if !call.access().is_unrestricted() {
            hasher.update(call.client.login.id.as_bytes());
        }
        Ok((request, Some(hasher.finalize().into())))
    });
    hashed.await
}

impl JmapCall {
    /// The saved result (memo) by which a retry finds an object that this call creates; `None` unless the request sends mail.
    pub async fn memo(&self, creation_id: &str) -> Result<Option<Memo>> {
        let Some(request) = &self.request.digest else {
            return Ok(None);
        };

        let position = *self.request.position.lock();
        let digest = blake3::keyed_hash(request, format!("{position} {creation_id}").as_bytes());
        Ok(Some(Memo::read(self.admin(), self.tenant, digest.into()).await?))
    }
}
