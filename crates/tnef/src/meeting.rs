//! The meeting request, cancellation or response in a TNEF container (`winmail.dat`).

use std::io;

use calendar::Component;
use mapi::{Item, tag};
use message::structure::{ImapEnvelope, MimePart};
use search::decode;

use crate::{after_signature, item::Message, reader::Reader};

/// The most bytes of an encoded part in which its meeting is looked for. The meeting comes before the files, which may be much
/// larger.
pub const MAX_MEETING_BYTES: u64 = 4 << 20;

/// Whether a part of a mail is a TNEF container, by its type or its name.
#[must_use]
pub fn is_container(part: &MimePart) -> bool {
    matches!(
        part.media.as_str(),
        "application/ms-tnef" | "application/vnd.ms-tnef"
    ) || decode::file_name(part).is_some_and(|name| name.eq_ignore_ascii_case("winmail.dat"))
}

/// The meeting message in the beginning of a container, as a VCALENDAR with METHOD; `None` if the container holds something else.
/// `header` and `envelope` are those of its mail.
///
/// # Errors
/// Fails if the meeting cannot be converted faithfully, or is too large.
pub fn meeting(container: &[u8], header: &[u8], envelope: &ImapEnvelope) -> io::Result<Option<Component>> {
    let Some(attributes) = after_signature(Reader::new(container)) else {
        return Ok(None);
    };
    let message = Message::read(attributes);
    if !mapi::meeting::is_meeting_message(&message.item) {
        return Ok(None);
    }

    if message.is_damaged {
        return Err(io::Error::other("it is damaged or too large"));
    }
    if !belongs_to_mail(&message.item, header) {
        return Err(io::Error::other("the file was forwarded from another mail"));
    }
    mapi::meeting::convert(message.with_attached_messages(), envelope).map(Some)
}

/// Whether a container was made for the mail that carries it. Other mail programs forward a container like any file. Then From and To
/// are not the organizer and the attendees. Outlook writes one key into the container and the header, but gateways remove such
/// fields. MS-OXCMAIL
fn belongs_to_mail(item: &Item, header: &[u8]) -> bool {
    let plain = |text: &str| String::from_iter(text.chars().filter(char::is_ascii_alphanumeric));
    let Some(key) = item.properties.text(tag::CORRELATION_KEY) else {
        return true;
    };

    let mut names_other_mail = false;
    for (name, value) in decode::fields(header) {
        match name.as_slice() {
            b"x-ms-tnef-correlator" if !value.trim().is_empty() => return plain(&value) == plain(&key),
            b"references" | b"in-reply-to" | b"x-forwarded-message-id" => names_other_mail = true,
            _ => {}
        }
    }
    !names_other_mail
}
