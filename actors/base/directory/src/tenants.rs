//! Finds tenants for operations. Those on tenants themselves are in the crate `tenancy`.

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

/// Creates what every store has: the default tenant, and the key for decoy SCRAM verifiers.
///
/// # Errors
/// When the store cannot be written.
pub async fn prepare(context: &AdminContext) -> Result<(), Problem> {
    let tenant = CreateTenant {
        tenant: DEFAULT_TENANT,
        name: DEFAULT_TENANT_NAME.to_owned(),
        limits: Limits::default(),
        max_accounts: None,
    };
    let key = KeepDecoyKey { key: rand::random() };
    // A tenant whose shard is down exists, and changes of other tenants must not need that shard.
    if context.store.is_available(DEFAULT_TENANT) {
        create(context, Command::CreateTenant(tenant)).await?;
    }
    create(context, Command::KeepDecoyKey(key)).await.map(drop)
}

/// Creates something unless it exists. Returns whether it is new.
pub(super) async fn create(context: &AdminContext, command: Command) -> Result<bool, Problem> {
    match commit(context, command).await {
        Ok(_) => Ok(true),
        Err(ProposeError::Rejected(Rejected::Exists(_))) => Ok(false),
        Err(why) => Err(why.into()),
    }
}

/// A tenant with its usage and limits.
pub struct FoundTenant {
    /// Its number.
    pub id: TenantId,
    /// Its name.
    pub record: Tenant,
    /// Its usage and quota.
    pub state: TenantState,
}

fn found(view: &View, id: TenantId, record: Tenant) -> Result<Option<FoundTenant>, ReadError> {
    // A tenant without a state is a finding of check store.
    let state = directory::tenant_state(view, id)?;
    Ok(state.map(|state| FoundTenant { id, record, state }))
}

/// The tenant of this name.
pub async fn find(context: &AdminContext, name: &str) -> Result<FoundTenant, Problem> {
    let name = name.to_owned();
    context
        .read(move |store| {
            let view = store.snapshot();
            let tenant = match directory::find_tenant(&view, &name)? {
                Some((id, tenant)) => found(&view, id, tenant)?,
                None => None,
            };
            tenant.ok_or_else(|| unknown(&name))
        })
        .await
}

fn unknown(name: &str) -> Problem {
    Problem::not_found(format!("there is no tenant {name:?}"))
}

/// The tenants whose records a list shows: one or all. They are named if the server has several.
///
/// # Errors
/// When there is no such tenant, or the store cannot be read.
pub fn listed(view: &View, only: Option<&str>) -> Result<Vec<(TenantId, Option<String>)>, Problem> {
    // A tenant that is named can be listed while the shard of another one is down.
    let tenants = directory::tenants(view);
    if let (Err(store::engine::StoreError::Unavailable(_)), Some(name)) = (&tenants, only) {
        let (id, tenant) = directory::find_tenant(view, name)?.ok_or_else(|| unknown(name))?;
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
        Some(name) if wanted.is_empty() => Err(unknown(name)),
        _ => Ok(wanted),
    }
}

/// The option that names a tenant, unless it is the default one.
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

/// Limits with those changed that were given.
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

/// The options that set these limits.
pub(super) fn limit_options(limits: Limits) -> String {
    let (size, messages) = (Limit(limits.octets.map(ByteSize::bytes)), Limit(limits.messages));
    format!("--size {size} --messages {messages}")
}

/// What these limits allow, such as "5 GB in at most 1000 messages".
pub(super) fn limits_in_words(limits: Limits) -> String {
    match (limits.octets.map(operation_schema::text::size), limits.messages) {
        (Some(size), Some(messages)) => format!("{size} in at most {messages} messages"),
        (Some(size), None) => size,
        (None, Some(messages)) => format!("{messages} messages"),
        (None, None) => "any amount of mail".to_owned(),
    }
}
