#!/usr/bin/env python3
"""Small inputs that could cost much have a bound: tests/interop/access/budgets.py PROGRAM"""

import base64
import datetime
import pathlib
import sys
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.organisation import at, run_in_organisation
from server import until

MIB = 1 << 20


def a_few_costly_documents_are_indexed_and_stop_no_search(site):
    stream = zlib.compress(b"[" * 8_000_000)
    pdf = b"%%PDF-1.7\n1 0 obj<</Filter/FlateDecode/Length %d>>stream\n%b\nendstream endobj\n" % (len(stream), stream)
    pdf += b"2 0 obj<</Type/Page/Contents 1 0 R>>endobj\n"
    header = b"Content-Type: application/pdf\nContent-Transfer-Encoding: base64\n\n"
    client = site.imap("admin")
    client.append("INBOX", None, None, b"Subject: wanted\n\n")
    for _ in range(10):
        client.append("INBOX", None, None, header + base64.encodebytes(pdf))

    assert len(Jmap(site.ports["web"], at("admin")).call("Email/query", filter={"text": "wanted"})["ids"]) == 1
    until("the index", lambda: any(path.is_file() for path in (site.data / "search").rglob("*")), 60)


def deleted_mail_is_bounded_by_the_quota_unless_it_is_under_a_hold(site):
    site.add("held", "busy")
    site.run(f"hold add case --account {at('held')}")
    for name in "held", "busy":
        site.run(f"account limit {at(name)} --size 2MiB")
        client = site.imap(name)
        client.select()
        for number in range(18):
            assert client.append("INBOX", r"(\Deleted)", None, b"Subject: %d\n\n" % number + (b"x" * 62 + b"\n") * (MIB // 64))[0] == "OK"
            client.expunge()

    def kept(name):
        return sorted(int(row["subject"]) for row in site.run(f"mail deleted {at(name)}"))

    until("the bound", lambda: kept("busy") == list(range(3, 18)), 60)
    assert len(kept("held")) == 18


def put_hourly_event(client, uid, lines):
    start = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", f"UID:{uid}", "DTSTAMP:20270101T000000Z"]
    text = "\r\n".join([*start, "DTSTART:20270101T000000Z", "RRULE:FREQ=HOURLY", *lines, "END:VEVENT", "END:VCALENDAR", ""])
    return client.http("PUT", f"/dav/calendars/{at('admin')}/calendar/{uid}.ics", text.encode(), {"Content-Type": "text/calendar"})


def many_instances_of_a_large_event_are_listed_but_not_read_at_once(site):
    client = Jmap(site.ports["web"], at("admin"))
    attendees = [f"ATTENDEE:mailto:a{number}@outside.example" for number in range(900)]
    assert put_hourly_event(client, "large", ["LOCATION:" + "x" * 300_000, *attendees])[0] == 201
    rows = site.run(f"event list {at('admin')} --start 2027-01-01 --end 2027-12-01")
    assert len({row["instance"] for row in rows}) == len({row["start"] for row in rows}) == 334 * 24

    period = {"after": "2027-01-01T00:00:00", "before": "2027-02-01T00:00:00"}
    ids = client.call("CalendarEvent/query", filter=period, expandRecurrences=True)["ids"]
    assert len(client.call("CalendarEvent/get", ids=ids[:5], properties=["start"])["list"]) == 5
    [(name, refusal, _)] = client.calls(("CalendarEvent/get", {"ids": ids, "properties": ["start"]}))
    assert name == "error" and "ask for fewer" in refusal["description"], refusal


def an_invitation_with_too_many_exceptions_is_refused(site):
    days = (datetime.date(2027, 1, 2) + datetime.timedelta(number) for number in range(10_001))
    lines = [f"ORGANIZER:mailto:{at('admin')}", "ATTENDEE:mailto:a@outside.example", *(f"EXDATE:{day:%Y%m%d}T000000Z" for day in days)]
    status, _, text = put_hourly_event(Jmap(site.ports["web"], at("admin")), "holes", lines)
    assert status == 403 and b"split the series" in text, (status, text)


CHECKS = [
    many_instances_of_a_large_event_are_listed_but_not_read_at_once,
    an_invitation_with_too_many_exceptions_is_refused,
    a_few_costly_documents_are_indexed_and_stop_no_search,
    deleted_mail_is_bounded_by_the_quota_unless_it_is_under_a_hold,
]

if __name__ == "__main__":
    sys.exit(run_in_organisation(CHECKS, sys.argv[1]))
