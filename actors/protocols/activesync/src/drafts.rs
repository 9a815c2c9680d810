//! Drafts, from version 16.0.
//!
//! A message cannot change, so an edit replaces it with a new one. A device that has lost the answer still uses the old id, and the
//! old numbers of attachments. So each edit is committed with a memo that maps the old id and numbers to the new message.

use activesync::{
    Element,
    tags::{airsync, base, email2},
};
use message::{
    CommandId,
    mailbox::{Flags, SystemFlags, Uid},
};
use operation_schema::Problem;
use runtime::memo::Memo;
use store::{
    apply::Outcome,
    command::{Batch, Command},
};

use crate::{
    client::Client,
    composition::{AttachmentName, Composition},
    email::{self, OpenMail, changed_flags},
    folders::{Folder, ItemRefusal, ItemWritten},
    mailboxes::expunge,
    send::{OutgoingMail, submit},
};

/// How often a draft may be added with the same sync key and `ClientId`.
const MAX_REPETITIONS: u8 = 32;

/// The record that is saved with each edit of a draft, for retries: the id of the store's command, the hash of the device's command, and
/// the device's names for the attachments.
type LastEdit = (CommandId, [u8; 32], Vec<AttachmentName>);

/// The message that an edit begins with.
struct Original {
    uid: u32,
    /// How the device identifies the attachments. Empty if the device knows this very version of the draft, and so uses its part numbers.
    names: Vec<AttachmentName>,
}

/// A message to store or send.
struct Draft {
    text: Vec<u8>,
    flags: Flags,
    names: Vec<AttachmentName>,
    /// The number of the part for each `ClientId` of an attachment.
    numbers: Vec<(String, usize)>,
    is_sent: bool,
}

/// Stores a new draft, or sends it: then the result is `None`. `hash` identifies retries of the same request.
pub(crate) async fn add(
    client: &Client,
    folder: &Folder,
    command: &Element,
    hash: [u8; 32],
) -> Result<Option<ItemWritten>, ItemRefusal> {
    // A retried Add may carry a draft that was edited since, so it replaces what the earlier request has stored.
    let mut id = None;
    let mut stored = None;
    for attempt in 0..MAX_REPETITIONS {
        match client.once(client.hash("draft", &[&hash, &[attempt]])).await? {
            (unused, None) => {
                id = Some(unused);
                break;
            }
            (_, Some(Outcome::Appended(it))) if it.mailbox == folder.id() => stored = Some(it.uid.get()),
            _ => return Ok(None),
        }
    }
    let id = id.ok_or(ItemRefusal::Invalid)?;
    if let Some(uid) = stored {
        let drafts = folder.clone();
        let found = client.read(move |client, _| email::find(client, &drafts, uid));
        stored = found.await?.map(|_| uid);
    }

    let draft = compose(client, folder, None, command).await?;
    if draft.is_sent {
        return send(client, folder, id, draft, stored).await.map(|()| None);
    }
    let import = upload(client, folder, &draft, stored).await?;
    let Outcome::Appended(appended) = client.propose_as(id, import).await? else {
        return Err(ItemRefusal::Invalid);
    };

    let uid = appended.uid.get();
    let has_attachments = !draft.numbers.is_empty();
    let reference = |(client_id, number)| {
        let reference = format!("{}:{number}", folder.item_id(uid));
        base::Attachment.with([
            base::ClientId.text(client_id),
            base::FileReference.text(reference),
        ])
    };
    let attachments =
        has_attachments.then(|| base::Attachments.with(draft.numbers.into_iter().map(reference)));
    Ok(Some(ItemWritten {
        uid,
        modseq: appended.modseq.get(),
        must_resend: false,
        response: Vec::from_iter(attachments),
    }))
}

/// Replaces or sends the draft that the device knows by this UID. `hash` identifies retries of the same edit.
pub(crate) async fn change(
    client: &Client,
    folder: &Folder,
    uid: u32,
    command: &Element,
    hash: [u8; 32],
) -> Result<(), ItemRefusal> {
    let (send_id, sent) = client.once(client.hash("draft", &[&hash, &[0]])).await?;
    let memo = read_memo(client, folder, uid).await?;
    if sent.is_some()
        || memo
            .content::<LastEdit>()
            .is_some_and(|(_, last, _)| last == hash)
    {
        return Ok(());
    }

    let original = follow(client, &memo).await?.unwrap_or(Original {
        uid,
        names: Vec::new(),
    });
    let replaced = Some(original.uid);
    let draft = compose(client, folder, Some(original), command).await?;
    if draft.is_sent {
        return send(client, folder, send_id, draft, replaced).await;
    }

    let import = upload(client, folder, &draft, replaced).await?;
    let id = client.node.ids.id();
    let edit: LastEdit = (id, hash, draft.names);
    // The record of this edit (the memo) comes first in the batch. Of two concurrent requests, the second is then retried instead of
    // refused.
    let commands = vec![
        memo.save(&edit, client.site.config.store.command_retention)?,
        import,
    ];
    client.propose_as(id, Command::Batch(Batch(commands))).await?;
    Ok(())
}

/// The UID of the message with which this device has replaced another one.
pub(crate) async fn successor(client: &Client, folder: &Folder, uid: u32) -> Result<Option<u32>, Problem> {
    let memo = read_memo(client, folder, uid).await?;
    Ok(follow(client, &memo).await?.map(|it| it.uid))
}

async fn read_memo(client: &Client, folder: &Folder, uid: u32) -> Result<Memo, Problem> {
    let digest = client.hash("edited draft", &[folder.item_id(uid).as_bytes()]);
    Memo::read(&client.node, client.tenant, digest).await
}

async fn follow(client: &Client, memo: &Memo) -> Result<Option<Original>, Problem> {
    let Some((id, _, names)) = memo.content::<LastEdit>() else {
        return Ok(None);
    };
    Ok(match client.outcome(id).await? {
        Some(Outcome::Appended(it)) => Some(Original {
            uid: it.uid.get(),
            names,
        }),
        _ => None,
    })
}

async fn send(
    client: &Client,
    folder: &Folder,
    id: CommandId,
    draft: Draft,
    replaced: Option<u32>,
) -> Result<(), ItemRefusal> {
    let removal = replaced.map(|uid| expunge(folder, vec![Uid::new(uid)]));
    let mut mail = OutgoingMail::new(draft.text);
    mail.also.extend(removal);
    match submit(client, id, mail, true).await? {
        None => Ok(()),
        Some(_) => Err(ItemRefusal::Invalid),
    }
}

/// Writes the text of a draft, and returns the command that stores it.
async fn upload(
    client: &Client,
    folder: &Folder,
    draft: &Draft,
    replaced: Option<u32>,
) -> Result<Command, ItemRefusal> {
    if draft.text.len() as u64 > client.site.config.imap.max_message_size.as_bytes() {
        return Err(ItemRefusal::Full);
    }

    let account = client.mail(folder.key.account);
    let mut import = account
        .upload(folder.id(), &draft.text, draft.flags.clone())
        .await?;
    import.replace = replaced.map(|uid| (folder.key, Uid::new(uid)));
    Ok(Command::ImportMessages(import))
}

async fn compose(
    client: &Client,
    folder: &Folder,
    original: Option<Original>,
    command: &Element,
) -> Result<Draft, Problem> {
    let data = command.child(airsync::ApplicationData).cloned();
    let data = data.unwrap_or(command.tag.empty());
    let is_sent = command.has(email2::Send) || data.has(email2::Send);
    let folder = folder.clone();

    let composed = client.read(move |client, _| {
        let (mut draft, flags) = open(client, &folder, original)?;
        draft.edit(&data)?;
        if !draft.has_field("From") {
            draft.set_addresses("From", &client.address.to_string());
        }
        if is_sent || !draft.has_field("Date") {
            draft.set_field("Date", &client.node.clock.timestamp().rfc5322());
        }

        let names = draft.attachment_names();
        let (text, numbers) = draft.write();
        Ok(Draft {
            text,
            flags: changed_flags(&flags, &data),
            names,
            numbers,
            is_sent,
        })
    });
    composed.await
}

/// Reads the draft that an edit begins with, and its flags. Without an original, the draft is empty. Blocks.
fn open(
    client: &Client,
    folder: &Folder,
    original: Option<Original>,
) -> Result<(Composition, Flags), Problem> {
    let Some(Original { uid, names }) = original else {
        let flags = Flags::new(SystemFlags::DRAFT.with(SystemFlags::SEEN), []);
        return Ok((Composition::default(), flags));
    };

    let mail = OpenMail::open(client, folder, uid)?;
    let mut mail = mail.ok_or_else(|| Problem::not_found("there is no such draft"))?;
    let mut draft = Composition::of(&mail.raw(u64::MAX)?);
    draft.rename_attachments(names);
    Ok((draft, mail.stored.flags))
}
