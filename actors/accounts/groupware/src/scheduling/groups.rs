//! Inviting a group invites its members.

use std::collections::BTreeSet;

use calendar::{CalendarError, Component, MAX_OBJECT_SIZE, Property};
use directory::{DirectorySnapshot, Resolution};
use message::{EmailAddress, TenantId};
use store::record::spool::Route;

/// The most members of a group that are invited one by one. A larger group stays one attendee. Its members still get the event, but the
/// organizer does not see their answers in it.
const MAX_MEMBERS: usize = 200;
/// The most group members that are added over all entries of an event. More would exceed the event's size limit.
const MAX_ADDED: usize = 20_000;
/// The longest parameter of a group's ATTENDEE line that its members inherit, in bytes.
const MAX_INHERITED: usize = 32;

/// The recipients of a group or an alias.
#[derive(Default)]
pub(crate) struct Members {
    pub(crate) accounts: Vec<String>,
    /// Whether the group also has recipients other than the tenant's accounts. Their addresses are private, so such a group stays one
    /// attendee.
    has_others: bool,
}

/// Who gets the mail of an attendee that is a group of this tenant, or an alias for several of its accounts.
pub(crate) fn members(
    directory: &DirectorySnapshot,
    tenant: TenantId,
    attendee: &Property,
) -> Option<Members> {
    let address = EmailAddress::parse_utf8(&attendee.address()?).ok()?;
    let routes = match directory.resolve(&address) {
        Resolution::Local(own, routes) if own == tenant => routes,
        _ => return None,
    };
    let is_group = directory
        .account(&address.lookup_key())
        .is_some_and(|id| directory.group(id).is_some());

    let mut members = Members::default();
    for (_, route) in &routes {
        match route {
            Route::Local(account) if directory.group(*account).is_some() => {}
            Route::Local(account) => members
                .accounts
                .push(directory.address(*account)?.to_string().to_lowercase()),
            _ => members.has_others = true,
        }
    }
    (members.accounts.len() > usize::from(!is_group)).then_some(members)
}

/// Replaces the groups among the attendees by their members, who keep the answers that they have in the `old` version.
pub(super) fn expand(
    directory: &DirectorySnapshot,
    tenant: TenantId,
    calendar: &mut Component,
    old: Option<&Component>,
) -> Result<(), CalendarError> {
    let mut added = 0;
    let mut bytes = 0;
    for entry in calendar.entries_mut() {
        let mut invited = Vec::new();
        entry.properties.retain(|line| {
            let is_ours = line.name() == "ATTENDEE" && !line.has_param("SCHEDULE-AGENT", "CLIENT");
            if is_ours
                && added <= MAX_ADDED
                && let Some(members) = members(directory, tenant, line)
            {
                added += members.accounts.len().min(MAX_MEMBERS);
                if !members.has_others && members.accounts.len() <= MAX_MEMBERS {
                    invited.push((line.clone(), members.accounts));
                    return false;
                }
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

        bytes += entry.to_bytes().len();
        if added > MAX_ADDED || bytes > MAX_OBJECT_SIZE {
            return Err(CalendarError::TooLarge);
        }
    }
    Ok(())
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
        if let Some(value) = group.param(name).filter(|value| value.len() <= MAX_INHERITED) {
            line.set_param(name, value);
        }
    }
    line
}
