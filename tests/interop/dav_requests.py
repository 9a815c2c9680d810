#!/usr/bin/env python3
"""The requests of clients that cannot run here (iOS, macOS, Finder, DAVx5, Thunderbird), written by hand: dav_requests.py PROGRAM."""

import itertools
import re
import subprocess
import sys
import tempfile
import urllib.parse

from server import PASSWORD, Server, run_checks, until
from webdav import Dav, card, document, event, in_range, lines, prop

numbers = itertools.count()
ZONE = ["BEGIN:VTIMEZONE", "TZID:East", "BEGIN:STANDARD", "DTSTART:19700101T000000", "TZOFFSETFROM:+1000", "TZOFFSETTO:+1000", "END:STANDARD", "END:VTIMEZONE"]


def user(server):
    address = f"user{next(numbers)}@example.org"
    server.shell("account", "add", address, input=PASSWORD + "\n")
    return Dav(server, address)


def ios_finds_the_account(server):
    dav, nobody = user(server), Dav(server, None)
    for name in "caldav", "carddav":
        assert nobody("PROPFIND", f"/.well-known/{name}", status=301).headers["location"] == "/dav/"
    assert nobody("PROPFIND", "/principals/", status=401).headers["www-authenticate"].startswith("Basic")
    for path in "/", "/principals/", "/dav/":
        found = dav.find(path, "d:current-user-principal d:principal-URL d:resourcetype")
        assert (found.texts("d:response/d:href"), found.texts("d:current-user-principal/d:href")) == ([path], [dav.principal])
    assert {"calendar-access", "calendar-auto-schedule", "addressbook"} <= set(dav("OPTIONS", dav.principal, status=200).headers["dav"].split(", "))
    found = dav.find(dav.principal, "c:calendar-home-set r:addressbook-home-set c:schedule-inbox-URL c:schedule-outbox-URL s:dropbox-home-URL")
    assert found.texts("d:prop/*/d:href") == [dav.calendars, dav.contacts, dav.calendars + "inbox/", dav.calendars + "outbox/"]
    assert dav.find(dav.calendars, "d:resourcetype s:getctag", 1).members() == sorted([dav.user, "calendar", "tasks", "notes", "inbox", "outbox"])
    assert dav.find(dav.calendars + "inbox/", "c:schedule-default-calendar-URL", 1).texts("d:prop/*/d:href") == [dav.calendar]


def ios_keeps_tasks_apart(server):
    dav = user(server)
    components = lambda name: [it.get("name") for it in dav.find(dav.calendars + name, "c:supported-calendar-component-set").all("c:comp")]
    assert (components("calendar/"), components("tasks/")) == (["VEVENT"], ["VTODO"])
    assert "supported-calendar-component" in dav("PUT", dav.calendar + "t.ics", event("t", kind="VTODO"), 403).text
    properties = '<d:displayname>Shop &amp; go</d:displayname><a:calendar-color symbolic-color="red">#FF0000FF</a:calendar-color><a:calendar-order>3</a:calendar-order>'
    properties += '<c:supported-calendar-component-set><c:comp name="VTODO"/></c:supported-calendar-component-set>'
    create = lambda status, more="": dav("MKCALENDAR", dav.calendars + "A-1/", document("c:mkcalendar", f"<d:set><d:prop>{properties}{more}</d:prop></d:set>"), status)
    create(403, "<c:calendar-timezone>none</c:calendar-timezone>")
    create(201)
    create(405)
    assert components("A-1/") == ["VTODO"]
    refused = dav.patch(dav.calendars + "A-1/", "<d:displayname>Other</d:displayname><d:getetag>1</d:getetag>")
    assert [status[9:12] for status in refused.texts("d:status")] == ["424", "403"]
    assert dav.find(dav.calendars + "A-1/", "d:displayname a:calendar-color a:calendar-order").texts("d:prop/*") == ["Shop & go", "#FF0000FF", "3"]
    dav("DELETE", dav.calendars + "A-1/", status=204)
    dav.find(dav.calendars + "A-1/", "d:displayname", status=404)


def ios_asks_for_a_time_range(server):
    dav = user(server)
    dav("PUT", dav.calendar + "once", event("once", "SUMMARY:Lunch"), 201)
    dav("PUT", dav.calendar + "weekly", event("weekly", "RRULE:FREQ=WEEKLY", "EXDATE:20300121T090000Z"), 201)
    dav("PUT", dav.calendar + "floating", event("floating", start="20300301T090000"), 201)
    query = lambda *range, data="": dav.report(dav.calendar, "c:calendar-query", f"<d:prop><d:getetag/>{data}</d:prop>{in_range(*range)}")
    assert query("20300107T095959Z", "20300108T000000Z").members() == ["once", "weekly"]
    assert query("20300107T100000Z", "20300108T000000Z").members() == []
    assert query("20300121T000000Z", "20300122T000000Z").members() == []
    assert query("20300101T000000Z", "20310101T000000Z", '<c:prop-filter name="summary"><c:text-match>LUN</c:text-match></c:prop-filter>').members() == ["once"]
    expand = '<c:calendar-data><c:expand start="20300110T000000Z" end="20300201T000000Z"/></c:calendar-data>'
    [data] = query("20300110T000000Z", "20300201T000000Z", data=expand).texts("c:calendar-data")
    assert (data.count("RECURRENCE-ID"), "RRULE" in data) == (2, False), data
    assert query("20300228T230000Z", "20300301T000000Z").members() == []
    dav.patch(dav.calendar, f"<c:calendar-timezone>{lines('BEGIN:VCALENDAR', *ZONE, 'END:VCALENDAR')}</c:calendar-timezone>")
    assert query("20300228T230000Z", "20300301T000000Z").members() == ["floating"]


def apple_gets_its_cards_back_unchanged(server):
    dav = user(server)
    cards = {
        "a.vcf": card("a", "Jürgen <&>", "BDAY:1604-05-06", "item1.EMAIL;type=INTERNET;type=pref:j@example.net", "item1.X-ABLabel:_$!<Other>!$_"),
        "g.vcf": card("g", "Friends", "X-ADDRESSBOOKSERVER-KIND:group", "X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:a"),
    }
    tags = [dav("PUT", dav.book + name, text, 201, If_None_Match="*").headers["etag"] for name, text in cards.items()]
    urls = [dav.book.replace("@", "%40") + name for name in [*cards, "missing"]]
    got = dav.report(dav.book, "r:addressbook-multiget", prop("d:getetag r:address-data") + "".join(f"<d:href>{url}</d:href>" for url in urls))
    assert (got.texts("d:href"), got.texts("d:getetag"), got.texts("r:address-data"), got.members(404)) == (urls, tags, [*cards.values()], ["missing"])
    assert dav("GET", dav.book + "a.vcf", status=200).text == cards["a.vcf"]
    assert dav("PUT", dav.book + "b.vcf", cards["a.vcf"], 409).texts("r:no-uid-conflict/d:href") == [dav.book + "a.vcf"]
    assert dav("PUT", dav.book + "b.vcf", "no card", 403).all("r:valid-address-data")
    names = '<d:prop><r:address-data><r:prop name="FN"/></r:address-data></d:prop>'
    found = dav.report(dav.book, "r:addressbook-query", names + '<r:filter><r:prop-filter name="FN"><r:text-match match-type="starts-with">JÜR</r:text-match></r:prop-filter></r:filter>')
    assert (found.members(), "Jürgen" in found.text, "BDAY" in found.text) == (["a.vcf"], True, False)
    limited = dav.report(dav.book, "r:addressbook-query", names + "<r:filter/><r:limit><r:nresults>1</r:nresults></r:limit>")
    assert (limited.members(), limited.members(507)) == (["a.vcf"], ["contacts"])


def macos_delegates_and_moves_events(server):
    boss, deputy = user(server), user(server)
    search = f"<d:property-search>{prop('s:email-address-set')}<d:match>{deputy.user.upper()}</d:match></d:property-search>{prop('c:calendar-user-type')}"
    found = boss.report("/dav/principals/", "d:principal-property-search", search, attributes='test="anyof"')
    assert (found.members(), found.texts("c:calendar-user-type")) == ([deputy.user], ["INDIVIDUAL"])
    assert "calendar-proxy-write" in boss.find(boss.principal, "d:resourcetype", 1).names("d:resourcetype")
    members = f"<d:group-member-set><d:href>{deputy.principal}</d:href></d:group-member-set>"
    deputy.patch(boss.principal + "calendar-proxy-write/", members, 403)
    boss.patch(boss.principal + "calendar-proxy-write/", members)
    assert boss.find(boss.principal + "calendar-proxy-write/", "d:group-member-set").texts("d:group-member-set/d:href") == [deputy.principal]
    expand = '<d:property name="calendar-proxy-write-for" namespace="http://calendarserver.org/ns/"><d:property name="displayname"/></d:property>'
    assert deputy.report(deputy.principal, "d:expand-property", expand).texts("s:calendar-proxy-write-for//d:displayname") == [boss.user]
    assert {"calendar", "tasks"} <= set(deputy.find(boss.calendars, "d:resourcetype", 1).members())
    deputy("PUT", deputy.calendar + "e.ics", event("e"), 201)
    deputy("MOVE", deputy.calendar + "e.ics", status=201, Destination=boss.calendar + "e.ics")
    assert (deputy.sync(deputy.calendar).members(), boss.sync(boss.calendar).members()) == ([], ["e.ics"])
    boss.patch(boss.principal + "calendar-proxy-write/", "<d:group-member-set/>")
    deputy("GET", boss.calendar + "e.ics", status=404)


def finder_locks_what_it_writes(server):
    dav = user(server)
    assert "2" in dav("OPTIONS", dav.files, status=200).headers["dav"].split(", ")
    path, data = dav.files + "Caf%C3%A9%20%231.bin", bytes(range(256)) * 9000
    lock = document("d:lockinfo", "<d:lockscope><d:exclusive/></d:lockscope><d:locktype><d:write/></d:locktype><d:owner><d:href>finder</d:href></d:owner>")
    token = dav("LOCK", path, lock, 201, Depth=0, Timeout="Second-600").headers["lock-token"]
    assert dav("PUT", path, "other", 423).texts("d:lock-token-submitted/d:href") == [path]
    tag = dav("PUT", path, iter([data[:1000], data[1000:]]), 204, If=f"({token})").headers["etag"]
    dav("UNLOCK", path, status=204, Lock_Token=token)
    assert dav("GET", path, status=206, Range="bytes=1000001-2000002", If_Range=tag).body == data[1000001:2000003]
    assert dav("GET", path, status=200, Range="bytes=0-0", If_Range='"old"').body == data
    dav("GET", path, status=304, If_None_Match=tag)
    dav("GET", path, status=416, Range=f"bytes={len(data)}-")
    assert dav("HEAD", path, status=200).headers["content-length"] == str(len(data))
    assert int(dav.find(dav.files, "d:quota-used-bytes").texts("d:quota-used-bytes")[0]) >= len(data)


def davx5_synchronizes_from_an_empty_token(server):
    dav = user(server)
    # Long enough for several pages.
    names = [f"{number:02}/ %.ics" for number in range(12)]
    url = lambda name: dav.calendar + urllib.parse.quote(name, "")
    for name in names:
        dav("PUT", url(name), event(name, "DESCRIPTION:" + "x" * 90_000), 201, If_None_Match="*")
    dav("DELETE", url(names.pop(0)), status=204)
    whole = dav.sync(dav.calendar, names="c:calendar-data")
    assert (whole.members(), whole.members(404)) == (names, [])
    assert dav.find(dav.calendar, "d:getetag c:calendar-data", 1).members() == names
    token, seen, is_truncated = "", [], True
    while is_truncated:
        part = dav.sync(dav.calendar, token, limit=4)
        assert len(part.members()) <= 4
        [token], seen, is_truncated = part.texts("d:sync-token"), seen + part.members(), part.members(507)
    assert seen == names and dav.find(dav.calendar, "d:sync-token").texts("d:sync-token") == [token]
    assert dav.sync(dav.calendar, token).all("d:response") == []
    for name in names[0], names[1]:
        dav("DELETE", url(name), status=204)
        dav("PUT", url(name), event(name), 201)
    dav("DELETE", url(names[1]), status=204)
    changes = dav.sync(dav.calendar, token)
    assert (changes.members(), changes.members(404)) == ([names[0]], [names[1]])
    assert dav.sync(dav.calendars + "tasks/", token, status=403).all("d:valid-sync-token")


def thunderbird_invites_and_asks_who_is_busy(server):
    dav, other = user(server), user(server)
    server.shell("alias", "add", "sales@example.org", dav.user)
    addresses = dav.find(dav.principal, "c:calendar-user-address-set").texts("c:calendar-user-address-set/d:href")
    assert addresses == [f"mailto:{dav.user}", "mailto:sales@example.org"]
    other("PUT", other.calendar + "e", event("e", "SUMMARY:Secret"), 201)
    people = ["ORGANIZER:mailto:sales@example.org", f"ATTENDEE:mailto:{other.user}"]
    request = ["BEGIN:VFREEBUSY", "UID:1", "DTSTART:20300101T000000Z", "DTEND:20300201T000000Z", *people, "ATTENDEE:mailto:a@example.net", "END:VFREEBUSY"]
    request = lines("BEGIN:VCALENDAR", "VERSION:2.0", "METHOD:REQUEST", *request, "END:VCALENDAR")
    busy = dav("POST", dav.calendars + "outbox/", request, 200)
    assert [status[:3] for status in busy.texts("c:request-status")] == ["2.0", "3.7"]
    assert "20300107T090000Z/" in busy.text and "Secret" not in busy.text
    assert other("POST", other.calendars + "outbox/", request, 403).all("c:valid-organizer")
    # The server adds SCHEDULE-STATUS, so the client must not keep its own copy.
    written = dav("PUT", dav.calendar + "m", event("m", *people), 201)
    assert written.headers["etag"] is None
    dav("PUT", dav.calendar + "m", event("m", *people), 412, If_Schedule_Tag_Match=f'"{"0" * 32}"')
    dav("PUT", dav.calendar + "m", event("m", "SUMMARY:New", *people), 204, If_Schedule_Tag_Match=written.headers["schedule-tag"])


def a_shared_calendar_is_in_the_home_of_the_grantee(server):
    owner, guest = user(server), user(server)
    shared = f"{guest.calendars}{owner.user}~calendar/"
    owner("PUT", owner.calendar + "e", event("e", "CLASS:PRIVATE", "SUMMARY:Secret"), 201)
    is_listed = lambda: shared in guest.find(guest.calendars, "d:resourcetype", 1).texts("d:href")
    privileges = lambda: guest.find(shared, "d:current-user-privilege-set").names("d:privilege")
    owner.share(owner.calendar, guest.principal, "c:read-free-busy")
    busy = guest.report(owner.calendar, "c:free-busy-query", '<c:time-range start="20300101T000000Z" end="20300201T000000Z"/>', 200)
    assert "20300107T090000Z/" in busy.text and not is_listed()
    guest("GET", owner.calendar + "e", status=403)
    guest("GET", owner.calendar, status=403)
    guest.sync(owner.calendar, status=403)
    owner.share(owner.calendar, guest.principal, "d:read")
    assert is_listed() and "read" in privileges() and "write" not in privileges()
    assert owner.find(owner.calendar, "d:acl").texts("d:principal/d:href") == [owner.principal, guest.principal]
    for seen in guest("GET", shared + "e"), guest("GET", shared), guest.sync(shared, names="c:calendar-data"):
        assert "UID:e" in seen.text and "Secret" not in seen.text
    guest("PUT", shared + "f", event("f"), 403)
    guest.share(shared, guest.principal, "d:read d:write", 403)
    assert guest.find(shared, "d:displayname").texts("d:displayname") == [f"Calendar ({owner.user})"]
    guest.patch(shared, "<d:displayname>Theirs</d:displayname>")
    assert ["Theirs" in it.find(url, "d:displayname").text for it, url in ((guest, shared), (owner, owner.calendar))] == [True, False]
    owner.share(owner.calendar, guest.principal, "d:read d:write")
    guest("PUT", shared + "f", event("f"), 201)
    guest("DELETE", shared, status=204)
    assert not is_listed() and owner.sync(owner.calendar).members() == ["e", "f"]


def shared_files_count_for_the_quota_of_their_owner(server):
    owner, guest = user(server), user(server)
    server.shell("account", "limit", owner.user, "--size=100KiB")
    owner.share(owner.files, guest.principal, "d:read d:write")
    assert guest.find("/dav/files/", "d:resourcetype", 1).members() == sorted(["files", owner.user, guest.user])
    guest("PUT", owner.files + "a", bytes(60_000), 201)
    assert 30_000 < int(guest.find(owner.files, "d:quota-available-bytes").texts("d:quota-available-bytes")[0]) <= 42_400
    assert guest("COPY", owner.files + "a", status=507, Destination=owner.files + "b").all("d:quota-not-exceeded")
    guest("PUT", owner.files + "b", None, 507, Content_Length=60_000)
    guest("MOVE", owner.files + "a", status=201, Destination=guest.files + "a")
    owner("PUT", owner.files + "b", bytes(60_000), 201)


def a_public_link_shows_a_calendar_until_it_ends(server):
    dav, nobody = user(server), Dav(server, None)
    alarm = ["BEGIN:VALARM", "ACTION:DISPLAY", "TRIGGER:-PT5M", "END:VALARM"]
    for uid, more in ("a", ["SUMMARY:Open", "ATTENDEE:mailto:a@example.net", *alarm]), ("b", ["CLASS:PRIVATE", "SUMMARY:Secret"]):
        text = event(uid, *more).replace("BEGIN:VEVENT", lines(*ZONE) + "BEGIN:VEVENT").replace("START:20300107T090000Z", "START;TZID=East:20300107T090000")
        dav("PUT", dav.calendar + uid, text.replace("\r", ""), 201)
    link = re.search(r"/dav/public/[\w-]+\.ics", str(server.shell("collection", "publish", dav.user, "Calendar")))[0]
    got = nobody("GET", link, status=200)
    counts = {"BEGIN:VCALENDAR\r\n": 1, "END:VCALENDAR": 1, "BEGIN:VTIMEZONE": 1, "END:VEVENT\r\n": 2, "Open": 1, "Secret": 0, "ATTENDEE": 0, "VALARM": 0}
    assert {text: got.text.count(text) for text in counts} == counts, got.text
    nobody("GET", link, status=304, If_None_Match=got.headers["etag"])
    dav("DELETE", dav.calendar + "a", status=204)
    assert "Open" not in nobody("GET", link, status=200, If_None_Match=got.headers["etag"]).text
    nobody("PUT", link, event("c"), 401)
    server.shell("collection", "unpublish", dav.user, "Calendar")
    nobody("GET", link, status=404)


def a_restored_backup_refuses_newer_sync_tokens(server):
    dav = user(server)
    dav("PUT", dav.calendar + "kept", event("kept"), 201)
    with tempfile.TemporaryDirectory() as directory:
        server.shell("backup", directory + "/backups")
        dav("PUT", dav.calendar + "lost", event("lost"), 201)
        [token] = dav.sync(dav.calendar).texts("d:sync-token")
        subprocess.run([server.program, "restore", directory + "/backups", "--data", directory + "/data"], check=True, capture_output=True)
        restored = Server(server.program, directory, [])
        try:
            dav = Dav(restored, dav.user)
            for name in "a", "b":
                dav("PUT", dav.calendar + name, event(name), 201)
            assert dav.sync(dav.calendar, token, status=403).all("d:valid-sync-token")
            assert dav.sync(dav.calendar).members() == ["a", "b", "kept"]
        finally:
            restored.end()


def an_erased_tenant_leaves_no_items(server):
    server.shell("tenant", "add", "gone")
    server.shell("domain", "add", "gone.example", "--tenant", "gone")
    server.shell("account", "add", "user@gone.example", input=PASSWORD + "\n")
    dav = Dav(server, "user@gone.example")
    dav("PUT", dav.calendar + "a", event("a"), 201)
    dav("PUT", dav.files + "a", bytes(300_000), 201)
    link = re.search(r"/dav/public/[\w-]+\.ics", str(server.shell("collection", "publish", dav.user, "Calendar")))[0]
    server.shell("tenant", "delete", "gone")
    Dav(server, None)("GET", link, status=404)
    server.shell("tenant", "erase", "gone")
    until("the tenant is erased", lambda: any(report["finished"] for report in server.shell("tenant", "erasures")))
    server.shell("check", "store")


CHECKS = [
    ios_finds_the_account,
    ios_keeps_tasks_apart,
    ios_asks_for_a_time_range,
    apple_gets_its_cards_back_unchanged,
    macos_delegates_and_moves_events,
    finder_locks_what_it_writes,
    davx5_synchronizes_from_an_empty_token,
    thunderbird_invites_and_asks_who_is_busy,
    a_shared_calendar_is_in_the_home_of_the_grantee,
    shared_files_count_for_the_quota_of_their_owner,
    a_public_link_shows_a_calendar_until_it_ends,
    a_restored_backup_refuses_newer_sync_tokens,
    an_erased_tenant_leaves_no_items,
]

with tempfile.TemporaryDirectory() as directory:
    server = Server(sys.argv[1], directory, ["postmaster@example.org"])
    try:
        sys.exit(run_checks(CHECKS, server))
    finally:
        server.end()
