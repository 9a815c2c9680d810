//! Sends an alert to an address of this server.
//!
//! A mailbox can only be reached through the queue, which keeps a copy of an alert whatever the account's scripts do. If the address
//! is an alias of outside addresses alone, no such copy exists, so the alert counts as sent only once another server has taken it.

use config::Config;
use directory::{Directory, DirectorySnapshot, Resolution};
use message::{
    EmailAddress,
    id::{AccountId, TenantId},
};
use operation_schema::Problem;
use queue::{local::ALERT_SENDER, remote::direct::send_directly};
use runtime::admin::AdminContext;
use store::{
    read::{
        ReadError,
        directory::{account_state, tenant_state},
        script::mail_rules,
    },
    record::{script::RuleAction, spool::Route, state::Usage},
    view::View,
};

/// An upper bound on the bytes of the header fields that queueing and delivery add to the text.
const HEADER_SIZE: u64 = 1024;

/// Mails an alert to an address of this server. Fails if each recipient is suspended or has no room: the message would count as sent
/// although nobody can read the alert.
pub(super) async fn mail(
    context: &AdminContext,
    config: &Config,
    to: Resolution,
    text: &[u8],
) -> Result<(), Problem> {
    let Resolution::Local(tenant, routes) = to else {
        return Err(Problem::failed("the mailbox cannot be found"));
    };

    let routes = without_lists(routes)?;
    let routes = without_unread(context, tenant, routes).await?;
    let addresses = Vec::from_iter(routes.iter().map(|(address, _)| address.to_string())).join(", ");

    let added = Usage::of_message(text.len() as u64 + HEADER_SIZE);
    let with_room = context.read(move |store| {
        let view = store.snapshot();
        let tenant_has_room =
            tenant_state(&view, tenant)?.is_none_or(|state| state.limits.allow(state.usage.plus(added)));

        let mut with_room = Vec::new();
        for (address, route) in routes {
            if let Route::Local(account) = &route {
                let state = account_state(&view, tenant, *account)?;
                if !tenant_has_room || state.is_some_and(|state| !state.limits.allow(state.usage.plus(added)))
                {
                    continue;
                }
            }
            with_room.push((address, route));
        }
        Ok::<_, ReadError>(with_room)
    });
    let with_room = with_room.await?;
    if with_room.is_empty() {
        return Err(Problem::failed(format!(
            "the mailbox of {addresses} is full: delete mail, or raise the limit of the account or its tenant"
        )));
    }

    if with_room
        .iter()
        .all(|(_, route)| matches!(route, Route::Remote(_)))
    {
        return Box::pin(mail_outside(context, config, tenant, with_room, text)).await;
    }
    tenancy::notices::mail(context, Resolution::Local(tenant, with_room), text, ALERT_SENDER).await
}

/// Leaves out mailing lists, which refuse an alert as they refuse other automatic mail. Fails if no recipient is left.
fn without_lists(mut routes: Vec<(EmailAddress, Route)>) -> Result<Vec<(EmailAddress, Route)>, Problem> {
    let list = routes.iter().find(|(_, route)| *route == Route::List);
    let Some(list) = list.map(|(address, _)| address.clone()) else {
        return Ok(routes);
    };

    routes.retain(|(_, route)| *route != Route::List);
    if routes.is_empty() {
        return Err(Problem::failed(format!(
            "{list} is a mailing list, which takes no alerts: use an alias of the people who should read them"
        )));
    }
    Ok(routes)
}

/// Leaves out the suspended accounts whose mail nobody sees. Fails if no recipient is left.
async fn without_unread(
    context: &AdminContext,
    tenant: TenantId,
    routes: Vec<(EmailAddress, Route)>,
) -> Result<Vec<(EmailAddress, Route)>, Problem> {
    let directory = context.service::<Directory>()?.snapshot();
    let sorted = context.read(move |store| {
        let view = store.snapshot();
        let mut read = Vec::new();
        let mut unread = Vec::new();
        for (address, route) in routes {
            if let Route::Local(account) = &route
                && directory.is_suspended(*account)
                && !is_forwarded_in_absence(&view, &directory, tenant, *account)?
            {
                unread.push(address.to_string());
            } else {
                read.push((address, route));
            }
        }
        Ok::<_, ReadError>((read, unread))
    });

    let (read, unread) = sorted.await?;
    if read.is_empty() {
        return Err(Problem::failed(format!(
            "the account of {} is suspended: resume it, forward its mail, or send alerts to another address",
            unread.join(", ")
        )));
    }
    Ok(read)
}

/// Whether a suspended account forwards its mail to the address that an administrator has allowed.
fn is_forwarded_in_absence(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    account: AccountId,
) -> Result<bool, ReadError> {
    let absence = directory.profile(account).and_then(|it| it.absence.as_ref());
    let Some(allowed) = absence.and_then(|it| it.forwards_to.as_ref()) else {
        return Ok(false);
    };

    // `forwarding off` deletes the rule, and leaves the permission.
    let is_allowed =
        |to: &str| EmailAddress::parse_utf8(to).is_ok_and(|to| to.lookup_key() == allowed.lookup_key());
    let rules = mail_rules(view, tenant, account)?.rules;
    let has_rule = rules
        .iter()
        .any(|rule| matches!(&rule.action, RuleAction::Forward { to, .. } if is_allowed(to)));
    Ok(has_rule && directory.status(tenant).allows_login())
}

/// Tries one outside recipient after the other, until a server takes the alert. The other recipients get the alert from the queue.
async fn mail_outside(
    context: &AdminContext,
    config: &Config,
    tenant: TenantId,
    mut routes: Vec<(EmailAddress, Route)>,
    text: &[u8],
) -> Result<(), Problem> {
    let mut failures = Vec::new();
    for (address, _) in &routes {
        let services = (&context.node, context.service()?, context.service()?);
        match send_directly(services, config, address, text).await {
            Ok(()) => break,
            Err(error) => failures.push(format!("{address}: {}", error.message)),
        }
    }
    if failures.len() == routes.len() {
        return Err(Problem::failed(failures.join("; ")));
    }

    // Remove the recipient that has got the alert, which comes right after those that have failed.
    routes.remove(failures.len());
    if routes.is_empty() {
        return Ok(());
    }

    // Only log a failure here: returning an error would make the next round repeat the alert to the recipient that has it.
    let queued = tenancy::notices::mail(context, Resolution::Local(tenant, routes), text, ALERT_SENDER).await;
    if let Err(why) = queued {
        tracing::warn!(target: "angarium::admin", %why, "cannot queue an alert for the other targets of an alias");
    }
    Ok(())
}
