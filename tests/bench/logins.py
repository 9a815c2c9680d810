"""Log-ins over SMTP, each on a connection of its own. The client is Python, and limits the higher figures."""

import base64
import functools
import hashlib
import hmac
import multiprocessing
import time

from servers import PASSWORD, SECONDS, USERS
from smtp import Session

CLIENTS = 4


def encode(octets):
    return base64.b64encode(octets).decode()


def plain(session, user):
    session.ask("AUTH PLAIN " + encode(f"\0{user}\0{PASSWORD}".encode()))


@functools.cache
def client_key(salt, rounds):
    """RFC 5802 §5.1 lets a client keep it."""
    return hmac.digest(hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), base64.b64decode(salt), rounds), b"Client Key", "sha256")


def scram(session, user):
    first = f"n={user},r=nonceofthebenchmark"
    challenge = base64.b64decode(session.ask("AUTH SCRAM-SHA-256 " + encode(f"n,,{first}".encode()))).decode()
    fields = dict(field.split("=", 1) for field in challenge.split(","))
    key, final = client_key(fields["s"], int(fields["i"])), f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{final}".encode(), "sha256")
    proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
    session.ask(encode(f"{final},p={encode(proof)}".encode()))
    session.ask("")


def repeat(port, log_in, user):
    log_in(Session(port), user)
    count, started = 0, time.monotonic()
    while time.monotonic() < started + SECONDS:
        session = Session(port)
        log_in(session, user)
        session.ask("QUIT")
        count += 1
    return count / (time.monotonic() - started)


def rate(server, log_in):
    with multiprocessing.Pool(CLIENTS) as pool:
        return sum(pool.starmap(repeat, [(server.ports["submission"], log_in, user) for user in USERS[:CLIENTS]]))


def logins(server):
    yield "log-ins with a password that was verified before, per second", rate(server, plain)
    yield "log-ins with SCRAM-SHA-256, per second", rate(server, scram)


def hashing(server):
    yield "log-ins with a full Argon2id hash, per second", rate(server, plain)
