#!/usr/bin/env python3
"""Meetings of which one instance differs: tests/interop/calendars/instances.py PROGRAM [CHECK...]

The stored objects are expanded by recurring-ical-events, as a client would, and not by the server."""

import datetime
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import icalendar
import recurring_ical_events
from lib.calendar_site import ALICE, BOB, run_each_on_a_new_site
from scheduling import FAY, attendee
from server import until

WEEKLY = "DTSTART;TZID=Europe/Berlin:20900304T100000 RRULE:FREQ=WEEKLY;COUNT=3"


def calendar(*entries, method=None):
    """Each entry has its lines, with spaces between them."""
    lines = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", *([f"METHOD:{method}"] if method else [])]
    for entry in entries:
        lines += f"BEGIN:VEVENT UID:weekly DTSTAMP:20250101T000000Z SUMMARY:Weekly DURATION:PT1H {entry} END:VEVENT".split()
    return "".join(f"{line}\r\n" for line in [*lines, "END:VCALENDAR"])


def instance(day, named="10", start="10"):
    return f"RECURRENCE-ID;TZID=Europe/Berlin:209003{day}T{named}0000 DTSTART;TZID=Europe/Berlin:209003{day}T{start}0000"


def people(organizer, *attendees):
    return " ".join([f"ORGANIZER:mailto:{organizer}", *(f"ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:{it}" for it in attendees)])


def shows(site, user, *expected):
    """Waits until the user's copy has these days and hours."""

    def starts():
        text = site.copy(user, "weekly")[1]
        if not text:
            return []
        year = datetime.date(2090, 1, 1), datetime.date(2091, 1, 1)
        found = recurring_ical_events.of(icalendar.Calendar.from_ical(text)).between(*year)
        return sorted(event.start.strftime("%d %H") for event in found if event.get("status") != "CANCELLED")

    until(f"{user} has {expected}", lambda: starts() == list(expected), 60)


def a_guest_of_one_instance_is_invited_and_answers(site):
    path = site.create(ALICE, calendar(WEEKLY))
    site.put(ALICE, path, calendar(WEEKLY, f"{instance(11)} {people(ALICE, BOB, FAY)}"))
    assert site.left() == [(ALICE, "Invitation")]
    shows(site, BOB, "11 10")
    assert "SCHEDULE-STATUS=1.1" in attendee(site.copy(ALICE, "weekly")[1], FAY)

    site.answer(BOB, "weekly", "ACCEPTED")
    site.sees(ALICE, "weekly", f"PARTSTAT=ACCEPTED.*{BOB}")

    site.put(ALICE, path, calendar(WEEKLY))
    assert site.left() == [(ALICE, "Cancelled")]
    shows(site, BOB)
    shows(site, ALICE, "04 10", "11 10", "18 10")


def messages_name_an_instance_by_midnight(site):
    site.run(f"contact add {ALICE} --emails {FAY}")
    meeting = people(FAY, ALICE)
    site.receive(FAY, ALICE, calendar(f"{WEEKLY} {meeting}", method="REQUEST"))
    site.receive(FAY, ALICE, calendar(f"{instance(11, '00', '15')} {meeting} SEQUENCE:1", method="REQUEST"))
    site.receive(FAY, ALICE, calendar(f"{instance(18, '00')} {meeting} SEQUENCE:1", method="CANCEL"))
    shows(site, ALICE, "04 10", "11 15")

    site.receive(FAY, ALICE, calendar(f"{instance(11, '00', '16')} {meeting} SEQUENCE:2", method="REQUEST"))
    shows(site, ALICE, "04 10", "11 16")

    client = site.jmap()
    cards = {mail: client.call("Email/getInvitation", id=mail)["invitation"] for mail in client.call("Email/query")["ids"]}
    [mail] = [mail for mail, card in cards.items() if card["start"] == "2090-03-11T15:00:00Z"]
    client.call("Email/answerInvitation", id=mail, status="declined")
    assert site.left() == [(ALICE, "Declined")]
    entries = icalendar.Calendar.from_ical(site.copy(ALICE, "weekly")[1]).walk("VEVENT")
    assert [it.start.hour for it in entries if it["attendee"].params["partstat"] == "DECLINED"] == [16]


def a_client_and_a_reply_name_an_instance_by_midnight(site):
    meeting = people(ALICE, BOB, FAY)
    site.create(ALICE, calendar(f"{WEEKLY} {meeting}", f"{instance(11, '00', '15')} {meeting}"))
    for user in ALICE, BOB:
        shows(site, user, "04 10", "11 15", "18 10")

    answer = people(ALICE, FAY).replace("NEEDS-ACTION", "DECLINED")
    site.receive(FAY, ALICE, calendar(f"{instance(18, '00')} {answer}", method="REPLY"))
    entries = icalendar.Calendar.from_ical(site.sees(ALICE, "weekly", "DECLINED")[1]).walk("VEVENT")
    assert [it["recurrence-id"].to_ical() for it in entries if b"DECLINED" in it.to_ical()] == [b"20900318T100000"]


def an_attendee_who_is_added_to_an_instance_loses_its_exception(site):
    series = f"{WEEKLY} {people(ALICE, BOB)}"
    without = [f"{instance(day)} {people(ALICE, FAY)}" for day in (11, 18)]
    path = site.create(ALICE, calendar(series, *without))
    shows(site, BOB, "04 10")

    site.put(ALICE, path, calendar(series, f"{instance(11)} {people(ALICE, FAY, BOB)}", without[1]))
    text = site.sees(BOB, "weekly", "RECURRENCE-ID")[1]
    assert [line for line in text.split() if line.startswith("EXDATE")] == ["EXDATE;TZID=Europe/Berlin:20900318T100000"], text
    shows(site, BOB, "04 10", "11 10")


CHECKS = [
    a_guest_of_one_instance_is_invited_and_answers,
    messages_name_an_instance_by_midnight,
    a_client_and_a_reply_name_an_instance_by_midnight,
    an_attendee_who_is_added_to_an_instance_loses_its_exception,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
