#!/usr/bin/env python3
"""Nothing that a real Postfix receives has the address behind a mask: tests/interop/outbound/masks.py PROGRAM [CHECK...]

Needs root, and jmapc in PYTHONPATH. Postfix has the domain example.org.
"""

import base64
import contextlib
import email
import email.policy
import os
import pathlib
import re
import shutil
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, run_checks, until

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "differential"))
from postfix import Postfix  # noqa: E402

SHOP, FRIEND = "shop@example.org", "friend@example.org"
# Every real address and name contains this word.
SECRET = "liddell"
POSTFIX = """
virtual_transport = virtual
virtual_mailbox_base = {directory}/mail
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
"""


def decoded(raw):
    """A message as it is, and with its header fields and parts decoded and unfolded."""
    texts = [raw.decode("latin-1")]
    for part in email.message_from_bytes(raw, policy=email.policy.default).walk():
        texts += map(str, part.values())
        texts.append((part.get_payload(decode=True) or b"").decode("latin-1"))
    return re.sub(r"\r?\n[ \t]", "", "\n".join(texts)).lower()


def crlf(text):
    return text.replace("\n", "\r\n").encode()


class User:
    """An account with a name, an alias and a mask."""

    def __init__(self, server, name):
        self.server, self.address, self.alias = server, f"{SECRET}.{name}@home.example", f"{name}.{SECRET}@home.example"
        server.shell("account", "add", self.address, "--name", "Alice Liddell", input=PASSWORD + "\n")
        server.shell("alias", "add", self.alias, self.address)
        self.mask = server.shell("mask", "add", self.address, "--for", "example.org")["mask"]
        self.jmap = Jmap(server.ports["web"], self.address)
        self.count = 0

    def offer(self, rest="\nHello\n", has_id=True, others=()):
        """The shop writes to the mask."""
        self.count += 1
        self.message_id = f"<{self.count}@example.org>"
        text = f"From: {SHOP}\nTo: {self.mask}\nDate: {email.utils.formatdate()}\n"
        text += f"Subject: Order {self.count}\n" + (f"Message-ID: {self.message_id}\n" if has_id else "") + rest
        with smtplib.SMTP("127.0.0.1", self.server.ports["mx"], "mx.example.org") as smtp:
            # Clients on loopback are not checked.
            smtp.ehlo()
            smtp.docmd("XCLIENT ADDR=192.0.2.1")
            smtp.ehlo()
            smtp.sendmail(SHOP, [*others, self.mask], crlf(text))

    def receive(self, rest="\nHello\n", has_id=True):
        self.offer(rest, has_id)
        return self.find(subject=f"Order {self.count}")

    def find(self, **filter):
        return until(filter, lambda: self.jmap.call("Email/query", filter=filter)["ids"], 30)[0]

    def submit(self, text, to=SHOP, options=()):
        """As a mail program does that has the real address as its return path."""
        with smtplib.SMTP_SSL("localhost", self.server.ports["submissions"], f"{SECRET}.laptop", context=self.server.tls) as smtp:
            smtp.login(self.address, PASSWORD)
            smtp.sendmail(self.address, to, crlf(text), options)

    def script(self, text):
        self.server.shell("sieve", "put", self.address, "main", "--activate", input=text)

    def next_at_postfix(self):
        [file] = until("Postfix delivers", lambda: list(self.server.maildir.glob("inbox/new/*")), 30)
        text = decoded(file.read_bytes())
        file.unlink()
        return text

    def expect_masked(self, *words):
        text = self.next_at_postfix()
        assert SECRET not in text, text
        assert all(word in text for word in (self.mask, *words)), text


def a_reply_is_masked_in_every_field_and_encoding(server):
    user = User(server, "reply")
    real = user.address
    words = " ".join(f"=?utf-8?B?{base64.b64encode(it.encode()).decode()}?=" for it in (real[:4], real[4:]))
    html = base64.encodebytes(f'<a href="https://x.example/?to%3D{real.replace("@", "%40")}">{user.alias}</a>'.encode()).decode()
    user.submit(
        f"From: {words} <{user.mask}>\nSender: {real}\nReply-To: {user.alias}\nTo: {SHOP}\nSubject: From {words}\n"
        f"Message-ID: <2027.1-{real}>\nDisposition-Notification-To: {real.replace('@', '+tag@')}\n"
        f"Autocrypt: addr={real}; keydata={SECRET}\n"
        "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=b\n\n"
        f"--b\nContent-Transfer-Encoding: quoted-printable\n\nSize 40\n--=20\n{real[:3]}=\n{real[3:].upper()}.\n"
        f"--b\nContent-Type: text/html\nContent-Transfer-Encoding: base64\n\n{html}"
        f"--b\nContent-Type: text/vcard\n\nEMAIL:{real[:5]}\n {real[5:]}\n"
        f"--b\nContent-Type: message/rfc822\n\nDelivered-To: {real}\n\nEarlier\n--b--\n",
        options=[f"ENVID={real}", f"AUTH={real}"],
    )
    user.expect_masked(f"return-path: <{user.mask}>", "size 40", "earlier", "dkim-signature")

    server.shell("mail", "send", real, "--from", user.mask, "--to", SHOP, "--subject", "By REST", input=real)
    user.expect_masked("by rest")


def a_program_that_knows_no_masks_answers_from_the_mask(server):
    user = User(server, "program")
    user.receive(f"Disposition-Notification-To: {SHOP}\n\nHello\n")
    head = f"From: Alice Liddell <{user.address}>\nReferences: {user.message_id}\n"
    user.submit(f"{head}\nThanks\n")
    user.expect_masked("thanks")
    user.submit(
        f"{head}Content-Type: multipart/report; report-type=disposition-notification; boundary=b\n\n--b\n\nShown to {user.address}\n"
        f"--b\nContent-Type: message/disposition-notification\n\nFinal-Recipient: rfc822;{user.address}\n"
        f"--b\nContent-Type: text/rfc822-headers\n\nDelivered-To: {user.address}\n--b--\n"
    )
    user.expect_masked(f"final-recipient: rfc822;{user.mask}")

    user.submit(f"{head}\nLook at this\n", FRIEND)
    user.expect_masked("look at this")

    # A new message has the real address. This also shows that the search finds it.
    user.submit(f"From: {user.address}\nSubject: Complaint: Order 1\n\nHello\n")
    assert user.address in user.next_at_postfix()


def a_sender_cannot_make_a_reply_lose_its_mask(server):
    user = User(server, "tricked")
    author = f"From: Alice Liddell <{user.address}>\n"
    user.receive(has_id=False)
    user.submit(f"{author}Subject: AW: Order 1\n\nWithout an id\n")
    user.expect_masked("without an id")

    user.receive(f"List-Post: <mailto:{FRIEND}>\n\nHello\n")
    user.submit(f"{author}In-Reply-To: {user.message_id}\n\nTo the list\n", FRIEND)
    user.expect_masked("to the list")

    user.offer(others=[user.alias])
    until("both copies", lambda: server.shell("account", "show", user.address)["messages"] == 4, 30)
    user.submit(f"{author}In-Reply-To: {user.message_id}\n\nNot merged\n")
    user.expect_masked("not merged")

    user.submit(f"From: {user.mask}\nMessage-ID: <own0@laptop>\nSubject: Question\n\nFirst\n")
    user.expect_masked("first")
    for number in range(2):
        user.submit(f"{author}Message-ID: <own{number + 1}@laptop>\nIn-Reply-To: <own{number}@laptop>\nSubject: {number}\n\nAgain\n")
        user.expect_masked("again")


def a_delegate_answers_from_the_mask(server):
    user, delegate = User(server, "boss"), User(server, "delegate")
    server.shell("account", "identity", "add", delegate.address, user.address)
    user.receive()
    delegate.submit(f"From: {user.address}\nIn-Reply-To: {user.message_id}\n\nFor my boss\n")
    user.expect_masked("for my boss")


def each_mask_sends_its_own_vacation_reply(server):
    user = User(server, "away")
    user.script('require "vacation"; vacation "Away";')
    for _ in range(2):
        user.mask = server.shell("mask", "add", user.address)["mask"]
        user.offer()
        user.expect_masked("away")


def what_cannot_be_masked_is_refused(server):
    user = User(server, "refused")
    for entity in (f"application/pdf\n\n{user.address}\n", "multipart/signed; boundary=b\n\n--b\n\nHello\n--b--\n"):
        try:
            user.submit(f"From: {user.mask}\nContent-Type: {entity}")
            raise AssertionError(entity)
        except smtplib.SMTPDataError as error:
            assert b"masked address" in error.smtp_error


def scripts_answer_from_the_mask(server):
    user = User(server, "sieve")
    real = user.address
    for action in (f'vacation :from "Liddell <{real}>" :subject "{real} is away"', "reject", "ereject"):
        user.script(f'require ["vacation", "reject", "ereject"]; {action} "Grüße, write to {real}";')
        user.offer()
        user.expect_masked("write to")

    user.script(f'redirect "{FRIEND}";')
    user.offer()
    user.expect_masked("return-path: <>")

    user.script("keep;")
    server.shell("account", "leave", real, "--reply", f"{real} has left")
    user.offer()
    user.expect_masked("has left")


def reports_name_only_the_mask(server):
    user = User(server, "reports")
    user.submit(f"From: {user.mask}\n\nHello\n", "nobody@example.org")
    user.find(text="nobody@example.org")

    # Only submission offers reports of success, so a colleague asks for one, and forwards it.
    colleague = "postmaster@home.example"
    server.shell("sieve", "put", colleague, "main", "--activate", input=f'redirect "{FRIEND}";')
    with smtplib.SMTP_SSL("localhost", server.ports["submissions"], context=server.tls) as smtp:
        smtp.login(colleague, PASSWORD)
        smtp.sendmail(colleague, user.mask, "\nHello\n", rcpt_options=["NOTIFY=SUCCESS"])
    user.expect_masked("action: delivered")

    # The message passes the check at RCPT, and then does not fit.
    size = server.shell("account", "show", user.address)["size"]
    server.shell("account", "limit", user.address, "--size", f"{size + 300}B")
    user.offer()
    until("it is deferred", lambda: "quota" in str(server.shell("queue", "list")), 30)
    server.shell("queue", "bounce", "--recipient", user.mask)
    user.expect_masked("action: failed")

    for words in (
        ["account", "limit", user.address, "--messages=1"],
        ["account", "suspend", user.address, "--refuse-mail"],
        ["mask", "block", user.address, user.mask],
    ):
        server.shell(*words)
        try:
            user.offer()
            raise AssertionError(words)
        except smtplib.SMTPRecipientsRefused as error:
            assert SECRET not in str(error)


def invitations_are_answered_from_the_mask(server):
    user = User(server, "calendar")
    for attendee in (user.mask, FRIEND):
        id = user.receive(
            "Content-Type: text/calendar; method=REQUEST\n\nBEGIN:VCALENDAR\nVERSION:2.0\nPRODID:shop\nMETHOD:REQUEST\nBEGIN:VEVENT\n"
            f"UID:{attendee}\nDTSTAMP:20260101T000000Z\nDTSTART:20900101T100000Z\nSUMMARY:Fitting\n"
            f"ORGANIZER:mailto:{SHOP}\nATTENDEE;RSVP=TRUE:mailto:{attendee}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
        for status in ("tentative", "accepted"):
            answer = user.jmap.call("Email/answerInvitation", id=id, status=status, comment=f"Yours,\n{user.address}")
            assert status in answer["invitation"].values(), answer
            user.expect_masked(f"partstat={status}")

    first, second = server.shell("event", "list", user.address, "--start=2090-01-01", "--end=2090-01-02")
    assert first["answer"] == second["answer"] == "accepted"
    server.shell("event", "delete", user.address, first["id"])
    user.expect_masked("partstat=declined")


def jmap_sends_and_unsubscribes_from_the_mask(server):
    user = User(server, "jmap")
    jmap = user.jmap
    jmap.call("Email/unsubscribe", id=user.receive(f"List-Unsubscribe: <mailto:{SHOP}>\n\nHello\n"))
    user.expect_masked("unsubscribe")

    identities = jmap.call("Identity/set", create={"own": {"email": user.mask}, "other": {"email": User(server, "other").mask}})
    assert identities["notCreated"]["other"]["type"] == "forbiddenFrom"
    [drafts] = jmap.call("Mailbox/query", filter={"role": "drafts"})["ids"]
    draft = {"mailboxIds": {drafts: True}, "from": [{"email": user.mask}], "to": [{"email": SHOP}], "replyTo": [{"email": user.address}]}
    id = jmap.call("Email/set", create={"a": draft})["created"]["a"]["id"]
    jmap.call("EmailSubmission/set", create={"a": {"identityId": identities["created"]["own"]["id"], "emailId": id}})
    user.expect_masked("reply-to")


def jmapc_manages_masks(server):
    import jmapc
    from jmapc.fastmail import MaskedEmail, MaskedEmailGet, MaskedEmailSet, MaskedEmailState

    user = User(server, "jmapc")
    token = server.shell("token", "add", "jmapc", "--account", user.address, "--scope=masks:write")["token"]
    client = jmapc.Client.create_with_api_token(f"localhost:{server.ports['https']}", token)
    new = MaskedEmail(for_domain="https://example.org", description="Shoes", email_prefix="shoes")
    made = client.request(MaskedEmailSet(create={"a": new})).created["a"]
    assert made.email.startswith("shoes.") and made.state == MaskedEmailState.PENDING

    user.mask = made.email
    user.receive()
    [found] = client.request(MaskedEmailGet(ids=[made.id])).data
    assert found.state == MaskedEmailState.ENABLED and found.last_message_at
    client.request(MaskedEmailSet(update={made.id: {"state": "disabled"}}))
    assert server.shell("mask", "show", user.address, made.email)["blocked"]
    assert client.request(MaskedEmailSet(destroy=[made.id])).destroyed == [made.id]
    assert client.request(jmapc.methods.MailboxGet(ids=None)).type == "forbidden"


def a_backup_has_the_masks(server):
    user = User(server, "backup")
    user.receive()
    backup, restored = server.data.parent / "backup", server.data.parent / "restored"
    server.shell("backup", backup)
    subprocess.run([server.program, "restore", backup, "--data", restored], check=True, capture_output=True)
    assert SHOP in subprocess.check_output([server.program, "mask", "senders", user.address, user.mask, "--data", restored], text=True)

    server.shell("account", "delete", user.address)
    server.shell("account", "purge", user.address)
    server.shell("restore", backup, "--account", user.address)
    user.jmap.refresh()
    user.receive()


CHECKS = [
    a_reply_is_masked_in_every_field_and_encoding,
    a_program_that_knows_no_masks_answers_from_the_mask,
    a_sender_cannot_make_a_reply_lose_its_mask,
    a_delegate_answers_from_the_mask,
    each_mask_sends_its_own_vacation_reply,
    what_cannot_be_masked_is_refused,
    scripts_answer_from_the_mask,
    reports_name_only_the_mask,
    invitations_are_answered_from_the_mask,
    jmap_sends_and_unsubscribes_from_the_mask,
    jmapc_manages_masks,
    a_backup_has_the_masks,
]


def main(stack):
    postfix = Postfix(stack.enter_context(tempfile.TemporaryDirectory()), [SHOP, FRIEND], settings=POSTFIX)
    stack.callback(postfix.end)
    maildir = postfix.directory / "mail"
    maildir.mkdir()
    shutil.chown(maildir, 65534)

    settings = [f'routes."example.org".{it}' for it in ("host=127.0.0.1", f"port={postfix.port}", "tls=none")]
    # Only a proven sender gets bounces and vacation replies.
    spf = {("example.org", TXT): [strings("v=spf1 ip4:192.0.2.1 -all")]}
    settings += [f"outbound.dns={serve_dns(lambda name, kind: spf.get((name, kind), []))}", "listeners.mx.xclient_from=127.0.0.0/8"]
    settings += ["listeners.https.protocol=web", "auth.argon2_memory=1MiB", "auth.scram_iterations=4096"]
    directory = stack.enter_context(tempfile.TemporaryDirectory())
    server = Server(sys.argv[1], directory, ["postmaster@home.example"], *settings, listeners=("mx", "pop3", "https"))
    stack.callback(server.end)
    server.maildir = maildir
    os.environ["REQUESTS_CA_BUNDLE"] = str(server.data / "development-certificate.pem")
    os.environ["no_proxy"] = "localhost,127.0.0.1"
    return run_checks([globals()[name] for name in sys.argv[2:]] or CHECKS, server)


with contextlib.ExitStack() as stack:
    sys.exit(main(stack))
