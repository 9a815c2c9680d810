//! Commands on passwords, identities and suspensions of accounts.

use message::id::{AccountId, TenantId};
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, bounded, rejected::Noun},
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

/// Changes the record of an account.
fn change(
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

/// Changes the profile of an account, if it has one.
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

/// Changes the password of an account, and ends an invitation to choose it. Application passwords stay.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetPassword {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// The password; without one only application passwords are accepted.
    pub password: Option<Password>,
}

impl SetPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_password(self.password.as_ref())?;
        change_profile(self.tenant, self.account, tx, |profile| profile.invitation = None)?;
        change(self.tenant, self.account, tx, |row| {
            row.password.clone_from(&self.password);
            Ok(())
        })
    }
}

pub(super) fn check_password(password: Option<&Password>) -> Result<(), Rejected> {
    let Some(Password { hash, scram }) = password else {
        return Ok(());
    };
    bounded("password's hash", hash.len(), MAX_PASSWORD_OCTETS)?;
    let scram = scram.as_ref().map_or(0, String::len);
    bounded("password's verifier", scram, MAX_SCRAM_OCTETS)
}

/// Adds an application password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddAppPassword {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// The password, with a name that is unique in the account.
    pub app_password: AppPassword,
}

impl AddAppPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let new = &self.app_password;
        let name = "name of an application password";
        bounded(name, new.name.len(), MAX_APP_PASSWORD_NAME_OCTETS)?;
        if new.name.is_empty() || new.name.contains(char::is_control) {
            return Err(Rejected::NotPermitted("an application password needs a name"));
        }
        let protocols = new.protocols.as_ref().map_or(0, Vec::len);
        bounded("protocols", protocols, Protocol::ALL.len())?;
        change(self.tenant, self.account, tx, |row| {
            if row.app_passwords.iter().any(|known| known.name == new.name) {
                return Err(Rejected::Exists(Noun::AppPassword));
            }
            row.app_passwords.push(new.clone());
            bounded(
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
    /// The account.
    pub account: AccountId,
    /// The name of the password.
    pub name: String,
}

impl RemoveAppPassword {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change(self.tenant, self.account, tx, |row| {
            let place = row.app_passwords.iter().position(|known| known.name == self.name);
            row.app_passwords
                .remove(place.ok_or(Rejected::NoSuchAppPassword)?);
            Ok(())
        })
    }
}

/// Allows an account to send as another address, or as all addresses of a domain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddIdentity {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// The identity, in a domain of the tenant.
    pub identity: Identity,
}

impl AddIdentity {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let is_own_domain = match self.identity.domain() {
            Some(name) => tx.exists(&domain(self.tenant, name))?,
            None => false,
        };
        change(self.tenant, self.account, tx, |row| {
            if !is_own_domain {
                return Err(Rejected::NoSuchDomain);
            }
            if row.identities.iter().any(|known| known.is_same(&self.identity)) {
                return Err(Rejected::Exists(Noun::Identity));
            }
            row.identities.push(self.identity.clone());
            bounded("identities", row.identities.len(), MAX_IDENTITIES)
        })
    }
}

/// Removes an identity of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveIdentity {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// The identity.
    pub identity: Identity,
}

impl RemoveIdentity {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        change(self.tenant, self.account, tx, |row| {
            let place = row
                .identities
                .iter()
                .position(|known| known.is_same(&self.identity));
            row.identities.remove(place.ok_or(Rejected::NoSuchIdentity)?);
            Ok(())
        })
    }
}

/// Suspends an account: nobody can log in; its mail is kept. Suspending it again changes whether new mail is
/// refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SuspendAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// Whether new mail for it is refused. Mail that was accepted before is delivered.
    pub refuses_mail: bool,
}

impl SuspendAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let at = tx.at;
        change(self.tenant, self.account, tx, |row| {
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

/// Ends the suspension of an account, and cancels its erasure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResumeAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
}

impl ResumeAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        tx.delete(crate::key::retention::ACCOUNT_ERASURES.named(self.tenant, &self.account.to_string()));
        // What was allowed during one suspension must not be allowed during the next.
        change_profile(self.tenant, self.account, tx, |profile| {
            profile.absence = None;
            if let Some(origin) = &mut profile.origin {
                origin.has_suspended = false;
            }
        })?;
        change(self.tenant, self.account, tx, |row| {
            row.suspended.take().map(drop).ok_or(Rejected::NotSuspended)
        })
    }
}

/// Stores the secret from which the SCRAM salts of unknown accounts are derived. It is proposed at every
/// start; only the first one is kept, so that these salts never change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeepDecoyKey {
    /// Random octets.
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
