//! Tells tenants when they have used 80 and 95 % of a limit: by mail, and with the event `limit.near`.

use directory::{DirectorySnapshot, Resolution};
use message::{
    address::EmailAddress,
    envelope::RecipientOptions,
    id::{MessageId, TenantId},
};
use operation_schema::Problem;
use runtime::{
    admin::AdminContext,
    events::{EventType, commit_with_events, new_event},
};
use serde_json::json;
use store::{
    command::{Accept, Addressee, Command, Save, Spooled},
    key::tenant::{NOTICES, ONLY},
    read::{
        ReadError,
        outbound::saved,
        tenant::{Meter, meters},
    },
    record::{
        access::Grant,
        spool::{MAX_RECIPIENTS, Priority, Route},
        tenant::{Day, Notice, Notices, Resource},
    },
};

/// The percentages of a limit at which the tenant is notified.
pub(crate) const THRESHOLDS: [u64; 2] = [80, 95];

/// A notice is repeated only after usage has fallen this many percentage points below its threshold.
pub(crate) const HYSTERESIS: u64 = 10;

/// Sends the notices that are due. Mail, events and the record that they were sent are one batch.
pub(crate) async fn send_due(
    context: &AdminContext,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    name: &str,
) -> Result<(), Problem> {
    let now = context.clock.timestamp();
    let read = context.read(move |store| {
        let view = store.snapshot();
        let sent = saved(&view, &NOTICES, tenant, ONLY)?.unwrap_or_default();
        Ok::<_, ReadError>((meters(&view, tenant, now)?, sent))
    });
    let ((meters, before), mut after) = (read.await?, Notices::default());
    let mut commands = Vec::new();
    let mut events = Vec::new();
    for meter in meters {
        let (notice, is_due) = next_notice(&meter, before.0.get(&meter.resource).copied(), Day::of(now));
        let Some(notice) = notice else { continue };
        after.0.insert(meter.resource, notice);
        if is_due {
            let to = recipients(directory, tenant);
            commands.extend(write_mail(context, to, text(name, &meter).as_bytes(), "/tenancy").await?);
            let data = json!({"resource": meter.resource.word(), "percent": notice.percent, "used": meter.used, "limit": meter.limit});
            events.push(new_event(context, Some(tenant), EventType::LimitNear, &data));
        }
    }

    if after != before {
        commands.push(Command::Save(Save::new(&NOTICES, tenant, ONLY, &after)?));
        commit_with_events(context, commands, events).await?;
    }
    Ok(())
}

/// Decides about one limit of a tenant: returns the warning threshold to remember as notified, and whether to notify the tenant now.
fn next_notice(meter: &Meter, last: Option<Notice>, today: Day) -> (Option<Notice>, bool) {
    // A limit of one, such as the domain of the free tier, is reached as a matter of course.
    let percent = if meter.limit > 1 { meter.percent() } else { 0 };
    let reached = |percent: u64, day| {
        let threshold = THRESHOLDS.into_iter().rfind(|threshold| *threshold <= percent);
        threshold.map(|percent| Notice { percent, day })
    };
    let last = last.filter(|last| meter.resource != Resource::Sent || last.day == today);
    let last = last.and_then(|last| reached(last.percent.min(percent.saturating_add(HYSTERESIS)), last.day));
    match reached(percent, today) {
        Some(new) if last.is_none_or(|last| last.percent < new.percent) => (Some(new), true),
        _ => (last, false),
    }
}

/// The administrators of the tenant, else its postmaster.
fn recipients(directory: &DirectorySnapshot, tenant: TenantId) -> Resolution {
    let administrators = directory
        .access
        .roles
        .iter()
        .filter(|(_, grant)| **grant == Grant::TenantAdmin(tenant));
    let routes = administrators
        .filter_map(|(&account, _)| Some((directory.address(account)?.clone(), Route::Local(account))));
    let routes = Vec::from_iter(routes.take(MAX_RECIPIENTS));
    match routes.is_empty() {
        true => directory.postmaster(tenant),
        false => Resolution::Local(tenant, routes),
    }
}

/// The subject and body of a notice about a limit.
fn text(tenant: &str, meter: &Meter) -> String {
    const FULL: &str = "new mail is deferred for three days and then refused";
    let (what, effect) = match meter.resource {
        Resource::Size => ("storage", FULL),
        Resource::Messages => ("stored messages", FULL),
        Resource::Sent => ("messages of today", "nothing can be sent until midnight (UTC)"),
        other => (other.word(), "no more can be added"),
    };
    let [used, limit] = [meter.used, meter.limit].map(|amount| match meter.resource {
        Resource::Size => operation_schema::text::size(amount),
        _ => amount.to_string(),
    });
    format!(
        "Subject: {tenant} has used {} % of its {what}\r\n\r\n\
         Your organisation {tenant} has used {used} of {limit} {what}.\r\n\
         At the limit, {effect}.\r\n\
         The operator of this server can raise the limit.\r\n",
        meter.percent()
    )
}

/// Queues a message of the server, for a local address, in the name of `actor`. `text` begins with further header fields.
///
/// # Errors
/// Fails if the store refuses the message.
pub async fn mail(context: &AdminContext, to: Resolution, text: &[u8], actor: &str) -> Result<(), Problem> {
    if let Some(accept) = write_mail(context, to, text, actor).await? {
        context.propose(accept).await?;
    }
    Ok(())
}

/// Writes the message of [`mail`], and returns the command that queues it.
///
/// # Errors
/// Fails if the message's data cannot be written.
pub async fn write_mail(
    context: &AdminContext,
    to: Resolution,
    text: &[u8],
    actor: &str,
) -> Result<Option<Command>, Problem> {
    // The recipient is always local, unless the server has no account at all.
    let Resolution::Local(tenant, routes) = to else {
        return Ok(None);
    };
    let (id, now): (MessageId, _) = (context.ids.id(), context.clock.timestamp());
    let (host, date) = (&context.config().server.hostname, now.rfc5322());
    let to = routes.first().map(|(to, _)| format!("To: <{to}>\r\n"));
    let header = format!(
        "From: <postmaster@{host}>\r\n{}Date: {date}\r\nMessage-ID: <{id}@{host}>\r\nAuto-Submitted: auto-generated\r\n",
        to.filter(|to| to.is_ascii()).unwrap_or_default()
    );
    let mut writer = context.store.blob_writer(tenant, id.id().into());
    writer.push(&[header.as_bytes(), text].concat()).await?;
    let sealed = writer.seal();
    let addressee = |(address, route): (EmailAddress, _)| Addressee {
        original: address.to_string(),
        address,
        route,
        options: RecipientOptions::default(),
    };
    let spooled = Spooled {
        priority: Priority::High,
        recipients: routes.into_iter().map(addressee).collect(),
        ..context.generated_message(tenant, id, &sealed.blob)
    };
    let accept = Accept::generated(spooled, sealed, actor);
    Ok(Some(Command::Accept(accept)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_threshold_is_told_once() {
        // One value a day, and those at which the tenant is told.
        for (resource, values, expected) in [
            (
                Resource::Size,
                &[79, 80, 79, 81, 94, 95, 90, 100][..],
                &[80, 95][..],
            ),
            (Resource::Size, &[99, 84, 96, 69, 82], &[99, 96, 82]),
            (Resource::Sent, &[95, 81, 0], &[95, 81]),
        ] {
            let (mut last, mut told) = (None, Vec::new());
            for (day, &used) in (0..).zip(values).flat_map(|value| [value; 2]) {
                let meter = Meter {
                    resource,
                    used,
                    limit: 100,
                };
                let is_due;
                (last, is_due) = next_notice(&meter, last, Day(day));
                told.extend(is_due.then_some(used));
            }
            assert_eq!(told, expected);
        }
    }
}
