#!/usr/bin/env python3
"""Python's email package reads a draft of JMAP, and the server is killed while emails move: jmap_email.py PROGRAM [CHECK...]."""

import email.message
import email.policy
import imaplib
import pathlib
import random
import shutil
import sys
import tempfile
import threading

from jmap import Jmap
from server import PASSWORD, Server, free_port, run_checks, until

SETTINGS = ["auth.argon2_memory=1MiB", "auth.scram_iterations=4096", "imap.max_message_size=2MiB", "smtp.max_message_size=2MiB"]
# Larger than a chunk of the store.
FILE = random.Random(1).randbytes(400_000)


class Site:
    def __init__(self, program, directory, *settings):
        self.program, self.directory, self.users = program, directory, 0
        self.server = Server(program, directory, ["postmaster@example.org"], *SETTINGS, *settings)

    def user(self):
        self.users += 1
        address = f"user{self.users}@example.org"
        self.server.shell("account", "add", address, input=PASSWORD + "\n")
        return User(self.server, address)


class User(Jmap):
    def __init__(self, server, address):
        super().__init__(server.ports["web"], address, PASSWORD)
        self.address, self.imap = address, imaplib.IMAP4_SSL("localhost", server.ports["imaps"], ssl_context=server.tls)
        self.imap.login(address, PASSWORD)
        self.box = {mailbox["name"].upper(): mailbox["id"] for mailbox in self.call("Mailbox/get")["list"]}

    def boxes(self, *names):
        return {self.box[name]: True for name in names}

    def add(self, message, count=1, **more):
        email = {"blobId": self.upload(message, "message/rfc822")["blobId"], "mailboxIds": self.boxes("INBOX"), **more}
        result = self.call("Email/import", emails={f"m{number}": email for number in range(count)})
        assert not result["notCreated"], result
        return [created["id"] for created in result["created"].values()]

    def stored(self, mailbox, item="FLAGS"):
        """What IMAP has in a mailbox."""
        return self.imap.fetch("1:*", f"({item})")[1] if self.imap.select(mailbox, readonly=True)[1] != [b"0"] else []


def letter(subject="Grüße"):
    message = email.message.EmailMessage(email.policy.SMTP)
    message["From"], message["To"], message["Subject"] = "Zoë <zoe@far.example>", "a@example.org", subject
    message["Received"] = "by far.example; Thu, 1 Jan 2026 12:00:00 +0100"
    message.set_content("grün\n", charset="iso-8859-1")
    message.add_alternative('<p onclick="x()">grün<img src="https://far.example/i"><script>x()</script>', subtype="html")
    return message


def a_draft_is_a_message_for_imap(site):
    user = site.user()
    [original] = user.add(letter().as_bytes().replace(b"\r\n", b"\n"))
    file = {"blobId": user.upload(FILE, "application/pdf")["blobId"], "type": "application/pdf", "name": "Übersicht.pdf"}
    draft = {"mailboxIds": user.boxes("DRAFTS", "ARCHIVE"), "keywords": {"$draft": True}, "to": [{"name": "Zoë, Z.", "email": "zoe@far.example"}]}
    draft |= {"subject": "Grüße", "textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "grün\n"}}}
    draft["attachments"] = [file, {"blobId": original, "type": "message/rfc822"}]
    assert user.call("Email/set", create={"good": draft})["created"]
    for mailbox in ("Drafts", "Archive"):
        (flags, octets), _ = user.stored(mailbox, "FLAGS BODY.PEEK[]")
        message = email.message_from_bytes(octets, policy=email.policy.SMTP)
        pdf, attached = message.iter_attachments()
        assert b"\\Draft" in flags and octets.count(b"\n") == octets.count(b"\r\n") and message["Message-ID"] and message["Date"]
        assert (message["Subject"], message["To"].addresses[0].display_name, message.get_body().get_content()) == ("Grüße", "Zoë, Z.", "grün\r\n")
        assert (pdf.get_filename(), pdf.get_content(), attached.get_content()["Subject"]) == ("Übersicht.pdf", FILE, "Grüße")


def a_kill_loses_no_message(site):
    user = site.user()
    ids, started = user.add(letter().as_bytes(), count=400), threading.Event()
    moves = [{"mailboxIds": user.boxes(name), "keywords": {name.lower(): True}} for name in ("SENT", "TRASH")]

    def keep_moving():
        try:
            while True:
                for move in moves:
                    user.call("Email/set", update=dict.fromkeys(ids, move))
        except Exception:
            started.set()

    assert len(user.call("Email/set", update=dict.fromkeys(ids, moves[1]))["updated"]) == 400
    mover = threading.Thread(target=keep_moving)
    mover.start()
    while not (user.stored("Sent") or started.is_set()):
        pass
    site.server.process.kill()
    site.server.process.wait()
    mover.join()
    site.server = Server(site.program, site.directory, [], *SETTINGS)
    emails = User(site.server, user.address).call("Email/get", ids=ids, properties=["mailboxIds", "keywords"])["list"]
    assert len(emails) == 400 and all(any(shown | move == shown for move in moves) for shown in emails)


def a_large_mailbox_is_indexed_before_its_first_search(site):
    user = site.user()
    for _ in range(4):
        user.add(b"Subject: many\r\n\r\nunsearched\r\n", 250)
        user.call("Email/query", limit=1)

    index = pathlib.Path(site.server.data, "search")
    until("the index", lambda: any(b"UNSEARCHED" in block.read_bytes() for block in index.glob("*/0")))


def is_indexed(site, word):
    return any(word in block.read_bytes() for block in pathlib.Path(site.server.data, "search").glob("*/0"))


def an_import_is_indexed_without_any_client(site):
    path = pathlib.Path(site.directory, "Inbox.mbox")
    path.write_text("".join(f"From a@far.example Mon Mar  2 10:00:00 2020\nSubject: {n}\n\nimported\n\n" for n in range(1000)))
    assert site.server.shell("import", site.user().address, path)["copied"] == 1000
    until("the index", lambda: is_indexed(site, b"IMPORTED"))


def a_lost_index_is_built_again_at_a_select(site):
    """A backup has no index, so this is what follows a restore."""
    user = site.user()
    for _ in range(4):
        user.add(b"Subject: many\r\n\r\nrestored\r\n", 250)
    until("the index", lambda: is_indexed(site, b"RESTORED"))

    site.server.end()
    shutil.rmtree(site.server.data / "search")
    site.server = Server(site.program, site.directory, [], *SETTINGS)
    with imaplib.IMAP4_SSL("localhost", site.server.ports["imaps"], ssl_context=site.server.tls) as imap:
        imap.login(user.address, PASSWORD)
        imap.select("Drafts")
    until("the index", lambda: is_indexed(site, b"RESTORED"))


def with_a_bucket_only_a_search_starts_the_index(site):
    directory = pathlib.Path(site.directory, "bucket")
    directory.mkdir()
    (directory / "secret").write_text("secret")
    bucket = [f"bucket.url=http://127.0.0.1:{free_port()}/mail", "bucket.access_key=mail", f"bucket.secret_key=file:{directory}/secret"]
    site = Site(site.program, directory, *bucket)
    try:
        lister, searcher = site.user(), site.user()
        for _ in range(4):
            lister.add(b"Subject: many\r\n\r\nlisted\r\n", 250)
        lister.call("Email/query", limit=1)
        searcher.add(b"Subject: few\r\n\r\nsearched\r\n", 20)
        searcher.call("Email/query", filter={"text": "absent"})

        # The indexer takes the accounts in the order of their requests.
        index = pathlib.Path(site.server.data, "search")
        until("the index", lambda: any(b"SEARCHED" in block.read_bytes() for block in index.glob("*/0")))
        assert len(list(index.iterdir())) == 1
    finally:
        site.server.end()


CHECKS = [
    a_draft_is_a_message_for_imap,
    a_kill_loses_no_message,
    a_large_mailbox_is_indexed_before_its_first_search,
    an_import_is_indexed_without_any_client,
    a_lost_index_is_built_again_at_a_select,
    with_a_bucket_only_a_search_starts_the_index,
]

with tempfile.TemporaryDirectory() as directory:
    site = Site(sys.argv[1], directory)
    try:
        code = run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], site)
    finally:
        site.server.end()
sys.exit(code)
