"""A small WebDAV client and sample data, for the scripts that send requests of their own."""

import base64
import contextlib
import http.client
import urllib.parse
import xml.etree.ElementTree

from server import PASSWORD

NAMESPACES = {
    "d": "DAV:",
    "c": "urn:ietf:params:xml:ns:caldav",
    "r": "urn:ietf:params:xml:ns:carddav",
    "s": "http://calendarserver.org/ns/",
    "a": "http://apple.com/ns/ical/",
    "p": "https://bitfire.at/webdav-push",
}


def document(root, content="", attributes=""):
    declarations = " ".join(f'xmlns:{prefix}="{uri}"' for prefix, uri in NAMESPACES.items())
    return f"<{root} {declarations} {attributes}>{content}</{root}>"


def prop(names):
    return "<d:prop>" + "".join(f"<{name}/>" for name in names.split()) + "</d:prop>"


def lines(*lines):
    return "".join(line + "\r\n" for line in lines)


def event(uid, *more, start="20300107T090000Z", kind="VEVENT"):
    head = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", f"BEGIN:{kind}", f"UID:{uid}", "DTSTAMP:20240101T000000Z"]
    return lines(*head, f"DTSTART:{start}", "DURATION:PT1H", *more, f"END:{kind}", "END:VCALENDAR")


def card(uid, name, *more):
    return lines("BEGIN:VCARD", "VERSION:3.0", f"UID:{uid}", f"FN:{name}", f"N:{name};;;;", *more, "END:VCARD")


def in_range(start, end, more=""):
    """The filter for events."""
    events = f'<c:comp-filter name="VEVENT"><c:time-range start="{start}" end="{end}"/>{more}</c:comp-filter>'
    return f'<c:filter><c:comp-filter name="VCALENDAR">{events}</c:comp-filter></c:filter>'


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()
        self.text = self.body.decode(errors="replace")

    def all(self, path):
        return xml.etree.ElementTree.fromstring(self.body).findall(".//" + path, NAMESPACES)

    def texts(self, path):
        return [found.text for found in self.all(path)]

    def names(self, path):
        """The local names of the children."""
        return {child.tag.split("}")[1] for found in self.all(path) for child in found}

    def members(self, status=200):
        """The last segments of the resources with this status."""
        responses = [it for it in self.all("d:response") if f" {status} " in it.findtext(".//d:status", "", NAMESPACES)]
        return sorted(urllib.parse.unquote(it.findtext("d:href", "", NAMESPACES).rstrip("/").split("/")[-1]) for it in responses)


class Dav:
    def __init__(self, server, user, address="127.0.0.1", password=PASSWORD):
        self.port, self.user, self.address = server.ports["web"], user, address
        self.password = password
        self.principal, self.calendars, self.contacts, self.files = (f"/dav/{it}/{user}/" for it in ("principals", "calendars", "contacts", "files"))
        self.calendar, self.book = self.calendars + "calendar/", self.contacts + "contacts/"

    def __call__(self, method, path, body="", status=None, **fields):
        """`If_Match` stands for If-Match."""
        fields = {name.replace("_", "-"): str(value) for name, value in fields.items()}
        if self.user:
            fields["Authorization"] = "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, 180, (self.address, 0))) as web:
            web.request(method, path, body.encode() if isinstance(body, str) else body, fields)
            answer = Answer(web.getresponse())
        assert status in (None, answer.status), f"{method} {path:.200}: {answer.status} {answer.text:.600}"
        return answer

    def find(self, path, names, depth=0, status=207):
        return self("PROPFIND", path, document("d:propfind", prop(names)), status, Depth=depth)

    def report(self, path, root, content, status=207, attributes=""):
        return self("REPORT", path, document(root, content, attributes), status, Depth=1)

    def patch(self, path, properties, status=207):
        return self("PROPPATCH", path, document("d:propertyupdate", f"<d:set><d:prop>{properties}</d:prop></d:set>"), status)

    def sync(self, path, token="", limit=None, status=207, names="d:getetag"):
        limit = f"<d:limit><d:nresults>{limit}</d:nresults></d:limit>" if limit else ""
        return self.report(path, "d:sync-collection", f"<d:sync-token>{token}</d:sync-token><d:sync-level>1</d:sync-level>{limit}{prop(names)}", status)

    def share(self, path, principal, privileges, status=200):
        granted = "".join(f"<d:privilege><{name}/></d:privilege>" for name in privileges.split())
        entry = f"<d:ace><d:principal><d:href>{principal}</d:href></d:principal><d:grant>{granted}</d:grant></d:ace>"
        return self("ACL", path, document("d:acl", entry if privileges else ""), status)
