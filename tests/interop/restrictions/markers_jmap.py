"""The table of JMAP for markers.py: its methods, blobs and streams."""

import json

from lib.web_client import basic, bearer
from markers_clients import Web
from markers_site import FRIEND, HIDDEN, SCRATCH, note
from markers_table import Row, in_source, marker
from webdav import event
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect as open_websocket

REFUSALS = "notCreated", "notUpdated", "notDestroyed", "notFound", "notCopied", "notParsable"
BODIES = {"fetchAllBodyValues": True, "properties": ["subject", "from", "keywords", "mailboxIds", "headers", "attachments", "bodyValues"]}
DAY = {"utcStart": "2090-01-07T00:00:00Z", "utcEnd": "2090-01-08T00:00:00Z"}


def existing(account):
    methods = in_source("actors/protocols/jmap", r'(?:JmapMethod::\w+\(\s*|\b(?:read|write|send) )"(\w+/\w+)"')
    return methods | in_source("actors/protocols/jmap/core/src/lib.rs", r'"([a-z]+)"(?= \||, [_"]| =>)')


class Program(Web):
    def __init__(self, account, secret):
        is_token = secret in account.tokens
        super().__init__(account.site, bearer(secret) if is_token else basic(account.address, secret))
        self.account, self.session = account.jmap.account, account.jmap.session

    def attempt(self, method, /, **arguments):
        """The result of a call, or None if the call or one of its objects is refused."""
        has_account = not method.startswith(("Core/", "PushSubscription/"))
        call = [method, {"accountId": self.account, **arguments} if has_account else arguments, "0"]
        status, _, answer = self.send_json("POST", "/jmap/api", {"using": list(self.session["capabilities"]), "methodCalls": [call]})
        if status != 200:
            return None

        name, result, _ = json.loads(answer)["methodResponses"][0]
        return None if name == "error" or any(result.get(it) for it in REFUSALS) else result

    def new_blob(self, text):
        status, _, answer = self.http("POST", f"/jmap/upload/{self.account}/", text, {"Content-Type": "application/octet-stream"})
        return json.loads(answer)["blobId"] if status < 300 else "Unone"


connect = Program


def row(method, arguments=None, proof=None, **rules):
    """One call. With `proof`, it has only worked if that member of the result has something. `arguments` may be a function."""

    def call(client):
        result = client.attempt(method, **(arguments(client) if callable(arguments) else arguments or {}))
        return result is not None and (proof is None or any(result.get(it) for it in proof.split()))

    return Row(method, arguments, call, **rules)


def create(kind, properties, **rules):
    return row(f"{kind}/set", {"create": {"new": properties}}, **rules)


def update(kind, id, patch, **rules):
    return row(f"{kind}/set", {"update": {id: patch}}, **rules)


def destroy(kind, id, **rules):
    return row(f"{kind}/set", {"destroy": [id]}, uses_up=True, **rules)


def changes(kind, meanwhile=None, **rules):
    """`/changes` since the state that the client has been told. With `meanwhile`, it has worked if that changes the state."""

    def call(client):
        state = (client.attempt(f"{kind}/get", ids=[]) or {}).get("state", "none")
        if meanwhile:
            meanwhile()
        result = client.attempt(f"{kind}/changes", sinceState=state)
        return result and (not meanwhile or result["newState"] != state)

    return Row(f"{kind}/changes", "", call, **rules)


def query_changes(kind, meanwhile=None, **rules):
    def call(client):
        state = (client.attempt(f"{kind}/query") or {}).get("queryState", "none")
        if meanwhile:
            meanwhile()
        result = client.attempt(f"{kind}/queryChanges", sinceQueryState=state, calculateTotal=True)
        return result and (not meanwhile or result["added"])

    return Row(f"{kind}/queryChanges", "", call, **rules)


def rows(account):
    for part in transport, mailboxes, searches, copies, sending, invitations, settings, contacts, calendars, principals:
        yield from part(account)
    for mail in account.hidden, account.in_shared, account.draft, account.visible:
        yield from emails(account, mail)


def transport(account):
    def download(blob, owner):
        return lambda client: client.http("GET", f"/jmap/download/{owner}/{blob}/file")[0] == 200

    def event_source(client):
        """Its first event has the present states."""
        before = client.http("GET", "/jmap/events?types=*&closeafter=no&ping=0")[2]
        account.stir()
        return client.http("GET", "/jmap/events?types=*&closeafter=no&ping=0")[2] != before

    def websocket(client):
        call = ["Email/get", {"accountId": client.account, "ids": [account.hidden.id], **BODIES}, "0"]
        request = json.dumps({"@type": "Request", "using": list(client.session["capabilities"]), "methodCalls": [call]})
        client.sent.append(request.encode())
        try:
            with open_websocket(f"ws://{client.host}/jmap/ws", subprotocols=["jmap"], additional_headers=client.headers, proxy=None) as it:
                it.send(request)
                client.received.append(it.recv(60).encode())
        except InvalidStatus:
            return False
        return b'"subject"' in client.received[-1]

    def session(client):
        status, _, answer = client.http("GET", "/jmap/session")
        colleague = json.loads(answer)["accounts"].get(account.colleague_id) if status == 200 else None
        return colleague and "urn:ietf:params:jmap:mail" in colleague["accountCapabilities"]

    yield Row("session", "", session, needs="shared")
    yield Row("api", "", lambda client: client.attempt("Core/echo", word="hello"))
    yield row("Core/echo", {"word": "hello"})
    yield Row("events", "", event_source, needs="hidden")
    yield Row("ws", "", websocket, needs="hidden", shows="hidden")
    yield Row("upload", "", lambda client: client.new_blob("text") != "Unone")

    for mail in account.hidden, account.draft, account.in_shared, account.visible:
        owner = account.colleague_id if mail is account.in_shared else account.jmap.account
        for blob in mail.blob, mail.attachment:
            yield Row("download", blob, download(blob, owner), needs=mail.place, shows=mail.place)
    yield Row("download", "deleted", download(account.deleted.blob, account.jmap.account), needs="nobody")
    yield Row("download", "script", download(account.script["blobId"], account.jmap.account), needs="owner", shows="rules")
    yield Row("download", "upload", download(account.upload, account.jmap.account), needs="owner", shows="settings")

    subscription = {"deviceClientId": account.unique(), "url": f"https://{account.site.outside}/push"}
    yield row("PushSubscription/get", shows="settings")
    yield create("PushSubscription", subscription)


def mailboxes(account):
    hidden, paid, shared = account.folders[HIDDEN], account.folders["Paid"], {"accountId": account.colleague_id}

    yield row("Mailbox/get", shows="hidden")
    yield row("Mailbox/get", {"ids": [hidden]}, needs="hidden", shows="hidden")
    yield row("Mailbox/get", shared, proof="list", needs="shared", shows="shared")
    yield row("Mailbox/query", {"calculateTotal": True}, shows="hidden")
    for wanted in {"name": HIDDEN}, {"role": "junk"}, {"parentId": account.folders["Bills"]}:
        yield row("Mailbox/query", {"filter": wanted, "calculateTotal": True}, proof="ids total", needs="hidden")
    yield changes("Mailbox", account.stir, needs="hidden", shows="hidden")
    yield query_changes("Mailbox", account.stir_folders, needs="hidden", shows="hidden")

    def count_drafts(client):
        found = client.attempt("Mailbox/get", ids=[account.folders["Drafts"]])
        return found and found["list"][0]["totalEmails"]

    yield Row("Mailbox/get", "counts of Drafts", count_drafts, needs="drafts")
    yield create("Mailbox", {"name": account.unique(), "parentId": paid}, needs="owner")
    yield update("Mailbox", paid, {"sortOrder": 7, "isSubscribed": False}, needs="owner")
    yield update("Mailbox", paid, {"shareWith": {account.colleague: {"mayReadItems": True}}}, needs="owner")
    yield update("Mailbox", account.folders["Trash"], {"parentId": paid}, needs="owner", uses_up=True)
    yield destroy("Mailbox", account.folders["Archive"], needs="owner")


def emails(account, mail):
    place = mail.place
    owner = {"accountId": account.colleague_id} if mail is account.in_shared else {}
    reading = {"needs": place, "shows": place}

    yield row("Email/get", owner | {"ids": [mail.id], **BODIES}, **reading)
    yield row("Email/parse", owner | {"blobIds": [mail.blob], "fetchAllBodyValues": True}, **reading)
    yield row("Thread/get", owner | {"ids": [mail.thread]}, **reading)
    yield row("SearchSnippet/get", owner | {"emailIds": [mail.id], "filter": {"text": "everywhere"}}, **reading)
    yield row("Email/getCategories", owner | {"ids": [mail.id]}, proof="categories", needs="nobody" if owner else "owner")

    for part in "body", "subject", "from":
        query = {"filter": {"text": marker(place, part)}, "calculateTotal": True}
        yield row("Email/query", owner | query, proof="ids total", **reading)
    yield row("Email/set", owner | {"update": {mail.id: {f"keywords/{account.unique()}": True}}}, needs=f"write:{place}")
    yield row("Email/set", owner | {"destroy": [mail.id]}, needs=f"write:{place}", uses_up=True)


def searches(account):
    folder, keyword = account.folders[HIDDEN], marker("hidden", "keyword")

    yield row("Email/query", {"calculateTotal": True, "collapseThreads": True}, shows="hidden inbox drafts visible")
    yield row("Email/query", {"anchor": account.hidden.id}, needs="hidden")
    for wanted in [
        {"inMailbox": folder},
        {"inMailboxOtherThan": [account.folders[it] for it in ("Bills", "Paid", "Drafts")]},
        {"hasKeyword": marker("hidden", "copy")},
        {"someInThreadHaveKeyword": keyword},
        {"header": ["Message-ID", marker("hidden", "id")]},
        {"filename": marker("hidden", "file")},
        {"body": marker("hidden", "quoted")},
    ]:
        yield row("Email/query", {"filter": wanted, "calculateTotal": True}, proof="ids total", needs="hidden")
    yield row("Email/query", {"filter": {"text": marker("deleted", "body")}, "calculateTotal": True}, proof="ids total", needs="nobody")

    yield row("Email/get", {"ids": [account.inbox.id], **BODIES}, needs="inbox", shows="inbox")
    yield row("Email/get", {"ids": [account.twin.id], **BODIES}, needs="visible", shows="hidden")
    yield row("Thread/get", {"ids": [account.visible.thread]}, needs="visible", shows="hidden")
    yield row("Email/countUnread", shows="hidden")
    yield row("Email/explainJunk", {"id": account.junk.id}, needs="hidden")
    yield row("Blob/unpack", {"blobId": account.winmail.attachment}, needs="hidden", shows="hidden")
    yield row("Address/suggest", {"text": "zq"}, shows="hidden")

    yield changes("Email", account.stir, needs="hidden", shows="hidden")
    yield changes("Thread", account.stir, needs="hidden")
    yield query_changes("Email", account.stir, needs="hidden", shows="hidden")
    for kind in "Mailbox", "Email", "Thread":
        yield row(f"{kind}/changes", {"sinceState": account.first_states[kind]}, shows="hidden")


def copies(account):
    """Ways to bring hidden mail into a folder that the client may read, or to change the hidden copy of a visible email."""
    hidden, shared = account.hidden, account.in_shared

    for name, place in ("Paid", "visible"), ("Drafts", "drafts"):
        target, needs = {"mailboxIds": {account.folders[name]: True}}, f"hidden add:{place}"
        yield create("Email", target | {"subject": "Note"}, needs=f"add:{place}")
        yield create("Email", target | {"attachments": [{"blobId": hidden.attachment, "type": "text/plain"}]}, needs=needs)
        yield create("Email", target | {"attachments": [{"blobId": account.upload, "type": "text/plain"}]}, needs="owner")
        yield row("Email/import", {"emails": {"new": target | {"blobId": hidden.blob}}}, needs=needs)
        yield update("Email", account.reply.id, {f"mailboxIds/{account.folders[name]}": True}, needs=needs, uses_up=True)
        copy = {"fromAccountId": account.colleague_id, "create": {"new": target | {"id": shared.id}}}
        yield row("Email/copy", copy, needs=f"shared add:{place}")
    yield row("Blob/copy", {"fromAccountId": account.colleague_id, "blobIds": [shared.blob]}, needs="shared")

    to_colleague = {"new": {"id": account.twin.id, "mailboxIds": {account.shared_id: True}}}
    copy = {"accountId": account.colleague_id, "fromAccountId": account.jmap.account, "create": to_colleague}
    yield row("Email/copy", copy, needs="add:shared")
    yield create("Email", {"mailboxIds": {account.folders["Junk"]: True}, "subject": "Note"}, needs="add:hidden")

    def changes_hidden_copy(arguments):
        def call(client):
            twin, uid = account.add_twin(SCRATCH)
            before = account.imap.must(f"UID FETCH {uid} FLAGS")
            client.attempt("Email/set", **arguments(twin.id))
            is_changed = account.imap.must(f"UID FETCH {uid} FLAGS") != before
            account.jmap.call("Email/set", destroy=[twin.id])
            return is_changed

        return Row("Email/set", arguments("twin"), call, needs="write:hidden")

    yield changes_hidden_copy(lambda id: {"update": {id: {"keywords": {"$flagged": True}}}})
    yield changes_hidden_copy(lambda id: {"update": {id: {"mailboxIds": {account.folders["Paid"]: True}}}})
    yield changes_hidden_copy(lambda id: {"destroy": [id]})


def sending(account):
    def submit(sender, folder="Paid", **more):
        def arguments(client):
            text = note(sender, account.unique())
            new = {"blobId": client.new_blob(text), "mailboxIds": {account.folders[folder]: True}}
            created = client.attempt("Email/import", emails={"new": new})
            id = created["created"]["new"]["id"] if created else account.visible.id
            return {"create": {"new": {"emailId": id, "identityId": account.identities[sender], **more}}}

        return arguments

    def envelope(sender, **parameters):
        return {"mailFrom": {"email": sender, "parameters": parameters}, "rcptTo": [{"email": FRIEND}]}

    allowed = account.sender
    yield row("EmailSubmission/set", submit(allowed), needs="send add:visible")
    yield row("EmailSubmission/set", submit(account.address), needs="owner")
    yield row("EmailSubmission/set", submit(allowed, envelope=envelope(account.address)), needs="owner")
    yield row("EmailSubmission/set", submit(allowed, envelope=envelope(allowed, HOLDFOR="86400")), needs="owner")
    yield create("EmailSubmission", {"emailId": account.sent.id, "identityId": account.identities[allowed]}, needs="send hidden")
    yield update("EmailSubmission", account.submission, {"undoStatus": "canceled"}, needs="owner", uses_up=True)
    yield row("EmailSubmission/get", {"ids": [account.submission]}, needs="owner", shows="hidden")
    yield row("EmailSubmission/query", proof="ids", needs="owner")
    yield changes("EmailSubmission", needs="owner")
    yield query_changes("EmailSubmission", needs="owner")
    yield row("Email/unsubscribe", {"id": account.hidden.id}, proof="method", needs="owner")

    yield row("Identity/get", shows="settings")
    yield changes("Identity")
    yield update("Identity", account.identities[allowed], {"bcc": [{"email": FRIEND}]}, needs="owner")


def invitations(account):
    invitation, proposal = {"id": account.invitation.id}, {"id": account.proposal.id}
    yield row("Email/getInvitation", invitation, needs="hidden", shows="hidden")
    yield row("Email/enterInvitation", invitation, needs="hidden add:calendars")
    yield row("Email/answerInvitation", invitation | {"status": "accepted", "overrule": True}, needs="owner")
    yield row("Email/declineProposal", proposal, needs="owner")
    yield row("Email/acceptProposal", proposal, needs="owner")


def settings(account):
    """Rules and the like, which no restriction allows."""
    owner = {"needs": "owner"}

    def script(client):
        return {"blobId": client.new_blob(f'redirect "{FRIEND}";')}

    for kind, place in [
        *((kind, "rules") for kind in ("SieveScript", "VacationResponse", "MailRule", "SearchRule")),
        *(("Preferences", "settings"), ("SharedLabel", "settings"), ("MaskedEmail", "masks"), ("Snooze", "hidden"), ("Quota", "")),
    ]:
        yield row(f"{kind}/get", proof="list", shows=place, **owner)
    for kind in "SieveScript", "Quota":
        yield changes(kind, **owner)
        yield row(f"{kind}/query", proof="ids", **owner)
    yield query_changes("Quota", **owner)

    yield row("SieveScript/validate", script, **owner)
    yield row("SieveScript/set", lambda client: {"create": {"new": {"name": account.unique(), **script(client)}}}, **owner)
    yield update("VacationResponse", "singleton", {"textBody": account.unique()}, **owner)
    yield create("MailRule", {"field": "subject", "value": account.unique(), "action": "folder", "folder": "Paid"}, **owner)
    yield create("SearchRule", {"name": account.unique(), "filter": {"subject": "letter"}, "folder": "Paid"}, **owner)
    yield update("Preferences", "singleton", {"other": account.unique()}, **owner)
    yield update("SharedLabel", account.label, {"name": account.unique()}, uses_up=True, **owner)
    yield create("MaskedEmail", {"description": "Shop"}, **owner)
    yield create("Snooze", {"emailId": account.twin.id, "until": "2030-01-07T09:00:00Z"}, uses_up=True, **owner)


def collections(account, kind, item_kind, place, item, container):
    """What address books and calendars have in common. `container` is the property by which an item names its collection."""
    [collection] = item[container]
    reading = {"needs": place, "shows": place}

    yield row(f"{kind}/get", proof="list", **reading)
    yield row(f"{kind}/changes", {"sinceState": account.first_states[kind]}, proof="created updated", needs=place)
    yield create(kind, {"name": account.unique()}, needs="owner")
    yield update(kind, collection, {"name": account.unique()}, needs="owner")

    yield row(f"{item_kind}/get", {"ids": [item["id"]]}, **reading)
    yield row(f"{item_kind}/changes", {"sinceState": account.first_states[item_kind]}, proof="created", needs=place)
    yield row(f"{item_kind}/query", {"filter": {"text": f"zq{place}"}, "calculateTotal": True}, proof="ids total", needs=place)
    yield query_changes(item_kind, needs=place)
    yield update(item_kind, item["id"], {"keywords": {account.unique(): True}}, needs=f"write:{place}")
    yield destroy(item_kind, item["id"], needs=f"write:{place}")

    new = {"id": account.shared_items[item_kind], container: {collection: True}}
    yield row(f"{item_kind}/copy", {"fromAccountId": account.colleague_id, "create": {"new": new}}, needs=f"add:{place}", uses_up=True)


def contacts(account):
    card, other = account.cards["card"], account.cards["other"]
    yield row("ContactCard/merge", {"id": card["id"], "otherIds": [other["id"]]}, needs="write:contacts", uses_up=True)
    yield create("ContactCard", {"addressBookIds": card["addressBookIds"], "name": {"full": "New"}}, needs="add:contacts")
    yield from collections(account, "AddressBook", "ContactCard", "contacts", card, "addressBookIds")


def calendars(account):
    plain, meeting = account.events["event"], account.events["meeting"]
    new = {"calendarIds": plain["calendarIds"], "title": "New", "start": "2090-02-01T09:00:00"}
    people = {key: meeting[key] for key in ("participants", "organizerCalendarAddress")}
    announced = {"sendSchedulingMessages": True}

    yield create("CalendarEvent", new, needs="add:calendars")
    yield row("CalendarEvent/set", announced | {"create": {"new": new | people}}, needs="owner")
    yield row("CalendarEvent/set", announced | {"update": {meeting["id"]: {"title": account.unique()}}}, needs="owner")
    yield row("CalendarEvent/set", announced | {"destroy": [account.events["invited"]["id"]]}, needs="owner", uses_up=True)
    yield row("CalendarEvent/parse", {"blobIds": [account.invitation.attachment]}, needs="hidden", shows="hidden")
    yield row("CalendarEvent/parse", lambda client: {"blobIds": [client.new_blob(event("new"))]})
    yield from collections(account, "Calendar", "CalendarEvent", "calendars", plain, "calendarIds")


def principals(account):
    yield row("Principal/getAvailability", {"id": account.jmap.account, **DAY}, proof="list", needs="calendars")
    yield row("ParticipantIdentity/get", proof="list", needs="calendars")
    yield changes("ParticipantIdentity", needs="calendars")
    yield create("ParticipantIdentity", {"calendarAddress": f"mailto:{FRIEND}"}, needs="nobody")

    for kind, needs in ("Principal", "owner"), ("ShareNotification", "owner"), ("CalendarEventNotification", "calendars"):
        yield row(f"{kind}/get", needs=needs)
        yield row(f"{kind}/query", needs=needs)
        yield changes(kind, needs=needs)
        yield query_changes(kind, needs=needs)
        yield update(kind, account.jmap.account, {"name": "Other"}, needs="nobody")
