//! Records which credential created a link, a subscription or a deferred action, so that the credential can be checked later.
//!
//! An object has no provenance record if it was created before these records existed, or while a node of the cluster ran an older
//! version. Each kind of object has its own rule for that case.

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

/// Whether all nodes of the cluster are new enough for the records of [`store::record::credential`], such as those that say which
/// credential created a link.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn can_be_recorded(node: &Node) -> Result<bool, Problem> {
    // Use the store of the whole server: a store handle that is limited to one tenant cannot read the list of cluster members.
    let mut whole = node.clone();
    whole.store = node.store.of_tenant(None);
    node.try_read(move |_| whole.has_format_level(CREDENTIAL_FORMAT_LEVEL))
        .await
}

/// Builds the command that records which credential created an object. Commit the command in one batch with that object. `None`
/// while a node of the cluster is too old for such records.
///
/// # Errors
/// Fails if the store cannot be read.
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

/// Builds the command that deletes the record of which credential created an object.
#[must_use]
pub fn removal(tenant: TenantId, name: &str) -> Command {
    Command::Save(Save::delete(&PROVENANCES, tenant, name))
}

/// Reads the credential that created an object, if the object has a provenance record.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn read(node: &Node, tenant: TenantId, name: &str) -> Result<Option<CredentialRef>, Problem> {
    let found = node.read_saved(PROVENANCES, tenant, name).await?;
    Ok(found.map(|provenance| provenance.credential))
}
