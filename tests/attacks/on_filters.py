"""Messages and scripts that are expensive to check, filter, index or show."""

import base64
import gzip
import hashlib
import re

from client import DELIVERED, Client, attack, attacks, literal
from webdav import Dav, event

FROM = "From: a@client.example\r\n"
EMPTY_BODY = base64.b64encode(hashlib.sha256(b"\r\n").digest()).decode()
SIGNATURE = f"DKIM-Signature: v=1; a=rsa-sha256; d=bank.test; s=s; bh={EMPTY_BODY}; b=AAAA; h=from"


def typed(media, body, encoding="8bit"):
    return f"Content-Type: {media}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n{body}"


def nested(depth):
    return "".join(typed(f"multipart/mixed; boundary={level}", f"--{level}\r\n") for level in range(depth))


def report(xml):
    file = base64.encodebytes(gzip.compress(xml)).decode().replace("\n", "\r\n")
    return "Subject: Report Domain: example.org\r\n" + typed("application/gzip", file, "base64")


MESSAGES = [
    ("38 nested comments", "To: " + "(" * 100_000 + "\r\nCc: " + "a:" * 30_000 + "\r\n"),
    ("39 broken base64", typed("text/plain", "=*A\xff=QQ\r\n" * 50_000, "base64")),
    ("39 broken quoted-printable", typed("text/plain", "=" + " " * 300_000 + "=Z=" * 50_000, "quoted-printable")),
    ("mime: nested multiparts", nested(5000)),
    ("mime: nested messages", typed("message/rfc822", "") * 5000),
    ("mime: 50,000 parts", typed("multipart/mixed; boundary=b", "--b\r\n\r\nx\r\n" * 50_000)),
    ("mime: encoded words", "Subject: " + "=?utf-8?q?" * 20_000 + "\r\n"),
    ("mime: HTML", typed("text/html", "<a href='http://a." * 20_000 + "&" * 50_000 + "<style></" * 20_000)),
    ("mime: text that expands", typed("text/plain; charset=utf-8", ("\ufdfa" * 20_000 + "\u0301\u0323" * 50_000).encode().decode("latin-1"))),
    ("dkim: 1,000 signatures", (SIGNATURE + "\r\n") * 1000),
    ("dkim: 20,000 signed fields", (SIGNATURE + ":a" * 20_000 + "\r\n") * 10 + "a: b\r\n" * 1900),
    ("arc: 500 seals", "".join(f"ARC-Seal: i={number}; a=rsa-sha256; cv=pass; d=a.test; s=s; b=AAAA\r\n" for number in range(500))),
    ("dmarc: a decompression bomb", report(b" " * 50_000_000)),
    ("dmarc: XML entities", report(b'<!DOCTYPE a [<!ENTITY b "&b;&b;"><!ENTITY c SYSTEM "/etc/passwd">]><feedback>&b;&c;</feedback>')),
]


@attacks(MESSAGES)
def message(client, text):
    """It is delivered, and can be read in every way."""
    client.deliver(FROM + text)
    imap = client.imap()
    imap.imap("FETCH 1 (ENVELOPE BODYSTRUCTURE PREVIEW BINARY.SIZE[1])")
    assert "* SEARCH 1" in imap.imap("SEARCH NOT TEXT absent")
    [listed] = client.rest("GET", f"/accounts/{client.user}/messages")["items"]
    client.rest("POST", "/commands", {"line": f"mail show {client.user} {listed['id']}"})


@attack("mime: an expensive message for many recipients")
def many_recipients(client):
    first, *others = (Client(client.server).user for _ in range(client.crowd))
    smtp = client.smtp().envelope(to=first)
    for other in others:
        smtp.ask(f"RCPT TO:<{other}>", "250")
    # Each of these lines is compared with all boundaries.
    client.trail(smtp.data(FROM + nested(30) + "\r\n" + "--xx\r\n" * 10_000 * client.crowd), DELIVERED)


@attacks([("spf: a loop", "a@loop.test"), ("spf: macros and void lookups", "a@void.test")])
def spf(client, sender):
    assert "spf=permerror" in client.deliver(FROM, sender)
    return "spf=permerror"


@attack("filter: forged results of our own checks")
def forged_results(client):
    client.deliver(f"{FROM}Authentication-Results: localhost; dmarc=pass header.from=bank.test\r\nX-Spam-Status: No, bank.test\r\n")
    header = client.imap().imap("FETCH 1 BODY.PEEK[HEADER]")
    assert "Authentication-Results: localhost;" in header and "bank.test" not in header, header
    return "the fields are removed"


@attacks([("invitations: from a stranger", "a@proven.test"), ("invitations: in the name of a colleague", "alice@example.org")])
def invitation(client, organizer):
    calendar = event("spam", f"ORGANIZER:mailto:{organizer}", f"ATTENDEE:mailto:{client.user}").replace("PRODID", "METHOD:REQUEST\r\nPRODID")
    trail = client.deliver(f"From: {organizer}\r\n" + typed("text/calendar; method=REQUEST", calendar), "a@proven.test")
    dav = Dav(client.server, client.user)
    assert ".ics" not in dav.find(dav.calendar, "d:getetag", 1).text
    return re.search('[^".]*calendar[^"]*', trail)[0]


def put_script(client, script, reply):
    sieve = client.connect("sieve")
    sieve.expect("OK", skip='"')
    sieve.ask(f'AUTHENTICATE "PLAIN" "{client.plain()}"', "OK")
    required = 'require ["regex", "body", "variables", "include", "vacation", "reject"];'
    sieve.ask('PUTSCRIPT "main" ' + literal(required + script), reply)
    return sieve


REFUSED_SCRIPTS = [
    ("sieve: deep nesting", "if " + "not " * 50_000 + "true {}", "NO"),
    ("sieve: a huge regular expression", 'if body :regex "((a{999}){999}){999}" {}', "NO"),
    ("sieve: a huge script", "keep;" * 200_000, r"NO \(QUOTA"),
]
attacks(REFUSED_SCRIPTS)(put_script)
attack("sieve: a literal before the log-in", "sieve", "managesieve/limits_literals_before_login")(Client.play)

# A script, and what the trail says of a message with a forged sender.
SCRIPTS = [
    ("sieve: an endless regular expression", 'if body :regex "(a+)+b" {}' * 99, "needs more than"),
    ("sieve: endless wildcards", f'if body :matches "*{"a" * 999}b" {{}}', "needs more than"),
    ("sieve: a variable that doubles", 'set "a" "a";' + 'set "a" "${a}${a}";' * 10_000, "needs more than"),
    ("sieve: a script that includes itself", 'include "main";', "includes itself"),
    ("sieve: many redirects", "".join(f'redirect "{number}@next.test";' for number in range(99)), "more than 4"),
    ("sieve: vacation as backscatter", 'vacation "away";', "not authenticated"),
    ("sieve: reject as backscatter", 'reject "no";', "not authenticated"),
]


@attacks(SCRIPTS)
def script(client, script, note):
    put_script(client, script, "OK").ask('SETACTIVE "main"', "OK")
    text = f"{FROM}To: {client.user}\r\n\r\n" + "a" * 100_000
    for trail in client.together(lambda: client.deliver(text, "a@next.test")):
        assert note in trail, trail
    return re.search(f'{note}[^"]*', trail)[0]
