//! What a URL names.
//!
//! ```text
//! /dav/principals/ADDRESS/[calendar-proxy-read/ | calendar-proxy-write/]
//! /dav/calendars/ADDRESS/[COLLECTION/[ITEM] | inbox/ | outbox/]
//! /dav/contacts/ADDRESS/[COLLECTION/[ITEM]]
//! /dav/files/ADDRESS/[PATH]
//! ```
//!
//! A shared calendar or address book is also in the home of the grantee, as `OWNER~COLLECTION`: clients look nowhere else.

use std::sync::Arc;

use dav::{Malformed, path};
use groupware::{AccessLevel, Collection, CollectionKind, GroupwareError, Item, SyncPoint};
use message::AccountId;

use crate::{error::Result, session::DavReader};

/// The groups of an account's delegates, and their access to its calendars.
pub(crate) const PROXIES: [(&str, AccessLevel); 2] = [
    ("calendar-proxy-read", AccessLevel::Read),
    ("calendar-proxy-write", AccessLevel::Write),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HomeKind {
    Calendars,
    Contacts,
    Files,
}

#[derive(Clone)]
pub(crate) struct DavResource {
    /// The URL as the client has written it. The URL of a collection ends with `/`.
    pub(crate) url: String,
    /// The item's path within its collection; empty for resources that are not items.
    pub(crate) path: String,
    pub(crate) kind: ResourceKind,
}

#[derive(Clone)]
pub(crate) enum ResourceKind {
    Root,
    Principals,
    Principal(AccountId),
    Proxy(AccountId, AccessLevel),
    /// The parent of all homes of a kind.
    Homes(HomeKind),
    /// An account's home for calendars or contacts. Files have no such home, because their home is the collection itself.
    Home(HomeKind, AccountId),
    Inbox(AccountId),
    Outbox(AccountId),
    Collection(Arc<Collection>),
    Item(Arc<Collection>, Box<Item>),
    /// The URL names an item that does not exist, in a collection that does.
    NoItem(Arc<Collection>),
    /// The URL names a calendar or address book that does not exist, in the user's own home collection.
    NoCollection(HomeKind, String),
    /// Any other URL, also one that the user may not know about.
    Nothing,
}

impl HomeKind {
    const ALL: [Self; 3] = [Self::Calendars, Self::Contacts, Self::Files];

    pub(crate) const fn segment(self) -> &'static str {
        match self {
            Self::Calendars => "calendars",
            Self::Contacts => "contacts",
            Self::Files => "files",
        }
    }

    pub(crate) const fn of(collection: &Collection) -> Self {
        match collection.kind {
            CollectionKind::Calendar | CollectionKind::Tasks | CollectionKind::Notes => Self::Calendars,
            CollectionKind::Contacts => Self::Contacts,
            CollectionKind::Files => Self::Files,
        }
    }
}

impl DavResource {
    fn new(url: String, kind: ResourceKind) -> Self {
        let path = String::new();
        Self { url, path, kind }
    }

    /// A member that is a collection.
    fn child(&self, name: &str, kind: ResourceKind) -> Self {
        Self::new(format!("{}{}/", self.url, path::encode(name)), kind)
    }

    /// An item in this collection or folder.
    pub(crate) fn member(&self, collection: &Arc<Collection>, item: Item) -> Self {
        let separator = if self.path.is_empty() { "" } else { "/" };
        let end = if item.is_folder { "/" } else { "" };
        Self {
            url: [&self.url, &path::encode(&item.name), end].concat(),
            path: [&self.path, separator, &item.name].concat(),
            kind: ResourceKind::Item(Arc::clone(collection), Box::new(item)),
        }
    }

    pub(crate) const fn exists(&self) -> bool {
        !matches!(
            self.kind,
            ResourceKind::NoItem(_) | ResourceKind::NoCollection(..) | ResourceKind::Nothing
        )
    }

    /// The collection that this resource is, or that contains it.
    pub(crate) const fn collection(&self) -> Option<&Arc<Collection>> {
        match &self.kind {
            ResourceKind::Collection(it) | ResourceKind::Item(it, _) | ResourceKind::NoItem(it) => Some(it),
            _ => None,
        }
    }

    /// Like [`Self::collection`], but only if that is a collection of files.
    pub(crate) fn files(&self) -> Option<&Arc<Collection>> {
        self.collection().filter(|it| it.kind == CollectionKind::Files)
    }

    /// This resource as a collection, if it is one and belongs in this kind of home.
    pub(crate) fn collection_in(&self, home: HomeKind) -> Option<&Arc<Collection>> {
        let collection = self.collection().filter(|_| self.path.is_empty());
        collection.filter(|it| HomeKind::of(it) == home)
    }

    /// This resource as a calendar or address book, if it is one. Only these can be synchronised.
    pub(crate) fn synchronized(&self) -> Option<&Arc<Collection>> {
        let calendar = self.collection_in(HomeKind::Calendars);
        calendar.or_else(|| self.collection_in(HomeKind::Contacts))
    }

    /// The URL of [`Self::collection`].
    pub(crate) fn collection_url(&self) -> String {
        let segments = if self.files().is_some() { 4 } else { 5 };
        self.url.split_inclusive('/').take(segments).collect()
    }

    pub(crate) fn item(&self) -> Option<&Item> {
        match &self.kind {
            ResourceKind::Item(_, item) => Some(item),
            _ => None,
        }
    }

    /// The item, unless it is a folder.
    pub(crate) fn document(&self) -> Option<&Item> {
        self.item().filter(|item| !item.is_folder)
    }

    /// The resource's ETag, with its quotes.
    pub(crate) fn entity_tag(&self) -> Option<String> {
        self.document().map(|item| format!("\"{}\"", item.etag))
    }

    pub(crate) fn owner(&self) -> Option<AccountId> {
        match self.kind {
            ResourceKind::Principal(account)
            | ResourceKind::Proxy(account, _)
            | ResourceKind::Home(_, account)
            | ResourceKind::Inbox(account)
            | ResourceKind::Outbox(account) => Some(account),
            _ => self.collection().map(|collection| collection.owner()),
        }
    }
}

/// The sync token for a position in a collection. It contains the collection's id, so it is invalid for any other collection, even
/// a later one of the same name.
pub(crate) fn sync_token(collection: &Collection, point: SyncPoint) -> String {
    format!("urn:angarium:sync:{}:{point}", collection.id())
}

pub(crate) fn sync_point(collection: &Collection, token: &str) -> Result<SyncPoint> {
    let point = token.strip_prefix(&format!("urn:angarium:sync:{}:", collection.id()));
    Ok(point
        .and_then(|it| it.parse().ok())
        .ok_or(GroupwareError::InvalidToken)?)
}

/// Whether a name is reserved for shared collections (`OWNER~COLLECTION`), so that a new collection cannot have it.
pub(crate) fn is_reserved(name: &str) -> bool {
    name.contains('@') && name.contains('~')
}

impl DavReader<'_> {
    /// The resource with this URL or path.
    pub(crate) fn locate(self, url: &str) -> Result<DavResource> {
        let segments = path::segments(url)?;
        let names: Vec<&str> = segments.iter().map(String::as_str).collect();
        let mut url = names
            .iter()
            .fold(String::from("/"), |url, name| url + &path::encode(name) + "/");
        let (kind, inner) = self.top(&names)?;

        // Only an event or a card is named after a UID, which may have a line break.
        let is_object = match (&kind, inner) {
            (ResourceKind::Collection(it), [_]) => it.kind != CollectionKind::Files,
            // In an account's first request, the default collections are yet to be created.
            (ResourceKind::NoCollection(..), [_]) => true,
            _ => false,
        };
        let mut others = names.iter().rev().skip(usize::from(is_object));
        if others.any(|name| name.contains(char::is_control)) {
            return Err(Malformed("the path has a dot segment or a control character").into());
        }

        let ResourceKind::Collection(collection) = &kind else {
            let kind = if inner.is_empty() {
                kind
            } else {
                ResourceKind::Nothing
            };
            return Ok(DavResource::new(url, kind));
        };
        let (collection, is_files) = (Arc::clone(collection), collection.kind == CollectionKind::Files);
        if is_files && inner.iter().any(|name| name.contains('/')) {
            return Err(Malformed("the name of a file cannot contain a slash").into());
        }
        let path = inner.join("/");
        let kind = match inner {
            [] => kind,
            [_, _, ..] if !is_files => ResourceKind::Nothing,
            _ => {
                let item = self.store.item(&collection, &path)?;
                if !item.as_ref().is_some_and(|item| item.is_folder) {
                    url.pop();
                }
                match item {
                    Some(item) => ResourceKind::Item(collection, Box::new(item)),
                    None => ResourceKind::NoItem(collection),
                }
            }
        };
        Ok(DavResource { url, path, kind })
    }

    /// The resource that the names lead to without entering a collection, and the remaining names.
    fn top<'n>(self, names: &'n [&'n str]) -> Result<(ResourceKind, &'n [&'n str])> {
        let nothing = (ResourceKind::Nothing, &[][..]);
        // iOS asks for /principals/ when it has only the name of the host.
        let Some((area, rest)) = names.strip_prefix(&["dav"]).unwrap_or(names).split_first() else {
            return Ok((ResourceKind::Root, &[]));
        };
        let home = HomeKind::ALL.into_iter().find(|it| it.segment() == *area);
        let home = home.filter(|_| names.first() == Some(&"dav"));
        if home.is_none() && *area != "principals" {
            return Ok(nothing);
        }
        let Some((address, rest)) = rest.split_first() else {
            return Ok((home.map_or(ResourceKind::Principals, ResourceKind::Homes), &[]));
        };
        let Some(account) = self.session.account(address) else {
            return Ok(nothing);
        };
        if !self.knows_account(account)? {
            return Ok(nothing);
        }
        let is_own = account == self.session.user.account;
        Ok(match (home, rest) {
            (None, []) => (ResourceKind::Principal(account), rest),
            (None, [name, rest @ ..]) => match PROXIES.iter().find(|proxy| proxy.0 == *name) {
                Some((_, level)) => (ResourceKind::Proxy(account, *level), rest),
                None => nothing,
            },
            (Some(HomeKind::Files), _) => {
                let files = self.named(HomeKind::Files, account, CollectionKind::Files.default_name())?;
                files.map_or(nothing, |it| (ResourceKind::Collection(it.into()), rest))
            }
            (Some(home), []) => (ResourceKind::Home(home, account), rest),
            (Some(HomeKind::Calendars), ["inbox", rest @ ..]) => (ResourceKind::Inbox(account), rest),
            (Some(HomeKind::Calendars), ["outbox", rest @ ..]) => (ResourceKind::Outbox(account), rest),
            (Some(home), [name, rest @ ..]) => match self.named(home, account, name)? {
                Some(collection) => (ResourceKind::Collection(collection.into()), rest),
                None if is_own => (ResourceKind::NoCollection(home, (*name).to_owned()), rest),
                None => nothing,
            },
        })
    }

    fn named(self, home: HomeKind, account: AccountId, name: &str) -> Result<Option<Collection>> {
        if is_reserved(name) {
            let mut listed = self.listed(home, account)?.into_iter();
            return Ok(listed.find(|it| it.0 == name).map(|it| it.1));
        }
        let kind = match home {
            HomeKind::Calendars => CollectionKind::Calendar,
            HomeKind::Contacts => CollectionKind::Contacts,
            HomeKind::Files => CollectionKind::Files,
        };
        match self.store.named(account, kind, name) {
            Err(GroupwareError::NotFound) => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// The collections of a kind that the user may read.
    pub(crate) fn readable(self, home: HomeKind) -> Result<impl Iterator<Item = Collection>> {
        let all = self.store.collections()?.into_iter();
        Ok(all.filter(move |it| HomeKind::of(it) == home && it.access >= AccessLevel::Read))
    }

    /// An account's default collection of a kind, if the user may read it.
    pub(crate) fn default_collection(
        self,
        owner: AccountId,
        kind: CollectionKind,
    ) -> Result<Option<Collection>> {
        let mut all = self.store.collections()?.into_iter();
        let default = all.find(|it| it.owner() == owner && it.kind == kind && it.is_default());
        Ok(default.filter(|it| it.access >= AccessLevel::Read))
    }

    /// The readable collections in the home of an account, with their names there.
    fn listed(self, home: HomeKind, account: AccountId) -> Result<Vec<(String, Collection)>> {
        let named = |it: Collection| {
            if it.owner() == account {
                return Some((it.name.clone(), it));
            }
            let name = format!("{}~{}", self.session.address(it.owner()), it.name);
            (account == self.session.user.account).then_some((name, it))
        };
        Ok(self.readable(home)?.filter_map(named).collect())
    }

    /// The members that are not items. Other users' principals are found only by searching.
    pub(crate) fn members(self, parent: &DavResource) -> Result<Vec<DavResource>> {
        let user = self.session.user.account;
        let own = |kind| vec![parent.child(&self.session.address(user), kind)];
        Ok(match parent.kind {
            ResourceKind::Root if parent.url != "/" => {
                let homes = HomeKind::ALL.map(|it| parent.child(it.segment(), ResourceKind::Homes(it)));
                let principals = parent.child("principals", ResourceKind::Principals);
                homes.into_iter().chain([principals]).collect()
            }
            ResourceKind::Principals => own(ResourceKind::Principal(user)),
            ResourceKind::Principal(account) => {
                let proxy = |(name, level)| parent.child(name, ResourceKind::Proxy(account, level));
                PROXIES.map(proxy).into()
            }
            ResourceKind::Homes(HomeKind::Files) => {
                let home = |it: Collection| {
                    parent.child(
                        &self.session.address(it.owner()),
                        ResourceKind::Collection(it.into()),
                    )
                };
                self.readable(HomeKind::Files)?.map(home).collect()
            }
            ResourceKind::Homes(home) => own(ResourceKind::Home(home, user)),
            ResourceKind::Home(home, account) => {
                let listed = self.listed(home, account)?.into_iter();
                let listed =
                    listed.map(|(name, it)| parent.child(&name, ResourceKind::Collection(it.into())));
                let boxes = [
                    parent.child("inbox", ResourceKind::Inbox(account)),
                    parent.child("outbox", ResourceKind::Outbox(account)),
                ];
                let boxes = boxes.into_iter().filter(|_| home == HomeKind::Calendars);
                listed.chain(boxes).collect()
            }
            _ => Vec::new(),
        })
    }
}
