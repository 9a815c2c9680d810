//! The credentials of an account that were changed or removed since the backup.

use directory::argument;
use operation_schema::Problem;
use store::{
    command::{Command, RemoveAppPassword, Save, SetPassword},
    key::{
        access::{PASSKEYS, SECOND_FACTORS},
        collection::DEVICES,
        recovery::RECOVERIES,
    },
    read::{device::devices, outbound::saved},
    record::{
        access::{Passkey, SecondFactor},
        directory::Account,
    },
};

use super::{Comparison, RestoredAccount};

/// Revokes the credentials of an account that were changed or removed since the backup. `newer` is `None` if the account was deleted
/// for good. Nothing tells then which of its credentials had ended before.
pub(super) fn compare(
    comparison: &mut Comparison<'_>,
    account: &RestoredAccount,
    newer: Option<&Account>,
) -> Result<(), Problem> {
    password(comparison, account, newer);
    app_passwords(comparison, account, newer);
    second_factor(comparison, account)?;
    passkeys(comparison, account)?;
    recovery(comparison, account)?;
    blocked_devices(comparison, account)
}

/// The command that prints a link with which the owner chooses a password.
pub(super) fn invite(account: &RestoredAccount) -> String {
    format!("account invite {}", argument(&account.record.address))
}

fn password(comparison: &mut Comparison<'_>, account: &RestoredAccount, newer: Option<&Account>) {
    let Some(before) = &account.record.password else {
        return;
    };
    let newer = newer.and_then(|newer| newer.password.as_ref());
    if newer.is_some_and(|newer| newer.hash == before.hash) {
        return;
    }

    comparison.plan.commands.push(Command::SetPassword(SetPassword {
        tenant: account.tenant,
        account: account.id,
        password: None,
    }));
    comparison
        .plan
        .report(&account.record.address, "password", "the password");
    comparison.plan.lock_out(account, invite(account));
}

fn app_passwords(comparison: &mut Comparison<'_>, account: &RestoredAccount, newer: Option<&Account>) {
    for password in &account.record.app_passwords {
        let mut remaining = newer.into_iter().flat_map(|newer| &newer.app_passwords);
        if remaining.any(|other| other.hash == password.hash) {
            continue;
        }

        let removal = RemoveAppPassword {
            tenant: account.tenant,
            account: account.id,
            name: password.name.clone(),
        };
        comparison.plan.commands.push(Command::RemoveAppPassword(removal));
        let what = format!("the app password {:?}", password.name);
        comparison
            .plan
            .report(&account.record.address, "app password", what);
    }
}

/// Removing a second factor would let the password alone in. So a second factor that was added, replaced or removed is replaced by one
/// whose secret nobody has.
fn second_factor(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let (tenant, name) = (account.tenant, account.id.to_string());
    let address = &account.record.address;
    let before = saved(comparison.restored, &SECOND_FACTORS, tenant, &name)?;
    let newer = saved(comparison.newer, &SECOND_FACTORS, tenant, &name)?;

    let after = match (before, newer) {
        (None, None) => return Ok(()),
        (Some(mut factor), Some(newer)) if factor.secret == newer.secret => {
            let codes = &mut factor.recovery_codes;
            let count = codes.len();
            codes.retain(|code| newer.recovery_codes.contains(code));
            if codes.len() == count {
                return Ok(());
            }
            let what = format!("recovery codes of the second factor: {}", count - codes.len());
            comparison.plan.report(address, "recovery code", what);
            factor
        }
        (before, _) => {
            let what = match before {
                Some(_) => "the second factor; no code works until it is reset",
                None => "the login without a second factor; no code works until the factor is reset",
            };
            comparison.plan.report(address, "second factor", what);
            comparison
                .plan
                .lock_out(account, format!("account totp reset {}", argument(address)));
            SecondFactor {
                secret: rand::random(),
                last_step: 0,
                recovery_codes: Vec::new(),
                failures: 0,
                last_attempt: comparison.now,
            }
        }
    };

    let save = Save::new(&SECOND_FACTORS, tenant, &name, &after)?;
    comparison.plan.commands.push(Command::Save(save));
    Ok(())
}

fn passkeys(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let (tenant, name) = (account.tenant, account.id.to_string());
    let Some(mut passkeys) = saved(comparison.restored, &PASSKEYS, tenant, &name)? else {
        return Ok(());
    };
    let newer = saved(comparison.newer, &PASSKEYS, tenant, &name)?.unwrap_or_default();

    let is_removed = |key: &mut Passkey| newer.keys.iter().all(|other| other.public_key != key.public_key);
    let removed = Vec::from_iter(passkeys.keys.extract_if(.., is_removed));
    if removed.is_empty() {
        return Ok(());
    }

    for key in removed {
        let what = format!("the passkey {:?}", key.name);
        comparison.plan.report(&account.record.address, "passkey", what);
    }
    let command = if passkeys.keys.is_empty() {
        access::passkeys::removal((tenant, account.id))
    } else {
        Command::Save(Save::new(&PASSKEYS, tenant, &name, &passkeys)?)
    };
    comparison.plan.commands.push(command);
    Ok(())
}

fn recovery(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let (tenant, name) = (account.tenant, account.id.to_string());
    let address = &account.record.address;
    let Some(before) = saved(comparison.restored, &RECOVERIES, tenant, &name)? else {
        return Ok(());
    };
    let newer = saved(comparison.newer, &RECOVERIES, tenant, &name)?.unwrap_or_default();
    let mut after = before.clone();

    let newer_address = newer.confirmed.as_ref().map(|confirmed| &confirmed.address);
    if let Some(ended) = after
        .confirmed
        .take_if(|confirmed| Some(&confirmed.address) != newer_address)
    {
        let what = format!("the recovery address {}", ended.address);
        comparison.plan.report(address, "recovery address", what);
    }
    if let Some(ended) = after
        .pending
        .take_if(|pending| newer.pending.as_ref() != Some(&*pending))
    {
        let what = format!("the link that confirms the recovery address {}", ended.to.address);
        comparison.plan.report(address, "recovery address", what);
    }

    after.reset_links.retain(|link| newer.reset_links.contains(link));
    let ended_links = before.reset_links.len() - after.reset_links.len();
    if ended_links > 0 {
        let what = format!("links that reset the password: {ended_links}");
        comparison.plan.report(address, "reset link", what);
    }

    if after != before {
        let save = Save::new(&RECOVERIES, tenant, &name, &after)?;
        comparison.plan.commands.push(Command::Save(save));
    }
    Ok(())
}

/// Blocks the devices that were blocked since the backup. A device that is to be wiped is only blocked: a thief may have asked for the
/// wipe, which cannot be undone.
fn blocked_devices(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let &RestoredAccount { tenant, id, .. } = account;
    let address = &account.record.address;

    for (newer_name, mut newer) in devices(comparison.newer, tenant, id)? {
        let was_to_be_wiped = newer.wipe.take().is_some();
        if !newer.blocked && !was_to_be_wiped {
            continue;
        }

        let mut known = devices(comparison.restored, tenant, id)?.into_iter();
        let known = known.find(|(_, device)| device.id == newer.id);
        let (name, mut device) = match known {
            Some((_, device)) if device.blocked || device.wipe.is_some() => continue,
            Some(known) => known,
            // The device came after the backup, but may have a password that the backup has.
            None => (newer_name, newer),
        };
        device.blocked = true;

        let save = Save::new(&DEVICES, tenant, &name, &device)?;
        comparison.plan.commands.push(Command::Save(save));
        let what = format!("the device {:?}, which is blocked", device.id);
        comparison.plan.report(address, "device", what);
        let command = format!("device unblock {} {}", argument(address), argument(&device.id));
        comparison.plan.advise(address, command);
    }
    Ok(())
}
