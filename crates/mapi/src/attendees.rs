//! The organizer and the attendees of a meeting.

use calendar::{Component, Property};
use message::EmailAddress;

use crate::{Item, Properties, tag};

const RECEIVED_BY_NAME: u16 = 0x0040;
const RECIPIENT_FLAGS: u16 = 0x5ffd;
const RECIPIENT_ANSWER: u16 = 0x5fff;
const IS_ORGANIZER: i64 = 0x02;

/// Adds the organizer and the attendees to an event. `own_answer` is the response of the file's owner, which the list of recipients
/// lacks.
pub(crate) fn add(event: &mut Component, meeting: &Item, own_answer: Option<i64>) {
    event.push(author("ORGANIZER", meeting));
    let owner = meeting.properties.text(RECEIVED_BY_NAME);

    for row in &meeting.recipients {
        if is_organizer(row) {
            event.set(recipient("ORGANIZER", row));
            continue;
        }

        let is_owner = owner.is_some() && row.text(tag::DISPLAY_NAME) == owner;
        let answer = match if is_owner {
            own_answer
        } else {
            row.number(RECIPIENT_ANSWER)
        } {
            Some(2) => "TENTATIVE",
            Some(1 | 3) => "ACCEPTED",
            Some(4) => "DECLINED",
            _ => "NEEDS-ACTION",
        };
        event.push(with_role(
            recipient("ATTENDEE", row).with_param("PARTSTAT", answer),
            row,
        ));
    }
}

pub(crate) fn is_organizer(row: &Properties) -> bool {
    row.number(RECIPIENT_FLAGS).unwrap_or(0) & IS_ORGANIZER != 0
}

/// Marks an attendee as optional or as a resource, if its row of recipients says so.
pub(crate) fn with_role(attendee: Property, row: &Properties) -> Property {
    match row.number(tag::RECIPIENT_TYPE) {
        Some(2) => attendee.with_param("ROLE", "OPT-PARTICIPANT"),
        Some(3) => attendee.with_param("CUTYPE", "RESOURCE"),
        _ => attendee,
    }
}

/// The person in whose name an item was sent, as ORGANIZER or ATTENDEE.
pub(crate) fn author(role: &str, item: &Item) -> Property {
    let tags = [tag::AUTHOR_NAME, tag::AUTHOR_SMTP_ADDRESS, tag::AUTHOR_ADDRESS];
    let [name, smtp, native] = tags.map(|tag| item.properties.text(tag));
    line(role, name, smtp.into_iter().chain(native))
}

/// The person in a row of recipients, as ORGANIZER or ATTENDEE.
pub(crate) fn recipient(role: &str, row: &Properties) -> Property {
    let [name, smtp, native] = [tag::DISPLAY_NAME, tag::SMTP_ADDRESS, tag::ADDRESS].map(|tag| row.text(tag));
    line(role, name, smtp.into_iter().chain(native))
}

/// Builds an ORGANIZER or ATTENDEE line. A person with only an internal Exchange address keeps the name, as in Outlook's export, and
/// gets no mail.
pub(crate) fn line(
    role: &str,
    name: Option<String>,
    addresses: impl IntoIterator<Item = String>,
) -> Property {
    let address = addresses
        .into_iter()
        .find(|text| text.contains('@') && EmailAddress::parse_utf8(text).is_ok());

    let mut line = Property::new(
        role,
        address.map_or("invalid:nomail".to_owned(), |address| format!("mailto:{address}")),
    );
    if let Some(name) = name {
        line.set_param("CN", name);
    }
    line
}
