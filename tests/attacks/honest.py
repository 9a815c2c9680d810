"""The clients of another tenant. They must see no error, and each of their messages must arrive exactly once."""

import collections
import concurrent.futures
import re
import time
import uuid

import peers
from client import Client, literal
from server import PASSWORD, until

USER = "ada@honest.test"
# Seconds between two sessions of a client.
PAUSE = 0.2
# The subjects of the messages for the INBOX, and of those for friend.test.
incoming, outgoing = [], []


def message(subjects, sender="a@client.example"):
    subjects.append(subject := str(uuid.uuid4()))
    return f"From: {sender}\r\nSubject: {subject}\r\n\r\n" + "The quick brown fox jumps over the lazy dog.\r\n" * 80


def smtp(client):
    client.smtp().envelope(to=USER).data(message(incoming))


def submission(client):
    client.submission().envelope(USER, "bob@friend.test").data(message(outgoing, USER))


def imap(client):
    session = client.imap()
    session.imap("APPEND INBOX " + literal(message(incoming)))
    assert "lazy dog" in session.imap("FETCH * (ENVELOPE BODY[])")


def pop3(client):
    session = client.connect("pop3")
    session.expect(r"\+OK")
    for command in f"USER {USER}", f"PASS {PASSWORD}", "RETR 1":
        session.ask(command, r"\+OK")
    assert "lazy dog" in session.expect(r"\.", skip=r"(?!\.$)")
    session.ask("QUIT", r"\+OK")


def rest(client):
    assert client.rest("GET", f"/accounts/{USER}/messages?limit=5")["items"]


def new_client(server):
    client = Client(server, "127.0.0.2")
    client.user = USER
    return client


def repeat(session, client, stop):
    times = []
    while not times or not stop.wait(PAUSE):
        began = time.monotonic()
        with client:
            session(client)
        times.append(1000 * (time.monotonic() - began))
    median, high, most = (sorted(times)[int(share * (len(times) - 1))] for share in (0.5, 0.99, 1))
    return f"honest {session.__name__}: {len(times)} sessions, median {median:.0f} ms, 99 % {high:.0f} ms, longest {most:.0f} ms"


def run(server, stop):
    relayed, client = peers.serve("friend.test"), new_client(server)
    imap(client)
    sessions = [smtp, submission, imap, pop3, rest]
    with concurrent.futures.ThreadPoolExecutor(len(sessions)) as pool:
        print(*pool.map(lambda session: repeat(session, new_client(server), stop), sessions), sep="\n")

    until("an empty queue", lambda: not client.operator("GET", "/tenants/honest/queue")["items"])
    stored = client.imap().imap("FETCH 1:* BODY.PEEK[HEADER.FIELDS (Subject)]")
    for sent, text in (incoming, stored), (outgoing, "\n".join(relayed)):
        sent, found = collections.Counter(sent), collections.Counter(re.findall("(?m)^Subject: (.*)", text))
        assert sent == found, f"lost: {list(sent - found)}, unexpected: {list(found - sent)}"
    print(f"{len(incoming)} incoming and {len(outgoing)} outgoing messages arrived exactly once")
