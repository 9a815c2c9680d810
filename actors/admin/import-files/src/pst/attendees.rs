//! The organizer and the attendees of a meeting.

use calendar::{Component, Property};
use message::EmailAddress;

use super::{
    item::Item,
    properties::{Properties, tag},
};

const RECEIVED_BY_NAME: u16 = 0x0040;
const RECIPIENT_FLAGS: u16 = 0x5ffd;
const RECIPIENT_ANSWER: u16 = 0x5fff;
const IS_ORGANIZER: i64 = 0x02;

/// `own_answer` is that of the file's owner, which the list of recipients lacks.
pub(super) fn add(event: &mut Component, meeting: &Item, own_answer: Option<i64>) {
    let author = [tag::AUTHOR_NAME, tag::AUTHOR_SMTP_ADDRESS, tag::AUTHOR_ADDRESS];
    event.push(person("ORGANIZER", &meeting.properties, author));
    let owner = meeting.properties.text(RECEIVED_BY_NAME);

    for recipient in &meeting.recipients {
        let tags = [tag::DISPLAY_NAME, tag::SMTP_ADDRESS, tag::ADDRESS];
        if recipient.number(RECIPIENT_FLAGS).unwrap_or(0) & IS_ORGANIZER != 0 {
            event.set(person("ORGANIZER", recipient, tags));
            continue;
        }

        let is_owner = owner.is_some() && recipient.text(tag::DISPLAY_NAME) == owner;
        let answer = match if is_owner {
            own_answer
        } else {
            recipient.number(RECIPIENT_ANSWER)
        } {
            Some(2) => "TENTATIVE",
            Some(1 | 3) => "ACCEPTED",
            Some(4) => "DECLINED",
            _ => "NEEDS-ACTION",
        };
        let attendee = person("ATTENDEE", recipient, tags).with_param("PARTSTAT", answer);
        event.push(match recipient.number(tag::RECIPIENT_TYPE) {
            Some(2) => attendee.with_param("ROLE", "OPT-PARTICIPANT"),
            Some(3) => attendee.with_param("CUTYPE", "RESOURCE"),
            _ => attendee,
        });
    }
}

/// Somebody with only Exchange's own kind of address keeps the name, as in Outlook's export, and gets no mail.
fn person(role: &str, properties: &Properties, tags: [u16; 3]) -> Property {
    let [name, smtp, native] = tags.map(|tag| properties.text(tag));
    let address = smtp
        .into_iter()
        .chain(native)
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
