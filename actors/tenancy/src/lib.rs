//! Tenants: organisations that share a server and are isolated from each other. The store enforces their limits; this crate
//! has the operations that set them.
//!
//! [`tenants`] adds a tenant with one of the [`tiers`], [`domains`] has it prove its domains, [`status`] suspends or deletes it,
//! and [`erasure`] removes its data. Once a minute the [`keeper`] records [`usage`], sends notices and continues erasures.

pub mod branding;
mod colour;
pub mod domains;
pub mod erasure;
pub mod keeper;
mod notices;
pub mod status;
pub mod tenants;
pub mod tiers;
pub mod usage;

use message::id::TenantId;
use operations::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, SetTerms},
    read::tenant::terms,
    record::{state::TenantState, tenant::Terms},
};

/// A tenant that an operation names.
struct NamedTenant {
    id: TenantId,
    state: TenantState,
    terms: Terms,
}

async fn find(context: &AdminContext, name: &str) -> Result<NamedTenant, Problem> {
    let found = directory::tenants::find(context, name).await?;
    let (id, state) = (found.id, found.state);
    let terms = context.read(move |store| terms(&store.snapshot(), id)).await?;
    Ok(NamedTenant { id, state, terms })
}

fn set_terms(tenant: TenantId, before: Terms, after: Terms) -> Command {
    Command::SetTerms(Box::new(SetTerms {
        tenant,
        before,
        after,
    }))
}
