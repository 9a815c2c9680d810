//! The record of which messages a source (a connected mailbox at another provider) has fetched.
//!
//! The progress is read before any record of a message, and every commit replaces the progress by compare and swap. So a commit that
//! rests on outdated records fails, whether the other writer is a killed predecessor, a former leader, or `fetch delete`.

use std::{collections::HashSet, time::Duration};

use message::{
    id::{Id, MessageId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use store::{
    blob::PendingBlob,
    command::{Batch, Command, Save},
    key::fetching::{FETCH_PROGRESS, FETCHED_MESSAGES, digest_prefix, source_name},
    read::{fetching::fetched_messages, spool, trail},
    record::{
        fetching::{FetchOutcome, FetchProgress, FetchedMessage},
        trail::{Settlement, TrailEvent},
    },
    view::View,
};

use crate::{
    actor::FetchJob,
    connection::{RemoteId, RemoteMessage},
};

/// How long a message is remembered after the provider has stopped listing it.
const MISSING_RETENTION: Duration = Duration::from_hours(30 * 24);
const CHANGES_PER_BATCH: usize = 500;

/// The record of a message, with its name in the store.
pub(crate) struct Entry {
    name: String,
    pub(crate) record: FetchedMessage,
}

impl Entry {
    /// When the message was recorded, from the id at the end of the record's name. Unlike a plain timestamp, this time is not affected by
    /// a clock that was behind.
    pub(crate) fn recorded_at(&self) -> Timestamp {
        let id = self.name.rsplit('/').next().and_then(|id| id.parse::<Id>().ok());
        id.map_or(Timestamp::EPOCH, |id| id.timestamp())
    }
}

pub(crate) struct Ledger<'j> {
    job: &'j FetchJob,
    /// The fetch progress that the next commit writes.
    pub(crate) progress: FetchProgress,
    stored: FetchProgress,
}

impl<'j> Ledger<'j> {
    pub(crate) async fn read(job: &'j FetchJob) -> Result<Self, Problem> {
        let name = source_name(job.owner.account, job.source.id);
        let stored = job
            .context
            .read_saved(FETCH_PROGRESS, job.owner.tenant, &name)
            .await?;
        let stored = stored.ok_or_else(|| Problem::not_found("the connected account was deleted"))?;
        Ok(Self {
            job,
            progress: stored.clone(),
            stored,
        })
    }

    /// The records of the fetched messages that have this content digest.
    pub(crate) async fn with_digest(&self, digest: u128) -> Result<Vec<Entry>, Problem> {
        self.entries(digest_prefix(self.job.owner.account, self.job.source.id, digest))
            .await
    }

    async fn entries(&self, prefix: String) -> Result<Vec<Entry>, Problem> {
        let owner = self.job.owner;
        let read = self.job.context.read_for(owner.account, move |store| {
            let view = store.snapshot();
            let mut entries = Vec::new();
            for row in fetched_messages(&view, owner.tenant, &prefix) {
                entries.push(row.map(|(name, record)| Entry { name, record })?);
            }
            view.check_available()?;
            Ok::<_, Problem>(entries)
        });
        read.await?
    }

    /// Compares the records with all that the provider lists, and returns those that are listed.
    ///
    /// A record whose message was missing once no longer matches by its name (UID or UIDL), because the provider may have given it to
    /// another message. Unless the list `is_complete`, no record expires: its message may be left out, and would arrive twice.
    pub(crate) async fn compare(
        &mut self,
        listed: &[RemoteMessage],
        is_complete: bool,
    ) -> Result<Vec<Entry>, Problem> {
        let listed: HashSet<RemoteId> = listed.iter().map(|message| message.id).collect();
        let now = self.job.context.clock.earliest();
        let mut present = Vec::new();
        let mut missing = Vec::new();
        let mut deletions = Vec::new();

        for entry in self
            .entries(source_name(self.job.owner.account, self.job.source.id))
            .await?
        {
            match entry.record.missing_since {
                None if listed.contains(&entry.record.remote_id) => present.push(entry),
                None => missing.push(entry),
                Some(since) if !is_complete && now.since(since) > MISSING_RETENTION / 2 => {
                    missing.push(entry)
                }
                Some(since) if now.since(since) > MISSING_RETENTION => {
                    let delete = Save::delete(&FETCHED_MESSAGES, self.job.owner.tenant, &entry.name);
                    deletions.push(Command::Save(delete));
                }
                Some(_) => {}
            }
        }

        self.mark_missing(missing).await?;
        for part in deletions.chunks(CHANGES_PER_BATCH) {
            self.commit(part.to_vec()).await?;
        }
        for part in present.chunks_mut(CHANGES_PER_BATCH) {
            self.settle(part).await?;
        }
        Ok(present)
    }

    /// Records the delivery outcome of accepted messages. Their trails may expire before the messages are due for deletion at the
    /// provider.
    async fn settle(&mut self, entries: &mut [Entry]) -> Result<(), Problem> {
        let tenant = self.job.owner.tenant;
        let mut commands = Vec::new();
        for entry in entries {
            let FetchOutcome::Accepted(id) = entry.record.outcome else {
                continue;
            };
            let outcome = self
                .job
                .context
                .read(move |store| outcome_of(&store.snapshot(), tenant, id))
                .await?;
            if outcome != entry.record.outcome {
                entry.record.outcome = outcome;
                commands.push(self.save(entry)?);
            }
        }
        self.commit(commands).await
    }

    pub(crate) async fn mark_missing(&mut self, mut entries: Vec<Entry>) -> Result<(), Problem> {
        for part in entries.chunks_mut(CHANGES_PER_BATCH) {
            let mut commands = Vec::new();
            for entry in part {
                entry.record.missing_since = Some(self.job.context.clock.latest());
                commands.push(self.save(entry)?);
            }
            self.commit(commands).await?;
        }
        Ok(())
    }

    /// Records that a message which was missing at the provider is listed again under another UID or UIDL.
    pub(crate) async fn rename(&mut self, mut entry: Entry, remote_id: RemoteId) -> Result<(), Problem> {
        entry.record.remote_id = remote_id;
        entry.record.missing_since = None;
        let save = self.save(&entry)?;
        self.commit(vec![save]).await
    }

    /// The command that records a new message.
    pub(crate) fn add(
        &self,
        digest: u128,
        remote_id: RemoteId,
        outcome: FetchOutcome,
    ) -> Result<Command, Problem> {
        let prefix = digest_prefix(self.job.owner.account, self.job.source.id, digest);
        let unique: Id = self.job.context.ids.id();
        let recorded_at = unique.timestamp().max(self.job.context.clock.latest());
        let id = Id::compose(recorded_at, unique.node(), unique.tail());

        self.save(&Entry {
            name: format!("{prefix}{id}"),
            record: FetchedMessage {
                remote_id,
                outcome,
                missing_since: None,
            },
        })
    }

    fn save(&self, entry: &Entry) -> Result<Command, Problem> {
        let save = Save::new(
            &FETCHED_MESSAGES,
            self.job.owner.tenant,
            &entry.name,
            &entry.record,
        )?;
        Ok(Command::Save(save))
    }

    /// Commits the commands together with the progress. After an error the ledger must be read again.
    pub(crate) async fn commit(&mut self, commands: Vec<Command>) -> Result<(), Problem> {
        if commands.is_empty() && self.progress == self.stored {
            return Ok(());
        }
        self.commit_with(commands, None).await
    }

    /// Like [`Self::commit`], for commands that refer to a blob.
    pub(crate) async fn commit_with(
        &mut self,
        mut commands: Vec<Command>,
        blob: Option<PendingBlob>,
    ) -> Result<(), Problem> {
        let name = source_name(self.job.owner.account, self.job.source.id);
        self.progress.revision += 1;
        let save = Save::new(&FETCH_PROGRESS, self.job.owner.tenant, &name, &self.progress)?;
        commands.insert(0, Command::Save(save.replacing(Some(&self.stored))?));

        let node = self.job.context.node.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "a kill of the actor must not discard the blob of a command that is on its way"
        )]
        let commit = tokio::spawn(async move {
            let answer = node.propose(Command::Batch(Batch(commands))).await;
            drop(blob);
            answer
        });
        commit.await??;

        self.stored = self.progress.clone();
        Ok(())
    }
}

/// What the queue has done with an accepted message. Blocks.
fn outcome_of(view: &View, tenant: TenantId, id: MessageId) -> Result<FetchOutcome, Problem> {
    if spool::message(view, tenant, id)?.is_some() {
        return Ok(FetchOutcome::Accepted(id));
    }

    for (_, step) in trail::of_message(view, tenant, id)? {
        match step.event {
            TrailEvent::Appended { .. } | TrailEvent::Settled(Settlement::Delivered { .. }) => {
                return Ok(FetchOutcome::Delivered(id));
            }
            TrailEvent::Removed { .. } | TrailEvent::Settled(Settlement::Bounced { .. }) => {
                return Ok(FetchOutcome::Refused);
            }
            _ => {}
        }
    }
    view.check_available()?;
    Ok(FetchOutcome::AlreadyHere)
}
