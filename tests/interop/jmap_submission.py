#!/usr/bin/env python3
"""Sending, undo and snooze over JMAP in races and across a kill, and unsubscribing: jmap_submission.py PROGRAM

dkimpy signs the newsletters."""

import base64
import concurrent.futures
import http.server
import smtplib
import socketserver
import subprocess
import sys
import tempfile
import threading
import time

import dkim
from jmap import Jmap, MethodError
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, run_checks, until

ANN, BOB, CYD, FAY = "ann@example.org", "bob@example.org", "cyd@example.org", "fay@far.test"
KEY = subprocess.run(["openssl", "genrsa", "-traditional", "1024"], capture_output=True, check=True).stdout
PUBLIC = subprocess.run(["openssl", "rsa", "-pubout", "-outform", "DER"], input=KEY, capture_output=True, check=True).stdout
RECORDS = {"s._domainkey.far.test": f"p={base64.b64encode(PUBLIC).decode()}"}
SENT, POSTED = [], []


class OtherServer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 far.test\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 Go on\r\n")
                SENT.append(b"".join(iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n")).decode())
            self.wfile.write(b"250 Ok\r\n")


class ListServer(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        POSTED.append((self.path, self.rfile.read(int(self.headers["Content-Length"])), self.headers["Cookie"]))
        self.send_response(500 if "broken" in self.path else 200)
        self.end_headers()

    def log_message(self, *_):
        pass


def serve(handler):
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def in_seconds(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))


def sent_with(text):
    return [mail for mail in SENT if text in mail]


class User(Jmap):
    def __init__(self, server, address):
        super().__init__(server.ports["web"], address, PASSWORD)
        self.server, self.address = server, address

    def all(self, kind):
        return self.call(f"{kind}/get")["list"]

    def one(self, kind, id):
        return self.call(f"{kind}/get", ids=[id])["list"][0]

    def create(self, kind, properties, **arguments):
        """The new object, or the error."""
        result = self.call(f"{kind}/set", create={"k": properties}, **arguments)
        return (result["created"] or result["notCreated"])["k"]

    def update(self, kind, id, **patch):
        """The type of the error, if there is one."""
        return (self.call(f"{kind}/set", update={id: patch})["notUpdated"] or {}).get(id, {}).get("type")

    def mailbox(self, role):
        return next(it["id"] for it in self.all("Mailbox") if it["role"] == role)

    def place(self, id):
        """The names of the mailboxes of an email, and its keywords."""
        email, names = self.one("Email", id), {it["id"]: it["name"].lower() for it in self.all("Mailbox")}
        return " ".join([names[it] for it in email["mailboxIds"]] + sorted(email["keywords"]))

    def found(self, subject):
        emails = self.call("Email/get", ids=self.call("Email/query")["ids"], properties=["subject"])["list"]
        return [it["id"] for it in emails if it["subject"] == subject]

    def draft(self, subject, to=(BOB, FAY), author=None, **more):
        email = {"from": [{"email": author or self.address}], "to": [{"email": it} for it in to], "subject": subject, **more}
        email |= {"textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "Hello"}}, "keywords": {"$draft": True}}
        return self.create("Email", {**email, "mailboxIds": {self.mailbox("drafts"): True}})["id"]

    def send(self, draft, sender=None, **parameters):
        envelope = {"mailFrom": {"email": sender or self.address, "parameters": parameters}}
        return self.create("EmailSubmission", {"identityId": "I0", "emailId": draft, "moveDraft": True, "envelope": envelope})

    def status(self, submission):
        return self.one("EmailSubmission", submission["id"])["undoStatus"]

    def cancel(self, submission):
        return self.update("EmailSubmission", submission["id"], undoStatus="canceled")

    def receive(self, subject, fields="", sender=FAY, signed=None, body="Hello\r\n", added=""):
        """Delivers a mail from outside, and returns its id."""
        text = f"From: {sender}\r\nTo: {self.address}\r\nSubject: {subject}\r\n{fields}\r\n{body}".encode()
        signature = dkim.sign(text, b"s", b"far.test", KEY, include_headers=signed) if signed else b""
        with smtplib.SMTP("127.0.0.1", self.server.ports["mx"]) as smtp:
            smtp.ehlo("mail.far.test")
            assert smtp.docmd("XCLIENT ADDR=192.0.2.1")[0] == 220
            smtp.ehlo("mail.far.test")
            smtp.sendmail(sender, self.address, added.encode() + signature + text)
        return until(subject, lambda: self.found(subject), 60)[0]


class Installation:
    def __init__(self, directory, settings):
        self.arguments = sys.argv[1], directory, settings
        self.start([ANN, BOB, CYD])

    def start(self, accounts):
        program, directory, settings = self.arguments
        self.server = Server(program, directory, accounts, *settings)
        self.shell = self.server.shell
        self.ann, self.bob, self.cyd = (User(self.server, it) for it in (ANN, BOB, CYD))

    def kill_and_start(self):
        self.server.process.kill()
        self.server.process.wait()
        self.start([])

    def drain(self):
        until("an empty queue", lambda: not self.shell("queue", "list")["items"], 60)


def a_repeated_request_sends_once(it):
    draft = it.ann.draft("repeated")
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        results = list(pool.map(lambda _: User(it.server, ANN).send(draft), range(3)))
    assert len([one for one in results if "id" in one]) == 1, results
    assert len({one.get("id") or one["existingId"] for one in results}) == 1, results
    it.drain()
    assert (len(sent_with("Subject: repeated")), len(it.bob.found("repeated")), it.ann.place(draft)) == (1, 1, "sent $seen")


def scheduled_mail_waits_while_its_account_is_suspended(it):
    draft, began = it.ann.draft("suspended", [FAY]), time.monotonic()
    it.ann.send(draft, HOLDFOR="3")
    it.shell("account", "suspend", ANN)
    was_in_time = time.monotonic() < began + 2
    try:
        it.bob.send(it.bob.draft("due later", [FAY]), HOLDFOR="4")
        until("mail that was due later", lambda: sent_with("Subject: due later"), 60)
        assert not (was_in_time and sent_with("Subject: suspended"))
    finally:
        it.shell("account", "resume", ANN)

    def has_left():
        # A late suspension can find the mail released but not sent. The queue then holds it for an administrator.
        if not was_in_time and "suspended meanwhile" in str(it.shell("queue", "why")):
            it.shell("queue", "release", "--domain", "far.test")
        return sent_with("Subject: suspended")

    until("the release", has_left, 60)


def parallel_changes_of_one_client_succeed(it):
    bob, id = it.bob, it.bob.receive("contested")
    mailboxes = [bob.mailbox(role) for role in ("inbox", "archive", "trash")]

    def change(number):
        errors = [bob.update("Email", id, mailboxIds={mailboxes[number % 3]: True}), bob.update("Identity", "I0", name=f"Bob {number}")]
        return errors + [bob.create("Mailbox", {"name": f"Parallel {number}"}).get("type")]

    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        assert list(pool.map(change, range(24))) == [[None] * 3] * 24


def canceled_means_that_nobody_got_it(it):
    def race(number):
        ann = User(it.server, ANN)
        draft = ann.draft(f"race {number}.")
        began, held = time.monotonic(), ann.send(draft, HOLDFOR="1")
        # Not to wait for anything, but to spread the requests around the moment of the release.
        time.sleep(max(0, began + 0.9 + number / 60 - time.monotonic()))
        return ann.cancel(held), held

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        results = list(pool.map(race, range(12)))
    it.drain()
    for number, (error, held) in enumerate(results):
        outcome = error, it.ann.status(held), len(sent_with(f"race {number}.")), len(it.bob.found(f"race {number}."))
        assert outcome in [(None, "canceled", 0, 0), ("cannotUnsend", "final", 1, 1)], outcome
    print("       canceled:", sum(error is None for error, _ in results), "of", len(results))


def holds_and_snoozes_survive_a_kill(it):
    ann = it.ann
    soon, later, moved = (ann.receive(f"snoozed {number}") for number in range(3))
    ann.update("Email", soon, keywords={"$seen": True})
    for id in soon, later, moved:
        assert ann.create("Snooze", {"emailId": id, "until": in_seconds(3600)}) == {"id": id}
    ann.update("Email", moved, mailboxIds={ann.mailbox("archive"): True})
    until("the end of a snooze", lambda: {one["id"] for one in ann.all("Snooze")} == {soon, later}, 60)
    scheduled = ann.draft("scheduled")
    waiting = ann.send(scheduled, HOLDFOR="3600")
    killed = ann.draft("killed", [BOB])
    ann.send(killed, HOLDUNTIL=in_seconds(3))
    ann.create("Snooze", {"emailId": soon, "until": in_seconds(2)})
    it.kill_and_start()
    ann = it.ann
    until("the return", lambda: ann.place(soon) == "inbox $new", 60)
    until("the release", lambda: it.bob.found("killed"), 60)
    assert [ann.place(id) for id in (later, moved, scheduled, killed)] == ["snoozed", "archive", "scheduled $seen", "sent $seen"]
    assert ann.cancel(waiting) is None
    it.drain()
    assert len(it.bob.found("killed")) == 1 and not sent_with("Subject: scheduled")


def unsubscribing_needs_a_signature_and_a_public_address(it):
    port, both = serve(ListServer), ["from", "list-unsubscribe", "list-unsubscribe-post"]
    url, post = f"http://127.0.0.1:{port}", "List-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n"
    cases = [
        (f"<mailto:no@far.test>,\r\n <{url}/one?a=b>", both, "", "post"),
        (f"<{url}/unsigned>", None, "", None),
        (f"<{url}/uncovered>", both[:2], "", None),
        (f"<{url}/signed>", both, f"List-Unsubscribe: <{url}/added>\r\n", None),
        (f"<https://127.0.0.2:{port}/private>", both, "", None),
        (f"<{url}/broken>", both, "", "serverUnavailable"),
        ("<mailto:leave@far.test?subject=stop%20it>", None, "", "mail"),
        ("<mailto:leave@far.test?subject=a%0D%0ABcc:b@far.test>", None, "", None),
        (f"<mailto:{BOB}?subject=I%20quit>", both, "", None),
    ]
    for number, (links, signed, added, expected) in enumerate(cases):
        id = it.cyd.receive(f"news {number}", f"List-Unsubscribe: {links}\r\n{post}", signed=signed, added=added)
        try:
            method = it.cyd.call("Email/unsubscribe", id=id)["method"]
        except MethodError as error:
            method = error.type
        assert method == expected, (links, method)
    assert POSTED == [(path, b"List-Unsubscribe=One-Click", None) for path in ("/one?a=b", "/broken")], POSTED
    until("the mail", lambda: sent_with("Subject: stop it"), 60)


def the_store_is_sound(it):
    it.shell("check", "store")


def main():
    dns = serve_dns(lambda name, kind: [strings(RECORDS[name])] if kind == TXT and name in RECORDS else [])
    settings = [f"outbound.dns={dns}", "listeners.mx.xclient_from=127.0.0.0/8", "webhooks.allowed_networks=127.0.0.1/32"]
    settings += [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={serve(OtherServer)}", "tls=none")]
    with tempfile.TemporaryDirectory() as directory:
        installation = Installation(directory, settings)
        try:
            checks = [
                a_repeated_request_sends_once,
                scheduled_mail_waits_while_its_account_is_suspended,
                parallel_changes_of_one_client_succeed,
                canceled_means_that_nobody_got_it,
                holds_and_snoozes_survive_a_kill,
                unsubscribing_needs_a_signature_and_a_public_address,
                the_store_is_sound,
            ]
            return run_checks(checks, installation)
        finally:
            installation.server.end()


if __name__ == "__main__":
    sys.exit(main())
