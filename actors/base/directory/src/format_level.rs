//! A format level is a version number for the records and commands that a node understands. This file has the levels that features
//! need, and the checks that all nodes of a cluster support a level.

use operation_schema::Problem;
use runtime::admin::AdminContext;

/// The data format version ([format level](runtime::node::Node::has_format_level)) that all nodes must support for profiles,
/// imported password hashes, edited aliases, rules for many accounts, and deletions that can be undone.
pub const FORMAT_LEVEL: u32 = 5;

/// The data format version ([format level](runtime::node::Node::has_format_level)) that all nodes must support for the features
/// that migrate from another server: mirroring its mailboxes, and importing DKIM keys.
pub const ADOPTION_FORMAT_LEVEL: u32 = 6;

/// The data format version ([format level](runtime::node::Node::has_format_level)) that all nodes must support for preferences,
/// search rules and passkeys.
pub const APP_FORMAT_LEVEL: u32 = 7;

/// The data format version that all nodes must support for connected accounts (mailboxes at other providers), masked addresses,
/// recovery addresses and the rules of a tenant.
pub const SELF_SERVICE_FORMAT_LEVEL: u32 = 8;

/// The data format version that all nodes must support for three features: revoking all credentials of an account with
/// `account secure`, remembered devices, and records of who created a link.
pub const CREDENTIAL_FORMAT_LEVEL: u32 = 10;

/// The data format version that all nodes must support before a tenant can turn off masked addresses or connected accounts.
pub const SELF_SERVICE_RULE_FORMAT_LEVEL: u32 = 10;

const NOT_UPGRADED_MESSAGE: &str = "this works when all nodes of the cluster are upgraded";

/// Whether all nodes of the cluster support the data format version [`FORMAT_LEVEL`].
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn has_format_level(context: &AdminContext) -> Result<bool, Problem> {
    let node = context.of_tenant(None).node;
    context.read(move |_| node.has_format_level(FORMAT_LEVEL)).await
}

/// Checks that all nodes support [`FORMAT_LEVEL`]. Call this before writing a record that older nodes would not understand.
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_format_level(context: &AdminContext) -> Result<(), Problem> {
    if !has_format_level(context).await? {
        return Err(Problem::failed(NOT_UPGRADED_MESSAGE));
    }
    Ok(())
}

/// Checks that all nodes of the cluster support [`ADOPTION_FORMAT_LEVEL`].
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_adoption_level(context: &AdminContext) -> Result<(), Problem> {
    require_level(context, ADOPTION_FORMAT_LEVEL).await
}

/// Checks that all nodes of the cluster support the given [format level](runtime::node::Node::has_format_level).
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_level(context: &AdminContext, level: u32) -> Result<(), Problem> {
    let node = context.of_tenant(None).node;
    if !context.read(move |_| node.has_format_level(level)).await? {
        return Err(Problem::failed(NOT_UPGRADED_MESSAGE));
    }
    Ok(())
}
