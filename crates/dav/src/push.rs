//! The documents of WebDAV Push (draft-bitfire-webdav-push), with which DAVx5 learns of changes at once.

use crate::{
    headers,
    xml::{Xml, element},
};

/// The XML namespace of WebDAV Push.
pub const PUSH: &str = "https://bitfire.at/webdav-push";

/// The body of the POST that subscribes to a collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushRegistration {
    /// The URL to which messages are sent.
    pub resource: String,
    /// The client's public key, in base64url.
    pub public_key: String,
    /// The client's authentication secret, in base64url.
    pub secret: String,
    /// When the client wants the subscription to end, in seconds since 1970.
    pub expires: Option<i64>,
}

impl PushRegistration {
    /// Interprets a `push-register`. Without a trigger it is for changes of the content.
    ///
    /// # Errors
    /// Fails with the name of the violated precondition.
    pub fn parse(root: &Xml) -> Result<Self, &'static str> {
        let text = |parent: &Xml, name| Some(parent.child(PUSH, name)?.text().trim().to_owned());
        let triggers: Vec<_> = root.all(PUSH, "trigger").flat_map(Xml::children).collect();
        if !triggers.is_empty() && !triggers.iter().any(|it| it.is(PUSH, "content-update")) {
            return Err("no-supported-trigger");
        }
        let subscription = root.child(PUSH, "subscription");
        let subscription = subscription.and_then(|it| it.child(PUSH, "web-push-subscription"));
        let subscription =
            subscription.filter(|it| text(it, "content-encoding").is_none_or(|it| it == "aes128gcm"));
        let required = |name| {
            subscription
                .and_then(|it| text(it, name))
                .ok_or("invalid-subscription")
        };
        Ok(Self {
            resource: required("push-resource")?,
            public_key: required("subscription-public-key")?,
            secret: required("auth-secret")?,
            expires: headers::parse_date(text(root, "expires").as_deref()),
        })
    }
}

/// The content of the property `transports`.
#[must_use]
pub fn transport(vapid_key: &str) -> Xml {
    let key = Xml::new(PUSH, "vapid-public-key").with_attribute("type", "p256ecdsa");
    Xml::new(PUSH, "web-push").with(key.with_text(vapid_key))
}

/// The content of the property `supported-triggers`.
#[must_use]
pub fn trigger() -> Xml {
    Xml::new(PUSH, "content-update").with(element("depth").with_text("1"))
}

/// The message that the collection with this topic has a new sync token.
#[must_use]
pub fn message(topic: &str, sync_token: &str) -> Xml {
    Xml::new(PUSH, "push-message")
        .with(Xml::new(PUSH, "topic").with_text(topic))
        .with(Xml::new(PUSH, "content-update").with(element("sync-token").with_text(sync_token)))
}
