//! Counts the accounts and credentials of a restored store.

use std::collections::BTreeMap;

use message::Timestamp;
use schemars::JsonSchema;
use serde::Serialize;
use store::{
    engine::StoreError,
    key::{
        access::{PASSKEYS, ROLES, SECOND_FACTORS},
        recovery::RECOVERIES,
    },
    read::{directory::tenants, outbound::saved, people},
    record::access::CredentialKind,
    view::View,
};

use super::{RestoredAccount, accounts_of, links, tokens};

/// Accounts or credentials of one kind that are as in the backup, although some may have been ended since.
#[derive(Serialize, JsonSchema)]
pub struct BroughtBack {
    /// The kind of credential, such as passwords or tokens.
    kind: &'static str,
    count: usize,
    /// The command that ends one of them again.
    to_end: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Accounts,
    Passwords,
    AppPasswords,
    Tokens,
    Sessions,
    SecondFactors,
    Passkeys,
    RecoveryAddresses,
    PasswordLinks,
    PublicLinks,
    Roles,
}

impl Kind {
    const fn name_and_command(self) -> (&'static str, &'static str) {
        match self {
            Self::Accounts => ("accounts", "account suspend ADDRESS"),
            Self::Passwords => ("passwords", "account password ADDRESS"),
            Self::AppPasswords => ("app passwords", "account app-password remove ADDRESS NAME"),
            Self::Tokens => ("tokens", "token delete ID"),
            Self::Sessions => ("sessions", "session end ID"),
            Self::SecondFactors => ("second factors", "account totp reset ADDRESS"),
            Self::Passkeys => ("passkeys", "account secure ADDRESS"),
            Self::RecoveryAddresses => ("recovery addresses", "account recovery remove ADDRESS"),
            Self::PasswordLinks => ("password links", "account password ADDRESS"),
            Self::PublicLinks => ("public links", "collection unpublish ADDRESS COLLECTION"),
            Self::Roles => ("roles", "role set ADDRESS owner"),
        }
    }
}

/// Counts the accounts and credentials that work in a store at this time. Kinds of which the store has nothing are left out. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn count(view: &View, now: Timestamp) -> Result<Vec<BroughtBack>, StoreError> {
    let mut counts: BTreeMap<Kind, usize> = BTreeMap::new();
    for (tenant, _) in tenants(view)? {
        for account in accounts_of(view, tenant)? {
            for (kind, count) in of_account(view, &account, now)? {
                *counts.entry(kind).or_default() += count;
            }
        }
    }

    for (_, _, credential) in tokens::all(view)? {
        let kind = match credential.kind {
            CredentialKind::Token { .. } => Kind::Tokens,
            CredentialKind::Session { .. } | CredentialKind::Link => Kind::Sessions,
            CredentialKind::ProviderUser => continue,
        };
        *counts.entry(kind).or_default() += usize::from(!tokens::has_expired(&credential, now));
    }

    let mut rows = Vec::new();
    for (kind, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
        let (kind, to_end) = kind.name_and_command();
        rows.push(BroughtBack { kind, count, to_end });
    }
    Ok(rows)
}

fn of_account(
    view: &View,
    account: &RestoredAccount,
    now: Timestamp,
) -> Result<Vec<(Kind, usize)>, StoreError> {
    let RestoredAccount {
        tenant, id, record, ..
    } = account;
    let name = id.to_string();
    let profile = people::profile(view, *tenant, *id)?;
    let recovery = saved(view, &RECOVERIES, *tenant, &name)?.unwrap_or_default();
    let passkeys = saved(view, &PASSKEYS, *tenant, &name)?.unwrap_or_default();

    let is_active = record.suspended.is_none() && profile.group.is_none();
    let app_passwords = record.app_passwords.iter();
    let app_passwords = app_passwords.filter(|password| password.expires.is_none_or(|end| now < end));
    let has_second_factor = view.has(&SECOND_FACTORS.named(*tenant, &name))?;
    let has_role = view.has(&ROLES.named(*tenant, &name))?;
    let invitations = profile.invitation.iter().filter(|link| now < link.expires);
    let reset_links = recovery.reset_links.iter().filter(|link| now < link.expires);

    Ok(vec![
        (Kind::Accounts, usize::from(is_active)),
        (Kind::Passwords, usize::from(record.password.is_some())),
        (Kind::AppPasswords, app_passwords.count()),
        (Kind::SecondFactors, usize::from(has_second_factor)),
        (Kind::Passkeys, passkeys.keys.len()),
        (Kind::RecoveryAddresses, usize::from(recovery.confirmed.is_some())),
        (Kind::PasswordLinks, invitations.count() + reset_links.count()),
        (Kind::PublicLinks, links::count(view, account)?),
        (Kind::Roles, usize::from(has_role)),
    ])
}
