//! The use of another person's mail is written to the audit log once an hour, because programs ask for mail all the time.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use access::Credential;
use directory::Directory;
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, Scope};
use parking_lot::{Mutex, MutexGuard};
use runtime::admin::{AdminContext, Call};

const PERIOD: Duration = Duration::from_hours(1);

/// When each access to another person's mail was last written to the audit log.
#[derive(Default)]
pub struct MailAccesses(Mutex<HashMap<MailAccess, Instant>>);

/// Identifies an access to another person's mail: the id of the credential, the account that is accessed, and the scope.
type MailAccess = (String, AccountId, &'static str);

impl MailAccesses {
    /// Writes an audit entry for an access to mail, unless one was written within the last hour.
    ///
    /// # Errors
    /// Fails if the audit log cannot be written. The request must then fail, too.
    pub async fn record(
        &self,
        context: &AdminContext,
        credential: &Credential,
        call: &Call,
        (operation, scope): (&str, Scope),
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        if call.is_dry_run || credential.is_made_by(address) {
            return Ok(());
        }
        let directory = context.service::<Directory>()?;
        let account = directory.snapshot().account(&address.lookup_key());
        let key = account.map(|account| (credential.id.clone(), account, scope.name()));
        let last = key.as_ref().and_then(|key| self.lock().get(key).copied());
        if last.is_some_and(|at| at.elapsed() < PERIOD) {
            return Ok(());
        }
        access::audit_mail_access(context, call, operation, address, scope).await?;
        let mut recorded = self.lock();
        if recorded.len() == recorded.capacity() {
            recorded.retain(|_, at| at.elapsed() < PERIOD);
        }
        recorded.extend(key.map(|key| (key, Instant::now())));
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<MailAccess, Instant>> {
        self.0.lock()
    }
}
