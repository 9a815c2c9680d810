#!/usr/bin/env python3
"""Sending, undo, snooze, rules, scripts and the webmail's other methods over JMAP: jmap_submission.py PROGRAM

dkimpy signs the newsletters."""

import base64
import concurrent.futures
import http.server
import imaplib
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
RECORDS = {"s._domainkey.far.test": f"p={base64.b64encode(PUBLIC).decode()}", "_dmarc.bank.test": "v=DMARC1; p=quarantine"}
SENT, POSTED = [], []


class OtherServer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 far.test\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 Go on\r\n")
                SENT.append(b"".join(iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n")).decode())
            self.wfile.write(b"550 5.1.1 Who?\r\n" if b"<nobody@" in line else b"250 Ok\r\n")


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

    def destroy(self, kind, id):
        return (self.call(f"{kind}/set", destroy=[id])["notDestroyed"] or {}).get(id, {}).get("type")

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

    def imap(self, mailbox):
        imap = imaplib.IMAP4_SSL("localhost", self.server.ports["imaps"], ssl_context=self.server.tls)
        imap.login(self.address, PASSWORD)
        imap.select(mailbox)
        return imap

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


def identities_follow_what_the_account_may_send_as(it):
    ann = it.ann
    assert ann.create("Identity", {"email": BOB})["type"] == "forbiddenFrom"
    it.shell("alias", "add", "sales@example.org", ANN)
    it.shell("account", "identity", "add", ANN, "sales@example.org")
    extra = ann.create("Identity", {"email": "sales+eu@example.org", "name": "Sales"})
    with ann.events("Identity") as events:
        events.next()
        assert ann.update("Identity", "I0", name="Ann", htmlSignature="<b>A</b>", bcc=[{"email": BOB}]) is None
        assert events.next()["changed"] == {ann.account: {"Identity": ann.call("Identity/get")["state"]}}
    assert ann.update("Identity", "I0", email=BOB) == ann.update("Identity", "I0", bcc=[{"email": "x"}]) == "invalidProperties"
    assert ann.destroy("Identity", "I0") == "forbidden"
    shown = [(one["email"], one["name"], one["mayDelete"]) for one in ann.all("Identity")]
    assert shown == [(ANN, "Ann", False), ("sales@example.org", "", False), (extra["email"], "Sales", True)], shown
    it.shell("account", "identity", "remove", ANN, "sales@example.org")
    assert [one["htmlSignature"] for one in ann.all("Identity")] == ["<b>A</b>"]


def a_standard_client_sends_and_follows_the_delivery(it):
    ann, state = it.ann, it.ann.call("EmailSubmission/get")["state"]
    draft = ann.draft("standard", [BOB, "nobody@far.test"], bcc=[{"email": FAY, "name": "Fay Färber"}])
    patch = {"mailboxIds": {ann.mailbox("sent"): True}, "keywords/$draft": None}
    arguments = {"create": {"k": {"identityId": "I0", "emailId": draft}}, "onSuccessUpdateEmail": {"#k": patch}}
    (_, result, _), (implicit, _, _) = ann.calls(["EmailSubmission/set", arguments])
    id = result["created"]["k"]["id"]
    assert ann.calls(["EmailSubmission/set", arguments])[0][1]["created"]["k"]["id"] == id, "a repeated request has sent it again"
    assert (implicit, ann.place(draft), result["created"]["k"]["undoStatus"]) == ("Email/set", "sent", "final")
    it.drain()
    status = ann.one("EmailSubmission", id)["deliveryStatus"]
    assert {to: one["delivered"] for to, one in status.items()} == {BOB: "yes", FAY: "unknown", "nobody@far.test": "no"}, status
    assert len(it.bob.found("standard")) == 1
    assert status["nobody@far.test"]["smtpReply"].startswith("550 5.1.1 Who?"), status
    sent = sent_with("Subject: standard")[0]
    assert "Bcc:" not in sent and FAY not in sent, sent
    # The answer may already have the state after the delivery.
    created = str(int(state) + 1)
    until("a new state", lambda: ann.call("EmailSubmission/changes", sinceState=created)["updated"] == [id], 60)
    query = {"filter": {"emailIds": [draft], "after": in_seconds(-3600)}, "sort": [{"property": "sentAt"}]}
    assert ann.call("EmailSubmission/queryChanges", sinceQueryState=state, **query)["added"] == [{"id": id, "index": 0}]
    assert not it.bob.call("EmailSubmission/get", ids=[id])["list"]
    assert ann.cancel({"id": id}) == "cannotUnsend" and ann.destroy("EmailSubmission", id) is None
    assert ann.call("EmailSubmission/changes", sinceState=created)["destroyed"] == [id]
    suggested = lambda text: [(one["name"], one["email"]) for one in ann.call("Address/suggest", text=text)["list"]]
    assert (suggested("fär"), suggested("cy"), suggested("ay")) == ([("Fay Färber", FAY)], [(None, CYD)], [])


def the_rules_of_submission_hold(it):
    ann = it.ann
    for expected, draft, parameters in [
        ("forbiddenFrom", {"author": BOB}, {}),
        ("forbiddenMailFrom", {}, {"sender": BOB}),
        ("noRecipients", {"to": []}, {}),
        ("invalidRecipients", {"to": [FAY, "unknown@example.org"]}, {}),
        ("invalidRecipients", {"to": ["no address"]}, {}),
        ("invalidProperties", {}, {"HOLDFOR": "999999999"}),
        ("invalidProperties", {}, {"RET": f"FULL\r\nRCPT TO:<{CYD}>"}),
    ]:
        id = ann.draft("refused", **draft)
        error = ann.send(id, **parameters)
        assert (error.get("type"), ann.place(id)) == (expected, "drafts $draft"), (expected, error)
    assert not sent_with("refused")


def a_repeated_request_sends_once(it):
    draft = it.ann.draft("repeated")
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        results = list(pool.map(lambda _: User(it.server, ANN).send(draft), range(3)))
    assert len([one for one in results if "id" in one]) == 1, results
    assert len({one.get("id") or one["existingId"] for one in results}) == 1, results
    it.drain()
    assert (len(sent_with("Subject: repeated")), len(it.bob.found("repeated")), it.ann.place(draft)) == (1, 1, "sent $seen")


def undo_and_scheduled_mail(it):
    ann, draft = it.ann, it.ann.draft("undone")
    for seconds, place in ("60", "sent $seen"), ("3600", "scheduled $seen"):
        held = ann.send(draft, HOLDFOR=seconds)
        assert (held["undoStatus"], ann.place(draft)) == ("pending", place), held
        assert ann.destroy("EmailSubmission", held["id"]) == "forbidden" and it.bob.cancel(held) == "notFound"
        assert ann.cancel(held) is None and (ann.status(held), ann.place(draft)) == ("canceled", "drafts $draft $seen")
    assert "canceled by its sender" in str(it.shell("trail", held["id"][1:]))
    held = ann.send(draft, HOLDUNTIL=in_seconds(3600))
    assert {row["when"][:4] for row in it.shell("queue", "list")["items"]} == {held["sendAt"][:4]}
    with ann.imap("Scheduled") as imap:
        imap.store("1", "+FLAGS", "\\Deleted")
        imap.expunge()
    until("the cancellation", lambda: ann.status(held) == "canceled", 60)
    # The queue may be sending what an administrator has released.
    held = ann.send(ann.draft("released"), HOLDFOR="3600")
    it.shell("queue", "release", held["id"][1:])
    assert ann.cancel(held) == "cannotUnsend"
    it.drain()
    assert not sent_with("undone") and not it.bob.found("undone") and not ann.found("undone") and sent_with("released")


def mail_that_an_administrator_holds_can_be_canceled(it):
    ann, draft = it.ann, it.ann.draft("on hold")
    held = ann.send(draft, HOLDFOR="3600")
    it.shell("queue", "hold", held["id"][1:])
    assert ann.cancel(held) is None and (ann.status(held), ann.place(draft)) == ("canceled", "drafts $draft $seen")
    it.drain()
    assert not sent_with("on hold")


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
    until("the release", lambda: sent_with("Subject: suspended"), 60)


def replies_without_references_are_one_thread(it):
    ann, fields = it.ann, lambda own, parent: f"Message-ID: <{own}@chain.test>\r\nIn-Reply-To: <{parent}@chain.test>\r\n"
    ids = [ann.receive("chain 0", "Message-ID: <0@chain.test>\r\n")]
    ids += [ann.receive(f"chain {number}", fields(number, number - 1)) for number in (1, 2)]
    ids.append(ann.draft("chain 3", messageId=["3@chain.test"], references=["1@chain.test", "2@chain.test"]))
    ids.append(ann.receive("chain 4", fields(4, 3)))
    with ann.imap("Sent") as imap:
        imap.append("Sent", None, None, f"Subject: chain 5\r\nReferences: <4@chain.test>\r\n{fields(5, 4)}\r\n".encode())
    ids += [*ann.found("chain 5"), ann.receive("chain 6", fields(6, 5))]
    ann.receive("another chain", fields(8, 7))
    assert sorted(ann.one("Thread", ann.one("Email", ids[0])["threadId"])["emailIds"]) == sorted(ids)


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


def rules_and_reasons_for_junk(it):
    cyd, why = it.cyd, lambda id: " ".join(it.cyd.call("Email/explainJunk", id=id)["reasons"])
    rule = cyd.create("MailRule", {"field": "subject", "value": "offer", "action": "junk"})
    cyd.create("MailRule", {"field": "subject", "value": "report", "action": "folder", "folder": "Reports", "first": True})
    assert cyd.create("MailRule", {"field": "from", "value": "x", "action": "junk"})["type"] == "invalidProperties"
    assert cyd.place(cyd.receive("offer of a report")) == "reports"
    assert "your rules" in why(cyd.receive("an offer"))
    assert "DMARC policy of bank.test" in why(cyd.receive("forged", sender="boss@bank.test"))
    assert cyd.destroy("MailRule", rule["id"]) is None and len(cyd.all("MailRule")) == 1
    id = cyd.receive("another offer", "X-Angarium-Junk: call 555\r\nX-Angarium-Filter: junk; probability=1\r\n")
    assert why(id) == ""
    cyd.update("Email", id, mailboxIds={cyd.mailbox("junk"): True})
    assert why(id) == "You or your mail program moved it to Junk."


def vacation_is_sent_only_in_its_period(it):
    cyd, vacation = it.cyd, lambda **patch: it.cyd.update("VacationResponse", "singleton", **patch)
    for number, (start, end) in enumerate([(600, 1200), (-1200, -600), (-600, 600)]):
        assert vacation(isEnabled=True, fromDate=in_seconds(start), toDate=in_seconds(end), htmlBody="<p>At sea</p>") is None
        it.bob.send(it.bob.draft(f"away {number}", [CYD]))
        it.drain()
    assert [len(it.bob.found(f"Auto: away {number}")) for number in range(3)] == [0, 0, 1]
    assert vacation(toDate=in_seconds(-9000)) == "invalidProperties" and vacation(isEnabled=False) is None
    assert [(one["isEnabled"], one["textBody"]) for one in cyd.all("VacationResponse")] == [(False, "At sea")]


def scripts_and_quota(it):
    bob, source = it.bob, b'require ["fileinto"]; if header :is "subject" "filed" { fileinto "Archive"; }'
    good, bad = (bob.upload(text, "application/sieve")["blobId"] for text in (source, b"if {"))
    assert bob.call("SieveScript/validate", blobId=good)["error"] is None
    assert bob.call("SieveScript/validate", blobId=bad)["error"]["type"] == bob.create("SieveScript", {"blobId": bad})["type"] == "invalidSieve"
    script = bob.create("SieveScript", {"name": "a", "blobId": good}, onSuccessActivateScript="#k")
    assert script["isActive"] and bob.download(script["blobId"]) == source and bob.place(bob.receive("filed")) == "archive"
    assert bob.update("SieveScript", script["id"], name="b") is None and bob.destroy("SieveScript", script["id"]) == "sieveIsActive"
    other = bob.create("SieveScript", {"name": "a", "blobId": good})
    assert bob.create("SieveScript", {"name": "b", "blobId": good})["existingId"] == script["id"]
    assert bob.call("SieveScript/query", sort=[{"property": "name"}])["ids"] == [other["id"], script["id"]]
    assert bob.call("SieveScript/set", onSuccessDeactivateScript=True)["updated"] == {script["id"]: {"isActive": False}}
    assert bob.destroy("SieveScript", script["id"]) is None and bob.all("Quota") == []
    it.shell("account", "limit", BOB, "--messages", "500")
    assert [(one["used"], one["hardLimit"]) for one in bob.all("Quota")] == [(len(bob.call("Email/query")["ids"]), 500)]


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


def an_invitation_is_answered(it):
    lines = "BEGIN:VCALENDAR VERSION:2.0 PRODID:t METHOD:REQUEST BEGIN:VEVENT UID:u DTSTAMP:20250101T000000Z SUMMARY:Lunch"
    lines += f" DTSTART;TZID=Europe/Berlin:20900102T100000 DURATION:PT1H ORGANIZER:mailto:{FAY} ATTENDEE:mailto:{CYD} END:VEVENT END:VCALENDAR "
    id = it.cyd.receive("lunch", "Content-Type: text/calendar\r\n", body=lines.replace(" ", "\r\n"))
    shown = it.cyd.call("Email/getInvitation", id=id)["invitation"]
    assert [shown[name] for name in ("method", "title", "end", "status")] == ["request", "Lunch", "2090-01-02T10:00:00Z", "needs-action"]
    assert it.cyd.call("Email/answerInvitation", id=id, status="tentative")["invitation"]["status"] == "tentative"
    until("the answer", lambda: sent_with("Subject: Tentative: Lunch"), 60)


def a_deleted_account_leaves_nothing_to_send(it):
    many = [f"u{number}@far.test" for number in range(100)]
    held = [it.cyd.send(it.cyd.draft("orphan", many), HOLDFOR="3600") for _ in range(11)]
    assert [one.get("undoStatus") or one["type"] for one in held] == ["pending"] * 10 + ["overQuota"], held
    it.shell("account", "delete", CYD)
    it.drain()
    assert not sent_with("orphan")
    it.shell("check", "store")


def main():
    dns = serve_dns(lambda name, kind: [strings(RECORDS[name])] if kind == TXT and name in RECORDS else [])
    settings = [f"outbound.dns={dns}", "listeners.mx.xclient_from=127.0.0.0/8", "webhooks.allowed_networks=127.0.0.1/32"]
    settings += [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={serve(OtherServer)}", "tls=none")]
    with tempfile.TemporaryDirectory() as directory:
        installation = Installation(directory, settings)
        try:
            checks = [
                identities_follow_what_the_account_may_send_as,
                a_standard_client_sends_and_follows_the_delivery,
                the_rules_of_submission_hold,
                a_repeated_request_sends_once,
                undo_and_scheduled_mail,
                mail_that_an_administrator_holds_can_be_canceled,
                scheduled_mail_waits_while_its_account_is_suspended,
                replies_without_references_are_one_thread,
                parallel_changes_of_one_client_succeed,
                canceled_means_that_nobody_got_it,
                holds_and_snoozes_survive_a_kill,
                rules_and_reasons_for_junk,
                vacation_is_sent_only_in_its_period,
                scripts_and_quota,
                unsubscribing_needs_a_signature_and_a_public_address,
                an_invitation_is_answered,
                a_deleted_account_leaves_nothing_to_send,
            ]
            return run_checks(checks, installation)
        finally:
            installation.server.end()


if __name__ == "__main__":
    sys.exit(main())
