#!/usr/bin/env python3
"""The keywords of the inbox's categories, on each way by which mail is delivered.

Usage: inbox_categories.py PROGRAM [CHECK...]"""

import itertools
import pathlib
import smtplib
import socket
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from server import PASSWORD, Server, run_checks, until

BULK = "List-Unsubscribe: <https://timber.example/leave>\r\n"
NEWS = "news@timber.example"
NEWSLETTER, NOTIFICATION = {"$newsletter"}, {"$notification"}
numbers = itertools.count(1000)


class User(Jmap):
    def __init__(self, server, name, **preferences):
        self.server, self.address = server, f"{name}@example.org"
        server.shell("account", "add", self.address, input=PASSWORD + "\n")
        super().__init__(server.ports["web"], self.address)
        self.prefer(**{"categories": True, **preferences})

    def prefer(self, **preferences):
        assert "singleton" in self.call("Preferences/set", update={"singleton": preferences})["updated"]

    def folder(self, role):
        return self.call("Mailbox/query", filter={"role": role})["ids"][0]

    def store(self, role, fields, keywords=()):
        blob = self.upload(f"From: {self.address}\r\n{fields}\r\nText\r\n".encode())["blobId"]
        email = {"blobId": blob, "mailboxIds": {self.folder(role): True}, "keywords": dict.fromkeys(keywords, True)}
        assert self.call("Email/import", emails={"a": email})["created"]

    def submit(self, to, fields=""):
        with smtplib.SMTP("127.0.0.1", self.server.ports["submission"]) as smtp:
            smtp.login(self.address, PASSWORD)
            smtp.sendmail(self.address, [to], f"From: {self.address}\r\nTo: {to}\r\n{fields}\r\nText\r\n")

    def keywords_of(self, subject):
        ids = until(subject, lambda: self.call("Email/query", filter={"subject": subject})["ids"])
        return set(self.call("Email/get", ids=ids, properties=["keywords"])["list"][0]["keywords"])

    def receive(self, author=NEWS, fields=BULK):
        """The keywords that a message from another server gets."""
        subject = f"Number {next(numbers)}"
        with smtplib.SMTP("127.0.0.1", self.server.ports["mx"]) as smtp:
            smtp.sendmail(author, [self.address], f"From: {author}\r\nTo: {self.address}\r\nSubject: {subject}\r\n{fields}\r\nText\r\n")
        return self.keywords_of(subject)

    def run_script(self, script):
        blob = self.upload(script.encode(), "application/sieve")["blobId"]
        name = f"script {next(numbers)}"
        assert self.call("SieveScript/set", create={"a": {"name": name, "blobId": blob}}, onSuccessActivateScript="#a")["created"]


def mail_is_sorted_only_while_categories_are_on(server):
    user = User(server, "switch", categories=None)
    assert user.receive() == set()
    [id] = user.call("Email/query")["ids"]
    assert user.call("Email/getCategories", ids=[id, "gone"])["categories"] == {id: "newsletters"}

    user.prefer(categories=True)
    assert user.receive() == NEWSLETTER
    assert user.receive("no-reply@parcels.example", "") == NOTIFICATION
    assert user.receive("ann@post.example", BULK + "List-Post: <mailto:talk@lists.example>\r\n") == set()


def correspondents_colleagues_and_replies_are_people(server):
    user, colleague = User(server, "writer"), User(server, "colleague")
    colleague.submit(user.address, BULK + "Subject: Staff news\r\n")
    assert user.keywords_of("Staff news") == set()

    reply = BULK + "In-Reply-To: <question@example.org>\r\n"
    assert user.receive(fields=reply) == NEWSLETTER
    user.store("sent", "Message-ID: <question@example.org>\r\n")
    assert user.receive(fields=reply) == set()

    assert user.receive() == NEWSLETTER
    user.submit(NEWS)
    assert user.receive() == set()
    assert colleague.receive() == NEWSLETTER


def corrections_count_and_wrong_ones_are_ignored(server):
    corrections = {NEWS: "people", "ann@post.example": "notifications", "no address": "people", "more@timber.example": 7}
    user = User(server, "corrector", senderCategories=corrections)
    assert user.receive(NEWS.upper()) == set()
    assert user.receive("ann@post.example", "") == NOTIFICATION
    assert user.receive("more@timber.example") == NEWSLETTER

    user.prefer(senderCategories=["people"])
    assert user.receive() == NEWSLETTER


def scripts_keep_the_category_or_choose_one(server):
    user = User(server, "scripter")
    user.run_script('require "imap4flags"; addflag "timber"; keep;')
    assert user.receive() == NEWSLETTER | {"timber"}
    user.run_script('require "imap4flags"; addflag "$notification"; keep;')
    assert user.receive() == NOTIFICATION


def an_inbox_without_room_for_the_keyword_gets_its_mail(server):
    user = User(server, "full")
    for first in range(0, 256, 64):
        user.store("inbox", "Subject: Labelled\r\n", [f"label{first + number}" for number in range(64)])
    assert user.receive() == set()

    user.run_script('require "imap4flags"; addflag "label1"; keep;')
    assert user.receive() == {"label1"}


CHECKS = [
    mail_is_sorted_only_while_categories_are_on,
    correspondents_colleagues_and_replies_are_people,
    corrections_count_and_wrong_ones_are_ignored,
    scripts_keep_the_category_or_choose_one,
    an_inbox_without_room_for_the_keyword_gets_its_mail,
]

with tempfile.TemporaryDirectory() as directory, socket.socket() as relay, socket.socket(type=socket.SOCK_DGRAM) as dns:
    # Mail to other servers waits for a relay that does not listen. No name is looked up, so the DNS server need not answer.
    relay.bind(("127.0.0.1", 0))
    dns.bind(("127.0.0.1", 0))
    settings = [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={relay.getsockname()[1]}", "tls=none")]
    settings += [f"outbound.dns=127.0.0.1:{dns.getsockname()[1]}", "auth.argon2_memory=64KiB"]
    server = Server(sys.argv[1], directory, ["first@example.org"], *settings)
    try:
        sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], server))
    finally:
        server.end()
