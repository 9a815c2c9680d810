//! Mail that was deleted within `store.undelete_mail`: listing it, bringing it back, and forgetting it early.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use directory::{
    accounts::{self, FoundAccount},
    history::record_use,
};
use maintenance::replaced_drafts::replaced_drafts;
use message::{
    AccountId, EmailAddress, MessageId, Structure, TenantId, Timestamp,
    mailbox::{MailboxName, Uid},
};
use object_storage::known_lost_object;
use operation_schema::{Octets, Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use search::decode::header_value;
use serde::{Deserialize, Serialize};
use store::{
    blob::{BlobError, BlobRef},
    command::{Command, CreateMailbox, ForgetExpunged, MAX_EXPUNGED, NewMailbox, Unexpunge},
    key::{expunged::EXPUNGED, mailbox::MailboxKey},
    read::{
        self, expunged,
        mailbox::{self, ALL_UIDS},
        retention::holds,
    },
    record::expunged::ExpungedMessage,
    store::Store,
    view::View,
};

use crate::sharing::{FolderName, mailboxes};

/// The most messages in a list.
const MAX_LISTED: usize = 1000;
/// The most messages that one command restores.
const PART: usize = 200;

/// Deleted messages of an account.
#[derive(Deserialize, JsonSchema)]
struct Selection {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only what was deleted within this time, such as 2h
    within: Option<Arg<Duration>>,
    /// Only what was deleted from this folder and those below it
    folder: Option<Arg<FolderName>>,
}

impl Selection {
    /// Reads the account and its deleted messages, each with the name of its record, in the order of their deletion.
    async fn read(
        self,
        context: &AdminContext,
    ) -> Result<(FoundAccount, Vec<(String, ExpungedMessage)>), Problem> {
        let account = accounts::find(context, &self.address).await?;
        let since = self
            .within
            .map_or(Timestamp::EPOCH, |within| context.clock.earliest() - within.0);
        let top = self.folder.map(|folder| folder.0.0);
        let is_wanted = move |it: &ExpungedMessage| {
            it.at >= since
                && top
                    .as_ref()
                    .is_none_or(|top| it.mailbox == *top || it.mailbox.is_below(top))
        };

        context
            .read(move |store| lost(store, &account, since, is_wanted).map(|found| (account, found)))
            .await
    }
}

/// The deleted messages that the account has really lost. Many clients move a message by copying and deleting it. So a message that the
/// account still has is left out, and a message that was deleted from several folders counts for the first folder. Drafts that were
/// replaced after `since` are left out too. Blocks.
fn lost(
    store: &Store,
    account: &FoundAccount,
    since: Timestamp,
    is_wanted: impl Fn(&ExpungedMessage) -> bool,
) -> Result<Vec<(String, ExpungedMessage)>, Problem> {
    let (view, mut known, mut similar) = (store.snapshot(), HashSet::new(), HashMap::new());
    for (_, key) in mailboxes(&view, account, None)? {
        mailbox::each_message(&view, key, ALL_UIDS, |uid, message| {
            known.insert((message.message, message.blob()));
            similar.insert((message.internal_date, message.size), (key, uid));
        })?;
    }

    let replaced = replaced_drafts(store, &view, account.tenant, account.id, since)?;
    let mut found = Vec::new();
    for row in expunged::of_account(&view, account.tenant, account.id) {
        let (name, message) = row?;
        if !is_wanted(&message) || replaced.contains(&name) || !known.insert((message.message, message.blob))
        {
            continue;
        }
        // A message that was restored from a backup has another id, so compare by date, size and text.
        let is_restored = match similar.get(&(message.internal_date, message.size)) {
            Some((key, uid)) => has_same_text(store, &view, *key, *uid, &message),
            None => Ok(false),
        };
        match is_restored {
            Ok(false) => found.push((name, message)),
            Ok(true) => {}
            Err(_) if is_forgotten(store, account.tenant, &name)? => {}
            Err(why) => return Err(why),
        }
    }
    Ok(found)
}

/// Whether the sweeper or `mail purge` has purged the message and its body since it was listed. Blocks.
fn is_forgotten(store: &Store, tenant: TenantId, name: &str) -> Result<bool, Problem> {
    Ok(!store.snapshot().has(&EXPUNGED.named(tenant, name))?)
}

/// Whether a message in a mailbox has the same text as a deleted message. Blocks.
fn has_same_text(
    store: &Store,
    view: &View,
    key: MailboxKey,
    uid: Uid,
    deleted: &ExpungedMessage,
) -> Result<bool, Problem> {
    let text = |prefix: &[u8], blob: &BlobRef| {
        let body = store.blob_reader(key.tenant, blob).whole(blob.octets)?;
        Ok::<_, BlobError>([prefix, &body].concat())
    };
    let Some(present) = mailbox::content(view, key, uid)? else {
        return Ok(false);
    };

    // If the bucket has lost the present copy, that copy cannot stand in for the deleted message. If it has lost the deleted message,
    // any intact copy can.
    let present = match text(&present.prefix, &present.blob) {
        Err(error) if is_lost_in_bucket(&error) => return Ok(false),
        present => present?,
    };
    match text(&deleted.prefix, &read::blob(view, key.tenant, deleted.blob)?) {
        Err(error) if is_lost_in_bucket(&error) => Ok(true),
        deleted => Ok(deleted? == present),
    }
}

const fn is_lost_in_bucket(error: &BlobError) -> bool {
    matches!(error, BlobError::Bucket(error) if !error.is_outage())
}

/// List the last 1,000 deleted messages of an account that can come back
#[derive(Deserialize, JsonSchema)]
pub struct MailDeleted {
    #[serde(flatten)]
    selection: Selection,
}

/// A deleted message in a list.
#[derive(Serialize, JsonSchema)]
pub struct DeletedMessageRow {
    id: String,
    deleted: Time,
    folder: String,
    from: Option<String>,
    subject: Option<String>,
    size: Octets,
    /// Why the message's text cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

impl DeletedMessageRow {
    /// Builds the row for a deleted message. Blocks.
    fn read(
        store: &Store,
        view: &View,
        tenant: TenantId,
        message: &ExpungedMessage,
    ) -> Result<Self, Problem> {
        let mut row = Self {
            id: message.message.to_string(),
            deleted: message.at.into(),
            folder: message.mailbox.to_string(),
            from: None,
            subject: None,
            size: Octets(message.size),
            problem: known_lost_object(store, tenant, message.blob)
                .map(|name| format!("the object {name} is missing or damaged")),
        };

        let blob = read::blob(view, tenant, message.blob)?;
        match store.blob_reader(tenant, &blob).chunk(0) {
            Ok(beginning) => {
                let envelope = Structure::of(&beginning).envelope;
                row.from = envelope.from.iter().find_map(|from| from.text());
                row.subject = envelope.subject.map(|subject| header_value(subject.as_bytes()));
            }
            Err(error) if is_lost_in_bucket(&error) => row.problem = Some(error.to_string()),
            Err(error) => return Err(error.into()),
        }
        Ok(row)
    }
}

impl Operation for MailDeleted {
    const SPEC: Spec = Spec::read("mail deleted").administrators();
    type Answer = Vec<DeletedMessageRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (account, found) = self.selection.read(context).await?;
        let read = context.read(move |store: &Store| {
            let view = store.snapshot();
            let mut rows = Vec::new();
            for (name, message) in found.iter().rev().take(MAX_LISTED) {
                match DeletedMessageRow::read(store, &view, account.tenant, message) {
                    Ok(row) => rows.push(row),
                    Err(_) if is_forgotten(store, account.tenant, name)? => {}
                    Err(why) => return Err(why),
                }
            }
            Ok::<_, Problem>(rows)
        });
        read.await
    }
}

/// Bring back the deleted messages of an account to their folders; what it still has is not doubled
#[derive(Deserialize, JsonSchema)]
pub struct MailUndelete {
    #[serde(flatten)]
    selection: Selection,
    /// Only these, by their ids in mail deleted
    #[serde(default)]
    messages: Vec<Arg<MessageId>>,
    /// Put them all into this folder
    into: Option<Arg<FolderName>>,
}

impl Operation for MailUndelete {
    const SPEC: Spec =
        Spec::permanent("mail undelete", "the user must delete the messages again").argument("messages");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (account, mut found) = self.selection.read(context).await?;
        let named = HashSet::<_>::from_iter(self.messages.iter().map(|id| id.0));
        found.retain(|(_, message)| named.is_empty() || named.contains(&message.message));
        if found.is_empty() {
            return Err(Problem::not_found(
                "there is no such deleted mail; account restore reads older mail from a backup",
            ));
        }

        let mut notes = Vec::new();
        let is_lost = |(_, message): &mut (String, ExpungedMessage)| {
            known_lost_object(&context.store, account.tenant, message.blob).is_some()
        };
        for (_, message) in found.extract_if(.., is_lost) {
            notes.push(format!(
                "the message {} cannot come back, because the bucket has lost its text",
                message.message
            ));
        }
        if found.is_empty() {
            return Err(Problem::failed(notes.join("; ")));
        }
        record_use(context, call, &account, "brought back deleted mail").await?;

        let (count, into) = (found.len(), self.into.map(|into| into.0.0));
        let mut by_folder = BTreeMap::<MailboxName, Vec<String>>::new();
        for (name, message) in found {
            by_folder
                .entry(into.clone().unwrap_or(message.mailbox))
                .or_default()
                .push(name);
        }

        let change = call
            .change(format!(
                "bring back {count} deleted messages of {}",
                account.record.address
            ))
            .with("messages", count);
        let at = context.clone();
        let work = async move {
            for (folder, names) in by_folder {
                let to = open(&at, &account, folder).await?;
                for part in names.chunks(PART) {
                    at.propose(Command::Unexpunge(Unexpunge {
                        to,
                        names: part.to_vec(),
                    }))
                    .await?;
                }
            }
            Ok(Notes::from(notes))
        };
        change.touching(count).make(context, work).await
    }
}

/// Finds the mailbox with this name, or creates it if the mailbox was deleted too.
async fn open(
    context: &AdminContext,
    owner: &FoundAccount,
    name: MailboxName,
) -> Result<MailboxKey, Problem> {
    let (tenant, account, wanted) = (owner.tenant, owner.id, name.clone());
    let existing = context
        .read(move |store| mailbox::by_name(&store.snapshot(), tenant, account, &wanted))
        .await?;
    let id = existing.unwrap_or_else(|| context.ids.id());

    if existing.is_none() {
        let mailbox = NewMailbox {
            id,
            name,
            special_use: None,
            subscribed: true,
        };
        context
            .propose(Command::CreateMailbox(CreateMailbox {
                tenant,
                account,
                mailbox,
                parent: None,
            }))
            .await?;
    }
    Ok(MailboxKey::new(tenant, account, id))
}

/// Forget the deleted messages of an account now, so that they cannot come back and their space is free
#[derive(Deserialize, JsonSchema)]
pub struct MailPurge {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for MailPurge {
    const SPEC: Spec = Spec::permanent("mail purge", "the messages are deleted for good");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = accounts::find(context, &self.address).await?;
        let read = context.read(move |store| {
            let view = store.snapshot();
            if holds(&view, tenant)?.on(&[id]).is_some() {
                return Err(Problem::failed("the account is under a legal hold"));
            }
            let rows = expunged::of_account(&view, tenant, id)
                .map(|row| row.map(|(name, message)| (name, message.size)));
            Ok(rows.collect::<Result<(Vec<String>, Vec<u64>), _>>()?)
        });
        let (names, sizes) = read.await?;

        let bytes: u64 = sizes.iter().sum();
        let size = operation_schema::text::size(bytes);
        let change = call
            .change(format!(
                "forget {} deleted messages of {} with {size}",
                names.len(),
                record.address
            ))
            .with("messages", names.len())
            .with("size", bytes);
        let (at, count) = (context.clone(), names.len());
        let work = async move {
            for part in names.chunks(MAX_EXPUNGED) {
                at.propose(Command::ForgetExpunged(ForgetExpunged {
                    tenant,
                    names: part.to_vec(),
                }))
                .await?;
            }
            Ok(Notes::default())
        };
        change.touching(count).make(context, work).await
    }
}

/// List how much deleted mail each account keeps, and the deleted accounts; the largest first
#[derive(Deserialize, JsonSchema)]
pub struct SpaceDeleted {}

/// What is kept so that a deletion can be undone.
#[derive(Serialize, JsonSchema)]
pub struct KeptRow {
    address: String,
    /// mail, which mail purge forgets, or account, which account purge does.
    kind: &'static str,
    messages: u64,
    /// The size before compression. A message that another mailbox has, too, takes no further space.
    size: Octets,
}

impl Operation for SpaceDeleted {
    const SPEC: Spec = Spec::read("space deleted").administrators();
    type Answer = Vec<KeptRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let snapshot = directory::current_snapshot(context).await?;
        let read = context.read(move |store| {
            let (view, mut rows) = (store.snapshot(), Vec::new());
            for found in directory::deleted::all(&view)? {
                let (messages, octets) = kept(&view, found.tenant, found.id)?;
                rows.push(KeptRow {
                    address: found.deleted.account.address.shown().to_string(),
                    kind: "account",
                    messages: found.state.usage.messages + messages,
                    size: Octets(found.state.usage.octets + octets),
                });
            }

            for &tenant in snapshot.tenants().keys() {
                let mut account = None;
                while let Some(next) = expunged::next_account(&view, tenant, account)? {
                    account = Some(next);
                    if let Some(address) = snapshot.address(next) {
                        let (messages, octets) = kept(&view, tenant, next)?;
                        rows.push(KeptRow {
                            address: address.shown().to_string(),
                            kind: "mail",
                            messages,
                            size: Octets(octets),
                        });
                    }
                }
            }
            rows.sort_by_key(|row| Reverse(row.size.0));
            Ok::<_, Problem>(rows)
        });
        read.await
    }
}

/// The number and the bytes of the deleted messages of an account. Blocks.
fn kept(view: &View, tenant: TenantId, account: AccountId) -> Result<(u64, u64), Problem> {
    let mut all = expunged::of_account(view, tenant, account);
    Ok(all.try_fold((0, 0), |(count, octets), row| {
        row.map(|(_, message)| (count + 1, octets + message.size))
    })?)
}
