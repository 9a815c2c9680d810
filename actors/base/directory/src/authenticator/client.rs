//! The client side of the authenticator: verifies a password, and identifies it as the main password or a certain app password.

use std::time::Duration;

use auth::{AppPassword, Secret};
use supervision::{Address, CallError};

use super::{LoginAttempt, Msg, PasswordResult};
use crate::{Directory, credentials::CredentialRef};

/// Timeout for an answer of the authenticator, which includes the time in its queue and the delay of a refusal. It is shorter than
/// the time limit within which a session must handle one command of its client.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(45);

/// The most times that a right password is verified again because its account changed during the verification.
const MAX_VERIFY_ATTEMPTS: usize = 3;

/// Why a login with a password is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PasswordRefusal {
    /// The account does not exist, or the password is wrong.
    Wrong,
    /// There were too many failed logins. See [`PasswordResult::Throttled`].
    Throttled,
    /// The password cannot be checked now, and the client should retry later. See [`PasswordResult::Busy`].
    Busy,
    /// The authenticator did not answer in time, or is not running.
    Unanswered,
}

/// Verifies a password, and returns a reference to the matching credential: the main password or an app password.
///
/// The credential must be the same before and after the verification. Otherwise a login with the old password could be bound to the new
/// password, and outlive the change. The credential also changes when this very login replaces an imported hash. A second verification
/// then finds the password in the cache.
///
/// # Errors
/// Fails if the password is wrong, the client is throttled, or the authenticator is busy or does not answer.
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

    for _ in 0..MAX_VERIFY_ATTEMPTS {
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
