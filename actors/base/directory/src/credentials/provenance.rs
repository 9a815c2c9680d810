//! Records which credential has made a link, a subscription or a deferred action, and checks that credential later.
//!
//! Things from before these records existed have none, nor have those made while a node of the cluster was older. Each kind of
//! thing has its own rule for that case.

use message::{TenantId, Timestamp};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    command::{Command, Save},
    key::credential::PROVENANCES,
    record::credential::Provenance,
};

pub use store::key::credential::provenance_name;

use super::CredentialRef;
use crate::CREDENTIAL_FORMAT_LEVEL;

/// Whether all nodes know the records of [`store::record::credential`].
///
/// # Errors
/// When the store cannot be read.
pub async fn can_be_recorded(node: &Node) -> Result<bool, Problem> {
    // The members of the cluster are not in the view of a tenant.
    let mut whole = node.clone();
    whole.store = node.store.of_tenant(None);
    node.try_read(move |_| whole.has_format_level(CREDENTIAL_FORMAT_LEVEL))
        .await
}

/// The command that records a maker. Commit it in one batch with the thing that is made. `None` while a node is older.
///
/// # Errors
/// When the store cannot be read.
pub async fn record(
    node: &Node,
    tenant: TenantId,
    name: &str,
    credential: CredentialRef,
    expires: Option<Timestamp>,
) -> Result<Option<Command>, Problem> {
    if !can_be_recorded(node).await? {
        return Ok(None);
    }
    let provenance = Provenance { credential, expires };
    Ok(Some(Command::Save(Save::new(
        &PROVENANCES,
        tenant,
        name,
        &provenance,
    )?)))
}

/// The command that forgets a maker.
#[must_use]
pub fn removal(tenant: TenantId, name: &str) -> Command {
    Command::Save(Save::delete(&PROVENANCES, tenant, name))
}

/// The recorded maker, if there is one.
///
/// # Errors
/// When the store cannot be read.
pub async fn read(node: &Node, tenant: TenantId, name: &str) -> Result<Option<CredentialRef>, Problem> {
    let found = node.read_saved(PROVENANCES, tenant, name).await?;
    Ok(found.map(|provenance| provenance.credential))
}
