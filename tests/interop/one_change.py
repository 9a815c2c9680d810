#!/usr/bin/env python3
"""What CalDAV, CardDAV, ActiveSync or REST writes, the others see, and nothing else changes: one_change.py PROGRAM"""

import base64
import datetime
import http.client
import json
import re
import struct
import sys
import tempfile

from eas import Phone, show
from server import PASSWORD, Server, run_checks, until

ANN, BOB, CAROL = "ann@example.org", "bob@example.org", "carol@acme.example"
INBOX, TASKS, CALENDAR, CONTACTS, NOTES = 2, 7, 8, 9, 10
VERSIONS = ("14.1", "16.1")
TEXT = "<base:BodyPreference><Type>1</Type></base:BodyPreference>"


def zone(bias, standard, daylight):
    """A TIME_ZONE_INFORMATION without names; a change is month, week and hour of a Sunday."""
    part = lambda month, week, hour, bias: bytes(64) + struct.pack("<8Hi", 0, month, 0, week, hour, 0, 0, 0, bias)
    return base64.b64encode(struct.pack("<i", bias) + part(*standard, 0) + part(*daylight, -60)).decode()


AUCKLAND = zone(-720, (4, 1, 3), (9, 5, 2))


def calendar(uid, lines, kind="VEVENT"):
    lines = f"BEGIN:VCALENDAR|VERSION:2.0|PRODID:test|BEGIN:{kind}|UID:{uid}|DTSTAMP:20250101T000000Z|{lines}|END:{kind}|END:VCALENDAR|"
    return lines.replace("|", "\r\n")


def changed_lines(before, after):
    """The lines that only one of two objects has, without time stamps."""
    lines = lambda text: {it for it in text.splitlines() if not re.match("DTSTAMP|LAST-MODIFIED|REV|SEQUENCE", it)}
    return lines(before) ^ lines(after)


def xml(page, **fields):
    return "".join(f"<{page}:{name}>{value}</{page}:{name}>" for name, value in fields.items())


class Folder:
    """A folder of a phone, with the items that it has got."""

    def __init__(self, phone, id, options=TEXT, supported=""):
        self.phone, self.id, self.items = phone, id, {}
        self.take(phone.sync(id, options=options, supported=supported))

    def take(self, answer):
        assert answer.findtext("Status") in (None, "1"), show(answer)
        for command in answer.findall("Commands/*"):
            self.items[command.findtext("ServerId")] = command.find("ApplicationData")
            if command.tag in ("Delete", "SoftDelete"):
                del self.items[command.findtext("ServerId")]
        return answer

    def sync(self, commands=""):
        return self.take(self.phone.sync(self.id, commands))

    def find(self, name, text):
        self.sync()
        return [(id, data) for id, data in self.items.items() if text in data.findtext(name, "")]

    def one(self, name, text):
        [found] = until(f"{name} {text}", lambda: self.find(name, text), 60)
        return found

    def add(self, data):
        answer = self.sync(f"<Add><ClientId>1</ClientId><ApplicationData>{data}</ApplicationData></Add>")
        assert answer.findtext("Responses/Add/Status") == "1", show(answer)
        return answer.findtext("Responses/Add/ServerId")

    def change(self, id, data, more="", status=None):
        answer = self.sync(f"<Change><ServerId>{id}</ServerId>{more}<ApplicationData>{data}</ApplicationData></Change>")
        assert answer.findtext("Responses/Change/Status") == status, show(answer)
        return answer

    def woken_by(self, action):
        self.sync()
        ping = self.phone.begin_ping([self.id])
        action()
        answer = self.phone.finish(ping)
        assert (answer.findtext("Status"), answer.findtext("Folders/Folder")) == ("2", self.id), show(answer)


class Groupware(Server):
    phones = 0

    def request(self, method, path, body, headers):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports["web"], timeout=120)
        connection.request(method, path, body.encode(), headers)
        response = connection.getresponse()
        text = response.read().decode()
        connection.close()
        assert response.status < 300, (method, path, response.status, text)
        return text

    def dav(self, method, path, body="", user=ANN):
        kind = "application/xml" if body.startswith("<") else "text/vcard" if "VCARD" in body else "text/calendar"
        login = "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
        return self.request(method, path, body, {"Authorization": login, "Content-Type": kind, "Depth": "1"})

    def stored(self, collection, text, user=ANN):
        """The unfolded objects of a collection that have a text."""
        home = f"/dav/{'contacts' if collection == 'contacts' else 'calendars'}/{user}/{collection}/"
        listed = self.dav("PROPFIND", home, '<propfind xmlns="DAV:"><prop><getetag/></prop></propfind>', user)
        objects = (self.dav("GET", path, user=user) for path in re.findall(r">(/dav/[^<]*[^/<])<", listed))
        return [it for it in (re.sub(r"\r?\n ", "", it) for it in objects) if text in it]

    def rest(self, method, path, body=None):
        headers = {"Authorization": "Bearer " + self.token, "Content-Type": "application/json"}
        answer = json.loads(self.request(method, f"/api/v1/accounts/{ANN}/{path}", json.dumps(body) if body else "", headers))
        return answer["items"] if method == "GET" else answer

    def phone(self, version="16.1", user=ANN):
        self.phones += 1
        phone = Phone(self.ports["web"], user, PASSWORD, version, f"phone{self.phones}")
        phone.provision()
        return phone

    def folder(self, kind, version="16.1", user=ANN, **options):
        phone = self.phone(version, user)
        return Folder(phone, phone.folder(kind), **options)


def an_event_keeps_what_others_do_not_know(server):
    for version in VERSIONS:
        folder, uid = server.folder(CALENDAR, version), f"event-{version}"
        lines = f"SUMMARY;LANGUAGE=de:Café {version}|DTSTART;TZID=Europe/Berlin:20300304T100000|DURATION:PT1H|X-OWN;X-P=1:x"
        lines += "|RRULE:FREQ=WEEKLY;COUNT=4|BEGIN:VALARM|ACTION:AUDIO|TRIGGER:-PT10M|X-ALARM:1|END:VALARM"
        written = calendar(uid, lines)
        folder.woken_by(lambda: server.dav("PUT", f"/dav/calendars/{ANN}/calendar/{uid}.ics", written))
        id, data = folder.one("UID", uid)
        seen = [data.findtext(it) for it in ("Subject", "StartTime", "Reminder", "Recurrence/Occurrences")]
        assert seen == [f"Café {version}", "20300304T090000Z", "10", "4"], show(data)

        answer = folder.change(id, xml("calendar", Subject=f"Tea {version}", StartTime="20300304T090000Z", Reminder=10))
        assert answer.find("Commands") is None, show(answer)
        [now] = server.stored("calendar", uid)
        assert changed_lines(written, now) == {f"SUMMARY;LANGUAGE=de:{it} {version}" for it in ("Café", "Tea")}, now

        moved = xml("calendar", StartTime="20300312T090000Z", EndTime="20300312T100000Z")
        if version == "14.1":
            exceptions = [xml("calendar", ExceptionStartTime="20300311T090000Z") + moved]
            exceptions += [xml("calendar", ExceptionStartTime="20300318T090000Z", Deleted=1)]
            folder.change(id, xml("calendar", Exceptions="".join(f"<Exception>{it}</Exception>" for it in exceptions)))
        else:
            change = f"<Change><ServerId>{id}</ServerId>{xml('base', InstanceId='20300311T090000Z')}<ApplicationData>{moved}</ApplicationData></Change>"
            answer = folder.sync(f"{change}<Delete><ServerId>{id}</ServerId>{xml('base', InstanceId='20300318T090000Z')}</Delete>")
            assert {it.text for it in answer.iter("Status")} == {"1"}, show(answer)
        rows = [it for it in server.rest("GET", "events?start=2030-03-01&end=2030-04-01") if it["title"] == f"Tea {version}"]
        assert [it["start"][:13] for it in rows] == ["2030-03-04T09", "2030-03-12T09", "2030-03-25T09"], rows

        [before] = server.stored("calendar", uid)
        folder.woken_by(lambda: server.rest("PATCH", f"events/{rows[0]['id']}", {"location": "Garden"}))
        _, data = folder.one("UID", uid)
        assert "".join(data.find("Location").itertext()) == "Garden" and len(data.find("Exceptions")) == 2, show(data)
        assert changed_lines(before, server.stored("calendar", uid)[0]) == {"LOCATION:Garden"}
        folder.sync(f"<Delete><ServerId>{id}</ServerId></Delete>")
        assert not server.stored("calendar", uid)


def a_repeated_add_makes_one_event_on_the_right_day(server):
    old, new = (server.folder(CALENDAR, version) for version in VERSIONS)
    data = xml("calendar", Timezone=AUCKLAND, AllDayEvent=1, StartTime="20300109T110000Z", EndTime="20300110T110000Z", Subject="Holiday")
    key, first = old.phone.keys[old.id], old.add(data)
    old.phone.keys[old.id] = key
    assert old.add(data.replace("Holiday", "Holiday at sea")) == first and not old.find("Subject", "Holiday")
    [stored] = server.stored("calendar", "Holiday")
    assert "DTSTART;VALUE=DATE:20300110\r\n" in stored and "at sea" in stored, stored
    assert new.one("Subject", "Holiday")[1].findtext("StartTime") == "20300110T000000Z"


def a_change_of_an_old_version_is_a_conflict(server):
    folder, path = server.folder(CALENDAR), f"/dav/calendars/{ANN}/calendar/conflict.ics"
    server.dav("PUT", path, calendar("conflict", "SUMMARY:First|DTSTART:20300501T100000Z"))
    id, _ = folder.one("UID", "conflict")
    server.dav("PUT", path, calendar("conflict", "SUMMARY:Second|DTSTART:20300501T100000Z"))
    # The phone's own later writes do not hide that, neither in an earlier request nor in the same.
    add = "<Add><ClientId>{}</ClientId><ApplicationData>" + xml("calendar", Subject="Own") + "</ApplicationData></Add>"
    own = folder.phone.sync(folder.id, add.format(1), more="<GetChanges>0</GetChanges>").findtext("Responses/Add/ServerId")
    change = f"<Change><ServerId>{id}</ServerId><ApplicationData>{xml('calendar', Subject='Third')}</ApplicationData></Change>"
    assert folder.sync(add.format(2) + change).findtext("Responses/Change/Status") == "7"
    assert folder.items[id].findtext("Subject") == "Second" and "Second" in server.dav("GET", path)
    # After a lost answer, the phone's first change is no conflict for its second.
    key = folder.phone.keys[folder.id]
    for subject in "Mine", "Mine again":
        folder.phone.keys[folder.id] = key
        folder.change(own, xml("calendar", Subject=subject))
    assert server.stored("calendar", "Mine again")
    # A change of somebody else after the phone's is one.
    [row] = [it for it in server.rest("GET", "events") if it["title"] == "Mine again"]
    server.rest("PATCH", f"events/{row['id']}", {"title": "Theirs"})
    folder.change(own, xml("calendar", Subject="Mine at last"), status="7")

    server.dav("MKCALENDAR", f"/dav/calendars/{ANN}/other/")
    other = folder.phone.folders()["other"]
    move = f"<MoveItems><Move><SrcMsgId>{id}</SrcMsgId><SrcFldId>{folder.id}</SrcFldId><DstFldId>{other}</DstFldId></Move></MoveItems>"
    moved = folder.phone.command("MoveItems", move).findtext("Response/DstMsgId")
    assert server.stored("other", "Second") and not server.stored("calendar", "Second")
    fetch = f"<ItemOperations><Fetch><Store>Mailbox</Store>{xml('airsync', CollectionId=other, ServerId=moved)}</Fetch></ItemOperations>"
    assert folder.phone.command("ItemOperations", fetch).findtext(".//Subject") == "Second"


def a_filter_leaves_out_events_that_have_ended(server):
    long_ago = f"DTSTART:{datetime.date.today() - datetime.timedelta(days=100):%Y%m%d}T100000Z"
    for uid, more in ("ended", ""), ("lasting", "|RRULE:FREQ=WEEKLY"):
        server.dav("PUT", f"/dav/calendars/{ANN}/calendar/{uid}.ics", calendar(uid, long_ago + more))
    folder = server.folder(CALENDAR, options="<FilterType>5</FilterType>")
    assert folder.find("UID", "lasting") and not folder.find("UID", "ended")


def a_contact_keeps_what_others_do_not_know(server):
    folder = server.folder(CONTACTS, supported=xml("contacts", JobTitle="", MobilePhoneNumber=""))
    card = lambda uid, lines: f"BEGIN:VCARD|VERSION:3.0|UID:{uid}|{lines}|END:VCARD|".replace("|", "\r\n")
    lines = "FN:Di Fox|N:Fox;Di;;;|TITLE:Cook|item1.TEL;TYPE=CELL,pref:1|item1.X-ABLabel:Boat|X-OWN:1|BDAY:1980-05-17"
    written = card("di", lines + "".join(f"|EMAIL:{number}@x.org" for number in range(4)))
    server.dav("PUT", f"/dav/contacts/{ANN}/contacts/group.vcf", card("group", "FN:Club|X-ADDRESSBOOKSERVER-KIND:group"))
    folder.woken_by(lambda: server.dav("PUT", f"/dav/contacts/{ANN}/contacts/di.vcf", written))
    id, data = folder.one("LastName", "Fox")
    assert len(folder.items) == 1 and data.findtext("Birthday").startswith("1980-05-17T"), show(data)

    folder.change(id, xml("contacts", MobilePhoneNumber=2, Email1Address="", Birthday="1980-05-16T22:00:00.000Z"))
    [now] = server.stored("contacts", "Fox")
    assert changed_lines(written, now) == {"TITLE:Cook", "EMAIL:0@x.org"} | {f"item1.TEL;TYPE=CELL,pref:{it}" for it in (1, 2)}, now
    # The fourth address has become the third, and the phone knows that.
    assert folder.items[id].findtext("Email3Address") == "3@x.org"

    [row] = server.rest("GET", "contacts?search=fox")
    folder.woken_by(lambda: server.rest("PATCH", f"contacts/{row['id']}", {"organization": "Inn"}))
    assert folder.one("CompanyName", "Inn")[0] == id
    folder.add(xml("contacts", FirstName="Ed", Birthday="1990-02-03T12:00:00.000Z"))
    assert "BDAY:1990-02-03\r\n" in server.stored("contacts", "FN:Ed")[0] and server.rest("GET", "contacts?search=ed")


def tasks_and_notes(server):
    tasks = server.folder(TASKS)
    written = calendar("task", "SUMMARY:Pay|DUE;VALUE=DATE:20300310|RELATED-TO:parent|PRIORITY:3", "VTODO")
    tasks.woken_by(lambda: server.dav("PUT", f"/dav/calendars/{ANN}/tasks/task.ics", written))
    id, data = tasks.one("Subject", "Pay")
    assert data.findtext("DueDate") == "2030-03-10T00:00:00.000Z", show(data)
    tasks.change(id, xml("tasks", Importance=2, Complete=1, DateCompleted="2030-03-01T10:00:00.000Z"))
    [now] = server.stored("tasks", "Pay")
    assert changed_lines(written, now) == {"STATUS:COMPLETED", "COMPLETED:20300301T100000Z", "PERCENT-COMPLETE:100"}, now
    tasks.add(xml("tasks", Subject="Call"))
    [row] = server.rest("GET", "tasks")
    tasks.woken_by(lambda: server.rest("PATCH", f"tasks/{row['id']}", {"state": "done"}))
    assert tasks.one("Subject", "Call")[1].findtext("Complete") == "1"

    notes, others = server.folder(NOTES), server.folder(NOTES, "14.1")
    others.woken_by(lambda: notes.add(xml("notes", Subject="Milk") + xml("base", Body="<Type>1</Type><Data>Two litres</Data>")))
    assert others.one("Subject", "Milk")[1].findtext("Body/Data") == "Two litres"
    assert "DESCRIPTION:Two litres" in server.stored("notes", "BEGIN:VJOURNAL")[0]


def mails(server, user, subject):
    """The mails with a subject, once the queue is empty."""
    until("an empty queue", lambda: not server.shell("queue", "list")["items"], 60)
    return [it for it in server.shell("mail", "list", user)["items"] if subject in it["subject"]]


def respond(phone, folder, id, answer, more=""):
    request = f"<Request><UserResponse>{answer}</UserResponse><CollectionId>{folder}</CollectionId><RequestId>{id}</RequestId>{more}</Request>"
    return phone.command("MeetingResponse", f"<MeetingResponse>{request}</MeetingResponse>").find("Result")


def the_organizer_gets_each_answer_once(server):
    organizers_inbox = server.folder(INBOX)
    for version in VERSIONS:
        inbox, uid = server.folder(INBOX, version, BOB), f"meeting-{version}"
        events = Folder(inbox.phone, inbox.phone.folder(CALENDAR))
        people = f"ORGANIZER:mailto:{ANN}|ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{BOB}"
        lines = f"SUMMARY:{uid}|DTSTART:20300603T100000Z|DTEND:20300603T110000Z|RRULE:FREQ=DAILY;COUNT=3|{people}"
        server.dav("PUT", f"/dav/calendars/{ANN}/calendar/{uid}.ics", calendar(uid, lines))
        id, mail = inbox.one("Subject", uid)
        assert mail.findtext("MessageClass") == "IPM.Schedule.Meeting.Request", show(mail)
        named = mail.findtext("MeetingRequest/UID") or base64.b64decode(mail.findtext("MeetingRequest/GlobalObjId"))[52:-1].decode()
        assert named == uid, show(mail)

        # The second request is a repetition.
        for _ in range(2):
            result = respond(inbox.phone, inbox.id, id, 1, "<SendResponse/>" * (version == "16.1"))
            assert result.findtext("Status") == "1", show(result)
        event, data = events.one("UID", uid)
        assert (result.findtext("CalendarId"), data.findtext("ResponseType")) == (event, "3"), show(data)
        if version == "14.1":
            assert not mails(server, ANN, uid)
            reply = calendar(uid, lines.replace("NEEDS-ACTION", "ACCEPTED")).replace("PRODID", "METHOD:REPLY\r\nPRODID")
            header = f"From: {BOB}\r\nTo: {ANN}\r\nSubject: Accepted: {uid}\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n"
            assert inbox.phone.send((header + reply).encode()) is None
        assert len(mails(server, ANN, uid)) == 1 and "PARTSTAT=ACCEPTED" in server.stored("calendar", uid)[0]
        assert organizers_inbox.one("Subject", uid)[1].findtext("MessageClass") == "IPM.Schedule.Meeting.Resp.Pos"

    comment = xml("base", Body="<Type>1</Type><Data>Away</Data>")
    result = respond(inbox.phone, events.id, event, 3, f"<InstanceId>2030-06-04T10:00:00.000Z</InstanceId><SendResponse>{comment}</SendResponse>")
    assert (result.findtext("Status"), result.findtext("CalendarId")) == ("1", None), show(result)
    assert len(mails(server, ANN, uid)) == 2
    series, instance = server.stored("calendar", uid)[0].split("BEGIN:VEVENT")[1:]
    assert "=ACCEPTED" in series and all(it in instance for it in ("RECURRENCE-ID:20300604T100000Z", "=DECLINED", "Away")), instance
    assert respond(inbox.phone, events.id, event, 2).findtext("Status") == "1" and len(mails(server, ANN, uid)) == 2
    assert respond(server.phone(user=CAROL), events.id, event, 1).findtext("Status") == "2"

    # An attendee cannot move the meeting, and the phone is told the real time.
    events.sync()
    events.change(event, xml("calendar", StartTime="20300603T090000Z"), status="7")
    server.dav("DELETE", f"/dav/calendars/{ANN}/calendar/{uid}.ics")
    inbox.one("MessageClass", "IPM.Schedule.Meeting.Canceled")


def only_from_version_16_the_server_invites(server):
    for version, count in zip(VERSIONS, (0, 1)):
        attendees = f"<Attendee><Email>{BOB}</Email><Name>Bob</Name></Attendee>"
        data = xml("calendar", Subject=f"Lunch {version}", StartTime="20300701T100000Z", EndTime="20300701T110000Z", Attendees=attendees)
        server.folder(CALENDAR, version).add(data)
        assert len(mails(server, BOB, f"Lunch {version}")) == count


def a_shared_calendar_is_read_only(server):
    server.dav("MKCALENDAR", f"/dav/calendars/{ANN}/shown/")
    server.dav("PUT", f"/dav/calendars/{ANN}/shown/a.ics", calendar("a", "SUMMARY:Secret|CLASS:PRIVATE|DTSTART:20300801T100000Z"))
    [collection] = [it for it in server.rest("GET", "collections") if it["name"] == "shown"]
    server.rest("PUT", f"collections/{collection['id']}/shares/{BOB}", {"access": "read"})
    phone = server.phone(user=BOB)
    folder = Folder(phone, phone.folders()[f"shown ({ANN})"])
    [(id, data)] = folder.items.items()
    assert "Secret" not in show(data)
    assert folder.change(id, xml("calendar", Subject="Mine"), status="7").find("Commands/Change") is not None
    assert server.stored("shown", "Secret")


def colleagues_and_their_free_time(server):
    for user in BOB, CAROL:
        busy = calendar("busy", "DTSTART:20300902T101500Z|DTEND:20300902T110000Z")
        server.dav("PUT", f"/dav/calendars/{user}/calendar/busy.ics", busy, user)
    phone, names = server.phone(), "".join(f"<To>{it}</To>" for it in ("bob", CAROL, "carol", "example"))
    times = xml("resolve", StartTime="2030-09-02T09:30:00.000Z", EndTime="2030-09-02T11:30:00.000Z")
    answer = phone.command("ResolveRecipients", f"<ResolveRecipients>{names}<Options><Availability>{times}</Availability></Options></ResolveRecipients>")
    facts = ("Status", "RecipientCount", "Recipient/Type", ".//Availability/Status", ".//MergedFreeBusy")
    assert [[it.findtext(fact) for fact in facts] for it in answer.iter("Response")] == [
        ["1", "1", "1", "1", "0220"],
        ["1", "1", "2", "163", None],
        ["4", None, None, None, None],
        ["2", "2", "1", None, None],
    ], show(answer)
    found = phone.command("Search", "<Search><Store><Name>GAL</Name><Query>example</Query></Store></Search>")
    assert [it.text for it in found.iter("EmailAddress")] == [ANN, BOB], show(found)


def main():
    with tempfile.TemporaryDirectory() as directory:
        server = Groupware(sys.argv[1], directory, [ANN, BOB])
        try:
            server.shell("tenant", "add", "acme")
            server.shell("domain", "add", "acme.example", "--tenant", "acme")
            server.shell("account", "add", CAROL, input=PASSWORD + "\n")
            server.token = server.shell("token", "add", "test", "--expires=1d", "--scope=mail:read", "--scope=mail:write")["token"]
            checks = [
                an_event_keeps_what_others_do_not_know,
                a_repeated_add_makes_one_event_on_the_right_day,
                a_change_of_an_old_version_is_a_conflict,
                a_filter_leaves_out_events_that_have_ended,
                a_contact_keeps_what_others_do_not_know,
                tasks_and_notes,
                the_organizer_gets_each_answer_once,
                only_from_version_16_the_server_invites,
                a_shared_calendar_is_read_only,
                colleagues_and_their_free_time,
            ]
            return run_checks(checks, server)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
