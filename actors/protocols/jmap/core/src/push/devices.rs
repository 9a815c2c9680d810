//! Pushes messages other than changes of state, for work that no request has started.

use std::net::{Ipv4Addr, SocketAddr};

use directory::credentials::access::Access;
use http_listener::push::{Delivery, PushOutcome, Urgency};
use message::AccountId;
use runtime::admin::AdminContext;
use serde_json::Value;
use store::record::jmap::JmapSubscription;

use super::subscriptions::{UserSubscriptions, is_logged_in, is_restricted, send};
use crate::{call::JmapCall, error::Result, login::JmapLogin, service::JmapContext};

/// A verified push subscription whose log-in is valid, or only idle.
pub struct PushDevice {
    call: JmapCall,
    subscription: JmapSubscription,
}

impl PushDevice {
    /// The devices of an account that have asked for a type by its name. Subscriptions of restricted credentials are left out: the
    /// messages may be about any mail or event, and a program that takes a reminder would suppress its fallback mail.
    ///
    /// # Errors
    /// Fails if the push subscriptions cannot be read.
    pub async fn all(admin: &AdminContext, account: AccountId, wanted: &str) -> Result<Vec<Self>> {
        if !admin.config().web.jmap {
            return Ok(Vec::new());
        }
        let call = call_of_owner(admin.service::<JmapContext>()?, admin, account).await?;

        let mut all = UserSubscriptions::read(&call).await?.all;
        all.retain(|it| it.is_verified && it.types.iter().flatten().any(|name| name == wanted));
        all.retain(|it| !is_restricted(&call, it));
        Ok(all
            .into_iter()
            .map(|subscription| Self {
                call: call.clone(),
                subscription,
            })
            .collect())
    }

    /// The device's own id (`deviceClientId`), which stays the same when the client renews the subscription.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.subscription.device_client_id
    }

    /// Whether messages may have private content: the push service cannot read them, and the session is not idle.
    #[must_use]
    pub fn is_trusted(&self) -> bool {
        self.subscription.keys.is_some() && is_logged_in(&self.call, &self.subscription)
    }

    /// Pushes with high urgency, and returns whether the push service has taken the message. A subscription that the service no
    /// longer knows is removed.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn push(&self, message: &Value) -> Result<bool> {
        let outcome = self.push_as(message, Delivery::new(Urgency::High)).await?;
        Ok(outcome == PushOutcome::Accepted)
    }

    pub(super) async fn push_as(&self, message: &Value, delivery: Delivery<'_>) -> Result<PushOutcome> {
        let outcome = send(&self.call, &self.subscription, message, delivery).await?;
        if outcome == PushOutcome::Refused {
            let mut subscriptions = UserSubscriptions::read(&self.call).await?;
            subscriptions.all.retain(|other| other.id != self.subscription.id);
            // Saving fails if a client has changed its subscriptions meanwhile. Then the next push removes the refused
            // subscription.
            drop(subscriptions.save(&self.call).await);
        }
        Ok(outcome)
    }
}

pub(super) async fn call_of_owner(
    context: &JmapContext,
    admin: &AdminContext,
    account: AccountId,
) -> Result<JmapCall> {
    let nobody = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    context.directory.catch_up().await?;
    let snapshot = context.directory.snapshot();
    let login = JmapLogin::of_owner(&snapshot, account, String::new(), Access::FULL, nobody)?;
    // A session that is not loaded would count as ended, and lose its subscriptions.
    snapshot.require_loaded(login.tenant)?;
    Ok(JmapCall::new(context, admin, admin.config(), login))
}
