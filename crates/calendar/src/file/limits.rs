//! Makes an imported item fit the limits, by leaving out what matters least. An oversized item from a client is refused instead,
//! since the client keeps its own copy.

use crate::{
    Component, MAX_ATTENDEES, MAX_OBJECT_SIZE, Property,
    component::MAX_PARTS,
    mend::{Repairs, rules::is_of_other_calendar},
};

/// Only properties of at least this size are dropped to make an item fit.
const MIN_DROPPED_BYTES: usize = 8 << 10;

pub(super) fn fit(object: &mut Component, repairs: &mut Repairs) {
    for entry in object.entries_mut() {
        drop_other_calendars(entry, repairs);
        limit_attendees(entry, repairs);
    }
    drop_largest(object, repairs);

    let has_copies =
        |entry: &Component| entry.get("RECURRENCE-ID").is_some() && entry.get("ATTENDEE").is_some();
    if object.entries().any(has_copies)
        && (parts(object) > MAX_PARTS || object.to_bytes().len() > MAX_OBJECT_SIZE)
    {
        for entry in object.entries_mut().filter(|entry| has_copies(entry)) {
            entry.remove("ATTENDEE");
        }
        repairs.add("the attendees of its changed instances were left out, because it is too large");
    }
}

fn drop_other_calendars(entry: &mut Component, repairs: &mut Repairs) {
    for rule in entry
        .all_mut("RRULE")
        .filter(|rule| is_of_other_calendar(rule.value()))
    {
        repairs.add(format!(
            "it does not repeat here: RSCALE is not supported (“{:.100}”)",
            rule.value()
        ));
        *rule = Property::from_text(crate::UNREADABLE, rule.line());
    }
}

fn limit_attendees(entry: &mut Component, repairs: &mut Repairs) {
    let mut count = 0;
    entry.properties.retain(|property| {
        count += usize::from(property.name() == "ATTENDEE");
        property.name() != "ATTENDEE" || count <= MAX_ATTENDEES
    });
    if count > MAX_ATTENDEES {
        repairs.add(format!(
            "only the first {MAX_ATTENDEES} of its {count} attendees were kept"
        ));
    }
}

/// Leaves out photos, attachments and long texts, the largest first, until the object is small enough.
fn drop_largest(object: &mut Component, repairs: &mut Repairs) {
    let mut excess = object.to_bytes().len().saturating_sub(MAX_OBJECT_SIZE);
    if excess == 0 {
        return;
    }

    let mut holders = vec![&mut object.properties];
    holders.extend(object.components.iter_mut().map(|it| &mut it.properties));
    let mut large = Vec::new();
    for (holder, properties) in holders.iter().enumerate() {
        let optional = properties
            .iter()
            .enumerate()
            .filter(|it| !matches!(it.1.name(), "RDATE" | "EXDATE"));
        large.extend(optional.map(|(index, property)| (size(property), holder, index)));
    }
    large.retain(|it| it.0 >= MIN_DROPPED_BYTES);
    large.sort_unstable();

    let mut dropped = Vec::new();
    while excess > 0
        && let Some((bytes, holder, index)) = large.pop()
    {
        excess = excess.saturating_sub(bytes);
        dropped.push((holder, index, bytes));
    }

    // Remove from the end, so that the remaining indexes stay valid.
    dropped.sort_unstable();
    for (holder, index, bytes) in dropped.into_iter().rev() {
        if let Some(properties) = holders.get_mut(holder) {
            repairs.add(format!(
                "{:.60} of {} kB was left out: an item has at most {} MiB",
                properties.remove(index).name(),
                bytes / 1000,
                MAX_OBJECT_SIZE >> 20
            ));
        }
    }
}

fn size(property: &Property) -> usize {
    let mut bytes = Vec::new();
    property.write(&mut bytes, false);
    bytes.len()
}

/// Counts the lines and parameters of a component.
fn parts(component: &Component) -> usize {
    let own = component.properties.iter().map(|it| 1 + it.params().count());
    2 + own.chain(component.components.iter().map(parts)).sum::<usize>()
}
