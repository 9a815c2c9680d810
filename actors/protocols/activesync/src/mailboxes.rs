//! The changes that a client makes to messages: flags, moves and removal.

use activesync::Element;
use message::{
    CommandId,
    mailbox::{FlagChange, Flags, Rights, SpecialUse, SystemFlags, Uid},
};
use operation_schema::Problem;
use runtime::bulk::BulkJob;
use spam::MailAction;
use store::{
    apply::Outcome,
    command::{Batch, BulkAction, ChangeFlags, Command, CopyMessages, Expunge, MAX_BULK_STEPS, MAX_COPIED},
    propose::ProposeError,
    record::bulk::{BulkRemoval, BulkStep},
};

use crate::{
    client::Client,
    email::{self, changed_flags},
    folders::{Folder, ItemRefusal},
};

/// How often flags are read again when another client has changed them meanwhile.
const ATTEMPTS: usize = 5;

/// Changes the flags of a message. Returns the message's MODSEQ before and after.
pub(crate) async fn change_flags(
    client: &Client,
    folder: &Folder,
    uid: u32,
    data: &Element,
) -> Result<(u64, u64), ItemRefusal> {
    for _ in 0..ATTEMPTS {
        let found = folder.clone();
        let found = client
            .read(move |client, _| email::find(client, &found, uid))
            .await?;
        let (before, old) = found
            .map(|it| (it.row.modseq, it.flags))
            .ok_or(ItemRefusal::NotFound)?;
        let new = changed_flags(&old, data);
        let seen = Flags::new(SystemFlags::SEEN, []);
        let is_allowed = |right, is_same| is_same || folder.rights.has(right);
        if !is_allowed(Rights::SEEN, old.system.unseen() == new.system.unseen())
            || !is_allowed(Rights::WRITE, old.with(&seen) == new.with(&seen))
        {
            return Err(ItemRefusal::Conflict);
        }
        if new == old {
            return Ok((before, before));
        }
        let action = MailAction::of_flags(&FlagChange::Add(new.without(&old)));
        let change = ChangeFlags {
            mailbox: folder.key,
            uids: vec![Uid::new(uid)],
            change: FlagChange::Replace(new),
            unchanged_since: Some(message::mailbox::ModSeq::new(before)),
        };
        if let Outcome::FlagsChanged(changed) = client.node.propose(Command::ChangeFlags(change)).await?
            && !changed.changed.is_empty()
        {
            train_filter(client, action, folder, uid).await;
            return Ok((before, changed.modseq.get()));
        }
    }
    Err(ItemRefusal::Conflict)
}

/// Trains the spam filter with a user's action on a message. Only actions of the mailbox's owner count.
async fn train_filter(client: &Client, action: Option<MailAction>, folder: &Folder, uid: u32) {
    if let Some(action) = action.filter(|_| folder.key.account == client.account) {
        spam::observe(&client.node, action, folder.key, [Uid::new(uid)].into_iter()).await;
    }
}

/// Moves a message, and returns its new UID. A retry of the same move returns the same UID.
pub(crate) async fn move_once(
    client: &Client,
    from: &Folder,
    to: &Folder,
    uid: u32,
) -> Result<u32, ItemRefusal> {
    let hash = client.hash("move", &[from.item_id(uid).as_bytes(), to.id().as_bytes()]);
    match client.once(hash).await? {
        (id, None) => move_message(client, id, from, to, uid).await,
        (_, Some(outcome)) => new_uid(outcome),
    }
}

fn new_uid(outcome: Outcome) -> Result<u32, ItemRefusal> {
    let Outcome::Copied(copied) = outcome else {
        return Err(ItemRefusal::NotFound);
    };
    copied
        .uids
        .first()
        .map(|(_, new)| new.get())
        .ok_or(ItemRefusal::NotFound)
}

/// Moves a message to another mailbox, and returns its new UID.
async fn move_message(
    client: &Client,
    id: CommandId,
    from: &Folder,
    to: &Folder,
    uid: u32,
) -> Result<u32, ItemRefusal> {
    let copy = CopyMessages {
        from: from.key,
        to: to.key,
        uids: vec![Uid::new(uid)],
        remove: true,
        rights: to.rights,
    };
    let uid = new_uid(client.propose_as(id, Command::CopyMessages(copy)).await?)?;
    train_filter(client, Some(MailAction::CopiedFrom(from.key)), to, uid).await;
    Ok(uid)
}

pub(crate) fn expunge(folder: &Folder, uids: Vec<Uid>) -> Command {
    Command::Expunge(Expunge {
        mailbox: folder.key,
        uids,
        only_deleted: false,
    })
}

pub(crate) async fn delete(
    client: &Client,
    folder: &Folder,
    uid: u32,
    is_move: bool,
) -> Result<(), ItemRefusal> {
    let trash = client
        .read(|client, reader| client.special(reader, SpecialUse::Trash))
        .await?;
    match trash.filter(|trash| is_move && trash.id() != folder.id()) {
        Some(trash) => move_message(client, client.node.ids.id(), folder, &trash, uid)
            .await
            .map(drop),
        None => Ok(client
            .node
            .propose(expunge(folder, vec![Uid::new(uid)]))
            .await
            .map(drop)?),
    }
}

/// Deletes the messages of a folder, together with the commands in `also`. Once the first batch is committed, the server completes
/// the rest.
pub(crate) async fn empty(
    client: &Client,
    folder: &Folder,
    uids: &[Uid],
    mut also: Vec<Command>,
) -> Result<(), Problem> {
    let node = &client.node;
    if uids.len() <= MAX_COPIED {
        also.push(expunge(folder, uids.to_vec()));
        node.propose(Command::Batch(Batch(also))).await?;
        return Ok(());
    }

    let Some(job) = client.read(|client, _| Ok(BulkJob::begin(&client.node)?)).await? else {
        for uids in uids.chunks(MAX_COPIED) {
            node.propose(expunge(folder, uids.to_vec())).await?;
        }
        node.propose(Command::Batch(Batch(also))).await?;
        return Ok(());
    };

    for part in uids.chunks(MAX_BULK_STEPS * MAX_COPIED) {
        let mut steps = Vec::new();
        for uids in part.chunks(MAX_COPIED) {
            steps.push(BulkStep {
                mailbox: folder.key,
                uids: uids.to_vec(),
                removal: BulkRemoval::Expunge,
            });
        }
        also.push(job.command(BulkAction::Plan(steps)));
        node.propose(Command::Batch(Batch(std::mem::take(&mut also))))
            .await?;

        if let Some(why) = job.finish(node).await? {
            return Err(ProposeError::Rejected(why).into());
        }
    }
    Ok(())
}
