"""Attacks on WebDAV, CalDAV and CardDAV."""

import itertools

import honest
from client import attack, attacks
from webdav import Dav, document, event, in_range, prop


def dav_of(client):
    return Dav(client.server, client.user, client.address)


LAUGHS = "".join(f'<!ENTITY e{level + 1} "{f"&e{level};" * 10}">' for level in range(9))

BODIES = [
    ("dav: an entity bomb", "PROPFIND", f'<!DOCTYPE a [<!ENTITY e0 "ha">{LAUGHS}]>' + document("d:propfind", "&e9;"), 400),
    ("dav: an external entity", "PROPFIND", '<!DOCTYPE a [<!ENTITY e SYSTEM "file:///etc/passwd">]>' + document("d:propfind", "&e;"), 400),
    ("dav: deep XML", "PROPPATCH", "<a>" * 300_000, 400),
    ("dav: many elements", "PROPFIND", document("d:propfind", "<d:allprop/>" + "<a/>" * 200_000), 400),
    ("dav: many attributes", "PROPFIND", document("d:propfind", "<d:allprop/>", " ".join(f'a{it}=""' for it in range(90_000))), 400),
    ("dav: a long namespace in many elements", "PROPFIND", document("d:propfind", "<d:allprop/>" + "<a/>" * 20_000, f'xmlns="{"a" * 500_000}"'), 400),
    ("dav: many properties", "PROPFIND", document("d:propfind", prop(" ".join(f"a{it}" for it in range(20_000)))), 400),
    ("dav: many filters", "REPORT", document("c:calendar-query", in_range("20300101T000000Z", "20310101T000000Z", '<c:prop-filter name="A"/>' * 9000)), 400),
    ("dav: infinite depth", "PROPFIND", "", 403),
]


@attacks(BODIES)
def refused(client, method, body, status):
    dav = dav_of(client)
    dav(method, dav.calendar, body, status, Depth=1 if body else "infinity")


@attack("dav: huge bodies")
def huge(client):
    dav = dav_of(client)
    for method, path, status in ("REPORT", dav.calendar, 413), ("PUT", dav.calendar + "a", 403), ("PUT", dav.files + "a", 413):
        dav(method, path, None, status, Content_Length=1 << 40)
    assert " 507 " in dav.patch(dav.calendar, f"<a>{'a' * 900_000}</a>").text


@attack("dav: properties that expand each other")
def expansion(client):
    dav = dav_of(client)
    dav.patch(dav.calendar, f"<d:loop>{f'<d:href>{dav.calendar}</d:href>' * 100}</d:loop>")
    dav.report(dav.calendar, "d:expand-property", '<d:property name="loop">' * 20 + "</d:property>" * 20, 507)


@attack("dav: endless recurrence")
def recurrence(client):
    dav, ages = dav_of(client), ("19700101T000000Z", "99990101T000000Z")
    assert dav("PUT", dav.calendar + "a", event("a", "RRULE:FREQ=SECONDLY", start="19700101T000000Z"), 403).all("c:max-instances")
    # This one comes first: a report is truncated after 20 seconds, which the next can take on a busy machine.
    dav("PUT", dav.calendar + "a", event("a", "RRULE:FREQ=HOURLY", "DESCRIPTION:" + "a" * 500_000), 201)
    assert dav("PUT", dav.calendar + "b", event("b", "RRULE:FREQ=SECONDLY;BYMONTH=2;BYMONTHDAY=30")).status in (201, 403)
    expand = f'<d:prop><c:calendar-data><c:expand start="{ages[0]}" end="{ages[1]}"/></c:calendar-data></d:prop>'
    answer = dav.report(dav.calendar, "c:calendar-query", expand + in_range(*ages))
    assert "a" in answer.members(507) and answer.all("c:max-instances"), answer.text[:600]
    assert dav.report(dav.calendar, "c:free-busy-query", f'<c:time-range start="{ages[0]}" end="{ages[1]}"/>', None).status in (200, 403)


@attack("dav: races of If-Match and If-None-Match")
def races(client):
    dav, numbers = dav_of(client), itertools.count()
    for path in dav.calendar + "a", dav.files + "a":
        condition = {"If_None_Match": "*"}
        for _ in range(3):
            answers = client.together(lambda: dav("PUT", path, event("a", f"SUMMARY:{next(numbers)}"), **condition))
            [winner] = [answer for answer in answers if answer.status != 412]
            condition = {"If_Match": winner.headers["etag"]}
            assert dav("GET", path, status=200).headers["etag"] == winner.headers["etag"]
    dav("PUT", path, "b", 412, If_Match="\xe4")


@attacks([("dav: the URLs and sync tokens of another user", "alice@example.org"), ("dav: the URLs and sync tokens of another tenant", honest.USER)])
def others(client, victim):
    dav, victim, name = dav_of(client), Dav(client.server, victim, client.address), f"secret{client.number}"
    dav("PUT", dav.calendar + "own", event("own"), 201)
    for collection in victim.calendar, victim.files:
        victim("PUT", collection + name, event(name), 201)
    for collection in victim.calendar, victim.files, f"{dav.calendars}{victim.user}~calendar/":
        for method in "GET", "DELETE", "PROPFIND", "PROPPATCH", "REPORT", "ACL", "MOVE":
            for path in collection, collection + name:
                dav(method, path, status=404, Depth=0, Destination=dav.calendar + "stolen")
        dav("PUT", collection + name, event(name), 409)
        dav("COPY", dav.calendar + "own", status=409, Destination=collection + name)
        assert dav.report(dav.calendar, "c:calendar-multiget", f"{prop('c:calendar-data')}<d:href>{collection}{name}</d:href>").members(404) == [name]
    dav.sync(dav.calendar, victim.sync(victim.calendar).texts("d:sync-token")[0], status=403)


@attack("dav: the principals of another tenant")
def principals(client):
    dav, principal = dav_of(client), f"/dav/principals/{honest.USER}/"
    dav.find(principal, "d:displayname", status=404)
    dav.share(dav.calendar, principal, "d:read", 403)
    search = lambda text: dav.report("/dav/principals/", "d:principal-property-search", f"<d:property-search>{prop('d:displayname')}<d:match>{text}</d:match></d:property-search>")
    assert (search(honest.USER).members(), search(dav.user).members()) == ([], [dav.user])


@attack("dav: .. and odd names")
def names(client):
    dav = dav_of(client)
    dav("PUT", dav.files + "a", "a", 201)
    for name in "../alice@example.org/a", "%2e%2e/a", "..%2fa", "a%00", "a%0d%0aSet-Cookie:a", "%ff", "a" * 2000, "a/" * 100:
        dav("PUT", dav.files + name, "a", 400)
        dav("COPY", dav.files + "a", status=400, Destination=dav.files + name)
    dav("PUT", dav.files + "%3C%26%22%5C%25", "a", 201)
    assert '<&"\\%' in dav.find(dav.files, "d:getetag", 1).members()
    dav("MKCOL", dav.files + "b", status=201)
    for method in "COPY", "MOVE":
        dav(method, dav.files + "b", status=403, Destination=dav.files + "b/c")
        dav(method, dav.files + "a", status=502, Destination="https://evil.test" + dav.files + "c")


@attack("dav: a script in a file")
def script(client):
    dav = dav_of(client)
    for media_type in "text/html", "image/svg+xml", "text/javascript", "text/plain, text/html":
        dav("PUT", dav.files + "a.html", "<script>alert(1)</script>", Content_Type=media_type)
        fields = dav("GET", dav.files + "a.html", status=200).headers
        assert fields["content-type"] == "application/octet-stream" and "sandbox" in fields["content-security-policy"]
        assert fields["content-disposition"].startswith("attachment")
