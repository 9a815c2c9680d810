//! Accounts that the backup has as deleted. `account undelete` must not give them back what has ended since.

use std::mem;

use directory::argument;
use message::TenantId;
use operation_schema::Problem;
use store::{
    command::{Command, Save},
    engine::StoreError,
    read::{self, people},
    record::{directory::Suspension, people::DeletedAccount},
    view::View,
};

use super::{Comparison, Plan, RestoredAccount, accounts, links};

/// The deleted accounts of a tenant that can still come back, each with the record of its deletion.
pub(super) fn all(
    view: &View,
    tenant: TenantId,
) -> Result<Vec<(RestoredAccount, DeletedAccount)>, StoreError> {
    let mut found = Vec::new();
    for (id, deleted) in people::deleted_accounts(view, tenant)? {
        let account = RestoredAccount {
            tenant,
            id,
            record: deleted.account.clone(),
            is_deleted: true,
        };
        found.push((account, deleted));
    }
    Ok(found)
}

/// Compares each deleted account of a tenant by the rules for other accounts.
pub(super) fn compare(comparison: &mut Comparison<'_>, tenant: TenantId) -> Result<(), Problem> {
    for (account, deleted) in all(comparison.restored, tenant)? {
        if read::directory::account(comparison.newer, tenant, account.id)?.is_some() {
            let address = &account.record.address;
            let command = format!("account undelete {} --id {}", argument(address), account.id);
            comparison
                .plan
                .warn_of_undone_deletion(&format!("the account {address}"), &command);
        }

        // The findings about a deleted account are collected apart, because its address may belong to another account by now.
        let others = mem::take(&mut comparison.plan);
        accounts::compare(comparison, &account)?;
        links::compare(comparison, &account)?;
        let mut own = mem::replace(&mut comparison.plan, others);

        add_commands(comparison, &account, deleted, mem::take(&mut own.commands))?;
        add_report(&mut comparison.plan, &account, own);
    }
    Ok(())
}

/// The store refuses to change the record or the profile of a deleted account by the usual commands, so both are saved as a whole.
fn add_commands(
    comparison: &mut Comparison<'_>,
    account: &RestoredAccount,
    before: DeletedAccount,
    usual_commands: Vec<Command>,
) -> Result<(), Problem> {
    let &RestoredAccount { tenant, id, .. } = account;
    let commands = &mut comparison.plan.commands;
    let mut after = before.clone();

    for command in usual_commands {
        let record = &mut after.account;
        match command {
            Command::SetPassword(set) => record.password = set.password,
            Command::RemoveAppPassword(removal) => record.app_passwords.retain(|it| it.name != removal.name),
            Command::SuspendAccount(suspend) => {
                record.suspended = Some(Suspension {
                    since: comparison.now,
                    refuses_mail: suspend.refuses_mail,
                });
            }
            Command::SetProfile(set) => {
                commands.push(Command::Save(Save::profile_of_deleted(tenant, id, &set.after)?));
            }
            other => commands.push(other),
        }
    }

    if after != before {
        commands.push(Command::Save(Save::deleted_account(tenant, id, &after)?));
    }
    Ok(())
}

/// Adds the findings about a deleted account to the report. The commands that give access back are only listed as advice: until the
/// account is undeleted, they would change whoever has its address now.
fn add_report(plan: &mut Plan, account: &RestoredAccount, own: Plan) {
    let address = &account.record.address;
    let holder = format!("deleted account {address}");
    let mut later_commands = Vec::new();

    if !own.secured.is_empty() {
        later_commands.push(format!("account secure {}", argument(address)));
    }
    for found in own.holders.into_values() {
        let entry = plan.entry(&holder);
        entry.kinds.extend(found.kinds);
        entry.ended.extend(found.ended);
        later_commands.extend(found.to_give_back);
    }

    for command in later_commands {
        let advice = format!("if `account undelete` brings it back: `{command}`");
        plan.entry(&holder).to_check.push(advice);
    }
}
