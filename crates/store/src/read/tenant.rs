//! Reads of plans and usage of tenants, and of what is left to erase.

use message::{id::TenantId, time::Timestamp};

use super::{ReadError, directory, job::next_reap, mailbox, outbound::saved, record, spool, undamaged};
use crate::{
    command::{
        Command, DeleteAccount, DeleteAlias, DeleteDomain, DeleteTenant, Erase, ExpireArchived,
        ForgetExpunged, MAX_EXPUNGED, MAX_SWEEP, Remove,
    },
    engine::StoreError,
    key::{
        KeyRange, Keyspace,
        directory::{ADDRESSES, DOMAINS},
        expunged::EXPUNGED,
        mailbox::tenant_state,
        people::DELETED_ACCOUNTS,
        retention::ARCHIVED,
        tenant::{DAYS, ONLY, PLANS, day_name},
    },
    record::tenant::{Day, DayUsage, Resource, TenantPlan},
    view::View,
};

/// The plan of a tenant.
pub fn plan(view: &View, tenant: TenantId) -> Result<TenantPlan, ReadError> {
    Ok(match record(view, &PLANS.named(tenant, ONLY))? {
        Some(plan) => plan,
        None => TenantPlan::of_state(&undamaged(view, &tenant_state(tenant))?.unwrap_or_default()),
    })
}

/// The usage on the day of a time.
pub fn day(view: &View, tenant: TenantId, time: Timestamp) -> Result<Option<DayUsage>, StoreError> {
    saved(view, &DAYS, tenant, &day_name(Day::of(time)))
}

/// How much of a limit is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meter {
    /// What is limited.
    pub resource: Resource,
    /// How much is used.
    pub used: u64,
    /// The limit.
    pub limit: u64,
}

impl Meter {
    /// The used part, rounded down. It may be more than 100.
    #[must_use]
    pub fn percent(&self) -> u64 {
        self.used.saturating_mul(100) / self.limit.max(1)
    }
}

/// The limits that a tenant can use up.
pub fn meters(view: &View, tenant: TenantId, now: Timestamp) -> Result<Vec<Meter>, ReadError> {
    let state = directory::tenant_state(view, tenant)?.unwrap_or_default();
    let mut meters = Vec::new();
    for (resource, limit) in plan(view, tenant)?.limits {
        let used = match resource {
            Resource::Accounts => state.accounts.into(),
            Resource::Domains => state.domains.into(),
            Resource::Size => state.usage.octets,
            Resource::Messages => state.usage.messages,
            Resource::Sent => day(view, tenant, now)?.unwrap_or_default().all_sent(),
            Resource::Deliveries => continue,
        };
        meters.push(Meter {
            resource,
            used,
            limit,
        });
    }
    Ok(meters)
}

/// Commands of one step of an erasure.
const STEP: usize = 32;

/// The next commands that erase a tenant, in any order; none when no key is left. Records that depend on each other are removed
/// by the usual commands, so that the store is consistent after each.
pub fn next_erasure(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    for step in [
        queued_mail,
        accounts,
        archive,
        stored_mail,
        deleted_mail,
        names,
        other_keys,
    ] {
        let commands = step(view, tenant)?;
        if !commands.is_empty() {
            return Ok(commands);
        }
    }
    Ok(Vec::new())
}

fn queued_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    for partition in spool::partitions_with_messages(view, tenant)? {
        for (message, _) in spool::messages(view, tenant, partition, None, STEP)?.rows {
            let recipients = spool::recipients(view, tenant, message)?;
            // If their records are damaged, the message is among the other keys.
            if !recipients.is_empty() {
                commands.push(Command::Remove(Remove {
                    tenant,
                    message,
                    recipients: recipients.into_iter().map(|(number, _)| number).collect(),
                    why: "the tenant is erased".to_owned(),
                    actor: String::new(),
                }));
            }
        }
    }
    Ok(commands)
}

fn accounts(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    let retired = DELETED_ACCOUNTS
        .page(view, DELETED_ACCOUNTS.of_tenant(tenant), STEP)?
        .rows;
    let mut rows = directory::accounts_page(view, tenant, None, STEP)?.rows;
    rows.extend(retired.into_iter().map(|(id, deleted)| (id, deleted.account)));

    for (account, row) in rows {
        let mailboxes = mailbox::names(view, tenant, account)?;
        let state = directory::account_state(view, tenant, account)?.unwrap_or_default();
        commands.push(Command::DeleteAccount(DeleteAccount {
            tenant,
            account,
            address: row.address,
            mailboxes: mailboxes.into_iter().map(|(name, id)| (id, name)).collect(),
            list_modseq: state.list_modseq,
        }));
    }
    Ok(commands)
}

fn archive(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let rows = ARCHIVED
        .page(view, ARCHIVED.of_tenant(tenant), MAX_EXPUNGED)?
        .rows;
    let messages = Vec::from_iter(rows.into_iter().map(|(id, _)| id));
    let expire = (!messages.is_empty()).then_some(ExpireArchived { tenant, messages });
    Ok(Vec::from_iter(expire.map(Command::ExpireArchived)))
}

fn stored_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    Ok(Vec::from_iter(next_reap(view, tenant)?.map(Command::Reap)))
}

fn deleted_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let names = EXPUNGED.ids(view, EXPUNGED.of_tenant(tenant), MAX_EXPUNGED)?;
    let forget = (!names.is_empty()).then_some(ForgetExpunged { tenant, names });
    Ok(Vec::from_iter(forget.map(Command::ForgetExpunged)))
}

/// Aliases, then domains, then the tenant.
fn names(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    for (_, row) in ADDRESSES.page(view, ADDRESSES.of_tenant(tenant), STEP)?.rows {
        let address = row.address;
        commands.push(Command::DeleteAlias(DeleteAlias { tenant, address }));
    }
    if commands.is_empty() {
        for (name, _) in DOMAINS.page(view, DOMAINS.of_tenant(tenant), STEP)?.rows {
            commands.push(Command::DeleteDomain(DeleteDomain { tenant, name }));
        }
    }
    if commands.is_empty()
        && let Some(name) = directory::tenant(view, tenant)?.map(|row| row.name)
    {
        commands.push(Command::DeleteTenant(DeleteTenant { tenant, name }));
    }
    Ok(commands)
}

fn other_keys(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    for space in Keyspace::with_tables() {
        let keys = view.keys(KeyRange::prefix(space, tenant.get().to_be_bytes()));
        let keys: Vec<_> = keys.take(MAX_SWEEP).collect::<Result<_, _>>()?;
        if !keys.is_empty() {
            commands.push(Command::Erase(Erase::Keys(tenant, keys)));
        }
    }
    Ok(commands)
}
