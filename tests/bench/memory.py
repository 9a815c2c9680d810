"""The memory of an idle process, and what each of 10,000 idle connections adds to it, without the buffers of the kernel."""

import time

import imap
import smtp
from groupware import COUNT
from servers import USERS, Connection, milliseconds

UPGRADE = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"


def greeted(port, greeting):
    connection = Connection(port)
    connection.until(greeting)
    return connection


def read_event(stream, name):
    received = b""
    while f'"{name}"'.encode() not in received:
        more = stream.socket.recv(4096)
        assert more and b"problem" not in more, more
        received += more


def idle(server):
    """PSS has the pages of the program in full, and a share of those of the C library."""

    def figures(name, seconds):
        time.sleep(seconds)
        yield f"{name}: PSS, MiB", server.memory_mib()
        yield f"{name}: of that not from files, MiB", server.memory_mib("Pss_Anon")

    server.restart()
    yield from figures("2 s after the start", 2)
    yield from figures("5 minutes later", 300)
    yield "5 minutes later: RSS, MiB", server.memory_mib("Rss")
    yield from figures("11 minutes after the start", 360)
    server.send("-n 1")
    yield from figures("after the first message", 15)
    imap.Session(server, tls=True).ask("SELECT INBOX")
    yield from figures("after the first IMAP session with TLS", 15)


def small(server):
    """A server with 20 accounts. The figures are of all its processes."""

    def figures(name):
        time.sleep(15)
        yield f"15 s after {name}: PSS, MiB", server.memory_mib()
        yield f"15 s after {name}: of that not from files, MiB", server.memory_mib("Pss_Anon")

    server.restart()
    yield from figures("the start")

    server.send("-s 4 -n 400")
    sessions = [imap.Session(server, user, tls=True) for user in range(len(USERS))]
    for session in sessions:
        for command in "SELECT INBOX", "FETCH 1:* BODY[]", "SEARCH BODY absentword":
            session.ask(command)
        session.idle()
    yield from figures("400 messages, and 20 IMAP clients that have read and searched them and now idle")


def memory(server):
    token = server.command("token", "add", "bench")["token"]
    server.send("-s 20 -n 1000")

    def request(path, expected, fields=""):
        connection = Connection(server.ports["web"])
        connection.send(f"GET /api/v1/{path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n{fields}")
        read_event(connection, expected)
        return connection

    events = f"events?type=message.received&account={USERS[0]}"
    # Columns: the name, how to open a connection, and how to wait for new mail on it.
    for name, connect, wait in [
        ("SMTP after EHLO", lambda _: smtp.Session(server.ports["mx"]), None),
        ("SMTP with TLS", lambda _: smtp.Session(server.ports["mx"], tls=True), None),
        ("POP3 before the log-in", lambda _: greeted(server.ports["pop3"], rb"\+OK"), None),
        ("ManageSieve before the log-in", lambda _: greeted(server.ports["sieve"], b"OK"), None),
        ("IMAP in IDLE", lambda user: imap.Session(server, user).idle(), imap.Session.wait_for_mail),
        ("IMAP in IDLE with TLS", lambda user: imap.Session(server, user, tls=True).idle(), imap.Session.wait_for_mail),
        ("HTTP after a request", lambda _: request(f"accounts/{USERS[0]}", USERS[0]), None),
        ("an event stream", lambda _: request(events, "ready"), lambda stream: read_event(stream, "message.received")),
        ("a WebSocket", lambda _: request(events, "ready", UPGRADE), lambda stream: read_event(stream, "message.received")),
    ]:
        server.restart()
        yield from hold(server, name, connect, wait)


def hold(server, name, connect, wait):
    # The first ones pay for what all share.
    held = [connect(number) for number in range(100)]
    if name.startswith("IMAP"):
        # The memory of the password hashes is returned when their threads end.
        time.sleep(13)
    before = server.memory_mib("Pss_Anon")
    held += [connect(number) for number in range(COUNT)]
    yield f"{name}, KiB", (server.memory_mib("Pss_Anon") - before) * 1024 / COUNT
    if wait:
        yield f"{name}: until all know of a new message, ms", milliseconds(notify, server, held, wait)


def notify(server, held, wait):
    session = smtp.Session(server.ports["mx"])
    for line in "MAIL FROM:<a@peer.test>", *(f"RCPT TO:<{user}>" for user in USERS), "DATA", "Subject: New\r\n\r\nHello\r\n.":
        session.ask(line)
    for connection in held:
        wait(connection)
