//! Follows the states that the restricted credentials of an account see, for their push subscriptions.
//!
//! The owner's states also change with hidden mail, so each such credential has a watch of its own. These watches are read only
//! after the owner's states have changed, which happens with every change that a restricted credential can see.

use std::collections::HashMap;

use store::record::jmap::JmapSubscription;

use super::{
    states::{StateWatch, TypeState},
    subscriptions::{UserSubscriptions, is_restricted},
};
use crate::{
    call::JmapCall,
    error::Result,
    login::{JmapLogin, access_with_id},
};

/// The watches by the id of their login.
#[derive(Default)]
pub(super) struct RestrictedWatches(HashMap<String, StateWatch>);

impl RestrictedWatches {
    /// Records the present states for new subscriptions of restricted credentials, so that a change of mail that is hidden from them does
    /// not cause their first push.
    pub(super) async fn begin_new(&mut self, owner: &JmapCall) -> Result<()> {
        owner.client.directory.catch_up().await?;

        for subscription in UserSubscriptions::read(owner).await?.all {
            if is_restricted(owner, &subscription) && !self.0.contains_key(&subscription.login) {
                let mut watch = watch_of(owner, &subscription.login)?;
                watch.changes().await?;
                self.0.insert(subscription.login, watch);
            }
        }
        Ok(())
    }

    /// The changed states of each restricted login among these subscriptions. The watches of other logins end.
    pub(super) async fn changes(
        &mut self,
        owner: &JmapCall,
        subscriptions: &[JmapSubscription],
    ) -> Result<HashMap<String, Vec<TypeState>>> {
        let mut earlier = std::mem::take(&mut self.0);
        let mut changes = HashMap::new();

        for subscription in subscriptions {
            let login = &subscription.login;
            if !is_restricted(owner, subscription) || changes.contains_key(login) {
                continue;
            }
            let mut watch = match earlier.remove(login) {
                Some(watch) => watch,
                None => watch_of(owner, login)?,
            };
            changes.insert(login.clone(), watch.changes().await?);
            self.0.insert(login.clone(), watch);
        }
        Ok(changes)
    }
}

fn watch_of(owner: &JmapCall, login: &str) -> Result<StateWatch> {
    let directory = owner.directory();
    let access = access_with_id(&directory, owner.user, login);
    let login = JmapLogin::of_owner(&directory, owner.user, login.to_owned(), access, owner.peer())?;

    let call = JmapCall::new(owner.context(), owner.admin(), owner.admin().config(), login);
    StateWatch::new(call, None)
}
