#!/usr/bin/env python3
"""Compares a server with 10,000 accounts and a million messages to one with ten times as many, in alternating rounds.

Each account has 100 messages of 1 KiB, which have arrived in turn with those of all others. To fill the stores in time, each message
has 20 recipients. Every measured operation is on an account that has not been used since the start.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import hashlib
import os
import random
import statistics

import smtp
from imap import WORDS
from run import number
from servers import PASSWORD, Angarium, Connection, until

MESSAGES_PER_ACCOUNT = 100
RECIPIENTS = 20
SESSIONS = 20
IMPORTED_AT_ONCE = 5000
ROUNDS = 5
# Accounts for each round of deliveries, and as many for the logins.
OPERATIONS = 1000
# A login is measured without the cost of a slow hash, which does not depend on the size of the server.
HASH = "{SSHA}" + base64.b64encode(hashlib.sha1(f"{PASSWORD}salt".encode()).digest() + b"salt").decode()
SETTINGS = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "limits.messages_per_account=0"]


def address(account):
    return f"a{account}@bench.test"


def message():
    lines = [" ".join(random.choices(WORDS, k=9)) for _ in range(14)]
    header = f"From: a@peer.test\r\nMessage-ID: <{random.getrandbits(64)}@peer.test>\r\nSubject: {lines.pop()}\r\n\r\n"
    return header + "\r\n".join(lines)


def in_parallel(action, items):
    """Gives each session its share of the items."""
    with concurrent.futures.ThreadPoolExecutor(SESSIONS) as pool:
        return list(pool.map(action, [items[session::SESSIONS] for session in range(SESSIONS)]))


class Site:
    def __init__(self, server, accounts):
        self.server, self.accounts = server, accounts
        self.unused = random.sample(range(accounts), accounts)
        self.figures = collections.defaultdict(list)

    def fill(self):
        for first in range(0, self.accounts, IMPORTED_AT_ONCE):
            rows = [f"{address(account)},{HASH}\n" for account in range(first, min(self.accounts, first + IMPORTED_AT_ONCE))]
            self.server.server.shell("account", "import", input="address,hash\n" + "".join(rows))

        for _ in range(MESSAGES_PER_ACCOUNT):
            order = random.sample(range(self.accounts), self.accounts)
            self.deliver([order[first : first + RECIPIENTS] for first in range(0, self.accounts, RECIPIENTS)])

    def deliver(self, envelopes):
        """Sends a message to each list of accounts, and waits until all are in their mailboxes."""

        def send(share):
            for first in range(0, len(share), 100):
                session = smtp.Session(self.server.ports["mx"])
                for accounts in share[first : first + 100]:
                    recipients = "".join(f"RCPT TO:<{address(account)}>\r\n" for account in accounts)
                    session.exchange(f"MAIL FROM:<a@peer.test>\r\n{recipients}DATA", rb"(354|[45]\d\d) ")
                    session.ask(f"{message()}\r\n.")
                session.socket.close()

        expected = self.server.delivered() + sum(map(len, envelopes))
        in_parallel(send, envelopes)
        until("all messages are delivered", lambda: self.server.delivered() == expected, 600)

    def cost(self, name, action):
        before = self.server.settle()
        result = action()
        self.figures[f"CPU time of {name}, ms"].append((self.server.settle() - before) / OPERATIONS)
        return result

    def log_in(self, account):
        session = Connection(self.server.ports["imap"])
        session.until(rb"\* OK")
        ask(session, f"LOGIN {address(account)} {PASSWORD}")
        return session

    def measure(self):
        readers = [self.unused.pop() for _ in range(OPERATIONS)]
        sessions = self.cost("a login", lambda: in_parallel(lambda share: list(map(self.log_in, share)), readers))
        sessions = [session for share in sessions for session in share]

        for name, command in ("a SELECT", "SELECT INBOX"), ("a first search, with its index", f"SEARCH BODY {WORDS[0]}"):
            self.cost(name, lambda command=command: in_parallel(lambda share: [ask(session, command) for session in share], sessions))
        for session in sessions:
            session.socket.close()

        self.cost("a delivery", lambda: self.deliver([[self.unused.pop()] for _ in range(OPERATIONS)]))

    def restart(self):
        self.figures["start, s"].append(self.server.restart())
        self.server.settle(1)
        self.figures["memory after the start, MiB"].append(self.server.memory_mib("Anonymous"))


def ask(session, command):
    end = session.exchange(f"A1 {command}", b"A1 ")
    assert b"A1 OK" in end, end


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--accounts", type=int, default=10_000, help="of the smaller server")
    options = parser.parse_args()
    if options.accounts < 2 * ROUNDS * OPERATIONS:
        parser.error(f"the rounds need {2 * ROUNDS * OPERATIONS} accounts")

    with contextlib.ExitStack() as stack:
        sites = []
        for accounts in options.accounts, 10 * options.accounts:
            site = Site(stack.enter_context(Angarium("Angarium", options.program, SETTINGS).running()), accounts)
            site.fill()
            site.figures["memory when it has been filled, MiB"].append(site.server.memory_mib("Anonymous"))
            sites.append(site)

        for site in sites * 3:
            site.restart()
        for site in sites * ROUNDS:
            site.measure()

    print("| accounts | " + " | ".join(number(site.accounts) for site in sites) + " | ratio |\n|---|--:|--:|--:|")
    for name in sites[0].figures:
        small, large = (statistics.median(site.figures[name]) for site in sites)
        print(f"| {name} | {number(small)} | {number(large)} | {large / small:.2f} |")


if __name__ == "__main__":
    main()
