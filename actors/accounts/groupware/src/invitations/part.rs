//! Finds the calendar part of a mail (RFC 6047), or makes one of the meeting in Outlook's `winmail.dat`.

use std::sync::LazyLock;

use calendar::{CalendarError, Component, MAX_OBJECT_SIZE, itip::Method};
use imap::Summary;
use memchr::memmem::Finder;
use message::{
    EmailAddress, Structure,
    delivery::DeliveredTo,
    list::PostHeader,
    structure::{ImapEnvelope, MimePart, PartKind},
};
use search::decode;

use super::recipient;

/// The largest encoded calendar part, in bytes. Quoted-printable needs up to three bytes for each byte of content.
const MAX_ENCODED_OCTETS: u64 = 3 * MAX_OBJECT_SIZE as u64;

/// The most calendar parts of one mail that are tried. Some programs send the same object twice.
const MAX_TRIED: usize = 3;

/// Words in the summary of a message that may have a calendar part. Every delivery searches for them, so they are prepared once.
static HINTS: LazyLock<[Finder<'static>; 5]> =
    LazyLock::new(|| ["\"calendar\"", "\"ics\"", ".ics", "ms-tnef", "winmail.dat"].map(Finder::new));

/// The calendar part of a mail.
#[derive(Clone, Debug)]
pub struct CalendarPart {
    /// The iTIP method, such as REQUEST, REPLY or CANCEL.
    pub method: Method,
    /// The VCALENDAR.
    pub calendar: Component,
    /// The address in From, if there is exactly one. The address is not authenticated.
    pub from: Option<EmailAddress>,
}

/// Whether the IMAP summary of a message names a part that may be a calendar. The check takes about as long as copying the summary.
pub fn has_calendar_part(summary: &[u8]) -> bool {
    let names = |piece: &[u8]| {
        let piece = piece.to_ascii_lowercase();
        HINTS.iter().any(|word| word.find(&piece).is_some())
    };
    names(summary) && Summary::read(summary).is_some_and(|summary| summary.body_structure().any(names))
}

/// The calendar part of a stored message, if it has one that can be read.
pub fn calendar_part(message: &[u8]) -> Option<CalendarPart> {
    find(message, DeliveredTo::of_header(message).as_ref())?.ok()
}

/// Finds the first calendar part with a METHOD, or else the first calendar part. Attached messages are not searched: they are not from
/// the sender.
pub(super) fn find(
    message: &[u8],
    delivered_to: Option<&DeliveredTo>,
) -> Option<Result<CalendarPart, CalendarError>> {
    let (structure, mut attached) = (Structure::of(message), None);
    let own = Vec::from_iter(structure.parts.iter().filter(|part| {
        attached = attached.filter(|depth| part.depth > *depth);
        if attached.is_none() && matches!(part.kind, PartKind::Message(_)) {
            attached = Some(part.depth);
        }
        attached.is_none()
    }));
    let header = message.get(..structure.parts.first()?.body_start as usize)?;

    let calendars = own.iter().filter(|part| is_calendar(part)).take(MAX_TRIED);
    let container = own.iter().find(|part| tnef::is_container(part));
    let in_container = container.and_then(|part| meeting_text(message, header, &structure.envelope, part));
    let texts = calendars
        .map(|part| calendar_text(message, part))
        .chain(in_container);

    let parts = texts.map(|text| {
        let mut calendar = calendar::mend_message(text?.as_bytes())?;
        recipient::record(&mut calendar, delivered_to);
        crate::scheduling::check_exceptions(&calendar)?;
        Ok(CalendarPart {
            method: Method::of(&calendar),
            calendar,
            from: PostHeader(header).author(),
        })
    });
    parts.min_by_key(|part| {
        part.as_ref()
            .map_or(2, |it| u8::from(it.method == Method::Publish))
    })
}

fn calendar_text(message: &[u8], part: &MimePart) -> Result<String, CalendarError> {
    let encoded = message.get(part.body_start as usize..part.body_end as usize);
    let encoded = encoded.filter(|_| part.octets() <= MAX_ENCODED_OCTETS);
    Ok(decode::text(part, encoded.ok_or(CalendarError::TooLarge)?))
}

/// The meeting in a `winmail.dat` as iCalendar; `None` if it holds something else, as most do.
fn meeting_text(
    message: &[u8],
    header: &[u8],
    envelope: &ImapEnvelope,
    part: &MimePart,
) -> Option<Result<String, CalendarError>> {
    let end = part.body_end.min(part.body_start + tnef::MAX_MEETING_BYTES);
    let container = decode::body(
        &part.encoding,
        message.get(part.body_start as usize..end as usize)?,
    );

    Some(match tnef::meeting(&container, header, envelope).transpose()? {
        Ok(calendar) => Ok(calendar.to_text()),
        Err(error) => Err(CalendarError::Syntax(format!(
            "the meeting in winmail.dat cannot be read: {error}"
        ))),
    })
}

fn is_calendar(part: &MimePart) -> bool {
    let disposition = part.disposition.as_ref();
    let name = disposition.and_then(|it| decode::parameter(&it.parameters, "filename"));
    let name = name.or_else(|| decode::parameter(&part.parameters, "name"));
    matches!(part.media.as_str(), "text/calendar" | "application/ics")
        || name.is_some_and(|name| name.to_ascii_lowercase().ends_with(".ics"))
}
