//! POST to the scheduling outbox, with which a client asks when the users of its tenant are busy. RFC 6638 §5

use calendar::{BusyPeriod, Component, MAX_OBJECT_SIZE, Property, TimeRange, Zones, vfreebusy};
use dav::xml::{CALDAV, Xml, href};
use groupware::{GroupwareError, scheduling::calendar_account};
use http_listener::http::Response;
use hyper::StatusCode;
use message::{AccountId, EmailAddress};

use crate::{
    access::may_schedule_for,
    call::DavCall,
    error::{self, DavError, Result},
    resource::ResourceKind,
    session::DavSession,
};

/// The most attendees in one request, and the size of the answer in bytes after which further attendees are not looked up.
const MAX_RECIPIENTS: usize = 100;
const MAX_ANSWER: usize = 4 << 20;
/// The most bytes of UID and ORGANIZER, which are repeated for each attendee.
const MAX_REPEATED: usize = 2048;

struct BusyRequest {
    range: TimeRange,
    /// A VFREEBUSY with the request's UID and ORGANIZER, which are repeated in the answer for each attendee.
    repeated: Component,
    attendees: Vec<Property>,
}

pub(crate) async fn post(mut call: DavCall) -> Result<Response> {
    let ResourceKind::Outbox(owner) = call.resource.kind else {
        return Err(DavError::WrongMethod);
    };
    if !call
        .session
        .read(move |reader| may_schedule_for(reader, owner))
        .await?
    {
        let why = "only the owner of the outbox and those who may write to the owner's calendars can use it";
        return Err(GroupwareError::Forbidden(why).into());
    }

    let (body, session) = (call.request.read(MAX_OBJECT_SIZE).await?, &call.session);
    let request = session
        .read(move |reader| parse(reader.session, owner, &body))
        .await?;
    let (mut root, mut size) = (Xml::new(CALDAV, "schedule-response"), 0);
    for attendee in &request.attendees {
        let periods = match address(attendee) {
            _ if size > MAX_ANSWER => Err(GroupwareError::TooLarge(String::new())),
            Some(address) => session.user.free_busy(&address, request.range).await,
            None => Ok(None),
        };
        let (status, data) = match periods {
            Ok(Some(periods)) => ("2.0;Success", Some(reply(session, &request, attendee, &periods))),
            Ok(None) => ("3.7;Invalid calendar user", None),
            Err(GroupwareError::Invalid(_) | GroupwareError::TooLarge(_)) => {
                ("3.10;Request entity too large", None)
            }
            Err(error) => return Err(error.into()),
        };
        size += data.as_ref().map_or(0, String::len);
        let response = Xml::new(CALDAV, "response")
            .with(Xml::new(CALDAV, "recipient").with(href(attendee.value())))
            .with(Xml::new(CALDAV, "request-status").with_text(status))
            .with_all(data.map(|data| Xml::new(CALDAV, "calendar-data").with_text(data)));
        root = root.with(response);
    }
    Ok(error::xml(StatusCode::OK, &root))
}

fn parse(session: &DavSession, owner: AccountId, body: &[u8]) -> Result<BusyRequest> {
    let refused = |condition| DavError::forbidden(Xml::new(CALDAV, condition));
    let invalid = || refused("valid-scheduling-message");
    let calendar = Component::parse(body)?;
    // A request has one VFREEBUSY. RFC 5546 §3.3.2
    let [asked] = Vec::from_iter(calendar.children("VFREEBUSY"))[..] else {
        return Err(invalid());
    };
    if !calendar.is("METHOD", "REQUEST") {
        return Err(invalid());
    }
    let organizer = asked.get("ORGANIZER").and_then(address);
    if organizer.and_then(|it| calendar_account(&session.directory, &it)) != Some(owner) {
        return Err(refused("valid-organizer"));
    }
    let zones = Zones::of(&calendar);
    let instant = |name| {
        asked
            .when(name)
            .map(|when| zones.instant(&when))
            .ok_or_else(invalid)
    };
    let (start, end) = (instant("DTSTART")?, instant("DTEND")?);
    let mut repeated = Component::new("VFREEBUSY");
    repeated.properties.extend(
        ["UID", "ORGANIZER"]
            .iter()
            .filter_map(|name| asked.get(name))
            .cloned(),
    );
    let attendees: Vec<_> = asked.all("ATTENDEE").cloned().collect();
    if start >= end || repeated.to_bytes().len() > MAX_REPEATED || attendees.is_empty() {
        return Err(invalid());
    }
    if attendees.len() > MAX_RECIPIENTS {
        return Err(refused("max-attendees-per-instance"));
    }
    Ok(BusyRequest {
        range: TimeRange { start, end },
        repeated,
        attendees,
    })
}

fn reply(session: &DavSession, request: &BusyRequest, attendee: &Property, periods: &[BusyPeriod]) -> String {
    let mut busy = vfreebusy(periods, request.range, session.now().as_secs().cast_signed());
    busy.properties
        .extend(request.repeated.properties.iter().chain([attendee]).cloned());
    let mut calendar = Component::calendar().with(Property::new("METHOD", "REPLY"));
    calendar.components.push(busy);
    calendar.to_text()
}

fn address(person: &Property) -> Option<EmailAddress> {
    EmailAddress::parse_utf8(&person.address()?).ok()
}
