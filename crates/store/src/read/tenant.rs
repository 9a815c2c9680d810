//! Reads of the plans and usage of tenants, and of the records that remain to be erased of a deleted tenant.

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

/// Reads a tenant's plan: its limits, features and status. For a tenant without a stored plan, the plan is derived from its
/// quota.
pub fn plan(view: &View, tenant: TenantId) -> Result<TenantPlan, ReadError> {
    if let Some(plan) = record(view, &PLANS.named(tenant, ONLY))? {
        return Ok(plan);
    }

    let state = undamaged(view, &tenant_state(tenant))?.unwrap_or_default();
    Ok(TenantPlan::of_state(&state))
}

/// Reads a tenant's usage on the day (UTC) that contains `time`.
pub fn day(view: &View, tenant: TenantId, time: Timestamp) -> Result<Option<DayUsage>, StoreError> {
    saved(view, &DAYS, tenant, &day_name(Day::of(time)))
}

/// How much of one of its limits a tenant uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meter {
    /// The limited resource, which also decides the unit of `used` and `limit`.
    pub resource: Resource,
    /// How much of the resource the tenant uses.
    pub used: u64,
    /// How much of the resource the tenant's plan allows.
    pub limit: u64,
}

impl Meter {
    /// Returns the used share of the limit in percent, rounded down. The result may exceed 100.
    #[must_use]
    pub fn percent(&self) -> u64 {
        self.used.saturating_mul(100) / self.limit.max(1)
    }
}

/// Lists a tenant's current usage for each limit in its plan, except the limit on concurrent deliveries.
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

/// How many records one step of permanently deleting a tenant reads from a table or partition. Each record is then deleted by a
/// command of its own.
const ERASURE_PAGE_SIZE: usize = 32;

/// Builds the next commands that permanently delete ("erase") a tenant's data. They may be applied in any order, and the list is
/// empty when no record is left. Records that depend on each other are removed by the ordinary commands, such as `DeleteAccount`,
/// so that the store is consistent after each command.
pub fn next_erasure(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    for step in [
        commands_to_erase_queued_mail,
        commands_to_erase_accounts,
        commands_to_erase_archive,
        commands_to_erase_stored_mail,
        commands_to_erase_deleted_mail,
        commands_to_erase_aliases_domains_and_tenant,
        commands_to_erase_other_keys,
    ] {
        let commands = step(view, tenant)?;
        if !commands.is_empty() {
            return Ok(commands);
        }
    }
    Ok(Vec::new())
}

fn commands_to_erase_queued_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    for partition in spool::partitions_with_messages(view, tenant)? {
        for (message, _) in spool::messages(view, tenant, partition, None, ERASURE_PAGE_SIZE)?.rows {
            let recipients = spool::recipients(view, tenant, message)?;
            // A message whose recipient records are damaged is skipped here, and is deleted later with the tenant's remaining
            // keys.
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

fn commands_to_erase_accounts(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    let retired = DELETED_ACCOUNTS
        .page(view, DELETED_ACCOUNTS.tenant_range(tenant), ERASURE_PAGE_SIZE)?
        .rows;
    let mut rows = directory::accounts_page(view, tenant, None, ERASURE_PAGE_SIZE)?.rows;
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

fn commands_to_erase_archive(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let rows = ARCHIVED
        .page(view, ARCHIVED.tenant_range(tenant), MAX_EXPUNGED)?
        .rows;
    let messages: Vec<_> = rows.into_iter().map(|(id, _)| id).collect();
    if messages.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![Command::ExpireArchived(ExpireArchived { tenant, messages })])
}

fn commands_to_erase_stored_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    Ok(Vec::from_iter(next_reap(view, tenant)?.map(Command::Reap)))
}

fn commands_to_erase_deleted_mail(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
    let names = EXPUNGED.ids(view, EXPUNGED.tenant_range(tenant), MAX_EXPUNGED)?;
    if names.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![Command::ForgetExpunged(ForgetExpunged { tenant, names })])
}

/// Builds the commands that delete a tenant's aliases; when none are left, its domains; and finally the tenant itself.
fn commands_to_erase_aliases_domains_and_tenant(
    view: &View,
    tenant: TenantId,
) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    for (_, row) in ADDRESSES
        .page(view, ADDRESSES.tenant_range(tenant), ERASURE_PAGE_SIZE)?
        .rows
    {
        let address = row.address;
        commands.push(Command::DeleteAlias(DeleteAlias { tenant, address }));
    }
    if commands.is_empty() {
        for (name, _) in DOMAINS
            .page(view, DOMAINS.tenant_range(tenant), ERASURE_PAGE_SIZE)?
            .rows
        {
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

fn commands_to_erase_other_keys(view: &View, tenant: TenantId) -> Result<Vec<Command>, ReadError> {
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
