"""A server whose users answer mail from a shop in each protocol. What leaves the server ends in a sink."""

import email
import email.policy
import email.utils
import imaplib
import itertools
import re
import smtplib
import tempfile

from eas import Phone
from jmap import Jmap
from lib.scripted_server import ScriptedServer
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, until
from webdav import Dav, lines

SHOP = "shop@shop.example"
FRIEND = "friend@friends.example"
COLLEAGUE = "bob@home.example"
# Every real address and name contains this word.
SECRET = "liddell"

NUMBERS = itertools.count(1)


class Refused(Exception):
    """The server has not taken an answer, for this reason."""


def decoded(raw):
    """A message as it is, and with its header fields and parts decoded and unfolded."""
    texts = [raw.decode("latin-1")]
    for part in email.message_from_bytes(raw, policy=email.policy.default).walk():
        texts += map(str, part.values())
        texts.append((part.get_payload(decode=True) or b"").decode("latin-1"))
    return re.sub(r"\r?\n[ \t]", "", "\n".join(texts)).lower()


def crlf(text):
    return text.replace("\r\n", "\n").replace("\n", "\r\n").encode()


def meeting(uid, attendees, *more, method="REQUEST", sequence=0):
    """An event of the shop. An attendee is an address, or a whole line."""
    people = [it if it.startswith("ATTENDEE") else f"ATTENDEE;RSVP=TRUE:mailto:{it}" for it in attendees]
    head = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:shop", *([f"METHOD:{method}"] if method else [])]
    event = [f"UID:{uid}", f"SEQUENCE:{sequence}", "DTSTAMP:20260101T000000Z", "DTSTART:20900101T100000Z", f"ORGANIZER:mailto:{SHOP}"]
    return lines(*head, "BEGIN:VEVENT", *event, *people, *more, "END:VEVENT", "END:VCALENDAR")


def invitation(uid, attendees, *more, **options):
    """The last header field and the body of a message with a meeting."""
    return "Content-Type: text/calendar; method=REQUEST\n\n" + meeting(uid, attendees, *more, **options)


class Site(Server):
    def __init__(self, program, stack):
        self.sink = ScriptedServer(extensions=())
        routes = itertools.product(("shop.example", "friends.example"), ("host=127.0.0.1", f"port={self.sink.port}", "tls=none"))
        settings = [f'routes."{domain}".{setting}' for domain, setting in routes]

        # Only a proven sender gets vacation replies.
        spf = {("shop.example", TXT): [strings("v=spf1 ip4:192.0.2.1 -all")]}
        settings += [f"outbound.dns={serve_dns(lambda name, kind: spf.get((name, kind), []))}", "listeners.mx.xclient_from=127.0.0.0/8"]
        settings += ["smtp.tag_separators=+-", "auth.argon2_memory=1MiB", "auth.scram_iterations=4096"]
        super().__init__(program, stack.enter_context(tempfile.TemporaryDirectory()), [COLLEAGUE], *settings)
        stack.callback(self.end)
        # Irregular mail must reach the inbox, too.
        self.shell("sender", "allow", "shop.example")

    def next_sent(self):
        """The return path and the text of the next message that has left."""
        until("a message leaves", lambda: self.sink.taken, 30)
        message = self.sink.taken.pop(0)
        return message.sender, message.text


class Mail:
    """A message that has arrived. `text` is what its sender wrote, and `id` its id in JMAP."""

    def __init__(self, text, id):
        self.text, self.id = text, id
        self.header = email.message_from_string(text)


class User:
    """An account with a name, an alias, a catch-all that it may answer from, and a mask."""

    def __init__(self, site):
        self.site, number = site, next(NUMBERS)
        self.address, self.alias = f"{SECRET}{number}@home.example", f"a.{SECRET}{number}@home.example"
        self.domain = f"{SECRET}{number}.example"
        site.shell("account", "add", self.address, "--name", "Alice Liddell", input=PASSWORD + "\n")
        site.shell("alias", "add", self.alias, self.address)
        site.shell("domain", "add", self.domain)
        site.shell("domain", "catch-all", self.domain, self.address)
        site.shell("account", "identity", "add", self.address, f"@{self.domain}")

        self.mask = self.new_mask()
        self.jmap, self.dav = Jmap(site.ports["web"], self.address), Dav(site, self.address)
        [self.drafts] = self.jmap.call("Mailbox/query", filter={"role": "drafts"})["ids"]

    def new_mask(self):
        return self.site.shell("mask", "add", self.address, "--for", "shop.example")["mask"]

    def offer(self, to, rest="\nHello\n", **fields):
        """The shop writes to addresses. `Message_ID` stands for Message-ID, and None leaves a field out. Returns the text."""
        number = next(NUMBERS)
        to = [to] if isinstance(to, str) else to
        usual = {"From": SHOP, "To": to[0], "Date": email.utils.formatdate(), "Subject": f"Order {number}"}
        header = usual | {"Message-ID": f"<{number}@shop.example>"} | {name.replace("_", "-"): it for name, it in fields.items()}
        text = "".join(f"{name}: {value}\n" for name, value in header.items() if value is not None) + rest

        with smtplib.SMTP("127.0.0.1", self.site.ports["mx"], "mx.shop.example") as smtp:
            # Clients on loopback are not checked.
            smtp.ehlo()
            smtp.docmd("XCLIENT ADDR=192.0.2.1")
            smtp.ehlo()
            smtp.sendmail(SHOP, to, crlf(text))
        return text

    def receive(self, to, rest="\nHello\n", account=None, **fields):
        """The same, and waits until the message is in the user's mail, or in that of a shared account."""
        mark = f"<mark{next(NUMBERS)}>"
        text = self.offer(to, rest, X_Mark=mark, **fields)
        query = {"accountId": account or self.jmap.account, "filter": {"header": ["X-Mark", mark]}}
        return Mail(text, until("the delivery", lambda: self.jmap.call("Email/query", **query)["ids"], 30)[0])

    def answer_from(self, mail, account=None):
        [found] = self.jmap.call("Email/get", accountId=account or self.jmap.account, ids=[mail.id], properties=["answerFrom"])["list"]
        return found["answerFrom"]["email"]

    def submit(self, text, to=SHOP, author=None):
        """As a mail program does that knows nothing of masks."""
        author = author or self.address
        with smtplib.SMTP_SSL("localhost", self.site.ports["submissions"], f"{SECRET}.laptop", context=self.site.tls) as smtp:
            smtp.login(self.address, PASSWORD)
            try:
                smtp.sendmail(author, to, crlf(f"From: Alice Liddell <{author}>\n{text}"))
            except smtplib.SMTPResponseException as error:
                raise Refused(error.smtp_error.decode()) from error

    def submit_by_jmap(self, text, to=SHOP, author=None, **properties):
        author = author or self.address
        blob = self.jmap.upload(crlf(f"From: Alice Liddell <{author}>\n{text}"))["blobId"]
        draft = self.jmap.call("Email/import", emails={"a": {"blobId": blob, "mailboxIds": {self.drafts: True}}})["created"]["a"]
        envelope = {"mailFrom": {"email": author}, "rcptTo": [{"email": it} for it in ([to] if isinstance(to, str) else to)]}

        submission = {"identityId": "I0", "emailId": draft["id"], "envelope": envelope, **properties}
        if refusal := self.jmap.call("EmailSubmission/set", create={"a": submission})["notCreated"]:
            raise Refused(refusal["a"]["description"])
        return Mail(text, draft["id"])

    def answer_in_app(self, mail, text, to=SHOP, account=None):
        answered = {"accountId": account or self.jmap.account, "id": mail.id}
        self.submit_by_jmap(text, to, self.answer_from(mail, account), answeredEmail=answered)

    def phone_with(self, mail):
        """A phone, and the folder and the item under which it knows the message."""
        phone = Phone(self.site.ports["web"], self.address, PASSWORD)
        phone.provision()
        inbox = phone.folder(2)
        with self.imap() as imap:
            [uids] = imap.uid("SEARCH", "HEADER", "X-Mark", f'"{mail.header["X-Mark"]}"')[1]
        return phone, inbox, f"{inbox}:{uids.split()[0].decode()}"

    def answer_on_phone(self, mail, text, command="SmartReply", author=None):
        phone, inbox, item = self.phone_with(mail)
        source = "" if command == "SendMail" else f"<Source><FolderId>{inbox}</FolderId><ItemId>{item}</ItemId></Source>"
        if status := phone.send(crlf(f"From: Alice Liddell <{author or self.address}>\n{text}"), command, more=source):
            raise Refused(status)

    def imap(self):
        imap = imaplib.IMAP4("127.0.0.1", self.site.ports["imap"])
        imap.login(self.address, PASSWORD)
        imap.select()
        return imap

    def script(self, text):
        self.site.shell("sieve", "put", self.address, "main", "--activate", input=text)
