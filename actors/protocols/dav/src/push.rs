//! WebDAV Push: a client subscribes to a calendar or address book with the URL of its push service (RFC 8030), and is sent a
//! message after each change. `sender` sends them.

mod sender;

use data_encoding::BASE64URL_NOPAD;
use dav::{
    headers,
    push::{PUSH, PushRegistration},
    xml::Xml,
};
use directory::credentials::provenance::{self, provenance_name};
use groupware::{AccessLevel, User, retry};
use http_listener::{
    http::{self, Response},
    push::{MAX_LIFETIME, client_keys, is_allowed},
};
use hyper::{
    StatusCode,
    header::{EXPIRES, LOCATION},
};
use message::{MailboxId, Timestamp};
use store::{
    command::{Command, Save},
    key::collection::PUSH_SUBSCRIPTIONS,
    record::collection::{PushSubscription, PushSubscriptions},
};

pub use self::sender::PushSender;
use crate::{
    call::DavCall,
    error::{DavError, Result},
};

/// The start of the URL with which a client ends a subscription.
pub(crate) const REGISTRATIONS: &str = "/dav/push/";

/// The most push subscriptions to one collection: for one account, whose oldest is then replaced, and in total.
const MAX_OF_ACCOUNT: usize = 8;
const MAX_SUBSCRIPTIONS: usize = 100;

/// A short hash that identifies a collection or subscription without revealing anything about it. RFC 8030 §5.4 allows 32 characters.
fn digest(octets: &[u8]) -> String {
    BASE64URL_NOPAD.encode(blake3::hash(octets).as_bytes().split_at(16).0)
}

pub(crate) fn topic(collection: MailboxId) -> String {
    digest(collection.as_bytes())
}

/// The name of the store record that says which credential has created a push subscription. The record expires with the subscription.
fn maker_name(collection: MailboxId, subscription: &PushSubscription) -> String {
    let id = format!("{collection}/{}", digest(subscription.url.as_bytes()));
    provenance_name(subscription.account, "dav-push", id)
}

/// Changes the subscriptions to a collection, and drops those that have expired. `maker` records who has made a new one.
async fn update(
    user: &User,
    collection: MailboxId,
    maker: Option<Command>,
    change: impl Fn(&mut Vec<PushSubscription>) -> Result<()>,
) -> Result<()> {
    let (node, name) = (&user.groupware.node, collection.to_string());
    retry(|| async {
        let old = node.read_saved(PUSH_SUBSCRIPTIONS, user.tenant, &name).await?;
        let mut new = old.clone().unwrap_or_default().0;
        new.retain(|it| it.expires > node.clock.earliest());
        let mut dropped = new.clone();
        if let Err(refusal) = change(&mut new) {
            return Ok(Err(refusal));
        }

        dropped.retain(|it| !new.contains(it));
        let forget = |it| provenance::removal(user.tenant, &maker_name(collection, it));
        let mut commands = Vec::from_iter(dropped.iter().map(forget));
        commands.extend(maker.clone());

        let save = Save::new(&PUSH_SUBSCRIPTIONS, user.tenant, &name, &PushSubscriptions(new))?;
        commands.push(Command::Save(save.replacing(old.as_ref())?));
        user.commit(commands).await?;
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

    let user = &call.session.user;
    let credential = user
        .credential()
        .ok_or_else(|| refused("push-not-available"))?
        .clone();
    let name = maker_name(collection, &new);
    let maker = provenance::record(
        &user.groupware.node,
        user.tenant,
        &name,
        credential,
        Some(new.expires),
    )
    .await?;
    update(user, collection, maker, add).await?;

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
    let (public_key, secret) = client_keys(&registration.public_key, &registration.secret)?;
    let latest = (call.session.now() + MAX_LIFETIME).as_secs();
    let expires = registration
        .expires
        .map_or(latest, |it| it.max(0).cast_unsigned().min(latest));
    is_allowed(&registration.resource, &call.session.config).then_some(PushSubscription {
        account: call.session.user.account,
        public_key,
        secret,
        url: registration.resource,
        expires: Timestamp::from_secs(expires),
    })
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
        None,
        remove,
    )
    .await?;
    Ok(http::empty(StatusCode::NO_CONTENT))
}
