//! Roles, tokens, web sessions and second factors: their index in the snapshot, and the functions that delete sessions.
//! [`credentials`](crate::credentials) decides what they permit.

use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, Save},
    key::{access::CREDENTIALS, recovery::RECOVERIES},
    read,
    record::recovery::Recovery,
};

pub use crate::snapshot::access_index::{AccessIndex, IndexedCredential};
use crate::{commit, current_snapshot};

impl IndexedCredential {
    /// Deletes the token or session. Once this returns, requests with the credential are refused.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub async fn delete(&self, context: &AdminContext) -> Result<(), Problem> {
        let delete = Save::delete(&CREDENTIALS, self.tenant, &self.id);
        commit(context, Command::Save(delete)).await?;
        Ok(())
    }
}

/// Deletes the web sessions and recovery links of a tenant, or of one of its accounts. While an account or tenant is suspended, its
/// sessions and links are refused but still stored. Call this before the suspension ends, so that they do not become valid again.
///
/// # Errors
/// Fails if the store cannot be written.
pub async fn end_sessions(
    context: &AdminContext,
    tenant: TenantId,
    account: Option<AccountId>,
) -> Result<(), Problem> {
    let snapshot = current_snapshot(context).await?;
    let sessions = match account {
        Some(account) => snapshot.sessions_of(account),
        None => snapshot.access.sessions(tenant, None),
    };
    for session in sessions {
        session.delete(context).await?;
    }
    end_recovery_links(context, tenant, account).await
}

async fn end_recovery_links(
    context: &AdminContext,
    tenant: TenantId,
    account: Option<AccountId>,
) -> Result<(), Problem> {
    let with_links =
        context.try_read(move |store| read::recovery::with_links(&store.snapshot(), tenant, account));

    for (name, old) in with_links.await? {
        let new = Recovery {
            pending: None,
            reset_links: Vec::new(),
            ..old.clone()
        };
        let save = Save::new(&RECOVERIES, tenant, &name, &new)?.replacing(Some(&old))?;
        commit(context, Command::Save(save)).await?;
    }
    Ok(())
}
