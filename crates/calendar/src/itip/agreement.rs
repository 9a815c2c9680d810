//! Checks whether a stored event agrees with a scheduling message.

use super::{Method, comparison::ComparedEvent, organizer, proposals::has_proposal_of};
use crate::{Component, Property};

/// The claimed author of a message: the attendee of a reply, else the organizer.
pub fn author(message: &Component) -> Option<&Property> {
    if Method::of(message) == Method::Reply {
        message.main()?.get("ATTENDEE")
    } else {
        organizer(message)
    }
}

/// Whether the stored event already reflects a scheduling message (its times and texts, its cancellation, or its reply), no matter
/// whether the server or a client has applied it.
pub fn is_entered(stored: &Component, message: &Component) -> bool {
    let old = ComparedEvent::of(Some(stored));
    let new = ComparedEvent::in_series(Some(message), Some(stored));
    let method = Method::of(message);
    let author = author(message).and_then(Property::address).unwrap_or_default();

    new.entries
        .iter()
        .all(|(&key, entry)| match (method, old.active(key)) {
            (Method::Cancel, known) => known.is_none(),
            (Method::Reply, known) => known.is_some_and(|known| {
                known.answer_of(&author) == entry.answer_of(&author) && has_proposal_of(known, entry, &author)
            }),
            (_, Some(known)) => {
                new.active(key).is_some() && old.has_times_of(&new, key) && known.reads_as(entry)
            }
            (_, None) => new.active(key).is_none(),
        })
}

/// Whether an answer to the invitation in `message` would apply to the stored event: the event has not moved, and has no further
/// instances.
pub fn is_answerable(stored: &Component, message: &Component) -> bool {
    let old = ComparedEvent::of(Some(stored));
    let new = ComparedEvent::in_series(Some(message), Some(stored));
    let main = new.entries.keys().next();

    organizer(stored).map(Property::address) == organizer(message).map(Property::address)
        && main.is_some_and(|key| !old.is_rescheduled(&new, *key))
}
