//! What a restricted password or token may do. Three checks decide it:
//!
//! - The [`Reader`] leaves out the kinds of collections that the credential does not name, and lowers the level of the others.
//! - [`User::commit`] takes only changes of items in collections that are still writable then.
//! - The mail of a meeting needs the right to send from its author's address, and a new attendee needs the right to send at all.

use std::collections::BTreeSet;

use bytes::Bytes;
use calendar::{Component, Property};
use directory::credentials::access::Access;
use message::EmailAddress;
use store::{
    command::Command,
    read::collection as stored,
    record::collection::{AccessLevel, CollectionKind},
};

use crate::{
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
    scheduling::attendees,
    target::WriteTarget,
    user::User,
};

const ONLY_ITEMS: GroupwareError = GroupwareError::Forbidden(
    "a restricted password or token can change only events, tasks, notes and cards",
);

impl Collection {
    /// Whether the user's account owns it. Unlike [`AccessLevel::Owner`], this also holds for a restricted credential of the owner.
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.access == AccessLevel::Owner || self.shares.iter().any(|(user, _)| *user == self.owner())
    }
}

impl<'r> Reader<'r> {
    /// The same reader, within the restriction of a credential.
    #[must_use]
    pub const fn with_access(self, access: &'r Access) -> Self {
        Self {
            access: Some(access),
            ..self
        }
    }

    /// Whether anybody but its owner can see a collection. [`Collection`] does not tell that to a grantee or a restricted credential.
    pub fn is_shared_or_published(&self, collection: &Collection) -> Result<bool> {
        if !collection.is_own() {
            return Ok(true);
        }

        let (row, _) = stored::collection(self.view, collection.key)?.ok_or(GroupwareError::NotFound)?;
        Ok(!row.shares.is_empty() || row.link.is_some())
    }

    /// The restriction of the credential, if it has one.
    pub(crate) fn restriction(&self) -> Option<&'r Access> {
        self.access.filter(|access| !access.is_unrestricted())
    }

    /// A collection of the account as the credential sees it. A restricted credential is like a grantee: it learns neither the
    /// other grantees nor the public link.
    pub(crate) fn limited(&self, mut collection: Collection) -> Option<Collection> {
        let Some(restriction) = self.restriction() else {
            return Some(collection);
        };

        collection.access = collection.access.min(restriction.collections(collection.kind)?);
        collection.shares = vec![(self.account, collection.access)];
        collection.link = None;
        Some(collection)
    }
}

impl User {
    /// The same user, within the restriction of a credential.
    #[must_use]
    pub fn with_access(mut self, access: Access) -> Self {
        self.access = access;
        self
    }

    /// What the user's credential permits.
    #[must_use]
    pub const fn access(&self) -> &Access {
        &self.access
    }

    /// Checks the commands of a restricted credential. A command that is not named here is refused.
    pub(crate) async fn check_restricted_commit(&self, commands: &[Command]) -> Result<()> {
        let mut changed = BTreeSet::new();
        for command in commands {
            match command {
                Command::PutItem(put) => changed.extend([put.collection]),
                Command::RemoveItem(removal) => changed.extend([removal.collection]),
                Command::MoveItem(moving) => changed.extend([moving.from, moving.to]),
                // The record and the mail of a meeting. They are taken only beside the change of an item.
                Command::Save(_) | Command::Accept(_) => {}
                _ => return Err(ONLY_ITEMS),
            }
        }
        if changed.is_empty() && !commands.is_empty() {
            return Err(ONLY_ITEMS);
        }

        self.read(move |reader| {
            for key in changed {
                reader.open(key)?.require(AccessLevel::Write)?;
            }
            Ok(())
        })
        .await
    }

    /// Checks that the credential may send the mail of a meeting from this address.
    pub(crate) fn check_sending(&self, from: &EmailAddress) -> Result<()> {
        if !self.access.may_send(from) {
            return Err(GroupwareError::Forbidden(
                "this change sends an invitation or an answer, and the password or token may not send from that address",
            ));
        }
        Ok(())
    }

    /// Refuses a new attendee if the credential cannot send, also when no mail leaves now: the owner's next change would invite them.
    pub(crate) async fn check_new_attendees(&self, target: &WriteTarget, data: &Bytes) -> Result<()> {
        if self.access.may_send_at_all() || target.collection.kind == CollectionKind::Contacts {
            return Ok(());
        }

        let collection = target.collection.clone();
        let old = target.item.clone();
        let data = data.clone();
        self.read(move |reader| {
            let wanted = attendees_in(&data)?;
            if wanted.is_empty() {
                return Ok(());
            }

            let known = match old {
                Some(old) => attendees_in(&reader.data(&collection, &old)?)?,
                None => BTreeSet::new(),
            };
            if !wanted.is_subset(&known) {
                return Err(GroupwareError::Forbidden(
                    "adding an attendee counts as sending mail, and the password or token may not send",
                ));
            }
            Ok(())
        })
        .await
    }
}

/// The mail addresses of the attendees in an iCalendar object.
fn attendees_in(data: &[u8]) -> Result<BTreeSet<String>> {
    let event = Component::parse(data)?;
    Ok(attendees(&event).filter_map(Property::address).collect())
}
