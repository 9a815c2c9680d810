//! Creating, changing, sharing and deleting collections.

use data_encoding::BASE64URL_NOPAD;
use directory::credentials::{access::Access, made};
use message::id::{AccountId, MailboxId};
use store::{
    command::{ChangeCollection, CollectionChange, Command, CreateCollection},
    key::mailbox::MailboxKey,
    read::collection as stored,
    record::collection::{AccessLevel, CollectionKind, Properties},
};

use crate::{
    defaults::{DEFAULT_MARK, NOT_CHOSEN},
    error::{GroupwareError, Result},
    reader::{Collection, PropertyChanges, is_name, link_token},
    user::{Groupware, User, retry},
};

/// The iCalendar components that a collection can accept.
const COMPONENTS: [&str; 4] = ["VEVENT", "VTODO", "VJOURNAL", "VFREEBUSY"];

/// The display name of the default collection of a kind, and the component that such collections usually accept.
pub(crate) const fn usual(kind: CollectionKind) -> (&'static str, Option<&'static str>) {
    match kind {
        CollectionKind::Calendar => ("Calendar", Some("VEVENT")),
        CollectionKind::Tasks => ("Tasks", Some("VTODO")),
        CollectionKind::Contacts => ("Contacts", None),
        CollectionKind::Notes => ("Notes", Some("VJOURNAL")),
        CollectionKind::Files => ("Files", None),
    }
}

impl Groupware {
    /// Resolves the token of a public link to its collection (such as a calendar), and to a guest user who may read only that collection.
    pub async fn by_link(&self, token: &str) -> Result<(User, Collection)> {
        let octets = BASE64URL_NOPAD.decode(token.as_bytes()).unwrap_or_default();
        let (&[owner, id, secret], []) = octets.as_chunks::<16>() else {
            return Err(GroupwareError::NotFound);
        };
        let (owner, id) = (AccountId::from_bytes(owner), MailboxId::from_bytes(id));
        let mut guest = self.guest_of(owner)?;
        let key = MailboxKey::new(guest.tenant, owner, id);
        guest.link = Some(key);
        let directory = self.directory.snapshot();
        let found = guest.read(move |reader| {
            let link = stored::collection(reader.view, key)?.and_then(|(row, _)| row.link);
            // Hashes are compared in constant time.
            if link.is_none_or(|link| blake3::hash(&link) != blake3::hash(&secret)) {
                return Err(GroupwareError::NotFound);
            }
            Ok((reader.open(key)?, reader.collection_link(&directory, key)?))
        });
        let (collection, link) = found.await?;
        Ok((guest.following(link)?, collection))
    }

    /// Builds a guest user, still without rights, for the visitors of an owner's public links. Fails if the owner is suspended.
    pub(crate) fn guest_of(&self, owner: AccountId) -> Result<User> {
        let mut guest = self.user(owner)?;
        if self.directory.is_suspended(owner) {
            return Err(GroupwareError::NotFound);
        }
        // Give all guests of an owner one made-up account id, so that they share a part of the thread pool and cannot use up the owner's
        // part.
        guest.account = AccountId::from_bytes(owner.to_bytes().map(|octet| !octet));
        Ok(guest)
    }
}

impl User {
    /// The user's own collections, then those that are shared with the user. The default ones are created if they are missing.
    pub async fn collections(&self) -> Result<Vec<Collection>> {
        if self.access.is_unrestricted() {
            return self.collections_with_defaults().await;
        }

        // A restricted password or token does not see all default collections and may create none, so create the missing ones with full
        // access.
        let account = self.clone().with_access(Access::FULL);
        Box::pin(account.collections_with_defaults()).await?;
        self.read(|reader| reader.collections()).await
    }

    async fn collections_with_defaults(&self) -> Result<Vec<Collection>> {
        retry(|| async {
            let all = self.read(|reader| reader.collections()).await?;
            let repairs = self.repair_defaults(&all);
            if repairs.is_empty() || self.link.is_some() {
                return Ok(all);
            }
            // Start again and read the default collections, whether this request or a concurrent one has created them.
            match self.commit(repairs).await {
                Ok(_) | Err(GroupwareError::Exists) => Err(GroupwareError::Raced),
                Err(error) => Err(error),
            }
        })
        .await
    }

    /// The collection with an id, if the user has access to it.
    pub async fn collection(&self, id: MailboxId) -> Result<Collection> {
        self.read(move |reader| reader.collection(id)).await
    }

    /// Creates a collection. Without `components` it accepts the one that is usual for its kind.
    pub async fn create_collection(
        &self,
        kind: CollectionKind,
        name: &str,
        components: Option<Vec<String>>,
        properties: Properties,
    ) -> Result<Collection> {
        // CalDAV reserves the names `inbox` and `outbox` in the calendar home. RFC 6638 §2
        let is_reserved =
            kind.shares_names_with(CollectionKind::Calendar) && matches!(name, "inbox" | "outbox");
        if !is_name(name) || is_reserved {
            return Err(GroupwareError::BadName);
        }
        let mut create = self.new_collection(kind, name, properties);
        // The name of a former default is free once that is deleted. Reusing it does not make the new collection the default.
        if name == kind.default_name() {
            let properties = &mut create.properties;
            properties.insert(DEFAULT_MARK.to_owned(), NOT_CHOSEN.to_owned());
        }
        if let Some(wanted) = components.filter(|_| !create.components.is_empty()) {
            let known = COMPONENTS.map(str::to_owned).into_iter();
            create.components = known.filter(|known| wanted.contains(known)).collect();
            if create.components.is_empty() {
                return Err(calendar::CalendarError::Unsupported(wanted.join(", ")).into());
            }
        }
        // Listing creates any missing default collections. That comes first, so that their names are taken.
        self.collections().await?;
        let id = create.collection.mailbox;
        self.commit(vec![Command::CreateCollection(create)]).await?;
        self.collection(id).await
    }

    pub(crate) fn new_collection(
        &self,
        kind: CollectionKind,
        name: &str,
        properties: Properties,
    ) -> CreateCollection {
        CreateCollection {
            collection: MailboxKey::new(self.tenant, self.account, self.groupware.node.ids.id()),
            kind,
            name: name.to_owned(),
            components: Vec::from_iter(usual(kind).1.map(str::to_owned)),
            properties,
        }
    }

    /// Sets and removes properties. Properties that a grantee sets are seen by nobody else.
    pub async fn change_collection(&self, collection: &Collection, changes: PropertyChanges) -> Result<()> {
        let change = CollectionChange::Properties(self.account, changes);
        self.change(collection.key, change).await
    }

    /// Deletes a collection. A grantee only gives up its access.
    pub async fn delete_collection(&self, collection: &Collection) -> Result<()> {
        let change = match collection.owner() == self.account {
            true if collection.is_default() => {
                return Err(GroupwareError::Forbidden(
                    "a default collection cannot be deleted; choose another default first",
                ));
            }
            true => CollectionChange::Delete,
            false => CollectionChange::Share(self.account, None),
        };
        self.change(collection.key, change).await
    }

    /// Gives another account of the tenant access to a collection, or revokes the access.
    pub async fn share(
        &self,
        collection: &Collection,
        grantee: AccountId,
        access: Option<AccessLevel>,
    ) -> Result<()> {
        let key = collection.require(AccessLevel::Owner)?;
        self.change(key, CollectionChange::Share(grantee, access)).await
    }

    /// Makes a new public link and returns its token, or removes the link. An earlier one ends in both cases.
    pub async fn publish(&self, collection: &Collection, is_public: bool) -> Result<Option<String>> {
        let key = collection.require(AccessLevel::Owner)?;
        let secret: Option<[u8; 16]> = is_public.then(rand::random);

        let mut commands = vec![Command::ChangeCollection(ChangeCollection {
            collection: key,
            change: CollectionChange::Link(secret),
        })];
        if let Some(secret) = secret {
            commands.extend(self.record_maker(&made::collection_link(key, &secret)).await?);
        }
        self.commit(commands).await?;
        Ok(secret.map(|secret| link_token(key, &secret)))
    }

    /// Makes the user's credential the maker of the public link, which resumes a paused link. Returns the token of the link.
    pub async fn confirm_link(&self, collection: &Collection) -> Result<String> {
        let key = collection.require(AccessLevel::Owner)?;
        let row = self
            .read(move |reader| Ok(stored::collection(reader.view, key)?))
            .await?;
        let secret = row
            .and_then(|(row, _)| row.link)
            .ok_or(GroupwareError::NotFound)?;

        let record = self.record_maker(&made::collection_link(key, &secret)).await?;
        let record = record.ok_or(GroupwareError::Forbidden(
            "who confirms the link cannot be recorded",
        ))?;
        self.commit(vec![record]).await?;
        Ok(link_token(key, &secret))
    }

    async fn change(&self, collection: MailboxKey, change: CollectionChange) -> Result<()> {
        let change = Command::ChangeCollection(ChangeCollection { collection, change });
        self.commit(vec![change]).await.map(drop)
    }
}
