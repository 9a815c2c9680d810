//! Operations that restrict, suspend and delete tenants, and that undo this.

use directory::{Directory, commit, suspended};
use message::id::TenantId;
use operation_schema::{Problem, Spec, words::quoted};
use runtime::admin::{AdminContext, Call, Changed, DEFAULT_TENANT, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    key::retention::ARCHIVED,
    read::{self, ReadError},
    record::tenant::{Status, TenantPlan},
};

use crate::{
    NamedTenant,
    erasure::{RESTORABLE, erase},
    find, set_plan,
    tiers::options,
};

/// Restrict a tenant that has not paid: mail is received and can be read, but nothing can be sent or added
#[derive(Deserialize, JsonSchema)]
pub struct TenantRestrict {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantRestrict {
    const SPEC: Spec = Spec::change("tenant restrict", "tenant resume");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change_standing(context, call, &self.tenant, Status::Restricted).await
    }
}

/// Suspend a tenant: nobody can log in, and its sessions end
#[derive(Deserialize, JsonSchema)]
pub struct TenantSuspend {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
    /// Also refuse new mail for it; without this it is accepted and kept
    #[serde(default)]
    refuse_mail: bool,
}

impl Operation for TenantSuspend {
    const SPEC: Spec = Spec::change("tenant suspend", "tenant resume");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let refuses_mail = self.refuse_mail;
        change_standing(context, call, &self.tenant, Status::Suspended { refuses_mail }).await
    }
}

/// End the restriction or suspension of a tenant
#[derive(Deserialize, JsonSchema)]
pub struct TenantResume {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantResume {
    const SPEC: Spec = Spec::change("tenant resume", "tenant suspend");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change_standing(context, call, &self.tenant, Status::Active).await
    }
}

async fn change_standing(
    context: &AdminContext,
    call: &Call,
    name: &str,
    standing: Status,
) -> Result<Changed, Problem> {
    let NamedTenant { id, plan, .. } = find_for(context, name, standing).await?;
    let name = quoted(name);
    let mail = if standing.refuses_mail() {
        "; its mail is refused"
    } else {
        ""
    };
    let option = if plan.standing.refuses_mail() {
        " --refuse-mail"
    } else {
        ""
    };
    let change = call
        .change(format!("{} the tenant {name}{mail}", verb(standing)))
        .undone_by(format!("tenant {} {name}{option}", verb(plan.standing)));
    let after = TenantPlan {
        standing,
        ..plan.clone()
    };
    change
        .make(context, switch(context.clone(), id, plan, after))
        .await
}

/// The verb of the `tenant` command that sets a status.
const fn verb(status: Status) -> &'static str {
    match status {
        Status::Active => "resume",
        Status::Restricted => "restrict",
        Status::Suspended { .. } => "suspend",
        Status::Deleted => "delete",
    }
}

/// Finds a tenant by name, and checks that it can change to the wanted status.
async fn find_for(context: &AdminContext, name: &str, wanted: Status) -> Result<NamedTenant, Problem> {
    let found = find(context, name).await?;
    let why = match found.plan.status() {
        status if status == wanted => format!("is already {}", wanted.word()),
        Status::Deleted => "is deleted: restore it first".to_owned(),
        _ if found.id == DEFAULT_TENANT => format!("cannot be {}", wanted.word()),
        _ => return Ok(found),
    };
    Err(Problem::failed(format!("the tenant {} {why}", quoted(name))))
}

/// Changes the status, and ends the sessions that it does not allow.
async fn switch(
    context: AdminContext,
    id: TenantId,
    before: TenantPlan,
    after: TenantPlan,
) -> Result<Notes, Problem> {
    let allows_login = after.status().allows_login();
    if allows_login && !before.status().allows_login() {
        // End the tenant's old web sessions, which must not work again.
        directory::access::end_sessions(&context, id, None).await?;
    }
    let open = suspended::count_connections(&context, suspended::Owner::Tenant(id)).await;
    commit(&context, set_plan(id, before, after)).await?;

    let mut notes = Vec::new();
    if !allows_login && let Ok(directory) = context.service::<Directory>().map(Directory::snapshot) {
        let told = suspended::end_sessions(&context, &|account| directory.tenant(account) == Some(id)).await;
        let count = open.max(told);
        notes.extend((count > 0).then(|| format!("{count} sessions were told to end")));
    }
    Ok(notes.into())
}

/// Delete a tenant; it is erased after 30 days, or at once if it has no domains and nothing in the queue
#[derive(Deserialize, JsonSchema)]
pub struct TenantDelete {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantDelete {
    const SPEC: Spec = Spec::change("tenant delete", "tenant restore");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let NamedTenant { id, plan, .. } = find_for(context, &self.tenant, Status::Deleted).await?;
        let (name, now) = (quoted(&self.tenant), context.clock.latest());
        let was_empty = is_empty(context, id).await?;
        let change = match was_empty {
            true => call
                .change(format!("delete the tenant {name}"))
                .undone_by(format!(
                    "tenant add {name}{}",
                    options(&TenantPlan::default(), &plan)
                )),
            false => call
                .change(format!(
                    "delete the tenant {name}; it can be restored until {}",
                    now + RESTORABLE
                ))
                .with("until", (now + RESTORABLE).rfc3339())
                .undone_by(format!("tenant restore {name}")),
        };
        let after = TenantPlan {
            deleted: Some(now),
            ..plan.clone()
        };
        let at = context.clone();
        let work = async move {
            let notes = switch(at.clone(), id, plan, after).await?;
            // Check again that the tenant is empty, because only now that it is deleted can nothing be added to it.
            if was_empty && is_empty(&at, id).await? {
                erase(&at, id).await?;
            }
            Ok(notes)
        };
        change.make(context, work).await
    }
}

async fn is_empty(context: &AdminContext, tenant: TenantId) -> Result<bool, Problem> {
    context
        .read(move |store| {
            let view = store.snapshot();
            let state = read::directory::tenant_state(&view, tenant)?.unwrap_or_default();
            let queued = read::spool::partitions_with_messages(&view, tenant)?;
            let archived = read::outbound::all_saved(&view, &ARCHIVED, tenant, None, 1)?.rows;
            let is_kept = !archived.is_empty() || !read::retention::holds(&view, tenant)?.0.is_empty();
            Ok::<_, ReadError>(state.domains == 0 && queued.is_empty() && !is_kept)
        })
        .await
}

/// Restore a deleted tenant, with the status that it had before
#[derive(Deserialize, JsonSchema)]
pub struct TenantRestore {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

impl Operation for TenantRestore {
    const SPEC: Spec = Spec::change("tenant restore", "tenant delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let NamedTenant { id, plan, .. } = find(context, &self.tenant).await?;
        let name = quoted(&self.tenant);
        if plan.deleted.is_none() {
            return Err(Problem::failed(format!("the tenant {name} is not deleted")));
        }
        let after = TenantPlan {
            deleted: None,
            ..plan.clone()
        };
        call.change(format!("restore the tenant {name}"))
            .undone_by(format!("tenant delete {name}"))
            .make(context, switch(context.clone(), id, plan, after))
            .await
    }
}
