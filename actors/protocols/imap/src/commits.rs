//! Commits a session's changes of messages as store commands of bounded size, and recovers their results after a crash.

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

use crate::errors::{blob_error, commit_error};

/// A command that touches more messages than this reads their records into the cache first, so that the store's single writing thread
/// does not wait for the disk.
const MAX_MESSAGES_WITHOUT_READ_AHEAD: usize = 4;

/// The ids of the store commands that the session has submitted while handling its current input. This list belongs to the connection,
/// so it survives a crash of the session actor.
#[derive(Clone, Default)]
pub(crate) struct CommandJournal(Arc<Mutex<ProposedCommands>>);

#[derive(Default)]
struct ProposedCommands {
    /// The number of times that the session actor has started. Work of a killed actor may still be running on the thread pool. It sees
    /// that this number has changed, and submits no further store commands.
    generation: u32,
    ids: VecDeque<CommandId>,
    /// The UIDs of the messages in the current COPY or MOVE. If the command is run again after a crash of the session, it needs
    /// this list, because moved messages are no longer in the mailbox.
    copying: Option<NumberSet>,
    /// The job that tracks the current COPY or MOVE, if its messages do not fit into a single store command.
    job: Option<Arc<BulkJob>>,
}

impl CommandJournal {
    fn lock(&self) -> MutexGuard<'_, ProposedCommands> {
        self.0.lock()
    }
}

/// Proposes an IMAP session's changes to the store. The id of each store command is recorded in the [`CommandJournal`], so that its
/// outcome can be looked up after a crash of the session.
pub(crate) struct Commits {
    node: Node,
    journal: CommandJournal,
    generation: u32,
    /// The ids of the store commands that the session had proposed just before it crashed. Set only while the restarted session
    /// handles the interrupted input again.
    lost: Option<VecDeque<CommandId>>,
    upload: Option<Box<(Upload, Flags, Timestamp)>>,
    uploaded: Vec<NewMessage>,
}

impl Commits {
    pub(crate) fn new(node: Node, journal: CommandJournal, has_crashed: bool) -> Self {
        let mut proposed = journal.lock();
        proposed.generation += 1;
        let generation = proposed.generation;
        let lost = has_crashed.then(|| proposed.ids.clone());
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

    /// Locks the journal of proposed store commands. Fails if this session actor was killed and a restarted actor has taken over.
    fn lock_journal(&self) -> Result<MutexGuard<'_, ProposedCommands>> {
        let proposed = self.journal.lock();
        if proposed.generation != self.generation {
            return Err(ImapError::Crashed);
        }
        Ok(proposed)
    }

    /// Commits a store command, and returns its outcome. `messages` is the number of messages that the command reads. If the session is
    /// repeating an input after a crash, nothing is committed again: this returns the outcome of the corresponding command from before
    /// the crash.
    pub(crate) async fn commit(&mut self, command: Command, messages: usize) -> Result<Outcome> {
        let store = &self.node.store;
        if let Some(lost) = &mut self.lost {
            let outcome = store.outcome(lost.pop_front().ok_or(ImapError::Crashed)?).await;
            return outcome
                .map_err(|error| self.unconfirmed_in_cluster(commit_error(error)))?
                .ok_or(ImapError::Crashed);
        }

        let proposal = self.node.proposal(self.node.ids.id(), command);
        if messages > MAX_MESSAGES_WITHOUT_READ_AHEAD {
            store.read_ahead(&proposal);
        }

        // Record the command's id and submit the command under one lock, so that after a restart the session knows every command that
        // may have been committed.
        let answer = {
            let mut proposed = self.lock_journal()?;
            proposed.ids.push_back(proposal.id);
            store.propose(proposal)
        };
        answer.await.map_err(commit_error)
    }

    /// Turns an error into `Unconfirmed` in a cluster, because a node without a leader can neither look up nor undo what it has
    /// proposed.
    fn unconfirmed_in_cluster(&self, error: ImapError) -> ImapError {
        match self.node.cluster {
            Some(_) => ImapError::Unconfirmed,
            None => error,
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
            return Err(blob_error(BlobError::Full));
        }

        // Only the first message of an APPEND may be uploaded straight to the S3 bucket, because a store command can refer to at most
        // one such upload.
        let mut upload = if self.uploaded.is_empty() {
            Upload::direct(&self.node, tenant)
        } else {
            Upload::new(&self.node, tenant)
        };
        upload.expect(size).map_err(blob_error)?;
        self.upload = Some(Box::new((upload.with_access(access), flags, date)));
        Ok(())
    }

    pub(crate) async fn upload(&mut self, octets: &[u8]) -> Result<()> {
        match &mut self.upload {
            Some(upload) => upload.0.push(octets).await.map_err(blob_error),
            None if self.lost.is_some() => Ok(()),
            None => Err(ImapError::Crashed),
        }
    }

    fn finish_upload(&mut self) {
        if let Some(current) = self.upload.take() {
            let (upload, flags, date) = *current;
            self.uploaded.push(upload.finish(flags, date));
        }
    }

    /// Assigns the uploaded message to the thread of related messages in the account. This is skipped if several messages were uploaded
    /// at once, which suggests a migration that must not be slowed down.
    pub(crate) async fn assign_upload_to_thread(&mut self, key: MailboxKey) {
        self.finish_upload();
        if let [message] = &mut *self.uploaded {
            mailbox::thread::join(&self.node, key, message).await;
        }
    }

    /// Records in the store that the uploaded messages come from a login with a restricted credential. This write is safe to
    /// repeat after a crash, so it is not entered in the [`CommandJournal`].
    pub(crate) async fn record_restricted_uploads(&mut self, key: MailboxKey) -> Result<()> {
        self.finish_upload();
        let recorded = restricted::record(&self.node, key, &self.uploaded).await;
        recorded.map_err(commit_error)
    }

    /// Records in the store that a login with a restricted credential deletes these messages. This write is safe to repeat after
    /// a crash, so it is not entered in the [`CommandJournal`].
    pub(crate) async fn record_restricted_deletions(
        &mut self,
        mailbox: MailboxKey,
        uids: Vec<Uid>,
    ) -> Result<()> {
        let expunge = Expunge {
            mailbox,
            uids,
            only_deleted: false,
        };
        let recorded = restricted::record_deletions(&self.node, &expunge).await;
        recorded.map_err(commit_error)
    }

    pub(crate) fn discard_uploads(&mut self) {
        self.upload = None;
        self.uploaded = Vec::new();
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

        // The uploaded messages are kept only by the session actor, so some are missing if that actor was restarted during the
        // upload.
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
                .map_err(blob_error)?;
        }

        let Outcome::Appended(first) = self.commit(import, 0).await? else {
            return Err(ImapError::Crashed);
        };
        telemetry::IMAP_MESSAGES_APPENDED.count(count.into());
        Ok((first.uid_validity.get(), first.uid.get()))
    }

    /// Builds the store command for APPEND or REPLACE. If the login's credential is restricted, REPLACE never removes the old
    /// message permanently, so that the owner can restore it.
    fn import_command(&self, import: ImportMessages, access: &Access) -> Result<Command> {
        // Skip the checks of REPLACE if the command is being run again after a crash of the session: nothing is written then, and the
        // replaced message may already be gone.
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
        if access.is_unrestricted()
            && replacing::is_removal_permanent(&view, &import, from, uid).map_err(unavailable)?
        {
            return Ok(Command::ImportMessages(import));
        }
        Ok(replacing::build_undoable_replace(import, from, uid))
    }

    /// Copies or moves messages, either all of them or none.
    pub(crate) async fn copy(&mut self, copy: CopyMessages, uids: &NumberSet) -> Result<CopiedUids> {
        let uids = self
            .lock_journal()?
            .copying
            .get_or_insert_with(|| uids.clone())
            .clone();
        if uids.iter().nth(MAX_COPIED).is_some()
            && let Some(job) = self.begin_or_resume_bulk_job()?
        {
            let uids = uids.iter().map(Uid::new).collect();
            return Box::pin(self.copy_or_move_in_batches(&job, CopyMessages { uids, ..copy })).await;
        }

        // Copy in batches of one store command each. Normally there is only one batch, because a larger copy runs as a `BulkJob`. There
        // are several only in a cluster whose nodes are too old for such jobs.
        let mut copied = CopiedUids::default();
        let result = self.copy_batches(&copy, &uids, &mut copied).await;
        if result.is_err() && !copy.remove {
            self.lost = None;
            self.expunge(copy.to, &copied.copies, false)
                .await
                .map_err(|error| self.unconfirmed_in_cluster(error))?;
        }
        result.map(|()| copied)
    }

    async fn copy_batches(
        &mut self,
        copy: &CopyMessages,
        uids: &NumberSet,
        copied: &mut CopiedUids,
    ) -> Result<()> {
        for (count, uids) in split_into_batches(uids, MAX_COPIED) {
            // A move is allowed even without free space or quota, because clients delete mail by moving it to Trash.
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
        // Skip the quota check if COPY is being run again after a crash of the session, because the copies from the first attempt
        // may already count towards the quota.
        if self.lost.is_none()
            && let Some(refusal) =
                quota::find_exceeded_quota(&self.node.store.snapshot(), copy, uids).map_err(unavailable)?
        {
            return Err(commit_error(refusal.into()));
        }
        Ok(())
    }

    fn require_space(&self) -> Result<()> {
        if self.lost.is_none() && self.node.space(0) == Space::Low {
            return Err(blob_error(BlobError::Full));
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
        for (count, uids) in split_into_batches(uids, MAX_FLAGGED) {
            let command = ChangeFlags {
                uids,
                ..change.clone()
            }
            .by(reader);
            if let Outcome::FlagsChanged(batch) = self.commit(command, count).await? {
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
        for (count, uids) in split_into_batches(uids, MAX_EXPUNGED) {
            let expunge = Expunge {
                mailbox,
                uids,
                only_deleted,
            };
            self.commit(Command::Expunge(expunge), count).await?;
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

/// Splits the UIDs into batches of at most `size`, and returns each batch with its length.
fn split_into_batches(uids: &NumberSet, size: usize) -> Vec<(usize, Vec<Uid>)> {
    let uids: Vec<Uid> = uids.iter().map(Uid::new).collect();
    uids.chunks(size)
        .map(|batch| (batch.len(), batch.to_vec()))
        .collect()
}
