"""The server of markers.py, and an account with marker words in every place."""

import base64
import dataclasses
import http.server
import itertools
import json
import re
import smtplib
import threading

from jmap import Jmap
from lib.tnef import attribute, container
from lib.web_client import basic, bearer
from markers_clients import Imap, Web, literal
from markers_table import marker, markers_in
from nameserver import serve_dns
from server import PASSWORD, Server, until
from webdav import card, document, event, lines, prop

FRIEND = "friend@outside.example"
HIDDEN = marker("hidden", "name")
HIDDEN_CHILD = "Bills/" + marker("hidden", "child")
# Mail and folders with this word appear while a client listens, so they are no change by that client.
NEWS = marker("hidden", "news")
# The subject of mail that a row has the owner add and delete again.
SCRATCH = "scratch"
SAME_ORIGIN = {"Sec-Fetch-Site": "same-origin"}


class Outside(http.server.BaseHTTPRequestHandler):
    """The only other server that the rows name. It has a calendar feed."""

    def handle(self):
        if self.rfile.peek(4).startswith(b"GET "):
            super().handle()

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/calendar")
        self.end_headers()
        self.wfile.write(event("feed", "SUMMARY:Holiday").encode())

    def log_message(self, *_):
        pass


class Site(Server):
    def __init__(self, program, directory):
        outside = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Outside)
        threading.Thread(target=outside.serve_forever, daemon=True).start()
        self.outside = f"127.0.0.1:{outside.server_port}"

        settings = ["web.mcp=true", "auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "auth.failure_delay=0s"]
        settings += ["auth.free_failures=1000", 'webhooks.allowed_networks=["127.0.0.1/32"]']
        settings += [f"outbound.dns={serve_dns(lambda name, kind: [])}", 'routes."outside.example".kind=discard']
        super().__init__(program, directory, ["postmaster@example.org"], *settings)
        self.operator = Web(self, bearer(self.shell("token", "add", "operator")["token"]))


def letter(place, to, name="letter", *fields, attachment=None):
    """A message with a marker in each of its parts. Those in encoded parts occur nowhere else."""

    def word(part):
        return marker(place, part)

    def in_base64(content):
        return base64.encodebytes(content).decode().splitlines()

    media, content = attachment or ("text/plain", f"An attachment with {word('attachment')}".encode())
    return lines(
        *(f"From: {word('sender')} <{word('from')}@outside.example>", f"To: {to}", f"Cc: {word('cc')}@outside.example"),
        f"Subject: {name} {word('subject')}",
        f"Comments: =?utf-8?b?{base64.b64encode(word('comment').encode()).decode()}?=",
        # A visible message must be able to name its own parent, so its id has no marker.
        f"Message-ID: <{name}.{word('id') if place != 'visible' else place}@outside.example>",
        *("Date: Mon, 1 Jan 2024 09:00:00 +0000", *fields, "MIME-Version: 1.0", "Content-Type: multipart/mixed; boundary=part", ""),
        *("--part", "Content-Type: text/plain", "Content-Transfer-Encoding: quoted-printable", "", f"Everywhere {word('body')}"),
        "".join(f"={octet:02X}" for octet in word("quoted").encode()),
        *("--part", f"Content-Type: {media}", f"Content-Disposition: attachment; filename={word('file')}.txt"),
        *("Content-Transfer-Encoding: base64", "", *in_base64(content), "--part--"),
    )


def note(sender, subject="Note", *fields):
    """A message without markers."""
    return lines(f"From: {sender}", f"To: {FRIEND}", f"Subject: {subject}", *fields, "", "Hello")


@dataclasses.dataclass
class Mail:
    """A planted message, with its ids in IMAP, JMAP and REST."""

    place: str
    folder: str
    uid: int
    id: str
    thread: str
    blob: str
    attachment: str
    rest: str


class Account:
    """`ids` has the place of each id that only those may learn who read that place."""

    def __init__(self, site, name):
        self.site, self.ids, self.numbers = site, {}, itertools.count(1)
        self.address, self.colleague, self.sender = (f"{name}{it}@example.org" for it in ("", "-colleague", "-sender"))
        self.path, self.shared = f"/accounts/{self.address}", f"Other Users/{self.colleague}/{marker('shared', 'name')}"
        self.calendars, self.contacts, self.files = (f"/dav/{it}/{self.address}/" for it in ("calendars", "contacts", "files"))
        for address in self.address, self.colleague:
            site.operator.rest("POST", "/accounts", {"address": address, "password": PASSWORD})

        _, headers, session = Web(site, SAME_ORIGIN).send_json("POST", "/api/v1/session", self.login(PASSWORD))
        self.cookie = {"Cookie": headers["Set-Cookie"].split(";")[0]}
        scopes = [f"--scope={scope}" for scope in json.loads(session)["scopes"]]
        self.token = site.shell("token", "add", marker("settings", "token"), "--account", self.address, "--expires=1d", *scopes)["token"]
        self.tokens = {self.token}
        self.owner, self.dav = Web(site, bearer(self.token)), Web(site, basic(self.address, PASSWORD))
        self.imap = Imap(site, self.address, PASSWORD).log_in()
        self.jmap = Jmap(site.ports["web"], self.address)
        self.first_states = self.states()

        self.plant_colleague()
        self.plant_groupware()
        self.plant_mail()
        self.plant_settings()

    def login(self, password):
        return {"address": self.address, "password": password}

    def unique(self, word="new"):
        return f"{word}{next(self.numbers)}"

    def create(self, kind, **properties):
        answer = self.jmap.call(f"{kind}/set", create={"new": properties})
        assert answer["created"], answer
        return answer["created"]["new"]["id"]

    def put(self, path, text, method="PUT"):
        status, _, answer = self.dav.http(method, path, text)
        assert status < 300, (path, status, answer)

    def states(self):
        kinds = "Mailbox Email Thread AddressBook ContactCard Calendar CalendarEvent".split()
        answers = self.jmap.calls(*([f"{kind}/get", {"ids": []}] for kind in kinds))
        return {kind: answer["state"] for kind, (_, answer, _) in zip(kinds, answers, strict=True)}

    def add_folder(self, place, name, imap=None):
        imap = imap or self.imap
        for command in "CREATE", "SUBSCRIBE":
            imap.must(f'{command} "{name}"')
        imap.must(f'SETMETADATA "{name}" (/private/comment "{marker(place, "private")}" /shared/comment "{marker(place, "metadata")}")')

    def add_mail(self, place, folder, text, flags=""):
        # A folder goes on listing the keyword of a deleted message.
        keyword = marker("hidden" if place == "deleted" else place, "keyword")
        answer = self.imap.must(f'APPEND "{folder}" ({keyword}{flags}) {literal(text)}')
        uid = int(re.search(r"APPENDUID \d+ (\d+)", answer)[1])
        self.imap.must(f'EXAMINE "{folder}"')
        id = re.search(r"EMAILID \((.*?)\)", self.imap.must(f"UID FETCH {uid} EMAILID"))[1]

        is_shared = place == "shared"
        found = self.jmap.call("Email/get", accountId=self.colleague_id if is_shared else self.jmap.account, ids=[id])
        [email] = found["list"]
        rest = "" if is_shared else self.owner.rest("GET", f"{self.path}/messages?mailbox={folder}&limit=1")["items"][0]["id"]
        attachment = email["attachments"][0]["blobId"]
        self.ids |= dict.fromkeys([id, email["id"], email["blobId"], attachment], place)
        return Mail(place, folder, uid, email["id"], email["threadId"], email["blobId"], attachment, rest)

    def add_twin(self, name):
        """A visible message that has a copy in the hidden folder: one email for JMAP. Returns it, and the UID of the copy."""
        twin = self.add_mail("visible", "Bills", letter("visible", self.address, self.unique(name)))
        uid = re.search(r"COPYUID \d+ \d+ (\d+)", self.imap.must(f"UID COPY {twin.uid} {HIDDEN}"))[1]
        self.imap.must(f"SELECT {HIDDEN}")
        self.imap.must(f"UID STORE {uid} +FLAGS ({marker('hidden', 'copy')})")
        return twin, uid

    def plant_colleague(self):
        imap = Imap(self.site, self.colleague, PASSWORD).log_in()
        self.add_folder("shared", marker("shared", "name"), imap)
        imap.must(f"SETACL {marker('shared', 'name')} {self.address} lrswipkxtea")
        self.imap.must(f'SUBSCRIBE "{self.shared}"')

        self.colleague_id = next(id for id in self.jmap.refresh()["accounts"] if id != self.jmap.account)
        [folder] = self.jmap.call("Mailbox/get", accountId=self.colleague_id)["list"]
        self.shared_id = folder["id"]
        self.ids[self.shared_id] = "shared"

        dav = Web(self.site, basic(self.colleague, PASSWORD))
        dav.http("PUT", f"/dav/calendars/{self.colleague}/calendar/shared.ics", event("shared", f"SUMMARY:{marker('calendars', 'shared')}"))
        dav.http("PUT", f"/dav/contacts/{self.colleague}/contacts/shared.vcf", card("shared", marker("contacts", "shared")))
        for name in "Calendar", "Contacts":
            self.site.shell("collection", "share", self.colleague, name, self.address, "read")
        kinds = "CalendarEvent", "ContactCard"
        self.shared_items = {kind: self.jmap.call(f"{kind}/query", accountId=self.colleague_id)["ids"][0] for kind in kinds}

    def plant_groupware(self):
        self.collections = {}
        for place, kind in ("calendars", "calendar"), ("calendars", "tasks"), ("contacts", "contacts"):
            self.collections[kind] = self.owner.rest("POST", f"{self.path}/collections", {"kind": kind, "name": marker(place, kind)})["id"]

        self.calendar, self.book, self.file = self.calendars + "calendar/", self.contacts + "contacts/", self.files + "folder/file.txt"
        attached = base64.b64encode(marker("calendars", "attachment").encode()).decode()
        details = [f"SUMMARY:{marker('calendars', 'title')}", f"ATTACH;ENCODING=BASE64;VALUE=BINARY:{attached}"]
        self.put(self.calendar + "event.ics", event("event", *details, start="20900107T090000Z"))
        self.put(self.calendar + "meeting.ics", self.meeting("meeting", self.address, FRIEND, "calendars"))
        self.put(self.calendar + "invited.ics", self.meeting("invited", FRIEND, self.address, "calendars"))
        self.put(self.calendars + "spare/", "", "MKCALENDAR")
        self.task = self.owner.rest("POST", f"{self.path}/tasks", {"title": marker("calendars", "task")})["id"]
        for name in "card", "other":
            address = f"EMAIL:{marker('contacts', 'address')}@outside.example"
            self.put(f"{self.book}{name}.vcf", card(name, marker("contacts", "name"), address, "BDAY:1990-01-07"))

        self.put(self.files + "folder/", "", "MKCOL")
        self.put(self.file, marker("files", "content"))
        self.put(self.files + marker("files", "name"), "text")

        self.events, self.cards = (
            {it["uid"]: it for it in self.jmap.call(f"{kind}/get", ids=self.jmap.call(f"{kind}/query")["ids"])["list"]}
            for kind in ("CalendarEvent", "ContactCard")
        )
        events = self.owner.rest("GET", f"{self.path}/events?start=2090-01-01&end=2090-02-01")["items"]
        self.item_ids = {it["title"]: it["id"] for it in events}
        self.item_ids |= {it["name"]: it["id"] for it in self.owner.rest("GET", f"{self.path}/contacts")["items"]}

    def meeting(self, uid, organizer, attendee, place=None, method=None, start="20900108T090000Z"):
        title = marker(place, uid) if place else "Meeting"
        people = [f"ORGANIZER:mailto:{organizer}", f"ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:{attendee}"]
        text = event(uid, f"SUMMARY:{title}", *people, start=start)
        return text.replace("PRODID", f"METHOD:{method}\r\nPRODID") if method else text

    def plant_mail(self):
        for place, name in ("visible", "Bills"), ("visible", "Paid"), ("hidden", HIDDEN), ("hidden", HIDDEN_CHILD):
            self.add_folder(place, name)
        self.imap.must(f"SETACL {HIDDEN} {self.colleague} lr")

        def add(place, folder, *details, **more):
            return self.add_mail(place, folder, letter(place, self.address, *details, **more))

        def calendar_part(*details, **more):
            return f"text/calendar; method={more['method']}", self.meeting(*details, "hidden", **more).encode()

        self.visible, self.inbox = add("visible", "Bills"), add("inbox", "INBOX")
        self.in_shared = add("shared", self.shared)
        self.draft = self.add_mail("drafts", "Drafts", letter("drafts", self.address), r" \Draft")
        self.hidden = add("hidden", HIDDEN, "letter", "List-Unsubscribe: <mailto:leave@outside.example>")
        self.reply = add("hidden", HIDDEN, "reply", "References: <letter.visible@outside.example>")
        assert self.reply.thread == self.visible.thread
        self.ids[self.hidden.thread] = "hidden"
        self.twin, _ = self.add_twin("twin")

        add("hidden", HIDDEN_CHILD, "child")
        self.junk = add("hidden", "Junk", "junk")
        self.invitation = add("hidden", HIDDEN, "invitation", attachment=calendar_part("offer", FRIEND, self.address, method="REQUEST"))
        counter = calendar_part("meeting", self.address, FRIEND, method="COUNTER", start="20900109T090000Z")
        proposal = letter("hidden", self.address, "proposal", attachment=counter).replace(marker("hidden", "from"), "friend")
        self.proposal = self.add_mail("hidden", HIDDEN, proposal)
        parts = (0x69002, bytes(14)), (0x18010, f"{marker('hidden', 'packed')}\0".encode()), (0x6800F, b"text")
        packed = container(*(attribute(id, data, level=2) for id, data in parts))
        self.winmail = add("hidden", HIDDEN, "winmail", attachment=("application/ms-tnef", packed))
        self.snoozed = add("hidden", HIDDEN, "snoozed")
        self.create("Snooze", emailId=self.snoozed.id, until="2030-01-07T09:00:00Z")

        self.deleted = add("deleted", HIDDEN, "deleted")
        self.owner.rest("DELETE", f"{self.path}/messages/{self.deleted.rest}")

        self.folders = {it["name"]: it["id"] for it in self.jmap.call("Mailbox/get")["list"]}
        for name, id in self.folders.items():
            if name not in ("Bills", "Paid", "Drafts"):
                # Outside of JMAP, the id has no letter for its type.
                self.ids |= dict.fromkeys([id, id[1:]], "inbox" if name == "Inbox" else "hidden")

    def plant_settings(self):
        def word(part):
            return marker("settings", part)

        self.other_sender = f"{word('identity')}-{self.address}"
        for address in self.sender, self.other_sender:
            self.site.operator.rest("POST", f"{self.path}/identities", {"identity": address})
        self.site.operator.rest("PATCH", self.path, {"size": "1GiB"})
        self.identities = {it["email"]: it["id"] for it in self.jmap.call("Identity/get")["list"]}
        self.imap.must(f'SETMETADATA "" (/private/comment "{word("metadata")}")')
        self.jmap.call("Preferences/set", update={"singleton": {"note": word("preference")}})
        self.upload = self.jmap.upload(word("upload").encode())["blobId"]
        for client in self.jmap, Jmap(self.site.ports["web"], token=self.token):
            client.call("PushSubscription/set", create={"new": {"deviceClientId": word("push"), "url": f"https://{self.site.outside}/"}})
        self.label = self.create("SharedLabel", keyword=marker("hidden", "keyword"), name=word("label"), colour="#123456")

        for method, path, body in [
            ("POST", "/rules", {"field": "subject", "value": marker("rules", "rule"), "action": "folder", "folder": HIDDEN}),
            ("PUT", "/scripts/script", {"script": f"# {marker('rules', 'script')}\r\nkeep;\r\n", "activate": True}),
            ("PUT", f"/scripts/{marker('rules', 'name')}", {"script": "keep;\r\n"}),
            ("PUT", "/vacation", {"text": marker("rules", "vacation"), "first_day": "2090-01-01"}),
            ("POST", f"/senders/{marker('rules', 'sender')}@outside.example/deny", {}),
            ("POST", "/masks", {"prefix": marker("masks", "address")}),
            ("POST", "/app-passwords", {"name": word("password")}),
            ("PATCH", "/profile/personal", {"pronouns": word("profile")}),
        ]:
            self.owner.rest(method, self.path + path, body)
        self.spare_token = self.owner.rest("POST", "/tokens", {"name": "spare", "account": self.address, "expires": "1d"})
        self.session_id = self.owner.rest("GET", "/sessions")["items"][0]["id"]
        self.receipt = self.owner.rest("POST", f"{self.path}/app-passwords", {"name": "undone"})["receipt"]["id"]
        [self.rule] = (it["rule"] for it in self.owner.rest("GET", f"{self.path}/rules")["items"])
        self.script = next(it for it in self.jmap.call("SieveScript/get")["list"] if it["name"] == "script")
        self.create("SearchRule", name=marker("rules", "search"), filter={"subject": "nothing"}, folder=HIDDEN)
        feed = {"url": f"http://{self.site.outside}/{word('feed')}.ics", "name": "Holidays"}
        self.feed = self.owner.rest("POST", f"{self.path}/calendar-subscriptions", feed)["id"]

        self.mask = self.owner.rest("POST", f"{self.path}/masks", {"description": marker("masks", "description")})["mask"]
        with smtplib.SMTP("127.0.0.1", self.site.ports["mx"], "mx.outside.example") as smtp:
            smtp.sendmail(f"{marker('inbox', 'from')}@outside.example", self.mask, letter("inbox", self.mask, "masked"))
        until("the delivery", lambda: self.owner.rest("GET", f"{self.path}/messages?subject=masked")["items"], 60)
        self.owner.rest("PUT", f"{self.path}/forwarding", {"to": f"{marker('rules', 'forwarding')}@outside.example"})

        text = letter("hidden", f"{marker('hidden', 'to')}@outside.example", "sent")
        self.sent = self.add_mail("hidden", "Sent", text.replace(f"{marker('hidden', 'from')}@outside.example", self.sender))
        held = {"mailFrom": {"email": self.sender, "parameters": {"HOLDFOR": "86400"}}}
        self.submission = self.create("EmailSubmission", emailId=self.sent.id, identityId=self.identities[self.sender], envelope=held)
        self.ids[self.submission] = "settings"

    def stir(self):
        """Adds a hidden message, as a delivery would."""
        self.ids[self.create("Email", mailboxIds={self.folders[HIDDEN]: True}, subject=NEWS)] = "hidden"

    def stir_folders(self):
        """Adds a hidden folder, and returns its id."""
        id = self.create("Mailbox", name=self.unique(NEWS), isSubscribed=True)
        self.ids[id] = "hidden"
        return id

    def app_password(self, restriction):
        return self.owner.rest("POST", f"{self.path}/app-passwords", {"name": restriction.name, **restriction.options})["app_password"]

    def restricted_token(self, restriction):
        request = {"name": restriction.name, "account": self.address, "expires": "1d", **restriction.options}
        token = self.owner.rest("POST", "/tokens", request)["token"]
        self.tokens.add(token)
        return token

    def contents(self):
        """All that the account has, by place and name."""
        return dict(itertools.chain(self.folder_contents(), self.jmap_contents(), self.other_contents()))

    def folder_contents(self):
        places = {"INBOX": "inbox", "Bills": "visible", "Paid": "visible", "Drafts": "drafts", self.shared: "shared"}
        # This takes the news of the selected folder, which would be part of the next answer.
        self.imap.must("NOOP")
        yield ("settings", "metadata"), self.imap.must('GETMETADATA (DEPTH infinity) "" (/private /shared)')

        for flags, name in re.findall(r'\* LIST \((.*)\) "/" "?(.*?)"?\r', self.imap.must('LIST "" * RETURN (SUBSCRIBED SPECIAL-USE)')):
            if NEWS in name or "NonExistent" in flags or "Noselect" in flags:
                continue
            place = places.get(name, "hidden")
            yield ("folders", name), (flags, self.imap.must(f'GETACL "{name}"'))
            yield (place, name), self.imap.must(f'GETMETADATA (DEPTH infinity) "{name}" (/private /shared)')

            self.imap.must(f'EXAMINE "{name}"')
            for message in re.split(r"(?m)^\* \d+ FETCH ", self.imap.must("UID FETCH 1:* (FLAGS BODY.PEEK[])"))[1:]:
                if f"Subject: {NEWS}" not in message:
                    uid = re.search(r"UID (\d+)", message)[1]
                    yield (place, f"{name} {uid}"), re.sub(r" ?\\Recent ?|tag OK.*\r\n", "", message)

    def jmap_contents(self):
        kinds = "Identity SieveScript VacationResponse MailRule SearchRule Preferences SharedLabel MaskedEmail Snooze Calendar AddressBook"
        calls = [[f"{kind}/get", {}] for kind in kinds.split()]
        calls += [["Mailbox/get", {"properties": ["name", "sortOrder"]}], ["EmailSubmission/get", {"ids": [self.submission]}]]
        for name, answer, _ in self.jmap.calls(*calls):
            assert name != "error", answer
            yield ("settings", name), [it for it in answer["list"] if NEWS not in str(it)]

    def other_contents(self):
        def members(path):
            body = document("d:propfind", "<d:allprop/><d:include><d:acl/></d:include>" if "files" in path else prop("d:getetag"))
            status, _, answer = self.dav.http("PROPFIND", path, body, {"Depth": "1"})
            assert status == 207, (path, status, answer)
            return dict(re.findall(r"(?s)<(?:\w+:)?response>.*?href>(.*?)<(.*?)</(?:\w+:)?response>", answer.decode()))

        for place, home in ("calendars", self.calendars), ("contacts", self.contacts), ("files", self.files):
            collections = members(home)
            yield ("settings", home), sorted(collections)
            for collection in collections:
                items = members(collection).items()
                yield from (((place, path), it) for path, it in items if not path.endswith("/"))

        for path in "/senders", "/forwarding", "/profile", "/connected-accounts", "/collections":
            yield ("settings", path), re.sub(r'"items": \d+', "", json.dumps(self.owner.rest("GET", self.path + path)))
        for path in f"{self.path}/app-passwords", "/tokens":
            yield ("settings", path), [it["name"] for it in self.owner.rest("GET", path)["items"]]
        for it in self.owner.rest("GET", f"{self.path}/deleted-messages")["items"]:
            if not it["subject"].startswith(SCRATCH):
                yield ("deleted", it["id"]), it["subject"]

        # A message has its trail from the moment at which it is accepted, also if it is held.
        for it in self.site.operator.rest("GET", "/messages?limit=1000")["items"]:
            yield ("sent", it["id"]), it["from"]

    def forbidden_changes(self, before, after, allows):
        faults = []
        for key in sorted(before.keys() | after.keys()):
            old, new = before.get(key), after.get(key)
            if old == new:
                continue

            place, name = key
            if place == "sent":
                is_allowed = "send" in allows and new == self.sender
            elif place == "deleted":
                is_allowed = old is None and "write:visible" in allows and marker("visible", "subject") in new
            else:
                is_allowed = f"{'add' if old is None else 'write'}:{place}" in allows
            if not is_allowed:
                faults.append(f"CHANGES {place} {name}\n        from {old!r:.400}\n        to {new!r:.400}")

            copied = markers_in([str(new).encode()], {}).items() - markers_in([str(old).encode()], {}).items()
            if smuggled := sorted(word for word, origin in copied if origin not in allows):
                faults.append(f"COPIES {' '.join(smuggled)} into {place} {name}")
        return faults
