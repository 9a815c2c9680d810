#!/usr/bin/env python3
"""Restricted app passwords in CalDAV, CardDAV and WebDAV: tests/interop/restrictions/restricted_dav.py PROGRAM

Every check has its own account, with a private event, a card and a file.
"""

import imaplib
import itertools
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import caldav
from server import PASSWORD, Server, run_checks, until
from webdav import Dav, card, document, event, in_range, lines, prop

COLLEAGUE = "colleague@example.org"
STRANGER = "stranger@example.org"
LOCK = document("d:lockinfo", "<d:lockscope><d:exclusive/></d:lockscope><d:locktype><d:write/></d:locktype>")


class Account:
    numbers = itertools.count()

    def __init__(self, server, is_filled=True):
        self.server, self.user = server, f"user{next(self.numbers)}@example.org"
        server.shell("account", "add", self.user, input=PASSWORD + "\n")
        server.shell("account", "limit", self.user, "--size", "10MiB")
        self.owner = owner = Dav(server, self.user)
        if is_filled:
            owner("PUT", owner.calendar + "a.ics", event("a", "SUMMARY:Dentist", "CLASS:PRIVATE"), 201)
            owner("PUT", owner.book + "a.vcf", card("a", "Plumber"), 201)
            owner("PUT", owner.files + "a.txt", "Diary", 201)

    def client(self, options):
        added = self.server.shell("account", "app-password", "add", self.user, f"program{next(self.numbers)}", *options.split())
        return Dav(self.server, self.user, password=added["app_password"])

    def mail(self):
        """The text of the INBOX."""
        with imaplib.IMAP4_SSL("localhost", self.server.ports["imaps"], ssl_context=self.server.tls, timeout=60) as client:
            client.login(self.user, PASSWORD)
            client.select()
            return b"".join(part[1] for part in client.fetch("1:*", "BODY.PEEK[]")[1] if isinstance(part, tuple)).decode()


def meeting(uid, organizer, attendee, start="20900107T090000Z"):
    people = [f"ORGANIZER:mailto:{organizer}", f"ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:{attendee}"]
    return event(uid, f"SUMMARY:{uid}", *people, start=start)


def the_default_is_no_access(server):
    account = Account(server)
    for options in ["--read-only", "--folder INBOX", "--drafts", f"--send-from {account.user}"]:
        client = account.client(options)
        for path in ["/dav/", client.principal, client.calendar + "a.ics", client.book + "a.vcf", client.files + "a.txt"]:
            for method in ["PROPFIND", "GET", "PUT", "DELETE"]:
                client(method, path, status=403)


def a_hidden_collection_answers_like_a_missing_one(server):
    account = Account(server)
    owner = account.owner
    calendars, contacts = account.client("--calendars write"), account.client("--contacts write")
    cases = [
        (calendars, owner.book, owner.contacts + "missing/", "a.vcf"),
        (contacts, owner.calendar, owner.calendars + "missing/", "a.ics"),
        (calendars, owner.files, "/dav/files/missing@example.org/", "a.txt"),
        (contacts, owner.files, "/dav/files/missing@example.org/", "a.txt"),
        (calendars, f"/dav/principals/{STRANGER}/", "/dav/principals/missing@example.org/", "calendar-proxy-read/"),
    ]
    methods = "OPTIONS GET PROPFIND PROPPATCH REPORT PUT DELETE COPY MOVE MKCOL MKCALENDAR LOCK UNLOCK ACL POST".split()
    for (client, hidden, missing, member), method in itertools.product(cases, methods):
        for name in ["", member]:
            answers = [client(method, hidden + name), client(method, missing + name)]
            assert len({(it.status, it.text, it.headers["allow"]) for it in answers}) == 1, (method, hidden + name)

    assert calendars.find(owner.contacts, "d:displayname", 1).members(404) == [account.user]
    assert calendars.find("/dav/files/", "d:resourcetype", 1).members() == ["files"]
    named = f"{prop('r:address-data')}<d:href>{owner.book}a.vcf</d:href>"
    assert calendars.report(owner.calendar, "c:calendar-multiget", named).members(404) == ["a.vcf"]
    assert "Plumber" in owner("GET", owner.book + "a.vcf", status=200).text


def reading_changes_nothing(server):
    account = Account(server)
    client = account.client("--calendars read --contacts read")

    assert "Dentist" in client("GET", client.calendar, status=200).text
    query = prop("c:calendar-data") + in_range("20300101T000000Z", "20310101T000000Z")
    assert "Dentist" in client.report(client.calendar, "c:calendar-query", query).text
    assert "Plumber" in client.sync(client.book, names="r:address-data").text
    found = client.find(client.calendar, "d:current-user-privilege-set d:displayname")
    assert found.names("d:privilege") == {"read", "read-current-user-privilege-set", "read-free-busy"}
    assert found.texts("d:displayname") == ["Calendar"]

    for collection, name, new in [(client.calendar, "a.ics", event("a")), (client.book, "a.vcf", card("a", "Other"))]:
        before = account.owner.sync(collection).text
        client("PUT", collection + name, new, 403)
        client("PUT", collection + "new", new.replace("UID:a", "UID:new"), 403)
        client("DELETE", collection + name, status=403)
        client("MOVE", collection + name, status=403, Destination=collection + "moved")
        client("COPY", collection + name, status=403, Destination=collection + "copied")
        assert account.owner.sync(collection).text == before


def writing_changes_only_items(server):
    account = Account(server)
    owner = account.owner
    work = owner.calendars + "work/"
    owner("MKCALENDAR", work, status=201)
    client = account.client("--calendars write --contacts write")

    client("PUT", client.calendar + "a.ics", event("a", "SUMMARY:Doctor", "CLASS:PRIVATE"), 204)
    client("MOVE", client.calendar + "a.ics", status=201, Destination=work + "a.ics")
    client("PUT", client.book + "b.vcf", card("b", "Baker"), 201)
    client("DELETE", client.book + "a.vcf", status=204)
    assert owner.find(owner.book, "d:getetag", 1).members() == ["b.vcf"]

    client("MKCALENDAR", client.calendars + "new/", status=403)
    client("DELETE", work, status=403)
    client("LOCK", work + "a.ics", LOCK, 403)
    client.share(work, f"/dav/principals/{COLLEAGUE}/", "d:read", 403)
    colleague = f"<d:href>/dav/principals/{COLLEAGUE}/</d:href>"
    patches = [
        (work, "<d:displayname>Other</d:displayname>"),
        (work + "a.ics", f'<link xmlns="urn:angarium">{"x" * 32}</link>'),
        (client.principal + "calendar-proxy-write/", f"<d:group-member-set>{colleague}</d:group-member-set>"),
        (client.calendars + "inbox/", f"<c:schedule-default-calendar-URL><d:href>{work}</d:href></c:schedule-default-calendar-URL>"),
    ]
    for path, change in patches:
        assert client.patch(path, change).members(403), path
    assert "Doctor" in owner("GET", work + "a.ics", status=200).text


def push_is_refused(server):
    account = Account(server)
    client = account.client("--calendars write")
    assert account.owner.find(client.calendar, "p:transports").all("p:web-push")
    assert not client.find(client.calendar, "p:transports").all("p:web-push")

    assert "restricted password" in client("POST", client.calendar, document("p:push-register"), 403).text
    client("DELETE", "/dav/push/collection/subscription", status=403)


def shares_quota_and_people_are_withheld(server):
    account = Account(server)
    owner = account.owner
    owner.share(owner.calendar, f"/dav/principals/{COLLEAGUE}/", "d:read")
    client = account.client("--calendars write")

    for path in [owner.calendar, owner.calendars]:
        for name in ["d:acl", "d:quota-used-bytes", "d:quota-available-bytes"]:
            assert owner.find(path, name).members() and not client.find(path, name).members(), (path, name)
    assert owner.find(owner.principal + "calendar-proxy-read/", "d:group-member-set").all("d:group-member-set/d:href")
    for level in ["read", "write"]:
        assert not client.find(f"{owner.principal}calendar-proxy-{level}/", "d:group-member-set").all("d:group-member-set/d:href")

    search = f"<d:property-search>{prop('d:displayname')}<d:match>e</d:match></d:property-search>{prop('d:displayname')}"
    assert STRANGER in owner("REPORT", "/dav/principals/", document("d:principal-property-search", search), 207).text
    client("REPORT", "/dav/principals/", document("d:principal-property-search", search), 403)
    client("REPORT", owner.calendar, document("d:acl-principal-prop-set"), 403)
    assert not account.client("--contacts read").find(owner.principal, "c:calendar-user-address-set").members()


def a_share_keeps_the_lower_level(server):
    account, colleague = Account(server), Account(server)
    colleague.owner.share(colleague.owner.calendar, account.owner.principal, "d:read d:write")
    colleague.owner.share(colleague.owner.book, account.owner.principal, "d:read")
    reader, writer = account.client("--calendars read"), account.client("--calendars write --contacts write")
    calendar = f"{reader.calendars}{colleague.user}~calendar/"

    assert "Dentist" not in reader("GET", calendar + "a.ics", status=200).text
    reader.find(colleague.owner.principal, "d:displayname")
    reader("PUT", calendar + "b.ics", event("b"), 403)
    writer("PUT", calendar + "b.ics", event("b"), 201)
    writer("PUT", f"{writer.contacts}{colleague.user}~contacts/b.vcf", card("b", "Baker"), 403)

    # For the account, this would give up the share.
    writer("DELETE", calendar, status=403)
    account.owner("GET", calendar + "b.ics", status=200)


def invitations_count_as_sending(server):
    account, guest = Account(server), Account(server)
    calendar = account.owner.calendar
    server.shell("alias", "add", "sales@example.org", account.user)
    silent = account.client("--calendars write")
    as_sales = account.client("--calendars write --send-from sales@example.org")
    sender = account.client(f"--calendars write --send-from {account.user}")

    for client in [silent, as_sales]:
        client("PUT", calendar + "refused.ics", meeting("refused", account.user, guest.user), 403)
    silent("PUT", calendar + "refused.ics", meeting("refused", account.user, guest.user, start="20010107T090000Z"), 403)
    silent("PUT", calendar + "refused.ics", event("refused", f"ATTENDEE:mailto:{guest.user}"), 403)
    account.owner("GET", calendar + "refused.ics", status=404)

    sender("PUT", calendar + "sent.ics", meeting("sent", account.user, guest.user), 201)
    until("the invitation", lambda: "UID:sent" in guest.mail())
    assert "refused" not in guest.mail()

    stored = silent("GET", calendar + "sent.ics", status=200).text
    silent("PUT", calendar + "sent.ics", stored.replace("SUMMARY:sent", "SUMMARY:other"), 403)
    silent("DELETE", calendar + "sent.ics", status=403)
    alarm = lines("BEGIN:VALARM", "ACTION:DISPLAY", "DESCRIPTION:Soon", "TRIGGER:-PT5M", "END:VALARM")
    silent("PUT", calendar + "sent.ics", stored.replace("END:VEVENT", alarm + "END:VEVENT"), 204)


def answers_count_as_sending(server):
    organizer, account = Account(server), Account(server, is_filled=False)
    organizer.owner("PUT", organizer.owner.calendar + "lunch.ics", meeting("lunch", organizer.user, account.user), 201)
    [name] = until("the invitation", lambda: account.owner.find(account.owner.calendar, "d:getetag", 1).members())
    path = account.owner.calendar + name
    silent = account.client("--calendars write")
    invitation = silent("GET", path, status=200).text
    accepted = invitation.replace("\r\n ", "").replace("NEEDS-ACTION", "ACCEPTED")

    silent("PUT", path, accepted, 403)
    # As from a client that has not synchronised yet.
    silent("PUT", account.owner.calendar + "early.ics", accepted, 403)
    silent("DELETE", path, status=403)
    assert account.owner("GET", path, status=200).text == invitation

    account.client(f"--calendars write --send-from {account.user}")("PUT", path, accepted, 204)
    until("the answer", lambda: "METHOD:REPLY" in organizer.mail())
    assert organizer.mail().count("METHOD:REPLY") == 1


def the_owner_is_not_made_to_send(server):
    account = Account(server)
    owner, calendar = account.owner, account.owner.calendar
    scan = f"scan-{account.user}"
    server.shell("alias", "add", scan, account.user)
    silent, scanner = account.client("--calendars write"), account.client(f"--calendars write --send-from {scan}")
    past = "20010107T090000Z"

    owner("PUT", calendar + "lunch.ics", meeting("lunch", COLLEAGUE, account.user), 201)
    for client in [silent, scanner]:
        client("PUT", calendar + "lunch.ics", meeting("lunch", STRANGER, account.user), 403)
        client("PUT", calendar + "new.ics", meeting("new", STRANGER, account.user), 403)
        client("PUT", calendar + "new.ics", meeting("new", account.user, STRANGER, start=past), 403)
        client("PUT", calendar + "new.ics", event("new", f"ATTENDEE:mailto:{STRANGER}"), 403)
    assert STRANGER not in owner("GET", calendar + "lunch.ics", status=200).text

    scanner("PUT", calendar + "new.ics", meeting("new", scan, STRANGER, start=past), 201)
    scanner("PUT", calendar + "new.ics", meeting("new", account.user, STRANGER, start=past), 403)


def each_instance_keeps_its_guests(server):
    account = Account(server)
    owner, path = account.owner, account.owner.calendar + "daily.ics"
    silent = account.client("--calendars write")
    organizer, guest = f"ORGANIZER:mailto:{account.user}", f"ATTENDEE:mailto:{STRANGER}"

    def series(of_series, of_instance):
        times = ["DTSTAMP:20010101T000000Z", "RECURRENCE-ID:20010108T090000Z", "DTSTART:20010108T090000Z"]
        instance = ["END:VEVENT", "BEGIN:VEVENT", "UID:daily", *times, organizer, *of_instance]
        return event("daily", "RRULE:FREQ=DAILY;COUNT=3", organizer, *of_series, *instance, start="20010107T090000Z")

    owner("PUT", path, series([], [guest]), 201)
    silent("PUT", path, series([guest], [guest]), 403)
    silent("PUT", path, series([], [guest.replace("ATTENDEE", "ATTENDEE;SCHEDULE-AGENT=NONE")]), 403)
    silent("PUT", path, series([], [guest, "LOCATION:Yard"]), 204)


def python_caldav_works_on_a_new_account(server):
    account = Account(server, is_filled=False)

    def calendar_of(options):
        url = f"http://127.0.0.1:{server.ports['web']}/dav/"
        principal = caldav.DAVClient(url, username=account.user, password=account.client(options).password).principal()
        return next(it for it in principal.calendars() if str(it.url).endswith("/calendar/"))

    reading = calendar_of("--calendars read")
    calendar_of("--calendars write").save_event(event("new", "SUMMARY:Walk"))
    assert ["Walk" in it.data for it in reading.events()] == [True]


CHECKS = [
    the_default_is_no_access,
    a_hidden_collection_answers_like_a_missing_one,
    reading_changes_nothing,
    writing_changes_only_items,
    push_is_refused,
    shares_quota_and_people_are_withheld,
    a_share_keeps_the_lower_level,
    invitations_count_as_sending,
    answers_count_as_sending,
    the_owner_is_not_made_to_send,
    each_instance_keeps_its_guests,
    python_caldav_works_on_a_new_account,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, [COLLEAGUE, STRANGER])
        try:
            sys.exit(run_checks(CHECKS, server))
        finally:
            server.end()
