//! Reads of Sieve scripts and rules.

use message::id::{AccountId, TenantId};

use super::{ReadError, record};
use crate::{
    key::script as keys,
    record::script::{MAX_NAME_OCTETS, MailRules, ScriptList, ScriptSource},
    view::View,
};

/// The name by which a message's history refers to the script that is generated from the mail rules.
pub const RULES_NAME: &str = "(rules)";

/// The names of the scripts of an account.
pub fn script_list(view: &View, tenant: TenantId, account: AccountId) -> Result<ScriptList, ReadError> {
    Ok(record(view, &keys::script_list_key(tenant, account))?.unwrap_or_default())
}

/// The text of a script.
pub fn read_script(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    name: &str,
) -> Result<Option<String>, ReadError> {
    if name.len() > MAX_NAME_OCTETS {
        return Ok(None);
    }
    Ok(record(view, &keys::script_source_key(tenant, account, name))?.map(|ScriptSource(source)| source))
}

/// The rules of an account.
pub fn mail_rules(view: &View, tenant: TenantId, account: AccountId) -> Result<MailRules, ReadError> {
    Ok(record(view, &keys::mail_rules_key(tenant, account))?.unwrap_or_default())
}

/// Whether an account has mail filter rules or an active Sieve script.
pub fn has_scripts(view: &View, tenant: TenantId, account: AccountId) -> Result<bool, ReadError> {
    Ok(view.has(&keys::mail_rules_key(tenant, account))?
        || script_list(view, tenant, account)?.active.is_some())
}

/// Reads the names and texts of the Sieve scripts that run at delivery: first the script generated from the account's mail rules,
/// then its active script.
pub fn read_active_scripts(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<(String, String)>, ReadError> {
    let rules: Option<MailRules> = record(view, &keys::mail_rules_key(tenant, account))?;
    let mut scripts = Vec::new();
    if let Some(rules) = rules {
        scripts.push((RULES_NAME.to_owned(), rules.source));
    }

    if let Some(name) = script_list(view, tenant, account)?.active
        && let Some(source) = read_script(view, tenant, account, &name)?
    {
        scripts.push((name, source));
    }
    Ok(scripts)
}
