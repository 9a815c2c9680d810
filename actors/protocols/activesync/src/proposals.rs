//! A user proposes another time for a meeting. In version 16.1 the times are in `MeetingResponse`. Up to 14.1 the client mails a
//! COUNTER itself.

use activesync::{Element, items::parse_time, tags::meeting};
use calendar::{
    Component, When, Zones,
    itip::{self, ProposedTime},
    recurrence_instant,
};
use groupware::{
    Collection, CollectionKind, GroupwareError, Reader, Sending,
    invitations::{CalendarPart, Participation, Rsvp},
};

use crate::{client::Client, collections::context};

const DAY: i64 = 86_400;

/// How the proposed times in `SendResponse` are passed on to the organizer.
pub(crate) enum Proposed {
    Nothing,
    /// The organizer gets a COUNTER.
    Time(ProposedTime),
    /// The organizer gets this sentence in the note of the answer, because the meeting takes no proposal.
    Sentence(String),
}

impl Proposed {
    /// Reads `SendResponse` for an event, or for one instance of it. Fails if the two times do not make a period.
    pub(crate) fn read(
        reply: &Element,
        event: &Component,
        instance: Option<i64>,
    ) -> Result<Self, GroupwareError> {
        let [start, end] = [meeting::ProposedStartTime, meeting::ProposedEndTime]
            .map(|tag| reply.text_of(tag).filter(|text| !text.is_empty()));
        if start.is_none() && end.is_none() {
            return Ok(Self::Nothing);
        }
        let period = start.and_then(parse_time).zip(end.and_then(parse_time));
        let Some((start, end)) = period.filter(|(start, end)| start < end) else {
            return Err(GroupwareError::Forbidden(
                "the proposed start and end make no period",
            ));
        };

        let main = event.main().ok_or(GroupwareError::NotFound)?;
        let is_series =
            main.get("RECURRENCE-ID").is_none() && main.get("RRULE").or(main.get("RDATE")).is_some();
        if !itip::allows_proposals(main) || (is_series && instance.is_none()) {
            let [start, end] = [start, end].map(|time| When::utc(time).civil());
            return Ok(Self::Sentence(format!("Proposed time: {start} to {end} UTC")));
        }

        // From version 16.0, the days of an all-day event begin at midnight in UTC.
        let is_all_day = main.when("DTSTART").is_some_and(|start| start.is_date());
        let time = if is_all_day && start % DAY == 0 && end % DAY == 0 {
            ProposedTime::days(start, end)
        } else {
            ProposedTime::new(start, end)
        };

        // The meeting's own time is no proposal. It is ignored, so that it does not make the response fail.
        if instance.is_none() && ProposedTime::of_message(event) == Some(time) {
            return Ok(Self::Nothing);
        }
        Ok(Self::Time(time))
    }
}

/// Enters the answer and the proposal of a COUNTER that the client has mailed into the user's own copy of the meeting, so that the
/// copy agrees with the organizer's.
pub(crate) async fn enter_sent(client: &Client, counter: CalendarPart) -> Result<(), GroupwareError> {
    let time = ProposedTime::of_message(&counter.calendar);
    let asker = client.clone();
    let found = client
        .user
        .read(move |reader| own_answer(&asker, reader, &counter));
    let (collection, name, rsvp) = found.await?;

    client
        .user
        .respond_proposing(&collection, &name, rsvp, time)
        .await?;
    Ok(())
}

/// The calendar and the name of the meeting that a COUNTER of the user is about, and the answer in it. Blocks.
fn own_answer(
    client: &Client,
    reader: &Reader<'_>,
    counter: &CalendarPart,
) -> Result<(Collection, String, Rsvp), GroupwareError> {
    let from = counter.from.as_ref().map(|from| from.to_string().to_lowercase());
    let own = context(client, None).addresses;
    let attendee = itip::proposer(&counter.calendar, from.as_deref())
        .filter(|it| it.address().is_some_and(|address| own.contains(&address)))
        .ok_or(GroupwareError::NotFound)?;
    let entry = counter.calendar.main().ok_or(GroupwareError::NotFound)?;
    let uid = entry.uid().unwrap_or_default();

    for collection in reader.collections()? {
        let is_own_calendar =
            collection.kind == CollectionKind::Calendar && collection.owner() == client.account;
        if !is_own_calendar || !collection.is_writable() {
            continue;
        }
        let Some(item) = reader.item_by_uid(&collection, &uid)? else {
            continue;
        };

        let stored = Component::parse(&reader.data(&collection, &item)?)?;
        let zones = Zones::of(&counter.calendar);
        let id = entry.when("RECURRENCE-ID");
        let rsvp = Rsvp {
            participation: match Participation::of(attendee) {
                Participation::NeedsAction => Participation::Tentative,
                answer => answer,
            },
            instance: id.map(|id| recurrence_instant(id, stored.master(), &zones)),
            comment: entry.text("COMMENT"),
            sending: Sending::Nothing,
        };
        return Ok((collection, item.name, rsvp));
    }
    Err(GroupwareError::NotFound)
}
