"""A weekly meeting as all calendars should show it, and as iCalendar."""

import dataclasses
import datetime
import itertools
import time
import zoneinfo

import icalendar
import recurring_ical_events

ZONE = zoneinfo.ZoneInfo("Europe/Berlin")
HOUR, WEEK = datetime.timedelta(hours=1), datetime.timedelta(weeks=1)
# Summer time begins during each series.
FIRST = datetime.datetime(time.gmtime().tm_year + 1, 3, 8, 10, tzinfo=ZONE)
PERIOD = FIRST - WEEK, FIRST + 20 * WEEK
MOVED_HOURS = 3

stamps = itertools.count(int(time.time()))


def utc(moment):
    return moment.astimezone(datetime.UTC).strftime("%Y%m%dT%H%M%SZ")


@dataclasses.dataclass
class Series:
    title: str
    uid: str
    organizer: object
    # The answer of each attendee to the whole series.
    answers: dict
    first: datetime.datetime = FIRST
    count: int = 8
    moved: set = dataclasses.field(default_factory=set)
    sequence: int = 0
    # What attendees have written into their own copies.
    notes: dict = dataclasses.field(default_factory=dict)

    def original(self, number):
        return self.first + number * WEEK

    def start(self, number):
        return self.original(number) + (number in self.moved) * MOVED_HOURS * HOUR

    def until(self):
        return self.original(self.count - 1) + 5 * HOUR

    def instances(self):
        return [(self.title, self.start(number).timestamp()) for number in range(self.count)]

    def event(self, instance=None):
        event = icalendar.Event()
        start = self.first if instance is None else self.start(instance)
        values = {"uid": self.uid, "summary": self.title, "dtstart": start, "dtend": start + HOUR, "sequence": self.sequence}
        for name, value in (values | {"dtstamp": stamp(), "organizer": f"mailto:{self.organizer.address}"}).items():
            event.add(name, value)
        if instance is None:
            event.add("rrule", {"freq": "weekly", "count": self.count})
        else:
            event.add("recurrence-id", self.original(instance))
        for person, answer in self.answers.items():
            event.add("attendee", f"mailto:{person.address}", {"partstat": answer, "rsvp": "TRUE"})
        return event


def stamp():
    return datetime.datetime.fromtimestamp(next(stamps), datetime.UTC)


def calendar_of(events, prodid="test", **properties):
    calendar = icalendar.Calendar(version="2.0", prodid=prodid, **properties)
    calendar.subcomponents.extend(events)
    return calendar


def master_of(calendar):
    return next(event for event in calendar.walk("VEVENT") if "recurrence-id" not in event)


def answers_in(event):
    return {line.lower().removeprefix("mailto:"): line.params.get("partstat", "NEEDS-ACTION") for line in event.attendees}


def instances_of(events):
    found = recurring_ical_events.of(calendar_of(events)).between(*PERIOD)
    return [(str(event["summary"]), event.start.timestamp()) for event in found if event.get("status") != "CANCELLED"]
