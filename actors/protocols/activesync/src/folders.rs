//! Mailboxes and collections as the folders of a device. Every id from a request is checked here against the account.

use std::collections::HashMap;

use activesync::Element;
use groupware::{AccessLevel, Collection, CollectionKind, GroupwareError, Reader};
use message::{
    AccountId, MailboxId,
    mailbox::{MailboxName, Rights, SEPARATOR, SpecialUse},
};
use operation_schema::{Problem, ProblemKind};
use store::{
    apply::Rejected,
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::mailbox::{self, MailboxEntry},
};

use crate::client::Client;

/// The rights that removing an item needs.
pub(crate) const REMOVE: Rights = Rights::DELETE_MESSAGES.with(Rights::EXPUNGE);

/// What the items of a folder are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Mail,
    Calendar,
    Contacts,
    Tasks,
    Notes,
}

impl Class {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Mail => "Email",
            Self::Calendar => "Calendar",
            Self::Contacts => "Contacts",
            Self::Tasks => "Tasks",
            Self::Notes => "Notes",
        }
    }

    /// The key under which a device's record stores the `Supported` elements (the fields that the device manages) for this class of
    /// items.
    pub(crate) fn supported_key(self) -> String {
        format!("supported {}", self.name())
    }
}

/// For each class of collections: their kind, and the type of the default folder and of others. MS-ASCMD §2.2.3.186.3
pub(crate) const COLLECTION_TYPES: [(Class, CollectionKind, u8, u8); 4] = [
    (Class::Calendar, CollectionKind::Calendar, 8, 13),
    (Class::Contacts, CollectionKind::Contacts, 9, 14),
    (Class::Tasks, CollectionKind::Tasks, 7, 15),
    (Class::Notes, CollectionKind::Notes, 10, 17),
];
pub(crate) const USER_MAIL_TYPE: u8 = 12;

/// A mailbox or a collection that the account may read.
#[derive(Clone)]
pub(crate) struct Folder {
    /// The folder's key in the store, which includes the owning account.
    pub(crate) key: MailboxKey,
    pub(crate) class: Class,
    pub(crate) rights: Rights,
    pub(crate) mailbox: Option<MailboxEntry>,
    pub(crate) collection: Option<Collection>,
}

/// A folder as FolderSync shows it.
pub(crate) struct ListedFolder {
    pub(crate) folder: Folder,
    pub(crate) parent: Option<MailboxId>,
    pub(crate) name: String,
    pub(crate) kind: u8,
}

/// An item that a client has written.
pub(crate) struct ItemWritten {
    pub(crate) uid: u32,
    pub(crate) modseq: u64,
    /// Whether the stored item differs from the client's, so that the client is sent its own change.
    pub(crate) must_resend: bool,
    /// The children of `ApplicationData` in the response.
    pub(crate) response: Vec<Element>,
}

/// Why a change of a client is not made.
pub(crate) enum ItemRefusal {
    Invalid,
    Conflict,
    NotFound,
    Full,
    /// The whole request fails, and the client repeats it.
    Failed(Problem),
}

impl From<Problem> for ItemRefusal {
    fn from(problem: Problem) -> Self {
        match problem.kind {
            ProblemKind::Usage | ProblemKind::TooLarge | ProblemKind::NotAllowed => Self::Invalid,
            ProblemKind::NotFound => Self::NotFound,
            _ => Self::Failed(problem),
        }
    }
}

impl From<ProposeError> for ItemRefusal {
    fn from(why: ProposeError) -> Self {
        match why {
            ProposeError::Rejected(Rejected::OverQuota { .. }) => Self::Full,
            ProposeError::Rejected(Rejected::NoSuchMailbox | Rejected::NoSuchMessage) => Self::NotFound,
            ProposeError::Rejected(Rejected::Exists(_)) => Self::Conflict,
            ProposeError::Rejected(Rejected::TooLarge { .. } | Rejected::NotPermitted(_)) => Self::Invalid,
            why => Self::Failed(why.into()),
        }
    }
}

impl From<GroupwareError> for ItemRefusal {
    fn from(why: GroupwareError) -> Self {
        match why {
            GroupwareError::NotFound => Self::NotFound,
            GroupwareError::OverQuota => Self::Full,
            GroupwareError::Forbidden(_) | GroupwareError::ConditionFailed | GroupwareError::Exists => {
                Self::Conflict
            }
            GroupwareError::Other(_) | GroupwareError::Raced => Self::Failed(why.problem()),
            _ => Self::Invalid,
        }
    }
}

impl Folder {
    fn of_mailbox(client: &Client, entry: MailboxEntry, rights: Rights) -> Option<Self> {
        rights.has(Rights::LOOKUP.with(Rights::READ)).then(|| Self {
            key: MailboxKey::new(client.tenant, entry.mailbox.owner, entry.id),
            class: Class::Mail,
            rights,
            mailbox: Some(entry),
            collection: None,
        })
    }

    pub(crate) fn of_collection(collection: Collection) -> Option<Self> {
        Some(Self {
            key: collection.key,
            class: COLLECTION_TYPES
                .iter()
                .find(|(_, kind, ..)| *kind == collection.kind)?
                .0,
            rights: match collection.access {
                AccessLevel::FreeBusy => return None,
                _ if collection.is_writable() => Rights::ALL,
                _ => Rights::READ,
            },
            mailbox: None,
            collection: Some(collection),
        })
    }

    pub(crate) const fn id(&self) -> MailboxId {
        self.key.mailbox
    }

    /// The highest MODSEQ of the folder when it was read.
    pub(crate) fn modseq(&self) -> u64 {
        let of_mailbox = self.mailbox.as_ref().map(|entry| entry.state.highest_modseq);
        of_mailbox
            .or(self.collection.as_ref().map(|it| it.modseq))
            .unwrap_or_default()
            .get()
    }

    pub(crate) fn mailbox_name(&self) -> Option<&MailboxName> {
        self.mailbox.as_ref().map(|entry| &entry.mailbox.name)
    }

    pub(crate) fn special_use(&self) -> Option<SpecialUse> {
        self.mailbox.as_ref()?.mailbox.special_use
    }

    /// Whether this folder is a mailbox below the mailbox `other`.
    pub(crate) fn is_below(&self, other: &Self) -> bool {
        let names = self.mailbox_name().zip(other.mailbox_name());
        self.key.account == other.key.account && names.is_some_and(|(name, other)| name.is_below(other))
    }

    pub(crate) fn item_id(&self, uid: u32) -> String {
        format!("{}:{uid}", self.id())
    }

    /// Extracts the UID from the id of an item of this folder.
    pub(crate) fn uid(&self, item: &str) -> Option<u32> {
        let (folder, uid) = item.split_once(':')?;
        uid.parse().ok().filter(|_| folder.parse() == Ok(self.id()))
    }
}

impl Client {
    /// The elements of a class that the device manages, as a set of bits; 0 if it has named none.
    pub(crate) fn supported(&self, class: Class) -> u64 {
        let stored = self
            .device
            .state
            .get(&class.supported_key())
            .and_then(|octets| octets.first_chunk());
        stored.map_or(0, |octets| u64::from_le_bytes(*octets))
    }
}

/// All methods in this block may wait for the disk.
impl Client {
    pub(crate) fn folder(&self, reader: &Reader, id: &str) -> Result<Option<Folder>, Problem> {
        let Ok(id) = id.parse::<MailboxId>() else {
            return Ok(None);
        };
        // Check the owner in the mailbox's record, too: several accounts share one key range (partition) of the store, so a lookup by
        // mailbox id can also find another account's mailbox.
        let own = mailbox::entry(reader.view, MailboxKey::new(self.tenant, self.account, id))?;
        if let Some(entry) = own.filter(|entry| entry.mailbox.owner == self.account) {
            return Ok(Folder::of_mailbox(self, entry, Rights::ALL));
        }
        match reader.collection(id) {
            Ok(collection) => return Ok(Folder::of_collection(collection)),
            Err(GroupwareError::NotFound) => {}
            Err(why) => return Err(why.problem()),
        }
        let mut shared = mailbox::shared_with(reader.view, self.tenant, self.account)?.into_iter();
        let found = shared.find(|(entry, _)| entry.id == id);
        Ok(found.and_then(|(entry, rights)| Folder::of_mailbox(self, entry, rights)))
    }

    /// The folder and the UID in the id of an item, which need not exist.
    pub(crate) fn item(&self, reader: &Reader, id: &str) -> Result<Option<(Folder, u32)>, Problem> {
        let folder = self.folder(reader, id.split(':').next().unwrap_or_default())?;
        Ok(folder.and_then(|folder| folder.uid(id).map(|uid| (folder, uid))))
    }

    /// The account's own mailbox with a special use.
    pub(crate) fn special(&self, reader: &Reader, wanted: SpecialUse) -> Result<Option<Folder>, Problem> {
        let mut own = mailbox::mailboxes(reader.view, self.tenant, self.account)?.into_iter();
        let found = own.find(|entry| entry.mailbox.special_use == Some(wanted));
        Ok(found.and_then(|entry| Folder::of_mailbox(self, entry, Rights::ALL)))
    }

    /// All folders, each after its parent.
    pub(crate) fn folders(&self, reader: &Reader) -> Result<Vec<ListedFolder>, Problem> {
        let own = mailbox::mailboxes(reader.view, self.tenant, self.account)?.into_iter();
        let mut entries = Vec::from_iter(own.map(|entry| (entry, Rights::ALL)));
        entries.extend(mailbox::shared_with(reader.view, self.tenant, self.account)?);
        entries.sort_by(|(a, _), (b, _)| a.mailbox.name.as_str().cmp(b.mailbox.name.as_str()));
        let (mut listed, mut ids) = (Vec::<ListedFolder>::new(), HashMap::new());
        for (entry, rights) in entries {
            let (owner, path) = (entry.mailbox.owner, entry.mailbox.name.to_string());
            let kind = match entry.mailbox.special_use {
                _ if owner != self.account => USER_MAIL_TYPE,
                _ if entry.mailbox.name.is_inbox() => 2,
                Some(SpecialUse::Drafts) => 3,
                Some(SpecialUse::Trash) => 4,
                Some(SpecialUse::Sent) => 5,
                _ => USER_MAIL_TYPE,
            };
            let Some(folder) = Folder::of_mailbox(self, entry, rights) else {
                continue;
            };
            // The parents of a mailbox need not exist. Missing levels stay part of the folder's display name.
            let mut levels = path.rmatch_indices(SEPARATOR).map(|(at, _)| path.split_at(at));
            let parent = levels.find_map(|(above, rest)| Some((*ids.get(&(owner, above.to_owned()))?, rest)));
            let name = match parent {
                Some((_, rest)) => rest.trim_start_matches(SEPARATOR).to_owned(),
                None => self.with_owner(if path == "INBOX" { "Inbox" } else { &path }, owner),
            };
            let parent = parent.map(|(id, _)| id);
            // Clients expect one folder of each special type.
            let is_taken = kind != USER_MAIL_TYPE && listed.iter().any(|other| other.kind == kind);
            ids.insert((owner, path), folder.id());
            listed.push(ListedFolder {
                folder,
                parent,
                name,
                kind: if is_taken { USER_MAIL_TYPE } else { kind },
            });
        }
        let collections = reader.collections().map_err(GroupwareError::problem)?;
        listed.extend(collections.into_iter().filter_map(|collection| {
            let (.., default, other) = *COLLECTION_TYPES
                .iter()
                .find(|(_, kind, ..)| *kind == collection.kind)?;
            let is_default = collection.is_default() && collection.owner() == self.account;
            Some(ListedFolder {
                parent: None,
                name: self.with_owner(collection.display_name(), collection.owner()),
                kind: if is_default { default } else { other },
                folder: Folder::of_collection(collection)?,
            })
        }));
        Ok(listed)
    }

    /// The display name of a folder. For a shared folder it includes the owner.
    fn with_owner(&self, name: &str, owner: AccountId) -> String {
        let directory = self.site.logins.directory.snapshot();
        let address = directory.address(owner).filter(|_| owner != self.account);
        let suffix = address.map(|address| format!(" ({address})")).unwrap_or_default();
        format!("{}{suffix}", name.strip_suffix(&suffix).unwrap_or(name))
    }
}
