"""Offers a server with `server.memory` more than it has room for: thousands of senders, each in the middle of a large message."""

import base64
import concurrent.futures
import contextlib
import random
import threading

import smtp
from servers import USERS, Connection, until

SETTINGS = ["server.memory=256MiB"]
SENDERS = 5000
TEXT = b"Subject: Large\r\n\r\n" + base64.encodebytes(random.randbytes(150_000)).replace(b"\n", b"\r\n")


def begin_message(server):
    """Returns None if the server refuses the connection."""
    session = Connection(server.ports["mx"])
    if b"\n421 " in session.until(rb"\d\d\d "):
        session.socket.close()
        return None

    session.exchange("EHLO peer.test", rb"250 ")
    for line in "MAIL FROM:<a@peer.test>", f"RCPT TO:<{random.choice(USERS)}>", "DATA":
        session.exchange(line, rb"(250|354) ")
    session.socket.sendall(TEXT)
    return session


def end_message(session):
    with contextlib.closing(session.socket):
        return b"\n250 " in session.exchange(".", rb"\d\d\d ")


@contextlib.contextmanager
def sampling_memory(server):
    samples, done = [], threading.Event()

    def sample():
        while not done.wait(0.05):
            samples.append(server.memory_mib("Anonymous"))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield samples
    finally:
        done.set()
        sampler.join()


def limited(server):
    with sampling_memory(server) as samples, concurrent.futures.ThreadPoolExecutor(50) as pool:
        sessions = [session for session in pool.map(begin_message, [server] * SENDERS) if session]
        accepted = sum(pool.map(end_message, sessions))
        until("all messages are delivered", lambda: server.delivered() == accepted)

    yield f"admitted of {SENDERS:,} senders", len(sessions)
    yield "their messages that were accepted", accepted
    yield "peak of memory, MiB", max(samples)

    server.settle(3)
    yield "memory afterwards, MiB", server.memory_mib("Anonymous")
    yield "sessions that are admitted then, of 200", len([smtp.Session(server.ports["mx"]) for _ in range(200)])
