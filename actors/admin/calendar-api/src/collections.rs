//! Operations on calendars, task lists and address books as a whole. Their names are private, so they are left out of the audit log.

use std::collections::HashMap;

use directory::discovery::web_host;
use groupware::{AccessLevel, COLOR, Collection, CollectionKind, DISPLAY_NAME, GroupwareError};
use message::{EmailAddress, MailboxId, Timestamp};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{OpenAccount, changing, holds, permanent, reading},
    colours::colour_of_new_calendar,
};

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum KindWord {
    Calendar,
    Tasks,
    Contacts,
    Notes,
}

impl KindWord {
    const fn kind(self) -> CollectionKind {
        match self {
            Self::Calendar => CollectionKind::Calendar,
            Self::Tasks => CollectionKind::Tasks,
            Self::Contacts => CollectionKind::Contacts,
            Self::Notes => CollectionKind::Notes,
        }
    }
}

const fn access_word(access: AccessLevel) -> &'static str {
    match access {
        AccessLevel::FreeBusy => "busy",
        AccessLevel::Read => "read",
        AccessLevel::Write => "write",
        AccessLevel::Owner => "owner",
    }
}

/// The colour at the beginning of a text. Apple's programs add two digits for opacity.
pub(crate) fn colour_in(text: &str) -> Option<&str> {
    let colour = text.get(.."#rrggbb".len())?;
    colour
        .strip_prefix('#')?
        .bytes()
        .all(|it| it.is_ascii_hexdigit())
        .then_some(colour)
}

pub(crate) fn check_colour(colour: Option<&String>) -> Result<(), Problem> {
    match colour.is_none_or(|it| it.is_empty() || colour_in(it) == Some(it)) {
        true => Ok(()),
        false => Err(Problem::usage("expected a colour such as #3b78d8").in_field("colour")),
    }
}

/// The URL of a public link. It has the server's public web host, if there is one.
pub(crate) fn link_url(context: &AdminContext, token: &str) -> String {
    let origin = match web_host(&context.config()) {
        Some((host, 443)) => format!("https://{host}"),
        Some((host, port)) => format!("https://{host}:{port}"),
        None => access::link::origin(context).unwrap_or_default(),
    };
    format!("{origin}/dav/public/{token}.ics")
}

/// A calendar, a task list, an address book, or a folder of notes.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct ListedCollection {
    name: String,
    /// calendar, tasks, contacts or notes.
    kind: &'static str,
    id: String,
    items: u32,
    owner: String,
    /// What the account may do: read, write, or everything as the owner.
    access: &'static str,
    /// Whether new items go there, unless another is named.
    default: bool,
    colour: Option<String>,
    /// The public link at which everybody can read the collection.
    link: Option<String>,
    /// Why the link does not work. Publishing again resumes it.
    link_paused: Option<String>,
    /// Whether its items can be changed.
    writable: bool,
    /// The URL of the feed that it mirrors.
    feed: Option<String>,
    /// When the calendar last matched its feed.
    updated: Option<String>,
    /// Why the last check of the feed has failed, or what it has left out.
    problem: Option<String>,
    shares: Vec<ShareRow>,
}

#[derive(Serialize, JsonSchema)]
struct ShareRow {
    user: String,
    /// busy, read or write.
    access: &'static str,
}

/// Why the public links of an account are paused, by collection.
async fn link_pauses(account: &OpenAccount) -> Result<HashMap<MailboxId, String>, Problem> {
    let published = account.collections.iter().filter(|it| it.link.is_some());
    let published = Vec::from_iter(published.map(|it| it.key));
    let directory = account.user.groupware.directory.snapshot();

    let read = account.user.read(move |reader| {
        let mut pauses = HashMap::new();
        for key in published {
            if let Some(pause) = reader
                .collection_link(&directory, key)?
                .and_then(|link| link.pause)
            {
                pauses.insert(key.mailbox, pause.to_string());
            }
        }
        Ok(pauses)
    });
    read.await.map_err(GroupwareError::problem)
}

/// List the calendars, task lists and address books of an account, also those that are shared with it
#[derive(Deserialize, JsonSchema)]
pub struct ListCollections {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only those of this kind
    kind: Option<KindWord>,
}

impl Operation for ListCollections {
    const SPEC: Spec = reading("collection list");
    type Answer = Vec<ListedCollection>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let pauses = link_pauses(&account).await?;
        let row = |it: &Collection| {
            let shares = it.shares.iter().filter(|_| it.access == AccessLevel::Owner);
            let shares = shares.map(|&(user, access)| ShareRow {
                user: account.address_of(user),
                access: access_word(access),
            });
            // The address of a feed often has a secret in it, with which a token's holder could read on after the token has ended.
            let subscription = it
                .subscription()
                .filter(|_| account.user.access().is_unrestricted());
            ListedCollection {
                name: it.display_name().to_owned(),
                kind: it.kind.word(),
                id: it.id().to_string(),
                items: it.items,
                owner: account.address_of(it.owner()),
                access: access_word(it.access),
                default: it.is_own() && it.is_default(),
                colour: it.property(COLOR).and_then(colour_in).map(str::to_lowercase),
                link: it.link.as_deref().map(|token| link_url(context, token)),
                link_paused: pauses.get(&it.id()).cloned(),
                writable: it.is_writable(),
                feed: subscription.as_ref().map(|it| it.source.url().to_owned()),
                updated: subscription
                    .as_ref()
                    .and_then(|it| it.updated)
                    .map(Timestamp::rfc3339),
                problem: subscription.and_then(|it| it.problem),
                shares: shares.collect(),
            }
        };
        let is_wanted = |it: &&Collection| self.kind.is_none_or(|word| holds(it, word.kind()));
        Ok(account.collections.iter().filter(is_wanted).map(row).collect())
    }
}

/// The id of a new collection.
#[derive(Serialize, JsonSchema)]
pub struct AddedCollection {
    id: String,
}

/// Add a calendar, a task list or an address book
#[derive(Deserialize, JsonSchema)]
pub struct CollectionAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// What it holds
    kind: KindWord,
    /// Its name
    name: String,
    /// Its colour, such as #3b78d8
    colour: Option<String>,
}

impl Operation for CollectionAdd {
    const SPEC: Spec = changing("collection add", "collection delete");
    type Answer = Changed<AddedCollection>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        check_colour(self.colour.as_ref())?;
        let account = OpenAccount::find(context, call, &self.address).await?;
        let change = call.change(format!(
            "add {} for {}",
            with_article(self.kind.kind()),
            *self.address
        ));
        let add = async move {
            let added = create(&account, self.kind.kind(), self.name, self.colour).await?;
            Ok(AddedCollection {
                id: added.id().to_string(),
            })
        };
        change.make(context, add).await
    }
}

pub(crate) async fn create(
    account: &OpenAccount,
    kind: CollectionKind,
    name: String,
    colour: Option<String>,
) -> Result<Collection, Problem> {
    let colour = match kind {
        CollectionKind::Calendar => Some(colour_of_new_calendar(account, colour).await?),
        _ => colour.filter(|it| !it.is_empty()),
    };
    let properties = colour
        .map(|it| (COLOR.to_owned(), it))
        .into_iter()
        .chain([(DISPLAY_NAME.to_owned(), name)])
        .collect();
    let created = account
        .user
        .create_collection(kind, &account.new_name(), None, properties)
        .await;
    created.map_err(GroupwareError::problem)
}

/// The word for a kind of collection in the answer that confirms a change, spelled as in `collection add`.
const fn kind_parameter(kind: CollectionKind) -> &'static str {
    match kind {
        CollectionKind::Calendar => "calendar",
        CollectionKind::Tasks => "tasks",
        CollectionKind::Contacts => "contacts",
        CollectionKind::Notes => "notes",
        CollectionKind::Files => "files",
    }
}

const fn with_article(kind: CollectionKind) -> &'static str {
    match kind {
        CollectionKind::Calendar => "a calendar",
        CollectionKind::Tasks => "a task list",
        CollectionKind::Contacts => "an address book",
        CollectionKind::Notes | CollectionKind::Files => "a folder",
    }
}

/// A collection of an account.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct NamedCollection {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    pub(crate) address: Arg<EmailAddress>,
    /// Name or id of the calendar, task list or address book
    #[schemars(extend("format" = "collection"))]
    collection: String,
}

impl NamedCollection {
    pub(crate) async fn find(
        &self,
        context: &AdminContext,
        call: &Call,
    ) -> Result<(OpenAccount, Collection), Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let collection = account.collection(Some(&self.collection), None)?.clone();
        Ok((account, collection))
    }

    /// Finds the account's own collection of files, if the request gives its id. [`Self::find`] does not find that collection.
    pub(crate) async fn find_files(
        &self,
        context: &AdminContext,
        call: &Call,
    ) -> Result<Option<(groupware::User, Collection)>, Problem> {
        let user = OpenAccount::find(context, call, &self.address).await?.user;
        let all = user.collections().await.map_err(GroupwareError::problem)?;

        let files = all.into_iter().find(|it| {
            it.kind == CollectionKind::Files
                && it.access == AccessLevel::Owner
                && it.id().to_string() == self.collection
        });
        Ok(files.map(|files| (user, files)))
    }

    /// Describes the collection for the audit log, without its name, which is private.
    pub(crate) fn describe(&self, collection: &Collection) -> String {
        format!("{} of {}", with_article(collection.kind), *self.address)
    }
}

pub(crate) async fn make(
    context: &AdminContext,
    call: &Call,
    what: String,
    work: impl Future<Output = groupware::Result<()>> + Send + 'static,
) -> Result<Changed, Problem> {
    let work = async {
        work.await
            .map(|()| Notes::default())
            .map_err(GroupwareError::problem)
    };
    call.change(what).make(context, work).await
}

/// Change the name or the colour of a collection, or make it the default; of a shared one, only for this account
#[derive(Deserialize, JsonSchema)]
pub struct EditCollection {
    #[serde(flatten)]
    target: NamedCollection,
    /// Its new name
    name: Option<String>,
    /// Its colour, such as #3b78d8, or empty for none
    colour: Option<String>,
    /// Make it the default of its kind, which gets invitations and new items
    #[serde(default)]
    default: bool,
}

impl Operation for EditCollection {
    const SPEC: Spec = changing("collection change", "collection change");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        check_colour(self.colour.as_ref())?;
        let (account, collection) = self.target.find(context, call).await?;
        let becomes_default = self.default;
        if becomes_default {
            let checked = collection.check_choosable();
            checked.map_err(|error| error.problem().in_field("default"))?;
        }

        let change = |(key, value): (&str, Option<String>)| {
            Some((key.to_owned(), Some(value?).filter(|it| !it.is_empty())))
        };
        let changes = [(DISPLAY_NAME, self.name), (COLOR, self.colour)]
            .into_iter()
            .filter_map(change)
            .collect();
        let what = format!("change {}", self.target.describe(&collection));
        make(context, call, what, async move {
            account.user.change_collection(&collection, changes).await?;
            if becomes_default {
                account.user.choose_default(&collection).await?;
            }
            Ok(())
        })
        .await
    }
}

/// Delete a collection with its items, without telling attendees; a shared one is only given up
#[derive(Deserialize, JsonSchema)]
pub struct CollectionDelete {
    #[serde(flatten)]
    target: NamedCollection,
}

impl Operation for CollectionDelete {
    const SPEC: Spec = permanent("collection delete", "its items are not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (account, collection) = self.target.find(context, call).await?;
        let what = match collection.access {
            AccessLevel::Owner if collection.is_default() => {
                return Err(Problem::failed(
                    "a default collection cannot be deleted; choose another default first",
                ));
            }
            AccessLevel::Owner => format!("delete {}", self.target.describe(&collection)),
            _ => format!(
                "give up {} that is shared with {}",
                with_article(collection.kind),
                *self.target.address
            ),
        };
        let change = call
            .change(what)
            .with("kind", kind_parameter(collection.kind))
            .with("is_own", collection.access == AccessLevel::Owner);
        let work = async move {
            let deleted = account.user.delete_collection(&collection).await;
            deleted
                .map(|()| Notes::default())
                .map_err(GroupwareError::problem)
        };
        change.make(context, work).await
    }
}
