//! What all imports share: the `importer` adds messages to the mailboxes of `folders`, unless they are `stored` already.
//!
//! The last 64 bits of the id of an imported message are a hash of its place in the source. So the write that adds a message also
//! records that it was imported, and a repeated import need not fetch it. A message that has reached the account in another way is
//! recognised by its `digest`.

pub(crate) mod digest;
pub(crate) mod existing;
mod folders;
mod importer;
mod labels;
mod stored;

use std::fmt::Display;

use directory::{
    accounts::{FoundAccount, find},
    credentials::{Purpose, long_requests::RequestCredential},
};
use imap::LineRepair;
use message::{EmailAddress, id::AccountId};
use operation_schema::{Problem, Spec};
use runtime::{
    admin::{AdminContext, Call, Changed},
    node::NamedLock,
};
use store::key::filter::ModelKey;
use supervision::blocking;
use tokio::runtime::Handle;

pub(crate) use self::{digest::Digester, folders::Target, importer::Importer};
use crate::report::TransferReport;

/// The most messages that an account may have for an import, because each takes memory while the import runs.
pub(crate) const MAX_MESSAGES: usize = 10_000_000;
/// The most folders that an import's source may have.
pub(crate) const MAX_FOLDERS: usize = 10_000;

/// A hash of a message's position in the import's source, by which a repeated import recognises the message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Fingerprint(u64);

/// What Gmail's labels become.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LabelsAs {
    Folders,
    Labels,
}

impl LabelsAs {
    /// The meaning of the option `labels`. Fails while a node of the cluster is too old for the preferences that name labels.
    pub(crate) async fn chosen(context: &AdminContext, wants_labels: bool) -> Result<Self, Problem> {
        if !wants_labels {
            return Ok(Self::Folders);
        }
        directory::require_level(context, directory::APP_FORMAT_LEVEL).await?;
        Ok(Self::Labels)
    }
}

/// Excludes other imports and exports of an account. Two imports at once would not know of each other's messages.
pub(crate) async fn lock_account(context: &AdminContext, account: AccountId) -> Result<NamedLock, Problem> {
    let lock = context.try_lock(&format!("transfer {account}")).await?;
    lock.ok_or_else(|| Problem::failed("an import or export of this account is running already"))
}

pub(crate) const fn spec(name: &'static str) -> Spec {
    Spec::permanent(name, "the user must delete the messages")
}

/// Runs an import until it ends, the client goes away, or its credential ends. A dry run does not open the source.
pub(crate) async fn run(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    source: String,
    import: impl AsyncFnOnce(&mut Importer) -> Result<(), Problem> + Send + 'static,
) -> Result<Changed<TransferReport>, Problem> {
    let work = prepare(context, call, address, import).await?;
    let change = call.change(format!("import {source} into {address}"));
    change.make(context, async { Ok(blocking(work).await?.0) }).await
}

/// Like [`run`], for an import that returns a result of its own. A dry run reads the source, and reports what would be done.
pub(crate) async fn run_or_plan<T: Send + 'static>(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    source: String,
    import: impl AsyncFnOnce(&mut Importer) -> Result<T, Problem> + Send + 'static,
) -> Result<Changed<(TransferReport, T)>, Problem> {
    let work = prepare(context, call, address, import).await?;
    let change = call
        .change(format!("import {source} into {address}"))
        .with("address", address.to_string());
    if call.is_dry_run {
        let plan = blocking(work).await?;
        let receipt = change.make(context, async { Ok(()) }).await?.receipt;
        return Ok(Changed {
            receipt,
            answer: Some(plan),
        });
    }
    change.make(context, async { blocking(work).await }).await
}

/// Locks the account against other imports and exports, and returns the import as a closure for a thread that may block.
async fn prepare<T, F>(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    import: F,
) -> Result<impl FnOnce() -> Result<(TransferReport, T), Problem> + Send + use<T, F>, Problem>
where
    F: AsyncFnOnce(&mut Importer) -> Result<T, Problem> + Send,
{
    let FoundAccount { tenant, id, .. } = find(context, address).await?;
    // Take the lock before the audit log is written: by then the last batch of an interrupted import is committed, too.
    let lock = lock_account(context, id).await?;
    let node = context.node.clone();
    let data = context.config().server.data.clone();
    let output = call.output.clone();
    let is_dry_run = call.is_dry_run;
    let credential = RequestCredential::of_caller(context, &call.caller, Purpose::Deferred)?;

    Ok(move || {
        let _lock = lock;
        let mut importer = Importer::new(node.clone(), tenant, id, output.clone(), is_dry_run)?;
        let result = Handle::current().block_on(async {
            let result = tokio::select! {
                biased;
                () = output.closed() => Err(Problem::failed("interrupted")),
                error = RequestCredential::until_ended(credential) => Err(error),
                result = import(&mut importer) => result,
            };
            let committed = importer.commit().await;
            result.and_then(|result| committed.map(|()| result))
        });

        if result.is_ok() && importer.report.copied > 0 && !is_dry_run {
            indexer::note_import(&node.store, &data, tenant, id);

            let model = ModelKey { tenant, account: id };
            if let Err(why) = Handle::current().block_on(spam::learn_from_mailboxes(&node, model)) {
                importer.report.note(format!(
                    "the spam filter was not trained, which filter train repeats: {why}"
                ));
            }
        }

        match (result, importer.report.copied) {
            (Ok(result), _) => Ok((importer.into_report(), result)),
            (Err(why), copied) if copied == 0 || is_dry_run => Err(why),
            (Err(why), copied) => Err(Problem::failed(format!(
                "{why}; {copied} messages were imported, and the same command continues"
            ))),
        }
    })
}

/// Converts the line ends of a message to CRLF.
fn repaired(text: &[u8]) -> Vec<u8> {
    let mut converted = Vec::with_capacity(text.len() + text.len() / 16);
    let mut repair = LineRepair::default();
    repair.feed(text, &mut converted);
    repair.finish(&mut converted);
    converted
}

pub(crate) fn too_many(limit: impl Display, what: &str) -> Problem {
    Problem::failed(format!("there are more than {limit} {what}"))
}
