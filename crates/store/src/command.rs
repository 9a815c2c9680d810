//! Commands: the only way in which durable state changes. Each command is a struct or enum whose `apply` method reads records
//! and decides what to write.

pub mod account;
pub mod bulk;
pub mod cleanup;
pub mod collection;
pub mod condition;
pub mod correspondents;
pub mod credential;
pub mod deliver;
pub mod domain;
pub mod events;
pub mod expunged;
pub mod filter;
pub mod import;
pub mod items;
mod limits;
pub mod list;
pub mod mailbox;
pub mod messages;
pub mod mirror;
pub mod offload;
pub mod operator;
pub mod outbox;
pub mod people;
pub mod plan;
pub mod properties;
mod protocols;
mod references;
pub mod retention;
pub mod save;
pub mod script;
pub mod settle;
pub mod spool;
mod subject;
pub mod tenant;
mod threads;
mod undelete;
pub mod uploads;

use message::{
    id::{AccountId, CommandId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Applied, Outcome, Read, Rejected, Transaction, check_limit},
    key::mailbox::{MailboxKey, account_state},
    record::mailbox::MailboxState,
};
pub use account::{CreateAccount, DeleteAccount, FollowingAlias, LimitAccount, MAX_FOLLOWING, RenameAccount};
pub use bulk::{Bulk, BulkAction, MAX_BULK_STEPS};
pub use cleanup::{MAX_SWEEP, Reap, ReapStep, Sweep, SweepRows};
pub use collection::{ChangeCollection, CollectionChange, CreateCollection, WakeAccount};
pub use condition::IfUnchanged;
pub use credential::{
    AddAppPassword, AddIdentity, KeepDecoyKey, RemoveAppPassword, RemoveIdentity, ResumeAccount, SetPassword,
    SuspendAccount,
};
pub use deliver::{Deliver, Filing, SCRIPT_PROTOCOL, TrackedName};
pub use domain::{
    AddDkimKey, CreateAlias, CreateDomain, DeleteAlias, DeleteDomain, RetireDkimKey, SetAlias, SetCatchAll,
};
pub use events::{Emit, Receivers, SetWebhook};
pub use expunged::{ExpungeForGood, ForgetExpunged, Unexpunge};
pub use filter::{MAX_TRAINED, Train, TrainingChange};
pub use import::{CopyMessages, ImportMessages, MAX_COPIED, MAX_IMPORTED, MAX_IMPORTED_OCTETS, NewMessage};
pub use items::{ItemVersion, MoveItem, PutItem, RemoveItem};
pub use list::{LIST_PROTOCOL, SetList};
pub use mailbox::{
    CreateMailbox, DeleteMailbox, MAX_MAILBOXES, NewMailbox, RenameMailbox, RenamedMailbox, RequireEmpty,
};
pub use messages::{
    Append, ChangeFlags, ChangeOwnFlags, Expunge, FlagChange, LAST_UID, MAX_EXPUNGED, MAX_FLAGGED,
    RequireMessage,
};
pub use mirror::{AlignMailbox, PlaceMessages};
pub use offload::Offload;
pub use operator::{Ban, BanDuration, SetMaintenanceJob, Unban, WriteAuditEntry};
pub use outbox::{ChangeOutbox, EmailMove, OutboxChange};
pub use people::{Rehash, RetireAccount, SetProfile, UndeleteAccount};
pub use properties::{MarkRecent, SetAcl, SetMetadata, Subscribe};
pub use retention::ExpireArchived;
pub use save::{MAX_SAVED_OCTETS, Save};
pub use script::{ChangeScripts, ScriptChange, SetMailRules};
pub use settle::{PauseDomain, Remove, Settle};
pub use spool::Accept;
pub use uploads::ChangeUploads;

pub use plan::{Erase, RecordUsage, SetPlan};
pub use tenant::{CreateTenant, DEFAULT_TENANT, DEFAULT_TENANT_NAME, DeleteTenant, LimitTenant};

pub use crate::record::spool::{Addressee, Spooled};

/// A command with its id and time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The id of the command. Proposing a command again under the same id returns the first outcome, as long as that outcome is
    /// still stored.
    pub id: CommandId,
    /// When the command was proposed. Commands use this time, because the store reads no clock.
    pub at: Timestamp,
    /// The change to apply.
    pub command: Command,
    /// Whether the command publishes [`events`]. The store sets this flag while there are webhooks or event streams.
    pub has_events: bool,
}

impl Proposal {
    /// Creates a proposal. The records of an accepted message are encoded here, in the caller's thread, to save the committer
    /// that work.
    #[must_use]
    pub fn new(id: CommandId, at: Timestamp, mut command: Command) -> Self {
        command.encode(at);
        Self {
            id,
            at,
            command,
            has_events: false,
        }
    }

    /// Computes the command's writes, outcome and notifications, without committing them. `read` returns the newest value of a
    /// key.
    pub fn apply(&self, read: &Read<'_>) -> Result<Applied, Rejected> {
        let mut tx = Transaction::new(self.id, self.at, self.has_events, read);
        let outcome = self.command.apply(&mut tx)?;
        tx.check_size()?;

        // Add the events for webhooks and event streams only after the size check, so that their writes cannot get a command
        // rejected as too large.
        if self.has_events {
            events::publish_mailbox_changes(&mut tx)?;
            events::publish_collection_changes(&mut tx)?;
        }

        Ok(tx.finish(outcome))
    }
}

macro_rules! commands {
    ($($name:ident($command:ty),)+) => {
        /// Any durable change of the store.
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Command {$(
            #[doc = concat!("See [`", stringify!($name), "`].")]
            $name($command),
        )+}

        impl Command {
            pub(crate) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
                match self {
                    $(Self::$name(command) => command.apply(tx),)+
                }
            }
        }
    };
}

// A command is serialised between the nodes of a cluster by its position in this list, so add new commands at the end.
commands! {
    CreateTenant(CreateTenant),
    DeleteTenant(DeleteTenant),
    LimitTenant(LimitTenant),
    SetPlan(Box<SetPlan>),
    RecordUsage(RecordUsage),
    Erase(Erase),
    CreateDomain(CreateDomain),
    SetCatchAll(SetCatchAll),
    DeleteDomain(DeleteDomain),
    AddDkimKey(AddDkimKey),
    RetireDkimKey(RetireDkimKey),
    CreateAlias(CreateAlias),
    DeleteAlias(DeleteAlias),
    CreateAccount(CreateAccount),
    DeleteAccount(DeleteAccount),
    LimitAccount(LimitAccount),
    RenameAccount(RenameAccount),
    SuspendAccount(SuspendAccount),
    ResumeAccount(ResumeAccount),
    SetPassword(SetPassword),
    AddAppPassword(AddAppPassword),
    RemoveAppPassword(RemoveAppPassword),
    AddIdentity(AddIdentity),
    RemoveIdentity(RemoveIdentity),
    KeepDecoyKey(KeepDecoyKey),
    Accept(Accept),
    Settle(Settle),
    Remove(Remove),
    PauseDomain(PauseDomain),
    SetWebhook(Box<SetWebhook>),
    Emit(Emit),
    Append(Append),
    Deliver(Box<Deliver>),
    ChangeFlags(ChangeFlags),
    Expunge(Expunge),
    ImportMessages(ImportMessages),
    CopyMessages(CopyMessages),
    MarkRecent(MarkRecent),
    Subscribe(Subscribe),
    SetAcl(SetAcl),
    SetMetadata(SetMetadata),
    ChangeScripts(ChangeScripts),
    SetMailRules(Box<SetMailRules>),
    CreateMailbox(CreateMailbox),
    RenameMailbox(RenameMailbox),
    DeleteMailbox(DeleteMailbox),
    Train(Train),
    Reap(Reap),
    Sweep(Sweep),
    Ban(Ban),
    Unban(Unban),
    WriteAuditEntry(Box<WriteAuditEntry>),
    SetMaintenanceJob(SetMaintenanceJob),
    Save(Save),
    Offload(Offload),
    Batch(Batch),
    CreateCollection(CreateCollection),
    ChangeCollection(ChangeCollection),
    PutItem(Box<PutItem>),
    RemoveItem(RemoveItem),
    MoveItem(MoveItem),
    WakeAccount(WakeAccount),
    RequireMessage(RequireMessage),
    RequireEmpty(RequireEmpty),
    ChangeOutbox(Box<ChangeOutbox>),
    ChangeUploads(ChangeUploads),
    ExpireArchived(ExpireArchived),
    SetList(Box<SetList>),
    Bulk(Box<Bulk>),
    IfUnchanged(Box<IfUnchanged>),
    SetProfile(Box<SetProfile>),
    Rehash(Rehash),
    RetireAccount(RetireAccount),
    UndeleteAccount(UndeleteAccount),
    SetAlias(SetAlias),
    ChangeOwnFlags(ChangeOwnFlags),
    ExpungeForGood(ExpungeForGood),
    Unexpunge(Unexpunge),
    ForgetExpunged(ForgetExpunged),
    AlignMailbox(AlignMailbox),
    PlaceMessages(PlaceMessages),
}

/// How many commands a [`Batch`] may have.
pub const MAX_BATCH: usize = 1000;

/// Commands that are applied in order, all or none. The batch returns the first outcome that is not [`Outcome::Done`]. Batches
/// cannot be nested.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Batch(pub Vec<Command>);

impl Batch {
    fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("commands", self.0.len(), MAX_BATCH)?;

        let mut first = Outcome::Done;
        for command in &self.0 {
            if matches!(command, Command::Batch(_) | Command::IfUnchanged(_)) {
                return Err(Rejected::NotPermitted("batches cannot be nested"));
            }
            let outcome = command.apply(tx)?;
            if first == Outcome::Done {
                first = outcome;
            }
        }
        Ok(first)
    }
}

impl Command {
    /// Encodes in advance the mail queue's records for every message that this command adds to the queue.
    pub(crate) fn encode(&mut self, at: Timestamp) {
        match self {
            Self::Accept(accept) => accept.encode(at),
            Self::Settle(Settle {
                accept: Some(accept), ..
            }) => accept.encode(at),
            Self::Append(Append {
                accept: Some(accept), ..
            }) => accept.encode(at),
            Self::Deliver(deliver) => {
                for (accept, _) in &mut deliver.sent {
                    accept.encode(at);
                }
            }
            Self::IfUnchanged(conditional) => conditional.command.encode(at),
            Self::Batch(Batch(commands)) => {
                for command in commands {
                    command.encode(at);
                }
            }
            _ => {}
        }
    }

    /// Whether the outcome is stored under the command's id, so that a repeated command returns the first outcome.
    ///
    /// `Accept`, `Append` and `Settle` recognise a repetition by the message's delivery history, which saves two records for each
    /// message. The other commands that store no outcome are simply applied again.
    #[must_use]
    pub const fn keeps_result(&self) -> bool {
        !matches!(
            self,
            Self::Accept(_)
                | Self::Append(_)
                | Self::Settle(_)
                | Self::ChangeFlags(_)
                | Self::ChangeOwnFlags(_)
                | Self::ForgetExpunged(_)
                | Self::MarkRecent(_)
                | Self::PauseDomain(_)
                | Self::Erase(_)
                | Self::ExpireArchived(_)
                | Self::Reap(_)
                | Self::Sweep(_)
                | Self::SetMaintenanceJob(_)
                | Self::Save(_)
                | Self::Offload(_)
        )
    }

    /// Returns the part of this command that accepts a message into the mail queue (spool), if there is such a part.
    #[must_use]
    pub fn accepted(&self) -> Option<&Accept> {
        match self {
            Self::Accept(accept) => Some(accept),
            Self::Settle(settle) => settle.accept.as_ref(),
            Self::Append(append) => append.accept.as_deref(),
            _ => None,
        }
    }

    /// Returns the approximate size in bytes of the records and message data that the command carries.
    #[must_use]
    pub fn payload_octets(&self) -> usize {
        let appended = match self {
            Self::Append(append) => {
                append.summary.as_ref().map_or(0, bytes::Bytes::len) + append.prefix.len()
            }
            Self::Deliver(deliver) => deliver.octets(),
            Self::ImportMessages(import) => import.octets(),
            Self::PlaceMessages(place) => place.octets(),
            Self::CopyMessages(copy) => copy.uids.len() * import::USUAL_COPY_OCTETS,
            Self::Train(Train {
                change: TrainingChange::Learn(messages),
                ..
            }) => messages.iter().map(|(.., tokens)| tokens.len()).sum(),
            Self::ChangeScripts(ChangeScripts {
                change: ScriptChange::Put { source, .. },
                ..
            }) => source.len(),
            Self::SetMailRules(set) => set.new.source.len(),
            Self::SetMetadata(set) => set
                .entries
                .iter()
                .flat_map(|(_, value)| value)
                .map(bytes::Bytes::len)
                .sum(),
            Self::Batch(Batch(commands)) => commands.iter().map(Self::payload_octets).sum(),
            Self::Bulk(bulk) => bulk.octets(),
            Self::IfUnchanged(conditional) => conditional.octets(),
            Self::PutItem(put) => put.octets(),
            Self::ChangeUploads(change) => change.octets(),
            Self::Save(save) => save.octets(),
            _ => 0,
        };

        appended + self.accepted().map_or(0, Accept::octets)
    }
}

/// Reads the counters of a mailbox. Fails with `NoSuchMailbox` unless the mailbox belongs to the account that `key` names.
fn mailbox_state(key: &MailboxKey, tx: &Transaction<'_>) -> Result<MailboxState, Rejected> {
    let state: Option<MailboxState> = tx.find(&key.state())?;
    let state = state.filter(|state| state.owner == key.account);
    state.ok_or(Rejected::NoSuchMailbox)
}

fn require_account(tenant: TenantId, account: AccountId, tx: &Transaction<'_>) -> Result<(), Rejected> {
    if !tx.exists(&account_state(tenant, account))? {
        return Err(Rejected::NoSuchAccount);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
