//! FolderSync, FolderCreate, FolderUpdate and FolderDelete.
//!
//! The record of a device has the list of folders that it was sent last, and the one before in case that the answer was lost. The
//! sync key is a hash of the list, so it never gets too old.
//!
//! A change and the new list are two commits. If a kill comes between them, or the answer is lost, the device repeats the request
//! with its old key. The change is then found to be made, and only the list is stored.

use std::collections::BTreeMap;

use activesync::{Element, tags::hierarchy as tags};
use bytes::Bytes;
use groupware::{DISPLAY_NAME, Device, GroupwareError, Properties};
use managesieve_server::renamed_folder::rename_with_rules;
use message::{
    Id, MailboxId,
    mailbox::{MailboxName, SEPARATOR},
};
use operation_schema::Problem;
use store::{
    command::{Batch, Command, CreateMailbox, DeleteMailbox, NewMailbox, RenameMailbox, RenamedMailbox},
    read::directory::account_state,
};

use crate::{
    client::{Client, hex},
    folders::{COLLECTION_TYPES, Folder, ItemRefusal, ListedFolder, USER_MAIL_TYPE},
};

/// The keys in a device's record for the last two folder lists that the device was sent: the newest, and the one before.
const LISTS: [&str; 2] = ["folders", "folders before"];
/// The status codes of the folder commands. MS-ASCMD §2.2.3.177.3 to .6
const EXISTS: u8 = 2;
const SPECIAL: u8 = 3;
const NO_FOLDER: u8 = 4;
const NO_PARENT: u8 = 5;
const BAD_KEY: u8 = 9;
const MALFORMED: u8 = 10;
const OVER_QUOTA: u8 = 113;

/// For each folder a hash of its parent, name and type.
type KnownFolders = BTreeMap<MailboxId, [u8; 4]>;

fn fingerprint(listed: &ListedFolder) -> (MailboxId, [u8; 4]) {
    let hash = blake3::hash(format!("{:?} {} {}", listed.parent, listed.kind, listed.name).as_bytes());
    (
        listed.folder.id(),
        hash.as_bytes().first_chunk().copied().unwrap_or_default(),
    )
}

fn pack(known: &KnownFolders) -> Bytes {
    known
        .iter()
        .flat_map(|(id, hash)| id.to_bytes().into_iter().chain(*hash))
        .collect()
}

/// Whether the folders differ from the list that the device was sent last.
pub(crate) fn has_changed(device: &Device, listed: &[ListedFolder]) -> bool {
    let now = pack(&listed.iter().map(fingerprint).collect());
    device.state.get(LISTS[0]).is_some_and(|known| *known != now)
}

fn key_of(client: &Client, packed: &[u8]) -> String {
    hex(client.hash("folders", &[packed]).into_iter().take(16))
}

/// The folder list that the device knows, found by the sync key in its request.
fn known(client: &Client, request: &Element) -> Option<KnownFolders> {
    let key = request.text_of(tags::SyncKey)?;
    let mut lists = LISTS.iter().filter_map(|name| client.device.state.get(*name));
    let (entries, _) = lists
        .find(|packed| key_of(client, packed) == key)?
        .as_chunks::<20>();
    let entry = |entry: &[u8; 20]| Some((MailboxId::from_bytes(*entry.first_chunk()?), *entry.last_chunk()?));
    entries.iter().map(entry).collect()
}

/// Stores the folder list that the device is about to be sent, and returns the list's sync key.
async fn keep(client: &Client, old: &KnownFolders, new: &KnownFolders) -> Result<Element, Problem> {
    let (old, new) = (pack(old), pack(new));
    let keep = |device: &mut Device| {
        if device.state.insert(LISTS[0].to_owned(), new.clone()).as_ref() != Some(&new) {
            device.state.insert(LISTS[1].to_owned(), old.clone());
        }
    };
    client.change_device(keep).await?;
    Ok(tags::SyncKey.text(key_of(client, &new)))
}

pub(crate) async fn sync(client: &Client, request: &Element) -> Result<Element, Problem> {
    let first = (request.text_of(tags::SyncKey) == Some("0")).then(KnownFolders::new);
    let Some(old) = first.or_else(|| known(client, request)) else {
        return Ok(request.tag.with([tags::Status.text(BAD_KEY)]));
    };
    // Creates the default collections.
    client.user.collections().await.map_err(GroupwareError::problem)?;
    let listed = client.read(Client::folders).await?;
    let new: KnownFolders = listed.iter().map(fingerprint).collect();
    let mut changes = Vec::new();
    for ListedFolder {
        folder,
        parent,
        name,
        kind,
    } in listed
    {
        let tag = match old.get(&folder.id()) {
            None => tags::Add,
            known if known != new.get(&folder.id()) => tags::Update,
            Some(_) => continue,
        };
        changes.push(tag.with([
            tags::ServerId.text(folder.id()),
            parent.map_or_else(|| tags::ParentId.text(0), |id| tags::ParentId.text(id)),
            tags::DisplayName.text(name),
            tags::Type.text(kind),
        ]));
    }
    // Deletions come last, because a client also removes the children of a folder, and these may have another parent now.
    let removed = old.keys().filter(|id| !new.contains_key(id));
    changes.extend(removed.map(|id| tags::Delete.with([tags::ServerId.text(id)])));
    changes.insert(0, tags::Count.text(changes.len()));
    Ok(request.tag.with([
        tags::Status.text(1),
        keep(client, &old, &new).await?,
        tags::Changes.with(changes),
    ]))
}

/// The result of a folder command. The error is either an ActiveSync status or an error of the server.
type FolderResult<T> = Result<T, Result<u8, Problem>>;

fn refused(why: impl Into<ItemRefusal>) -> Result<u8, Problem> {
    match why.into() {
        ItemRefusal::Invalid => Ok(MALFORMED),
        ItemRefusal::Conflict => Ok(EXISTS),
        ItemRefusal::NotFound => Ok(NO_FOLDER),
        ItemRefusal::Full => Ok(OVER_QUOTA),
        ItemRefusal::Failed(problem) => Err(problem),
    }
}

/// FolderCreate, FolderUpdate and FolderDelete. The new sync key covers only this change; FolderSync reports the changes of other
/// clients.
pub(crate) async fn change(client: &Client, request: &Element) -> Result<Element, Problem> {
    let Some(old) = known(client, request) else {
        return Ok(request.tag.with([tags::Status.text(BAD_KEY)]));
    };
    let listed = client.read(Client::folders).await?;
    let changed = match (request.tag, find(&listed, request.text_of(tags::ServerId))) {
        (tags::FolderCreate, _) => create(client, request, &listed, &old).await.map(|id| vec![id]),
        (tags::FolderDelete, None) => {
            let id = request
                .text_of(tags::ServerId)
                .and_then(|id| id.parse::<MailboxId>().ok());
            id.filter(|id| old.contains_key(id))
                .map(|id| vec![id])
                .ok_or(Ok(NO_FOLDER))
        }
        (_, None) => Err(Ok(NO_FOLDER)),
        (tags::FolderUpdate, Some(it)) => update(client, request, &listed, it)
            .await
            .map(|()| vec![it.folder.id()]),
        (_, Some(it)) => delete(client, &listed, it).await,
    };
    let changed = match changed {
        Ok(changed) => changed,
        Err(status) => return Ok(request.tag.with([tags::Status.text(status?)])),
    };
    let mut new = old.clone();
    new.retain(|id, _| !changed.contains(id));
    let listed = client.read(Client::folders).await?;
    new.extend(
        listed
            .iter()
            .map(fingerprint)
            .filter(|(id, _)| changed.contains(id)),
    );
    let created = changed.first().filter(|_| request.tag == tags::FolderCreate);
    let key = keep(client, &old, &new).await?;
    Ok(request.tag.with([
        Some(tags::Status.text(1)),
        Some(key),
        created.map(|id| tags::ServerId.text(id)),
    ]))
}

fn find<'a>(listed: &'a [ListedFolder], id: Option<&str>) -> Option<&'a ListedFolder> {
    let id: MailboxId = id?.parse().ok()?;
    listed.iter().find(|it| it.folder.id() == id)
}

fn display_name(request: &Element) -> FolderResult<&str> {
    let name = request.text_of(tags::DisplayName).unwrap_or_default().trim();
    let is_valid = (1..=256).contains(&name.chars().count()) && !name.contains(char::is_control);
    is_valid.then_some(name).ok_or(Ok(MALFORMED))
}

/// The name that a request gives a mailbox, and its parent.
fn mailbox_name(
    client: &Client,
    request: &Element,
    listed: &[ListedFolder],
) -> FolderResult<(MailboxName, Option<MailboxId>)> {
    let name = display_name(request)?;
    let (path, parent) = match request.text_of(tags::ParentId) {
        Some("0") => (name.to_owned(), None),
        id => {
            let own = find(listed, id)
                .map(|it| &it.folder)
                .filter(|it| it.key.account == client.account);
            let above = own.and_then(Folder::mailbox_name).ok_or(Ok(NO_PARENT))?;
            (format!("{above}{SEPARATOR}{name}"), own.map(Folder::id))
        }
    };
    Ok((MailboxName::new(&path).map_err(|_| Ok(MALFORMED))?, parent))
}

async fn create(
    client: &Client,
    request: &Element,
    listed: &[ListedFolder],
    known: &KnownFolders,
) -> FolderResult<MailboxId> {
    // If the folder exists but the device does not know it yet, report it as created: the answer to an earlier attempt may have been
    // lost.
    let existing = |it: &ListedFolder| -> FolderResult<MailboxId> {
        if known.contains_key(&it.folder.id()) || it.folder.key.account != client.account {
            return Err(Ok(EXISTS));
        }
        Ok(it.folder.id())
    };

    let wanted = request.number::<u8>(tags::Type);
    if let Some((_, kind, ..)) = COLLECTION_TYPES
        .into_iter()
        .find(|(.., other)| Some(*other) == wanted)
    {
        let name = display_name(request)?;
        if let Some(found) = listed
            .iter()
            .find(|it| Some(it.kind) == wanted && it.name == name)
        {
            return existing(found);
        }
        let properties = Properties::from([(DISPLAY_NAME.to_owned(), name.to_owned())]);
        let in_url = client.node.ids.id::<Id>().to_string();
        let created = client
            .user
            .create_collection(kind, &in_url, None, properties)
            .await;
        return created.map(|collection| collection.id()).map_err(refused);
    }
    if !matches!(wanted, Some(1 | USER_MAIL_TYPE)) {
        return Err(Ok(MALFORMED));
    }
    let (name, parent) = mailbox_name(client, request, listed)?;
    if let Some(found) = listed
        .iter()
        .find(|it| is_ordinary(client, it) && it.folder.mailbox_name() == Some(&name))
    {
        return existing(found);
    }

    let id = client.node.ids.id();
    let create = CreateMailbox {
        tenant: client.tenant,
        account: client.account,
        mailbox: NewMailbox {
            id,
            name,
            special_use: None,
            subscribed: true,
        },
        parent,
    };
    client
        .node
        .propose(Command::CreateMailbox(create))
        .await
        .map_err(refused)?;
    Ok(id)
}

/// Whether a device may rename or delete this mailbox.
fn is_ordinary(client: &Client, it: &ListedFolder) -> bool {
    it.kind == USER_MAIL_TYPE && it.folder.key.account == client.account && it.folder.special_use().is_none()
}

/// A mailbox and those below it.
fn subtree<'a>(listed: &'a [ListedFolder], top: &'a Folder) -> impl Iterator<Item = &'a ListedFolder> {
    listed
        .iter()
        .filter(|it| it.folder.id() == top.id() || it.folder.is_below(top))
}

async fn update(
    client: &Client,
    request: &Element,
    listed: &[ListedFolder],
    it: &ListedFolder,
) -> FolderResult<()> {
    if let Some(collection) = &it.folder.collection {
        let change = vec![(DISPLAY_NAME.to_owned(), Some(display_name(request)?.to_owned()))];
        return client
            .user
            .change_collection(collection, change)
            .await
            .map_err(refused);
    }
    let from = it
        .folder
        .mailbox_name()
        .filter(|_| is_ordinary(client, it))
        .ok_or(Ok(SPECIAL))?
        .clone();
    let (to, _) = mailbox_name(client, request, listed)?;
    if to == from {
        return Ok(());
    }
    if to.is_below(&from) {
        return Err(Ok(NO_PARENT));
    }
    let rename = client.read(move |client, reader| {
        let (tenant, account) = (client.tenant, client.account);
        let mut names = store::read::mailbox::names(reader.view, tenant, account)?;
        names.retain(|(name, _)| *name == from || name.is_below(&from));
        let mailboxes = names
            .into_iter()
            .map(|(name, id)| RenamedMailbox { id, name })
            .collect();
        let state = account_state(reader.view, tenant, account)?;
        let list_modseq = state.map(|state| state.list_modseq).unwrap_or_default();
        let rename = RenameMailbox {
            tenant,
            account,
            from,
            to,
            mailboxes,
            list_modseq,
        };
        rename_with_rules(reader.view, rename)
    });
    let rename = Command::Batch(Batch(rename.await.map_err(Err)?));
    client.node.propose(rename).await.map(drop).map_err(refused)
}

/// Deletes a folder. For a collection that is shared with the user, only the user's share ends. A mailbox is deleted with its
/// children, as the client does.
async fn delete(client: &Client, listed: &[ListedFolder], it: &ListedFolder) -> FolderResult<Vec<MailboxId>> {
    if let Some(collection) = &it.folder.collection {
        return match client.user.delete_collection(collection).await {
            Err(GroupwareError::Forbidden(_)) => Err(Ok(SPECIAL)),
            deleted => deleted.map(|()| vec![collection.id()]).map_err(refused),
        };
    }
    if !subtree(listed, &it.folder).all(|it| is_ordinary(client, it)) {
        return Err(Ok(SPECIAL));
    }
    let folders = subtree(listed, &it.folder).map(|it| &it.folder);
    client
        .node
        .propose(Command::Batch(Batch(deletions(folders))))
        .await
        .map_err(refused)?;
    Ok(subtree(listed, &it.folder).map(|it| it.folder.id()).collect())
}

/// The commands that delete the mailboxes below a folder, if a device may delete them all.
pub(crate) fn deletion_below(client: &Client, listed: &[ListedFolder], top: &Folder) -> Option<Vec<Command>> {
    let below = || listed.iter().filter(|it| it.folder.is_below(top));
    below()
        .all(|it| is_ordinary(client, it))
        .then(|| deletions(below().map(|it| &it.folder)))
}

fn deletions<'a>(folders: impl Iterator<Item = &'a Folder>) -> Vec<Command> {
    let delete = |it: &Folder| {
        Some(DeleteMailbox {
            mailbox: it.key,
            name: it.mailbox_name()?.clone(),
        })
    };
    folders.filter_map(delete).map(Command::DeleteMailbox).collect()
}
