"""People with different calendar programs. Each invites, answers, moves an instance, splits a series and cancels it in their own way."""

import base64
import datetime
import email
import email.policy
import re
import smtplib
import struct
import uuid

import caldav
import icalendar
from eas import Phone, show
from jmap import Jmap
from meeting_series import HOUR, MOVED_HOURS, PERIOD, WEEK, ZONE, calendar_of, instances_of, master_of, stamp, utc
from server import PASSWORD
from thunderbird import Thunderbird

# The address from which the mail of other servers passes SPF.
HONEST = "192.0.2.1"


class Person:
    def __init__(self, site, address):
        self.site, self.address = site, address
        self.read_mails = 0
        # The last invitation to each whole series, by its title.
        self.invitations = {}

    def __repr__(self):
        return type(self).__name__

    def read_mail(self):
        """The method and the title of each new message."""
        found = []
        for text in self.unread():
            self.read_mails += 1
            mail = email.message_from_bytes(text, policy=email.policy.default)
            parts = [part for part in mail.walk() if part.get_content_type() == "text/calendar"]
            assert parts, mail
            message = icalendar.Calendar.from_ical(parts[0].get_content())
            event = message.walk("VEVENT")[0]
            if message["method"] == "REQUEST" and "recurrence-id" not in event:
                self.invitations[event["summary"]] = message, mail["Message-ID"], self.read_mails
            self.receive(message)
            found.append((str(message["method"]), str(event["summary"])))
        return sorted(found)

    def receive(self, message):
        """The server does this for its users."""

    def split(self, series, rest):
        self.shorten(series)
        self.invite(rest)


class User(Person):
    def __init__(self, site, name):
        super().__init__(site, f"{name}@example.org")
        site.add(name)
        self.url = f"http://127.0.0.1:{site.ports['web']}/dav/calendars/{self.address}/calendar/"
        self.calendar = caldav.DAVClient(self.url, username=self.address, password=PASSWORD).calendar(url=self.url)
        self.imap = site.imap(name)

    def unread(self):
        count = int(self.imap.select()[1][0])
        return [self.imap.fetch(str(number + 1), "BODY[]")[1][0][1] for number in range(self.read_mails, count)]

    def stored(self, series):
        return self.calendar.event_by_uid(series.uid)

    def master(self, series):
        return master_of(self.stored(series).icalendar_instance)

    def delete(self, series):
        """Deletes by CalDAV, and returns Undo."""
        event = self.stored(series)
        url, text = str(event.url), event.data
        event.delete()
        return lambda: self.put(url, text)

    def put(self, url, text):
        answer = self.calendar.client.put(url, text, {"Content-Type": "text/calendar"})
        assert answer.status in (201, 204), answer.raw

    def take_note(self, series):
        event = self.stored(series)
        master_of(event.icalendar_instance)["X-NOTE"] = series.notes[self]
        event.save()


class WithThunderbird(User):
    def __init__(self, site, name):
        super().__init__(site, name)
        self.call = Thunderbird(site.directory / "thunderbird", site.stack).call
        challenge = site.http("PROPFIND", "/dav/")[2]["WWW-Authenticate"]
        self.call("connect", self.url, re.search('realm="(.*?)"', challenge)[1], self.address, PASSWORD)

    def instances(self):
        return [tuple(it) for it in self.call("instances", *map(utc, PERIOD))]

    def invite(self, series):
        self.call("add", calendar_of([series.event()]).to_ical().decode())

    def answer(self, series, answer):
        self.call("answer", self.invitations[series.title][0].to_ical().decode(), series.uid, answer)

    def delete(self, series):
        """Deletes the series with another client, and lets Thunderbird synchronise. Otherwise its next change gets 412."""
        undo = super().delete(series)
        self.instances()
        return undo

    def move(self, series, number):
        self.call("move", series.uid, utc(series.original(number)), MOVED_HOURS)

    def shorten(self, series):
        self.call("shorten", series.uid, utc(series.until()))

    def cancel(self, series):
        self.call("remove", series.uid)


class WithPythonCaldav(User):
    def instances(self):
        return instances_of(event for stored in self.calendar.events() for event in stored.icalendar_instance.walk("VEVENT"))

    def invite(self, series):
        self.calendar.add_event(calendar_of([series.event()]).to_ical())

    def answer(self, series, answer):
        """The first time it stores the event from the mail, as Evolution does. That would replace the user's own note."""
        if series.answers[self] == "NEEDS-ACTION" and self not in series.notes:
            text = self.invitations[series.title][0].to_ical().replace(b"METHOD:REQUEST\r\n", b"")
            event = caldav.Event(self.calendar.client, parent=self.calendar, data=text)
        else:
            event = self.stored(series)
        event.change_attendee_status(self.address, partstat=answer)
        event.save()

    def move(self, series, number):
        event = self.stored(series)
        event.icalendar_instance.add_component(series.event(number))
        event.save()

    def shorten(self, series):
        event = self.stored(series)
        master_of(event.icalendar_instance)["rrule"] = icalendar.vRecur.from_ical(f"FREQ=WEEKLY;WKST=SU;UNTIL={utc(series.until())}")
        event.save()

    def cancel(self, series):
        self.stored(series).delete()


class WithSynchronizer(WithPythonCaldav):
    """Outlook with CalDav Synchronizer. As an attendee it raises SEQUENCE with every save, and mails its replies itself."""

    def save(self, series, change):
        event = self.stored(series)
        for entry in event.icalendar_instance.walk("VEVENT"):
            entry["sequence"] = icalendar.vInt(entry.get("sequence", 0) + 2)
            entry["organizer"].params["schedule-agent"] = "CLIENT"
        change(master_of(event.icalendar_instance))
        self.put(str(event.url), event.icalendar_instance.to_ical().decode())

    def take_note(self, series):
        self.save(series, lambda master: master.update({"X-NOTE": series.notes[self]}))

    def answer(self, series, answer):
        def set_answer(event):
            [own] = [line for line in event.attendees if line.lower() == f"mailto:{self.address}"]
            own.params["partstat"] = answer

        invitation = self.invitations[series.title][0]
        if not any(str(it.icalendar_component["uid"]) == series.uid for it in self.calendar.events()):
            # A stranger's invitation is only in the mail.
            self.put(f"{self.url}{uuid.uuid4()}.ics", invitation.to_ical().replace(b"METHOD:REQUEST\r\n", b"").decode())
        self.save(series, set_answer)

        reply = icalendar.Event({name: value for name, value in master_of(invitation).items() if name not in ("ATTENDEE", "DTSTAMP")})
        reply.add("dtstamp", stamp())
        reply.add("attendee", f"mailto:{self.address}", {"partstat": answer})
        mail = email.message.EmailMessage(email.policy.SMTP)
        mail["From"], mail["To"], mail["Subject"] = self.address, reply["organizer"].partition(":")[2], "My answer"
        mail.set_content(calendar_of([reply], method="REPLY").to_ical().decode(), "calendar", cte="base64", params={"method": "REPLY"})
        with smtplib.SMTP("127.0.0.1", self.site.ports["submission"], "laptop.example") as smtp:
            smtp.starttls()
            smtp.login(self.address, PASSWORD)
            smtp.send_message(mail)


class WithApp(User):
    """Makes the requests that the app makes."""

    def __init__(self, site, name):
        super().__init__(site, name)
        self.jmap = Jmap(site.ports["web"], self.address)
        cookie = site.http("POST", "/api/v1/session", {"address": self.address, "password": PASSWORD})[2]["Set-Cookie"]
        self.session = {"cookie": cookie.partition(";")[0]}

    def request(self, method, path, **body):
        status, answer, _ = self.site.http(method, f"/api/v1/accounts/{self.address}/events{path}", body or None, self.session)
        assert status < 300, answer
        return answer

    def rows(self):
        return [row for row in self.request("GET", f"?start={PERIOD[0]:%F}&end={PERIOD[1]:%F}&limit=1000")["items"] if not row["cancelled"]]

    def path(self, series):
        return "/" + next(row["id"] for row in self.rows() if row["title"] == series.title)

    def instances(self):
        return [(row["title"], datetime.datetime.fromisoformat(row["start"]).timestamp()) for row in self.rows()]

    def invite(self, series):
        times = {"start": series.first.isoformat(), "zone": ZONE.key, "repeat": f"FREQ=WEEKLY;COUNT={series.count}"}
        self.request("POST", "", title=series.title, attendees=[person.address for person in series.answers], **times)

    def answer(self, series, answer):
        [mail] = self.jmap.call("Email/query", filter={"header": ["Message-ID", self.invitations[series.title][1]]})["ids"]
        shown = self.jmap.call("Email/answerInvitation", id=mail, status=answer.lower())
        assert (shown["isSent"], shown["invitation"]["status"], shown["invitation"]["calendar"]) == (True, answer.lower(), "entered"), shown

    def move(self, series, number):
        self.request("PATCH", self.path(series), instance=series.original(number).isoformat(), start=series.start(number).isoformat())

    def split(self, series, rest):
        instance = series.original(series.count).isoformat()
        self.request("PATCH", self.path(series), instance=instance, following=True, start=rest.first.isoformat(), title=rest.title)

    def cancel(self, series):
        self.request("DELETE", self.path(series))


def elements(**values):
    return "".join(f"<calendar:{name}>{value}</calendar:{name}>" for name, value in values.items())


class WithActiveSync(User):
    BERLIN = struct.pack("<i64x8Hi64x8Hi", -60, 0, 10, 0, 5, 3, 0, 0, 0, 0, 0, 3, 0, 5, 2, 0, 0, 0, -60)

    def __init__(self, site, name):
        super().__init__(site, name)
        self.phone = Phone(site.ports["web"], self.address, PASSWORD)
        self.phone.provision()
        self.inbox, self.folder = self.phone.folder(2), self.phone.folder(8)
        self.events = {}

    def sync(self, command=""):
        answer = self.phone.sync(self.folder, command, more="<WindowSize>500</WindowSize>")
        assert all(status.text == "1" for status in answer.iterfind("Responses/*/Status")), show(answer)
        for change in answer.iterfind("Commands/*"):
            self.events[change.findtext("ServerId")] = change.find("ApplicationData")

        # The server does not send a phone its own changes, and this client does not keep them.
        if command:
            self.events.clear()
            del self.phone.keys[self.folder]
            self.sync()

    def id(self, series):
        return next(f"<ServerId>{id}</ServerId>" for id, it in self.events.items() if it and it.findtext("Subject") == series.title)

    def instances(self):
        self.sync()
        found = []
        for event in self.events.values():
            if event is None or int(event.findtext("MeetingStatus")) & 4:
                continue
            first = datetime.datetime.fromisoformat(event.findtext("StartTime")).astimezone(ZONE)
            starts = [utc(first + number * WEEK) for number in range(int(event.findtext("Recurrence/Occurrences", 99)))]
            moved = {it.findtext("InstanceId"): it.findtext("StartTime") for it in event.iterfind("Exceptions/Exception")}
            starts = [moved.get(start) or start for start in starts if start <= event.findtext("Recurrence/Until", "9")]
            found += [(event.findtext("Subject"), datetime.datetime.fromisoformat(start).timestamp()) for start in starts]
        return found

    def rule(self, series, **end):
        return elements(Recurrence=elements(Type=1, Interval=1, DayOfWeek=1 << series.first.isoweekday() % 7, **end))

    def invite(self, series):
        people = "".join(elements(Attendee=elements(Email=person.address, Name=person)) for person in series.answers)
        data = elements(Timezone=base64.b64encode(self.BERLIN).decode(), Subject=series.title, Attendees=people)
        data += elements(StartTime=utc(series.first), EndTime=utc(series.first + HOUR)) + self.rule(series, Occurrences=series.count)
        self.sync(f"<Add><ClientId>{series.uid}</ClientId><ApplicationData>{data}</ApplicationData></Add>")

    def answer(self, series, answer):
        mail = f"<CollectionId>{self.inbox}</CollectionId><RequestId>{self.inbox}:{self.invitations[series.title][2]}</RequestId>"
        choice = f"<UserResponse>{1 + ['ACCEPTED', 'TENTATIVE', 'DECLINED'].index(answer)}</UserResponse>"
        request = f"<Request>{choice}{mail}<SendResponse/></Request>"
        result = self.phone.command("MeetingResponse", f"<MeetingResponse>{request}</MeetingResponse>")
        assert result.findtext("Result/Status") == "1", show(result)

    def move(self, series, number):
        instance = f"<base:InstanceId>{utc(series.original(number))}</base:InstanceId>"
        times = elements(StartTime=utc(series.start(number)), EndTime=utc(series.start(number) + HOUR))
        self.sync(f"<Change>{self.id(series)}{instance}<ApplicationData>{times}</ApplicationData></Change>")

    def shorten(self, series):
        self.sync(f"<Change>{self.id(series)}<ApplicationData>{self.rule(series, Until=utc(series.until()))}</ApplicationData></Change>")

    def cancel(self, series):
        self.sync(f"<Delete>{self.id(series)}</Delete>")


class Outsider(Person):
    """On another server. Its calendar is what the messages have said, by RFC 5546."""

    # Whether a changed series is sent with its changed instances.
    sends_overrides = True

    def __init__(self, site, address):
        super().__init__(site, address)
        self.author = self.organizes_as = address
        self.events = {}

    def unread(self):
        return [mail.text for mail in self.site.mx.taken if {self.address, self.organizes_as} & {*mail.recipients}][self.read_mails :]

    def receive(self, message):
        for event in message.walk("VEVENT"):
            known = self.events.setdefault(event["uid"], {})
            key = event["recurrence-id"].dt.timestamp() if "recurrence-id" in event else None
            assert key not in known or event.get("sequence", 0) >= known[key].get("sequence", 0), event
            if message["method"] == "REPLY":
                [own] = [line for line in known[key].attendees if line.lower() == event["attendee"].lower()]
                own.params["partstat"] = event["attendee"].params["partstat"]
                continue
            if key is None:
                known.clear()
            known[key] = event

    def instances(self):
        return instances_of(event for known in self.events.values() for event in known.values())

    def master(self, series):
        return self.events[series.uid][None]

    def send(self, method, events, people, author):
        text = self.reword(calendar_of(events, self.PRODID, method=method).to_ical().decode().replace("\r\n ", ""))
        mail = email.message.EmailMessage(email.policy.SMTP)
        mail["From"], mail["To"], mail["Subject"] = author, [person.address for person in people], "About our meeting"
        mail["Date"], mail["Message-ID"] = email.utils.formatdate(), f"<{uuid.uuid4()}.{author}>"
        mail.set_content("Please see the calendar.")
        mail.add_alternative(text, "calendar", cte="base64", params={"method": method})
        with smtplib.SMTP("127.0.0.1", self.site.ports["mx"], "mail.far.example") as smtp:
            smtp.ehlo()
            assert smtp.docmd(f"XCLIENT ADDR={HONEST}")[0] == 220
            smtp.ehlo()
            smtp.send_message(mail)

    def publish(self, method, series, instances, **properties):
        series.sequence += 1
        events = [series.event(instance) for instance in instances]
        for event in events:
            event.update(properties)
        if not self.sends_overrides:
            events[1:] = [self.events[series.uid][series.original(number).timestamp()] for number in instances[1:]]
        self.receive(calendar_of(events, method=method))
        self.send(method, events if self.sends_overrides else events[:1], series.answers, self.author)

    def invite(self, series):
        self.publish("REQUEST", series, [None, *series.moved])

    shorten = invite

    def move(self, series, number):
        self.publish("REQUEST", series, [number])

    def cancel(self, series):
        self.publish("CANCEL", series, [None], status="CANCELLED")

    def answer(self, series, answer):
        reply = icalendar.Event({name: value for name, value in self.master(series).items() if name not in ("ATTENDEE", "DTSTAMP")})
        reply.add("dtstamp", stamp())
        reply.add("attendee", f"mailto:{self.address}", {"partstat": answer})
        self.send("REPLY", [reply], [series.organizer], self.address)


class WithOutlook(Outsider):
    PRODID = "Microsoft Exchange Server 2010"

    def reword(self, text):
        text = text.replace("Europe/Berlin", "W. Europe Standard Time").replace(":mailto:", ":MAILTO:")
        return text.replace("FREQ=WEEKLY", "FREQ=WEEKLY;INTERVAL=1;WKST=SU").replace("SUMMARY:", "SUMMARY;LANGUAGE=en-US:")


class WithGoogle(Outsider):
    """Plans in a second calendar, whose address is the organizer."""

    PRODID = "-//Google Inc//Google Calendar 70.9054//EN"
    sends_overrides = False

    def __init__(self, site, address):
        super().__init__(site, address)
        self.organizes_as = "c_123@group.calendar.example"

    def reword(self, text):
        text = text.replace(f"ORGANIZER:mailto:{self.address}", f"ORGANIZER;CN=Team:mailto:{self.organizes_as}")
        return text.replace("ATTENDEE;", "ATTENDEE;CUTYPE=INDIVIDUAL;X-NUM-GUESTS=0;")


class WithICloud(Outsider):
    PRODID = "-//caldav.icloud.com//CALDAVJ 2514B607//EN"

    def __init__(self, site, address):
        super().__init__(site, address)
        self.author, self.organizes_as = "noreply@email.cloud.example", "2_GEYDMNRQ@imip.cloud.example"

    def reword(self, text):
        return text.replace(f"ORGANIZER:mailto:{self.address}", f"ORGANIZER;EMAIL={self.address}:mailto:{self.organizes_as}")
