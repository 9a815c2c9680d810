//! `PushSubscription/get` and `/set`. RFC 8620 §7.2

use std::time::Duration;

use access::CredentialSecret;
use directory::credentials::sessions::{LIFETIME, remembered_for};
use http_listener::{
    http::JSON,
    push::{Delivery, MAX_LIFETIME, PushMessage, PushOutcome, Urgency, client_keys, is_allowed, vapid_key},
};
use jmap::{
    GetCall, JmapError, JsonObject, MethodArguments, PatchObject, SetCall, no_other_properties,
    parse_utc_date, take_property, utc_date,
};
use message::Timestamp;
use serde_json::{Value, json};
use store::{
    command::{Command, Save},
    key::jmap::JMAP_SUBSCRIPTIONS,
    record::jmap::{JmapSubscription, JmapSubscriptions},
};
use supervision::boxed;
use tokio::sync::OwnedSemaphorePermit;

use super::states::is_bounded;
use crate::{call::JmapCall, error::Result, login};

/// The most push subscriptions of an account. Beyond that, the oldest is replaced.
const MAX_SUBSCRIPTIONS: usize = 16;
const MAX_DEVICE_ID: usize = 255;
/// How long a new subscription counts for the limit of verifications.
const VERIFICATION_PERIOD: Duration = Duration::from_secs(60);

const PROPERTIES: [&str; 4] = ["deviceClientId", "verificationCode", "expires", "types"];

/// The subscriptions of the user while they are changed.
pub(super) struct UserSubscriptions {
    stored: Option<JmapSubscriptions>,
    /// The subscriptions that have not expired and whose login has not ended. Those of idle sessions stay, for reminders and `NewMail`.
    pub(super) all: Vec<JmapSubscription>,
}

impl UserSubscriptions {
    pub(super) async fn read(call: &JmapCall) -> Result<Self> {
        let name = call.user.to_string();
        let stored = call
            .admin()
            .read_saved(JMAP_SUBSCRIPTIONS, call.tenant, &name)
            .await?;
        let (mut all, directory) = (stored.clone().unwrap_or_default().0, call.directory());
        // The next save deletes the subscriptions that are left out here.
        let now = call.admin().clock.earliest();
        all.retain(|it| {
            it.expires > now
                && (is_logged_in(call, it) || access::is_valid_or_idle(&directory, &it.login, now))
        });
        Ok(Self { stored, all })
    }

    /// Saves the subscriptions. Fails if somebody else has changed them since they were read.
    pub(super) async fn save(self, call: &JmapCall) -> Result<()> {
        let (name, new) = (
            call.user.to_string(),
            (!self.all.is_empty()).then_some(JmapSubscriptions(self.all)),
        );
        let save = match &new {
            _ if new == self.stored => return Ok(()),
            Some(new) => Save::new(&JMAP_SUBSCRIPTIONS, call.tenant, &name, new)?,
            None => Save::delete(&JMAP_SUBSCRIPTIONS, call.tenant, &name),
        };
        call.commit(vec![Command::Save(save.replacing(self.stored.as_ref())?)])
            .await
            .map(drop)
    }

    /// Makes room for a new subscription of a restricted credential, which must not displace those of other logins.
    fn make_room_for_restricted(&mut self, call: &JmapCall) -> jmap::Result<()> {
        if call.access().is_unrestricted() || self.all.len() < MAX_SUBSCRIPTIONS {
            return Ok(());
        }

        let Some(oldest) = self.all.iter().position(|it| it.login == call.client.login.id) else {
            let error = format!("the account has {MAX_SUBSCRIPTIONS} push subscriptions of other logins");
            return Err(JmapError::new("overQuota").because(error));
        };
        self.all.remove(oldest);
        Ok(())
    }

    /// The position of the subscription with this id. A client sees only the subscriptions that were made with its own login.
    fn position(&self, call: &JmapCall, id: &str) -> jmap::Result<usize> {
        let is_wanted = |it: &JmapSubscription| it.login == call.client.login.id && id_of(it) == id;
        self.all.iter().position(is_wanted).ok_or(JmapError::not_found())
    }
}

pub(super) fn is_logged_in(call: &JmapCall, subscription: &JmapSubscription) -> bool {
    login::is_valid(&call.directory(), call.user, &subscription.login, call.now())
}

/// Whether a subscription must not get what the owner of the account sees. That includes a subscription whose login has ended.
pub(super) fn is_restricted(call: &JmapCall, subscription: &JmapSubscription) -> bool {
    !login::access_with_id(&call.directory(), call.user, &subscription.login).is_unrestricted()
}

fn id_of(subscription: &JmapSubscription) -> String {
    format!("W{}", subscription.id)
}

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let get = GetCall::parse(&mut args, &PROPERTIES, &|name| matches!(name, "url" | "keys"))?;
    if get.wants("url") || get.wants("keys") {
        return Err(JmapError::forbidden("url and keys are never returned").into());
    }
    let all = UserSubscriptions::read(&call).await?.all;
    let own = all
        .iter()
        .filter(|it| it.login == call.client.login.id)
        .map(|it| {
            json!({
                "id": id_of(it),
                "deviceClientId": it.device_client_id,
                "verificationCode": it.is_verified.then_some(&it.verification_code),
                "expires": utc_date(it.expires),
                "types": it.types,
            })
        });
    Ok(without_states(get.respond_from("", own.collect())?))
}

pub(crate) async fn set(call: JmapCall, args: MethodArguments) -> Result<Value> {
    // Retry on conflicts, because the push sender may remove a subscription at the same time.
    let args = || MethodArguments::new(args.members.clone(), call.created_ids());
    crate::retry_stale(|| try_set(call.clone(), args())).await
}

async fn try_set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (mut set, mut subscriptions) = (
        SetCall::parse(&mut args, "")?,
        UserSubscriptions::read(&call).await?,
    );
    let (verifications, mut unverified) = (call.service().verifications.of(call.user), Vec::new());
    for (creation_id, object) in set.creates() {
        let outcome = create(&call, object).and_then(|new| {
            let permit = verifications.clone().try_acquire_owned();
            let permit = permit.map_err(|_| JmapError::new("rateLimit"))?;
            subscriptions.make_room_for_restricted(&call)?;
            unverified.push((new.clone(), permit));
            let created = json!({"id": id_of(&new), "expires": utc_date(new.expires)});
            subscriptions.all.push(new);
            Ok(created)
        });
        set.created(&creation_id, outcome);
    }
    for (id, patch) in set.updates() {
        let found = subscriptions
            .position(&call, &id)
            .ok()
            .and_then(|at| subscriptions.all.get_mut(at));
        set.updated(
            &id,
            found
                .ok_or(JmapError::not_found())
                .and_then(|it| update(it, patch, &call)),
        );
    }
    for id in set.destroys() {
        let found = subscriptions.position(&call, &id);
        set.destroyed(&id, found.map(|at| drop(subscriptions.all.remove(at))));
    }
    subscriptions
        .all
        .drain(..subscriptions.all.len().saturating_sub(MAX_SUBSCRIPTIONS));
    subscriptions.save(&call).await?;
    for (subscription, permit) in unverified {
        #[expect(
            clippy::disallowed_methods,
            reason = "the verification follows the response, and outlives its connection"
        )]
        tokio::spawn(boxed(send_verification(call.clone(), subscription, permit)));
    }
    Ok(without_states(set.respond("")))
}

fn without_states(mut response: Value) -> Value {
    if let Value::Object(members) = &mut response {
        members.retain(|name, _| !matches!(name.as_str(), "state" | "oldState" | "newState"));
    }
    response
}

fn create(call: &JmapCall, mut object: JsonObject) -> jmap::Result<JmapSubscription> {
    let (object, invalid) = (&mut object, JmapError::invalid_property);
    let device = take_property::<String>(object, "deviceClientId")?.filter(|id| id.len() <= MAX_DEVICE_ID);
    // The URL must use HTTPS, even in an allowed network. RFC 8620 §7.2
    let url = take_property::<String>(object, "url")?.filter(|url| url.starts_with("https://"));
    let url = url.filter(|url| is_allowed(url, call.config()));
    let keys = take_property::<Value>(object, "keys")?.map(|keys| {
        let text = |name| keys.get(name)?.as_str();
        let decoded = text("p256dh")
            .zip(text("auth"))
            .and_then(|(key, secret)| client_keys(key, secret));
        decoded.ok_or_else(|| invalid("keys", "expected p256dh and auth in base64url"))
    });
    if take_property::<String>(object, "verificationCode")?.is_some() {
        return Err(invalid(
            "verificationCode",
            "the server sends the code to the URL",
        ));
    }
    let subscription = JmapSubscription {
        id: call.admin().ids.id(),
        login: call.client.login.id.clone(),
        device_client_id: device.ok_or_else(|| invalid("deviceClientId", "expected a short text"))?,
        url: url.ok_or_else(|| invalid("url", "expected an https URL of a public server"))?,
        keys: keys.transpose()?,
        verification_code: CredentialSecret::generate("").0,
        is_verified: false,
        expires: take_expires(object, call)?,
        types: take_types(object)?,
    };
    no_other_properties(object).map(|()| subscription)
}

fn update(
    subscription: &mut JmapSubscription,
    PatchObject(mut patch): PatchObject,
    call: &JmapCall,
) -> jmap::Result<Value> {
    let (mut new, mut changed) = (subscription.clone(), Value::Null);
    if let Some(code) = take_property::<String>(&mut patch, "verificationCode")? {
        // Hashes are compared in constant time.
        if blake3::hash(code.as_bytes()) != blake3::hash(new.verification_code.as_bytes()) {
            return Err(JmapError::invalid_property(
                "verificationCode",
                "the code is wrong",
            ));
        }
        new.is_verified = true;
    }
    if patch.contains_key("expires") {
        new.expires = take_expires(&mut patch, call)?;
        changed = json!({"expires": utc_date(new.expires)});
    }
    if patch.contains_key("types") {
        new.types = take_types(&mut patch)?;
    }
    no_other_properties(&patch)?;
    *subscription = new;
    Ok(changed)
}

/// The longest lifetime of a subscription. For a browser it is the idle timeout of its session. Only a push wakes a browser whose
/// app is closed, so through a quiet week it cannot renew anything.
fn max_lifetime(call: &JmapCall) -> Duration {
    let directory = call.directory();
    let session = directory.access.credentials.get(&call.client.login.id);
    match session.filter(|credential| credential.record.is_session()) {
        Some(session) => remembered_for(&directory, session).map_or(LIFETIME, |idle| idle.max(MAX_LIFETIME)),
        None => MAX_LIFETIME,
    }
}

fn take_expires(object: &mut JsonObject, call: &JmapCall) -> jmap::Result<Timestamp> {
    let latest = call.now() + max_lifetime(call);
    let given =
        take_property::<String>(object, "expires")?.map_or(Some(latest), |text| parse_utc_date(&text));
    given
        .map(|it| it.min(latest))
        .ok_or_else(|| JmapError::invalid_property("expires", "expected a UTCDate"))
}

fn take_types(object: &mut JsonObject) -> jmap::Result<Option<Vec<String>>> {
    let types: Option<Vec<String>> = take_property(object, "types")?;
    is_bounded(types.as_deref())
        .then_some(types)
        .ok_or_else(|| JmapError::invalid_property("types", "too long"))
}

/// Pushes the verification code of a new subscription. If the push is lost, the client creates another subscription.
async fn send_verification(call: JmapCall, subscription: JmapSubscription, _permit: OwnedSemaphorePermit) {
    let verification = json!({
        "@type": "PushVerification",
        "pushSubscriptionId": id_of(&subscription),
        "verificationCode": subscription.verification_code,
    });
    // High urgency, because nothing else is pushed until the client has answered.
    let delivery = Delivery::new(Urgency::High);
    if let Err(why) = send(&call, &subscription, &verification, delivery).await {
        tracing::warn!(target: "angarium::web", %why, "cannot verify a push subscription");
    }
    // Drop the call before sleeping: it holds a reference to the store, which would delay a shutdown.
    drop(call);
    tokio::time::sleep(VERIFICATION_PERIOD).await;
}

pub(super) async fn send(
    call: &JmapCall,
    subscription: &JmapSubscription,
    content: &Value,
    delivery: Delivery<'_>,
) -> Result<PushOutcome> {
    let (admin, text) = (call.admin(), content.to_string());
    let message = PushMessage {
        url: &subscription.url,
        keys: subscription
            .keys
            .as_ref()
            .map(|(key, secret)| (key.as_slice(), secret)),
        topic: None,
        content_type: JSON,
        text: &text,
    };
    let (key, pool) = (vapid_key(admin, call.tenant).await?, &call.context().web);
    Ok(message
        .send_as(delivery, admin, pool, &admin.config(), &key)
        .await)
}
