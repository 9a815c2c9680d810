//! What all writes of items have in common: their options, the checks before them, and their result.

use message::mailbox::{ModSeq, Uid};
use operation_schema::Problem;
use store::{
    apply::Outcome,
    command::{Command, PutItem, RemoveItem},
    key::mailbox::MailboxKey,
    read::collection as stored,
    record::collection::{AccessLevel, Etag, Item},
};

use crate::{
    error::{GroupwareError, Result},
    locks::LockTable,
    reader::{Collection, Reader},
    user::User,
};

/// How an item is written.
#[derive(Clone, Debug, Default)]
pub struct WriteOptions {
    /// What must hold for the item; for a move or copy, for its source.
    pub condition: Precondition,
    /// The tokens of locks that the client has submitted.
    pub lock_tokens: Vec<String>,
    /// Whether attendees or the organizer are told.
    pub sending: Sending,
    /// Names the device that writes. `put` stores the name as the item's property [`WRITER`](crate::WRITER), until the content is
    /// changed again.
    pub writer: Option<String>,
}

/// What must hold for an item at the moment at which it is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Precondition {
    /// The write has no precondition.
    #[default]
    Any,
    /// The item must not exist.
    Absent,
    /// The item must exist.
    Present,
    /// The item must have this ETag.
    Etag(Etag),
    /// The item must have this Schedule-Tag.
    ScheduleTag(Etag),
}

impl Precondition {
    pub(crate) fn check(self, item: Option<&Item>) -> Result<()> {
        let holds = match self {
            Self::Any => true,
            Self::Absent => item.is_none(),
            Self::Present => item.is_some(),
            Self::Etag(etag) => item.is_some_and(|item| item.etag == etag),
            Self::ScheduleTag(tag) => item.is_some_and(|item| item.schedule_tag == Some(tag)),
        };
        holds.then_some(()).ok_or(GroupwareError::ConditionFailed)
    }
}

/// Whether a change of an event sends invitations, replies and cancellations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sending {
    /// The server sends the scheduling mail.
    #[default]
    Send,
    /// The server sends no scheduling mail: the event is imported, or the client sends the mail itself.
    Nothing,
}

/// An item as a write has left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The id of the item in its collection.
    pub id: Uid,
    /// The item's ETag after the write.
    pub etag: Etag,
    /// The item's Schedule-Tag after the write. Only items with an ORGANIZER have one.
    pub schedule_tag: Option<Etag>,
    /// The MODSEQ of the change.
    pub modseq: ModSeq,
    /// Whether the write has created the item, because its name was unused.
    pub is_new: bool,
    /// Whether the client's bytes were stored unchanged, so that the client may be told the ETag. RFC 4791 §5.3.4
    pub is_verbatim: bool,
}

impl Written {
    /// The result of a command that has written an item; `given` is the ETag of the client's bytes.
    pub(crate) fn of(outcome: &Outcome, given: Etag) -> Result<Self> {
        let Outcome::ItemWritten(item) = outcome else {
            return Err(Problem::failed("the store has written no item").into());
        };
        Ok(Self {
            id: item.id,
            etag: item.etag,
            schedule_tag: item.schedule_tag,
            modseq: item.modseq,
            is_new: item.is_new,
            is_verbatim: item.etag == given,
        })
    }
}

/// A path that the user may write to, as it was read.
pub(crate) struct WriteTarget {
    pub(crate) collection: Collection,
    pub(crate) parent: Uid,
    pub(crate) name: String,
    /// The item that is at the path now, if any.
    pub(crate) item: Option<Item>,
    pub(crate) locks: LockTable,
    /// The UID of the series from which the new item is split off.
    pub(crate) split_from: Option<String>,
}

impl WriteTarget {
    /// Reads the item at a path, and checks that the user has write access at this moment.
    pub(crate) fn read(reader: &Reader<'_>, key: MailboxKey, path: &str) -> Result<Self> {
        let collection = reader.open(key)?;
        collection.require(AccessLevel::Write)?;
        let (parent, name) = reader.locate(&collection, path)?;
        let item = stored::by_name(reader.view, key, parent, name)?;
        if item.as_ref().is_some_and(|item| collection.hides(item)) {
            return Err(GroupwareError::Forbidden(
                "only its owner may change a private item",
            ));
        }
        Ok(Self {
            locks: LockTable::read(reader, &collection)?,
            split_from: None,
            collection,
            parent,
            name: name.to_owned(),
            item,
        })
    }

    /// The command that stores an item at this path. The item's content must be inline in its record, or be in the store already.
    pub(crate) fn put(&self, item: Item) -> PutItem {
        PutItem {
            collection: self.collection.key,
            replaced: self.item.as_ref().map(Into::into),
            item: Item {
                parent: self.parent,
                name: self.name.clone(),
                ..item
            },
            upload: None,
        }
    }
}

/// The command that removes an item, unless it has changed.
pub(crate) fn removal(collection: MailboxKey, item: &Item) -> Command {
    let item = item.into();
    Command::RemoveItem(RemoveItem { collection, item })
}

impl User {
    /// Reads a path where an item is to be added or replaced, and checks precondition and locks.
    pub(crate) async fn target(
        &self,
        collection: &Collection,
        path: &str,
        options: &WriteOptions,
    ) -> Result<WriteTarget> {
        let (key, owned) = (collection.key, path.to_owned());
        let target = self
            .read(move |reader| WriteTarget::read(reader, key, &owned))
            .await?;
        options.condition.check(target.item.as_ref())?;
        match target.item {
            Some(_) => target.locks.check(path, &options.lock_tokens)?,
            None => target.locks.check_member(path, &options.lock_tokens)?,
        }
        Ok(target)
    }

    /// Like [`Self::target`], for an item that must exist.
    pub(crate) async fn existing(
        &self,
        collection: &Collection,
        path: &str,
        options: &WriteOptions,
    ) -> Result<(WriteTarget, Item)> {
        let target = match self.target(collection, path, options).await {
            Err(GroupwareError::NoParent | GroupwareError::BadName) => return Err(GroupwareError::NotFound),
            target => target?,
        };
        let item = target.item.clone().ok_or(GroupwareError::NotFound)?;
        Ok((target, item))
    }
}
