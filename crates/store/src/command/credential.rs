//! Commands on passwords, identities and suspensions of accounts.

use message::id::{AccountId, TenantId};
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        directory::{account, decoy_key, domain},
        people::profile,
    },
    record::{
        directory::{
            Account, AppPassword, DECOY_KEY_OCTETS, DecoyKey, Identity, MAX_APP_PASSWORD_NAME_OCTETS,
            MAX_APP_PASSWORDS, MAX_IDENTITIES, MAX_PASSWORD_OCTETS, MAX_SCRAM_OCTETS, Password, Protocol,
            Suspension,
        },
        people::Profile,
    },
};

/// Reads the record of an account, lets `change` modify it, writes it back and notifies subscribers.
fn change_account(
    tenant: TenantId,
    id: AccountId,
    tx: &mut Transaction<'_>,
    change: impl FnOnce(&mut Account) -> Result<(), Rejected>,
) -> Result<Outcome, Rejected> {
    let key = account(tenant, id);
    let mut row = tx.get(&key, Rejected::NoSuchAccount)?;
    change(&mut row)?;
    tx.put(key, &row)?;
    tx.notify(Change::Account(tenant, id));
    Ok(Outcome::Done)
}

/// Lets `change` modify the profile of an account. Does nothing if the profile is missing or damaged.
fn change_profile(
    tenant: TenantId,
    id: AccountId,
    tx: &mut Transaction<'_>,
    change: impl FnOnce(&mut Profile),
) -> Result<(), Rejected> {
    let key = profile(tenant, id);
    let Some(mut row) = tx.find_undamaged(&key)? else {
        return Ok(());
    };
    change(&mut row);
    tx.put(key, &row)
}

/// Changes the password of an account, and cancels a pending invitation to choose a password. Application passwords stay valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetPassword {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose password changes.
    pub account: AccountId,
    /// The new password. Without one, only application passwords are accepted.
    pub password: Option<Password>,
}

impl SetPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_password(self.password.as_ref())?;
        change_profile(self.tenant, self.account, tx, |profile| profile.invitation = None)?;
        change_account(self.tenant, self.account, tx, |row| {
            row.password.clone_from(&self.password);
            Ok(())
        })
    }
}

pub(super) fn check_password(password: Option<&Password>) -> Result<(), Rejected> {
    let Some(Password { hash, scram }) = password else {
        return Ok(());
    };
    check_limit("password's hash", hash.len(), MAX_PASSWORD_OCTETS)?;
    let scram = scram.as_ref().map_or(0, String::len);
    check_limit("password's verifier", scram, MAX_SCRAM_OCTETS)
}

/// Adds an application password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddAppPassword {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that gets the application password.
    pub account: AccountId,
    /// The password, with a name that is unique in the account.
    pub app_password: AppPassword,
}

impl AddAppPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let new = &self.app_password;
        let name = "name of an application password";
        check_limit(name, new.name.len(), MAX_APP_PASSWORD_NAME_OCTETS)?;
        if new.name.is_empty() || new.name.contains(char::is_control) {
            return Err(Rejected::NotPermitted("an application password needs a name"));
        }
        let protocols = new.protocols.as_ref().map_or(0, Vec::len);
        check_limit("protocols", protocols, Protocol::ALL.len())?;

        change_account(self.tenant, self.account, tx, |row| {
            if row.app_passwords.iter().any(|known| known.name == new.name) {
                return Err(Rejected::Exists(Noun::AppPassword));
            }
            row.app_passwords.push(new.clone());
            check_limit(
                "application passwords",
                row.app_passwords.len(),
                MAX_APP_PASSWORDS,
            )
        })
    }
}

/// Removes an application password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveAppPassword {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that has the application password.
    pub account: AccountId,
    /// The name of the application password to remove.
    pub name: String,
}

impl RemoveAppPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change_account(self.tenant, self.account, tx, |row| {
            let index = row.app_passwords.iter().position(|known| known.name == self.name);
            let index = index.ok_or(Rejected::NoSuchAppPassword)?;
            row.app_passwords.remove(index);
            Ok(())
        })
    }
}

/// Allows an account to send as another address, or as all addresses of a domain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddIdentity {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that may use the identity.
    pub account: AccountId,
    /// The address or domain to send as. Its domain must belong to the tenant.
    pub identity: Identity,
}

impl AddIdentity {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let is_own_domain = match self.identity.domain() {
            Some(name) => tx.exists(&domain(self.tenant, name))?,
            None => false,
        };

        change_account(self.tenant, self.account, tx, |row| {
            if !is_own_domain {
                return Err(Rejected::NoSuchDomain);
            }
            if row.identities.iter().any(|known| known.is_same(&self.identity)) {
                return Err(Rejected::Exists(Noun::Identity));
            }
            row.identities.push(self.identity.clone());
            check_limit("identities", row.identities.len(), MAX_IDENTITIES)
        })
    }
}

/// Withdraws an account's permission to send as another address or domain (a sender identity).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveIdentity {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that has the identity.
    pub account: AccountId,
    /// The address or domain as which the account may no longer send.
    pub identity: Identity,
}

impl RemoveIdentity {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change_account(self.tenant, self.account, tx, |row| {
            let index = row
                .identities
                .iter()
                .position(|known| known.is_same(&self.identity));
            let index = index.ok_or(Rejected::NoSuchIdentity)?;
            row.identities.remove(index);
            Ok(())
        })
    }
}

/// Suspends an account: nobody can log in, but its mail is kept. Suspending a suspended account changes whether new mail is
/// refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SuspendAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account to suspend.
    pub account: AccountId,
    /// Whether new mail for the account is refused. Mail that was already accepted is still delivered.
    pub refuses_mail: bool,
}

impl SuspendAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let at = tx.at;
        change_account(self.tenant, self.account, tx, |row| {
            let since = match row.suspended {
                None => at,
                Some(known) if known.refuses_mail != self.refuses_mail => known.since,
                Some(_) => return Err(Rejected::Exists(Noun::Suspension)),
            };
            row.suspended = Some(Suspension {
                since,
                refuses_mail: self.refuses_mail,
            });
            Ok(())
        })
    }
}

/// Ends the suspension of an account, and cancels a pending erasure of the account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResumeAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The suspended account.
    pub account: AccountId,
}

impl ResumeAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        tx.delete(crate::key::retention::ACCOUNT_ERASURES.named(self.tenant, &self.account.to_string()));

        // Forwarding and replies that an administrator allowed during this suspension must not be allowed during the next one.
        change_profile(self.tenant, self.account, tx, |profile| {
            profile.absence = None;
            if let Some(origin) = &mut profile.origin {
                origin.has_suspended = false;
            }
        })?;

        change_account(self.tenant, self.account, tx, |row| {
            if row.suspended.is_none() {
                return Err(Rejected::NotSuspended);
            }
            row.suspended = None;
            Ok(())
        })
    }
}

/// Stores the secret from which fake SCRAM salts for unknown accounts are derived, so that a login attempt does not reveal
/// whether an account exists. The command is proposed at every start, but only the first secret is kept, so that the salts never
/// change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeepDecoyKey {
    /// The secret: random bytes.
    pub key: [u8; DECOY_KEY_OCTETS],
}

impl KeepDecoyKey {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if tx.exists(&decoy_key())? {
            return Err(Rejected::Exists(Noun::DecoyKey));
        }
        tx.put(decoy_key(), &DecoyKey { key: self.key })?;
        Ok(Outcome::Done)
    }
}
