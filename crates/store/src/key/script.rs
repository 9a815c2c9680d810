//! Keys of Sieve scripts and rules.

use message::id::{AccountId, TenantId};

use super::{Key, Partition, Table, tables};
use crate::record::script::{MailRules, ScriptList, ScriptSource};

tables! {
    /// The names of each account's Sieve scripts.
    SCRIPT_LISTS: Table<AccountId, ScriptList> = (Mailbox, b'S');
    /// The source texts of Sieve scripts, by account and script name.
    SCRIPTS: Table<(AccountId, String), ScriptSource> = (Mailbox, b'T');
    /// The mail rules of each account that has any.
    MAIL_RULES: Table<AccountId, MailRules> = (Mailbox, b'R');
}

pub(crate) fn script_list_key(tenant: TenantId, account: AccountId) -> Key {
    SCRIPT_LISTS.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

pub(crate) fn script_source_key(tenant: TenantId, account: AccountId, name: &str) -> Key {
    SCRIPTS.key(
        tenant,
        Partition::of_account(account),
        &[account.as_bytes(), name.as_bytes()],
    )
}

pub(crate) fn mail_rules_key(tenant: TenantId, account: AccountId) -> Key {
    MAIL_RULES.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}
