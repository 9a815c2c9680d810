//! The operation `mailbox reindex`, and the part of the index in imports and in `tenant erase`.

use std::path::Path;

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::store::Store;

use crate::{SearchIndex, files::IndexFiles, nodes::Removal, unasked};

/// Delete the search index of an account and build it again in the background
#[derive(Deserialize, JsonSchema)]
pub struct MailboxReindex {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for MailboxReindex {
    const SPEC: Spec = Spec::harmless("mailbox reindex").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = directory::accounts::find(context, &self.address).await?;
        let index = context.service::<SearchIndex>()?.clone();
        let owner = (account.tenant, account.id);
        let work = async move {
            let mut notes =
                vec!["until the index is complete, searches find the same messages more slowly".to_owned()];
            if index.remove(Removal::Account(owner)).await? > 0 {
                notes.push("a node has not answered, and may still have the old index".to_owned());
            }
            Ok(notes.into())
        };
        let change = call.change(format!("rebuild the search index of {}", self.address.shown()));
        change.make(context, work).await
    }
}

impl SearchIndex {
    /// Deletes indexes here and on the nodes that share the databases. Returns how many of the other nodes have not answered.
    async fn remove(&self, removal: Removal) -> Result<usize, Problem> {
        removal.run(self.indexer.clone()).await?;
        match &self.nodes {
            Some(nodes) => nodes.remove(removal).await,
            None => Ok(0),
        }
    }
}

/// Records in the data directory that an account into which mail was imported is to get an index, if it deserves one. A server that
/// has not seen the import, because it was stopped, then builds the index after its first round. Blocks.
#[doc(hidden)]
pub fn note_import(store: &Store, data: &Path, tenant: TenantId, account: AccountId) {
    let owner = (tenant, account);
    if unasked::messages_if_deserving(store, owner).is_some() {
        let files = IndexFiles::new(store, data);
        files.report(files.create_directory(owner).map(drop));
    }
}

/// Deletes the indexes of a tenant whose accounts are deleted. Other members of a Raft cluster delete theirs within an hour.
///
/// # Errors
/// Fails when files cannot be deleted, or the indexer does not answer.
pub async fn erase(context: &AdminContext, tenant: TenantId) -> Result<(), Problem> {
    if let Ok(index) = context.service::<SearchIndex>() {
        return index.remove(Removal::Tenant(tenant)).await.map(drop);
    }
    let files = IndexFiles::new(&context.store, &context.config().server.data);
    context.read(move |_| files.remove_tenant(tenant)).await
}

/// Deletes the index of a deleted account on this node and on those that share its databases. Members of a Raft cluster, and
/// nodes that do not answer, delete theirs within an hour.
///
/// # Errors
/// Fails when files cannot be deleted, or the indexer does not answer.
pub async fn erase_account(
    context: &AdminContext,
    tenant: TenantId,
    account: AccountId,
) -> Result<(), Problem> {
    let owner = (tenant, account);
    if let Ok(index) = context.service::<SearchIndex>() {
        return index.remove(Removal::Account(owner)).await.map(drop);
    }
    let files = IndexFiles::new(&context.store, &context.config().server.data);
    context.read(move |_| files.remove_all(owner)).await
}
