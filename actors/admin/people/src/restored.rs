//! The credentials and rights that a restore of the whole store brings back, although they were revoked after the backup.
//!
//! [`keep_ended`] compares the restored store with the newer store that it replaces, and revokes again whatever was revoked there.
//! Without a newer store, [`count()`] tells what the operator has to check.
//!
//! A thief may have written anything in the newer store. So two things must never happen:
//!
//! - A secret or a right is copied from the newer store. A changed password is removed, not replaced.
//! - Restored mail is put at risk. A deleted account or tenant is suspended, because its deletion may be the reason for the restore.

mod accounts;
mod count;
mod deleted;
mod holds;
mod links;
mod logins;
mod tokens;

use std::collections::{BTreeMap, BTreeSet};

use directory::{DirectorySnapshot, accounts::find, commit, current_snapshot};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::Problem;
use queue::admin::changes::hold_submitted;
use runtime::admin::{AdminContext, Call};
use schemars::JsonSchema;
use serde::Serialize;
use store::{
    command::{Batch, Command, Save},
    engine::StoreError,
    key::credential::ACCESS_EPOCHS,
    read::{
        ReadError,
        directory::{accounts as each_account, tenants},
    },
    record::{credential::AccessEpoch, directory::Account},
    view::View,
};

pub use self::{
    count::{BroughtBack, count},
    links::linked_files,
};
use crate::openings;

/// How many commands one batch has. The command for a file's public link carries the file's whole record.
const BATCH: usize = 20;

/// What had ended for an account or a tenant since the backup, and stays ended.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct EndedAccess {
    /// The address of an account in the backup, a deleted account, a tenant, or the server.
    holder: String,
    /// The kinds of access that stay ended, such as password, token or suspension.
    #[schemars(extend("x-json-only" = true))]
    kinds: BTreeSet<&'static str>,
    ended: Vec<String>,
    /// The commands that let the rightful owner in again.
    to_give_back: Vec<String>,
    /// What is as in the backup, although the account was secured after a break-in; or what a deleted account needs if it comes back.
    to_check: Vec<String>,
}

/// The result of [`keep_ended`].
#[non_exhaustive]
pub struct KeptEnded {
    /// What stays ended for each account or tenant, sorted by the holder's name.
    pub holders: Vec<EndedAccess>,
    /// Notes that say who is left without a way to log in, and what the restored server would delete.
    pub notes: Vec<String>,
}

/// An account of the restored store.
struct RestoredAccount {
    tenant: TenantId,
    id: AccountId,
    record: Account,
    /// Whether the account is deleted in the backup, so that only `account undelete` makes it usable.
    is_deleted: bool,
}

/// An account on which `account secure` has run since the backup.
struct SecuredAccount {
    address: EmailAddress,
    /// The account's credential epoch in the newer store.
    epoch: AccessEpoch,
}

/// The restored store and the newer store that are compared, and the plan that collects the findings.
struct Comparison<'c> {
    restored: &'c View,
    newer: &'c View,
    /// The directory of the restored store.
    snapshot: &'c DirectorySnapshot,
    now: Timestamp,
    plan: Plan,
}

/// What is to be ended in the restored store, and the report on that.
#[derive(Default)]
struct Plan {
    commands: Vec<Command>,
    secured: Vec<SecuredAccount>,
    holders: BTreeMap<String, EndedAccess>,
    /// The accounts whose owners need an administrator before they can log in with a password.
    locked_out: BTreeSet<AccountId>,
    /// The operators that the backup has, except those that are suspended in the backup.
    operators: BTreeSet<AccountId>,
    /// Those of `operators` that have lost the role.
    demoted_operators: BTreeSet<AccountId>,
    /// What the restored server would delete, although the newer store keeps it.
    deletion_warnings: Vec<String>,
}

impl Plan {
    fn report(&mut self, holder: &impl ToString, kind: &'static str, what: impl Into<String>) {
        let entry = self.entry(holder);
        entry.kinds.insert(kind);
        entry.ended.push(what.into());
    }

    fn advise(&mut self, holder: &impl ToString, command: String) {
        let commands = &mut self.entry(holder).to_give_back;
        if !commands.contains(&command) {
            commands.push(command);
        }
    }

    /// Records that the owner of an account cannot log in with a password until an administrator has run `command`.
    fn lock_out(&mut self, account: &RestoredAccount, command: String) {
        self.locked_out.insert(account.id);
        self.advise(&account.record.address, command);
    }

    /// Warns of an account or tenant that the backup has as deleted, and that has come back since with `command`.
    fn warn_of_undone_deletion(&mut self, what: &str, command: &str) {
        self.deletion_warnings.push(format!(
            "{what} is deleted in the backup, but was brought back since. The server erases it once its time is over, which may \
             be at the start. Before you start the server, run `{command}`"
        ));
    }

    fn entry(&mut self, holder: &impl ToString) -> &mut EndedAccess {
        let entry = self.holders.entry(holder.to_string());
        entry.or_insert_with_key(|holder| EndedAccess {
            holder: holder.clone(),
            ..EndedAccess::default()
        })
    }

    fn describe_lockouts(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.locked_out.is_empty() {
            notes.push(format!(
                "accounts that cannot log in with a password now: {}. No password or second factor was taken from the newer \
                 store, because a thief may have set it. Start the server, and run the commands under \"to give back\" for \
                 the rightful owners",
                self.locked_out.len()
            ));
        }

        let has_no_way_in =
            |id: &AccountId| self.locked_out.contains(id) || self.demoted_operators.contains(id);
        if !self.operators.is_empty() && self.operators.iter().all(has_no_way_in) {
            notes.push(
                "no operator is left who can log in with a password. Commands on this machine need no login, and \
                 `angarium web` prints a link into the console"
                    .to_owned(),
            );
        }
        notes
    }
}

/// Revokes in the restored store whatever was revoked in `newer`. `context` has the restored store, which no server has opened yet.
///
/// # Errors
/// Fails when a store cannot be read, or the restored store cannot be changed. Only a part may have been ended then.
pub async fn keep_ended(context: &AdminContext, call: &Call, newer: View) -> Result<KeptEnded, Problem> {
    let snapshot = current_snapshot(context).await?;
    let now = context.clock.timestamp();
    let planning = context.read(move |store| compare(&store.snapshot(), &newer, &snapshot, now));
    let mut plan = planning.await?;

    commit_all(context, &plan.commands).await?;
    for account in std::mem::take(&mut plan.secured) {
        secure_again(context, call, &account, &mut plan).await?;
    }

    Ok(KeptEnded {
        notes: [plan.describe_lockouts(), plan.deletion_warnings].concat(),
        holders: plan.holders.into_values().collect(),
    })
}

/// Compares the restored store with the newer one, and plans what must be revoked again. Blocks.
fn compare(
    restored: &View,
    newer: &View,
    snapshot: &DirectorySnapshot,
    now: Timestamp,
) -> Result<Plan, Problem> {
    let mut comparison = Comparison {
        restored,
        newer,
        snapshot,
        now,
        plan: Plan::default(),
    };

    for (id, tenant) in tenants(restored)? {
        let newer_tenant = store::read::directory::tenant(newer, id)?;
        let is_erased = newer_tenant.is_none_or(|newer| newer.created != tenant.created);

        // An erased tenant has left nothing to compare its accounts with. Its suspension locks them all.
        if !is_erased {
            for account in accounts_of(restored, id)? {
                accounts::compare(&mut comparison, &account)?;
                links::compare(&mut comparison, &account)?;
            }
            deleted::compare(&mut comparison, id)?;
            holds::compare(&mut comparison, id, &tenant.name)?;
        }
        accounts::compare_tenant(&mut comparison, id, &tenant.name, is_erased)?;
    }
    tokens::compare(&mut comparison)?;
    Ok(comparison.plan)
}

/// Ends what `account secure` ends besides credentials, such as the forwarding.
async fn secure_again(
    context: &AdminContext,
    call: &Call,
    secured: &SecuredAccount,
    plan: &mut Plan,
) -> Result<(), Problem> {
    let address = &secured.address;
    let account = find(context, address).await?;
    let mut found = openings::find(context, call, &account).await?;

    plan.report(
        address,
        "secured",
        "all that `account secure` ends: the account was secured after the backup",
    );
    for opening in found.openings.iter().filter(|opening| opening.by_hand.is_none()) {
        plan.report(
            address,
            opening.kind,
            format!("{}: {}", opening.kind, opening.what),
        );
    }
    // What was removed by hand after the break-in is back, such as a rule or a share.
    if let Some(left) = openings::left_by_securing(&found.openings, &directory::argument(address)) {
        plan.entry(address).to_check.push(left);
    }

    let epoch = Save::new(
        &ACCESS_EPOCHS,
        account.tenant,
        &account.id.to_string(),
        &secured.epoch,
    )?;
    found.endings.push(Command::Save(epoch));
    hold_submitted(context, call, account.id).await?;
    commit_all(context, &found.endings).await
}

async fn commit_all(context: &AdminContext, commands: &[Command]) -> Result<(), Problem> {
    for part in commands.chunks(BATCH) {
        commit(context, Command::Batch(Batch(part.to_vec()))).await?;
    }
    Ok(())
}

fn accounts_of(view: &View, tenant: TenantId) -> Result<Vec<RestoredAccount>, StoreError> {
    let mut found = Vec::new();
    each_account(view, tenant, |entry| {
        found.push(RestoredAccount {
            tenant,
            id: entry.id,
            record: entry.account,
            is_deleted: false,
        });
    })?;
    Ok(found)
}

/// `None` for a damaged record. Such a record grants nothing, and must not keep a backup from being restored.
fn undamaged<T>(read: Result<T, ReadError>) -> Result<Option<T>, StoreError> {
    match read {
        Ok(record) => Ok(Some(record)),
        Err(ReadError::Damaged(_)) => Ok(None),
        Err(ReadError::Store(error)) => Err(error),
    }
}
