//! Accounts and tenants that were suspended, deleted or secured since the backup, and roles that were lost.

use directory::{
    argument,
    credentials::roles::{RoleName, includes},
    profiles,
};
use message::TenantId;
use operation_schema::Problem;
use store::{
    command::{Command, Save, SetPlan, SetProfile, SuspendAccount},
    key::{
        access::ROLES, credential::ACCESS_EPOCHS, logins::ACCOUNT_RESTRICTIONS, retention::ACCOUNT_ERASURES,
    },
    read::{self, outbound::saved, people},
    record::{access::Grant, directory::Account, tenant::Status},
};

use super::{Comparison, RestoredAccount, SecuredAccount, logins, undamaged};

pub(super) fn compare(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let &RestoredAccount { tenant, id, .. } = account;
    let live = read::directory::account(comparison.newer, tenant, id)?;
    let deleted = people::deleted_account(comparison.newer, tenant, id)?.map(|deleted| deleted.account);
    let newer = live.as_ref().or(deleted.as_ref());

    // An account that is deleted in the backup too need not be suspended because of that deletion.
    let standing = if account.is_deleted { newer } else { live.as_ref() };
    suspension(comparison, account, standing)?;
    // Compare the profile before the password, whose command also changes the profile.
    profile(comparison, account, standing)?;
    logins::compare(comparison, account, newer)?;
    role(comparison, account)?;
    restrictions(comparison, account)?;

    let name = id.to_string();
    if let Some(epoch) = saved(comparison.newer, &ACCESS_EPOCHS, tenant, &name)?
        && saved(comparison.restored, &ACCESS_EPOCHS, tenant, &name)? != Some(epoch)
    {
        let address = account.record.address.clone();
        comparison.plan.secured.push(SecuredAccount { address, epoch });
    }
    Ok(())
}

/// Suspends a restored account that was suspended or deleted since the backup. `newer` is `None` if the account was deleted.
fn suspension(
    comparison: &mut Comparison<'_>,
    account: &RestoredAccount,
    newer: Option<&Account>,
) -> Result<(), Problem> {
    let &RestoredAccount { tenant, id, .. } = account;
    let address = &account.record.address;
    let is_erased = saved(comparison.newer, &ACCOUNT_ERASURES, tenant, &id.to_string())?.is_some();

    let (kind, what, refuses_mail) = match newer.map(|newer| newer.suspended) {
        Some(None) => return Ok(()),
        _ if is_erased => (
            "erasure",
            format!(
                "the account, which was erased: it is suspended, and has its mail again (`account erase {}`)",
                argument(address)
            ),
            true,
        ),
        // The account was deleted since the backup. Its address may belong to somebody else by now, whose mail must not go into this
        // account.
        None => (
            "deletion",
            "the account, which was deleted: it is suspended, keeps its mail, and refuses new mail"
                .to_owned(),
            true,
        ),
        Some(Some(suspension))
            if account
                .record
                .suspended
                .is_some_and(|it| it.refuses_mail || !suspension.refuses_mail) =>
        {
            return Ok(());
        }
        Some(Some(suspension)) => (
            "suspension",
            "the account, which was suspended".to_owned(),
            suspension.refuses_mail,
        ),
    };

    let before = account.record.suspended;
    if before.is_none_or(|before| before.refuses_mail != refuses_mail) {
        comparison
            .plan
            .commands
            .push(Command::SuspendAccount(SuspendAccount {
                tenant,
                account: id,
                refuses_mail,
            }));
    }
    comparison.plan.report(address, kind, what);
    comparison
        .plan
        .lock_out(account, format!("account resume {}", argument(address)));
    Ok(())
}

/// Ends a used or replaced invitation, and records whether the account's LDAP or SCIM source may end its suspension.
fn profile(
    comparison: &mut Comparison<'_>,
    account: &RestoredAccount,
    newer_account: Option<&Account>,
) -> Result<(), Problem> {
    let &RestoredAccount { tenant, id, .. } = account;
    let address = &account.record.address;
    let before = people::profile(comparison.restored, tenant, id)?;
    let newer = people::profile(comparison.newer, tenant, id)?;
    let mut after = before.clone();

    if before.invitation.is_some() && before.invitation != newer.invitation {
        after.invitation = None;
        comparison.plan.report(address, "invitation", "the invitation");
        if account.record.password.is_none() {
            comparison.plan.lock_out(account, logins::invite(account));
        }
    }

    if let Some(origin) = &mut after.origin
        && newer_account.is_none_or(|newer| newer.suspended.is_some())
    {
        origin.has_suspended =
            newer_account.is_some() && newer.origin.is_some_and(|newer| newer.has_suspended);
    }

    if after != before {
        comparison.plan.commands.push(profiles::command(SetProfile {
            tenant,
            account: id,
            before,
            after,
        }));
    }
    Ok(())
}

/// Keeps a ban on sending, and networks for the password, that were set since the backup. Restrictions that were lifted since the
/// backup apply again.
fn restrictions(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let name = account.id.to_string();
    let address = &account.record.address;
    let Some(newer) = saved(comparison.newer, &ACCOUNT_RESTRICTIONS, account.tenant, &name)? else {
        return Ok(());
    };
    let before =
        saved(comparison.restored, &ACCOUNT_RESTRICTIONS, account.tenant, &name)?.unwrap_or_default();
    let mut after = before.clone();

    if newer.is_sending_banned && !before.is_sending_banned {
        after.is_sending_banned = true;
        comparison.plan.report(address, "sending", "the right to send");
    }
    if !newer.password_networks.is_empty() && newer.password_networks != before.password_networks {
        after.password_networks = newer.password_networks;
        comparison.plan.report(
            address,
            "networks",
            "the use of the password from other networks than those set since",
        );
    }

    if after != before {
        let save = Save::new(&ACCOUNT_RESTRICTIONS, account.tenant, &name, &after)?;
        comparison.plan.commands.push(Command::Save(save));
    }
    Ok(())
}

/// The account keeps the lesser of its two roles, and no role if neither includes the other.
fn role(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let (tenant, name) = (account.tenant, account.id.to_string());
    let address = &account.record.address;
    let Some(before) = saved(comparison.restored, &ROLES, tenant, &name)? else {
        return Ok(());
    };
    let is_operator = before == Grant::Operator && account.record.suspended.is_none();
    if is_operator {
        comparison.plan.operators.insert(account.id);
    }

    let snapshot = comparison.snapshot;
    let save = match saved(comparison.newer, &ROLES, tenant, &name)? {
        Some(newer) if includes(snapshot, &newer, &before) => return Ok(()),
        Some(newer) if includes(snapshot, &before, &newer) => Save::new(&ROLES, tenant, &name, &newer)?,
        _ => Save::delete(&ROLES, tenant, &name),
    };
    comparison.plan.commands.push(Command::Save(save));
    if is_operator {
        comparison.plan.demoted_operators.insert(account.id);
    }

    let role = RoleName::of(&before).word();
    let mut command = format!("role set {} {role}", argument(address));
    for domain in before.domains() {
        command += &format!(" --domain {domain}");
    }
    comparison
        .plan
        .report(address, "role", format!("the role {role}"));
    comparison.plan.advise(address, command);
    Ok(())
}

pub(super) fn compare_tenant(
    comparison: &mut Comparison<'_>,
    tenant: TenantId,
    name: &str,
    is_erased: bool,
) -> Result<(), Problem> {
    let Some(before) = undamaged(read::tenant::plan(comparison.restored, tenant))? else {
        return Ok(());
    };
    let was_open = matches!(before.status(), Status::Active | Status::Restricted);
    let took_mail = was_open || before.status() == Status::Suspended { refuses_mail: false };
    let newer = read::tenant::plan(comparison.newer, tenant)?;

    if before.deleted.is_some() && newer.deleted.is_none() && !is_erased {
        let command = format!("tenant restore {}", argument(&name));
        comparison
            .plan
            .warn_of_undone_deletion(&format!("the tenant {name}"), &command);
    }

    let (kind, what, refuses_mail) = match newer.status() {
        _ if is_erased => (
            "erasure",
            "the tenant, which was erased: it is suspended, and has its mail and the passwords of the backup again",
            true,
        ),
        Status::Active | Status::Restricted => return Ok(()),
        Status::Suspended { refuses_mail: false } if !was_open => return Ok(()),
        Status::Suspended { .. } if !took_mail => return Ok(()),
        Status::Suspended { refuses_mail } => ("suspension", "the tenant, which was suspended", refuses_mail),
        Status::Deleted => (
            "deletion",
            "the tenant, which was deleted: it is suspended, keeps its mail, and refuses new mail",
            true,
        ),
    };

    // The erasure of a tenant that the backup has as deleted goes on by itself.
    if before.deleted.is_some() {
        return Ok(());
    }
    let mut after = before.clone();
    after.standing = Status::Suspended { refuses_mail };
    let set = SetPlan {
        tenant,
        before,
        after,
    };
    comparison.plan.commands.push(Command::SetPlan(Box::new(set)));

    let holder = format!("tenant {name}");
    comparison.plan.report(&holder, kind, what);
    comparison
        .plan
        .advise(&holder, format!("tenant resume {}", argument(&name)));
    Ok(())
}
