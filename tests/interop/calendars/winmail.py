#!/usr/bin/env python3
"""Meetings in Outlook's winmail.dat, in the calendar, the app and on a phone: tests/interop/calendars/winmail.py PROGRAM [CHECK...]

The files are built here, after MS-OXTNEF and MS-OXOCAL. Like Outlook's, they leave the subject and the people to the mail.
Needs libwbxml2-utils.
"""

import datetime
import email.message
import email.policy
import pathlib
import re
import smtplib
import struct
import sys
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from eas import Phone
from lib.calendar_site import ALICE, BOB, run_each_on_a_new_site
from lib.tnef import attribute, container, numbers, words
from scheduling import EVE, FAY, HONEST, attendee, event, unfolded
from server import PASSWORD

APPOINTMENT = uuid.UUID("00062002-0000-0000-c000-000000000046").bytes_le
MEETING = uuid.UUID("6ed8da90-450b-101b-98da-00aa003f1305").bytes_le
# The id of a property, or the set and the number of a named one.
PROPERTIES = {
    "kind": 0x001A, "author": 0x0065, "topic": 0x0070, "key": 0x007F, "role": 0x0C15, "body": 0x1000, "rtf": 0x1009,
    "address": 0x3003, "attached": 0x3701, "row_flags": 0x5FFD, "exception_start": 0x7FFB,
    "answered": (MEETING, 0x01), "id": (MEETING, 0x03), "is_exception": (MEETING, 0x0A), "time_of_series": (MEETING, 0x0E),
    "revised": (MEETING, 0x1A), "sequence": (APPOINTMENT, 0x8201), "busy": (APPOINTMENT, 0x8205), "flags": (APPOINTMENT, 0x8207),
    "location": (APPOINTMENT, 0x8208), "start": (APPOINTMENT, 0x820D), "end": (APPOINTMENT, 0x820E),
    "is_all_day": (APPOINTMENT, 0x8215), "rule": (APPOINTMENT, 0x8216), "is_recurring": (APPOINTMENT, 0x8223),
    "replaced": (APPOINTMENT, 0x8228), "proposed_start": (APPOINTMENT, 0x8250), "proposed_end": (APPOINTMENT, 0x8251),
    "is_proposal": (APPOINTMENT, 0x8257), "forbids_proposals": (APPOINTMENT, 0x825A), "zone": (APPOINTMENT, 0x825E),
}  # fmt: skip
KEY = "<key@far.test>"


class Attached(bytes):
    """The container of an attached message."""


def at(text):
    """A time of the year 2090, in which Berlin's summer time begins on 26 March."""
    return datetime.datetime.fromisoformat(f"2090-{text}")


def minutes(time):
    return (time - datetime.datetime(1601, 1, 1)) // datetime.timedelta(minutes=1)


def encoded(value):
    """The type and the bytes of a value."""
    if isinstance(value, bool):
        return 0x0B, numbers(value)
    if isinstance(value, int):
        return 0x03, numbers(value)
    if isinstance(value, datetime.datetime):
        return 0x40, struct.pack("<Q", minutes(value) * 600_000_000)

    if isinstance(value, str):
        kind, data = 0x1F, f"{value}\0".encode("utf-16-le")
    elif isinstance(value, Attached):
        kind, data = 0x0D, uuid.UUID("00020307-0000-0000-c000-000000000046").bytes_le + value
    else:
        kind, data = 0x102, value
    return kind, numbers(1, len(data)) + data + bytes(-len(data) % 4)


def properties(**values):
    """A list of properties. One whose value is None is left out."""
    found = []
    for name, value in values.items():
        if value is not None:
            kind, data = encoded(value)
            key = PROPERTIES[name]
            head = words(kind, key) if isinstance(key, int) else words(kind, 0x8000 + len(found)) + key[0] + numbers(0, key[1])
            found.append(head + data)
    return numbers(len(found)) + b"".join(found)


def global_id(data=b"0123456789abcdef", day=None):
    instance = struct.pack(">HBB", day.year, day.month, day.day) if day else bytes(4)
    return bytes.fromhex("040000008200E00074C5B7101A82E008") + instance + bytes(16) + numbers(len(data)) + data


UID = global_id().hex().upper()
BERLIN = words(0x0102, 52, 2, 23) + "W. Europe Standard Time".encode("utf-16-le") + words(0)


def winmail(old_class="MtgReq", more=b"", **values):
    """A meeting on Monday, 20 March at 10:00 in Berlin."""
    usual = {"id": global_id(), "start": at("03-20 09:00"), "end": at("03-20 10:00"), "zone": BERLIN, "topic": "Café", "busy": 1}
    usual |= {"revised": datetime.datetime(2025, 1, 1), "answered": datetime.datetime(2025, 1, 2), "key": f"{KEY}\0".encode()}
    name = attribute(0x78008, f"IPM.Microsoft Schedule.{old_class}\0".encode()) if old_class else b""
    return container(name, attribute(0x69003, properties(**usual | values)), more)


def days(times):
    return numbers(len(times), *(minutes(time) // 1440 * 1440 for time in times))


def weekly(deleted=(), moved=(), period=1, pattern=1, calendar=0):
    """Six Mondays from 10:00 to 11:00. A moved instance is its original start, its start and its title."""
    rule = words(0x3004, 0x3004, 0x200B, pattern, calendar) + numbers(0, period, 0, 2, 0x2022, 6, 1)
    rule += days([*deleted, *(it[0] for it in moved)]) + days([it[1] for it in moved])
    rule += numbers(minutes(at("03-20")), minutes(at("04-24")), 0x3006, 0x3009, 600, 660) + words(len(moved))

    short, long = [], []
    for original, start, title in moved:
        times = numbers(minutes(start), minutes(start) + 60, minutes(original))
        short.append(times + words(1, len(title) + 1, len(title)) + title.encode("cp1252", "replace"))
        long.append(numbers(4, 0, 0) + times + words(len(title)) + title.encode("utf-16-le") + numbers(0))
    return rule + b"".join(short) + numbers(0) + b"".join(long) + numbers(0)


def deliver(site, data, sender=FAY, to=ALICE, media="ms-tnef", **fields):
    """Returns the trail of the mail."""
    mail = email.message.EmailMessage(email.policy.SMTP)
    for name, value in ({"From": f"Fay <{sender}>", "To": to, "Subject": "Café", "X_MS_TNEF_Correlator": KEY} | fields).items():
        if value:
            mail[name.replace("_", "-")] = value
    mail.set_content("Please come.")
    mail.add_attachment(data, "application", media, filename="winmail.dat")
    with smtplib.SMTP("127.0.0.1", site.ports["mx"]) as smtp:
        smtp.ehlo("mail.far.test")
        assert smtp.docmd(f"XCLIENT ADDR={HONEST}")[0] == 220
        smtp.ehlo("mail.far.test")
        smtp.mail(sender)
        smtp.rcpt(to)
        return site.trail(*smtp.data(mail.as_bytes()))


def know_fay(site):
    card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:f\r\nFN:Fay\r\nEMAIL:{FAY}\r\nEND:VCARD\r\n"
    site.put(ALICE, f"/dav/contacts/{ALICE}/contacts/fay.vcf", card)


def has(text, *pieces):
    assert all(piece in text for piece in pieces), (pieces, text)


def starts(site):
    """The starts in UTC, without the year, of all instances in Alice's calendar that are not cancelled."""
    query = """<calendar-query xmlns="urn:ietf:params:xml:ns:caldav"><d:prop xmlns:d="DAV:"><calendar-data>
        <expand start="20900101T000000Z" end="20910101T000000Z"/></calendar-data></d:prop>
        <filter><comp-filter name="VCALENDAR"/></filter></calendar-query>"""
    text = site.dav(ALICE, "REPORT", f"/dav/calendars/{ALICE}/calendar/", query, Depth="1").text
    entries = [it for it in text.split("BEGIN:VEVENT")[1:] if "STATUS:CANCELLED" not in it]
    return sorted(re.search(r"DTSTART.*:2090(\d{4}(T\d\d)?)", it)[1] for it in entries)


def in_app(site, method="get", **arguments):
    """Calls a method for Alice's newest mail."""
    client = site.jmap()
    mails = client.call("Email/query", sort=[{"property": "receivedAt", "isAscending": False}])["ids"]
    return client.call(f"Email/{method}Invitation", id=mails[0], **arguments)


def on_phone(site):
    """Alice's phone, and the newest mail on it."""
    phone = Phone(site.ports["web"], ALICE, PASSWORD, "16.0")
    phone.provision()
    mails = phone.sync(phone.folder(2)).findall("Commands/Add")
    return phone, max(mails, key=lambda mail: int(mail.findtext("ServerId").split(":")[1]))


def accept_on_phone(site):
    """Accepts the newest mail, and returns the status."""
    phone, mail = on_phone(site)
    request = f"<UserResponse>1</UserResponse><CollectionId>{phone.folder(2)}</CollectionId>"
    request += f"<RequestId>{mail.findtext('ServerId')}</RequestId><SendResponse/>"
    return phone.command("MeetingResponse", f"<MeetingResponse><Request>{request}</Request></MeetingResponse>").findtext(".//Status")


def a_meeting_is_entered_answered_moved_and_cancelled(site):
    know_fay(site)
    text = rb"{\rtf1\ansi\ansicpg1252 Bring the men\'fc.}"
    rtf = numbers(len(text) + 12, len(text)) + b"MELA" + numbers(0) + text
    table = attribute(0x69004, numbers(2) + properties(address="hall@far.test", role=3) + properties(address="/o=Far/cn=x", role=1))
    request = winmail(location="Raum 会", rtf=rtf, forbids_proposals=True, more=table)
    has(deliver(site, request, Cc=EVE, Subject="[EXTERNAL] Café"), "invitation was entered")
    stored = site.copy(ALICE, UID)[1]
    has(stored, "DTSTART;TZID=Europe/Berlin:20900320T100000", "SUMMARY:Café\r", "LOCATION:Raum 会", "DESCRIPTION:Bring the menü.")
    has(stored, f"ORGANIZER;CN=Fay:mailto:{FAY}")
    has(attendee(stored, EVE) + attendee(stored, "hall@far.test"), "OPT-PARTICIPANT", "CUTYPE=RESOURCE")
    assert stored.count("ATTENDEE") == 3 and "TENTATIVE" not in stored, stored

    card = in_app(site)["invitation"]
    assert (card["calendar"], card["start"]) == ("entered", "2090-03-20T09:00:00Z"), card
    mail = on_phone(site)[1]
    shown = [mail.findtext(f".//{name}") for name in ("MessageClass", "UID", "StartTime", "DisallowNewTimeProposal")]
    assert shown == ["IPM.Schedule.Meeting.Request", UID, "2090-03-20T09:00:00.000Z", "1"], shown
    assert accept_on_phone(site) == "1"
    site.settle()
    [reply] = [email.message_from_bytes(it.text, policy=email.policy.default) for it in site.mx.taken]
    [part] = [it for it in reply.walk() if it.get_content_type() == "text/calendar"]
    has(unfolded(part.get_content()), "METHOD:REPLY", f"UID:{UID}", "PARTSTAT=ACCEPTED")

    # The class may be a property, and the topic that of the first version.
    moved = winmail(None, kind="IPM.Schedule.Meeting.Request", sequence=1, start=at("03-21 14:00"), end=at("03-21 15:00"))
    has(deliver(site, moved, Subject="Late Café", media="octet-stream"), "update was entered")
    has(site.copy(ALICE, UID)[1], "SUMMARY:Late Café")
    assert "was entered" not in deliver(site, request) and starts(site) == ["0321T14"]
    has(deliver(site, winmail("MtgCncl", sequence=2)), "cancellation was entered")
    assert starts(site) == [] and on_phone(site)[1].findtext(".//MessageClass") == "IPM.Schedule.Meeting.Canceled"


def a_series_keeps_its_clock_and_its_instances_change(site):
    know_fay(site)
    own = Attached(container(attribute(0x69003, properties(body="Only this time.", sequence=1))))
    attached = attribute(0x69002, bytes(14), 2) + attribute(0x69005, properties(exception_start=at("04-04 15:00"), attached=own), 2)
    rule = weekly([at("04-10")], [(at("04-03 10:00"), at("04-04 15:00"), "会議")])
    has(deliver(site, winmail(rule=rule, is_recurring=True, more=attached)), "invitation was entered")
    assert starts(site) == ["0320T09", "0327T08", "0404T13", "0417T08", "0424T08"], starts(site)
    has(site.copy(ALICE, UID)[1].split("BEGIN:VEVENT")[2], "SUMMARY:会議", "DESCRIPTION:Only this time.", "SEQUENCE:1")

    # A message about one instance may have the rule, too.
    one = {"id": global_id(day=at("03-27")), "replaced": at("03-27 08:00"), "start": at("03-28 06:00"), "end": at("03-28 07:00")}
    has(deliver(site, winmail(sequence=1, rule=rule, is_recurring=True, **one)), "update was entered")
    older_form = {"id": global_id(day=at("04-17")), "time_of_series": 10 << 12, "start": at("04-17 08:00"), "end": at("04-17 09:00")}
    has(deliver(site, winmail("MtgCncl", sequence=1, **older_form)), "cancellation was entered")
    assert starts(site) == ["0320T09", "0328T06", "0404T13", "0424T08"], starts(site)

    # A cancellation of an unknown instance must not cancel the series.
    has(deliver(site, winmail("MtgCncl", sequence=2, is_exception=True)), "which instance")
    assert len(starts(site)) == 4


def whole_days_keep_their_dates(site):
    know_fay(site)
    for number, (zone, hour) in enumerate([(BERLIN, "03-19 23:00"), (None, "03-19 11:00"), (None, "03-20 08:00")]):
        id = global_id(b"vCal-Uid\1\0\0\0day-%d\0" % number)
        deliver(site, winmail(id=id, zone=zone, is_all_day=True, start=at(hour), end=at(hour) + datetime.timedelta(2)))
        has(site.copy(ALICE, f"day-{number}")[1], "DTSTART;VALUE=DATE:20900320", "DTEND;VALUE=DATE:20900322")


def answers_and_proposals_reach_the_organizer(site):
    site.create(ALICE, event("ours", ALICE, FAY, start="20900320T100000"))
    ours = global_id(b"vCal-Uid\1\0\0\0ours\0")
    for old_class, answer in ("MtgRespP", "ACCEPTED"), ("MtgRespN", "DECLINED"), ("MtgRespA", "TENTATIVE"):
        has(deliver(site, winmail(old_class, id=ours, body=f"Note {answer}")), "answer was entered")
        has(attendee(site.copy(ALICE, "ours")[1], FAY), f"PARTSTAT={answer}", f"Note {answer}")

    deliver(site, winmail("MtgRespN", id=ours, is_proposal=True, proposed_start=at("03-22 12:00"), proposed_end=at("03-22 13:00")))
    has(attendee(site.copy(ALICE, "ours")[1], FAY), "DECLINED", "20900322T120000Z/20900322T130000Z")
    mail = on_phone(site)[1]
    shown = [mail.findtext(f".//{name}") for name in ("MessageClass", "StartTime")]
    assert shown == ["IPM.Schedule.Meeting.Resp.Neg", "2090-03-20T09:00:00.000Z"], shown
    assert starts(site) == ["0320T09"]


def an_answer_on_a_phone_confirms_an_update(site):
    assert "was entered" not in deliver(site, winmail(), Cc=EVE) and in_app(site)["invitation"]["calendar"] == "absent"
    assert in_app(site, "answer", status="tentative")["isSent"]

    relayed = winmail(sequence=1, author=FAY, start=at("03-21 14:00"), end=at("03-21 15:00"))
    # A phone cannot warn of a stranger, so its answer counts only if the sender is known, as another attendee is.
    deliver(site, relayed, "noreply@relay.test")
    assert accept_on_phone(site) == "2" and starts(site) == ["0320T09"]
    assert "was entered" not in deliver(site, relayed, EVE) and starts(site) == ["0320T09"]
    assert accept_on_phone(site) == "1" and starts(site) == ["0321T14"]
    has(attendee(site.copy(ALICE, UID)[1], ALICE), "PARTSTAT=ACCEPTED")


def what_would_be_a_guess_is_only_delivered(site):
    know_fay(site)
    many = [(at("03-27 10:00"), at("03-28 10:00"), "x")] * 20_000
    cases = [
        (winmail(id=None), {}, "has no id"),
        (winmail(end=at("03-20 08:00")), {}, "no valid start and end"),
        (winmail(is_recurring=True), {}, "has no rule"),
        (winmail(rule=weekly(), zone=None), {}, "no time zone"),
        (winmail(rule=weekly(period=0)), {}, "rule of the series is invalid"),
        (winmail(rule=weekly(pattern=2, calendar=8)), {}, "lunar"),
        (winmail(rule=weekly()[:-20]), {}, "cut off"),
        (winmail(rule=weekly(moved=many), body="x" * 100_000), {}, "too many changed instances"),
        (winmail(body="x" * 2_000_000), {}, "damaged or too large"),
        (winmail(more=attribute(0x69004, numbers(2**32 - 1) + numbers(0) * 5000)), {}, "damaged or too large"),
        (winmail()[:-30], {}, "damaged or too large"),
        (winmail(flags=4), {}, "does not name the organizer"),
        (winmail(), {"X_MS_TNEF_Correlator": "<other@far.test>"}, "forwarded from another mail"),
        (winmail(), {"X_MS_TNEF_Correlator": None, "References": "<first@far.test>"}, "forwarded from another mail"),
        (winmail(None, kind="IPM.Note"), {}, None),
        (b"Something else.", {}, None),
    ]
    for data, fields, reason in cases:
        trail = deliver(site, data, **fields)
        assert reason in trail if reason else "calendar" not in trail, (reason, trail)
    assert starts(site) == [] and in_app(site)["invitation"] is None
    phone, _ = on_phone(site)
    phone.keys.clear()
    classes = [it.text for it in phone.sync(phone.folder(2)).iter("MessageClass")]
    assert classes == ["IPM.Note"] * len(cases), classes

    # A large file after the meeting does no harm, nor does a gateway that removes the key.
    file = attribute(0x69002, bytes(14), 2) + attribute(0x6800F, bytes(4 << 20), 2)
    has(deliver(site, winmail(more=file), X_MS_TNEF_Correlator=None, Cc=BOB), "invitation was entered")
    assert on_phone(site)[1].findtext(".//MessageClass") == "IPM.Schedule.Meeting.Request"


CHECKS = [
    a_meeting_is_entered_answered_moved_and_cancelled,
    a_series_keeps_its_clock_and_its_instances_change,
    whole_days_keep_their_dates,
    answers_and_proposals_reach_the_organizer,
    an_answer_on_a_phone_confirms_an_update,
    what_would_be_a_guess_is_only_delivered,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
