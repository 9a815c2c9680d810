//! Deletes accounts: the operation `account delete`, and permanent deletion. [`crate::deleted`] handles accounts that can be restored.

use message::{
    address::EmailAddress,
    id::{AccountId, TenantId},
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Command, DeleteAccount},
    read::{mailbox, people},
};

use crate::{
    account_lookup::{FoundAccount, find},
    addresses::domain_of_account,
    argument, commit, deleted, find_domain, has_format_level,
    succession::Handover,
};

/// Delete an account and end its sessions; its address is free at once, and account undelete brings it back for 30 days
#[derive(Deserialize, JsonSchema)]
pub struct AccountDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Delete it for good, with all its mail; account erase also gives a receipt
    #[serde(default)]
    now: bool,
}

impl AccountDelete {
    /// Builds a request that deletes an account in a way that `account undelete` can reverse.
    #[must_use]
    pub const fn of(address: EmailAddress) -> Self {
        Self {
            address: Arg(address),
            now: false,
        }
    }
}

impl Operation for AccountDelete {
    const SPEC: Spec = Spec::change("account delete", "account undelete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let address = account.record.address.clone();
        check_no_legal_hold(context, account.tenant, account.id, &address).await?;
        let retention = context.config().store.undelete_accounts;
        let is_kept = !self.now && !retention.is_zero() && has_format_level(context).await?;

        let messages = account.state.usage.messages;
        let count = account.state.mailboxes;
        let what = format!("delete the account {address} with {messages} messages in {count} mailboxes");
        let change = if is_kept {
            call.change(what)
                .undone_by(format!("account undelete {}", argument(&address)))
        } else {
            call.change(what + ", for good")
        };
        let change = change
            .with("messages", messages)
            .with("folders", count)
            .with("is_kept", is_kept);

        let work_context = context.clone();
        let work = async move {
            let mut notes = Vec::new();
            if is_kept {
                deleted::soft_delete(&work_context, &account).await?;
            } else {
                notes = delete_with_aliases(&work_context, find(&work_context, &address).await?, Vec::new())
                    .await?;
            }

            let name = domain_of_account(&address)?;
            let is_empty = find_domain(&work_context, name)
                .await
                .is_ok_and(|(_, domain)| domain.addresses == 0);
            let note = format!(
                "{name} has no address left, and stays a local domain until you delete it (`domain delete {name}`)"
            );
            if is_empty {
                notes.push(note);
            }
            Ok(Notes::from(notes))
        };
        let touches = usize::try_from(messages.saturating_add(1)).unwrap_or(usize::MAX);
        change.touching(touches).make(context, work).await
    }
}

/// Deletes an account permanently, with its mailboxes. Disk space is reclaimed later.
///
/// # Errors
/// Fails if there is no such account, or the store cannot be written.
pub async fn delete(context: &AdminContext, address: &EmailAddress) -> Result<(), Problem> {
    delete_with_aliases(context, find(context, address).await?, Vec::new())
        .await
        .map(drop)
}

/// Deletes an account permanently, in one batch with the changes to its aliases and with the commands in `more`. Returns warnings to
/// show to the administrator.
///
/// # Errors
/// Fails if the account is under a legal hold, or the store cannot be written.
pub async fn delete_with_aliases(
    context: &AdminContext,
    account: FoundAccount,
    mut more: Vec<Command>,
) -> Result<Vec<String>, Problem> {
    let handover = Handover::default()
        .vacate(context, account.tenant, account.id, &account.record.address, None)
        .await?;
    more.insert(0, prepare_deletion(context, account).await?);
    commit(context, handover.batch_with(context, more).await?).await?;
    Ok(handover.notes)
}

/// Removes an account from its mailing lists, and returns the command that deletes the account.
///
/// # Errors
/// Fails if the account is under a legal hold, or the store cannot be written.
pub async fn prepare_deletion(context: &AdminContext, account: FoundAccount) -> Result<Command, Problem> {
    let tenant = account.tenant;
    let id = account.id;
    let address = account.record.address;
    let mailboxes = context
        .read(move |store| mailbox::names(&store.snapshot(), tenant, id))
        .await?;

    // Check for a legal hold now. The store checks too, but by then the account would already have been removed from its mailing
    // lists.
    check_no_legal_hold(context, tenant, id, &address).await?;

    // An account that is already soft-deleted was removed from its mailing lists then, and its address may belong to another account by
    // now.
    let is_retired = context.read(move |store| people::deleted_account(&store.snapshot(), tenant, id));
    if is_retired.await?.is_none() {
        crate::lists::leave_all(context, tenant, &address).await?;
    }

    Ok(Command::DeleteAccount(DeleteAccount {
        tenant,
        account: id,
        address,
        mailboxes: mailboxes.into_iter().map(|(name, id)| (id, name)).collect(),
        list_modseq: account.state.list_modseq,
    }))
}

async fn check_no_legal_hold(
    context: &AdminContext,
    tenant: TenantId,
    id: AccountId,
    address: &EmailAddress,
) -> Result<(), Problem> {
    let holds = context.read(move |store| store::read::retention::holds(&store.snapshot(), tenant));
    if holds.await?.on(&[id]).is_some() {
        return Err(Problem::failed(format!("{address} is under a legal hold")));
    }
    Ok(())
}
