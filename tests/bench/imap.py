"""Measures an IMAP server with the accounts of angarium.sh: imap.py HOST:PORT WHAT.

  list [COUNT]          lists and searches a mailbox of 10,000 messages of 4 KiB; run it again when the index is built
  notify [COUNT]        the time from sending an APPEND until an idle session has its EXISTS
  idle PID [COUNT]      the memory of 10,000 sessions in IDLE; use a server that was just started
  idle-tls PID [COUNT]  the same with STARTTLS
  select [COUNT]        opens a mailbox of 1,000,000 messages, made by COPY; run it again after a restart for a cold figure
"""
import random
import re
import resource
import socket
import ssl
import sys
import time

host, port = sys.argv[1].rsplit(":", 1)
context = ssl.create_default_context()
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
random.seed(1)
WORDS = ["".join(random.choices("etaoinshrdlucmfwyp", k=random.randint(3, 10))) for _ in range(20_000)]
THUNDERBIRD = "From To Cc Bcc Subject Date Message-ID Priority X-Priority References Newsgroups In-Reply-To Content-Type Reply-To"


class Session:
    def __init__(self, user=0, tls=False):
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.until(rb"\* OK")
        if tls:
            self.ask("STARTTLS")
            self.socket = context.wrap_socket(self.socket)
        self.ask(f"LOGIN u{user}@bench.test pw")

    def until(self, pattern):
        """Looks only at the end of the replies, so that the client takes little time."""
        end = b"\n"
        while not re.search(rb"\n" + pattern + rb".*\n", end):
            received = self.socket.recv(1 << 16)
            assert received, end
            end = end[-1000:] + received[-1000:]
        return end

    def send(self, command):
        self.socket.sendall(f"A1 {command}\r\n".encode())

    def ask(self, command):
        self.send(command)
        end = self.until(b"A1 ")
        assert re.search(rb"A1 (OK|NO \[ALREADYEXISTS)", end), end
        return end

    def timed(self, command):
        started = time.perf_counter()
        self.ask(command)
        return (time.perf_counter() - started) * 1000

    def count(self, mailbox):
        return int(re.search(rb"MESSAGES (\d+)", self.ask(f"STATUS {mailbox} (MESSAGES)"))[1])

    def fill(self, mailbox, count):
        self.ask(f"CREATE {mailbox}")
        for number in range(self.count(mailbox), count):
            self.ask(append(mailbox, number))

    def idle(self, mailbox):
        self.ask(f"SELECT {mailbox}")
        self.send("IDLE")
        self.until(rb"\+")
        return self


def append(mailbox, number):
    lines = [" ".join(random.choices(WORDS, k=9)) for _ in range(70)]
    text = f"From: Sender <s{number % 99}@example.net>\r\nTo: u0@bench.test\r\nMessage-ID: <{number}@example.net>\r\n"
    text += f"Date: Mon, 1 Jan 2024 12:00:00 +0000\r\nSubject: {lines.pop()}\r\n\r\n" + "\r\n".join(lines)
    return f"APPEND {mailbox} {{4096+}}\r\n{text[:4094]}\r\n"


def listing(count=10_000):
    session = Session()
    session.fill("list", count)
    session.ask("SELECT list")
    for command in (
        "FETCH 1:* (FLAGS)",
        "FETCH 1:* (ENVELOPE)",
        f"UID FETCH 1:* (UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS ({THUNDERBIRD})])",
        f"SEARCH SUBJECT {WORDS[0]}",
        "SEARCH BODY absentword",
    ):
        times = [session.timed(command) for _ in range(11)]
        print(f"{command[:61]}\tmedian {sorted(times)[5]:.1f} ms\tfirst {times[0]:.1f} ms")


def notify(count=1000):
    writer, times = Session(), []
    writer.fill("notify", 0)
    reader = Session().idle("notify")
    for command in (append("notify", number) for number in range(count)):
        started = time.perf_counter()
        writer.send(command)
        reader.until(rb"\* \d+ EXISTS")
        times.append((time.perf_counter() - started) * 1000)
        writer.until(b"A1 OK")
    times.sort()
    print(f"notify\tmedian {times[count // 2]:.1f} ms\tp99 {times[count * 99 // 100]:.1f} ms")


def idle(pid, count=10_000):
    def proportional():
        with open(f"/proc/{pid}/smaps_rollup") as rollup:
            return int(re.search(r"Pss: +(\d+)", rollup.read())[1])

    def sessions(count):
        return [Session(number % 20, sys.argv[2] == "idle-tls").idle("idle") for number in range(count)]

    resource.setrlimit(resource.RLIMIT_NOFILE, (count + 200, count + 200))
    for user in range(20):
        Session(user).fill("idle", 50)
    # These pay for what all share. The memory of the password hashes must be returned first.
    held = sessions(100)
    time.sleep(15)
    before = proportional()
    held += sessions(count)
    each, started = (proportional() - before) / count, time.perf_counter()
    for user in range(20):
        Session(user).ask(append("idle", 0))
    for session in held:
        session.until(rb"\* \d+ EXISTS")
    print(f"{sys.argv[2]}\t{each:.1f} KiB a session\t{before} KiB before\tall notified in {time.perf_counter() - started:.2f} s")


def select(count=1_000_000):
    session = Session(1)
    session.fill("source", 1000)
    session.fill("large", 0)
    session.ask("SELECT source")
    copying = sum(session.timed("COPY 1:* large") for _ in range(session.count("large"), count, 1000))
    first, second = session.timed("SELECT large"), Session(1).timed("SELECT large")
    print(f"SELECT of {session.count('large')}\tfirst {first:.0f} ms\tsecond {second:.1f} ms\tcopied in {copying / 1000:.0f} s")


{"list": listing, "notify": notify, "idle": idle, "idle-tls": idle, "select": select}[sys.argv[2]](*map(int, sys.argv[3:]))
