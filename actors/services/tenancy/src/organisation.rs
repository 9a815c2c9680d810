//! The rules of an organisation: a required [`second_factor`], and a [`signature`] that is filled from each person's [`profile`].
//!
//! These modules have the operations. The crates `directory` and `access` enforce the second factor, and JMAP's identities
//! carry the signature.

pub mod profile;
pub mod reminder;
pub mod second_factor;
pub mod signature;
mod template;

use message::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{ChangeOutbox, Command, OutboxChange},
    read::tenant::plan,
};

/// Checks that a tenant may make a rule. Rules that it has made stay in force in any tier, and can always be removed.
async fn check_available(context: &AdminContext, tenant: TenantId) -> Result<(), Problem> {
    let plan = context.read(move |store| plan(&store.snapshot(), tenant)).await?;
    let config = context.config();
    if config
        .tier_of(plan.tier.as_deref())
        .is_some_and(|tier| !tier.organisation_rules)
    {
        return Err(Problem::not_allowed(
            "the tier of the tenant has organisation_rules = false; an operator can change the tier",
        ));
    }
    directory::require_level(context, directory::SELF_SERVICE_FORMAT_LEVEL).await
}

/// The command that makes the JMAP clients of an account read its identities again.
fn refresh_identities(tenant: TenantId, account: AccountId) -> Command {
    Command::ChangeOutbox(Box::new(ChangeOutbox {
        tenant,
        account,
        change: OutboxChange::Notify,
    }))
}
