#!/usr/bin/env python3
"""JMAP with clients that others wrote: jmap_clients.py PROGRAM [CHECK...].

Needs jmapc in PYTHONPATH and jmap-jam in NODE_PATH. The check `meli` runs only when it is named: see docs/start/clients.md.
"""

import email.message
import email.policy
import imaplib
import os
import pathlib
import smtplib
import subprocess
import sys
import tempfile

from server import PASSWORD, Server, run_checks, until

HERE = pathlib.Path(__file__).resolve().parent
SETTINGS = ["listeners.https.protocol=web", "auth.argon2_memory=1MiB", "auth.scram_iterations=4096"]


class User:
    """An account with a message from a friend, and IMAP to see what its client does."""

    def __init__(self, server, name):
        self.server, self.address, self.friend = server, f"{name}@example.org", f"friend-of-{name}@example.org"
        for address in (self.address, self.friend):
            server.shell("account", "add", address, input=PASSWORD + "\n")
        self.host = f"localhost:{server.ports['https']}"
        self.receive("Grüße")

    def receive(self, subject):
        message = email.message.EmailMessage(email.policy.SMTP)
        message["From"], message["To"], message["Subject"] = f"Zoë <{self.friend}>", self.address, subject
        message.set_content("We meet at the harbour.")
        message.add_attachment(b"the plan", maintype="application", subtype="pdf", filename="plan.pdf")
        with smtplib.SMTP_SSL("localhost", self.server.ports["submissions"], context=self.server.tls) as smtp:
            smtp.login(self.friend, PASSWORD)
            smtp.send_message(message)
        until("the delivery", lambda: any(it["Subject"] == subject for it in self.messages("INBOX")))

    def messages(self, mailbox, search="ALL", address=None):
        with imaplib.IMAP4_SSL("localhost", self.server.ports["imaps"], ssl_context=self.server.tls) as imap:
            imap.login(address or self.address, PASSWORD)
            imap.select(mailbox, readonly=True)
            answers = [imap.fetch(number, "BODY.PEEK[]")[1] for number in imap.search(None, search)[1][0].decode().split()]
        # The flags of a message that has just arrived may come first.
        found = [item[1] for answer in answers for item in answer if isinstance(item, tuple)]
        return [email.message_from_bytes(octets, policy=email.policy.SMTP) for octets in found]

    def sent(self):
        """The message that the friend gets."""
        return until("the answer", lambda: self.messages("INBOX", address=self.friend), 60)[0]


def jmap_jam(server):
    run_jam(User(server, "jam"), [f"--scope=mail:{it}" for it in ("read", "write", "send")])


def jmap_jam_with_named_folders(server):
    user = User(server, "jam-folders")
    run_jam(user, ["--folder=INBOX", "--folder=Drafts", "--folder=Sent", f"--send-from={user.address}"])


def run_jam(user, options):
    token = user.server.shell("token", "add", user.address.split("@")[0], "--account", user.address, "--expires=1d", *options)
    command = ["node", HERE / "jmap_jam.mjs", f"https://{user.host}/.well-known/jmap", token["token"], user.address]
    subprocess.run(command, check=True, timeout=120)
    assert [part.get_content() for part in user.sent().iter_attachments()] == ["the answer"]


def jmapc(server):
    import jmapc as j
    from jmapc import methods as m

    user = User(server, "jmapc")
    client = j.Client.create_with_password(user.host, user.address, PASSWORD)

    def ask(*calls):
        return [it.response for it in client.request(list(calls), raise_errors=True)]

    mailboxes, identities = ask(m.MailboxGet(ids=None), m.IdentityGet())
    role = {mailbox.role: mailbox.id for mailbox in mailboxes.data}
    wanted = j.EmailQueryFilterCondition(in_mailbox=role["inbox"], text="harbour")
    query = m.EmailQuery(filter=wanted, sort=[j.Comparator("receivedAt", is_ascending=False)])
    found, emails = ask(query, m.EmailGet(ids=j.Ref("/ids"), fetch_text_body_values=True))
    [first] = emails.data
    assert (first.subject, first.mail_from[0].name, first.body_values[first.text_body[0].part_id].value) == ("Grüße", "Zoë", "We meet at the harbour.\n")
    assert "<mark>harbour</mark>" in ask(m.SearchSnippetGet(ids=[first.id], filter=wanted))[0].data[0].preview
    file = server.data.parent / "plan.pdf"
    client.download_attachment(first.attachments[0], file)

    # The first event has the current states.
    events = client.events
    before = next(events).data.changed[client.account_id].email
    user.receive("Second")
    assert next(it for event in events if (it := event.data.changed[client.account_id].email)) != before
    changes, listed = ask(m.EmailChanges(since_state=emails.state), m.EmailQueryChanges(filter=wanted, sort=query.sort, since_query_state=found.query_state))
    assert len(changes.created) == 1 and changes.created == [it.id for it in listed.added]

    draft = j.Email(
        mailbox_ids={role["drafts"]: True},
        mail_from=[j.EmailAddress(email=user.address)],
        to=first.mail_from,
        subject="Re: Grüße",
        body_values={"text": j.EmailBodyValue(value="Agreed.")},
        text_body=[j.EmailBodyPart(part_id="text", type="text/plain")],
        attachments=[j.EmailBodyPart(blob_id=client.upload_blob(file).id, type="application/pdf", name="plan.pdf")],
    )
    submission = j.EmailSubmission(email_id="#draft", identity_id=identities.data[0].id)
    ask(
        m.MailboxSet(create={"box": j.Mailbox(name="Plans")}),
        m.EmailSet(create={"draft": draft}, update={first.id: {"mailboxIds": {"#box": True}, "keywords/$seen": True}}),
        m.EmailSubmissionSet(create={"it": submission}, on_success_destroy_email=["#it"]),
    )
    assert [part.get_content() for part in user.sent().iter_attachments()] == [b"the plan"]
    assert len(user.messages("Plans", "SEEN")) == 1 and not user.messages("Drafts")


def jmapc_read_only(server):
    import jmapc as j
    from jmapc import methods as m

    user = User(server, "jmapc-reader")
    added = server.shell("account", "app-password", "add", user.address, "reader", "--read-only", "--folder=INBOX")
    client = j.Client.create_with_password(user.host, user.address, added["app_password"])

    calls = [m.MailboxGet(ids=None), m.IdentityGet(), m.EmailQuery(), m.EmailGet(ids=j.Ref("/ids"))]
    mailboxes, identities, _, emails = (it.response for it in client.request(calls, raise_errors=True))
    [first] = emails.data
    assert ([it.role for it in mailboxes.data], identities.data, first.subject) == (["inbox"], [], "Grüße")
    file = server.data.parent / "read-only.pdf"
    client.download_attachment(first.attachments[0], file)
    assert file.read_bytes() == b"the plan"

    events = client.events
    before = next(events).data.changed[client.account_id].email
    user.receive("Second")
    assert next(it for event in events if (it := event.data.changed[client.account_id].email)) != before
    assert client.request(m.EmailSet(update={first.id: {"keywords/$seen": True}})).type == "forbidden"
    assert not user.messages("INBOX", "SEEN")


def meli(server):
    import jmap_meli

    jmap_meli.run(User(server, "meli"))


names = sys.argv[2:] or ["jmap_jam", "jmap_jam_with_named_folders", "jmapc", "jmapc_read_only"]
with tempfile.TemporaryDirectory() as directory:
    server = Server(sys.argv[1], directory, ["postmaster@example.org"], *SETTINGS, listeners=("mx", "pop3", "https"))
    for name in ("REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"):
        os.environ[name] = str(server.data / "development-certificate.pem")
    os.environ["no_proxy"] = "localhost,127.0.0.1"
    try:
        code = run_checks([globals()[name] for name in names], server)
    finally:
        server.end()
sys.exit(code)
