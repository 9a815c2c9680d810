"""The requests of a webmail in one mailbox. Messages have 1 KiB; two of three are replies.

`jmap` runs on any server, with 10,000 messages. `webmail` is for Angarium, with 500,000.
"""

import base64
import http.client
import json
import os
import random
import re
import smtplib
import statistics
import subprocess
import time
import urllib.parse

import imap
from servers import HERE, MESSAGES, USERS, milliseconds

LISTED = ["threadId", "mailboxIds", "keywords", "from", "to", "subject", "receivedAt", "size", "preview", "hasAttachment"]
ROUNDS = 21


class Client:
    """Has logged in and knows the inbox, but has made the server read no messages."""

    def __init__(self, server):
        self.credentials = base64.b64encode(f"{USERS[0]}:{server.password}".encode()).decode()
        self.connect(server)
        [self.inbox] = self.request(("Mailbox/query", {"filter": {"role": "inbox"}}))[0]["ids"]

    def connect(self, server):
        self.connection = http.client.HTTPConnection("127.0.0.1", server.ports["web"], timeout=120)
        session = self.http("GET", "/jmap/session")
        self.account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"]
        self.api = urllib.parse.urlsplit(session["apiUrl"]).path

    def http(self, method, path, body=None):
        self.connection.request(method, path, body, {"Authorization": f"Basic {self.credentials}", "Content-Type": "application/json"})
        return json.load(self.connection.getresponse())

    def request(self, *calls):
        calls = [[name, {"accountId": self.account, **arguments}, name] for name, arguments in calls]
        request = {"using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"], "methodCalls": calls}
        responses = self.http("POST", self.api, json.dumps(request).encode())["methodResponses"]
        assert all(name != "error" for name, _, _ in responses), responses
        return [result for _, result, _ in responses]

    def query(self, filter=(), **arguments):
        sort = [{"property": "receivedAt", "isAscending": False}]
        return {"filter": {"inMailbox": self.inbox, **dict(filter)}, "sort": sort, "collapseThreads": True, **arguments}

    def ids(self, filter=(), **arguments):
        return self.request(("Email/query", self.query(filter, limit=50, **arguments)))[0]

    def first_list(self):
        return self.request(
            ("Mailbox/get", {}),
            ("Email/query", self.query(limit=50, calculateTotal=True)),
            ("Email/get", {"#ids": {"resultOf": "Email/query", "name": "Email/query", "path": "/ids"}, "properties": LISTED}),
            ("Thread/get", {"#ids": {"resultOf": "Email/get", "name": "Email/get", "path": "/list/*/threadId"}}),
        )

    def flag(self, email):
        [result] = self.request(("Email/set", {"update": {email: {"keywords/$flagged": True}}}))
        assert email in result["updated"], result

    def search(self, word):
        assert self.ids({"text": word})["ids"], f"{word} was not found"

    def changes(self, mailboxes, query, emails, _):
        self.request(
            ("Mailbox/changes", {"sinceState": mailboxes["state"]}),
            ("Email/changes", {"sinceState": emails["state"]}),
            ("Email/queryChanges", self.query(sinceQueryState=query["queryState"], calculateTotal=True)),
        )


def text(number, root):
    words, subject = random.choices(imap.WORDS, k=120), " ".join(random.Random(root).choices(imap.WORDS, k=4))
    header = f"From: Sender {number % 997} <s{number % 997}@example.net>\r\nTo: {USERS[0]}\r\nMessage-ID: <{number}@example.net>\r\n"
    header += f"Subject: {subject}\r\n" if root == number else f"Subject: Re: {subject}\r\nReferences: <{root}@example.net>\r\n"
    return header + "".join("\r\n" + " ".join(words[at : at + 10]) for at in range(0, 120, 10)) + "\r\n"


def fill(server, count):
    """One message in ten minutes until now. Replies go to recent threads, and one message in twenty is unread."""
    session, roots, literals = imap.Session(server), [], []
    for number in range(count):
        roots.append(number if number % 3 == 0 else random.choice(roots[-60:]))
        date = time.strftime("%d-%b-%Y %H:%M:%S +0000", time.gmtime(time.time() - 600 * (count - number)))
        flags, message = "\\Seen" if number % 20 else "", text(number, roots[-1])
        literals.append(f'({flags}) "{date}" {{{len(message)}+}}\r\n{message}')
        if len(literals) == 500 or number == count - 1:
            session.ask("APPEND INBOX " + " ".join(literals))
            literals.clear()


def median(action):
    return statistics.median(milliseconds(action) for _ in range(ROUNDS))


def jmap(server):
    """All servers get the same messages and the same requests, on one connection without TLS."""
    random.seed(1)
    fill(server, 10_000)
    server.settle(2)
    client = Client(server)

    cold = []
    for _ in range(3):
        server.restart()
        server.settle()
        client.connect(server)
        cold.append(milliseconds(client.first_list))
    yield "the first list after a start, ms", statistics.median(cold)

    # Angarium now builds its search index.
    server.settle(2)
    client.connect(server)
    yield "the first list again, ms", median(client.first_list)

    total = client.ids(calculateTotal=True)["total"]
    positions = [random.randrange(total - 50) for _ in range(ROUNDS)]
    queries = [milliseconds(lambda: client.ids(position=position, calculateTotal=True)) for position in positions]
    yield "Email/query of 50 threads with the total, ms", statistics.median(queries)

    pages = [client.ids(position=position)["ids"] for position in positions]
    gets = [milliseconds(client.request, ("Email/get", {"ids": ids, "properties": LISTED})) for ids in pages]
    yield "Email/get of 50 for a list, ms", statistics.median(gets)

    sets, changes = [], []
    for email in client.ids()["ids"][:ROUNDS]:
        before = client.first_list()
        sets.append(milliseconds(client.flag, email))
        changes.append(milliseconds(client.changes, *before))
    yield "Email/set of a keyword, ms", statistics.median(sets)
    yield "changes of mailboxes, emails and the list after that, ms", statistics.median(changes)

    # Each word is in about 60 messages.
    words = [word for word in imap.WORDS if len(word) > 6]
    yield "the first search, ms", milliseconds(client.search, words.pop())
    server.settle(2)
    client.connect(server)
    yield "a later search for a word, ms", median(lambda: client.search(words.pop()))


def measure(server):
    cold = []
    for _ in range(3):
        server.restart()
        server.settle()
        client, before = Client(server), server.memory_mib()
        cold.append(milliseconds(client.first_list))
    yield "the first list after a start, ms", statistics.median(cold)
    yield "memory that it takes (PSS), MiB", server.memory_mib() - before

    # The first list has made the server build its search index. Meanwhile it closes the idle connection.
    server.settle(3)
    client = Client(server)
    yield "the first list again, ms", median(client.first_list)
    total = client.ids(calculateTotal=True)["total"]
    yield "50 ids at any position, ms", median(lambda: client.ids(position=random.randrange(total), calculateTotal=True))

    session, after_delivery, changes, after_flag = imap.Session(server).idle(), [], [], []
    with smtplib.SMTP("127.0.0.1", server.ports["mx"], "client.example.net") as smtp:
        for _ in range(ROUNDS):
            before = client.first_list()
            smtp.sendmail("s@example.net", USERS[0], text(random.getrandbits(60), 0))
            session.wait_for_mail()
            after_delivery.append(milliseconds(client.first_list))
            changes.append(milliseconds(client.changes, *before))
            client.request(("Email/set", {"update": {client.ids()["ids"][0]: {"keywords/$seen": True}}}))
            after_flag.append(milliseconds(lambda: client.ids(position=total // 2)))
    yield "the first list after a delivery, ms", statistics.median(after_delivery)
    yield "changes of mailboxes, emails and the list, ms", statistics.median(changes)
    yield "50 ids after a change of flags, ms", statistics.median(after_flag)
    # Each filter is new, so that no result is cached.
    yield "unread threads with their total, ms", median(lambda: client.ids({"notKeyword": "$seen", "minSize": random.randrange(500)}, calculateTotal=True))

    def get():
        ids = client.ids(position=random.randrange(total))["ids"]
        listed = milliseconds(client.request, ("Email/get", {"ids": ids, "properties": LISTED}))
        return listed, milliseconds(client.request, ("Email/get", {"ids": ids[:1], "fetchAllBodyValues": True}))

    yield from zip(["Email/get of 50 for a list, ms", "Email/get of one with its text, ms"], map(statistics.median, zip(*(get() for _ in range(ROUNDS)))))
    words = [word for word in imap.WORDS if len(word) > 6]
    yield "search for three letters, ms", median(lambda: client.ids({"text": random.choice(words)[:3]}))
    yield "search for a word, ms", median(lambda: client.ids({"text": random.choice(words)}))
    yield "search for a word with the total, ms", median(lambda: client.ids({"text": random.choice(words)}, calculateTotal=True))
    yield "search without a result, ms", median(lambda: client.ids({"text": random.choice(words) + "zz"}))


def in_browser(server):
    """The script starts a server of its own on the same data."""
    server.stop()
    command = ["node", HERE.parent / "web/mail-speed.mjs", server.server.data, USERS[0], server.password]
    report = subprocess.check_output(command, env=os.environ | {"ANGARIUM": server.program}, text=True)
    for name, middle, high in re.findall(r"(.*): median (\d+) ms, 95 % (\d+)", report):
        yield f"in Chromium: {name}, median, ms", int(middle)
        yield f"in Chromium: {name}, 95 %, ms", int(high)


def webmail(server):
    fill(server, MESSAGES // 2)
    yield from measure(server)
    yield from in_browser(server)
