#!/usr/bin/env python3
"""ActiveSync with the WBXML of libwbxml and with the client pyactivesync. Python's email package reads what is sent.

Usage: activesync.py PROGRAM. Needs libwbxml2-utils and pyactivesync.
"""

import base64
import email
import email.message
import email.policy
import imaplib
import os
import pathlib
import re
import select
import sys
import tempfile
import time

import eas
import pyactivesync
from eas import Phone, show
from server import PASSWORD, Server, run_checks, until

SETTINGS = ["listeners.https.protocol=web", "auth.argon2_memory=1MiB", "auth.scram_iterations=4096"]
FILE = bytes(range(256)) * 20


def letter(subject, text="Hello.\n", sender="anna@client.example", to="somebody@example.org", html=None, file=None):
    message = email.message.EmailMessage(policy=email.policy.SMTP)
    message["From"], message["To"], message["Subject"] = sender, to, subject
    message["Message-ID"] = f"<{time.time_ns()}@client.example>"
    message.set_content(text)
    if html:
        message.add_alternative(html, subtype="html")
    if file:
        message.add_attachment(file, maintype="application", subtype="pdf", filename="Übersicht.pdf")
    return message


class Site:
    def __init__(self, program, directory):
        self.program, self.directory, self.users = program, directory, 0
        self.start()

    def start(self):
        self.server = Server(self.program, self.directory, [], *SETTINGS, listeners=("mx", "pop3", "https"))

    def user(self):
        self.users += 1
        if self.users == 1:
            self.server.shell("domain", "add", "example.org")
        return User(self, f"user{self.users}@example.org")


class User:
    """An account with a phone, and an IMAP session that sees and makes the changes of others."""

    def __init__(self, site, address):
        self.site, self.address = site, address
        site.server.shell("account", "add", address, input=PASSWORD + "\n")
        self.phone = self.new_phone()
        self.inbox, self.ids = self.phone.folder(2), self.phone.folders()
        self.connect()

    def connect(self):
        self.phone.port = self.site.server.ports["web"]
        self.imap = imaplib.IMAP4("127.0.0.1", self.site.server.ports["imap"])
        self.imap.login(self.address, PASSWORD)

    def new_phone(self, password=PASSWORD, **options):
        phone = Phone(self.site.server.ports["web"], self.address, password, **options)
        phone.provision()
        return phone

    def append(self, subject, days=0, mailbox="INBOX", **content):
        date = imaplib.Time2Internaldate(time.time() - days * 86400)
        assert self.imap.append(mailbox, None, date, letter(subject, **content).as_bytes())[0] == "OK"

    def uid(self, *command, mailbox="INBOX"):
        assert self.imap.select(mailbox)[0] == "OK"
        status, answer = self.imap.uid(*command)
        assert status == "OK", answer
        return answer

    def messages(self, mailbox="INBOX"):
        found = self.uid("FETCH", "1:*", "BODY.PEEK[]", mailbox=mailbox)
        return [email.message_from_bytes(it[1], policy=email.policy.default) for it in found if isinstance(it, tuple)]

    def delivered(self, count):
        return until("a delivery", lambda: len(found := self.messages()) >= count and found)

    def flags(self, uid, mailbox="INBOX"):
        return set(re.search(r"FLAGS \((.*?)\)", self.uid("FETCH", str(uid), "FLAGS", mailbox=mailbox)[0].decode())[1].split()) - {"\\Recent"}


def same(found, expected):
    assert found == expected, f"{found!r} instead of {expected!r}"


def change(folder, uid, data):
    return f"<Change><ServerId>{folder}:{uid}</ServerId><ApplicationData>{data}</ApplicationData></Change>"


def waiting(phone, begin):
    """Returns a request that waits on the server. Of two requests of a device, the one that came first is ended by the other."""
    both = [begin(), begin()]
    ended = select.select([it.sock for it in both], [], [], 120)[0]
    first, second = both if ended[0] is both[0].sock else both[::-1]
    answer = phone.finish(first)
    assert answer is None or answer.findtext("Status") == "1", show(answer)
    return second


def code_pages(_):
    """libwbxml gives each of our tokens the same name. It does not know what 16.1 has added; pyactivesync knows Find."""
    source = (pathlib.Path(__file__).parents[2] / "crates/activesync/src/tags.rs").read_text()
    newer = {"ProposedStartTime", "ProposedEndTime", "AccountOnlyRemoteWipe"}
    pages = re.findall(r'(\d+) (\w+) "\w+" \{([^}]*)\}', source)
    same(len(pages), 25)
    for page, module, tags in pages[:-1]:
        tags = [(int(token, 16), name) for token, name in re.findall(r"0x(..) (\w+)", tags) if name not in newer]
        octets = bytes([3, 1, 106, 0, 0x45, *([0, int(page)] if page != "0" else []), *(token for token, _ in tags), 1])
        same([it.tag for it in eas.decode(octets)], [name for _, name in tags])
        same(eas.encode("<Sync>" + "".join(f"<{module}:{name}/>" for _, name in tags) + "</Sync>"), octets)


def sending(site):
    user, friend = site.user(), site.user()
    phone, mine = user.phone, dict(sender=user.address, to=friend.address)
    user.append("original", text="The question.\n", file=FILE)
    source = f"<Source><FolderId>{user.inbox}</FolderId><ItemId>{user.inbox}:1</ItemId></Source>"
    same(phone.send(letter("Re", "The answer.\n", **mine).as_bytes(), "SmartReply", more=source), None)
    reply = friend.delivered(1)[0]
    same((reply.get_content().splitlines(), reply["In-Reply-To"]), (["The answer.", "> The question."], user.messages()[0]["Message-ID"]))
    same(phone.send(letter("Fwd", html="<p>Look.</p>", **mine).as_bytes(), "SmartForward", more=source), None)
    forward = friend.delivered(2)[1]
    assert re.search("Look.*The question", forward.get_body(["html"]).get_content(), re.S)
    same([it.get_content() for it in forward.iter_attachments()], [FILE])


def drafts(site):
    user, friend = site.user(), site.user()
    phone, drafts = user.phone, user.ids["Drafts"]
    phone.sync(drafts)
    file = f"<Add><ClientId>f</ClientId><Method>1</Method><Content>{base64.b64encode(FILE).decode()}</Content><DisplayName>ä.bin</DisplayName></Add>"
    data = f'<email:To>"Müller; Jo" &lt;{friend.address}&gt;</email:To><email:Subject>Plan</email:Subject>'
    data += f"<base:Attachments>{file}</base:Attachments><base:Body><Type>1</Type><Data>First</Data></base:Body>"
    phone.sync(drafts, f"<Add><ClientId>1</ClientId><ApplicationData>{data}</ApplicationData></Add>")
    phone.sync(drafts, change(drafts, 1, "<base:Body><Type>1</Type><Data>Second</Data></base:Body>"))
    phone.sync(drafts, f"<Change><ServerId>{drafts}:2</ServerId><email2:Send/></Change>")
    [sent] = friend.delivered(1)
    same((sent["Subject"], sent["To"].addresses[0].display_name, sent.get_body().get_content().strip()), ("Plan", "Müller; Jo", "Second"))
    same([(it.get_filename(), it.get_content()) for it in sent.iter_attachments()], [("ä.bin", FILE)])


def connection_after_waiting(site):
    """A connection is still usable after a Ping, also for what was sent while that waited."""
    user = site.user()
    user.phone.sync(user.inbox)
    ping = waiting(user.phone, lambda: user.phone.begin_ping([user.inbox], 600))
    ping.sock.sendall(b"GET /api/v1/accounts HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
    user.append("new")
    same(re.findall(rb"HTTP/1.1 (\d+)", ping.sock.makefile("rb").read()), [b"200", b"401"])


def with_pyactivesync(site):
    user = site.user()
    user.append("Report", text="Quarterly figures\n", file=FILE)
    os.environ["REQUESTS_CA_BUNDLE"] = str(site.server.data / "development-certificate.pem")
    client = pyactivesync.Client(f"localhost:{site.server.ports['https']}", user.address, PASSWORD, device_id="py")
    ids = {it.name: it.id for it in client.list_folders()}
    inbox = ids["Inbox"]
    key = client.sync_folder(inbox).sync_key
    same(client.get_item_estimate(inbox, key), 1)
    synced = client.sync_folder(inbox, key)
    [item] = synced.added
    fetched = client.fetch_item(inbox, item.server_id)
    assert "Quarterly figures" in fetched.body.data
    same(client.fetch_attachment(fetched.attachments[0].file_reference), FILE)
    changed = client.apply_email_changes(inbox, synced.sync_key, [pyactivesync.EmailChange(item.server_id, read=True, flagged=True)])
    same(user.flags(1), {"\\Seen", "\\Flagged"})
    same(client.sync_folder(inbox, changed.sync_key).added, [])
    for query, count in ('subject:"nothing" OR "quarterly figures"', 1), ("from:anna quarterly", 1), ("to:anna", 0):
        same([it.server_id for it in client.find_mailbox(query).items], [item.server_id] * count)
    same(len(client.search_mailbox(inbox, date_received_after="2020-01-01T00:00:00.000Z")), 1)
    client.send_mail(letter("To myself", sender=user.address, to=user.address))
    same(list(client.ping(inbox, heartbeat=60).changed_folder_ids), [inbox])
    folder = client.create_folder("Kept")
    client.move_item(item.server_id, inbox, folder.id)
    client.update_folder(folder.id, "Filed")
    same([it["Subject"] for it in user.messages("Filed")], ["Report"])
    client.delete_folder(folder.id)
    client.create_email_draft(ids["Drafts"], client.sync_folder(ids["Drafts"]).sync_key, letter("Later", sender=user.address))
    same([it["Subject"] for it in user.messages("Drafts")], ["Later"])
    client.set_oof(pyactivesync.OofState.ENABLED, reply_message="Away")
    same(client.get_oof().messages[0].reply_message, "Away")


CHECKS = [code_pages, sending, drafts, connection_after_waiting, with_pyactivesync]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        site = Site(sys.argv[1], directory)
        try:
            sys.exit(run_checks([it for it in CHECKS if it.__name__ in sys.argv[2:] or not sys.argv[2:]], site))
        finally:
            site.server.process.kill()
