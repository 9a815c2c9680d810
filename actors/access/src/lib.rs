//! Who may do what over HTTP: roles, tokens, web sessions and second factors.
//!
//! There is no actor. The directory has the records in memory, and the rights of a credential are worked out from its current
//! snapshot at every use, so that a change applies to the next request.

mod audit;
mod credential;
pub mod link;
mod rights;
mod role;
pub mod roles;
pub mod sessions;
pub mod tokens;
pub mod totp;

use directory::commit;
use operations::Problem;
use runtime::admin::AdminContext;
use store::{
    apply::Rejected,
    command::{Command, Save},
    propose::ProposeError,
};

pub use self::{
    audit::audit_mail_access,
    credential::{Credential, CredentialSecret, Presented},
    rights::check_rank,
    role::{GrantDetails, RoleName},
};

/// Commits a compare and swap. Returns false if the record was changed meanwhile.
async fn swap(context: &AdminContext, save: Save) -> Result<bool, Problem> {
    match commit(context, Command::Save(save)).await {
        Ok(_) => Ok(true),
        Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(false),
        Err(why) => Err(why.into()),
    }
}
