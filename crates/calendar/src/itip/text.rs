//! Subject and text of the mail that carries a message, for people whose mail program knows no calendars.

use message::address::is_unfit;

use super::{ItipMessage, Method, Participation, declines_proposal};
use crate::{Component, Frequency, Length, Property, Rrule, When, Zones};

/// The most characters of a title, a place or a name.
const MAX_LINE: usize = 200;
/// The most characters of a description or a comment.
pub(super) const MAX_PARAGRAPH: usize = 10_000;
/// The most instances that the text of a mail lists.
const MAX_LISTED: usize = 20;

/// The beginning of a proposal's subject.
const PROPOSED: &str = "New time proposed";

/// The subject and plain text of the mail that carries a scheduling message.
#[derive(Clone, Debug)]
pub struct MailText {
    /// The subject, in one line.
    pub subject: String,
    /// The plain text, with lines that end in CRLF.
    pub body: String,
}

impl MailText {
    /// Writes the text for a message. It says what the event is, when it takes place, and in which time zone.
    pub fn of(message: &ItipMessage) -> Self {
        let (calendar, none) = (&message.calendar, Component::new("VEVENT"));
        let (main, method) = (calendar.main().unwrap_or(&none), Method::of(calendar));
        let (topic, action) = match (method, main.get("ATTENDEE").map(Participation::of)) {
            _ if declines_proposal(calendar) => (
                "Proposal declined",
                "has declined your proposal of another time for",
            ),
            (Method::Counter, Some(Participation::Accepted)) => {
                (PROPOSED, "has accepted, but proposes another time for")
            }
            (Method::Counter, Some(Participation::Declined)) => {
                (PROPOSED, "has declined, and proposes another time for")
            }
            (Method::Counter, _) => (PROPOSED, "proposes another time for"),
            (Method::Cancel, _) => ("Cancelled", "has cancelled"),
            (Method::Reply, Some(Participation::Accepted | Participation::InProcess)) => {
                ("Accepted", "has accepted")
            }
            (Method::Reply, Some(Participation::Tentative)) => ("Tentative", "has tentatively accepted"),
            (Method::Reply, Some(Participation::Declined)) => ("Declined", "has declined"),
            (Method::Reply, Some(Participation::Delegated)) => ("Delegated", "has delegated"),
            (Method::Reply, Some(Participation::Completed)) => ("Completed", "has completed"),
            (Method::Reply, _) => ("Undecided", "has not decided on"),
            _ if message.is_update => ("Updated invitation", "has changed"),
            _ => ("Invitation", "invites you to"),
        };
        let title = line(&main.text("SUMMARY").unwrap_or_else(|| "(no title)".to_owned()));
        let mut body = format!("{} {action}: {title}\r\n\r\n", message.from);
        let zones = Zones::of(calendar);
        for entry in calendar.entries().take(MAX_LISTED) {
            let is_instance = entry.get("RECURRENCE-ID").is_some();
            let label = if method == Method::Counter || declines_proposal(calendar) {
                "Proposed time"
            } else if is_instance {
                "One instance"
            } else {
                "When"
            };
            body.extend(time(entry, &zones).map(|time| format!("{label}: {time}\r\n")));
        }
        let rule = main.value("RRULE").and_then(|rule| Rrule::parse(rule).ok());
        let facts = [
            ("Repeats", rule.as_ref().map(repetition)),
            ("Where", main.text("LOCATION")),
            ("Organizer", main.get("ORGANIZER").map(person)),
        ];
        for (label, value) in facts {
            body.extend(value.map(|value| format!("{label}: {}\r\n", line(&value))));
        }
        let more = match method {
            Method::Request => main.text("DESCRIPTION"),
            _ => main.text("COMMENT"),
        };
        if let Some(more) = more {
            let more: String = more.chars().take(MAX_PARAGRAPH).collect();
            body.extend(
                ["\r\n"]
                    .into_iter()
                    .chain(more.lines().flat_map(|it| [it, "\r\n"])),
            );
        }
        Self {
            subject: format!("{topic}: {title}"),
            body,
        }
    }
}

pub(super) fn line(text: &str) -> String {
    let characters = text.chars().take(MAX_LINE);
    characters.map(|it| if is_unfit(it) { ' ' } else { it }).collect()
}

fn person(property: &Property) -> String {
    let address = property.address().unwrap_or_default();
    property
        .param("CN")
        .map_or(address.clone(), |name| format!("{name} <{address}>"))
}

/// Formats the time of an entry, such as "Monday, 4 January 2027, 10:00 to 11:00 (Europe/Berlin, UTC+01:00)".
fn time(entry: &Component, zones: &Zones) -> Option<String> {
    const DAY: &str = "%A, %-d %B %Y";
    let start = entry.when("DTSTART").or_else(|| entry.when("DUE"))?;
    let begin = zones.instant(&start);
    let length = entry.value("DURATION").and_then(Length::parse);
    let end = entry
        .when("DTEND")
        .or_else(|| entry.when("DUE"))
        .map(|end| zones.instant(&end));
    let end = end
        .or(length.map(|length| zones.after(&start, length)))
        .unwrap_or(begin);
    // The end of whole days is exclusive.
    let end = (end - i64::from(start.is_date())).max(begin);
    let (first, last) = (start.civil(), zones.at(end, &start).civil());
    let format = match start.is_date() {
        true => DAY.to_owned(),
        false => format!("{DAY}, %H:%M"),
    };
    let mut text = first.strftime(&format).to_string();
    if first.date() != last.date() {
        text += &format!(" to {}", last.strftime(&format));
    } else if first != last && !start.is_date() {
        text += &format!(" to {}", last.strftime("%H:%M"));
    }
    let zone = match &start {
        When::Date(_) => "all day".to_owned(),
        When::Floating(_) => "local time".to_owned(),
        When::Utc(_) => "UTC".to_owned(),
        When::Zoned(_, name) => {
            let minutes = (start.local() - begin) / 60;
            let sign = if minutes < 0 { '-' } else { '+' };
            format!(
                "{}, UTC{sign}{:02}:{:02}",
                line(name),
                minutes.abs() / 60,
                minutes.abs() % 60
            )
        }
    };
    Some(format!("{text} ({zone})"))
}

/// Describes a recurrence rule, such as "every 2 weeks, 10 times".
fn repetition(rule: &Rrule) -> String {
    let unit = match rule.frequency {
        Frequency::Secondly => "second",
        Frequency::Minutely => "minute",
        Frequency::Hourly => "hour",
        Frequency::Daily => "day",
        Frequency::Weekly => "week",
        Frequency::Monthly => "month",
        Frequency::Yearly => "year",
    };
    let mut text = match rule.interval {
        0 | 1 => format!("every {unit}"),
        interval => format!("every {interval} {unit}s"),
    };
    if rule.frequency == Frequency::Weekly && !rule.by_day.is_empty() {
        let days: Vec<_> = rule.by_day.iter().map(|(_, day)| format!("{day:?}")).collect();
        text += &format!(" on {}", days.join(", "));
    }
    text.extend(rule.count.map(|count| format!(", {count} times")));
    let until = rule.until.as_ref().map(When::civil);
    text.extend(until.map(|until| format!(", until {}", until.strftime("%-d %B %Y"))));
    text
}
