//! WebDAV Push: a client subscribes to a calendar or address book with the URL of its push service (RFC 8030), and is sent a
//! message after each change. `sender` sends them.

mod encryption;
mod sender;

use std::time::Duration;

use config::{Config, WebhookUrl};
use data_encoding::BASE64URL_NOPAD;
use dav::{
    headers,
    push::{PUSH, PushRegistration},
    xml::Xml,
};
use groupware::{AccessLevel, User, retry};
use hyper::{
    StatusCode,
    header::{EXPIRES, LOCATION},
};
use message::{MailboxId, Timestamp};
use operations::Problem;
use outbound::WebhookTarget;
use store::{
    command::{Command, Save},
    key::collection::{PUSH_KEYS, PUSH_SUBSCRIPTIONS},
    record::collection::{PushKey, PushSubscription, PushSubscriptions},
};
use web::http::{self, Response};

use self::encryption::VapidKey;
pub use self::sender::PushSender;
use crate::{
    call::DavCall,
    error::{DavError, Result},
};

/// The start of the URL with which a client ends a subscription.
pub(crate) const REGISTRATIONS: &str = "/dav/push/";

const MAX_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// Subscriptions to one collection: of one account, whose oldest is then replaced, and of all.
const MAX_OF_ACCOUNT: usize = 8;
const MAX_SUBSCRIPTIONS: usize = 100;

/// Names a collection or subscription without revealing anything. RFC 8030 §5.4 allows 32 characters.
fn digest(octets: &[u8]) -> String {
    BASE64URL_NOPAD.encode(blake3::hash(octets).as_bytes().split_at(16).0)
}

pub(crate) fn topic(collection: MailboxId) -> String {
    digest(collection.as_bytes())
}

/// Push services are chosen by users, so they have the restrictions of a tenant's webhooks. In an allowed network, HTTP may be used.
fn target<'t>(url: &'t WebhookUrl, config: &'t Config) -> WebhookTarget<'t> {
    let is_allowed = |address| config::Network::any_contains(&config.webhooks.allowed_networks, address);
    WebhookTarget {
        url,
        is_private: url.host.parse().is_ok_and(is_allowed),
        config,
    }
}

/// The key of the user's tenant, which is made at its first use.
pub(crate) async fn vapid_key(user: &User) -> Result<VapidKey> {
    let node = &user.groupware.node;
    let key = retry(|| async {
        if let Some(key) = node.read_saved(PUSH_KEYS, user.tenant, "vapid").await? {
            return Ok(key);
        }
        let key = VapidKey::generate().ok_or_else(|| Problem::failed("no key can be generated"))?;
        let save = Save::new(&PUSH_KEYS, user.tenant, "vapid", &key)?.replacing(None::<&PushKey>)?;
        user.commit(vec![Command::Save(save)]).await?;
        Ok(key)
    });
    Ok(VapidKey::new(&key.await?).ok_or_else(|| Problem::failed("the key for push messages is damaged"))?)
}

/// Changes the subscriptions to a collection, and drops those that have expired.
async fn update(
    user: &User,
    collection: MailboxId,
    change: impl Fn(&mut Vec<PushSubscription>) -> Result<()>,
) -> Result<()> {
    let (node, name) = (&user.groupware.node, collection.to_string());
    retry(|| async {
        let old = node.read_saved(PUSH_SUBSCRIPTIONS, user.tenant, &name).await?;
        let mut new = old.clone().unwrap_or_default().0;
        new.retain(|it| it.expires > node.clock.timestamp());
        if let Err(refusal) = change(&mut new) {
            return Ok(Err(refusal));
        }
        let save = Save::new(&PUSH_SUBSCRIPTIONS, user.tenant, &name, &PushSubscriptions(new))?;
        user.commit(vec![Command::Save(save.replacing(old.as_ref())?)])
            .await?;
        Ok(Ok(()))
    })
    .await?
}

/// The POST that adds or renews a subscription.
pub(crate) async fn subscribe(mut call: DavCall) -> Result<Response> {
    let refused = |condition| DavError::forbidden(Xml::new(PUSH, condition));
    let body = call.required_body().await?;
    let collection = call
        .resource
        .synchronized()
        .filter(|it| it.access >= AccessLevel::Read);
    let collection = collection.ok_or_else(|| refused("push-not-available"))?.id();
    let registration = PushRegistration::parse(&body).map_err(refused)?;
    let new = subscription(&call, registration).ok_or_else(|| refused("invalid-subscription"))?;
    let add = |all: &mut Vec<PushSubscription>| {
        all.retain(|it| it.account != new.account || it.url != new.url);
        let own: Vec<_> = (0..)
            .zip(&*all)
            .filter(|(_, it)| it.account == new.account)
            .map(|it| it.0)
            .collect();
        if let Some(oldest) = own.first().filter(|_| own.len() >= MAX_OF_ACCOUNT) {
            all.remove(*oldest);
        }
        all.push(new.clone());
        (all.len() <= MAX_SUBSCRIPTIONS)
            .then_some(())
            .ok_or_else(|| refused("push-not-available"))
    };
    update(&call.session.user, collection, add).await?;
    // DAVx5 does not resolve a relative URL.
    let scheme = if call.request.is_secure { "https" } else { "http" };
    let (authority, id) = (
        call.request.authority().unwrap_or_default(),
        digest(new.url.as_bytes()),
    );
    let mut response = http::empty(StatusCode::NO_CONTENT);
    http::set(
        &mut response,
        LOCATION,
        &format!("{scheme}://{authority}{REGISTRATIONS}{collection}/{id}"),
    );
    http::set(
        &mut response,
        EXPIRES,
        &headers::date(new.expires.as_secs().cast_signed()),
    );
    Ok(response)
}

fn subscription(call: &DavCall, registration: PushRegistration) -> Option<PushSubscription> {
    let decode = |text: &str| BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok();
    target(&WebhookUrl::new(&registration.resource)?, &call.session.config)
        .check()
        .ok()?;
    let latest = (call.session.now() + MAX_LIFETIME).as_secs();
    let expires = registration
        .expires
        .map_or(latest, |it| it.max(0).cast_unsigned().min(latest));
    let subscription = PushSubscription {
        account: call.session.user.account,
        public_key: decode(&registration.public_key)?,
        secret: decode(&registration.secret)?.try_into().ok()?,
        url: registration.resource,
        expires: Timestamp::from_secs(expires),
    };
    // This checks that the key is a point of the curve.
    encryption::encrypt(&subscription, b"").map(|_| subscription)
}

/// The DELETE that ends a subscription. `path` follows [`REGISTRATIONS`].
pub(crate) async fn unsubscribe(user: &User, path: &str) -> Result<Response> {
    let (collection, id) = path.split_once('/').ok_or(DavError::not_found())?;
    let remove = |all: &mut Vec<PushSubscription>| {
        let at = all
            .iter()
            .position(|it| it.account == user.account && digest(it.url.as_bytes()) == id);
        all.remove(at.ok_or(DavError::not_found())?);
        Ok(())
    };
    update(
        user,
        collection.parse().map_err(|_| DavError::not_found())?,
        remove,
    )
    .await?;
    Ok(http::empty(StatusCode::NO_CONTENT))
}
