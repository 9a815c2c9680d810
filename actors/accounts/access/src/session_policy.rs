//! How long a tenant lets the devices of its users stay logged in.

use directory::{commit, credentials::rights::Rights, current_snapshot};
use message::TenantId;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Changed, DEFAULT_TENANT, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::{credential::SESSION_POLICIES, tenant::ONLY},
    record::credential::SessionPolicy,
};

use crate::grants::in_tenant;

/// Show how long a remembered device stays logged in
#[derive(Deserialize, JsonSchema)]
pub struct SessionPolicyShow {
    /// Name of the tenant (default: default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

/// What a tenant has decided about web sessions.
#[derive(Serialize, JsonSchema)]
pub struct SessionPolicyDetails {
    /// Idle days after which a remembered device must log in again. With 0, no device is remembered.
    remember_days: u32,
}

impl Operation for SessionPolicyShow {
    const SPEC: Spec = Spec::read("session policy show");
    type Answer = SessionPolicyDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (context, tenant) = tenant_named(context, self.tenant).await?;
        let SessionPolicy { remember_days } = current_snapshot(&context).await?.session_policy(tenant);
        Ok(SessionPolicyDetails { remember_days })
    }
}

/// Set how long a remembered device stays logged in; this also applies to those that are logged in now
#[derive(Deserialize, JsonSchema)]
pub struct SessionPolicySet {
    /// Idle days, at most 90; with 0, no device is remembered
    remember_days: u32,
    /// Name of the tenant (default: default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for SessionPolicySet {
    const SPEC: Spec = Spec::change("session policy set", "session policy set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let remember_days = self.remember_days;
        if remember_days > SessionPolicy::MAX_REMEMBER_DAYS {
            let limit = SessionPolicy::MAX_REMEMBER_DAYS;
            let error = Problem::usage(format!("a device is remembered for at most {limit} idle days"));
            return Err(error.in_field("remember_days"));
        }
        directory::require_level(context, directory::CREDENTIAL_FORMAT_LEVEL).await?;

        let (context, tenant) = tenant_named(context, self.tenant).await?;
        let snapshot = current_snapshot(&context).await?;
        let name = snapshot
            .tenants()
            .get(&tenant)
            .map_or("", |known| known.name.as_str());
        let days_before = snapshot.session_policy(tenant).remember_days;
        let change = call
            .change(format!(
                "remember the devices of the tenant {name} for {remember_days} idle days"
            ))
            .undone_by(format!("session policy set {days_before} --tenant {name}"));

        let at = context.clone();
        let work = async move {
            if remember_days > days_before {
                delete_ended_sessions(&at, tenant).await?;
            }
            let save = Save::new(&SESSION_POLICIES, tenant, ONLY, &SessionPolicy { remember_days })?;
            commit(&at, Command::Save(save)).await?;
            Ok(Notes::default())
        };
        change.make(&context, work).await
    }
}

async fn tenant_named(
    context: &AdminContext,
    name: Option<String>,
) -> Result<(AdminContext, TenantId), Problem> {
    let tenant = in_tenant(context, name)
        .await?
        .store
        .tenant()
        .unwrap_or(DEFAULT_TENANT);
    Ok((context.of_tenant(Some(tenant)), tenant))
}

/// Deletes the sessions that have expired. Otherwise a longer idle limit would revive devices that the shorter limit has logged out.
async fn delete_ended_sessions(context: &AdminContext, tenant: TenantId) -> Result<(), Problem> {
    let snapshot = current_snapshot(context).await?;
    let now = context.clock.timestamp();

    for session in snapshot.access.sessions(tenant, None) {
        let is_remembered = snapshot
            .session_details(session)
            .is_some_and(|details| details.is_remembered);
        if is_remembered && Rights::unless_overdue(&snapshot, session, now).is_err() {
            session.delete(context).await?;
        }
    }
    Ok(())
}
