//! Ways into an account, besides its password.

use access::recovery::setter::name_of_setter;
use directory::{
    DirectorySnapshot,
    access::IndexedCredential,
    accounts::FoundAccount,
    argument,
    credentials::{provenance, sessions::end_if_unused},
    profiles,
};
use operation_schema::Problem;
use store::{
    command::{Command, RemoveAppPassword, SetProfile},
    key::{access::PASSKEYS, collection::DEVICES, recovery::RECOVERIES},
    read::{
        outbound::{saved, saved_after},
        people,
    },
    record::{
        access::{CredentialKind, Maker},
        people::Profile,
    },
};

use super::Search;

/// The sessions and tokens that act as an account, or that it has made.
pub(crate) fn credentials<'s>(
    snapshot: &'s DirectorySnapshot,
    account: &FoundAccount,
) -> Vec<&'s IndexedCredential> {
    let maker = Maker::Account(account.tenant, account.id);
    let mut found = snapshot.credentials_acting_as(Some(account.id));
    found.retain(|credential| credential.record.maker != maker);
    found.extend(snapshot.credentials_made_by(&maker));
    found
}

pub(super) fn tokens(search: &mut Search<'_>) -> Result<(), Problem> {
    for credential in credentials(search.snapshot, search.account) {
        if has_expired(search, credential) {
            continue;
        }
        match &credential.record.kind {
            CredentialKind::Session { peer, client, .. } => {
                search.ended("session", format!("from {peer}, {client}"))
            }
            _ => search.ended(
                "token",
                marked(&credential.record.name, credential.record.is_restricted()),
            ),
        }
    }
    Ok(())
}

/// The name of a token or an app password, with a remark if it does not open the whole account.
fn marked(name: &str, is_restricted: bool) -> String {
    if is_restricted {
        return format!("{name} (restricted)");
    }
    name.to_owned()
}

/// Whether a token or a session has expired. The record of a remembered device stays for a year, also when it has long been logged out.
fn has_expired(search: &Search<'_>, credential: &IndexedCredential) -> bool {
    let record = &credential.record;
    let end = if record.is_session() {
        Some(end_if_unused(search.snapshot, credential, &record.grant))
    } else {
        record.expires
    };
    end.is_some_and(|end| end <= search.now)
}

pub(super) fn app_passwords(search: &mut Search<'_>) -> Result<(), Problem> {
    let account = search.account;
    for password in &account.record.app_passwords {
        if password.expires.is_none_or(|end| search.now < end) {
            search.ended("app password", marked(&password.name, password.is_restricted()));
        }
        search
            .found
            .endings
            .push(Command::RemoveAppPassword(RemoveAppPassword {
                tenant: account.tenant,
                account: account.id,
                name: password.name.clone(),
            }));
    }
    Ok(())
}

/// Finds the account's further login names. A name lets nobody in without a password, and the owner's mail programs may need it. So
/// `account secure` only lists it.
pub(super) fn login_names(search: &mut Search<'_>) -> Result<(), Problem> {
    let snapshot = search.snapshot;
    for name in snapshot.login_names_of(search.account.id) {
        let command = format!("account login-name remove {} {}", search.address, argument(name));
        search.by_hand("login name", name, command);
    }
    Ok(())
}

pub(super) fn passkeys(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    for passkey in saved(search.view, &PASSKEYS, tenant, &id.to_string())?
        .into_iter()
        .flat_map(|it| it.keys)
    {
        search.ended("passkey", passkey.name);
    }
    search.found.endings.push(access::passkeys::removal((tenant, id)));
    Ok(())
}

pub(super) fn second_factor(search: &mut Search<'_>) -> Result<(), Problem> {
    if search.snapshot.access.second_factors.contains(&search.account.id) {
        search.by_hand(
            "second factor",
            "an authenticator app",
            format!("account totp reset {}", search.address),
        );
    }
    Ok(())
}

pub(super) fn invitation(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let before = people::profile(search.view, tenant, id)?;
    if before.invitation.is_some() {
        search.ended("invitation", "a link that sets the password");
        let after = Profile {
            invitation: None,
            ..before.clone()
        };
        search.found.endings.push(profiles::command(SetProfile {
            tenant,
            account: id,
            before,
            after,
        }));
    }
    Ok(())
}

pub(super) fn recovery(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let Some(recovery) = saved(search.view, &RECOVERIES, tenant, &id.to_string())? else {
        return Ok(());
    };

    let pending_address = recovery.pending.as_ref().map(|pending| &pending.to);
    for to in recovery.confirmed.iter().chain(pending_address) {
        let setter = provenance::removal(tenant, &name_of_setter(id, to));
        search.found.endings.push(setter);
    }

    if let Some(confirmed) = recovery.confirmed {
        search.ended("recovery address", confirmed.address.to_string());
    }
    if let Some(pending) = recovery.pending {
        search.ended(
            "recovery address",
            format!("{} (not confirmed)", pending.to.address),
        );
    }
    search.found.endings.push(access::recovery::removal(tenant, id));
    Ok(())
}

/// Finds the logins with credentials that an outside provider issues, such as OAuth tokens, and that this server only checks.
pub(super) fn outside_logins(search: &mut Search<'_>) -> Result<(), Problem> {
    let config = search.config;
    if config.oauth.issuer.is_some() || config.oidc.account_claim.is_some() {
        search.by_hand(
            "single sign-on",
            "whoever can log in at the identity provider gets in again",
            "end the password and the sessions at the provider",
        );
    }
    if config
        .listeners
        .values()
        .any(|listener| listener.client_ca.is_some())
    {
        search.by_hand(
            "client certificate",
            "any from client_ca with this address logs in",
            "if one was stolen, replace client_ca and secure the account again",
        );
    }
    Ok(())
}

/// Finds the ActiveSync devices. After `account secure` they need a password again, but keep the mail that they have.
pub(super) fn devices(search: &mut Search<'_>) -> Result<(), Problem> {
    let prefix = format!("{}/", search.account.id);
    for row in saved_after(search.view, &DEVICES, search.account.tenant, Some(&prefix)) {
        let (name, device) = row?;
        if !name.starts_with(&prefix) {
            break;
        }
        if !device.blocked {
            let command = format!("device block {} {}", search.address, argument(&device.id));
            search.by_hand(
                "device",
                format!("{:?} from {}", device.kind, device.address),
                command,
            );
        }
    }
    Ok(())
}

pub(super) fn administration(search: &mut Search<'_>) -> Result<(), Problem> {
    if search.snapshot.access.roles.contains_key(&search.account.id) {
        search.by_hand(
            "changes as an administrator",
            "such as accounts, passwords, aliases and webhooks",
            "audit list",
        );
    }
    Ok(())
}
