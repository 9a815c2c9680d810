//! Who may add a member to a group.

use directory::current_snapshot;
use message::{AccountId, TenantId};
use operation_schema::{Problem, Scope};
use runtime::admin::{AdminContext, Call};
use store::{
    key::mailbox::MailboxKey,
    read::{collection, mailbox},
    record::people::ANYONE,
};

/// A new member can read everything that the group and its parent groups own or that is shared with them. So the caller who adds a
/// member needs the right to access all of that data.
///
/// # Errors
/// Fails if the caller is not allowed to add the member.
pub async fn check_joining(
    context: &AdminContext,
    call: &Call,
    tenant: TenantId,
    id: AccountId,
) -> Result<(), Problem> {
    if call.caller.credential.is_none() {
        return Ok(());
    }

    let snapshot = current_snapshot(context).await?;
    let mut groups = snapshot.groups_of(id);
    groups.insert(id);
    let mut owners = groups.clone();
    owners.retain(|it| {
        snapshot
            .group(*it)
            .is_some_and(|it| it.has_mailbox || it.has_calendar)
    });

    let read = context.read(move |store| {
        let view = store.snapshot();
        for (entry, rights) in mailbox::shared_with(&view, tenant, id)? {
            let key = MailboxKey::new(tenant, entry.state.owner, entry.id);
            if !mailbox::acl(&view, key)?.contains(&(ANYONE, rights)) {
                owners.insert(key.account);
            }
        }
        for group in groups {
            owners.extend(
                collection::list(&view, tenant, group)?
                    .shared
                    .into_iter()
                    .map(|(owner, _)| owner),
            );
        }
        Ok::<_, Problem>(owners)
    });

    for owner in read
        .await?
        .into_iter()
        .filter_map(|owner| snapshot.address(owner))
    {
        if !call.caller.scopes.has(Scope::PasswordsWrite) {
            return Err(Problem::not_allowed(
                "this gives access to mail, so it needs the scope passwords:write, too",
            ));
        }
        crate::check_rank(context, &call.caller, owner)?;
    }
    Ok(())
}
