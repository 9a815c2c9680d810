"""Attacks on IMAP and POP3, most of them by a user who has logged in."""

import zlib

import honest
from client import CLOSED, attack, attacks, literal

# Commands with their replies.
COMMANDS = [
    ("imap: literals of 4 GiB", {"CREATE {4294967296}": "BAD .TOOBIG", "APPEND INBOX {4294967296}": "NO .TOOBIG"}),
    ("imap: parentheses", {"FETCH 1 " + "(" * 100_000: "BAD .TOOBIG", "SEARCH " + "(" * 60_000: "BAD .LIMIT"}),
    ("imap: a pattern that backtracks", {"CREATE " + "a" * 500: "OK", f'LIST "" "{"*a" * 400}b"': "OK"}),
    ("imap: names", {f'CREATE "{name}"': "NO .CANNOT" for name in ("../../etc", "&AC4ALg-/a", "&AA0ACg-", "&2AA-", "a/" * 99)}),
    ("imap: huge sets", {"UID FETCH " + "1:4294967295," * 4000 + "1 FLAGS": "OK"}),
    ("imap: another tenant", {f'SELECT "Other Users/{honest.USER}/INBOX"': "NO .NONEXISTENT", f"SETACL INBOX {honest.USER} lr": "NO"}),
]


@attacks(COMMANDS)
def commands(client, replies):
    imap = client.imap()
    for command, reply in replies.items():
        imap.imap(command, reply)


def append(text):
    return "APPEND INBOX " + literal(text)


MANY_FIELDS = append("aaaa:\n" * 170_000 + "\n")
DEEP_NAMES = [f"SUBSCRIBE {number:0440}" + "/a" * 31 for number in range(500)]
ENTRIES = " ".join(f'/private/{number:0240} ""' for number in range(64))
METADATA = [command for number in range(100) for command in (f"CREATE {number}", f"SETMETADATA {number} ({ENTRIES})")]
REFERENCES = append("Subject: " + "Re: " * 900 + "\r\nReferences:" + "".join(f" <{number}@a>" for number in range(1000)) + "\r\n\r\n")

# Commands that prepare the account, and one that many connections then send.
EXPENSIVE = [
    ("imap: many names in many fields", [MANY_FIELDS], f"FETCH 1 BODY.PEEK[HEADER.FIELDS ({' '.join(map(str, range(1000, 1250)))})]"),
    ("imap: many keys in many fields", [MANY_FIELDS], "SEARCH" + " NOT HEADER aaaa x" * 64),
    ("imap: sizes of a large part", [append("\r\n" + "a" * 4_000_000)], f"FETCH 1 ({' '.join(f'BINARY.PEEK[1]<{3_999_000 + at}.1>' for at in range(20))})"),
    ("imap: THREAD", [REFERENCES] + ["COPY 1:* INBOX"] * 7, "THREAD REFERENCES UTF-8 ALL"),
    ("imap: SORT", [REFERENCES] + ["COPY 1:* INBOX"] * 7, "SORT (SUBJECT FROM DATE) UTF-8 TEXT re"),
    ("imap: LIST of deep names", DEEP_NAMES, 'LIST (SUBSCRIBED RECURSIVEMATCH) "" *'),
    ("imap: NOTIFY of much metadata", METADATA, "NOTIFY SET (personal (MailboxMetadataChange))", "OK|NO .NOTIFICATIONOVERFLOW"),
]


@attacks(EXPENSIVE)
def expensive(client, preparation, command, reply="OK"):
    first = client.imap()
    for step in preparation:
        first.imap(step)
    sessions = [client.imap() for _ in range(client.crowd)]
    for session in sessions:
        session.send(f"tag {command}\r\n")
    # Meanwhile the server holds the replies for the others.
    for session in sessions:
        session.expect(f"tag ({reply})", skip="(?!tag )")


@attack("imap: a decompression bomb")
def compress(client):
    imap, deflater, inflater = client.imap(), zlib.compressobj(wbits=-15), zlib.decompressobj(wbits=-15)
    imap.imap("COMPRESS DEFLATE")
    imap.socket.sendall(deflater.compress(b"a " + b"x" * 50_000_000 + b"\r\nb LOGOUT\r\n") + deflater.flush(zlib.Z_SYNC_FLUSH))
    assert b"a BAD [TOOBIG]" in inflater.decompress(imap.input.read())
    return "BAD [TOOBIG]"


@attacks([(f"{listener}: garbage before the log-in", listener) for listener in ("imap", "pop3", "sieve")])
def garbage(client, listener):
    client.connect(listener).ask("\xff\0 {\r\n" * 1000, CLOSED, skip="")


# The listener, its STARTTLS, a command that follows it in the same packet, and one under TLS with its reply.
UPGRADES = [
    ("5 IMAP commands from before STARTTLS", "imap", "tag STARTTLS", "evil NOOP", "tag NOOP", "tag OK"),
    ("5 POP3 commands from before STLS", "pop3", "STLS", "USER alice@example.org", "PASS secret", "-ERR"),
]


@attacks(UPGRADES)
def starttls(client, listener, upgrade, injected, command, reply):
    peer = client.connect(listener)
    peer.line()
    peer.ask(f"{upgrade}\r\n{injected}", r"(tag |\+)OK")
    peer.start_tls(client.server.tls)
    peer.ask(command, reply)
    return "discarded"
