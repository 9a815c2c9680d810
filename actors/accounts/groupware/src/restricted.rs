//! What a restricted password or token may do. Three checks decide it:
//!
//! - The [`Reader`] leaves out the kinds of collections that the credential does not name, and lowers the level of the others.
//! - [`User::commit`] accepts only changes of items in collections that are still writable after that.
//! - The mail of a meeting needs the right to send from its author's address. So does a new attendee or organizer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use calendar::{Component, Property};
use directory::credentials::access::Access;
use message::{AccountId, EmailAddress};
use store::{
    command::Command,
    read::collection as stored,
    record::collection::{AccessLevel, CollectionKind},
};

use crate::{
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
    scheduling::Scheduling,
    target::WriteTarget,
    user::User,
};

const ONLY_ITEMS: GroupwareError = GroupwareError::Forbidden(
    "a restricted password or token can change only events, tasks, notes and cards",
);

impl Collection {
    /// Whether the user's account owns the collection. Unlike [`AccessLevel::Owner`], this also holds for a restricted credential of
    /// the owner.
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.access == AccessLevel::Owner || self.shares.iter().any(|(user, _)| *user == self.owner())
    }
}

impl<'r> Reader<'r> {
    /// Returns the reader limited by the restriction of a credential.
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
    /// Returns the user limited by the restriction of a credential.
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
                // These commands save a meeting's record and queue its mail. They are allowed only together with the change of an item.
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

    /// Treats a new attendee or organizer as sending, also when no mail leaves now: the owner's next change would invite that
    /// attendee, and the owner's answer would go to that organizer. So is a change of SCHEDULE-AGENT, which turns a person's mail
    /// on or off.
    pub(crate) async fn check_new_people(&self, target: &WriteTarget, data: &Bytes) -> Result<()> {
        if self.access.is_unrestricted() || target.collection.kind == CollectionKind::Contacts {
            return Ok(());
        }

        let user = self.clone();
        let collection = target.collection.clone();
        let old = target.item.clone();
        let data = data.clone();
        self.read(move |reader| {
            let new = Component::parse(&data)?;
            if addresses(&new, "ATTENDEE").is_empty() {
                return Ok(());
            }

            if let Some(old) = old {
                let old = Component::parse(&reader.data(&collection, &old)?)?;
                if !has_new_people(&old, &new) {
                    return Ok(());
                }
            }

            if !user.may_send_for(&new, collection.owner()) {
                return Err(GroupwareError::Forbidden(
                    "adding an attendee, or changing the organizer or SCHEDULE-AGENT, counts as sending mail, and the password or \
                     token may not send from the address that the meeting uses",
                ));
            }
            Ok(())
        })
        .await
    }

    /// Whether the credential may send from every address that later mail about an event can come from. `owner` has the
    /// calendar. May block.
    fn may_send_for(&self, event: &Component, owner: AccountId) -> bool {
        let holders = [owner, self.account].map(|account| Scheduling::new(self, account));
        let own_addresses = |role| {
            let mut found = addresses(event, role);
            found.retain(|address| holders.iter().any(|holder| holder.owns(address)));
            found
        };

        // Invitations come from the organizer, and answers from the invited address.
        let mut authors = own_addresses("ORGANIZER");
        if authors.is_empty() && !addresses(event, "ORGANIZER").is_empty() {
            authors = own_addresses("ATTENDEE");
        }

        // A client gives an event without an organizer the main address when the user next saves it.
        if authors.is_empty() {
            let directory = self.groupware.directory.snapshot();
            return directory
                .address(self.account)
                .is_some_and(|main| self.access.may_send(main));
        }
        authors
            .iter()
            .all(|author| EmailAddress::parse_utf8(author).is_ok_and(|author| self.access.may_send(&author)))
    }
}

/// The mail addresses in the properties ATTENDEE or ORGANIZER of all instances.
fn addresses(event: &Component, role: &str) -> BTreeSet<String> {
    let lines = event.entries().flat_map(|entry| entry.all(role));
    lines.filter_map(Property::address).collect()
}

/// The value and the parameters TZID and RANGE of a RECURRENCE-ID. `None` stands for the series.
type InstanceId<'e> = Option<(&'e str, Option<&'e str>, Option<&'e str>)>;

/// An ATTENDEE or ORGANIZER, as far as the line decides who gets mail.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Participant {
    role: &'static str,
    address: String,
    /// SCHEDULE-AGENT in upper case. RFC 6638 §7.1
    agent: String,
}

/// Whether any instance has a participant that it did not have before. An instance without an entry has those of the series.
fn has_new_people(old: &Component, new: &Component) -> bool {
    let before = participants(old);
    let after = participants(new);
    let nobody = BTreeSet::new();

    before.keys().chain(after.keys()).any(|instance| {
        let known = before.get(instance).or_else(|| before.get(&None));
        let present = after.get(instance).or_else(|| after.get(&None));
        present.is_some_and(|present| !present.is_subset(known.unwrap_or(&nobody)))
    })
}

fn participants(event: &Component) -> BTreeMap<InstanceId<'_>, BTreeSet<Participant>> {
    let mut instances: BTreeMap<InstanceId<'_>, BTreeSet<Participant>> = BTreeMap::new();
    for entry in event.entries() {
        let id = entry
            .get("RECURRENCE-ID")
            .map(|it| (it.value(), it.param("TZID"), it.param("RANGE")));
        let people = instances.entry(id).or_default();

        for role in ["ATTENDEE", "ORGANIZER"] {
            for line in entry.all(role) {
                let agent = line
                    .param("SCHEDULE-AGENT")
                    .unwrap_or("SERVER")
                    .to_ascii_uppercase();
                people.extend(line.address().map(|address| Participant { role, address, agent }));
            }
        }
    }
    instances
}
