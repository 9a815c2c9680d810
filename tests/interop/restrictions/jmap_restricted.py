#!/usr/bin/env python3
"""JMAP with restricted app passwords and tokens. Needs websockets. jmap_core.py has their push subscriptions.

Usage: jmap_restricted.py PROGRAM [CHECK...]"""

import itertools
import json
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap, MethodError
from server import PASSWORD, Server, run_checks, until
from websockets.sync.client import connect

IETF = "urn:ietf:params:jmap:"
MARKER = "zanzibar"
NUMBERS = itertools.count()


class Owner(Jmap):
    """An account with the folders Open, Other and a hidden one. `folders` has the ids of all folders by name."""

    def __init__(self, server, name):
        self.server, self.address = server, f"{name}@example.org"
        server.shell("account", "add", self.address, input=PASSWORD + "\n")
        super().__init__(server.ports["web"], self.address)
        self.call("Mailbox/set", create={name: {"name": name} for name in ("Open", "Other", MARKER)})
        self.folders = {it["name"]: it["id"] for it in self.call("Mailbox/get")["list"]}

    def password(self, *options):
        added = self.server.shell("account", "app-password", "add", self.address, f"p{next(NUMBERS)}", *options)
        return Jmap(self.server.ports["web"], self.address, added["app_password"])

    def token(self, *options):
        added = self.server.shell("token", "add", f"t{next(NUMBERS)}", "--account", self.address, "--expires=1d", *options)
        return Jmap(self.server.ports["web"], token=added["token"])

    def draft(self, subject, *folders, **properties):
        return {
            "mailboxIds": {self.folders[name]: True for name in folders},
            "from": [{"email": self.address}],
            "subject": subject,
            "bodyValues": {"a": {"value": f"harbour {subject}"}},
            "textBody": [{"partId": "a", "type": "text/plain"}],
            **properties,
        }

    def add(self, subject, *folders, **properties):
        return create(self, "Email", self.draft(subject, *folders, **properties))["id"]


def create(client, type, new):
    result = client.call(f"{type}/set", create={"a": new})
    assert result["created"], result
    return result["created"]["a"]


def not_created(client, type, new):
    return client.call(f"{type}/set", create={"a": new})["notCreated"]["a"]["type"]


def error(client, method, /, **arguments):
    try:
        result = client.call(method, **arguments)
    except MethodError as refusal:
        return refusal.type
    raise AssertionError((method, result))


def email(client, id):
    [found] = client.call("Email/get", ids=[id], properties=["mailboxIds", "keywords", "threadId"])["list"]
    return found


def download_status(client, blob, account=None):
    return client.http("GET", f"/jmap/download/{account or client.account}/{blob}/file")[0]


def capabilities(client):
    return {uri.removeprefix(IETF) for uri in client.session["accounts"][client.account]["accountCapabilities"]}


def hidden_mail_is_absent(server):
    owner = Owner(server, "absent")
    hidden = owner.add(MARKER, MARKER, messageId=["first@example.org"], keywords={MARKER: True})
    shown = owner.add("answer", "Open", references=["first@example.org"])
    thread = email(owner, hidden)["threadId"]
    by_text = {"filter": {"text": "harbour"}, "calculateTotal": True}

    for client in (owner.password("--folder=Open"), owner.token("--folder=Open", "--read-only")):
        # The owner fills the caches first, and must find them complete in the next round.
        assert owner.call("Email/query", **by_text)["total"] == 2
        assert owner.call("Thread/get", ids=[thread])["list"][0]["emailIds"] == [hidden, shown]
        mailboxes = owner.call("Mailbox/get")

        [folder] = client.call("Mailbox/get")["list"]
        assert (folder["name"], folder["totalEmails"], folder["myRights"]["mayShare"]) == ("Open", 1, False)
        found = client.call("Email/query", **by_text)
        assert (found["ids"], found["total"]) == ([shown], 1)
        for filter in ({"text": MARKER}, {"inMailbox": owner.folders[MARKER]}, {"someInThreadHaveKeyword": MARKER}):
            assert client.call("Email/query", filter=filter, calculateTotal=True)["total"] == 0, filter
        assert client.call("Thread/get", ids=[thread])["list"][0]["emailIds"] == [shown]
        assert client.call("Email/get", ids=[hidden])["notFound"] == [hidden]
        assert client.call("SearchSnippet/get", filter={"text": "harbour"}, emailIds=[hidden])["notFound"] == [hidden]
        assert client.call("Email/parse", blobIds=[hidden])["notFound"] == [hidden]
        assert (download_status(client, hidden), download_status(client, shown)) == (404, 200)
        assert error(client, "Email/get", ids=[shown], properties=["answerFrom"]) == "forbidden"

        # A state of the owner must not list the hidden objects as destroyed.
        assert error(client, "Mailbox/changes", sinceState=mailboxes["state"]) == "cannotCalculateChanges"
        assert error(client, "Mailbox/queryChanges", sinceQueryState=owner.call("Mailbox/query")["queryState"]) == "cannotCalculateChanges"
        assert error(client, "Email/changes", sinceState=owner.call("Email/get", ids=[])["state"]) == "cannotCalculateChanges"


def states_ignore_hidden_mail(server):
    owner = Owner(server, "states")
    client = owner.password("--folder=Open")
    owner.add("first", "Open")

    def states():
        with client.events() as events:
            return events.next()["changed"]

    before = states()
    assert set(before[client.account]) == {"Mailbox", "Thread", "Email", "EmailDelivery"}, before
    url = client.session["capabilities"][IETF + "websocket"]["url"]
    with client.events() as events, connect(url, subprotocols=["jmap"], additional_headers=client.headers, proxy=None) as socket:
        events.next()
        socket.send(json.dumps({"@type": "WebSocketPushEnable", "dataTypes": None}))
        calls = [[name, {"accountId": client.account}, name] for name in ("Mailbox/get", "Quota/get")]
        socket.send(json.dumps({"@type": "Request", "using": list(client.session["capabilities"]), "methodCalls": calls}))
        folders, quota = json.loads(socket.recv(60))["methodResponses"]
        assert ([it["name"] for it in folders[1]["list"]], quota[1]["type"]) == (["Open"], "forbidden")

        owner.add(MARKER, MARKER)
        owner.call("Mailbox/set", update={owner.folders["Other"]: {"name": "Renamed"}})
        assert states() == before

        second = owner.add("second", "Open")
        after = states()
        assert events.next()["changed"] == after != before
        assert json.loads(socket.recv(60))["changed"] == after
    assert client.call("Email/changes", sinceState=before[client.account]["Email"])["created"] == [second]


def hidden_copy_stays(server):
    owner = Owner(server, "copies")
    client = owner.password("--folder=Open", "--folder=Other")
    open_, other, hidden = (owner.folders[name] for name in ("Open", "Other", MARKER))
    id = owner.add("both", "Open", MARKER, keywords={"old": True})
    assert email(client, id)["mailboxIds"] == {open_: True}

    def update(patch):
        return client.call("Email/set", update={id: patch})

    # A hidden folder is treated like one that does not exist.
    assert update({f"mailboxIds/{hidden}": True})["notUpdated"][id]["description"] == "there is no such mailbox"
    assert id in update({f"mailboxIds/{hidden}": None})["updated"]
    assert id in update({"mailboxIds": {other: True}, "keywords": {"$seen": True}})["updated"]
    assert email(owner, id)["mailboxIds"] == {other: True, hidden: True}
    assert email(client, id)["keywords"] == {"$seen": True}

    assert client.call("Email/set", destroy=[id])["destroyed"] == [id]
    assert (email(owner, id)["mailboxIds"], email(owner, id)["keywords"]) == ({hidden: True}, {"old": True})
    assert client.call("Email/set", destroy=[id])["notDestroyed"][id]["type"] == "notFound"
    for name in ("Junk", "Trash", "Inbox"):
        assert not_created(client, "Email", owner.draft("new", name)) == "invalidProperties"


def read_only_and_drafts(server):
    owner = Owner(server, "drafts")
    id, old_draft = owner.add("text", "Open"), owner.add(MARKER, "Drafts")

    reader = owner.password("--read-only")
    assert reader.session["accounts"][reader.account]["isReadOnly"] and capabilities(reader) == {"core", "mail"}
    assert len(reader.call("Email/query")["ids"]) == 2 and reader.call("Identity/get")["list"] == []
    assert error(reader, "Email/set", update={id: {"keywords/$seen": True}}) == "forbidden"
    assert reader.http("POST", f"/jmap/upload/{reader.account}/", b"a", {"Content-Type": "application/octet-stream"})[0] == 403

    # This one has the scope mail:write, so only its rights to the folders refuse it.
    both = owner.token("--read-only", "--drafts")
    for patch in ({"keywords/$seen": True}, {"mailboxIds": {owner.folders["Drafts"]: True}}):
        assert both.call("Email/set", update={id: patch})["notUpdated"][id]["type"] == "forbidden"
    assert set(both.call("Email/set", destroy=[id, old_draft])["notDestroyed"]) == {id, old_draft}

    writer = owner.password("--drafts")
    new = create(writer, "Email", owner.draft("new", "Drafts", keywords={"$draft": True}))
    assert email(owner, new["id"])["keywords"] == {"$draft": True}
    [folder] = writer.call("Mailbox/get")["list"]
    assert (folder["role"], folder["totalEmails"], folder["myRights"]["mayReadItems"]) == ("drafts", 0, False)
    assert writer.call("Email/query")["ids"] == [] and download_status(writer, old_draft) == 404


def uploads_belong_to_their_credential(server):
    owner = Owner(server, "uploads")
    client, other = owner.password("--folder=Open"), owner.token("--folder=Open")
    message = b"Subject: Text\r\n\r\nText\r\n"
    own = client.upload(message)["blobId"]
    assert client.download(own) == owner.download(own) == message

    def import_(blob):
        return client.call("Email/import", emails={"a": {"blobId": blob, "mailboxIds": {owner.folders["Open"]: True}}})

    assert import_(own)["created"]
    for blob in (owner.upload(message)["blobId"], other.upload(message)["blobId"], owner.add(MARKER, MARKER)):
        assert download_status(client, blob) == 404 and import_(blob)["notCreated"]
        assert client.call("Blob/copy", fromAccountId=client.account, blobIds=[blob])["notCopied"]
        attached = [{"blobId": blob, "type": "application/octet-stream"}]
        assert not_created(client, "Email", owner.draft("new", "Open", attachments=attached)) == "blobNotFound"

    copy = client.call("Blob/copy", fromAccountId=client.account, blobIds=[own])["copied"][own]
    assert client.download(copy) == message and download_status(other, copy) == 404

    script = create(owner, "SieveScript", {"name": "a", "blobId": owner.upload(b"keep;")["blobId"]})
    assert (download_status(owner, script["blobId"]), download_status(client, script["blobId"])) == (200, 404)


def sending(server):
    owner, friend = Owner(server, "sender"), Owner(server, "friend")
    server.shell("account", "identity", "add", owner.address, "@bills.example.org")
    allowed = "invoices@bills.example.org"
    client = owner.password("--folder=Open", "--folder=Sent", f"--send-from={allowed}")
    [identity] = client.call("Identity/get")["list"]
    assert identity["email"] == allowed

    def submission(author, folder="Open", **members):
        id = owner.add("bill", folder, to=[{"email": friend.address}], keywords={"$draft": True}, **{"from": [{"email": author}]})
        return {"identityId": identity["id"], "emailId": id, **members}

    def envelope(sender, **parameters):
        return {"mailFrom": {"email": sender, "parameters": parameters}, "rcptTo": [{"email": friend.address}]}

    for expected, refused in [
        ("invalidProperties", submission(owner.address, identityId="I0")),
        ("invalidProperties", submission(allowed, MARKER)),
        ("forbiddenFrom", submission(owner.address, envelope=envelope(allowed))),
        ("forbiddenMailFrom", submission(allowed, envelope=envelope(owner.address))),
        ("forbidden", submission(allowed, envelope=envelope(allowed, HOLDFOR="600"))),
        ("forbidden", submission(allowed, moveDraft=True)),
    ]:
        assert (found := not_created(client, "EmailSubmission", refused)) == expected, (found, refused)
    assert error(owner.password("--folder=Open"), "EmailSubmission/set", create={"a": submission(allowed)}) == "forbidden"

    # The owner's held submission can be neither seen nor canceled, and changes no state.
    state = client.call("EmailSubmission/set")["newState"]
    later = submission(owner.address, identityId="I0", envelope=envelope(owner.address, HOLDFOR="600"))
    held = create(owner, "EmailSubmission", later)["id"]
    answer = client.call("EmailSubmission/set", update={held: {"undoStatus": "canceled"}})
    assert (answer["notUpdated"][held]["type"], answer["newState"]) == ("notFound", state)

    new = submission(allowed)
    to_sent = {"#a": {"mailboxIds": {owner.folders["Sent"]: True}}}
    assert client.call("EmailSubmission/set", ifInState=state, create={"a": new}, onSuccessUpdateEmail=to_sent)["created"]
    assert email(owner, new["emailId"])["mailboxIds"] == {owner.folders["Sent"]: True}
    until("the delivery", lambda: friend.call("Email/query")["ids"], 30)
    assert [it["from"][0]["email"] for it in friend.call("Email/get", ids=None, properties=["from"])["list"]] == [allowed]


def a_repeated_request_belongs_to_its_credential(server):
    owner = Owner(server, "repeater")
    client = owner.password("--folder=Open", f"--send-from={owner.address}")
    calls = [
        ["Email/set", {"create": {"a": owner.draft("once", "Open", to=[{"email": owner.address}])}}],
        ["EmailSubmission/set", {"create": {"b": {"identityId": "I0", "emailId": "#a"}}}],
    ]

    def submission_id(sender):
        return sender.calls(*calls)[1][1]["created"]["b"]["id"]

    assert submission_id(owner) != submission_id(client) == submission_id(client)


def only_a_right_to_change_junk_trains_the_filter(server):
    owner = Owner(server, "trainer")
    first, second = owner.add("first", "Junk"), owner.add("second", "Junk")
    before = server.shell("filter", "show", owner.address)

    def copy(client, id, folder):
        assert id in client.call("Email/set", update={id: {f"mailboxIds/{owner.folders[folder]}": True}})["updated"]
        return server.shell("filter", "show", owner.address)

    assert copy(owner.password("--read-only", "--drafts"), first, "Drafts") == before
    assert copy(owner.password("--folder=Junk", "--folder=Open"), second, "Open") != before


def shared_accounts(server):
    owner, colleague = Owner(server, "guest"), Owner(server, "host")
    shared, hidden = colleague.add("shared", "Open"), colleague.add(MARKER, MARKER)
    rights = dict.fromkeys(["mayReadItems", "maySetSeen", "mayAddItems"], True)
    colleague.call("Mailbox/set", update={colleague.folders["Open"]: {"shareWith": {owner.account: rights}}})

    named = owner.password("--folder=Open")
    assert list(named.session["accounts"]) == [owner.account]
    assert error(named, "Email/query", accountId=colleague.account) == "accountNotFound"
    assert error(named, "Email/copy", fromAccountId=colleague.account, create={}) == "fromAccountNotFound"
    assert download_status(named, shared, colleague.account) == 404

    reader = owner.password("--read-only", "--drafts")
    assert reader.call("Email/query", accountId=colleague.account)["ids"] == [shared]
    assert download_status(reader, hidden, colleague.account) == 404
    answer = reader.call("Email/set", accountId=colleague.account, update={shared: {"keywords/$seen": True}})
    assert answer["notUpdated"][shared]["type"] == "forbidden"


def calendars_and_contacts(server):
    owner, colleague = Owner(server, "planner"), Owner(server, "attendee")
    calendar, book = (owner.call(f"{type}/get")["list"][0]["id"] for type in ("Calendar", "AddressBook"))
    owner.call("Calendar/set", update={calendar: {"shareWith": {colleague.account: {"mayReadItems": True}}}})
    event = {"calendarIds": {calendar: True}, "title": "Lunch", "start": "2027-03-01T12:00:00", "timeZone": "Etc/UTC", "duration": "PT1H"}
    link = {"a": {"blobId": owner.upload(b"menu")["blobId"], "contentType": "text/plain"}}
    create(owner, "CalendarEvent", {**event, "links": link})
    card = {"addressBookIds": {book: True}, "name": {"full": "Plumber"}}

    # A shared calendar follows the same ceiling.
    assert list(colleague.password("--contacts=read").session["accounts"]) == [colleague.account]
    assert len(colleague.password("--calendars=read").call("CalendarEvent/query", accountId=owner.account)["ids"]) == 1

    reader = owner.password("--calendars=read", "--contacts=write")
    assert capabilities(reader) == {"core", "calendars", "calendars:parse", "contacts"}
    shown = next(it for it in reader.call("Calendar/get")["list"] if it["id"] == calendar)
    assert (shown["shareWith"], shown["isDefault"], shown["myRights"]["mayWriteAll"]) == (None, True, False)
    assert not_created(reader, "CalendarEvent", event) == "forbidden"
    create(reader, "ContactCard", card)

    writer = owner.token("--calendars=write")
    [stored] = writer.call("CalendarEvent/get")["list"]
    [attachment] = stored["links"].values()
    assert writer.download(attachment["blobId"]) == b"menu"
    assert download_status(owner.password("--contacts=read"), attachment["blobId"]) == 404
    create(writer, "CalendarEvent", event)
    meeting = {**event, "participants": {"a": {"calendarAddress": f"mailto:{colleague.address}", "roles": {"required": True}}}}
    assert not_created(writer, "CalendarEvent", meeting) == "forbidden"
    assert error(writer, "CalendarEvent/set", create={"a": meeting}, sendSchedulingMessages=True) == "forbidden"
    assert error(writer, "ContactCard/get") == error(owner.password("--read-only"), "CalendarEvent/get") == "forbidden"


def other_methods_refuse(server):
    """The credentials have all three scopes, so only the restriction refuses them."""
    owner = Owner(server, "refused")
    options = ["--folder=Open", f"--send-from={owner.address}", "--calendars=write", "--contacts=write"]
    methods = """Mailbox/set Identity/set EmailSubmission/get EmailSubmission/changes EmailSubmission/query EmailSubmission/queryChanges
        VacationResponse/get VacationResponse/set SieveScript/get SieveScript/set Quota/get Snooze/get Snooze/set MailRule/get
        MailRule/set SearchRule/set Preferences/get Preferences/set Email/explainJunk Email/unsubscribe Email/answerInvitation
        Address/suggest SharedLabel/get SharedLabel/set Email/countUnread MaskedEmail/get MaskedEmail/set Calendar/set
        AddressBook/set Principal/get Principal/query Principal/getAvailability""".split()
    for client in (owner.password(*options), owner.token(*options)):
        assert capabilities(client) == {"core", "mail", "submission", "calendars", "calendars:parse", "contacts"}
        for method in methods:
            name, answer, _ = client.calls([method, {}])[0]
            assert (name, answer["type"]) == ("error", "forbidden") and "restricted" in answer["description"], (method, answer)


CHECKS = [
    hidden_mail_is_absent,
    states_ignore_hidden_mail,
    hidden_copy_stays,
    read_only_and_drafts,
    uploads_belong_to_their_credential,
    sending,
    a_repeated_request_belongs_to_its_credential,
    only_a_right_to_change_junk_trains_the_filter,
    shared_accounts,
    calendars_and_contacts,
    other_methods_refuse,
]
with tempfile.TemporaryDirectory() as directory:
    accounts = ["first@example.org", "first@bills.example.org"]
    server = Server(sys.argv[1], directory, accounts, "auth.argon2_memory=64KiB", "auth.scram_iterations=4096")
    try:
        sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], server))
    finally:
        server.end()
