//! Memos for idempotent requests: the result of a request, saved in one batch with its change, for a client that loses the answer
//! and retries.

use std::time::Duration;

use message::{id::TenantId, time::Timestamp};
use operation_schema::Problem;
use serde::{Serialize, de::DeserializeOwned};
use store::{
    command::{Command, Save},
    key::api::IDEMPOTENT_REQUESTS,
    record::api::IdempotentRequest,
};

use crate::node::Node;

/// The saved result of a request, or an empty slot for it. The content is not encrypted: it is meant for ids and numbers.
#[derive(Clone)]
pub struct Memo {
    tenant: TenantId,
    digest: [u8; 32],
    stored: Option<IdempotentRequest>,
    read_at: Timestamp,
}

impl Memo {
    /// Reads the saved result (memo) of a request. `digest` is a hash of the request and of its sender.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read(node: &Node, tenant: TenantId, digest: [u8; 32]) -> Result<Self, Problem> {
        let stored = node
            .read_saved(IDEMPOTENT_REQUESTS, tenant, &name(&digest))
            .await?;
        Ok(Self {
            tenant,
            digest,
            stored,
            read_at: node.clock.latest(),
        })
    }

    /// The saved result of the request, unless it has expired.
    pub fn content<T: DeserializeOwned>(&self) -> Option<T> {
        let stored = self.stored.as_ref().filter(|it| it.expires > self.read_at)?;
        serde_json::from_slice(stored.response.as_ref()?).ok()
    }

    /// Makes the command that saves `content` as the request's result for `lifetime`. The store rejects it as `Stale` if the same request
    /// has finished first on another node.
    ///
    /// # Errors
    /// When the content cannot be encoded.
    pub fn save(&self, content: &impl Serialize, lifetime: Duration) -> Result<Command, Problem> {
        let record = IdempotentRequest {
            digest: self.digest,
            response: Some(serde_json::to_vec(content)?.into()),
            expires: self.read_at + lifetime,
        };
        let save = Save::new(&IDEMPOTENT_REQUESTS, self.tenant, &name(&self.digest), &record)?;
        Ok(Command::Save(save.replacing(self.stored.as_ref())?))
    }
}

fn name(digest: &[u8; 32]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}
