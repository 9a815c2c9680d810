//! Finds the collections and items that a caller may use, and writes items.

use std::fmt;

use calendar::{Component, Property, When};
use directory::{accounts, credentials::access};
use groupware::{
    AccessLevel, Collection, CollectionKind, Etag, Groupware, GroupwareError, Item, Precondition, Reader,
    User, WriteOptions, Written,
};
use message::{AccountId, EmailAddress, MailboxId, mailbox::Uid};
use operation_schema::{Problem, ProblemKind, Scope, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Reach, Word};
use schemars::JsonSchema;
use serde::Serialize;

/// An operation that reads private data.
pub(crate) const fn reading(name: &'static str) -> Spec {
    Spec::read(name).on(Server::Running).administrators()
}

pub(crate) const fn changing(name: &'static str, undone_by: &'static str) -> Spec {
    Spec::change(name, undone_by).on(Server::Running)
}

pub(crate) const fn permanent(name: &'static str, why: &'static str) -> Spec {
    Spec::permanent(name, why).on(Server::Running)
}

/// Cuts a text to 200 characters for a list, because an item may have a megabyte in one line.
pub(crate) fn shortened(text: String) -> String {
    format!("{text:.200}")
}

/// Names an event, a contact or a task.
#[derive(Clone, Copy)]
pub(crate) struct ItemId(pub(crate) MailboxId, pub(crate) Uid);

impl ItemId {
    pub(crate) fn of(collection: &Collection, item: &Item) -> Self {
        Self(collection.id(), item.id)
    }
}

impl Word for ItemId {
    const FORMAT: &'static str = "item";

    fn parse(word: &str) -> Result<Self, String> {
        match word
            .split_once('-')
            .map(|(first, last)| (first.parse(), last.parse()))
        {
            Some((Ok(collection), Ok(item))) => Ok(Self(collection, Uid::new(item))),
            _ => Err(format!("{word:?} is not the id of an event, a contact or a task")),
        }
    }
}

impl fmt::Display for ItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1.get())
    }
}

/// The version of an item that a client has seen.
pub(crate) struct SeenEtag(pub(crate) Etag);

impl Word for SeenEtag {
    const FORMAT: &'static str = "etag";

    fn parse(word: &str) -> Result<Self, String> {
        word.parse()
            .map(Self)
            .map_err(|_| format!("{word:?} is not the etag of an item"))
    }
}

/// An item after a change.
#[derive(Serialize, JsonSchema)]
pub struct ChangedItem {
    /// Null if there is no such item now.
    id: Option<String>,
    /// Whether the change was only checked.
    dry_run: bool,
    /// The item's etag after an edit.
    #[serde(skip_serializing_if = "Option::is_none")]
    etag: Option<String>,
    /// After an answer: whether a reply to the organizer is in the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reply_sent: Option<bool>,
}

impl ChangedItem {
    pub(crate) fn written(collection: &Collection, written: &Written, call: &Call) -> Self {
        Self {
            etag: Some(written.etag.to_string()),
            ..Self::new(Some(ItemId(collection.id(), written.id)), call)
        }
    }

    pub(crate) fn new(id: Option<ItemId>, call: &Call) -> Self {
        Self {
            id: id.map(|id| id.to_string()),
            dry_run: call.is_dry_run,
            etag: None,
            reply_sent: None,
        }
    }
}

/// An item with its content.
pub(crate) struct OpenItem {
    pub(crate) collection: Collection,
    pub(crate) item: Item,
    pub(crate) object: Component,
}

/// The collections of one account, as a caller sees them.
pub(crate) struct OpenAccount {
    pub(crate) user: User,
    /// The account's own collections, then those of other accounts that it may read.
    pub(crate) collections: Vec<Collection>,
}

impl OpenAccount {
    /// The account with this address, if the context has its tenant.
    pub(crate) async fn find(
        context: &AdminContext,
        call: &Call,
        address: &EmailAddress,
    ) -> Result<Self, Problem> {
        let account = accounts::find(context, address).await?.id;
        let user = context
            .service::<Groupware>()?
            .user(account)
            .map_err(GroupwareError::problem)?
            .with_access(access::of_caller(context, &call.caller)?);
        let mut collections = user.collections().await.map_err(GroupwareError::problem)?;
        // An administrator of this account need not be an administrator of the accounts that share collections with it, so shared
        // collections may be hidden.
        let least = match call.caller.reach {
            Reach::Account(..) | Reach::Server => AccessLevel::Read,
            Reach::Tenant(_) | Reach::Domains(..) => AccessLevel::Owner,
        };
        collections.retain(|it| it.access >= least && it.kind != CollectionKind::Files);
        Ok(Self { user, collections })
    }

    pub(crate) fn now(&self) -> i64 {
        self.user.groupware.node.clock.timestamp().as_secs() as i64
    }

    /// Generates a new unique text for use as a UID or an item name.
    pub(crate) fn new_name(&self) -> String {
        let id = store::record::event::derived_id(self.user.groupware.node.ids.id(), 0);
        id.to_string()
    }

    pub(crate) fn address_of(&self, account: AccountId) -> String {
        let directory = self.user.groupware.directory.snapshot();
        directory
            .address(account)
            .map(ToString::to_string)
            .unwrap_or_default()
    }

    /// The collection with this id or name. Without an id or name, the default collection of the kind. The account's own collections
    /// hide shared ones of the same name.
    pub(crate) fn collection(
        &self,
        word: Option<&str>,
        kind: Option<CollectionKind>,
    ) -> Result<&Collection, Problem> {
        let mut found = Vec::from_iter(self.collections.iter().filter(|it| {
            kind.is_none_or(|kind| it.kind == kind)
                && match word {
                    Some(word) => word == it.id().to_string() || word == it.display_name(),
                    None => it.is_default() && it.is_own(),
                }
        }));
        if found.iter().any(|it| it.is_own()) {
            found.retain(|it| it.is_own());
        }

        let problem = match found[..] {
            [only] => return Ok(only),
            [] => Problem::not_found("there is no such collection"),
            _ => Problem::usage("several collections have this name; use the id"),
        };
        Err(problem.in_field("collection"))
    }

    /// Runs work on the account's share of the threads that may block.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Reader<'_>) -> groupware::Result<T> + Send + 'static,
    ) -> Result<T, Problem> {
        self.user.read(read).await.map_err(GroupwareError::problem)
    }

    /// Collects what `add` makes of each item that is wanted, from all collections of a kind.
    pub(crate) async fn rows<T: Send + 'static>(
        &self,
        kind: CollectionKind,
        is_wanted: impl Fn(&Item) -> bool + Send + 'static,
        mut add: impl FnMut(&mut Vec<T>, &Collection, &Item, Component) -> groupware::Result<()> + Send + 'static,
    ) -> Result<Vec<T>, Problem> {
        let collections = Vec::from_iter(self.collections.iter().filter(|it| holds(it, kind)).cloned());
        self.read(move |reader| {
            let mut rows = Vec::new();
            for collection in &collections {
                for item in reader.items(collection, Uid::new(0))? {
                    let item = item?;
                    if is_of_kind(&item, kind) && is_wanted(&item) {
                        add(
                            &mut rows,
                            collection,
                            &item,
                            Component::parse(&reader.data(collection, &item)?)?,
                        )?;
                    }
                }
            }
            Ok(rows)
        })
        .await
    }

    /// Reads an item, and returns what `then` makes of it on the same thread.
    pub(crate) async fn open<T: Send + 'static>(
        &self,
        (kind, ItemId(collection, id)): (CollectionKind, ItemId),
        etag: Option<Arg<SeenEtag>>,
        then: impl FnOnce(OpenItem) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let missing = || Problem::not_found("there is no such item; perhaps it was deleted");
        let found = self
            .collections
            .iter()
            .find(|it| it.id() == collection && holds(it, kind));
        let collection = found.ok_or_else(missing)?.clone();
        self.read(move |reader| {
            let item = reader.item_by_id(&collection, id)?;
            let item = item.filter(|item| is_of_kind(item, kind)).ok_or_else(missing)?;
            if etag.is_some_and(|Arg(SeenEtag(seen))| seen != item.etag) {
                let why = "it was changed in the meantime; open it again to see how";
                return Err(Problem::new(ProblemKind::Outdated, why).into());
            }
            let object = Component::parse(&reader.data(&collection, &item)?)?;
            Ok(then(OpenItem {
                collection,
                item,
                object,
            })?)
        })
        .await
    }

    /// A new object with one entry, such as a VEVENT.
    pub(crate) fn new_calendar(&self, entry: &str) -> Component {
        let entry = Component::new(entry)
            .with(Property::new("UID", self.new_name()))
            .with(Property::from_when("CREATED", &When::utc(self.now())));
        let mut calendar = Component::calendar();
        calendar.components.push(entry);
        calendar
    }

    /// Stores a new item, after `fill` has completed it.
    pub(crate) async fn add(
        &self,
        call: &Call,
        collection: &Collection,
        mut object: Component,
        fill: impl FnOnce(&mut Component) -> Result<(), Problem> + Send + 'static,
    ) -> Result<ChangedItem, Problem> {
        let object = self
            .read(move |_| Ok(fill(&mut object).map(|()| object)?))
            .await?;
        check_writing(call, collection, has_attendees(&object))?;
        if call.is_dry_run {
            return Ok(ChangedItem::new(None, call));
        }
        let name = format!("{}.{}", self.new_name(), extension(collection.kind));
        let put = self.user.put(
            collection,
            &name,
            object.to_bytes().into(),
            only_if(Precondition::Absent),
        );
        let written = put.await.map_err(GroupwareError::problem)?;
        Ok(ChangedItem::new(Some(ItemId(collection.id(), written.id)), call))
    }

    /// Changes an item, or deletes it if `edit` returns false.
    pub(crate) async fn edit(
        &self,
        call: &Call,
        (kind, id): (CollectionKind, ItemId),
        etag: Option<Arg<SeenEtag>>,
        edit: impl FnOnce(&mut OpenItem) -> Result<bool, Problem> + Send + 'static,
    ) -> Result<ChangedItem, Problem> {
        let edited = self.open((kind, id), etag, |mut open| {
            let had_attendees = has_attendees(&open.object);
            let data = edit(&mut open)?.then(|| open.object.to_bytes());
            Ok((
                had_attendees || has_attendees(&open.object),
                open.collection,
                open.item,
                data,
            ))
        });
        let (sends_mail, collection, item, data) = edited.await?;
        check_writing(call, &collection, sends_mail)?;
        let options = only_if(Precondition::Etag(item.etag));
        match data {
            _ if call.is_dry_run => Ok(ChangedItem::new(Some(id), call)),
            Some(data) => {
                let written = self.user.put(&collection, &item.name, data.into(), options).await;
                Ok(ChangedItem::written(
                    &collection,
                    &written.map_err(GroupwareError::problem)?,
                    call,
                ))
            }
            None => {
                self.user
                    .remove(&collection, &item.name, options)
                    .await
                    .map_err(GroupwareError::problem)?;
                Ok(ChangedItem::new(None, call))
            }
        }
    }
}

/// The iCalendar component that is usual in a collection.
pub(crate) const fn component_of(kind: CollectionKind) -> Option<&'static str> {
    match kind {
        CollectionKind::Calendar => Some("VEVENT"),
        CollectionKind::Tasks => Some("VTODO"),
        CollectionKind::Notes => Some("VJOURNAL"),
        CollectionKind::Contacts | CollectionKind::Files => None,
    }
}

/// Whether a collection can hold items of a kind. A client of CalDAV can make a calendar for both events and tasks.
pub(crate) fn holds(collection: &Collection, kind: CollectionKind) -> bool {
    match component_of(kind) {
        Some(component) => collection.components.iter().any(|it| it == component),
        None => collection.kind == kind,
    }
}

fn is_of_kind(item: &Item, kind: CollectionKind) -> bool {
    item.outline.as_ref().map(|outline| outline.component.as_str()) == component_of(kind)
}

pub(crate) const fn extension(kind: CollectionKind) -> &'static str {
    match kind {
        CollectionKind::Contacts => "vcf",
        _ => "ics",
    }
}

pub(crate) fn only_if(condition: Precondition) -> WriteOptions {
    WriteOptions {
        condition,
        ..WriteOptions::default()
    }
}

pub(crate) fn has_attendees(object: &Component) -> bool {
    object.entries().any(|entry| entry.get("ATTENDEE").is_some())
}

/// Checks that the caller may write to a collection. The crate `groupware` checks the access again; this check is for dry runs.
pub(crate) fn check_writing(call: &Call, collection: &Collection, sends_mail: bool) -> Result<(), Problem> {
    if collection.is_subscribed() {
        return Err(Problem::not_allowed("a subscribed calendar is read-only"));
    }
    if collection.access < AccessLevel::Write && collection.is_own() {
        return Err(Problem::not_allowed(
            "the restriction of the token allows only reading here",
        ));
    }
    if collection.access < AccessLevel::Write {
        return Err(Problem::not_allowed("this collection is shared only for reading"));
    }
    match sends_mail && !call.caller.scopes.has(Scope::MailSend) {
        true => Err(Problem::not_allowed(
            "attendees are told by mail, so this needs the scope mail:send, too",
        )),
        false => Ok(()),
    }
}

/// Sets the texts that were given, and removes those that are empty.
pub(crate) fn set_texts(component: &mut Component, texts: &[(&str, &Option<String>)]) {
    for (name, text) in texts {
        if let Some(text) = text {
            component.set_text(name, text);
        }
    }
}
