#!/usr/bin/env python3
"""Invitations between users, to and from another server, to rooms, and forged ones: scheduling.py PROGRAM

Python's own packages read the mail, and dkimpy verifies its signatures."""

import base64
import concurrent.futures
import email
import email.policy
import http.client
import queue
import re
import smtplib
import socketserver
import sys
import tempfile
import threading

import dkim
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, run_checks, until

ANN, BOB, CYD, ROOM = (f"{name}@example.org" for name in ("ann", "bob", "cyd", "room"))
CAROL = "carol@acme.example"
# Mail from far.test passes DMARC if it comes from this address.
FAY, EVE, HONEST, FORGER = "fay@far.test", "eve@far.test", "192.0.2.1", "198.51.100.9"
RECORDS = {"far.test": f"v=spf1 ip4:{HONEST} ?all", "_dmarc.far.test": "v=DMARC1; p=none"}
SENT = queue.Queue()


class OtherServer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 far.test\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 Go on\r\n")
                SENT.put(b"".join(it.removeprefix(b".") for it in iter(self.rfile.readline, b".\r\n")))
            self.wfile.write(b"250 Ok\r\n")


def event(uid, organizer, *attendees, start="20900102T100000", more="", method=None):
    """An attendee is an address, or an address and its PARTSTAT."""
    lines = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", method and f"METHOD:{method}", "BEGIN:VEVENT", f"UID:{uid}"]
    lines += ["DTSTAMP:20250101T000000Z", f"DTSTART;TZID=Europe/Berlin:{start}", "DURATION:PT1H", f"SUMMARY:Café {uid}"]
    lines += [f"ORGANIZER:mailto:{organizer}"]
    for address, answer in (it if isinstance(it, tuple) else (it, "NEEDS-ACTION") for it in attendees):
        lines += [f"ATTENDEE;PARTSTAT={answer}:mailto:{address}"]
    return "".join(f"{line}\r\n" for line in lines + more.split() + ["END:VEVENT", "END:VCALENDAR"] if line)


def unfolded(text):
    return re.sub(r"\r?\n[ \t]", "", text)


def attendee(text, address):
    return re.search(rf"^ATTENDEE.*:mailto:{re.escape(address)}\r?$", text, re.M)[0]


def answered(text, address, answer):
    line = attendee(text, address)
    return text.replace(line, re.sub("PARTSTAT=[A-Z-]+", f"PARTSTAT={answer}", line))


class Scheduling(Server):
    def dav(self, user, method, path, body="", **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
        kind = "application/xml" if body.startswith("<") else "text/vcard" if "VCARD" in body else "text/calendar"
        connection = http.client.HTTPConnection("localhost", self.ports["web"], timeout=120)
        connection.request(method, path, body.encode(), {"Content-Type": kind, **headers})
        response = connection.getresponse()
        response.text = response.read().decode()
        connection.close()
        return response

    def put(self, user, path, text, status=(201, 204), **headers):
        response = self.dav(user, "PUT", path, text, **headers)
        assert response.status in status, (response.status, response.text)
        return response

    def create(self, user, text, owner=None, **more):
        path = f"/dav/calendars/{owner or user}/calendar/{re.search('UID:(.*)', text)[1].strip()}.ics"
        self.put(user, path, text, **more)
        return path

    def copy(self, user, uid):
        """Path and text of a user's event; two Nones without one."""
        query = f"""<calendar-query xmlns="urn:ietf:params:xml:ns:caldav"><prop xmlns="DAV:"><getetag/></prop><filter>
            <comp-filter name="VCALENDAR"><comp-filter name="VEVENT"><prop-filter name="UID"><text-match>{uid}</text-match>
            </prop-filter></comp-filter></comp-filter></filter></calendar-query>"""
        found = self.dav(user, "REPORT", f"/dav/calendars/{user}/calendar/", query, Depth="1")
        assert found.status == 207, found.text
        path = re.search(r">(/dav/[^<]*\.ics)<", found.text)
        return (path[1], unfolded(self.dav(user, "GET", path[1]).text)) if path else (None, None)

    def sees(self, user, uid, pattern=""):
        """Waits until a user's copy matches."""
        matching = lambda copy: copy[0] and re.search(pattern, copy[1]) and copy
        return until(f"{pattern} in {uid} of {user}", lambda: matching(self.copy(user, uid)), 60)

    def answer(self, user, uid, answer, address=None):
        path, text = self.sees(user, uid)
        self.put(user, path, answered(text, address or user, answer))

    def submit(self, user, to, text):
        """Sends a calendar as a mail program does. Returns what `trail` does."""
        with smtplib.SMTP_SSL("localhost", self.ports["submissions"], context=self.tls) as smtp:
            smtp.login(user, PASSWORD)
            smtp.mail(user), smtp.rcpt(to)
            return self.trail(*smtp.data(f"From: {user}\r\nContent-Type: text/calendar; charset=utf-8\r\n\r\n{text}".encode()))

    def receive(self, sender, to, text, client=HONEST, as_file=False):
        """Sends a mail from outside. Returns what `trail` does."""
        mail = email.message.EmailMessage(email.policy.SMTP)
        mail["From"], mail["To"], mail["Subject"] = sender, to, "Invitation"
        mail.set_content("Please come.")
        if as_file:
            mail.add_attachment(text.encode(), "application", "octet-stream", filename="invite.Ics")
        else:
            mail.add_alternative(text, "calendar", cte="quoted-printable")
        with smtplib.SMTP("127.0.0.1", self.ports["mx"]) as smtp:
            smtp.ehlo("mail.far.test")
            assert smtp.docmd(f"XCLIENT ADDR={client}")[0] == 220
            smtp.ehlo("mail.far.test")
            smtp.mail(sender), smtp.rcpt(to)
            return self.trail(*smtp.data(mail.as_bytes()))

    def trail(self, code, reply):
        """What the trail of an accepted mail says, once it is in the mailbox."""
        assert code == 250, reply
        trail = lambda: str(self.shell("trail", reply.decode().split()[-1]))
        return until("the delivery", lambda: "stored in" in (told := trail()) and told, 60)

    def sent(self):
        """The next mail to another server, and its calendar. Its signature is valid."""
        raw = SENT.get(timeout=60)
        assert dkim.verify(raw, dnsfunc=lambda name, **_: self.keys[name.decode()].encode()), raw
        mail = email.message_from_bytes(raw, policy=email.policy.default)
        (part,) = (it for it in mail.walk() if it.get_content_type() == "text/calendar")
        assert f"METHOD:{part.get_param('method')}" in part.get_content()
        return mail, unfolded(part.get_content())

    def accepted(self, subject):
        """How many messages with this in their subject were accepted."""
        return str(self.shell("find", subject)).count("'message_id'")


def colleagues_invite_answer_change_and_cancel(server):
    alias = "robert@example.org"
    server.shell("alias", "add", alias, BOB)
    text = event("one", ANN, alias, CYD, CAROL, "nobody@example.org", more="RRULE:FREQ=WEEKLY;COUNT=4")
    path = server.create(ANN, text)
    before = server.dav(ANN, "GET", path)
    assert "STATUS=1.1" in attendee(unfolded(before.text), alias)
    assert "STATUS=3.7" in attendee(unfolded(before.text), "nobody@example.org")
    server.answer(BOB, "one", "ACCEPTED", alias)
    server.sees(ANN, "one", "ACCEPTED.*robert")

    # Ann's client has not seen the answer, and Schedule-Tag has not changed.
    server.put(ANN, path, before.text.replace("Café", "Tea"), If_Schedule_Tag_Match=before.headers["Schedule-Tag"])
    own, text = server.sees(BOB, "one", "SUMMARY:Tea")
    assert "ACCEPTED" in attendee(text, alias) and "ACCEPTED" in attendee(server.copy(ANN, "one")[1], alias)
    refused = server.put(BOB, own, text.replace("T100000", "T120000"), status=[403])
    assert "allowed-attendee-scheduling-object-change" in refused.text

    server.put(BOB, own, text.replace("END:VEVENT", "EXDATE:20900109T090000Z\r\nEND:VEVENT"))
    server.sees(ANN, "one", "(?s)RECURRENCE-ID.*DECLINED[^\n]*robert|DECLINED[^\n]*robert.*RECURRENCE-ID")
    server.put(ANN, path, event("one", ANN, (alias, "ACCEPTED"), CYD, start="20900103T100000"))
    assert "NEEDS-ACTION" in attendee(server.sees(BOB, "one", "SEQUENCE:1")[1], alias)
    assert server.dav(CYD, "DELETE", server.sees(CYD, "one", "SEQUENCE:1")[0]).status == 204
    server.sees(ANN, "one", "DECLINED.*cyd")

    # A client moves it to another calendar in two steps.
    assert server.dav(ANN, "MKCALENDAR", f"/dav/calendars/{ANN}/work/").status == 201
    mails, moved = server.accepted("one"), path.replace("/calendar/", "/work/")
    server.put(ANN, moved, server.dav(ANN, "GET", path).text)
    assert server.dav(ANN, "DELETE", path).status == 204 and server.accepted("one") == mails
    assert server.dav(ANN, "DELETE", moved).status == 204
    server.sees(BOB, "one", "STATUS:CANCELLED")
    # Somebody of another tenant is a stranger.
    assert server.copy(CAROL, "one") == (None, None)


def another_server_gets_signed_mail_and_answers(server):
    alarm = "BEGIN:VALARM ACTION:AUDIO TRIGGER:-PT5M END:VALARM"
    path = server.create(ANN, event("two", ANN, FAY, EVE, more=alarm))
    mail, text = server.sent()
    assert (mail["From"], mail["Subject"]) == (ANN, "Invitation: Café two"), mail
    assert "2 January 2090, 10:00 to 11:00 (Europe/Berlin, UTC+01:00)" in mail.get_body(["plain"]).get_content()
    assert "BEGIN:VTIMEZONE" in text and "VALARM" not in text and "SCHEDULE-" not in text

    reply = lambda who: event("two", ANN, (who, "ACCEPTED"), start="20900101T000000", more="COMMENT:Gladly", method="REPLY")
    unchanged = server.copy(ANN, "two")
    assert "not proven" in server.receive(FAY, ANN, reply(FAY), FORGER)
    assert "no answer of its sender" in server.receive(EVE, ANN, reply(FAY))
    assert "not an attendee" in server.receive("mal@far.test", ANN, reply("mal@far.test"))
    assert server.copy(ANN, "two") == unchanged
    assert "answer was entered" in server.receive(FAY, ANN, reply(FAY))
    text = server.copy(ANN, "two")[1]
    assert re.search("ACCEPTED.*Gladly.*fay", text) and "20900102T100000" in text, text
    server.dav(ANN, "DELETE", path)
    assert "METHOD:CANCEL" in server.sent()[1]


def invitations_from_outside_need_a_proven_and_known_sender(server):
    def request(organizer=FAY, sequence=1, method="REQUEST", uid="three", to=BOB):
        more = f"SEQUENCE:{sequence} BEGIN:VALARM ACTION:AUDIO TRIGGER:-PT5M END:VALARM"
        return event(uid, organizer, (to, "ACCEPTED"), more=more, method=method)

    assert "not in the contacts" in server.receive(FAY, BOB, request())
    server.put(BOB, f"/dav/contacts/{BOB}/contacts/fay.vcf", f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:f\r\nFN:Fay\r\nEMAIL:FAY@F\r\n AR.TEST\r\nEND:VCARD\r\n")
    assert "not proven" in server.receive(FAY, BOB, request(), FORGER)
    assert "not an attendee" in server.receive(FAY, BOB, request(to=CYD))
    assert "was not changed" in server.receive(FAY, BOB, request().replace("END:VEVENT", ""))
    assert server.copy(BOB, "three") == (None, None)
    assert "invitation was entered" in server.receive(FAY, BOB, request(), as_file=True)
    entered = server.copy(BOB, "three")
    assert "VALARM" not in entered[1] and "NEEDS-ACTION" in attendee(entered[1], BOB)

    with smtplib.SMTP_SSL("localhost", server.ports["submissions"], context=server.tls) as smtp:
        smtp.login(BOB, PASSWORD)
        smtp.sendmail(BOB, [EVE], f"From: {BOB}\r\n\r\nHello\r\n")
    SENT.get(timeout=60)
    assert "invitation was entered" in server.receive(EVE, BOB, request(EVE, uid="written"))
    for sender, text, why in [
        (EVE, request(EVE, 2), "not the organizer"),
        (EVE, request(FAY, 2, "CANCEL"), "not the organizer"),
        (FAY, request(FAY, 0), "not newer"),
        (FAY, request(FAY, 2, "COUNTER"), "not an invitation"),
    ]:
        assert why in server.receive(sender, BOB, text), text
    assert server.copy(BOB, "three") == entered

    server.answer(BOB, "three", "TENTATIVE")
    mail, text = server.sent()
    assert mail["To"] == FAY and all(it in text for it in ("METHOD:REPLY", "TENTATIVE", "DTSTART", "SUMMARY", "SEQUENCE:1"))
    assert "cancellation was entered" in server.receive(FAY, BOB, request(FAY, 2, "CANCEL"))
    assert "STATUS:CANCELLED" in server.copy(BOB, "three")[1]

    server.shell("sieve", "put", BOB, "junk", "--activate", input='require "fileinto"; if address "from" "eve@far.test" { fileinto "Junk"; }')
    assert "it is spam" in server.receive(EVE, BOB, request(EVE, uid="junk"))


def a_room_is_booked_once(server):
    server.shell("resource", "set", ROOM, "room")

    def book(uid, user=ANN, **more):
        server.create(user, event(uid, user, ROOM, **more))
        return re.search("ACCEPTED|DECLINED", server.sees(user, uid, "ACCEPTED|DECLINED")[1])[0]

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        answers = list(pool.map(lambda n: book(f"race{n}", [ANN, BOB, CYD][n % 3], more="TRANSP:TRANSPARENT"), range(9)))
    assert sorted(answers) == ["ACCEPTED"] + ["DECLINED"] * 8, answers
    assert book("next", start="20900102T110000", more="RRULE:FREQ=DAILY") == "ACCEPTED"
    assert book("late", start="20920506T113000") == "DECLINED"
    assert book("weekly", start="20891219T093000", more="RRULE:FREQ=WEEKLY") == "DECLINED"
    server.dav(ANN, "DELETE", server.copy(ANN, "next")[0])
    server.sees(ROOM, "next", "STATUS:CANCELLED")
    # A rule that is too expensive to expand does not keep others out.
    assert book("costly", start="20910101T010000", more="RRULE:FREQ=DAILY EXRULE:FREQ=SECONDLY;COUNT=4000000000") == "DECLINED"
    # Those that it can expand share one budget: the last ones are taken to fill all of their time.
    costly = f"/dav/calendars/{CYD}/costly/"
    assert server.dav(CYD, "MKCALENDAR", costly).status == 201
    for n in range(12):
        text = event(f"costly{n}", CYD, start="20000101T000000", more="RRULE:FREQ=HOURLY;COUNT=9000000").replace("PT1H", "PT1M")
        server.put(CYD, f"{costly}{n}.ics", text)
    day = '<time-range start="20450101T000000Z" end="20450102T000000Z"/>'
    found = server.dav(CYD, "REPORT", costly, f'<free-busy-query xmlns="urn:ietf:params:xml:ns:caldav">{day}</free-busy-query>', Depth="1")
    assert "FBTYPE=BUSY:" in found.text and "FBTYPE=BUSY-TENTATIVE:" in found.text, found.text
    assert book("again", start="20920506T113000") == "ACCEPTED"
    assert "only users of its tenant" in server.receive(FAY, ROOM, event("far", FAY, ROOM, method="REQUEST"))

    def free_busy(user):
        request = f"""BEGIN:VCALENDAR VERSION:2.0 PRODID:test METHOD:REQUEST BEGIN:VFREEBUSY UID:b DTSTAMP:20250101T000000Z
            DTSTART:20900101T000000Z DTEND:20930101T000000Z ORGANIZER:mailto:{user} ATTENDEE:mailto:{ROOM} END:VFREEBUSY END:VCALENDAR"""
        found = server.dav(user, "POST", f"/dav/calendars/{user}/outbox/", "\r\n".join(request.split()) + "\r\n")
        assert found.status == 200, found.text
        return re.findall(r"(\d{8}T\d{6})Z/", found.text)

    assert (busy := free_busy(BOB)) == ["20900102T090000", "20920506T093000"], busy
    assert free_busy(CAROL) == []


def many_answers_at_once_are_all_entered(server):
    """More than may wait for one calendar."""
    guests = [f"guest{n}@far.test" for n in range(16)]
    server.create(ANN, event("many", ANN, *guests))
    server.sent()
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda it: server.receive(it, ANN, event("many", ANN, (it, "ACCEPTED"), method="REPLY")), guests))
    assert server.copy(ANN, "many")[1].count("ACCEPTED") == 16


def a_delegate_acts_for_the_owner(server):
    members = f"<group-member-set><href>/dav/principals/{CYD}/</href></group-member-set>"
    update = f'<propertyupdate xmlns="DAV:"><set><prop>{members}</prop></set></propertyupdate>'
    assert "200 OK" in server.dav(ANN, "PROPPATCH", f"/dav/principals/{ANN}/calendar-proxy-write/", update).text
    # Nobody gets mail in the name of another by naming them as organizer.
    server.create(BOB, event("posing", ANN, FAY))
    server.create(CYD, event("four", ANN, BOB, FAY), owner=ANN)
    mail, text = server.sent()
    assert (mail["From"], mail["Sender"]) == (ANN, CYD) and f'SENT-BY="mailto:{CYD}"' in text, text

    path, text = server.sees(BOB, "four")
    server.put(BOB, path, answered(text, BOB, f'DELEGATED;DELEGATED-TO="mailto:{EVE}"'))
    mail, text = server.sent()
    assert (mail["From"], mail["To"]) == (BOB, EVE) and "METHOD:REQUEST" in text
    server.sees(ANN, "four", "DELEGATED-FROM.*eve")
    assert "answer was entered" in server.receive(EVE, ANN, event("four", ANN, (EVE, "ACCEPTED"), method="REPLY"))


def sent_by_needs_the_right_to_act(server):
    def request(uid, organizer, sender):
        return event(uid, organizer, BOB, method="REQUEST").replace("ORGANIZER", f'ORGANIZER;SENT-BY="mailto:{sender}"')

    assert "not the organizer" in server.receive(FAY, BOB, request("forged", ANN, FAY))
    assert "may not write" in server.submit(ROOM, BOB, request("forged", ANN, ROOM))
    assert "invitation was entered" in server.submit(CYD, BOB, request("by-delegate", ANN, CYD))
    assert "invitation was entered" in server.receive(FAY, BOB, request("by-assistant", "boss@far.test", FAY))


def an_alias_without_identity_is_not_in_from(server):
    alias, other = "ceo@example.org", "ceo@example.net"
    server.shell("domain", "add", "example.net")
    for it in alias, other:
        server.shell("alias", "add", it, BOB)
    server.create(BOB, event("elsewhere", other, FAY), status=[403])
    path = server.create(BOB, event("alias", alias, ANN, FAY))
    mail, text = server.sent()
    assert mail["From"] == BOB and f'SENT-BY="mailto:{BOB}":mailto:{alias}' in text, (mail, text)
    server.answer(ANN, "alias", "ACCEPTED")
    server.sees(BOB, "alias", "ACCEPTED")
    server.dav(BOB, "DELETE", path)
    assert server.sent()[0]["From"] == BOB
    server.sees(ANN, "alias", "STATUS:CANCELLED")

    # A reply may come from it. Its recipient does not become a known sender.
    spammer = "spam@far.test"
    server.create(BOB, event("spam", spammer, (alias, "DECLINED")))
    assert server.sent()[0]["From"] == alias
    assert "not in the contacts" in server.receive(spammer, BOB, event("more", spammer, BOB, method="REQUEST"))


def a_task_is_assigned_and_completed(server):
    def task(user, pattern):
        listing = server.dav(user, "PROPFIND", f"/dav/calendars/{user}/tasks/", Depth="1").text
        copies = ((it, unfolded(server.dav(user, "GET", it).text)) for it in re.findall(r">(/dav/[^<]*\.ics)<", listing))
        return next((it for it in copies if re.search(pattern, it[1])), None)

    path = f"/dav/calendars/{ANN}/tasks/task.ics"
    server.put(ANN, path, event("task", ANN, BOB).replace("VEVENT", "VTODO"))
    own, text = until("the task", lambda: task(BOB, "BEGIN:VTODO"), 60)
    server.put(BOB, own, answered(text, BOB, "COMPLETED"))
    until("the answer", lambda: task(ANN, "COMPLETED.*bob"), 60)
    server.dav(ANN, "DELETE", path)
    until("the cancellation", lambda: task(BOB, "STATUS:CANCELLED"), 60)


def change_and_mail_happen_both_or_not_at_all(server):
    plain = lambda uid, *attendees: event(uid, CAROL, *attendees).replace("Café", "Atomic")
    server.shell("account", "limit", CAROL, "--size", "1B")
    server.create(CAROL, plain("full", FAY), status=[507])
    server.shell("account", "limit", CAROL, "--size", "none")
    server.shell("tenant", "limit", "acme", "--sent", "1")
    server.create(CAROL, plain("first", FAY))
    SENT.get(timeout=60)
    server.create(CAROL, plain("second", FAY), status=[429])
    server.shell("tenant", "limit", "acme", "--sent", "none")
    server.create(CAROL, plain("third", *(f"n{n}@far.test" for n in range(301))), status=[403])
    server.create(CAROL, plain("fourth", *(f"n{n}@far.test" for n in range(60))), status=[429])
    assert [uid for uid in ("full", "first", "second", "third", "fourth") if server.copy(CAROL, uid)[0]] == ["first"]
    assert server.accepted("Atomic") == 1

    # The mail fits into the quota, the event does not.
    large = event("large", FAY, CAROL, method="REQUEST", more="DESCRIPTION:" + "x" * 100_000)
    server.shell("account", "limit", CAROL, "--size", "150KiB")
    assert "was not changed: over the quota" in (told := server.receive(FAY, CAROL, large)), told
    server.shell("account", "limit", CAROL, "--size", "none")
    assert "invitation was entered" in server.receive(FAY, CAROL, large)


def main():
    other = socketserver.ThreadingTCPServer(("127.0.0.1", 0), OtherServer)
    other.daemon_threads = True
    threading.Thread(target=other.serve_forever, daemon=True).start()
    dns = serve_dns(lambda name, kind: [strings(RECORDS[name])] if kind == TXT and name in RECORDS else [])
    settings = [f"outbound.dns={dns}", "listeners.mx.xclient_from=127.0.0.0/8", "limits.sent_per_account=50"]
    settings += [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={other.server_address[1]}", "tls=none")]
    with tempfile.TemporaryDirectory() as directory:
        server = Scheduling(sys.argv[1], directory, [ANN, BOB, CYD, ROOM], *settings)
        try:
            server.shell("tenant", "add", "acme")
            server.shell("domain", "add", "acme.example", "--tenant", "acme")
            server.shell("account", "add", CAROL, input=PASSWORD + "\n")
            server.shell("domain", "key", "add", "example.org")
            records = (it for it in server.shell("domain", "dns", "example.org") if "_domainkey" in it)
            server.keys = {it.split()[0]: "".join(re.findall('"([^"]*)"', it)) for it in records}
            checks = [
                change_and_mail_happen_both_or_not_at_all,
                colleagues_invite_answer_change_and_cancel,
                another_server_gets_signed_mail_and_answers,
                invitations_from_outside_need_a_proven_and_known_sender,
                a_room_is_booked_once,
                many_answers_at_once_are_all_entered,
                a_delegate_acts_for_the_owner,
                sent_by_needs_the_right_to_act,
                an_alias_without_identity_is_not_in_from,
                a_task_is_assigned_and_completed,
            ]
            return run_checks(checks, server)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
