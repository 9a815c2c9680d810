//! Ways into other accounts that an account has made as an administrator. They work only while their maker's credential holds, so
//! `account secure` ends them without a command.

use access::recovery::setter::setter_of;
use directory::credentials::{CredentialRef, CredentialSource, invitations::name_of_maker, rights::chain};
use message::AccountId;
use operation_schema::Problem;
use store::{read::recovery::all_recoveries, record::access::Maker};

use super::Search;

pub(super) fn ways_in(search: &mut Search<'_>) -> Result<(), Problem> {
    if !search.snapshot.access.roles.contains_key(&search.account.id) {
        return Ok(());
    }
    invitations(search)?;
    recovery_addresses(search)
}

fn invitations(search: &mut Search<'_>) -> Result<(), Problem> {
    let snapshot = search.snapshot;
    for (name, maker) in store::read::access::all_provenances(search.view)? {
        let target = name.split('/').next().and_then(|id| id.parse().ok());
        let Some((target, address)) = target.and_then(|target| Some((target, snapshot.address(target)?)))
        else {
            continue;
        };

        let invitation = snapshot
            .profile(target)
            .and_then(|profile| profile.invitation.as_ref());
        let is_open = invitation.is_some_and(|open| name_of_maker(target, open) == name);
        if is_open && is_working_way_in(search, &maker, target) {
            search.ended(
                "invitation of another account",
                format!("a link that sets the password of {address}"),
            );
        }
    }
    Ok(())
}

fn recovery_addresses(search: &mut Search<'_>) -> Result<(), Problem> {
    let snapshot = search.snapshot;
    for (target, recovery) in all_recoveries(search.view)? {
        let Some((tenant, address)) = snapshot.tenant(target).zip(snapshot.address(target)) else {
            continue;
        };

        for to in recovery
            .confirmed
            .into_iter()
            .chain(recovery.pending.map(|pending| pending.to))
        {
            let setter = setter_of(search.view, tenant, target, &to)?;
            if setter.is_some_and(|setter| is_working_way_in(search, &setter, target)) {
                search.ended(
                    "recovery address of another account",
                    format!("{} for {address}", to.address),
                );
            }
        }
    }
    Ok(())
}

/// Whether a link or address that gives access to the account `target` was created by the searched account or one of its tokens, and has
/// not been revoked for good.
fn is_working_way_in(search: &Search<'_>, maker: &CredentialRef, target: AccountId) -> bool {
    let snapshot = search.snapshot;
    let administrator = search.account;

    let is_its_own = match &maker.source {
        CredentialSource::Token(id) => {
            let token = snapshot.access.credentials.get(id);
            let first = token.and_then(|token| chain(snapshot, token).last());
            first.is_some_and(|first| {
                first.record.maker == Maker::Account(administrator.tenant, administrator.id)
            })
        }
        _ => {
            maker.account == Some(administrator.id) && maker.epoch == snapshot.epoch_number(administrator.id)
        }
    };
    is_its_own && target != administrator.id
}
