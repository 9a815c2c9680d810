#!/usr/bin/env python3
"""No answer to generated mail for a mask shows its owner, in any protocol: tests/interop/outbound/mask_property.py PROGRAM [ROUNDS]

Each round makes up a message, and answers it in one way. The message may list guesses of the owner, one right and one wrong, and
a twin of it may go to the real address. The answer must be refused, or else it

- comes from the mask,
- has neither the name nor an address of the owner, apart from a guess that comes back unchanged in an automatic reply or as an id,
- treats the right guess and the wrong one alike.

An answer to a message without guesses and without a twin must not be refused.
"""

import base64
import collections
import contextlib
import email
import email.utils
import pathlib
import quopri
import random
import sys
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from answer_site import COLLEAGUE, FRIEND, NUMBERS, SECRET, SHOP, Mail, Refused, Site, User, crlf, decoded, invitation, meeting
from jmap import MethodError
from server import SEED, run_checks

ROUNDS = int(sys.argv[2]) if len(sys.argv) > 2 else 200
# A new owner now and then keeps each within the limits for sending.
ROUNDS_PER_OWNER = 20


def own_address(user):
    local = user.address.split("@")[0]
    spellings = [user.address, user.address.upper(), user.alias, f"{local}+x@home.example", f"{local}-x@home.example"]
    return random.choice([*spellings, f"garage@{user.domain}"])


class Case:
    """A message of the shop to the mask, which has arrived."""

    def __init__(self, user, way):
        self.user, self.uid = user, f"uid{next(NUMBERS)}"
        self.right = own_address(user)
        self.guesses = random.sample([self.right, COLLEAGUE], 2) if random.random() < 0.5 else []
        self.has_twin = way not in SIEVE_WAYS and random.random() < 0.15

        fields = self.header_fields()
        if way is by_unsubscribing:
            fields["List_Unsubscribe"] = f"<mailto:{SHOP}?subject={urllib.parse.quote(self.somewhere('Stop'))}>"
        rest = self.calendar() if way in INVITATION_WAYS else "\n" + self.somewhere("Dear customer")
        if self.has_twin:
            user.receive(user.address, **fields)

        to = random.choice([user.mask, user.mask.upper(), user.mask.replace("@", "-x@")])
        # A rejected message is kept nowhere.
        self.mail = Mail(user.offer(to, rest, **fields), None) if way is by_rejection else user.receive(to, rest, **fields)

    def somewhere(self, text):
        """A text, which has the guesses at times."""
        return " ".join([text, *self.guesses]) if random.random() < 0.4 else text

    def header_fields(self):
        number = next(NUMBERS)
        ids = [f"<{number}@shop.example>"] * 4 + [f"{number}@shop.example", f"<{number}.a@\n shop.example>", None]
        fields = {
            "From": random.choice([SHOP, "News <news@shop.example>"]),
            "To": self.user.mask,
            "Subject": self.somewhere(random.choice(["Order", "Re: Order", "Note: Order", "=?utf-8?Q?Gr=C3=BC=C3=9Fe?="])) + f" {number}",
            "Message_ID": random.choice(ids),
        }
        for name in ("Cc", "Reply_To", "Disposition_Notification_To", "Delivered_To", "X_Original_To"):
            if self.guesses and random.random() < 0.3:
                fields[name] = ", ".join([SHOP, *self.guesses])
        if self.guesses and random.random() < 0.2:
            fields["References"] = " ".join(f"<{it}>" for it in self.guesses)
        return fields

    def calendar(self):
        self.attendees = self.guesses + random.choice([[self.user.mask], [self.user.mask, FRIEND], [FRIEND]])
        random.shuffle(self.attendees)
        self.texts = [f"{name}:{self.somewhere('Fitting')}" for name in ("SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT")]
        return invitation(self.uid, self.attendees, *self.texts)

    def references(self):
        """The fields by which a mail program ties an answer to the message."""
        header = self.mail.header
        fields = f"Subject: {random.choice(['Re', 'AW', 'Fwd'])}: {header['Subject']}\n"
        if id := header["Message-ID"] and "".join(header["Message-ID"].split()):
            parent, chain = f"In-Reply-To: {id}\n", f"References: {header['References'] or ''} {id}\n"
            fields += random.choice([parent, chain, parent + chain])
        return fields

    def recipients(self, to_all):
        """A mail program leaves out the addresses that it knows as the user's."""
        header = self.mail.header
        fields = [header["Reply-To"] or header["From"], *([header["Cc"] or ""] if to_all else [])]
        found = [address for _, address in email.utils.getaddresses(fields) if address and address != self.user.address]
        return list(dict.fromkeys(found))

    def body(self):
        """The last header fields and the body of an answer, with the user's address in a signature."""
        user = self.user
        quote = "> " + self.mail.text.partition("\n\n")[2] if random.random() < 0.7 else ""
        text = f"Thanks\n{quote}\n-- \n{own_address(user)}\n"
        personal = [f"Reply-To: Liddell <{own_address(user)}>\n", "Organization: Liddell\n", f"Return-Receipt-To: Liddell <{user.alias}>\n"]
        html = f'<p>{text}</p><a href="mailto:{own_address(user).replace("@", random.choice(["@", "%40", "&#64;"]))}">Write</a>\n'

        fields = "".join(random.sample(personal, random.randrange(3))) + f"Message-ID: <{next(NUMBERS)}.{user.address}>\n"
        return fields + random.choice([
            f"\n{text}",
            f"Content-Transfer-Encoding: base64\n\n{base64.encodebytes(text.encode()).decode()}",
            f"Content-Transfer-Encoding: quoted-printable\n\n{quopri.encodestring(text.encode()).decode()}",
            f"Content-Type: text/html\n\n{html}",
        ])

    def reply(self):
        """The text and the recipients of a reply, perhaps to another address than the sender's."""
        to = self.recipients(random.random() < 0.3)
        if random.random() < 0.3:
            # Without a Message-ID, nothing ties a message for another site to the original.
            to = [random.choice(["support@shop.example", FRIEND if self.mail.header["Message-ID"] else SHOP])]
        return f"To: {', '.join(to)}\n{self.references()}{self.body()}", to


def by_smtp(case):
    case.user.submit(*case.reply(), author=random.choice([case.user.address, case.user.alias, case.user.mask]))


def by_jmap(case):
    case.user.submit_by_jmap(*case.reply())


def in_the_app(case):
    case.user.answer_in_app(case.mail, *case.reply())


def by_rest(case):
    user, (text, _) = case.user, case.reply()
    path = f"/api/v1/accounts/{user.address}/raw-messages"
    token = user.site.shell("token", "add", f"t{next(NUMBERS)}", "--account", user.address, "--scope=mail:send", "--expires=1d")["token"]
    fields = {"Authorization": f"Bearer {token}", "Content-Type": "message/rfc822"}
    status, _, answer = user.jmap.http("POST", path, crlf(text), fields)
    if status >= 300:
        raise Refused(answer)


def on_the_phone(case):
    case.user.answer_on_phone(case.mail, case.reply()[0], random.choice(["SendMail", "SmartReply", "SmartForward"]))


def as_attachment(case):
    [found] = case.user.jmap.call("Email/get", ids=[case.mail.id], properties=["blobId"])["list"]
    stored = case.user.jmap.download(found["blobId"]).decode()
    case.user.submit(f"Subject: Fwd: {case.mail.header['Subject']}\nContent-Type: message/rfc822\n\n{stored}")


def with_a_receipt(case):
    user, header = case.user, case.mail.header
    original = f"Original-Message-ID: {header['Message-ID']}\n" if header["Message-ID"] else ""
    user.submit(
        f"Subject: Read: {header['Subject']}\nContent-Type: multipart/report; boundary=b\n\n--b\n\nShown to {user.address}\n"
        f"--b\nContent-Type: message/disposition-notification\n\nFinal-Recipient: rfc822;{user.address}\n{original}--b--\n"
    )


def by_unsubscribing(case):
    case.user.jmap.call("Email/unsubscribe", id=case.mail.id)


def by_vacation(_):
    """The script has answered at the delivery."""


def by_rejection(_):
    """The script has answered at the delivery."""


def by_redirect(_):
    """The script has forwarded the message at the delivery."""


def invitation_in_the_app(case):
    case.user.jmap.call("Email/answerInvitation", id=case.mail.id, status="accepted", comment=f"Yours, {own_address(case.user)}")


def invitation_on_the_phone(case):
    phone, inbox, item = case.user.phone_with(case.mail)
    request = f"<UserResponse>1</UserResponse><CollectionId>{inbox}</CollectionId><RequestId>{item}</RequestId><SendResponse/>"
    answer = phone.command("MeetingResponse", f"<MeetingResponse><Request>{request}</Request></MeetingResponse>")
    assert answer.findtext(".//Status") == "1"


def invitation_by_caldav(case):
    user = case.user
    own = f"ATTENDEE;CN=Alice Liddell;PARTSTAT=ACCEPTED:mailto:{user.address}"
    event = meeting(case.uid, [it for it in case.attendees if it != user.address] + [own], *case.texts, method=None)

    # The server has entered the invitation if the user has written to the shop before.
    stored = [path for path in user.dav.find(user.dav.calendar, "d:getetag", 1).texts("d:href") if path.endswith(".ics")]
    found = [path for path in stored if f"UID:{case.uid}\r" in user.dav("GET", path).text]
    answer = user.dav("PUT", found[0] if found else f"{user.dav.calendar}{case.uid}.ics", event)
    assert answer.status < 300, answer.text


def invitation_by_smtp(case):
    answer = meeting(case.uid, [f"ATTENDEE;PARTSTAT=ACCEPTED:mailto:{case.user.address}"], *case.texts, method="REPLY")
    case.user.submit(f"Subject: Accepted\nContent-Type: text/calendar; method=REPLY\n\n{answer}")


MAIL_WAYS = [by_smtp, by_smtp, by_jmap, in_the_app, by_rest, on_the_phone, as_attachment, with_a_receipt, by_unsubscribing]
SIEVE_WAYS = [by_vacation, by_rejection, by_redirect]
INVITATION_WAYS = [invitation_in_the_app, invitation_on_the_phone, invitation_by_caldav, invitation_by_smtp]


def script_for(user, way):
    text = f"Write to {own_address(user)}"
    actions = {
        by_vacation: f'vacation :seconds 0 :from "Liddell <{user.address}>" :addresses "{user.alias}" "{text}"',
        by_rejection: f'{random.choice(["reject", "ereject"])} "{text}"',
        by_redirect: f'redirect :copy "{FRIEND}"',
    }
    return f'require ["vacation-seconds", "copy", "reject", "ereject"]; {actions.get(way, "keep")};'


def play(user, way):
    """Whether the answer has left."""
    user.script(script_for(user, way))
    case = Case(user, way)
    try:
        way(case)
    except (Refused, MethodError) as error:
        assert case.guesses or case.has_twin, f"{error}\n{case.mail.text}"
        return False

    return_path, raw = user.site.next_sent()
    text = decoded(raw)
    context = f"{case.mail.text}\n----\n{raw.decode()}"
    author = email.utils.parseaddr(email.message_from_bytes(raw)["From"])[1]
    assert return_path in (user.mask, "") and (author == user.mask or way is by_redirect), context

    if case.guesses:
        assert (case.right.lower() in text) == (COLLEAGUE in text), context
        if way in SIEVE_WAYS:
            text = text.replace(case.right.lower(), "")
        elif case.mail.header["References"]:
            # Every id in the domain of a catch-all looks like an address of its owner, so such ids come back as they were written.
            text = text.replace(f"<garage@{user.domain}> ", "")
    assert SECRET not in text, context
    return True


def no_answer_shows_the_owner(site):
    ways = MAIL_WAYS + SIEVE_WAYS + INVITATION_WAYS
    sent = collections.Counter()
    for round in range(ROUNDS):
        if round % ROUNDS_PER_OWNER == 0:
            user = User(site)
        way = ways[round % len(ways)]
        try:
            sent[way.__name__] += play(user, way)
        except Exception as error:
            raise AssertionError(f"TEST_SEED={SEED}, round {round}, {way.__name__}") from error

    print(f"{sent.total()} of {ROUNDS} answers have left:", dict(sent))
    assert all(sent.values()) and not site.sink.taken


with contextlib.ExitStack() as stack:
    sys.exit(run_checks([no_answer_shows_the_owner], Site(sys.argv[1], stack)))
