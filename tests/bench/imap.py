"""Reading mail over IMAP and POP3. Messages have 4 KiB."""

import random
import statistics
import time

from servers import USERS, Connection, milliseconds, percentile

random.seed(1)
WORDS = ["".join(random.choices("etaoinshrdlucmfwyp", k=random.randint(3, 10))) for _ in range(20_000)]
THUNDERBIRD = "From To Cc Bcc Subject Date Message-ID Priority X-Priority References Newsgroups In-Reply-To Content-Type Reply-To"
# APPEND comes last, so that all servers have the same messages for the others.
COMMANDS = [
    ("LOGIN, LOGOUT", "login", [20]),
    ("LOGIN, SELECT", "select", [20]),
    ("FETCH BODY[] one by one", "fetch", [1, 20]),
    ("messages of FETCH 1:* BODY[]", "fetchall", [4]),
    ("STORE", "store", [1, 20]),
    ("APPEND", "append", [1, 20]),
]


class Session(Connection):
    def __init__(self, server, user=0, tls=False):
        super().__init__(server.ports["imap"])
        self.until(rb"\* OK")
        if tls:
            self.ask("STARTTLS")
            self.start_tls()
        self.ask(f"LOGIN {USERS[user % len(USERS)]} {server.password}")

    def ask(self, command):
        end = self.exchange(f"A1 {command}", b"A1 ")
        assert b"A1 OK" in end, end

    def fill(self, mailbox, count):
        for first in range(0, count, 50):
            self.ask(f"APPEND {mailbox} " + " ".join(map(literal, range(first, min(count, first + 50)))))

    def idle(self):
        self.ask("SELECT INBOX")
        self.exchange("A1 IDLE", rb"\+")
        return self

    def wait_for_mail(self):
        self.until(rb"\* \d+ EXISTS")


def message(number):
    lines = [" ".join(random.choices(WORDS, k=9)) for _ in range(70)]
    text = f"From: Sender <s{number % 99}@example.net>\r\nTo: u0@bench.test\r\nMessage-ID: <{number}@example.net>\r\n"
    text += f"Date: Mon, 1 Jan 2024 12:00:00 +0000\r\nSubject: {lines.pop()}\r\n\r\n" + "\r\n".join(lines)
    return f"{text[:4094]}\r\n"


def literal(number):
    return f"{{4096+}}\r\n{message(number)}"


def commands(server):
    def rate(protocol, options):
        server.settle()
        return server.load(protocol, protocol, f"-A u%d@bench.test:{server.password} {options}").result()["rate"]

    rate("imap", "-o append -s 20 -n 4000")
    if "pop3" in server.ports:
        yield "POP3 RETR, sessions: 20, per second", rate("pop3", "-s 20 -D 1")
    for name, operation, counts in COMMANDS:
        for sessions in counts:
            yield f"{name}, sessions: {sessions}, per second", rate("imap", f"-o {operation} -s {sessions} -D 1")


def listing(server):
    """One mailbox with 10,000 messages."""
    session = Session(server)
    before = server.settle()
    session.fill("INBOX", 10_000)
    # Some servers index new mail in the background. Angarium begins when no APPEND has come for a second.
    server.settle(2)
    session.ask("SELECT INBOX")
    yield "the first SEARCH BODY, ms", milliseconds(session.ask, "SEARCH BODY absentword")
    yield "CPU time of the APPENDs, that search and any indexing, s", (server.settle(2) - before) / 1000
    for name, command in {
        "FETCH FLAGS": "FETCH 1:* (FLAGS)",
        "FETCH ENVELOPE": "FETCH 1:* (ENVELOPE)",
        "the header fields that Thunderbird asks for": f"UID FETCH 1:* (UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS ({THUNDERBIRD})])",
        "SEARCH SUBJECT": f"SEARCH SUBJECT {WORDS[0]}",
        "SEARCH BODY for an absent word": "SEARCH BODY absentword",
    }.items():
        yield f"{name}, ms", statistics.median(milliseconds(session.ask, command) for _ in range(5))
    writer, reader = Session(server, 1), Session(server, 1).idle()
    times, end = [], time.monotonic() + 1
    while time.monotonic() < end:
        command = f"A1 APPEND INBOX {literal(0)}"
        times.append(milliseconds(writer.send, command) + milliseconds(reader.wait_for_mail))
        writer.until(b"A1 OK")
    yield "from APPEND until an idle session knows, p99, ms", percentile(times, 99)
