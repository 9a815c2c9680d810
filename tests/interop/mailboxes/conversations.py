#!/usr/bin/env python3
"""Threads over JMAP, also compared with notmuch on public mailing lists: tests/interop/mailboxes/conversations.py PROGRAM [CHECK...]

CORPUS names the directory with the package of the SpamAssassin corpus.
"""

import collections
import imaplib
import json
import os
import pathlib
import random
import re
import smtplib
import subprocess
import sys
import tarfile
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap, MethodError
from server import PASSWORD, Server, run_checks, until


class Person:
    def __init__(self, server, name):
        self.server, self.address = server, f"{name}@localhost"
        server.shell("account", "add", self.address, input=PASSWORD)
        self.connect()
        [self.inbox] = self.jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"]

    def connect(self):
        self.jmap = Jmap(self.server.ports["web"], self.address)
        self.imap = imaplib.IMAP4("127.0.0.1", self.server.ports["imap"])
        self.imap.login(self.address, PASSWORD)
        self.imap.select()

    def append(self, *messages):
        for start in range(0, len(messages), 500):
            literals = b"".join(b" {%d+}\r\n%s" % (len(it), it) for it in messages[start : start + 500])
            assert self.imap._simple_command("APPEND", b"INBOX" + literals)[0] == "OK"

    def upload(self, message):
        email = {"blobId": self.jmap.upload(message)["blobId"], "mailboxIds": {self.inbox: True}}
        return self.jmap.call("Email/import", emails={"new": email})["created"]["new"]

    def emails(self):
        emails = []
        while ids := self.jmap.call("Email/query", position=len(emails), limit=200)["ids"]:
            emails += self.jmap.call("Email/get", ids=ids, properties=["threadId", "subject"])["list"]
        return emails

    def threads(self):
        """The subjects of each."""
        threads = collections.defaultdict(set)
        for email in self.emails():
            threads[email["threadId"]].add(email["subject"])
        return {frozenset(it) for it in threads.values()}


def letter(number, *ancestors):
    references = "".join(f" <{it}@x>" for it in ancestors)
    return f"From: f@far.example\r\nSubject: {number}\r\nMessage-ID: <{number}@x>\r\nReferences:{references}\r\n\r\nYes.\r\n".encode()


class Cache:
    """What a client knows that only ever asks for changes."""

    def __init__(self, jmap, kind, most):
        self.jmap, self.kind, self.most = jmap, kind, most
        self.state, self.objects = self.get(None)

    def get(self, ids):
        answer = self.jmap.call(f"{self.kind}/get", ids=ids, properties=["threadId" if self.kind == "Email" else "emailIds"])
        return answer["state"], {it["id"]: it for it in answer["list"]}

    def follow(self):
        try:
            changes = self.jmap.call(f"{self.kind}/changes", sinceState=self.state, maxChanges=self.most)
            assert sum(len(changes[it]) for it in ("created", "updated", "destroyed")) <= self.most
        except MethodError as error:
            assert error.type == "cannotCalculateChanges"
            changes = self.jmap.call(f"{self.kind}/changes", sinceState=self.state)

        assert not self.objects.keys() & changes["created"] and self.objects.keys() >= set(changes["updated"])
        for id in changes["destroyed"]:
            del self.objects[id]
        # The thread of an email never changes, so no client asks for it again.
        wanted = changes["created"] + (changes["updated"] if self.kind == "Thread" else [])
        self.objects |= dict.fromkeys(wanted) | self.get(wanted)[1]
        self.state = changes["newState"]

        if changes["hasMoreChanges"]:
            self.follow()
        assert self.objects == self.get(None)[1]


def follow_list(jmap, query, known):
    changes = jmap.call("Email/queryChanges", sinceQueryState=known["queryState"], **query)
    ids = [id for id in known["ids"] if id not in changes["removed"]]
    for added in changes["added"]:
        ids.insert(added["index"], added["id"])
    now = jmap.call("Email/query", **query)
    assert ids == now["ids"]
    return now


def clients_follow_merges_in_any_order_of_arrival(server):
    rng = random.Random(os.environ.get("TEST_SEED", "1"))
    person = Person(server, "ann")
    jmap = person.jmap
    caches = [Cache(jmap, kind, most) for kind in ("Email", "Thread") for most in (3, 500)]
    queries = [{"filter": {"inMailbox": person.inbox}, "collapseThreads": it} for it in (True, False)]
    lists = [jmap.call("Email/query", **query) for query in queries]

    # Three discussions, in which each reply names only its parent.
    kept = {}
    for number in rng.sample(range(90), 90):
        kept[number] = person.upload(letter(number, number - 3))
        if rng.random() < 0.2:
            assert jmap.call("Email/set", destroy=[kept.pop(rng.choice(list(kept)))["id"]])["destroyed"]
        if rng.random() < 0.3:
            for cache in caches:
                cache.follow()
            lists = [follow_list(jmap, query, known) for query, known in zip(queries, lists, strict=True)]

    assert person.threads() == {frozenset(str(it) for it in kept if it % 3 == rest) for rest in range(3)}
    assert jmap.call("Mailbox/get", ids=[person.inbox])["list"][0]["totalThreads"] == 3
    first_ids = [{"id": it["id"], "threadId": it["threadId"]} for it in kept.values()]
    assert jmap.call("Email/get", ids=[it["id"] for it in first_ids], properties=["threadId"])["list"] == first_ids


def a_merge_changes_nothing_for_imap_or_for_the_older_thread(server):
    person = Person(server, "bea")
    older = person.upload(letter(1))
    person.append(letter(3, 2))
    before = person.imap.fetch("1:2", "(UID EMAILID THREADID)")

    assert person.upload(letter(4, 2, 1))["threadId"] == older["threadId"]
    assert len(person.threads()) == 1 and older["id"] in [it["id"] for it in person.emails()]
    assert person.imap.fetch("1:2", "(UID EMAILID THREADID)") == before


def bounces_without_references_join_their_message(server):
    person = Person(server, "cyd")
    person.append(letter(1), letter(2, 1), letter(3, 2))
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as smtp:
        for kind in "message/rfc822", "text/rfc822-headers":
            header = f"From: daemon@far.example\nSubject: {kind}\nMessage-ID: <{kind}@x>\nContent-Type: multipart/report; boundary=b"
            smtp.sendmail("", person.address, f"{header}\n\n--b\n\nNo.\n--b\nContent-Type: {kind}\n\n{letter(3, 2).decode()}\n--b--\n")
    until("the bounces", lambda: len(person.emails()) == 5)
    assert len(person.threads()) == 1


def list_mail():
    """The headers, each with its number as its subject."""
    [package] = pathlib.Path(os.environ["CORPUS"]).glob("*.tgz")
    with tarfile.open(package) as archive:
        files = sorted((it.name, archive.extractfile(it).read()) for it in archive if re.search(r"easy-ham.*\.txt$", it.name))

    headers = [text.split(b"\n\n")[0] + b"\n" for _, text in files]
    wanted = re.compile(rb"(?im)^(?:from|date|message-id|in-reply-to|references):.*\n(?:[ \t].*\n)*")
    fields = [b"".join(wanted.findall(it)) for it in headers if b"\nlist-id:" in it.lower()]
    return [(b"Subject: %d\n%s\n" % it).replace(b"\n", b"\r\n") for it in enumerate(fields)]


def threads_of_notmuch(messages, directory):
    for number, message in enumerate(messages):
        (directory / str(number)).write_bytes(message)

    (directory / "config").write_text(f"[database]\npath={directory}\n[new]\nignore=config\n")

    def notmuch(*words):
        return subprocess.check_output(["notmuch", f"--config={directory}/config", *words])

    notmuch("new", "--quiet")
    threads = json.loads(notmuch("show", "--format=json", "--body=false", "*"))
    return {frozenset(re.findall(rf"{directory}/(\d+)", str(thread))) for thread in threads}


def mailing_lists_are_grouped_as_notmuch_does(server):
    messages = list_mail()
    with tempfile.TemporaryDirectory() as directory:
        expected = threads_of_notmuch(messages, pathlib.Path(directory))

    shuffled = random.Random(1).sample(messages, len(messages))
    for name, order in ("forward", messages), ("backward", messages[::-1]), ("shuffled", shuffled):
        person = Person(server, name)
        person.append(*order)
        same = sum(len(thread) for thread in person.threads() & expected)
        print(f"{name}: {same} of {len(messages)} messages are in exactly the same threads")
        assert same >= 0.99 * len(messages) > 1000


def a_saved_index_follows_what_has_changed_since(server):
    person = Person(server, "dan")
    person.append(*map(letter, range(20_000)), letter("a", 19_999, 19_998))

    def first_screen():
        return person.jmap.calls(["Mailbox/get", {}], ["Email/query", {"filter": {"inMailbox": person.inbox}, "limit": 20}])

    def restart():
        server.end()
        server.serve()
        person.connect()

    first_screen()
    [file] = until("the file", lambda: list(server.data.glob("search/*/emails")))
    saved = file.read_bytes()
    person.append(letter("b", 19_998, 19_997))
    person.imap.store("19990:19995", "+FLAGS", r"(\Seen work)")
    person.imap.store("19993", "+FLAGS", r"(\Deleted)")
    person.imap.expunge()
    expected = first_screen()

    restart()
    assert first_screen() == expected
    restart()
    assert file.read_bytes() == saved, "the index was built again"

    file.write_bytes(saved[:-100])
    assert first_screen() == expected
    until("a new file", lambda: file.read_bytes() != saved[:-100])


CHECKS = [
    clients_follow_merges_in_any_order_of_arrival,
    a_merge_changes_nothing_for_imap_or_for_the_older_thread,
    bounces_without_references_join_their_message,
    mailing_lists_are_grouped_as_notmuch_does,
    a_saved_index_follows_what_has_changed_since,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as home:
        running = Server(sys.argv[1], home, [])
        try:
            sys.exit(run_checks([it for it in CHECKS if it.__name__ in sys.argv[2:] or not sys.argv[2:]], running))
        finally:
            running.end()
