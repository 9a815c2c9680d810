//! Inviting a group invites its members.

use std::collections::BTreeSet;

use calendar::{Component, Property};
use directory::{DirectorySnapshot, Resolution};
use message::{EmailAddress, TenantId};
use store::record::spool::Route;

/// A larger group stays one attendee. Its members still get the event, but the organizer does not see their answers in it.
const MAX_MEMBERS: usize = 200;

/// Who gets the mail of an attendee that is a group of this tenant, or an alias for several of its accounts.
pub(crate) fn members(
    directory: &DirectorySnapshot,
    tenant: TenantId,
    attendee: &Property,
) -> Option<Vec<String>> {
    let address = EmailAddress::parse_utf8(&attendee.address()?).ok()?;
    let routes = match directory.resolve(&address) {
        Resolution::Local(own, routes) if own == tenant => routes,
        _ => return None,
    };
    let is_group = directory
        .account(&address.lookup_key())
        .is_some_and(|id| directory.group(id).is_some());

    let mut members = Vec::new();
    for (to, route) in &routes {
        let member = match route {
            Route::Local(account) if directory.group(*account).is_some() => continue,
            Route::Local(account) => directory.address(*account)?,
            _ if is_group => to,
            // Where an alias forwards to is private.
            _ => return None,
        };
        members.push(member.to_string().to_lowercase());
    }
    (members.len() > usize::from(!is_group)).then_some(members)
}

/// Replaces the groups among the attendees by their members, who keep the answers that they have in the `old` version.
pub(super) fn expand(
    directory: &DirectorySnapshot,
    tenant: TenantId,
    calendar: &mut Component,
    old: Option<&Component>,
) {
    for entry in calendar.entries_mut() {
        let mut invited = Vec::new();
        entry.properties.retain(|line| {
            let is_ours = line.name() == "ATTENDEE" && !line.has_param("SCHEDULE-AGENT", "CLIENT");
            if is_ours
                && let Some(members) = members(directory, tenant, line)
                && members.len() <= MAX_MEMBERS
            {
                invited.push((line.clone(), members));
                return false;
            }
            true
        });
        if invited.is_empty() {
            continue;
        }

        let before = old.and_then(|old| {
            old.entries()
                .find(|it| it.get("RECURRENCE-ID") == entry.get("RECURRENCE-ID"))
        });
        let people = entry.all("ATTENDEE").chain(entry.get("ORGANIZER"));
        let mut listed = BTreeSet::from_iter(people.filter_map(Property::address));
        for (group, members) in invited {
            for member in members.iter().filter(|member| listed.insert((*member).clone())) {
                let known = before.and_then(|it| {
                    it.all("ATTENDEE")
                        .find(|line| line.address().as_ref() == Some(member))
                });
                entry.push(
                    known
                        .cloned()
                        .unwrap_or_else(|| attendee(directory, member, &group)),
                );
            }
        }
    }
}

fn attendee(directory: &DirectorySnapshot, member: &str, group: &Property) -> Property {
    let mut line = Property::new("ATTENDEE", format!("mailto:{member}"))
        .with_param("PARTSTAT", "NEEDS-ACTION")
        .with_param("RSVP", "TRUE")
        .with_param("MEMBER", group.value());
    if let Some(name) = directory
        .account(member)
        .and_then(|account| directory.name(account))
    {
        line.set_param("CN", name);
    }
    for name in ["ROLE", "SCHEDULE-AGENT"] {
        if let Some(value) = group.param(name) {
            line.set_param(name, value);
        }
    }
    line
}
