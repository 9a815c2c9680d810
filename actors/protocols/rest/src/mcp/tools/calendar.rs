//! The tools `list_events`, `find_free_time` and `create_event`.

use std::time::Duration;

use message::Timestamp;
use operation_schema::Problem;
use schemars::JsonSchema;
use search::readable::tidy_writing;
use serde::Deserialize;
use serde_json::{Value, json};
use store::record::assistant::ReadItem;

use super::{Tool, ToolAnswer, found::joined, position, times::Zone};
use crate::mcp::{
    answer::{ResultList, line},
    assistant::{Assistant, Page},
};

const USUAL_PERIOD: Duration = Duration::from_hours(7 * 24);
const MAX_EVENTS: usize = 100;
const USUAL_MINUTES: u32 = 30;
const MAX_FREE_PERIODS: usize = 100;
const MAX_ATTENDEES: usize = 20;

/// A row of `event list`, or the answer of `event show`.
#[derive(Deserialize)]
struct Event {
    id: String,
    start: String,
    end: String,
    title: String,
    location: Option<String>,
    answer: Option<String>,
    cancelled: bool,
    all_day: bool,
    collection: String,
}

impl Event {
    fn describe(&self) -> Value {
        // Only known values are passed on, because an organizer can write any text as the answer of an attendee.
        let answer = self.answer.as_deref().map(|answer| match answer {
            "accepted" | "tentative" | "declined" | "delegated" => answer,
            _ => "not answered",
        });
        json!({
            "id": self.id,
            "start": self.start,
            "end": self.end,
            "all_day": self.all_day.then_some(true),
            "cancelled": self.cancelled.then_some(true),
            "invitation": answer,
            "untrusted": {"title": line(&self.title), "location": self.location.as_deref().map(line)},
        })
    }
}

/// List the events in the user's calendars for a period of up to a year, the earliest first, with each occurrence of a series. An
/// event has its start, end, title and location, and for an invitation the user's answer. The end of an all-day event is the day
/// after it. If the result has `next_cursor`, more events follow.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ListEvents {
    /// The first day or time: 2027-03-01 or 2027-03-01T09:30. Default: today.
    start: Option<String>,
    /// The first day or time after the period. For a single day, give the next day. Default: 7 days after start.
    end: Option<String>,
    /// The user's time zone, such as Europe/Berlin, for start, end and the result. Default: UTC.
    time_zone: Option<String>,
    /// The value of `next_cursor` in the previous result, to get the next page. Repeat the other arguments unchanged.
    cursor: Option<String>,
}

impl Tool for ListEvents {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let zone = Zone::named(self.time_zone.as_deref())?;
        let start = match &self.start {
            Some(start) => zone.parse(start, "start")?,
            None => zone.start_of_day(assistant.now())?,
        };
        let end = match &self.end {
            Some(end) => zone.parse(end, "end")?,
            None => start + USUAL_PERIOD,
        };
        let first = position(self.cursor.as_deref())?;

        let fields = json!({
            "start": zone.show(start),
            "end": zone.show(end),
            "zone": self.time_zone,
            "limit": MAX_EVENTS,
            "after": self.cursor,
        });
        let page: Page<Event> = assistant.run("event list", fields).await?;

        let mut list = ResultList::default();
        let all_fit = page.items.iter().all(|event| list.add(event.describe()));
        let has_more = !all_fit || page.next.is_some();
        let content = json!({
            "start": zone.show(start),
            "end": zone.show(end),
            "events": list.items,
            "next_cursor": has_more.then(|| (first + list.items.len()).to_string()),
        });
        Ok(ToolAnswer {
            content,
            reads: vec![ReadItem::Events(start, end)],
        })
    }
}

/// Find the periods in which the user has no appointment, and optionally colleagues or rooms of the same organisation have none
/// either. Working hours are not known, so nights and weekends count as free: choose suitable times from the result. People whose
/// calendars cannot be seen are listed under `not_checked`, and may be busy. If the result has `next_start`, call again with that as
/// start for later periods.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct FindFreeTime {
    /// The first day or time to look at: 2027-03-01 or 2027-03-01T09:00.
    start: String,
    /// The first day or time after the period, at most a year later.
    end: String,
    /// The user's time zone, such as Europe/Berlin, for start, end and the result. Default: UTC.
    time_zone: Option<String>,
    /// The shortest free period that is of use, in minutes. Default: 30.
    minutes: Option<u32>,
    /// The addresses of up to 20 colleagues or rooms that must be free, too. The user is always included.
    #[serde(default)]
    attendees: Vec<String>,
}

/// A row of `event busy`.
#[derive(Deserialize)]
struct AttendeeTimes {
    attendee: String,
    known: bool,
    busy: Vec<BusyTime>,
}

#[derive(Deserialize)]
struct BusyTime {
    start: String,
    end: String,
}

impl Tool for FindFreeTime {
    async fn run(mut self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        if self.attendees.len() > MAX_ATTENDEES {
            return Err(
                Problem::usage(format!("expected at most {MAX_ATTENDEES} addresses")).in_field("attendees"),
            );
        }
        let zone = Zone::named(self.time_zone.as_deref())?;
        let start = zone.parse(&self.start, "start")?;
        let end = zone.parse(&self.end, "end")?;

        self.attendees.push(assistant.address.to_string());
        let fields = json!({"attendees": self.attendees, "start": zone.show(start), "end": zone.show(end), "zone": self.time_zone});
        let people: Page<AttendeeTimes> = assistant.run("event busy", fields).await?;

        let mut busy = Vec::new();
        for time in people.items.iter().flat_map(|person| &person.busy) {
            busy.push((zone.parse(&time.start, "start")?, zone.parse(&time.end, "end")?));
        }
        let shortest = Duration::from_mins(self.minutes.unwrap_or(USUAL_MINUTES).max(1).into());
        let free = gaps(busy, start, end, shortest);

        let shown = free.iter().take(MAX_FREE_PERIODS);
        let shown = shown.map(|(start, end)| json!({"start": zone.show(*start), "end": zone.show(*end)}));
        let unknown = Vec::from_iter(
            people
                .items
                .iter()
                .filter(|it| !it.known)
                .map(|it| line(&it.attendee)),
        );
        let content = json!({
            "not_checked": (!unknown.is_empty()).then_some(unknown),
            "free": Vec::from_iter(shown),
            "next_start": free.get(MAX_FREE_PERIODS).map(|(start, _)| zone.show(*start)),
        });
        Ok(ToolAnswer {
            content,
            reads: vec![ReadItem::FreeTime(start, end)],
        })
    }
}

/// The periods between `start` and `end` that no busy period overlaps, and that are long enough.
fn gaps(
    mut busy: Vec<(Timestamp, Timestamp)>,
    start: Timestamp,
    end: Timestamp,
    shortest: Duration,
) -> Vec<(Timestamp, Timestamp)> {
    busy.push((end, end));
    busy.sort_unstable();

    let mut free = Vec::new();
    let mut free_from = start;
    for (busy_from, busy_until) in busy {
        let free_until = busy_from.min(end);
        if free_until.since(free_from) >= shortest {
            free.push((free_from, free_until));
        }
        free_from = free_from.max(busy_until);
    }
    free
}

/// Add a single event to the user's own calendar. It invites nobody and sends no mail. The event goes into the default calendar or,
/// if others can see that, into another one that is private; the result names the calendar. You cannot change or delete an event
/// afterwards, and each call adds another one.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CreateEvent {
    /// One line.
    title: String,
    /// A time such as 2027-03-01T09:30, or a day such as 2027-03-01 for an all-day event.
    start: String,
    /// In the same form as start. For an all-day event, the day after its last day. Default: an hour or a day after start.
    end: Option<String>,
    /// The user's time zone, such as Europe/Berlin. Without it, a time that has no offset is in UTC.
    time_zone: Option<String>,
    /// One line.
    location: Option<String>,
    /// Notes as plain text.
    description: Option<String>,
}

/// The answer of `event add`.
#[derive(Deserialize)]
struct AddedEvent {
    id: String,
}

/// A row of `collection list`.
#[derive(Deserialize)]
struct Collection {
    id: String,
    name: String,
}

impl Tool for CreateEvent {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let collections: Vec<Collection> = assistant.list_all("collection list").await?;
        let fields = json!({
            "title": tidy_writing(&self.title),
            "start": self.start,
            "end": self.end,
            "zone": self.time_zone,
            "location": self.location.as_deref().map(tidy_writing),
            "description": self.description.as_deref().map(tidy_writing),
        });
        let added: AddedEvent = assistant.run("event add", fields).await?;

        // The times are those that were stored, so that the model notices a wrong zone.
        let fields = json!({"event": added.id, "zone": self.time_zone});
        let event: Event = assistant.run("event show", fields).await?;
        let calendar = collections.iter().find(|it| it.id == event.collection);
        Ok(ToolAnswer {
            content: joined([
                json!({"calendar": calendar.map(|it| line(&it.name))}),
                event.describe(),
            ]),
            reads: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_lie_between_overlapping_appointments() {
        let period = |(start, end)| (Timestamp::from_secs(start), Timestamp::from_secs(end));
        let busy = [(50, 60), (0, 20), (40, 70), (75, 80), (95, 200)].map(period);
        let (start, end) = period((10, 100));

        let free = gaps(busy.to_vec(), start, end, Duration::from_secs(10));

        assert_eq!(free, [(20, 40), (80, 95)].map(period));
    }
}
