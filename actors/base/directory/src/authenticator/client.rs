//! Asks the authenticator about a password, and finds out which credential it is.

use std::time::Duration;

use auth::{AppPassword, Secret};
use supervision::{Address, CallError};

use super::{LoginAttempt, Msg, PasswordResult};
use crate::{Directory, credentials::CredentialRef};

/// The longest time for an answer of the authenticator: its queue and the delay of a refusal. It is shorter than the time for a
/// turn of a connection.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(45);

/// How often a right password is verified while its account keeps changing.
const MAX_ROUNDS: usize = 3;

/// Why a password gives no login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PasswordRefusal {
    /// See [`PasswordResult::Wrong`].
    Wrong,
    /// See [`PasswordResult::Throttled`].
    Throttled,
    /// See [`PasswordResult::Busy`].
    Busy,
    /// The authenticator has not answered.
    Unanswered,
}

/// Verifies a password, and returns the credential that it is.
///
/// The credential must be the same before and after the verification. Otherwise a login with the old password could be bound to a
/// new one, and outlive the change. It also differs when this very login replaces an imported hash; the second round then finds the
/// password in the cache.
///
/// # Errors
/// Why the password gives no login.
pub async fn verify_password(
    authenticator: &Address<Msg>,
    directory: &Directory,
    attempt: LoginAttempt,
    password: Secret,
) -> Result<CredentialRef, PasswordRefusal> {
    let app_password = AppPassword::parse(&password);
    let current_credential = || {
        let snapshot = directory.snapshot();
        let account = snapshot.account(attempt.name.address()?)?;
        snapshot.password_credential(account, app_password.as_ref())
    };

    for _ in 0..MAX_ROUNDS {
        let before = current_credential();
        let verify = |reply| Msg::Verify {
            attempt: attempt.clone(),
            password: password.clone(),
            reply,
        };
        let account = match authenticator.call(ANSWER_LIMIT, verify).await {
            Ok(PasswordResult::Correct(account)) => account,
            Ok(PasswordResult::Wrong) => return Err(PasswordRefusal::Wrong),
            Ok(PasswordResult::Throttled) => return Err(PasswordRefusal::Throttled),
            Ok(PasswordResult::Busy) => return Err(PasswordRefusal::Busy),
            Err(CallError::Unknown | CallError::Unavailable) => return Err(PasswordRefusal::Unanswered),
        };

        if let Some(credential) = current_credential()
            && before.as_ref() == Some(&credential)
            && credential.account == Some(account)
        {
            return Ok(credential);
        }
    }
    Err(PasswordRefusal::Busy)
}
