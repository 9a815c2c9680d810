//! Web Push (RFC 8030), for JMAP and DAV: one message to the URL that a client has named.

mod delivery;
mod encryption;

use std::time::Duration;

use config::{Config, WebhookUrl};
use data_encoding::BASE64URL_NOPAD;
use hyper::{
    Method, Request, StatusCode,
    header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE},
};
use message::TenantId;
use net::{WebClients, WebhookTarget};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::collection::PUSH_KEYS,
    propose::ProposeError,
    record::collection::PushKey,
};

use self::encryption::encrypt;
pub use self::{
    delivery::{Delivery, Urgency},
    encryption::VapidKey,
};

/// How long a subscription may last before the client renews it.
pub const MAX_LIFETIME: Duration = Duration::from_hours(7 * 24);
/// How long a push service may take.
pub const REQUEST_TIME: Duration = Duration::from_secs(10);

/// The target for a push URL. A user has chosen the URL, so it has the restrictions of a tenant's webhooks. In an allowed network,
/// HTTP may be used.
#[must_use]
pub fn target<'t>(url: &'t WebhookUrl, config: &'t Config) -> WebhookTarget<'t> {
    let is_allowed = |address| config::Network::any_contains(&config.webhooks.allowed_networks, address);
    WebhookTarget {
        url,
        is_private: url.host.parse().is_ok_and(is_allowed),
        config,
    }
}

/// Whether messages may be sent to a URL, as far as is known without the DNS.
#[must_use]
pub fn is_allowed(url: &str, config: &Config) -> bool {
    WebhookUrl::new(url).is_some_and(|url| target(&url, config).check().is_ok())
}

/// Decodes the key and the authentication secret of a client from base64url.
#[must_use]
pub fn client_keys(public_key: &str, secret: &str) -> Option<(Vec<u8>, [u8; 16])> {
    let decode = |text: &str| BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok();
    let (public_key, secret) = (decode(public_key)?, decode(secret)?.try_into().ok()?);
    // This checks that the key is a point of the curve.
    encrypt(&public_key, &secret, b"").map(|_| (public_key, secret))
}

/// The VAPID key with which a tenant's push messages are signed, which is made at its first use.
///
/// # Errors
/// Fails if the key cannot be read or saved.
pub async fn vapid_key(node: &Node, tenant: TenantId) -> Result<VapidKey, Problem> {
    let read = || node.read_saved(PUSH_KEYS, tenant, "vapid");
    let mut key = read().await?;
    if key.is_none() {
        let new = VapidKey::generate().ok_or_else(|| Problem::failed("no key can be generated"))?;
        let save = Save::new(&PUSH_KEYS, tenant, "vapid", &new)?.replacing(None::<&PushKey>)?;
        key = match node.propose(Command::Save(save)).await {
            // Another request has saved a key first, so use that key.
            Err(ProposeError::Rejected(Rejected::Stale(_))) => read().await?,
            answer => answer.map(|_| Some(new))?,
        };
    }
    let key = key.as_ref().and_then(VapidKey::new);
    key.ok_or_else(|| Problem::failed("the key for push messages is damaged"))
}

/// A Web Push message, with the URL to which it is sent.
pub struct PushMessage<'m> {
    /// The URL of the push resource at the client's push service.
    pub url: &'m str,
    /// The client's keys from [`client_keys`]. Without them, the text is not encrypted.
    pub keys: Option<(&'m [u8], &'m [u8; 16])>,
    /// The message's topic. The message replaces an undelivered message with the same topic. RFC 8030 §5.4
    pub topic: Option<&'m str>,
    /// The media type of the text.
    pub content_type: &'static str,
    /// The content of the message.
    pub text: &'m str,
}

/// How the push service has answered a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushOutcome {
    /// The push service has accepted the message.
    Accepted,
    /// The subscription has ended (RFC 8030 §7.3), or the URL is no push service.
    Refused,
    /// The message was not accepted, but a later message may be.
    Failed,
}

impl PushMessage<'_> {
    /// Signs the message and sends it to the push service, with normal urgency.
    pub async fn send(
        &self,
        node: &Node,
        clients: &WebClients,
        config: &Config,
        key: &VapidKey,
    ) -> PushOutcome {
        let delivery = Delivery::new(Urgency::Normal);
        self.send_as(delivery, node, clients, config, key).await
    }

    /// Signs the message and sends it to the push service, with the urgency, lifetime and topic of `delivery`.
    pub async fn send_as(
        &self,
        delivery: Delivery<'_>,
        node: &Node,
        clients: &WebClients,
        config: &Config,
        key: &VapidKey,
    ) -> PushOutcome {
        let Some(url) = WebhookUrl::new(self.url) else {
            return PushOutcome::Refused;
        };
        let status = async {
            let signed = key.authorization(&url, config.server.hostname.as_str(), node.clock.timestamp());
            let mut request = Request::builder()
                .method(Method::POST)
                .header(AUTHORIZATION, signed.ok_or("it cannot be signed")?)
                .header(CONTENT_TYPE, self.content_type)
                .header("ttl", delivery.time_to_live.as_secs())
                .header("urgency", delivery.urgency.as_str());
            if let Some(topic) = self.topic.or(delivery.topic) {
                request = request.header("topic", topic);
            }
            let mut body = self.text.as_bytes().to_vec();
            if let Some((public_key, secret)) = self.keys {
                request = request.header(CONTENT_ENCODING, "aes128gcm");
                body = encrypt(public_key, secret, &body).ok_or("it cannot be encrypted")?;
            }

            let client = clients.client(config).map_err(|why| why.to_string())?;
            let target = target(&url, config);
            let response = target.send(&client, request, body.into(), (0, REQUEST_TIME));
            response.await.map(|response| response.status())
        };

        let answer = status.await;
        let outcome = answer
            .as_ref()
            .map_or(PushOutcome::Failed, |status| PushOutcome::of(*status));
        if outcome == PushOutcome::Failed {
            tracing::info!(target: "angarium::web", service = url.host, ?answer, "a push message was not accepted");
        }
        outcome
    }
}

impl PushOutcome {
    /// Classifies the push service's status. Only some statuses end the subscription; other refusals concern one message or its
    /// signature. A wrong clock or host name causes 401 and 403, and must not end all subscriptions.
    fn of(status: StatusCode) -> Self {
        match status {
            StatusCode::NOT_FOUND | StatusCode::GONE | StatusCode::METHOD_NOT_ALLOWED => Self::Refused,
            _ if status.is_success() => Self::Accepted,
            _ => Self::Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use message::Timestamp;

    use super::*;

    #[test]
    fn only_a_missing_resource_ends_a_subscription() {
        for (statuses, expected) in [
            (&[200, 201][..], PushOutcome::Accepted),
            (&[404, 405, 410], PushOutcome::Refused),
            (&[301, 400, 401, 403, 408, 413, 429, 503], PushOutcome::Failed),
        ] {
            for status in statuses {
                assert_eq!(
                    PushOutcome::of(StatusCode::from_u16(*status).unwrap()),
                    expected,
                    "{status}"
                );
            }
        }
    }

    #[test]
    fn a_signature_is_used_for_hours_with_one_key_and_service() {
        let [key, other] = [(); 2].map(|()| VapidKey::new(&VapidKey::generate().unwrap()).unwrap());
        let sign = |key: &VapidKey, url, hours: u64| {
            let now = Timestamp::from_secs(hours * 3600);
            key.authorization(&WebhookUrl::new(url).unwrap(), "mx.example", now)
                .unwrap()
        };

        let first = sign(&key, "https://push.example/a", 0);
        assert_eq!(first, sign(&key, "https://push.example/b", 3));
        assert_ne!(first, sign(&key, "https://push.example/a", 4));
        assert_ne!(first, sign(&key, "https://other.example/a", 0));
        assert_ne!(first, sign(&other, "https://push.example/a", 0));
    }
}
