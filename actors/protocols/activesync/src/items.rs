//! The items of any folder: showing one, the commands of Sync, and MoveItems. Rights and conflicts are decided here.

use std::collections::{BTreeMap, BTreeSet};

use activesync::{
    Element, SyncOptions, SyncState, Version,
    delta::SyncStep,
    tags::{airsync, base, email as mail_tags, email2, moves},
};
use groupware::{GroupwareError, Reader};
use message::mailbox::{Rights, Uid};
use operation_schema::{Problem, ProblemKind};
use store::{blob::BlobError, read::ReadError};

use crate::{
    client::{Client, hex},
    collections, drafts,
    email::{self, OpenMail},
    folders::{Class, Folder, ItemRefusal, ItemWritten, REMOVE},
    mailboxes,
};

/// The children of `ApplicationData`; `None` if the item is gone or cannot be shown. Blocks.
pub(crate) fn render(
    client: &Client,
    reader: &Reader,
    folder: &Folder,
    uid: u32,
    options: &SyncOptions,
) -> Result<Option<Vec<Element>>, Problem> {
    let rendered = match folder.class {
        Class::Mail => OpenMail::open(client, folder, uid)
            .and_then(|mail| {
                mail.map(|mut mail| mail.render(client, folder, options))
                    .transpose()
            })
            .or_else(|why| email::check_data(reader, folder, uid).and(Err(why))),
        _ => collections::render(client, reader, folder, uid, options),
    };
    match rendered {
        // A damaged item is skipped, or the device would never get the items after it.
        Err(why) if is_damage(&why) => {
            tracing::error!(target: "angarium::activesync", item = folder.item_id(uid), %why, "a damaged item is left out");
            Ok(None)
        }
        rendered => rendered,
    }
}

fn is_damage(problem: &Problem) -> bool {
    let ProblemKind::Error(error) = &problem.kind else {
        return false;
    };
    matches!(
        error.downcast_ref(),
        Some(BlobError::Missing { .. } | BlobError::Damaged { .. })
    ) || matches!(error.downcast_ref(), Some(ReadError::Damaged(_)))
}

/// The Sync commands that send one step of changes to the device. Blocks.
pub(crate) fn commands(
    client: &Client,
    reader: &Reader,
    folder: &Folder,
    (step, uid): (SyncStep, u32),
    options: &SyncOptions,
) -> Result<Vec<Element>, Problem> {
    let id = || airsync::ServerId.text(folder.item_id(uid));
    let (tag, data) = match step {
        SyncStep::Delete => return Ok(vec![airsync::Delete.with([id()])]),
        SyncStep::SoftDelete => return Ok(vec![airsync::SoftDelete.with([id()])]),
        SyncStep::Change if folder.class == Class::Mail => {
            let flags = email::find(client, folder, uid)?.map(|mail| email::flag_elements(&mail.flags));
            (
                airsync::Change,
                flags.map(|flags| flags.into_iter().flatten().collect()),
            )
        }
        SyncStep::Change => (airsync::Change, render(client, reader, folder, uid, options)?),
        SyncStep::Add | SyncStep::Replace => (airsync::Add, render(client, reader, folder, uid, options)?),
    };
    let removal = (step == SyncStep::Replace).then(|| airsync::Delete.with([id()]));
    Ok(removal
        .into_iter()
        .chain(data.map(|data| tag.with([id(), airsync::ApplicationData.with(data)])))
        .collect())
}

/// What the commands of a client have done to a folder.
#[derive(Default)]
pub(crate) struct ClientChanges {
    pub(crate) responses: Vec<Element>,
    /// The UID and MODSEQ of each item version that the client already has, because it wrote that version.
    pub(crate) own: Vec<(u32, u64)>,
    /// The steps that undo refused changes on the device, by UID.
    pub(crate) reverts: BTreeMap<u32, SyncStep>,
    /// The item ids in the client's Fetch commands.
    pub(crate) fetches: Vec<String>,
    /// The UIDs of the items that the client has added.
    pub(crate) added: Vec<u32>,
}

/// Runs the commands in a `Collection` element.
pub(crate) struct CommandRunner<'a> {
    pub(crate) client: &'a Client,
    pub(crate) folder: &'a Folder,
    pub(crate) state: &'a SyncState,
    pub(crate) collection: &'a Element,
    pub(crate) done: ClientChanges,
}

impl CommandRunner<'_> {
    pub(crate) async fn run(mut self) -> Result<ClientChanges, Problem> {
        for command in self.collection.inside(airsync::Commands) {
            let id = command.text_of(airsync::ServerId).unwrap_or_default();
            let uid = self.folder.uid(id);
            let result = match (command.tag, uid) {
                (airsync::Fetch, _) => {
                    self.done.fetches.push(id.to_owned());
                    continue;
                }
                (airsync::Add, _) => self.add(command).await,
                (airsync::Change, Some(uid)) => self.change(command, uid).await,
                (airsync::Delete, Some(uid)) => self.delete(command, uid).await,
                (airsync::Change | airsync::Delete, None) => Err(ItemRefusal::NotFound),
                _ => continue,
            };
            // The status codes are those of Sync. MS-ASCMD §2.2.3.177.17
            let (status, written) = match result {
                Ok(written) => (1, written),
                Err(ItemRefusal::Invalid) => (6, None),
                Err(ItemRefusal::Conflict) if command.tag == airsync::Add => (6, None),
                Err(ItemRefusal::Conflict) => (7, None),
                Err(ItemRefusal::NotFound) => (8, None),
                Err(ItemRefusal::Full) => (9, None),
                Err(ItemRefusal::Failed(problem)) => return Err(problem),
            };
            if let Some(uid) = uid.filter(|_| status == 7) {
                let is_removed = command.tag == airsync::Delete && !command.has(base::InstanceId);
                let step = self.done.reverts.entry(uid).or_insert(SyncStep::Change);
                if is_removed {
                    *step = SyncStep::Add;
                }
            }
            self.respond(command, status, written);
        }
        Ok(self.done)
    }

    /// Adds the response to a command. A successful command with nothing to report gets none, except Add.
    fn respond(&mut self, command: &Element, status: u8, written: Option<ItemWritten>) {
        let is_add = command.tag == airsync::Add;
        let id = written
            .as_ref()
            .filter(|_| is_add)
            .map(|it| airsync::ServerId.text(self.folder.item_id(it.uid)));
        let data = written.map(|it| it.response).filter(|data| !data.is_empty());
        if is_add || status != 1 || data.is_some() {
            self.done.responses.push(command.tag.with([
                command.child(airsync::ClientId).cloned(),
                id.or_else(|| command.child(airsync::ServerId).cloned()),
                command.child(base::InstanceId).cloned(),
                Some(airsync::Status.text(status)),
                data.map(|data| airsync::ApplicationData.with(data)),
            ]));
        }
    }

    /// A hash that identifies a command, and stays the same when the request is retried after a lost answer.
    fn hash(&self, part: &[u8]) -> [u8; 32] {
        let key = self.collection.text_of(airsync::SyncKey).unwrap_or_default();
        self.client.hash("item", &[key.as_bytes(), part])
    }

    fn require(&self, rights: Rights) -> Result<(), ItemRefusal> {
        self.folder
            .rights
            .has(rights)
            .then_some(())
            .ok_or(ItemRefusal::Conflict)
    }

    /// Whether the client has been sent this version of an item.
    fn has_got(&self, uid: u32, modseq: u64) -> bool {
        (modseq, uid) <= (self.state.modseq, self.state.after)
    }

    /// Notes the client's own change, so that it is not sent back. It is still sent if the client lacks the item, or an earlier
    /// change by another client.
    fn record(&mut self, uid: u32, before: u64, after: u64) {
        let is_sent = self.has_got(uid, before) || self.done.own.contains(&(uid, before));
        if is_sent && uid < self.state.uid_next {
            self.done.own.push((uid, after));
        }
    }

    async fn add(&mut self, command: &Element) -> Result<Option<ItemWritten>, ItemRefusal> {
        self.require(Rights::INSERT)?;
        let (client, folder) = (self.client, self.folder);
        let client_id = command.text_of(airsync::ClientId).ok_or(ItemRefusal::Invalid)?;
        let data = command
            .child(airsync::ApplicationData)
            .ok_or(ItemRefusal::Invalid)?;
        let hash = self.hash(client_id.as_bytes());
        let written = match folder.class {
            Class::Mail
                if client.version < Version::V16_0 || command.text_of(airsync::Class) == Some("SMS") =>
            {
                return Err(ItemRefusal::Invalid);
            }
            Class::Mail => drafts::add(client, folder, command, hash).await?,
            _ => Some(collections::add(client, folder, &hex(hash.into_iter().take(16)), data).await?),
        };
        if let Some(written) = &written {
            self.done
                .own
                .extend((!written.must_resend).then_some((written.uid, written.modseq)));
            self.done.added.push(written.uid);
        }
        Ok(written)
    }

    async fn change(&mut self, command: &Element, uid: u32) -> Result<Option<ItemWritten>, ItemRefusal> {
        let (client, folder, empty) = (self.client, self.folder, airsync::ApplicationData.empty());
        let data = command.child(airsync::ApplicationData).unwrap_or(&empty);
        if folder.class != Class::Mail {
            let before = self.check_version(uid).await?;
            let written = collections::change(
                client,
                folder,
                uid,
                command.text_of(base::InstanceId),
                data,
                &self.state.options,
            )
            .await?;
            if !written.must_resend {
                self.record(uid, before, written.modseq);
            }
            return Ok(Some(written));
        }
        let content = [
            mail_tags::To,
            mail_tags::Cc,
            email2::Bcc,
            mail_tags::Subject,
            base::Body,
            base::Attachments,
            email2::Send,
        ];
        if client.version >= Version::V16_0
            && (command.has(email2::Send) || content.iter().any(|tag| data.has(*tag)))
        {
            self.require(REMOVE.with(Rights::INSERT))?;
            // A message cannot change, so an edit replaces the draft. The client is then sent the new message and the removal of
            // the old one, like changes by other clients.
            let hash = self.hash(&activesync::wbxml::encode(command));
            return drafts::change(client, folder, uid, command, hash)
                .await
                .map(|()| None);
        }
        let uid = self.meant_message(uid).await?;
        let (before, after) = mailboxes::change_flags(client, folder, uid, data).await?;
        self.record(uid, before, after);
        Ok(None)
    }

    async fn delete(&mut self, command: &Element, uid: u32) -> Result<Option<ItemWritten>, ItemRefusal> {
        self.require(REMOVE)?;
        let (client, folder) = (self.client, self.folder);
        if folder.class == Class::Mail {
            let is_move = self.collection.flag(airsync::DeletesAsMoves) != Some(false);
            mailboxes::delete(client, folder, self.meant_message(uid).await?, is_move).await?;
        } else {
            let instance = command.text_of(base::InstanceId);
            let before = if instance.is_some() {
                self.check_version(uid).await?
            } else {
                0
            };
            if let Some(written) = collections::delete(client, folder, uid, instance).await? {
                self.record(uid, before, written.modseq);
                return Ok(Some(written));
            }
        }
        self.done.own.push((uid, u64::MAX));
        Ok(None)
    }

    /// The message that the client means by a UID. If the client has edited that draft and has not been sent the replacement yet,
    /// this is the replacement.
    async fn meant_message(&self, uid: u32) -> Result<u32, Problem> {
        let successor = drafts::successor(self.client, self.folder, uid).await?;
        Ok(successor.filter(|new| *new >= self.state.uid_next).unwrap_or(uid))
    }

    /// The MODSEQ of an item of a collection, if the client may change it.
    async fn check_version(&self, uid: u32) -> Result<u64, ItemRefusal> {
        self.require(Rights::WRITE)?;
        let collection = self.folder.collection.clone().ok_or(ItemRefusal::NotFound)?;
        let read = move |_: &Client, reader: &Reader| {
            reader
                .item_by_id(&collection, Uid::new(uid))
                .map_err(GroupwareError::problem)
        };
        let item = self.client.read(read).await?.ok_or(ItemRefusal::NotFound)?;
        let modseq = item.modseq.get();
        let is_allowed = self.state.options.client_wins
            || self.has_got(uid, modseq)
            || collections::is_writer(self.client, &item);
        is_allowed.then_some(modseq).ok_or(ItemRefusal::Conflict)
    }
}

/// MoveItems. The client learns of the removal and the new item with its next Sync. MS-ASCMD §2.2.3.177.10
pub(crate) async fn move_items(client: &Client, request: &Element) -> Result<Element, Problem> {
    let mut answer = moves::MoveItems.empty();
    let mut gone = BTreeSet::new();
    for wanted in request.all(moves::Move) {
        let [id, to] =
            [moves::SrcMsgId, moves::DstFldId].map(|tag| wanted.text_of(tag).unwrap_or_default().to_owned());
        let source = moves::SrcMsgId.text(&id);
        let found =
            client.read(move |client, reader| Ok((client.item(reader, &id)?, client.folder(reader, &to)?)));
        let moved = match found.await? {
            (None, _) => Err(1),
            (Some((from, uid)), _) if gone.contains(&(from.id(), uid)) => Err(1),
            (_, None) => Err(2),
            (Some((from, _)), Some(to)) if from.id() == to.id() => Err(4),
            (Some((from, _)), Some(to))
                if from.class != to.class || !from.rights.has(REMOVE) || !to.rights.has(Rights::INSERT) =>
            {
                Err(5)
            }
            (Some((from, uid)), Some(to)) => {
                let moved = match from.class {
                    Class::Mail => mailboxes::move_once(client, &from, &to, uid).await,
                    _ => collections::move_item(client, &from, &to, uid).await,
                };
                if moved.is_ok() {
                    gone.insert((from.id(), uid));
                }
                match moved {
                    Ok(uid) => Ok(moves::DstMsgId.text(to.item_id(uid))),
                    Err(ItemRefusal::NotFound) => Err(1),
                    Err(ItemRefusal::Failed(problem)) => return Err(problem),
                    Err(_) => Err(5),
                }
            }
        };
        let status = moves::Status.text(moved.as_ref().err().unwrap_or(&3));
        answer.push(moves::Response.with([Some(source), Some(status), moved.ok()]));
    }
    Ok(answer)
}
