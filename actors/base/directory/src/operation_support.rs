//! The steps that most administration operations share: getting a snapshot, finding a domain, and committing a change.

use std::sync::Arc;

use message::{DomainName, TenantId};
use operation_schema::Problem;
use runtime::admin::{self, AdminContext, Changed, Notes};
use store::{command::Command, propose::Answer, read, record, store::Store};
use supervision::Address;

use crate::{Directory, DirectorySnapshot, LOADING_LIMIT, Msg, publish};

/// Returns the snapshot of a running server, or reads a snapshot from the store if no server runs. Waits until the tenant of the
/// context is loaded. If the context has no tenant, waits for every tenant whose shard is up.
///
/// # Errors
/// Fails if the read panics, the database is unavailable, or the directory is still loading after [`LOADING_LIMIT`].
pub async fn current_snapshot(context: &AdminContext) -> Result<Arc<DirectorySnapshot>, Problem> {
    if let Ok(directory) = context.service::<Directory>() {
        directory.wait_for(context.store.tenant(), LOADING_LIMIT).await?;
    }
    snapshot_so_far(context).await
}

/// Like [`current_snapshot`], but does not wait for the directory to load, so any tenant may be incomplete.
///
/// # Errors
/// Fails if the read panics, or the database is unavailable.
pub async fn snapshot_so_far(context: &AdminContext) -> Result<Arc<DirectorySnapshot>, Problem> {
    if let Ok(directory) = context.service::<Directory>() {
        return Ok(directory.snapshot());
    }

    let config = context.config();
    let read = move |store: &Store| {
        let view = store.snapshot();
        let snapshot = DirectorySnapshot::read(&view, &config);
        view.check_available().map(|()| Arc::new(snapshot))
    };
    context.node.try_read(read).await
}

/// Reads the record of a local domain from the store, together with the id of its tenant.
pub async fn find_domain(
    context: &AdminContext,
    name: &DomainName,
) -> Result<(TenantId, record::directory::Domain), Problem> {
    let wanted = name.clone();
    let found = context
        .read(move |store| read::directory::find_domain(&store.snapshot(), &wanted))
        .await?;
    found.ok_or_else(|| Problem::not_found(format!("{name} is not a local domain")))
}

/// Commits a store command, and waits until the directory's snapshot, which sessions read, includes its changes.
///
/// # Errors
/// Fails if the store rejects the command or cannot be written.
pub async fn commit(context: &AdminContext, command: Command) -> Answer {
    // If the server is not running, there is no directory actor, and no session to wait for.
    publish(&context.node, context.service::<Address<Msg>>().ok(), command).await
}

/// Carries out an audited administrative change that consists of one store command.
pub async fn make(
    change: admin::Change<'_>,
    context: &AdminContext,
    command: Command,
) -> Result<Changed, Problem> {
    let work_context = context.clone();
    let work = async move {
        commit(&work_context, command).await?;
        Ok(Notes::default())
    };
    change.make(context, work).await
}

/// Quotes a value for use as an argument in a command line, such as the command that undoes a change. Addresses can contain quotes
/// and spaces.
pub fn argument(value: &impl ToString) -> String {
    operation_schema::words::quoted(&value.to_string())
}
