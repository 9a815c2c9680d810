//! Limits failed LDAP binds. Too many wrong passwords would lock the account in its LDAP directory, and so lock the person out of
//! their computer, too.

use std::{collections::HashMap, time::Duration};

use auth::Secret;
use message::{AccountId, time::Tick};

use crate::ldap::BindAnswer;

/// How long a failed bind is remembered. Active Directory forgets failures after 10 to 30 minutes.
const FAILURE_RETENTION: Duration = Duration::from_secs(30 * 60);

/// For each account, keyed hashes of the passwords that were recently sent to the LDAP server, and were wrong or have no answer
/// yet.
pub(super) struct FailedBinds {
    key: [u8; 32],
    accounts: HashMap<AccountId, Vec<RecentBind>>,
}

struct RecentBind {
    password: blake3::Hash,
    at: Tick,
    is_refused: bool,
}

/// Whether a password may be sent to the LDAP server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BindAdmission {
    /// Send the password in a bind.
    Ask,
    /// Refuse without a bind, because the server has refused this password before. A phone with an old password retries again and
    /// again.
    KnownWrong,
    /// Throttle the login, because the account has reached its limit of failed binds.
    Wait,
}

impl FailedBinds {
    pub(super) fn new() -> Self {
        Self {
            key: rand::random(),
            accounts: HashMap::new(),
        }
    }

    /// Decides whether a password may be sent to the LDAP server. The password counts as a failure until [`Self::finish`], so that
    /// concurrent attempts cannot exceed the limit.
    pub(super) fn admit(
        &mut self,
        now: Tick,
        account: AccountId,
        password: &Secret,
        limit: usize,
    ) -> BindAdmission {
        let password = blake3::keyed_hash(&self.key, password.expose());
        let binds = self.accounts.entry(account).or_default();
        binds.retain(|bind| now.since(bind.at) < FAILURE_RETENTION);

        match binds.iter().find(|bind| bind.password == password) {
            Some(bind) if bind.is_refused => BindAdmission::KnownWrong,
            Some(_) => BindAdmission::Ask,
            None if binds.len() >= limit => BindAdmission::Wait,
            None => {
                binds.push(RecentBind {
                    password,
                    at: now,
                    is_refused: false,
                });
                BindAdmission::Ask
            }
        }
    }

    /// Records the LDAP server's answer to a bind, or that the bind got no answer.
    pub(super) fn finish(
        &mut self,
        account: AccountId,
        password: &Secret,
        answer: &Result<BindAnswer, String>,
    ) {
        let password = blake3::keyed_hash(&self.key, password.expose());
        let Some(binds) = self.accounts.get_mut(&account) else {
            return;
        };

        match answer {
            // After a successful bind the LDAP server resets its count of failures, too.
            Ok(BindAnswer::Accepted) => binds.clear(),
            Ok(BindAnswer::Wrong) => binds
                .iter_mut()
                .for_each(|bind| bind.is_refused |= bind.password == password),
            Ok(BindAnswer::Barred) | Err(_) => binds.retain(|bind| bind.password != password),
        }
        if binds.is_empty() {
            self.accounts.remove(&account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_different_passwords_reach_the_directory() {
        let mut binds = FailedBinds::new();
        let account = AccountId::from_bytes([1; 16]);
        let start = Tick::default();
        let [old, guess, other] = ["old", "guess", "other"].map(Secret::new);

        assert_eq!(binds.admit(start, account, &old, 2), BindAdmission::Ask);
        binds.finish(account, &old, &Ok(BindAnswer::Wrong));
        assert_eq!(binds.admit(start, account, &old, 2), BindAdmission::KnownWrong);

        assert_eq!(binds.admit(start, account, &guess, 2), BindAdmission::Ask);
        assert_eq!(binds.admit(start, account, &other, 2), BindAdmission::Wait);
        binds.finish(account, &guess, &Err("down".to_owned()));
        assert_eq!(binds.admit(start, account, &other, 2), BindAdmission::Ask);

        assert_eq!(
            binds.admit(start + FAILURE_RETENTION, account, &old, 2),
            BindAdmission::Ask
        );
    }
}
