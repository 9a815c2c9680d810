"""The table of CalDAV, CardDAV and WebDAV for markers.py. A report is named after the root of its body."""

import re

from lib.web_client import basic
from markers_clients import Web
from markers_site import FRIEND
from markers_table import Row, in_source, marker
from webdav import card, document, event, in_range, prop

PREFIXES = {"DAV": "d", "CALDAV": "c", "CARDDAV": "r", "CALENDARSERVER": "s", "APPLE": "a", "PUSH": "p"}
LIVE = in_source("actors/protocols/dav/src/properties/live.rs", r'(?:computed|stored)\(\s*([A-Z]+),\s*"([\w-]+)"')
EVERYTHING = document("d:propfind", prop(" ".join(f"{PREFIXES[namespace]}:{name}" for namespace, name in sorted(LIVE))))
DAYS = "20900101T000000Z", "20900201T000000Z"
# The public key of the example in RFC 8291.
PUSH_KEY = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"


def existing(account):
    methods = in_source("actors/protocols/dav/src/lib.rs", r'"([A-Z]+)"(?= =>| \|| if)')
    reports = in_source("crates/dav/src/report.rs", r'(?<!is)\(\w*DAV, "([a-z-]+)"\)(?= =>| \|| if)')
    return methods - {"REPORT"} | reports | in_source("actors/protocols/dav/src/report.rs", r'body\.is\(\w+, "([a-z-]+)"')


def connect(account, secret):
    return Web(account.site, basic(account.address, secret))


def row(method, path, body="", proof=None, name=None, headers=None, **rules):
    """One request. It has worked if its answer matches `proof`, or else if it is a success, for a multistatus in some part."""

    def call(client):
        status, _, answer = client.http(method, path, body, headers)
        return status < 300 and re.search(proof or (" 20[014] " if status == 207 else ""), answer.decode(errors="replace"))

    return Row(name or method, (path, headers, body), call, **rules)


def find(path, depth=1, body=EVERYTHING, **rules):
    return row("PROPFIND", path, body, headers={"Depth": str(depth)}, **rules)


def report(path, root, content="", depth=1, **rules):
    return row("REPORT", path, document(root, content), name=root.split(":")[1], headers={"Depth": str(depth)}, **rules)


def rows(account):
    calendar, book, folder = account.calendar, account.book, account.files + "folder/"
    yield from discovery(account)
    yield from collection(account, "calendars", account.calendars, calendar + "event.ics", lambda uid: event(uid, "SUMMARY:New"))
    yield from collection(account, "contacts", account.contacts, book + "card.vcf", lambda uid: card(uid, "New"))
    yield from collection(account, "files", account.files, folder + "file.txt", str)
    yield from reports(account)
    yield from meetings(account)
    yield from locks(account)


def discovery(account):
    principal = f"/dav/principals/{account.address}/"
    for path in "/", "/dav/", "/dav/principals/", "/dav/calendars/", "/dav/contacts/", "/dav/files/", principal:
        yield find(path)

    homes = [("calendar-home-set", "urn:ietf:params:xml:ns:caldav"), ("addressbook-home-set", "urn:ietf:params:xml:ns:carddav")]
    nested = "".join(f'<d:property name="{name}" namespace="{uri}"><d:property name="displayname"/></d:property>' for name, uri in homes)
    addresses = prop("d:displayname c:calendar-user-address-set s:email-address-set")
    search = f"<d:property-search>{prop('d:displayname')}<d:match>example</d:match></d:property-search>{addresses}"
    yield report(principal, "d:expand-property", nested, depth=0)
    yield report("/dav/principals/", "d:principal-property-search", search, depth=0)
    yield report("/dav/principals/", "d:principal-search-property-set", depth=0)
    yield report("/dav/principals/", "d:principal-match", f"<d:self/>{addresses}", depth=0)
    yield report(account.calendar, "d:acl-principal-prop-set", addresses, depth=0, needs="calendars")
    yield find(account.calendars, proof=r"quota-used-bytes>\d", needs="owner")


def collection(account, place, home, item, new_item):
    """What calendars, address books and files have in common."""
    path, extension = item.rpartition("/")[0] + "/", item[-4:]
    reading, writing = {"needs": place, "shows": place}, {"needs": f"write:{place}"}

    yield row("OPTIONS", item)
    yield find(home, shows=place)
    yield find(path, needs=place, shows="" if place == "files" else place)
    yield find(item, 0, document("d:propfind", "<d:allprop/>"), needs=place)
    yield row("GET", item, **reading)
    yield row("HEAD", item, needs=place)
    since = f"<d:sync-token/><d:sync-level>1</d:sync-level>{prop('d:getetag c:calendar-data r:address-data')}"
    if place != "files":
        yield report(path, "d:sync-collection", since, **reading)

    name = account.unique()
    renaming = document("d:propertyupdate", f"<d:set><d:prop><d:displayname>{name}</d:displayname></d:prop></d:set>")
    grant = f"<d:href>/dav/principals/{account.colleague}/</d:href></d:principal><d:grant><d:privilege><d:read/></d:privilege>"
    yield row("PUT", f"{path}{name}{extension}", new_item(name), needs=f"add:{place}")
    yield row("PROPPATCH", path, renaming, needs="owner")
    yield row("ACL", home if place == "files" else path, document("d:acl", f"<d:ace><d:principal>{grant}</d:grant></d:ace>"), needs="owner")

    other = f"{home}{name}/"
    book = document("d:mkcol", "<d:set><d:prop><d:resourcetype><d:collection/><r:addressbook/></d:resourcetype></d:prop></d:set>")
    yield row("MKCALENDAR" if place == "calendars" else "MKCOL", other, book if place == "contacts" else "", needs="owner")
    yield row("COPY", item, headers={"Destination": f"{other}copy{extension}"}, needs="owner")
    yield row("MOVE", item, headers={"Destination": f"{path}moved{extension}"}, uses_up=True, **writing)
    yield row("DELETE", f"{path}{name}{extension}", uses_up=True, **writing)


def reports(account):
    calendar, book = account.calendar, account.book
    events, cards = {"needs": "calendars", "shows": "calendars"}, {"needs": "contacts", "shows": "contacts"}
    name = f'<r:filter><r:prop-filter name="FN"><r:text-match>{marker("contacts", "name")}</r:text-match></r:prop-filter></r:filter>'
    period = '<c:time-range start="{}" end="{}"/>'.format(*DAYS)

    yield row("GET", calendar, **events)
    yield row("GET", f"{account.calendars}{account.colleague}~calendar/", **events)
    yield report(calendar, "c:calendar-query", prop("c:calendar-data") + in_range(*DAYS), **events)
    yield report(calendar, "c:calendar-multiget", f"{prop('c:calendar-data')}<d:href>{calendar}event.ics</d:href>", **events)
    yield report(calendar, "c:free-busy-query", period, proof="FREEBUSY[:;]", needs="calendars")
    yield report(book, "r:addressbook-query", prop("r:address-data") + name, **cards)
    yield report(book, "r:addressbook-multiget", f"{prop('r:address-data')}<d:href>{book}card.vcf</d:href>", **cards)

    # A collection that the client may use, with the URLs of others.
    others = "".join(f"<d:href>{it}</d:href>" for it in (calendar + "event.ics", book + "card.vcf", account.file))
    yield report(calendar, "c:calendar-multiget", prop("c:calendar-data r:address-data") + others, needs="calendars")
    yield report(book, "r:addressbook-multiget", prop("c:calendar-data r:address-data") + others, needs="contacts")
    yield row("COPY", account.file, headers={"Destination": calendar + "file.ics"}, needs="nobody")

    fields = {"push-resource": f"http://{account.site.outside}/", "subscription-public-key": PUSH_KEY, "auth-secret": "A" * 22}
    content = "".join(f"<p:{name}>{value}</p:{name}>" for name, value in fields.items())
    subscription = f"<p:subscription><p:web-push-subscription>{content}</p:web-push-subscription></p:subscription>"
    yield row("POST", book, document("p:push-register", subscription), needs="owner")


def meetings(account):
    """Changes that send mail from the main address, which no restriction has."""
    calendar, own, uid = account.calendar, account.address, account.unique()
    moved = account.meeting("meeting", own, FRIEND, start="20900110T090000Z")
    accepted = account.meeting("invited", FRIEND, own, "calendars").replace("NEEDS-ACTION", "ACCEPTED")
    question = account.meeting("busy", own, own, method="REQUEST", start=DAYS[0]).replace("VEVENT", "VFREEBUSY")
    question = question.replace("DURATION:PT1H", f"DTEND:{DAYS[1]}")

    yield row("POST", account.calendars + "outbox/", question, proof="FREEBUSY[:;]", needs="calendars")
    yield row("PUT", f"{calendar}{uid}.ics", account.meeting(uid, own, FRIEND), needs="owner")
    yield row("PUT", calendar + "meeting.ics", moved, needs="owner")
    yield row("PUT", calendar + "invited.ics", accepted, needs="owner")
    yield row("DELETE", calendar + "meeting.ics", needs="owner", uses_up=True)
    yield row("DELETE", account.calendars + "spare/", needs="owner", uses_up=True)


def locks(account):
    request = document("d:lockinfo", "<d:lockscope><d:exclusive/></d:lockscope><d:locktype><d:write/></d:locktype>")

    def unlock(client):
        token = account.dav.http("LOCK", account.file, request)[1]["Lock-Token"]
        has_worked = client.http("UNLOCK", account.file, "", {"Lock-Token": token})[0] < 300
        account.dav.http("UNLOCK", account.file, "", {"Lock-Token": token})
        return has_worked

    yield Row("UNLOCK", account.file, unlock, needs="owner")
    yield row("LOCK", account.files + account.unique(), request, needs="owner")
