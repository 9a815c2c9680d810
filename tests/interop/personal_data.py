#!/usr/bin/env python3
"""Exports, erasures, legal holds and both archives: personal_data.py PROGRAM"""

import base64
import email
import http.client
import imaplib
import io
import json
import mailbox
import random
import smtplib
import socketserver
import subprocess
import sys
import tempfile
import threading
import zipfile

from server import PASSWORD, Server, run_checks, until

ANN, BOB, EVE, JOE = (f"{name}@example.org" for name in ("ann", "bob", "eve", "joe"))


class ExternalArchive(socketserver.StreamRequestHandler):
    """Gives these answers to RCPT first; None is no answer."""

    answers, messages = [], []

    def handle(self):
        self.wfile.write(b"220 archive\r\n")
        for line in self.rfile:
            verb, answer = line[:4].upper(), b"250 Ok"
            if verb == b"MAIL":
                sender = line.split()[1]
            elif verb == b"RCPT" and self.answers:
                answer = self.answers.pop(0)
            elif verb == b"DATA":
                self.wfile.write(b"354 Go on\r\n")
                self.messages.append((sender, email.message_from_bytes(b"".join(iter(self.rfile.readline, b".\r\n")))))
            if answer is None or verb == b"QUIT":
                return
            self.wfile.write(answer + b"\r\n")


def send(server, sender, recipients, subject, body="Hello"):
    with smtplib.SMTP("127.0.0.1", server.ports["submission"]) as client:
        client.login(sender, PASSWORD)
        client.sendmail(sender, recipients, f"From: {sender}\r\nTo: {recipients[0]}\r\nSubject: {subject}\r\n\r\n{body}\r\n")


def rest(server, credential, method, path, body=None, kind="application/json"):
    web = http.client.HTTPConnection("127.0.0.1", server.ports["web"], timeout=60)
    body = json.dumps(body) if isinstance(body, dict) else body
    web.request(method, path, body, {"Authorization": credential, "Content-Type": kind})
    response = web.getresponse()
    return response.status, response.read()


def token(server, *options):
    return "Bearer " + server.shell("token", "add", "test", *options, "--expires", "1d")["token"]


def refused(server, *words):
    done = subprocess.run([server.program, *words, "--data", server.data], capture_output=True, text=True)
    assert done.returncode != 0, words
    return done.stderr


def stored(server, account):
    return server.shell("account", "show", account)["messages"]


def a_copy_has_the_envelope_and_is_never_given_up(server):
    assert "not one of the tenant's" in refused(server, "archive", "copy", ANN)
    server.shell("archive", "copy", "journal@archive.example")
    ExternalArchive.answers[:] = [b"550 5.1.1 Unknown", b"451 4.3.0 Later", b"999 nonsense", None]
    send(server, ANN, [BOB, EVE], "Copied")
    until("the copy", lambda: ExternalArchive.messages, 60)
    [(sender, copy)] = ExternalArchive.messages
    assert (sender, copy["Subject"], copy["X-Envelope-From"]) == (b"FROM:<>", "Copied", f"<{ANN}>")
    assert copy["X-Envelope-To"].split() == [f"<{BOB}>,", f"<{EVE}>"]
    assert [stored(server, it) for it in (ANN, BOB, EVE)] == [0, 1, 1], "no bounce, and no delay"
    assert "archive.example" not in json.dumps(server.shell("suppression", "list"))

    ExternalArchive.answers[:] = [b"550 5.1.1 Unknown"] * 1000
    send(server, ANN, [EVE], "Not deleted with the message")
    until("the delivery", lambda: stored(server, EVE) == 2)
    message = server.shell("find", "Not deleted")["items"][0]["id"]
    subprocess.run([server.program, "queue", "delete", message, "--data", server.data], capture_output=True)
    ExternalArchive.answers.clear()
    until("the second copy", lambda: len(ExternalArchive.messages) == 2, 60)
    server.shell("archive", "copy")


def lists_and_aliases_are_archived_once(server):
    server.shell("tenant", "add", "far", "--tier", "professional")
    assert "lacks the feature" in refused(server, "archive", "keep", "30d", "--tenant", "far")
    server.shell("tenant", "limit", "far", "--features", "all")
    server.shell("archive", "keep", "30d", "--tenant", "far")
    server.shell("archive", "copy", "journal@archive.example", "--tenant", "far")
    server.shell("domain", "add", "far.example", "--tenant", "far")
    server.shell("account", "add", "max@far.example", input=PASSWORD + "\n")
    server.shell("mailing-list", "add", "team@far.example", "--policy", "everybody")
    server.shell("mailing-list", "member", "add", "team@far.example", "max@far.example")
    server.shell("alias", "add", "away@far.example", ANN)
    ExternalArchive.messages.clear()
    send(server, ANN, ["team@far.example"], "Post")
    until("the post", lambda: stored(server, "max@far.example"))
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
        client.sendmail("", "away@far.example", "Subject: For another tenant\r\n\r\nHello\r\n")
    found = [it["to"] for it in server.shell("archive", "search", "--tenant", "far")["messages"]]
    assert found == [["team@far.example"], ["max@far.example"], [ANN, "away@far.example"]], found
    until("an empty queue", lambda: not server.shell("queue", "list")["items"])
    assert sorted(it["Subject"] for _, it in ExternalArchive.messages) == ["For another tenant", "Post"]


def an_export_has_everything(server):
    with imaplib.IMAP4("127.0.0.1", server.ports["imap"]) as imap:
        imap.login(BOB, PASSWORD)
        imap.create("Work/2026")
        imap.append("Work/2026", r"(\Seen Urgent)", None, b"Subject: Filed\r\n\r\nText\r\n")
    server.shell("sieve", "put", BOB, "mine", input="keep;")
    server.shell("contact", "add", BOB, "--last-name", "Keller")
    basic, content = "Basic " + base64.b64encode(f"{BOB}:{PASSWORD}".encode()).decode(), random.randbytes(400_000)
    assert rest(server, basic, "MKCOL", f"/dav/files/{BOB}/Plans")[0] == 201
    assert rest(server, basic, "PUT", f"/dav/files/{BOB}/Plans/a.bin", content, "application/octet-stream")[0] == 201
    path = server.data.parent / "bob.zip"
    server.shell("account", "export", BOB, path)
    assert "exists" in refused(server, "account", "export", BOB, path)
    with zipfile.ZipFile(path) as export, tempfile.TemporaryDirectory() as to:
        export.extractall(to)
        maildir = mailbox.Maildir(f"{to}/Maildir", create=False)
        assert [it["Subject"] for it in maildir] == ["Copied"]
        assert [(it["Subject"], it.get_flags()) for it in maildir.get_folder("Work.2026")] == [("Filed", "Sa")]
        assert export.read("Collections/files/files/Plans/a.bin") == content
        assert any(b"Keller" in export.read(it) for it in export.namelist() if it.startswith("Collections/contacts/"))
        read = lambda name: json.loads(export.read(f"{name}.json"))
        assert read("settings")["account show"]["address"] == BOB
        assert [it["script"] for it in read("scripts")] == ["keep;"]
        assert any("imap" in it["what"] for it in read("logins"))
        assert [(it["subject"], it["to"]) for it in read("trail")["messages"]] == [("Copied", [BOB])], "no blind copies"
    reader = token(server, "--account", BOB, "--scope", "mail:read", "--scope", "accounts:read")
    status, body = rest(server, reader, "GET", f"/api/v1/accounts/{BOB}/export.zip")
    assert status == 200 and sorted(zipfile.ZipFile(io.BytesIO(body)).namelist()) == sorted(export.namelist())
    assert rest(server, reader, "GET", f"/api/v1/accounts/{ANN}/export.zip")[0] == 404


def an_erasure_says_what_stays(server):
    for words in (["archive", "keep"], ["retention", "set", "*"]):
        assert "minutes" in refused(server, *words, "6m")
    server.shell("archive", "keep", "3650d")
    server.shell("alias", "add", "sales@example.org", BOB)
    send(server, ANN, ["sales@example.org"], "Offer", "The price of walnut\r\n" * 20_000)
    send(server, ANN, [JOE], "Lunch")
    until("the deliveries", lambda: (stored(server, BOB), stored(server, JOE)) == (3, 1))
    receipt = server.shell("account", "erase", BOB)
    stays = {it["what"]: it["until"] for it in receipt["stays"]}
    assert (receipt["state"], receipt["messages"]) == ("erased", 3), receipt
    assert stays["its mail in the archive"] > receipt["finished"] and "the alias sales@example.org" in stays
    assert "no account" in refused(server, "account", "show", BOB)
    assert not [it for it in server.shell("token", "list") if it["account"]]


def an_auditor_finds_erased_mail_and_is_recorded(server):
    auditor = token(server, "--role", "auditor")
    search = lambda **query: json.loads(rest(server, auditor, "POST", "/api/v1/archive/search", query)[1])
    [found] = search(text="WALNUT", participant=BOB)["messages"]
    assert (found["subject"], found["to"]) == ("Offer", [BOB, "sales@example.org"])
    assert search(until="2001-01-01T00:00:00Z")["messages"] == []
    assert [it["subject"] for it in search(after=search(limit=1)["next"])["messages"]] == ["Lunch"]
    status, body = rest(server, auditor, "GET", f"/api/v1/archive.zip?participant={BOB}")
    with zipfile.ZipFile(io.BytesIO(body)) as export, tempfile.TemporaryDirectory() as to:
        export.extractall(to)
        assert export.read("BLAKE3SUMS").decode() == f"{found['blake3']}  {found['id']}.eml\n"
        subprocess.run(["b3sum", "--check", "--quiet", "BLAKE3SUMS"], cwd=to, check=True)
    recorded = [it["what"] for it in server.shell("audit", "list")["items"] if it["who"].startswith("auditor")]
    assert len(recorded) == 5 and "WALNUT" in recorded[-1] and recorded[0].startswith("export"), recorded
    assert "messages" not in json.loads(rest(server, auditor, "POST", "/api/v1/archive/search?dry_run=true", {})[1])
    assert rest(server, auditor, "POST", "/api/v1/holds", {"name": "mine"})[0] == 403
    assert rest(server, auditor, "GET", f"/api/v1/accounts/{ANN}/messages")[0] == 403
    assert rest(server, token(server, "--role", "tenant-admin"), "POST", "/api/v1/archive/search", {})[0] == 403
    server.shell("tenant", "add", "other")
    other = token(server, "--role", "auditor", "--tenant", "other")
    assert json.loads(rest(server, other, "POST", "/api/v1/archive/search", {})[1])["messages"] == []


def a_hold_delays_erasures(server):
    for account in (EVE, JOE):
        server.shell("hold", "add", "case", "--account", account)
        assert "legal hold" in refused(server, "account", "delete", account)
        assert server.shell("account", "erase", account)["state"] == "held"
    server.shell("account", "resume", EVE)
    server.shell("account", "suspend", EVE)
    server.shell("hold", "release", "case")
    # The keeper begins a round after each reload.
    states = lambda: server.shell("reload") and [(it["address"], it["state"]) for it in server.shell("account", "erasures")]
    until("the erasure", lambda: states() == [(JOE, "erased"), (BOB, "erased")], 90)
    assert stored(server, EVE) == 2

    server.shell("hold", "add", "case", "--tenant", "other")
    server.shell("tenant", "delete", "other")
    assert "legal hold" in refused(server, "tenant", "erase", "other")
    server.shell("check", "store")


with tempfile.TemporaryDirectory() as directory, socketserver.ThreadingTCPServer(("127.0.0.1", 0), ExternalArchive) as peer:
    peer.daemon_threads = True
    threading.Thread(target=peer.serve_forever, daemon=True).start()
    route = [f'routes."archive.example".{it}' for it in ("host=127.0.0.1", f"port={peer.server_address[1]}", "tls=none")]
    server = Server(sys.argv[1], directory, [ANN, BOB, EVE, JOE], *route, 'queue.retry=["1s"]')
    try:
        checks = [a_copy_has_the_envelope_and_is_never_given_up, lists_and_aliases_are_archived_once, an_export_has_everything, an_erasure_says_what_stays]
        sys.exit(run_checks([*checks, an_auditor_finds_erased_mail_and_is_recorded, a_hold_delays_erasures], server))
    finally:
        server.end()
