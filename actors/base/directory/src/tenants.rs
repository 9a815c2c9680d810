//! Finds tenants on behalf of operations. The operations that manage tenants are in the crate `tenancy`.

use config::ByteSize;
use message::id::TenantId;
use operation_schema::{Problem, words::quoted};
use runtime::admin::{AdminContext, Arg, DEFAULT_TENANT, DEFAULT_TENANT_NAME, Limit};
use store::{
    apply::Rejected,
    command::{Command, CreateTenant, KeepDecoyKey},
    propose::ProposeError,
    read::{ReadError, directory},
    record::{
        directory::Tenant,
        state::{Limits, TenantState},
    },
    view::View,
};

use super::commit;

/// Creates the records that every store needs, unless they exist: the default tenant, and the secret key for the fake SCRAM
/// verifiers of unknown accounts.
///
/// # Errors
/// Fails if the store cannot be written.
pub async fn prepare(context: &AdminContext) -> Result<(), Problem> {
    let tenant = CreateTenant {
        tenant: DEFAULT_TENANT,
        name: DEFAULT_TENANT_NAME.to_owned(),
        limits: Limits::default(),
        max_accounts: None,
    };
    let key = KeepDecoyKey { key: rand::random() };
    // Create the default tenant only if its database (shard) is up. If that database is down, the tenant exists already, and
    // changes of other tenants must not fail because of the outage.
    if context.store.is_available(DEFAULT_TENANT) {
        create_if_absent(context, Command::CreateTenant(tenant)).await?;
    }
    create_if_absent(context, Command::KeepDecoyKey(key))
        .await
        .map(drop)
}

/// Commits a command that creates a record. Returns `false`, not an error, if the record exists already.
pub(super) async fn create_if_absent(context: &AdminContext, command: Command) -> Result<bool, Problem> {
    match commit(context, command).await {
        Ok(_) => Ok(true),
        Err(ProposeError::Rejected(Rejected::Exists(_))) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// A tenant as it was read from the store, with its usage and limits.
pub struct FoundTenant {
    /// The id of the tenant, with which its store keys begin.
    pub id: TenantId,
    /// The stored record, which has the name of the tenant.
    pub record: Tenant,
    /// The storage usage and quota of the tenant.
    pub state: TenantState,
}

fn read_with_state(view: &View, id: TenantId, record: Tenant) -> Result<Option<FoundTenant>, ReadError> {
    // A tenant whose state record is missing counts as not found. The command `check store` reports that damage.
    let state = directory::tenant_state(view, id)?;
    Ok(state.map(|state| FoundTenant { id, record, state }))
}

/// Reads the tenant with this name from the store.
pub async fn find(context: &AdminContext, name: &str) -> Result<FoundTenant, Problem> {
    let name = name.to_owned();
    context
        .read(move |store| {
            let view = store.snapshot();
            let tenant = match directory::find_tenant(&view, &name)? {
                Some((id, tenant)) => read_with_state(&view, id, tenant)?,
                None => None,
            };
            tenant.ok_or_else(|| unknown_tenant_error(&name))
        })
        .await
}

fn unknown_tenant_error(name: &str) -> Problem {
    Problem::not_found(format!("there is no tenant {name:?}"))
}

/// The tenants whose records a `list` operation shows: the tenant named `only`, or else all. Each comes with its name only if the
/// server has several tenants.
///
/// # Errors
/// Fails if there is no such tenant, or the store cannot be read.
pub fn listed(view: &View, only: Option<&str>) -> Result<Vec<(TenantId, Option<String>)>, Problem> {
    // Listing all tenants fails while any of the databases (shards) is down. A tenant that was asked for by name can still be found
    // directly.
    let tenants = directory::tenants(view);
    if let (Err(store::engine::StoreError::Unavailable(_)), Some(name)) = (&tenants, only) {
        let (id, tenant) = directory::find_tenant(view, name)?.ok_or_else(|| unknown_tenant_error(name))?;
        return Ok(vec![(id, Some(tenant.name))]);
    }

    let tenants = tenants?;
    let has_several = tenants.len() > 1;
    let wanted = tenants
        .into_iter()
        .filter(|(_, tenant)| only.is_none_or(|only| tenant.name == only));
    let wanted: Vec<_> = wanted
        .map(|(id, tenant)| (id, has_several.then_some(tenant.name)))
        .collect();
    match only {
        Some(name) if wanted.is_empty() => Err(unknown_tenant_error(name)),
        _ => Ok(wanted),
    }
}

/// The command-line option ` --tenant NAME` for a tenant, with a leading space. Empty for the default tenant.
pub async fn option(context: &AdminContext, tenant: TenantId) -> Result<String, Problem> {
    if tenant == DEFAULT_TENANT {
        return Ok(String::new());
    }
    let record = context
        .read(move |store| directory::tenant(&store.snapshot(), tenant))
        .await?;
    let name = record.map(|tenant| quoted(&tenant.name));
    Ok(name.map_or_else(String::new, |name| format!(" --tenant {name}")))
}

/// Applies the options `--size` and `--messages` to a quota. A limit whose option is not given stays as it is.
pub(super) fn changed_limits(
    before: Limits,
    size: Option<Arg<Limit<ByteSize>>>,
    messages: Option<Arg<Limit<u64>>>,
) -> Limits {
    Limits {
        octets: size.map_or(before.octets, |limit| limit.0.0.map(ByteSize::as_bytes)),
        messages: messages.map_or(before.messages, |limit| limit.0.0),
    }
}

/// The command-line options that set this quota.
pub(super) fn limit_options(limits: Limits) -> String {
    let size = Limit(limits.octets.map(ByteSize::bytes));
    let messages = Limit(limits.messages);
    format!("--size {size} --messages {messages}")
}

/// Describes a quota in words, such as "5 GB in at most 1000 messages".
pub(super) fn limits_in_words(limits: Limits) -> String {
    match (limits.octets.map(operation_schema::text::size), limits.messages) {
        (Some(size), Some(messages)) => format!("{size} in at most {messages} messages"),
        (Some(size), None) => size,
        (None, Some(messages)) => format!("{messages} messages"),
        (None, None) => "any amount of mail".to_owned(),
    }
}
