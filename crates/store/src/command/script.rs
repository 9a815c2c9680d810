//! Commands on Sieve scripts and mail rules. The store does not parse Sieve: the caller has already compiled the scripts.

use message::id::{AccountId, TenantId};
use serde::{Deserialize, Serialize, Serializer};

use super::require_account;
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::script as keys,
    record::script::{
        MAX_NAME_OCTETS, MAX_RULES, MAX_SCRIPT_OCTETS, MAX_SCRIPTS, MailRules, ScriptList, ScriptSource,
    },
};

/// Changes the scripts of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeScripts {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the scripts.
    pub account: AccountId,
    /// The script to store, activate, rename or delete.
    pub change: ScriptChange,
}

/// A change of the scripts of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ScriptChange {
    /// Adds or replaces a script.
    Put {
        /// The script's name, at most [`MAX_NAME_OCTETS`] bytes.
        name: String,
        /// The script's Sieve source, at most [`MAX_SCRIPT_OCTETS`] bytes.
        source: String,
        /// Whether the script becomes the active script. With `false`, an active script stays active.
        activate: bool,
    },
    /// Makes the named script the active script. `None` deactivates all scripts.
    Activate(Option<String>),
    /// Renames a script from the first name to the second. An active script stays active.
    Rename(String, String),
    /// Deletes a script that is not active.
    Delete(String),
}

impl ScriptChange {
    /// Returns the list of scripts after this change, or the reason for which the change is rejected.
    pub fn applied_to(&self, mut list: ScriptList) -> Result<ScriptList, Rejected> {
        match self {
            Self::Activate(Some(name)) | Self::Rename(name, _) | Self::Delete(name)
                if !list.names.contains(name) =>
            {
                return Err(Rejected::NoSuchScript);
            }
            Self::Put {
                name,
                source,
                activate,
            } => {
                check_limit("the length of the name", name.len(), MAX_NAME_OCTETS)?;
                check_limit("the size of the script", source.len(), MAX_SCRIPT_OCTETS)?;
                if !list.names.contains(name) {
                    list.add(name, list.id(name));
                }
                check_limit("the number of scripts", list.names.len(), MAX_SCRIPTS)?;
                if *activate {
                    list.active = Some(name.clone());
                }
            }
            Self::Activate(name) => list.active.clone_from(name),
            Self::Rename(old, new) => {
                check_limit("the length of the name", new.len(), MAX_NAME_OCTETS)?;
                if list.names.contains(new) {
                    return Err(Rejected::Exists(Noun::Script));
                }
                let id = list.id(old);
                list.remove(old);
                list.add(new, id);
                if list.active.as_ref() == Some(old) {
                    list.active = Some(new.clone());
                }
            }
            Self::Delete(name) if list.active.as_ref() == Some(name) => return Err(Rejected::ScriptIsActive),
            Self::Delete(name) => list.remove(name),
        }
        Ok(list)
    }
}

impl ChangeScripts {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let account = self.account;
        require_account(tenant, account, tx)?;

        let list: ScriptList = tx
            .find(&keys::script_list_key(tenant, account))?
            .unwrap_or_default();
        let list = self.change.applied_to(list)?;
        tx.put(keys::script_list_key(tenant, account), &list)?;

        let key = |name| keys::script_source_key(tenant, account, name);
        match &self.change {
            ScriptChange::Put { name, source, .. } => tx.put(key(name), &ScriptSource(source.clone()))?,
            ScriptChange::Activate(_) => {}
            ScriptChange::Rename(old, new) => {
                tx.write(key(new), tx.read_raw_value(&key(old))?);
                tx.delete(key(old));
            }
            ScriptChange::Delete(name) => tx.delete(key(name)),
        }

        tx.notify(Change::Account(tenant, account));
        Ok(Outcome::Done)
    }
}

/// Replaces the mail rules of an account, unless they have changed since the caller read them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetMailRules {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the rules.
    pub account: AccountId,
    /// The rules as the caller has read them. The command is `Stale` if the stored rules differ.
    #[serde(serialize_with = "serialize_all_fields")]
    pub old: MailRules,
    /// The new rules. Empty rules delete the record.
    #[serde(serialize_with = "serialize_all_fields")]
    pub new: MailRules,
}

/// Serialises `MailRules` with all fields. The stored record omits an empty last field, but inside a command more data follows,
/// which another node would misread as that field.
fn serialize_all_fields<S: Serializer>(record: &MailRules, serializer: S) -> Result<S::Ok, S::Error> {
    let MailRules {
        rules,
        vacation,
        source,
        disabled_vacation,
    } = record;
    (rules, vacation, source, disabled_vacation).serialize(serializer)
}

impl SetMailRules {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        require_account(self.tenant, self.account, tx)?;
        check_limit("the number of rules", self.new.rules.len(), MAX_RULES)?;
        check_limit("the size of the rules", self.new.source.len(), MAX_SCRIPT_OCTETS)?;

        let key = keys::mail_rules_key(self.tenant, self.account);
        if self.old != tx.find(&key)?.unwrap_or_default() {
            return Err(Rejected::Stale("the rules were changed at the same time"));
        }

        if self.new.is_empty() {
            tx.delete(key);
        } else {
            tx.put(key, &self.new)?;
        }
        tx.notify(Change::Account(self.tenant, self.account));
        Ok(Outcome::Done)
    }
}

/// Deletes the scripts and the rules of an account.
pub(super) fn delete_scripts_and_rules(
    tenant: TenantId,
    account: AccountId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let list: ScriptList = tx
        .find_undamaged(&keys::script_list_key(tenant, account))?
        .unwrap_or_default();
    for name in &list.names {
        tx.delete(keys::script_source_key(tenant, account, name));
    }
    tx.delete(keys::script_list_key(tenant, account));
    tx.delete(keys::mail_rules_key(tenant, account));
    Ok(())
}
