#!/usr/bin/env python3
"""The mail that invitations and answers send to another server, and costly rules: scheduling.py PROGRAM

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
# Mail from far.test passes DMARC if it comes from this address.
FAY, EVE, HONEST = "fay@far.test", "eve@far.test", "192.0.2.1"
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

    def receive(self, sender, to, text):
        """Sends a mail from outside. Returns what `trail` does."""
        mail = email.message.EmailMessage(email.policy.SMTP)
        mail["From"], mail["To"], mail["Subject"] = sender, to, "Invitation"
        mail.set_content("Please come.")
        mail.add_alternative(text, "calendar", cte="quoted-printable")
        with smtplib.SMTP("127.0.0.1", self.ports["mx"]) as smtp:
            smtp.ehlo("mail.far.test")
            assert smtp.docmd(f"XCLIENT ADDR={HONEST}")[0] == 220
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


def another_server_gets_signed_mail(server):
    alarm = "BEGIN:VALARM ACTION:AUDIO TRIGGER:-PT5M END:VALARM"
    path = server.create(ANN, event("two", ANN, FAY, EVE, more=alarm))
    mail, text = server.sent()
    assert (mail["From"], mail["Subject"]) == (ANN, "Invitation: Café two"), mail
    assert "2 January 2090, 10:00 to 11:00 (Europe/Berlin, UTC+01:00)" in mail.get_body(["plain"]).get_content()
    assert "BEGIN:VTIMEZONE" in text and "VALARM" not in text and "SCHEDULE-" not in text
    server.dav(ANN, "DELETE", path)
    assert "METHOD:CANCEL" in server.sent()[1]


def an_organizer_outside_gets_a_signed_answer(server):
    server.put(BOB, f"/dav/contacts/{BOB}/contacts/fay.vcf", f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:f\r\nFN:Fay\r\nEMAIL:{FAY}\r\nEND:VCARD\r\n")
    assert "invitation was entered" in server.receive(FAY, BOB, event("three", FAY, BOB, more="SEQUENCE:1", method="REQUEST"))
    server.answer(BOB, "three", "TENTATIVE")
    mail, text = server.sent()
    assert mail["To"] == FAY and all(it in text for it in ("METHOD:REPLY", "TENTATIVE", "DTSTART", "SUMMARY", "SEQUENCE:1"))


def costly_rules_do_not_block_a_room(server):
    server.shell("resource", "set", ROOM, "room")

    def book(uid, user=ANN, **more):
        server.create(user, event(uid, user, ROOM, **more))
        return re.search("ACCEPTED|DECLINED", server.sees(user, uid, "ACCEPTED|DECLINED")[1])[0]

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


def an_organizer_invites_from_its_own_alias(server):
    alias, other = "ceo@example.org", "ceo@example.net"
    server.shell("domain", "add", "example.net")
    server.keys |= {row["name"] + ".": row["value"] for row in server.shell("domain", "check", "example.net", status=1)}
    for it in alias, other:
        server.shell("alias", "add", it, BOB)
    server.create(BOB, event("elsewhere", other, FAY))
    assert server.sent()[0]["From"] == other
    path = server.create(BOB, event("alias", alias, ANN, FAY))
    mail, text = server.sent()
    assert mail["From"] == alias and "SENT-BY" not in text, (mail, text)
    server.answer(ANN, "alias", "ACCEPTED")
    server.sees(BOB, "alias", "ACCEPTED")
    server.dav(BOB, "DELETE", path)
    assert server.sent()[0]["From"] == alias
    server.sees(ANN, "alias", "STATUS:CANCELLED")

    # A reply may come from it. Its recipient does not become a known sender.
    spammer = "spam@far.test"
    server.create(BOB, event("spam", spammer, (alias, "DECLINED")))
    assert server.sent()[0]["From"] == alias
    assert "not in the contacts" in server.receive(spammer, BOB, event("more", spammer, BOB, method="REQUEST"))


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
            server.shell("domain", "key", "add", "example.org")
            records = (it for it in server.shell("domain", "dns", "example.org") if "_domainkey" in it)
            server.keys = {it.split()[0]: "".join(re.findall('"([^"]*)"', it)) for it in records}
            checks = [
                another_server_gets_signed_mail,
                an_organizer_outside_gets_a_signed_answer,
                costly_rules_do_not_block_a_room,
                many_answers_at_once_are_all_entered,
                a_delegate_acts_for_the_owner,
                an_organizer_invites_from_its_own_alias,
            ]
            return run_checks(checks, server)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
