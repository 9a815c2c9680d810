//! Which collection of a kind is the default: the one that gets invitations, and new items for which no other is named.
//!
//! An account begins with the collections of [`CollectionKind::default_name`]. Choosing another default marks the new and the
//! former one in one command. Choices at the same time, or a node of an older version, can still leave a kind with two defaults
//! or none. [`User::collections`] repairs that.

use store::{
    command::{ChangeCollection, CollectionChange, Command},
    record::collection::{AccessLevel, CollectionKind},
};

use crate::{
    collections::usual,
    error::{GroupwareError, Result},
    reader::{Collection, DISPLAY_NAME, PropertyChanges},
    user::User,
};

/// Properties whose names have this prefix belong to the account. Its default collection keeps them, and passes them on to the next
/// default.
pub const HOME_PREFIX: &str = "home ";

/// The property that says whether a collection is the default. Without it, the collection's name decides.
pub(crate) const DEFAULT_MARK: &str = "default";
const CHOSEN: &str = "yes";
pub(crate) const NOT_CHOSEN: &str = "no";

impl Collection {
    /// Whether it is its owner's default collection of its kind.
    #[must_use]
    pub fn is_default(&self) -> bool {
        match self.property(DEFAULT_MARK) {
            Some(mark) => mark == CHOSEN,
            None => self.name == self.kind.default_name(),
        }
    }

    /// Checks that the user can make this collection the default of its kind.
    pub fn check_choosable(&self) -> Result<()> {
        self.require(AccessLevel::Owner)?;
        self.require(AccessLevel::Write)?;

        let (_, component) = usual(self.kind);
        if component.is_some_and(|needed| !self.components.iter().any(|it| it == needed)) {
            return Err(GroupwareError::Forbidden("a default calendar must accept events"));
        }
        Ok(())
    }
}

impl User {
    /// The user's default collection of a kind.
    pub async fn default_collection(&self, kind: CollectionKind) -> Result<Collection> {
        let all = self.collections().await?;
        let default = self.default_among(&all, kind);
        default.cloned().ok_or(GroupwareError::NotFound)
    }

    /// Makes a collection the default of its kind. The former default stays, and can then be deleted.
    pub async fn choose_default(&self, collection: &Collection) -> Result<()> {
        collection.check_choosable()?;
        let former = self.default_collection(collection.kind).await?;
        if former.key == collection.key {
            return Ok(());
        }

        let mut of_new = mark(CHOSEN);
        let mut of_former = mark(NOT_CHOSEN);
        for (name, value) in &former.properties {
            if name.starts_with(HOME_PREFIX) {
                of_new.push((name.clone(), Some(value.clone())));
                of_former.push((name.clone(), None));
            }
        }

        let commands = vec![changing(collection, of_new), changing(&former, of_former)];
        self.commit(commands).await.map(drop)
    }

    /// The commands that give the user exactly one default collection of each kind (calendar, address book and so on). Empty if nothing
    /// needs repair.
    pub(crate) fn repair_defaults(&self, all: &[Collection]) -> Vec<Command> {
        let mut commands = Vec::new();
        for kind in CollectionKind::ALL {
            let Some(default) = self.default_among(all, kind) else {
                let properties = [(DISPLAY_NAME.to_owned(), usual(kind).0.to_owned())];
                let create = self.new_collection(kind, kind.default_name(), properties.into());
                commands.push(Command::CreateCollection(create));
                continue;
            };

            for own in all
                .iter()
                .filter(|it| it.owner() == self.account && it.kind == kind)
            {
                let should_be_default = own.key == default.key;
                if own.is_default() != should_be_default {
                    let value = if should_be_default { CHOSEN } else { NOT_CHOSEN };
                    commands.push(changing(own, mark(value)));
                }
            }
        }
        commands
    }

    /// The user's chosen collection of a kind, or else the one with the default name.
    fn default_among<'c>(&self, all: &'c [Collection], kind: CollectionKind) -> Option<&'c Collection> {
        let own = || all.iter().filter(|it| it.owner() == self.account);
        let chosen = own().find(|it| it.kind == kind && it.property(DEFAULT_MARK) == Some(CHOSEN));
        chosen.or_else(|| own().find(|it| it.name == kind.default_name() && it.kind.shares_names_with(kind)))
    }
}

fn mark(value: &str) -> PropertyChanges {
    vec![(DEFAULT_MARK.to_owned(), Some(value.to_owned()))]
}

/// The command that changes the owner's properties of a collection.
fn changing(collection: &Collection, changes: PropertyChanges) -> Command {
    Command::ChangeCollection(ChangeCollection {
        collection: collection.key,
        change: CollectionChange::Properties(collection.owner(), changes),
    })
}
