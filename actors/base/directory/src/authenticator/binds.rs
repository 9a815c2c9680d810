//! Keeps wrong passwords from locking an account in its LDAP directory, where that would also lock the person's computer.

use std::{collections::HashMap, time::Duration};

use auth::Secret;
use message::{AccountId, time::Tick};

use crate::ldap::BindAnswer;

/// Active Directory forgets failures after 10 to 30 minutes.
const MEMORY: Duration = Duration::from_secs(30 * 60);

/// The passwords that were passed on lately, and were wrong or have no answer yet.
pub(super) struct FailedBinds {
    key: [u8; 32],
    accounts: HashMap<AccountId, Vec<Bind>>,
}

struct Bind {
    password: blake3::Hash,
    at: Tick,
    is_refused: bool,
}

/// What to do with a password.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BindAdmission {
    Ask,
    /// A phone with an old password tries it again and again.
    KnownWrong,
    Wait,
}

impl FailedBinds {
    pub(super) fn new() -> Self {
        Self {
            key: rand::random(),
            accounts: HashMap::new(),
        }
    }

    /// A password counts as wrong until [`Self::finish`], so that attempts at the same time do not exceed the limit.
    pub(super) fn admit(
        &mut self,
        now: Tick,
        account: AccountId,
        password: &Secret,
        limit: usize,
    ) -> BindAdmission {
        let password = blake3::keyed_hash(&self.key, password.expose());
        let binds = self.accounts.entry(account).or_default();
        binds.retain(|bind| now.since(bind.at) < MEMORY);

        match binds.iter().find(|bind| bind.password == password) {
            Some(bind) if bind.is_refused => BindAdmission::KnownWrong,
            Some(_) => BindAdmission::Ask,
            None if binds.len() >= limit => BindAdmission::Wait,
            None => {
                binds.push(Bind {
                    password,
                    at: now,
                    is_refused: false,
                });
                BindAdmission::Ask
            }
        }
    }

    /// Notes the answer of the directory, or that there was none.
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
            // The directory has reset its count, too.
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

        assert_eq!(binds.admit(start + MEMORY, account, &old, 2), BindAdmission::Ask);
    }
}
