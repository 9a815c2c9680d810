//! The changes of messages that a session makes, in commands of bounded size, and their results after a crash.

mod bulk;
mod quota;
mod replacing;

use std::{collections::VecDeque, sync::Arc};

use directory::credentials::access::Access;
use imap::{ImapError, NumberSet, Result, backend::CopiedUids};
use mailbox::{content::unavailable, restricted, upload::Upload};
use message::{
    AccountId, CommandId, TenantId, Timestamp,
    mailbox::{Flags, Uid},
};
use parking_lot::{Mutex, MutexGuard};
use runtime::{bulk::BulkJob, node::Node};
use store::{
    apply::Outcome,
    blob::BlobError,
    command::{
        ChangeFlags, Command, CopyMessages, Expunge, ImportMessages, MAX_COPIED, MAX_EXPUNGED, MAX_FLAGGED,
        MAX_IMPORTED, MAX_IMPORTED_OCTETS, NewMessage,
    },
    key::mailbox::MailboxKey,
    space::Space,
};

use crate::errors::{not_committed, not_written};

/// Commands for more messages read them ahead, so that the committer does not wait for the disk.
const READ_AHEAD_ABOVE: usize = 4;

/// The commands of the current turn. It belongs to the connection and outlives the session actor.
#[derive(Clone, Default)]
pub(crate) struct TurnJournal(Arc<Mutex<ProposedCommands>>);

#[derive(Default)]
struct ProposedCommands {
    /// Counts the starts of the actor. The turn of a killed one may still be running on the thread pool; it proposes nothing more.
    generation: u32,
    ids: VecDeque<CommandId>,
    /// The messages of a COPY or MOVE. A repeated turn would not find all that were moved.
    copying: Option<NumberSet>,
    /// Its job, if it needs several commands.
    job: Option<Arc<BulkJob>>,
}

impl TurnJournal {
    fn lock(&self) -> MutexGuard<'_, ProposedCommands> {
        self.0.lock()
    }
}

/// Proposes the commands of a session.
pub(crate) struct Commits {
    node: Node,
    journal: TurnJournal,
    generation: u32,
    /// In a turn that repeats a crashed one: the commands whose results were lost.
    lost: Option<VecDeque<CommandId>>,
    upload: Option<Box<(Upload, Flags, Timestamp)>>,
    uploaded: Vec<NewMessage>,
}

impl Commits {
    pub(crate) fn new(node: Node, journal: TurnJournal, has_crashed: bool) -> Self {
        let mut proposed = journal.lock();
        proposed.generation += 1;
        let (generation, lost) = (proposed.generation, has_crashed.then(|| proposed.ids.clone()));
        drop(proposed);
        Self {
            node,
            journal,
            generation,
            lost,
            upload: None,
            uploaded: Vec::new(),
        }
    }

    pub(crate) fn end_turn(&mut self) {
        self.lost = None;
        let mut proposed = self.journal.lock();
        proposed.ids = VecDeque::new();
        proposed.copying = None;
        proposed.job = None;
    }

    /// The journal, unless the actor of this turn was killed.
    fn proposed(&self) -> Result<MutexGuard<'_, ProposedCommands>> {
        let proposed = Some(self.journal.lock()).filter(|proposed| proposed.generation == self.generation);
        proposed.ok_or(ImapError::Crashed)
    }

    /// Commits a command that reads this many messages. In a repeated turn, looks up what became of it instead.
    pub(crate) async fn commit(&mut self, command: Command, messages: usize) -> Result<Outcome> {
        let store = &self.node.store;
        if let Some(lost) = &mut self.lost {
            let outcome = store.outcome(lost.pop_front().ok_or(ImapError::Crashed)?).await;
            return outcome
                .map_err(|why| self.unconfirmed(not_committed(why)))?
                .ok_or(ImapError::Crashed);
        }
        let proposal = self.node.proposal(self.node.ids.id(), command);
        if messages > READ_AHEAD_ABOVE {
            store.read_ahead(&proposal);
        }
        let answer = {
            let mut proposed = self.proposed()?;
            proposed.ids.push_back(proposal.id);
            store.propose(proposal)
        };
        answer.await.map_err(not_committed)
    }

    /// Without a leader, a node can neither look up nor undo what it has proposed.
    fn unconfirmed(&self, why: ImapError) -> ImapError {
        match self.node.cluster {
            Some(_) => ImapError::Unconfirmed,
            None => why,
        }
    }

    pub(crate) fn begin_upload(
        &mut self,
        tenant: TenantId,
        size: u64,
        flags: Flags,
        date: Timestamp,
        access: &Access,
    ) -> Result<()> {
        if let Some(lost) = &self.lost {
            return lost.front().map(drop).ok_or(ImapError::Crashed);
        }
        self.finish_upload();
        if self.uploaded.len() >= MAX_IMPORTED
            || self.uploaded.iter().map(NewMessage::octets).sum::<usize>() > MAX_IMPORTED_OCTETS
        {
            return Err(ImapError::No("[LIMIT] too many messages for one command".into()));
        }
        if self.node.space(0) == Space::Low {
            return Err(not_written(BlobError::Full));
        }
        // A command has at most one direct upload.
        let mut upload = if self.uploaded.is_empty() {
            Upload::direct(&self.node, tenant)
        } else {
            Upload::new(&self.node, tenant)
        };
        upload.expect(size).map_err(not_written)?;
        self.upload = Some(Box::new((upload.with_access(access), flags, date)));
        Ok(())
    }

    pub(crate) async fn upload(&mut self, octets: &[u8]) -> Result<()> {
        match &mut self.upload {
            Some(upload) => upload.0.push(octets).await.map_err(not_written),
            None if self.lost.is_some() => Ok(()),
            None => Err(ImapError::Crashed),
        }
    }

    fn finish_upload(&mut self) {
        self.uploaded.extend(
            self.upload
                .take()
                .map(|upload| upload.0.finish(upload.1, upload.2)),
        );
    }

    /// Corrects the thread of a single uploaded message. Several at once are a migration, which must not be slowed.
    pub(crate) async fn join_thread(&mut self, key: MailboxKey) {
        self.finish_upload();
        if let [message] = &mut *self.uploaded {
            mailbox::thread::join(&self.node, key, message).await;
        }
    }

    /// Notes that the uploaded messages come from a restricted login. That can be repeated, so it stays out of the journal.
    pub(crate) async fn record_restricted(&mut self, key: MailboxKey) -> Result<()> {
        self.finish_upload();
        let recorded = restricted::record(&self.node, key, &self.uploaded).await;
        recorded.map_err(not_committed)
    }

    /// Notes that a restricted login deletes these messages. Like [`Self::record_restricted`], it stays out of the journal.
    pub(crate) async fn record_deletions(&mut self, mailbox: MailboxKey, uids: Vec<Uid>) -> Result<()> {
        let expunge = Expunge {
            mailbox,
            uids,
            only_deleted: false,
        };
        let recorded = restricted::record_deletions(&self.node, &expunge).await;
        recorded.map_err(not_committed)
    }

    pub(crate) fn discard_uploads(&mut self) {
        (self.upload, self.uploaded) = (None, Vec::new());
    }

    pub(crate) async fn append(
        &mut self,
        mailbox: MailboxKey,
        count: u32,
        replace: Option<(MailboxKey, Uid)>,
        access: &Access,
    ) -> Result<(u32, u32)> {
        self.finish_upload();
        let messages = std::mem::take(&mut self.uploaded);
        // A restart between two turns has lost the first messages.
        if self.lost.is_none() && messages.len() != count as usize {
            return Err(ImapError::Crashed);
        }
        let first_blob = messages.first().map(|message| Arc::clone(&message.blob));
        let import = ImportMessages {
            mailbox,
            messages,
            replace,
        };
        let mut import = self.import_command(import, access)?;
        if let Some(blob) = first_blob {
            let node = &self.node;
            node.store
                .store_direct_blob(&blob, &mut import, &|| node.ids.id())
                .await
                .map_err(not_written)?;
        }

        let Outcome::Appended(first) = self.commit(import, 0).await? else {
            return Err(ImapError::Crashed);
        };
        telemetry::IMAP_MESSAGES_APPENDED.count(count.into());
        Ok((first.uid_validity.get(), first.uid.get()))
    }

    /// The command for APPEND or REPLACE. What a restricted login replaces can always be undeleted.
    fn import_command(&self, import: ImportMessages, access: &Access) -> Result<Command> {
        // A turn that is repeated after a crash proposes nothing, and may have removed the message already.
        let Some((from, uid)) = import.replace.filter(|_| self.lost.is_none()) else {
            return Ok(Command::ImportMessages(import));
        };

        let view = self.node.store.snapshot();
        if store::read::mailbox::message(&view, from, uid)
            .map_err(unavailable)?
            .is_none()
        {
            return Err(ImapError::Expunged);
        }
        if access.is_unrestricted() && replacing::is_final(&view, &import, from, uid).map_err(unavailable)? {
            return Ok(Command::ImportMessages(import));
        }
        Ok(replacing::undoable(import, from, uid))
    }

    /// Copies or moves all messages or none.
    pub(crate) async fn copy(&mut self, copy: CopyMessages, uids: &NumberSet) -> Result<CopiedUids> {
        let uids = self
            .proposed()?
            .copying
            .get_or_insert_with(|| uids.clone())
            .clone();
        if uids.iter().nth(MAX_COPIED).is_some()
            && let Some(job) = self.job()?
        {
            let uids = uids.iter().map(Uid::new).collect();
            return Box::pin(self.copy_many(&job, CopyMessages { uids, ..copy })).await;
        }

        // One batch, except in a cluster whose nodes are not all upgraded.
        let mut copied = CopiedUids::default();
        let result = self.copy_batches(&copy, &uids, &mut copied).await;
        if result.is_err() && !copy.remove {
            self.lost = None;
            self.expunge(copy.to, &copied.copies, false)
                .await
                .map_err(|why| self.unconfirmed(why))?;
        }
        result.map(|()| copied)
    }

    async fn copy_batches(
        &mut self,
        copy: &CopyMessages,
        uids: &NumberSet,
        copied: &mut CopiedUids,
    ) -> Result<()> {
        for (count, uids) in batches(uids, MAX_COPIED) {
            // A move stays possible, because that is how clients delete mail.
            if !copy.remove {
                self.require_space()?;
                self.require_quota(copy, &uids)?;
            }
            let command = Command::CopyMessages(CopyMessages { uids, ..*copy });
            add_copies(copied, self.commit(command, count).await?)?;
        }
        Ok(())
    }

    fn require_quota(&self, copy: &CopyMessages, uids: &[Uid]) -> Result<()> {
        // A turn that is repeated after a crash may have made its copies already.
        if self.lost.is_none()
            && let Some(refusal) =
                quota::exceeded(&self.node.store.snapshot(), copy, uids).map_err(unavailable)?
        {
            return Err(not_committed(refusal.into()));
        }
        Ok(())
    }

    fn require_space(&self) -> Result<()> {
        if self.lost.is_none() && self.node.space(0) == Space::Low {
            return Err(not_written(BlobError::Full));
        }
        Ok(())
    }

    pub(crate) async fn change_flags(
        &mut self,
        change: ChangeFlags,
        reader: Option<AccountId>,
        uids: &NumberSet,
    ) -> Result<NumberSet> {
        let mut modified = Vec::new();
        for (count, uids) in batches(uids, MAX_FLAGGED) {
            if let Outcome::FlagsChanged(batch) = self
                .commit(
                    ChangeFlags {
                        uids,
                        ..change.clone()
                    }
                    .by(reader),
                    count,
                )
                .await?
            {
                modified.extend(batch.modified);
            }
        }
        Ok(modified.into_iter().map(Uid::get).collect())
    }

    pub(crate) async fn expunge(
        &mut self,
        mailbox: MailboxKey,
        uids: &NumberSet,
        only_deleted: bool,
    ) -> Result<()> {
        for (count, uids) in batches(uids, MAX_EXPUNGED) {
            self.commit(
                Command::Expunge(Expunge {
                    mailbox,
                    uids,
                    only_deleted,
                }),
                count,
            )
            .await?;
        }
        Ok(())
    }
}

fn add_copies(copied: &mut CopiedUids, outcome: Outcome) -> Result<()> {
    let Outcome::Copied(batch) = outcome else {
        return Err(ImapError::Crashed);
    };

    copied.uid_validity = batch.uid_validity.get();
    for (original, copy) in batch.uids {
        copied.originals.push(original.get()..=original.get());
        copied.copies.push(copy.get()..=copy.get());
    }
    Ok(())
}

/// The UIDs in batches, each with its length.
fn batches(uids: &NumberSet, size: usize) -> Vec<(usize, Vec<Uid>)> {
    let uids: Vec<Uid> = uids.iter().map(Uid::new).collect();
    uids.chunks(size)
        .map(|batch| (batch.len(), batch.to_vec()))
        .collect()
}
