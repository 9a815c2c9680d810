//! Finds an event by its UID, and knows whose copy it is.
//!
//! An event belongs to the owner of its calendar, unless somebody else has planned it there as its organizer.

use message::AccountId;
use store::record::collection::{AccessLevel, CollectionKind, Item};

use crate::{
    error::Result,
    reader::{Collection, Reader},
};

/// Property on an item. It holds the id of the item's calendar, a space, and the id of the account that has planned it there. The
/// calendar's id is included so that a copy of the item does not pass for the original.
pub(crate) const PLANNER: &str = "planner";

impl Collection {
    /// The account that sends and receives the event's invitations and replies: the writer who has organized it, else the owner.
    pub fn holder_of(&self, item: &Item) -> AccountId {
        let mark = item.properties.get(PLANNER).and_then(|mark| mark.split_once(' '));
        let planner = mark.filter(|(id, _)| *id == self.id().to_string());
        planner
            .and_then(|(_, account)| account.parse().ok())
            .unwrap_or(self.owner())
    }

    /// The value of the property [`PLANNER`] that says that `account` has planned an event in this calendar.
    pub(crate) fn planner_mark(&self, account: AccountId) -> String {
        format!("{} {account}", self.id())
    }
}

impl Reader<'_> {
    /// The collections of an account that are of some kinds, as far as the user can read them.
    pub(crate) fn collections_of(
        &self,
        owner: AccountId,
        kinds: &[CollectionKind],
    ) -> Result<Vec<Collection>> {
        let mut collections = self.collections()?;
        collections
            .retain(|it| it.owner() == owner && kinds.contains(&it.kind) && it.access >= AccessLevel::Read);
        Ok(collections)
    }

    /// The events and tasks with a UID that the user can read, the own ones first. Those of subscriptions do not count.
    pub(crate) fn copies(&self, uid: &str) -> Result<Vec<(Collection, Item)>> {
        let mut copies = Vec::new();
        for collection in self.collections()? {
            if matches!(collection.kind, CollectionKind::Calendar | CollectionKind::Tasks)
                && collection.access >= AccessLevel::Read
                && !collection.is_subscribed()
                && let Some(item) = self.item_by_uid(&collection, uid)?
                && !collection.hides(&item)
            {
                copies.push((collection, item));
            }
        }
        Ok(copies)
    }
}
