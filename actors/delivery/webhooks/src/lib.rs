//! Webhooks: their records, secrets and [`operations`], the JSON of [`events`], and the list of [`attempts`].
//!
//! The store adds a webhook to the spool as a recipient, and the crate `queue` delivers to it as it does to a domain.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod attempts;
pub mod events;
pub mod operations;

use base64ct::{Base64, Encoding as _};
use config::{Config, WebhookUrl};
use message::{Timestamp, id::TenantId};
use operation_schema::Problem;
use runtime::{clock::is_due, node::Node, secret::read_secret};
use store::{
    command::{Command, SetWebhook},
    key::SYSTEM_TENANT,
    read::webhook::webhooks,
    record::{event::EventType, webhook::Webhook},
};

/// The id of the webhook of `webhooks.url`.
const CONFIGURED: &str = "config";

/// The beginning of a secret in Standard Webhooks.
const SECRET_PREFIX: &str = "whsec_";

/// Adds, changes or deletes the webhook of `webhooks.url`, so that the store has what the configuration says.
///
/// # Errors
/// When the store cannot be read or written.
pub async fn configure(node: &Node, url: Option<&WebhookUrl>) -> Result<(), Problem> {
    if url.is_none() && !node.store.has_events() {
        return Ok(());
    }
    let before = read(node, SYSTEM_TENANT, CONFIGURED).await?;
    let url = url.map(ToString::to_string);
    if url.as_ref() == before.as_ref().map(|before| &before.url) {
        return Ok(());
    }
    let after = url.map(|url| Webhook {
        url,
        is_private: true,
        disabled: None,
        ..before
            .clone()
            .unwrap_or_else(|| new_webhook(node, CONFIGURED.to_owned()))
    });
    replace(node, SYSTEM_TENANT, before, after).await
}

/// A webhook for incoming mail that has no URL yet.
fn new_webhook(node: &Node, id: String) -> Webhook {
    Webhook {
        id,
        url: String::new(),
        is_private: false,
        events: vec![EventType::MessageReceived],
        has_text: false,
        secret: new_secret(),
        old_secret: None,
        disabled: None,
        created: node.clock.timestamp(),
    }
}

fn new_secret() -> Vec<u8> {
    rand::random::<[u8; 32]>().to_vec()
}

fn shown_secret(webhook: &Webhook) -> String {
    format!("{SECRET_PREFIX}{}", Base64::encode_string(&webhook.secret))
}

/// The keys that sign a request now.
///
/// # Errors
/// When `webhooks.secret` cannot be read, or is malformed.
pub fn keys(webhook: &Webhook, config: &Config, now: Timestamp) -> Result<Vec<Vec<u8>>, Problem> {
    if let (CONFIGURED, Some(secret)) = (webhook.id.as_str(), &config.webhooks.secret) {
        let text = read_secret(secret)
            .map_err(|why| Problem::failed(format!("cannot read webhooks.secret: {why}")))?;
        return match Base64::decode_vec(text.strip_prefix(SECRET_PREFIX).unwrap_or(&text)) {
            Ok(key) if (24..=64).contains(&key.len()) => Ok(vec![key]),
            _ => Err(Problem::failed(
                "webhooks.secret is not whsec_ and 24 to 64 bytes in base64",
            )),
        };
    }
    let old = webhook
        .old_secret
        .iter()
        .filter(|(_, until)| !is_due(*until, operations::ROTATION_TIME, now))
        .map(|(old, _)| old);
    Ok([&webhook.secret].into_iter().chain(old).cloned().collect())
}

/// Whether a response with this HTTP status counts as a delivery.
#[must_use]
pub const fn is_success(status: u16) -> bool {
    matches!(status, 200..300)
}

/// The webhook of a tenant with this id.
///
/// # Errors
/// When the store cannot be read.
pub async fn read(node: &Node, owner: TenantId, id: &str) -> Result<Option<Webhook>, Problem> {
    let all = node
        .read(move |store| webhooks(&store.snapshot(), owner))
        .await??;
    Ok(all.into_iter().find(|webhook| webhook.id == id))
}

/// Adds, changes or deletes a webhook.
///
/// # Errors
/// Fails if the stored webhook no longer equals `before`.
pub async fn replace(
    node: &Node,
    owner: TenantId,
    before: Option<Webhook>,
    after: Option<Webhook>,
) -> Result<(), Problem> {
    node.propose(Command::SetWebhook(Box::new(SetWebhook { owner, before, after })))
        .await?;
    Ok(())
}
