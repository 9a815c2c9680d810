//! Tenants: organisations that share a server and are isolated from each other. The store enforces their limits; this crate
//! has the operations that set them.
//!
//! [`tenants`] adds a tenant with one of the [`tiers`], [`domains`] lets a tenant prove its domains, [`status`] suspends or deletes it,
//! and [`erasure`] removes its data. Once a minute the [`keeper`] records [`usage`], sends notices and continues erasures.
//! [`retention`] says how long a tenant keeps mail, and [`account_erasure`] erases one of its accounts. [`quarantine`] tells users what
//! is held for them. [`organisation`] has the rules that a tenant makes for its people. [`branches`] builds the part of the supervision
//! tree that each tenant has.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod account_erasure;
pub mod branches;
pub mod branding;
mod colour;
pub mod domains;
pub mod erasure;
pub mod keeper;
pub mod notices;
pub mod organisation;
pub mod quarantine;
mod quota_warnings;
pub mod retention;
pub mod status;
pub mod tenants;
pub mod tiers;
mod undelete;
pub mod usage;

use message::id::TenantId;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, SetPlan},
    read::tenant::plan,
    record::{state::TenantState, tenant::TenantPlan},
};

/// A tenant that an operation names.
struct NamedTenant {
    id: TenantId,
    state: TenantState,
    plan: TenantPlan,
}

async fn find(context: &AdminContext, name: &str) -> Result<NamedTenant, Problem> {
    let found = directory::tenants::find(context, name).await?;
    let (id, state) = (found.id, found.state);
    let plan = context.read(move |store| plan(&store.snapshot(), id)).await?;
    Ok(NamedTenant { id, state, plan })
}

fn set_plan(tenant: TenantId, before: TenantPlan, after: TenantPlan) -> Command {
    Command::SetPlan(Box::new(SetPlan {
        tenant,
        before,
        after,
    }))
}
