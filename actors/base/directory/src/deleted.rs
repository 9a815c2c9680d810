//! Soft-deleted accounts, which can be restored for the time set by `store.undelete_accounts`.

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Octets, Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, DeleteAccount, MAX_BATCH, RetireAccount, UndeleteAccount},
    read::{directory, mailbox, people},
    record::{people::DeletedAccount, state::AccountState},
    view::View,
};

use crate::{
    DirectorySnapshot, access,
    account_lookup::FoundAccount,
    addresses::{commit_new_address, domain_of_account, not_in_local_domain_error},
    argument, commit, lists,
    succession::{self, Handover},
    suspended,
};

/// A deleted account that can still be restored, as it was read from the store.
#[derive(Clone, Debug)]
pub struct FoundDeleted {
    /// The tenant that the account belonged to.
    pub tenant: TenantId,
    /// The id of the account, which stays the same if the account is restored.
    pub id: AccountId,
    /// The account as it was, with the time of its deletion and its former mailing lists.
    pub deleted: DeletedAccount,
    /// The storage usage and quota of the account.
    pub state: AccountState,
}

impl FoundDeleted {
    /// Converts to the account as it was before its deletion.
    #[must_use]
    pub fn into_account(self) -> FoundAccount {
        FoundAccount {
            tenant: self.tenant,
            id: self.id,
            record: self.deleted.account,
            state: self.state,
        }
    }

    /// Builds the commands that remove this deleted account from aliases and catch-alls. Commit them before [`Self::purge`]. Does
    /// blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn vacate(&self, view: &View, snapshot: &DirectorySnapshot) -> Result<Vec<Command>, Problem> {
        succession::plan_alias_removal_at_purge(
            view,
            snapshot,
            self.tenant,
            self.id,
            &self.deleted.account.address,
        )
    }

    /// Builds the command that deletes the account permanently. Does blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn purge(&self, view: &View) -> Result<Command, Problem> {
        let mailboxes = mailbox::names(view, self.tenant, self.id)?;
        Ok(Command::DeleteAccount(DeleteAccount {
            tenant: self.tenant,
            account: self.id,
            address: self.deleted.account.address.clone(),
            mailboxes: mailboxes.into_iter().map(|(name, id)| (id, name)).collect(),
            list_modseq: self.state.list_modseq,
        }))
    }
}

/// The deleted accounts of all tenants that the view covers, the most recently deleted first. Does blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn all(view: &View) -> Result<Vec<FoundDeleted>, Problem> {
    let tenants = match view.tenant() {
        Some(own) => vec![own],
        None => directory::tenants(view)?.into_iter().map(|(id, _)| id).collect(),
    };

    let mut found = Vec::new();
    for tenant in tenants {
        for (id, deleted) in people::deleted_accounts(view, tenant)? {
            let state = directory::account_state(view, tenant, id)?.unwrap_or_default();
            found.push(FoundDeleted {
                tenant,
                id,
                deleted,
                state,
            });
        }
    }
    found.sort_by_key(|entry| std::cmp::Reverse(entry.deleted.at));
    Ok(found)
}

/// The deleted accounts that had this address, the most recently deleted first.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn with_address(
    context: &AdminContext,
    address: &EmailAddress,
) -> Result<Vec<FoundDeleted>, Problem> {
    let mut found = context.read(|store| all(&store.snapshot())).await?;
    found.retain(|entry| entry.deleted.account.address.lookup_key() == address.lookup_key());
    Ok(found)
}

/// Soft-deletes an account, so that it can be restored. Also takes the account off its mailing lists, and ends its sessions.
pub(crate) async fn soft_delete(context: &AdminContext, account: &FoundAccount) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = account;
    let address = account.record.address.clone();
    let read = context.read(move |store| lists::plan_leaving_lists(&store.snapshot(), tenant, &address));
    let (lists, mut commands) = read.await?;

    let retire = RetireAccount {
        tenant,
        account: id,
        lists,
    };
    commands.insert(0, Command::RetireAccount(retire));
    for part in commands.chunks(MAX_BATCH) {
        commit(context, Command::Batch(Batch(part.to_vec()))).await?;
    }

    suspended::end_sessions(context, &|other| other == id).await;
    Ok(())
}

/// List the deleted accounts that can come back
#[derive(Deserialize, JsonSchema)]
pub struct AccountDeleted {}

/// A deleted account in a list.
#[derive(Serialize, JsonSchema)]
pub struct DeletedRow {
    address: String,
    deleted: Time,
    /// When the account will be deleted permanently, with the present settings.
    until: Time,
    messages: u64,
    /// The size of the account's mail, which still counts towards its tenant's storage.
    size: Octets,
    id: String,
}

impl Operation for AccountDeleted {
    const SPEC: Spec = Spec::read("account deleted");
    type Answer = Vec<DeletedRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let retention = context.config().store.undelete_accounts;
        let mut found = context.read(|store| all(&store.snapshot())).await?;
        found.retain(|entry| call.caller.reach.has_address(&entry.deleted.account.address));

        let row = |entry: FoundDeleted| DeletedRow {
            address: entry.deleted.account.address.shown().to_string(),
            deleted: entry.deleted.at.into(),
            until: (entry.deleted.at + retention).into(),
            messages: entry.state.usage.messages,
            size: Octets(entry.state.usage.octets),
            id: entry.id.to_string(),
        };
        Ok(found.into_iter().map(row).collect())
    }
}

/// Finds the deleted accounts that had an address, or only the one with `id` if that is given. Fails rather than return an empty
/// list.
async fn find_deleted(
    context: &AdminContext,
    address: &EmailAddress,
    id: Option<&str>,
) -> Result<Vec<FoundDeleted>, Problem> {
    let mut found = with_address(context, address).await?;
    found.retain(|entry| id.is_none_or(|id| entry.id.to_string() == id));
    if found.is_empty() {
        return Err(Problem::not_found(format!(
            "there is no deleted account {address}; account deleted lists them, and account restore reads a backup"
        )));
    }
    Ok(found)
}

/// Bring back a deleted account with its mail, calendars, passwords, rules and groups
#[derive(Deserialize, JsonSchema)]
pub struct AccountUndelete {
    /// The address that the deleted account had
    address: Arg<EmailAddress>,
    /// Give the account this address, if its old one is in use
    new_address: Option<Arg<EmailAddress>>,
    /// The account's id, if several deleted accounts had the address (default: the one that was deleted last)
    id: Option<String>,
}

impl Operation for AccountUndelete {
    const SPEC: Spec = Spec::change("account undelete", "account delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let found = find_deleted(context, &self.address, self.id.as_deref())
            .await?
            .swap_remove(0);
        let FoundDeleted {
            tenant,
            id,
            deleted,
            state,
        } = found;
        let former = deleted.account.address;
        let address = self.new_address.map_or_else(|| former.clone(), |given| given.0);
        let wanted = address.clone();
        context
            .read(move |store| check_restorable_at(&store.snapshot(), tenant, id, &wanted))
            .await?;

        // A restored account gets its role back, so only an operator may restore an administrator.
        let snapshot = crate::current_snapshot(context).await?;
        if call.caller.credential.is_some()
            && snapshot.access.roles.contains_key(&id)
            && call.caller.reach.tenant().is_some()
        {
            return Err(Problem::not_allowed(
                "only an operator can bring back an administrator",
            ));
        }

        let what = format!(
            "bring back the account {address} with {} messages",
            state.usage.messages
        );
        let change = call
            .change(what)
            .with("address", address.to_string())
            .with("messages", state.usage.messages)
            .undone_by(format!("account delete {}", argument(&address)));
        let work_context = context.clone();
        let work = async move {
            access::end_sessions(&work_context, tenant, Some(id)).await?;
            let mut handover = Handover::plan(&work_context, &address, Some(id)).await?;
            if former.lookup_key() != address.lookup_key() {
                handover = handover
                    .vacate(&work_context, tenant, id, &former, Some(address.clone()))
                    .await?;
            }

            let joining = address.clone();
            let read = work_context.read(move |store| {
                lists::plan_rejoining_lists(&store.snapshot(), tenant, &joining, deleted.lists)
            });
            let (mut commands, lost) = read.await?;
            let notes = [handover.notes, lost].concat();
            commands.extend(handover.commands);

            // Undelete the account last, because that removes the record of which mailing lists it was on. If the process is killed
            // before all these commands are committed, a retry then still finds that record.
            commands.push(Command::UndeleteAccount(UndeleteAccount {
                tenant,
                account: id,
                address: address.clone(),
            }));
            for part in commands.rchunks(MAX_BATCH).rev() {
                commit_new_address(&work_context, Command::Batch(Batch(part.to_vec())), &address).await?;
            }
            Ok(Notes::from(notes))
        };
        change.make(context, work).await
    }
}

/// Checks that a deleted account can be restored at this address: the address is free and in the tenant's domains, and the account
/// is not being erased. Does blocking I/O.
fn check_restorable_at(
    view: &View,
    tenant: TenantId,
    id: AccountId,
    address: &EmailAddress,
) -> Result<(), Problem> {
    if directory::tenant_of_domain(view, domain_of_account(address)?)? != Some(tenant) {
        return Err(not_in_local_domain_error(address));
    }
    if directory::find_address(view, address)?.is_some() {
        return Err(Problem::failed(format!(
            "{address} is in use; bring the account back under another address (`--new-address`), or rename the other one first"
        )));
    }

    let erasure = store::key::retention::ACCOUNT_ERASURES.named(tenant, &id.to_string());
    if view.has(&erasure)? {
        return Err(Problem::failed(format!("{address} is being erased")));
    }
    Ok(())
}

/// Delete for good, now, the deleted accounts that had an address
#[derive(Deserialize, JsonSchema)]
pub struct AccountPurge {
    /// The address that the deleted accounts had
    address: Arg<EmailAddress>,
    /// Only the deleted account with this id
    id: Option<String>,
}

impl Operation for AccountPurge {
    const SPEC: Spec = Spec::permanent("account purge", "their mail is deleted");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let found = find_deleted(context, &self.address, self.id.as_deref()).await?;
        let messages: u64 = found.iter().map(|entry| entry.state.usage.messages).sum();
        let change = call
            .change(format!(
                "delete {} for good, with {messages} messages",
                *self.address
            ))
            .with("messages", messages);

        let work_context = context.clone();
        let work = async move {
            let mut notes = Vec::new();
            for deleted in found {
                let address = &deleted.deleted.account.address;
                let handover = Handover::default()
                    .vacate(&work_context, deleted.tenant, deleted.id, address, None)
                    .await?;
                let purge = work_context
                    .read(move |store| deleted.purge(&store.snapshot()))
                    .await?;
                commit(
                    &work_context,
                    handover.batch_with(&work_context, vec![purge]).await?,
                )
                .await?;
                notes.extend(handover.notes);
            }
            Ok(Notes::from(notes))
        };
        change.make(context, work).await
    }
}
