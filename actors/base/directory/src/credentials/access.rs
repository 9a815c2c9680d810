//! [`Access`], the single value that says what a credential may do within its account.
//!
//! Every protocol gets an [`Access`] at login, and checks it in addition to the account's own rights. A restriction never changes,
//! so the value stays correct as long as [the credential is valid](crate::DirectorySnapshot::check_credential).

use operation_schema::Problem;
use runtime::admin::{AdminContext, Caller};
pub use store::record::restriction::{McpScope, Restriction};

use crate::Directory;
pub use crate::credential_access::Access;
pub(crate) use crate::credential_access::{READ_RIGHTS, WRITE_RIGHTS};

/// What the credential of an operation's caller may do within its account.
///
/// A [`Caller`] can refer only to a token or a web session. A caller with neither counts as unrestricted. So a protocol that
/// accepts restricted app passwords must not run operations for such logins.
///
/// # Errors
/// Fails if the caller has a token or a session, and the server is not running.
pub fn of_caller(context: &AdminContext, caller: &Caller) -> Result<Access, Problem> {
    let Some(id) = &caller.credential else {
        return Ok(Access::FULL);
    };
    Ok(context.service::<Directory>()?.snapshot().access_of_stored(id))
}
