//! The rules of an organisation: a required [`second_factor`], a [`signature`] that is filled from each person's [`profile`],
//! and the features of [`self_service`] that are turned off.
//!
//! These modules have the operations. The crates `directory` and `access` enforce the second factor, and JMAP's identities
//! carry the signature. Whoever offers a feature of self-service asks the directory whether it is allowed.

pub mod profile;
pub mod reminder;
pub mod second_factor;
pub mod self_service;
pub mod signature;
mod template;

use std::collections::BTreeSet;

use directory::current_snapshot;
use message::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Call};
use store::{
    command::{Batch, ChangeOutbox, Command, MAX_BATCH, OutboxChange},
    read::tenant::plan,
};

/// Checks that a tenant may make a rule. Rules that the tenant has made stay in force in any tier, and can always be removed.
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

/// Tells the open web apps of a tenant's people to reload their identities. The app stays open for days, and reads identities again
/// only when it is told to.
async fn refresh_open_apps(context: &AdminContext, call: &Call, tenant: TenantId) -> Result<(), Problem> {
    if call.is_dry_run {
        return Ok(());
    }
    let directory = current_snapshot(context).await?;
    let sessions = directory.access.sessions(tenant, None);
    let mut accounts = BTreeSet::from_iter(
        sessions
            .iter()
            .filter_map(|session| session.record.grant.account()),
    );
    accounts.retain(|account| directory.tenant(*account).is_some());

    let commands = Vec::from_iter(
        accounts
            .into_iter()
            .map(|account| refresh_identities(tenant, account)),
    );
    for part in commands.chunks(MAX_BATCH) {
        if let Err(error) = context.node.propose(Command::Batch(Batch(part.to_vec()))).await {
            tracing::warn!(target: "angarium::tenancy", %error, "some open apps get their new identities only when they are reloaded");
        }
    }
    Ok(())
}
