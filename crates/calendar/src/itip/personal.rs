//! What attendees set for themselves in their copy, and what therefore survives an update of the organizer. RFC 6638 §3.2.2.1

use std::collections::BTreeSet;

use crate::{Component, Property};

/// Beginnings of the names of properties that are the attendee's, even if the organizer sends them too.
const PERSONAL: [&str; 6] = [
    "CATEGORIES",
    "COLOR",
    "TRANSP",
    "X-APPLE-TRAVEL-",
    "X-CALENDARSERVER-PRIVATE-COMMENT",
    "X-MICROSOFT-CDO-BUSYSTATUS",
];

/// The attendee's properties in JSCalendar. A JSPROP line holds the parts of them that iCalendar has no property for.
const PERSONAL_IN_JSON: [&str; 7] = [
    "alerts",
    "categories",
    "color",
    "freeBusyStatus",
    "keywords",
    "privacy",
    "useDefaultAlerts",
];

/// Name prefixes of extension properties that describe one version of the meeting, and would contradict the next version.
const OF_ONE_VERSION: [&str; 10] = [
    "X-ALT-DESC",
    "X-ANGARIUM-",
    "X-APPLE-STRUCTURED-LOCATION",
    "X-GOOGLE-",
    "X-JSREPLACES",
    "X-LIC-",
    "X-MICROSOFT-",
    "X-MOZ-FAKED-MASTER",
    "X-MOZ-RECEIVED-",
    "X-MS-",
];

/// The properties that record an attendee's progress on a task.
const PROGRESS: [&str; 3] = ["COMPLETED", "PERCENT-COMPLETE", "STATUS"];

/// Copies the attendee's alarms and properties from an entry of the stored copy to its update. Clients invent their own
/// extensions, so any that the update lacks is taken for the attendee's.
pub(super) fn keep_personal(before: &Component, update: &mut Component, keeps_answer: bool) {
    let is_closed = update.is("STATUS", "CANCELLED") || update.is("STATUS", "COMPLETED");
    let keeps_progress = keeps_answer && update.name() == "VTODO" && !is_closed && has_progress(before);

    let of_organizer = BTreeSet::from_iter(update.properties.iter().map(Property::name));
    let is_personal = |line: &&Property| {
        let name = line.name();
        let begins_with = |beginnings: &[&str]| beginnings.iter().any(|it| name.starts_with(it));
        begins_with(&PERSONAL)
            || (keeps_progress && PROGRESS.contains(&name))
            || (name.starts_with("X-") && !of_organizer.contains(name) && !begins_with(&OF_ONE_VERSION))
    };
    let personal = Vec::from_iter(before.properties.iter().filter(is_personal));

    let replaced = BTreeSet::from_iter(personal.iter().map(|line| line.name()));
    update.properties.retain(|line| !replaced.contains(line.name()));
    for line in personal {
        update.push(line.clone());
    }

    update.properties.retain(|line| !is_personal_json(line));
    for line in before.properties.iter().filter(|line| is_personal_json(line)) {
        update.push(line.clone());
    }
    update.components.extend(before.children("VALARM").cloned());
}

/// Removes an attendee's personal properties, such as how they have filed the meeting and from where they travel, from an entry that is
/// about to be mailed.
pub(super) fn remove_personal(entry: &mut Component) {
    entry.properties.retain(|line| {
        // Keep this comment, because Apple Calendar writes it for the organizer to read.
        line.name() == "X-CALENDARSERVER-PRIVATE-COMMENT"
            || !PERSONAL.iter().any(|it| line.name().starts_with(it))
    });
    entry.properties.retain(|line| !is_personal_json(line));
}

fn is_personal_json(line: &Property) -> bool {
    let pointer = line.param("JSPTR").filter(|_| line.name() == "JSPROP");
    let property = pointer.and_then(|pointer| pointer.split('/').find(|part| !part.is_empty()));
    property.is_some_and(|name| PERSONAL_IN_JSON.contains(&name))
}

fn has_progress(task: &Component) -> bool {
    let has_begun = task.is("STATUS", "IN-PROCESS") || task.get("PERCENT-COMPLETE").is_some();
    !task.is("STATUS", "CANCELLED") && (has_begun || is_completed(task))
}

pub(super) fn is_completed(task: &Component) -> bool {
    task.is("STATUS", "COMPLETED") || task.get("COMPLETED").is_some()
}
