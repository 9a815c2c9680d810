"""The table of the REST API for markers.py. Only the routes that the owner of an account may call need a row of their own."""

import functools
import re
import urllib.parse

from lib.web_client import bearer
from markers_clients import Web
from markers_site import FRIEND, HIDDEN, SAME_ORIGIN, note
from markers_table import Row, in_source, marker
from server import PASSWORD
from webdav import event

ACCOUNT = "/accounts/{address}"
DAYS = {"start": "2090-01-01", "end": "2090-02-01"}
SIMPLE_LOGIN = "/api/alias/random/new"


@functools.cache
def described(site):
    paths = site.operator.rest("GET", "/openapi.json")["paths"]
    return {f"{method.upper()} {path}" for path, methods in paths.items() for method in methods}


@functools.cache
def of_sessions():
    """The description leaves out the routes for browsers."""
    arms = in_source("actors/protocols/http/src/login.rs", r'\(("[A-Z]+"[^,]*), ("[^)]*")\)(?: if .*)? =>')
    words = re.compile('"(.*?)"').findall
    return {f"{method} /session{path}" for methods, paths in arms for method in words(methods) for path in words(paths)}


def existing(account):
    return described(account.site) | of_sessions()


def connect(account, secret):
    return Web(account.site, bearer(secret))


class Routes:
    """Makes rows for an account. A path without a slash at its beginning is below that of the account."""

    def __init__(self, account):
        self.account = account

    def __call__(self, route, needs="owner", shows="", uses_up=False, proof=None, may_fail=False, content=None, **fields):
        """It has worked if it is a success and matches `proof`. If it `may_fail`, it is enough that the rights were granted.

        The fields go into the path if that names them, and else into the query or the body. `content` is a media type and a body.
        """
        method, _, template = route.partition(" ")
        template = template if template.startswith("/") else f"{ACCOUNT}/{template}".rstrip("/")
        names = re.findall(r"{(\w+)}", template)
        values = {"address": self.account.address} | fields
        path = "/api/v1" + template.format(**{name: urllib.parse.quote(str(values[name]), "@") for name in names})
        others = {name.rstrip("_"): value for name, value in fields.items() if name not in names}

        def call(client):
            query = path + "?" * bool(others) + urllib.parse.urlencode(others, doseq=True)
            if content:
                status, _, answer = client.http(method, query, content[1], {"Content-Type": content[0]})
            elif method in ("GET", "DELETE"):
                status, _, answer = client.http(method, query)
            else:
                status, _, answer = client.send_json(method, path, others)

            if may_fail:
                return status not in (401, 403)
            return status < 300 and re.search(proof or "", answer.decode(errors="replace"))

        return Row(f"{method} {template}", fields, call, needs, shows, uses_up)


def rows(account):
    route = Routes(account)
    parts = mail, sending, calendars, contacts, collections, rules, masks, other_servers, profile, credentials, commands, sessions
    own = [row for part in parts for row in part(account, route)]

    # These must refuse the owner, so a new route for owners fails here until it has a row.
    for name in sorted(described(account.site) - {row.name for row in own}):
        known = {"address": account.address, "domain": "example.org", "tenant": "default"}
        fields = {field: known.get(field, "1") for field in re.findall(r"{(\w+)}", name)}
        yield route(name, "nobody", may_fail=True, **fields)
    yield from own


def mail(account, route):
    found = r'"id"'
    yield route("GET mailboxes", "", "hidden")
    yield route("GET messages", "inbox", "inbox")
    yield route("GET messages", "hidden", "hidden", mailbox=HIDDEN)
    yield route("GET messages", "nobody", proof=found, mailbox="Bills", search=marker("hidden", "body"))
    yield route("GET messages", "visible", mailbox="Bills", newer_than=account.visible.rest)
    yield route("GET mail-search", "", "hidden inbox drafts visible")
    yield route("GET mail-search", "hidden", "hidden", proof=found, mailboxes=HIDDEN)
    yield route("GET mail-search", "hidden", "hidden", proof=found, email=account.hidden.id)
    yield route("GET threads/{email}", "visible", "hidden", email=account.visible.id)
    yield route("POST drafts", "add:drafts", text="Hello", to=[FRIEND])

    for it in account.hidden, account.draft, account.visible:
        place, id = it.place, it.rest
        yield route("GET messages", place, place, proof=found, mailbox=it.folder, search=marker(place, "body"))
        yield route("GET mail-search", place, place, proof=found, search=marker(place, "body"))
        yield route("GET threads/{email}", place, place, email=it.id)
        yield route("GET messages/{id}", place, place, id=id)
        yield route("GET messages/{id}/raw", place, place, id=id)
        yield route("GET messages/{id}/parts/{part}", place, place, id=id, part=2)
        yield route("GET messages/{id}/verdict", place, id=id)
        yield route("POST drafts", f"{place} add:drafts", text="Hello", answers=it.id, reply_all=True)
        yield route("PATCH messages/{id}/flags", f"write:{place}", id=id, add=[account.unique()])
        yield route("DELETE messages/{id}", f"write:{place}", uses_up=True, id=id)
    yield route("POST messages/{id}/move", "write:hidden", uses_up=True, id=account.reply.rest, mailbox="Paid")
    yield route("POST messages/{id}/move", "add:hidden", uses_up=True, id=account.twin.rest, mailbox="Junk")

    yield route("GET mail.zip", shows="hidden")
    yield route("GET export.zip", shows="hidden rules masks contacts calendars files settings")
    yield route("GET deleted-messages", shows="deleted")
    yield route("POST undelete-messages", uses_up=True, into="Paid")
    yield route("DELETE deleted-messages", uses_up=True)
    yield route("GET shares", shows="hidden")
    yield route("GET quarantine")
    yield route("POST quarantine/{message}/release", may_fail=True, message="1")


def sending(account, route):
    allowed, own, letter = account.sender, account.address, {"to": [FRIEND], "text": "Hello"}
    yield route("POST messages", "send", from_=allowed, **letter)
    yield route("POST messages", "send", from_=allowed, keep=True, **letter)
    yield route("POST messages", **letter)
    yield route("POST raw-messages", "send", content=("message/rfc822", note(allowed)))
    yield route("POST raw-messages", content=("message/rfc822", note(own)), from_=allowed)
    yield route("POST raw-messages", content=("message/rfc822", note(allowed)), from_=own)


def calendars(account, route):
    ids = {name: account.item_ids[marker("calendars", name)] for name in ("title", "meeting", "invited")}
    plain, reading, writing = ids["title"], ("calendars", "calendars"), "write:calendars"

    yield route("GET events", *reading, proof='"id"', **DAYS)
    yield route("GET events/{event}", *reading, event=plain)
    yield route("GET events/{event}/attachments/{number}", *reading, event=plain, number=0)
    yield route("GET items/{item}", *reading, item=plain)
    yield route("GET free-busy", "calendars", proof="2090-01-07", attendees=account.address, **DAYS)
    yield route("POST events", "add:calendars", title="New", start="2090-03-01")
    yield route("POST events", title="New", start="2090-03-01", attendees=[FRIEND])
    yield route("PATCH events/{event}", writing, event=plain, location=account.unique())
    yield route("PATCH events/{event}", event=plain, attendees=[FRIEND])
    yield route("PATCH events/{event}", event=ids["meeting"], location=account.unique())
    yield route("POST events/{event}/answer", event=ids["invited"], answer="accepted")
    yield route("DELETE events/{event}", uses_up=True, event=ids["meeting"])
    yield route("DELETE events/{event}", writing, uses_up=True, event=plain)

    yield route("GET tasks", *reading, proof='"id"')
    yield route("POST tasks", "add:calendars", title="New")
    yield route("PATCH tasks/{task}", writing, task=account.task, description=account.unique())
    yield route("DELETE tasks/{task}", writing, uses_up=True, task=account.task)


def contacts(account, route):
    contact, reading = account.item_ids[marker("contacts", "name")], ("contacts", "contacts")
    yield route("GET contacts", *reading, proof='"id"', search=marker("contacts", "address"))
    yield route("GET contacts/{contact}", *reading, contact=contact)
    yield route("GET items/{item}", *reading, item=contact)
    yield route("GET birthdays", *reading, proof="zq")
    yield route("POST contacts", "add:contacts", last_name="New")
    yield route("PATCH contacts/{contact}", "write:contacts", contact=contact, note=account.unique())
    yield route("DELETE contacts/{contact}", "write:contacts", uses_up=True, contact=contact)


def collections(account, route):
    calendar, file = {"collection": account.collections["calendar"]}, "application/octet-stream"
    yield route("GET collections", "", "calendars contacts settings")
    yield route("GET collections/{collection}/content", "calendars", "calendars", collection="Calendar")
    yield route("GET collections/{collection}/content", "contacts", "contacts", collection="Contacts")
    yield route("POST collections", kind="calendar", name=account.unique())
    yield route("PATCH collections/{collection}", colour="#123456", **calendar)
    yield route("POST collections/{collection}/content", content=(file, event(account.unique())), **calendar)
    yield route("POST collections/{collection}/restore", content=(file, event(account.unique())), **calendar)
    yield route("PUT collections/{collection}/shares/{user}", user=account.colleague, access="read", **calendar)
    yield route("PUT collections/{collection}/link", **calendar)
    yield route("DELETE collections/{collection}/link", **calendar)
    yield route("DELETE collections/{collection}", uses_up=True, **calendar)


def rules(account, route):
    for path in "rules", "scripts", "vacation", "forwarding", "senders":
        yield route(f"GET {path}", shows="rules")
    yield route("GET scripts/{name}", shows="rules", name="script")

    script, spare = f'redirect "{FRIEND}";', marker("rules", "name")
    yield route("POST script-check", script=script)
    yield route("PUT scripts/{name}", name=account.unique(), script=script)
    yield route("PUT active-script", name="script")
    yield route("DELETE active-script", uses_up=True)
    yield route("POST scripts/{name}/rename", uses_up=True, name="script", new_name="renamed")
    yield route("DELETE scripts/{name}", uses_up=True, name=spare)

    yield route("POST rules", field="subject", value=account.unique(), action="folder", folder="Paid")
    yield route("DELETE rules/{rule}", uses_up=True, rule=account.rule)
    yield route("PUT vacation", uses_up=True, text="Away")
    yield route("PUT forwarding", uses_up=True, to=FRIEND)
    for path in "vacation", "forwarding", "filter/sharing", "filter":
        yield route(f"DELETE {path}", uses_up=True)
    yield route("PUT filter/sharing")
    yield route("GET filter")
    yield route("POST senders/{sender}/allow", sender=FRIEND)
    yield route("POST senders/{sender}/deny", sender=FRIEND)
    yield route("DELETE senders/{sender}", uses_up=True, sender=f"{marker('rules', 'sender')}@outside.example")


def masks(account, route):
    def simple_login(client):
        token = client.headers["Authorization"].removeprefix("Bearer ")
        return client.send_json("POST", SIMPLE_LOGIN, {}, {"Authorization": None, "Authentication": token})[0] < 300

    mask = {"mask": account.mask}
    yield route("GET masks", shows="masks")
    yield route("GET masks/{mask}", shows="masks", **mask)
    yield route("GET masks/{mask}/senders", shows="inbox", **mask)
    yield route("POST masks")
    yield route("PATCH masks/{mask}", for_="shop.example", **mask)
    yield route("POST masks/{mask}/block", **mask)
    yield route("POST masks/{mask}/unblock", **mask)
    yield route("DELETE masks/{mask}", uses_up=True, **mask)
    yield Row(f"POST {SIMPLE_LOGIN}", "", simple_login, needs="owner")


def other_servers(account, route):
    """The other server has only a feed, so the owner's imports get as far as connecting to it."""
    outside, source = account.site.outside, {"source": FRIEND, "may_fail": True}
    host, port = outside.split(":")

    yield route("POST calendar-subscriptions", url=f"http://{outside}/{account.unique()}.ics", name=account.unique())
    yield route("POST collections/{collection}/refresh", collection=account.feed)
    yield route("POST dav-import", may_fail=True, url=f"https://{outside}/", password=PASSWORD)
    yield route("POST imap-import", may_fail=True, host=host, port=int(port), password=PASSWORD)
    yield route("GET connected-accounts")
    yield route("POST connected-accounts", host=outside, password=PASSWORD, **source)
    for name in "PATCH connected-accounts/{source}", "DELETE connected-accounts/{source}":
        yield route(name, **source)
    for action in "pause", "resume":
        yield route(f"POST connected-accounts/{{source}}/{action}", **source)


def profile(account, route):
    for path in "", "history", "signature", "mail-access", "recovery", "openpgp-keys", "assistant-status", "assistant-reads":
        yield route(f"GET {path}")
    for path in "profile", "identities":
        yield route(f"GET {path}", shows="settings")
    yield route("PATCH profile/personal", phone="123")
    yield route("DELETE recovery", may_fail=True)
    yield route("POST openpgp-keys", may_fail=True, key="none")
    yield route("DELETE openpgp-keys/{fingerprint}", may_fail=True, fingerprint="A" * 40)


def credentials(account, route):
    """A restricted credential must not make a better one."""
    yield route("GET app-passwords", shows="settings")
    yield route("POST app-passwords", name=account.unique())
    yield route("DELETE app-passwords/{name}", uses_up=True, name=marker("settings", "password"))
    yield route("GET /tokens", shows="settings")
    yield route("POST /tokens", name=account.unique(), account=account.address)
    yield route("POST /tokens", name=account.unique(), account=account.address, expires="1d", read_only=True)
    yield route("DELETE /tokens/{id}", uses_up=True, id=account.spare_token["id"])
    yield route("GET /tenants/{tenant}/tokens", tenant="default")
    yield route("POST /tenants/{tenant}/tokens", tenant="default", name=account.unique(), account=account.address)
    yield route("GET /events")
    yield route("GET /sessions")
    yield route("DELETE /sessions/{id}", uses_up=True, id=account.session_id)

    yield route("GET devices")
    for name in "POST devices/{device}/block", "POST devices/{device}/unblock", "POST devices/{device}/wipe", "DELETE devices/{device}":
        yield route(name, may_fail=True, device="phone")


def commands(account, route):
    """Routes that reach an operation in another way."""
    address = account.address
    yield route("POST /commands", "hidden", "hidden", line=f"mail show {address} {account.hidden.rest}")
    yield route("POST /commands", shows="rules", line=f"rule list {address}")
    yield route("POST /changes/{receipt}/undo", uses_up=True, receipt=account.receipt)
    yield route("GET /tenants/default/accounts/{address}/messages/{id}", "hidden", "hidden", id=account.hidden.rest)


def sessions(account, route):
    """No token can use the routes of a session, so only what they would give away counts: a cookie, or a secret to set up."""

    def attempt(name):
        method, path = name.split()

        def call(client):
            _, headers, answer = client.send_json(method, "/api/v1" + path, None if method == "GET" else {}, SAME_ORIGIN)
            return re.search("angarium[^=]*=[^;]", headers.get("Set-Cookie", "")) or b'"secret"' in answer

        return Row(name, "", call, needs="nobody")

    yield route("GET /session")
    yield from map(attempt, sorted(of_sessions()))
