#!/usr/bin/env python3
"""Compares a server with 10,000 accounts and 900,000 messages to one with ten times as many, in alternating rounds.

Every tenth account has 900 messages of 600 bytes. Each measured operation is on such an account that has not been used since the
start. It needs 20 GB in the directory for temporary files.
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
import sys
import time

import smtp
from imap import WORDS
from run import number
from servers import PASSWORD, Angarium, Connection, until

FILLED_PART = 10
# With 1,000, a SELECT would make the server build the search index, and count that work as its own.
MESSAGES_PER_ACCOUNT = 900
APPENDED_AT_ONCE = 225
IMPORTED_AT_ONCE = 5000
SESSIONS = 10
ROUNDS = 5
# A login is measured without a slow hash, whose cost does not depend on the size of the server.
HASH = "{SSHA}" + base64.b64encode(hashlib.sha1(f"{PASSWORD}salt".encode()).digest() + b"salt").decode()
SETTINGS = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "auth.scram=false"]
BODIES = ["\r\n".join(" ".join(random.choices(WORDS, k=9)) for _ in range(8)) for _ in range(5000)]


def address(account):
    return f"a{account}@bench.test"


def message():
    header = f"From: a@peer.test\r\nMessage-ID: <{random.getrandbits(64)}@peer.test>\r\nSubject: {random.choice(WORDS)}\r\n"
    return f"{header}\r\n{random.choice(BODIES)}\r\n"


def ask(session, command):
    end = session.exchange(f"A1 {command}", b"A1 ")
    assert b"A1 OK" in end, end


def in_parallel(action, items):
    with concurrent.futures.ThreadPoolExecutor(SESSIONS) as pool:
        return list(pool.map(action, items))


class Site:
    def __init__(self, server, accounts):
        self.server, self.accounts = server, accounts
        self.unused = random.sample(range(accounts), accounts // FILLED_PART)
        self.figures = collections.defaultdict(list)

    def fill(self):
        for first in range(0, self.accounts, IMPORTED_AT_ONCE):
            rows = [f"{address(account)},{HASH}\n" for account in range(first, min(self.accounts, first + IMPORTED_AT_ONCE))]
            self.server.server.shell("account", "import", input="address,hash\n" + "".join(rows))

        in_parallel(self.fill_account, self.unused)
        assert self.server.delivered() == len(self.unused) * MESSAGES_PER_ACCOUNT
        self.figures["memory when it has been filled, MiB"].append(self.server.memory_mib("Anonymous"))
        # Otherwise the first rounds would read only the newest mail.
        random.shuffle(self.unused)

    def fill_account(self, account):
        session = self.log_in(account)
        for _ in range(MESSAGES_PER_ACCOUNT // APPENDED_AT_ONCE):
            texts = [message() for _ in range(APPENDED_AT_ONCE)]
            ask(session, "APPEND INBOX " + " ".join(f"{{{len(text)}+}}\r\n{text}" for text in texts))
        session.socket.close()

    def log_in(self, account):
        session = Connection(self.server.ports["imap"])
        session.until(rb"\* OK")
        ask(session, f"LOGIN {address(account)} {PASSWORD}")
        return session

    def deliver(self, account):
        session = smtp.Session(self.server.ports["mx"])
        for line in "MAIL FROM:<a@peer.test>", f"RCPT TO:<{address(account)}>", "DATA", f"{message()}.", "QUIT":
            session.ask(line)

    def cpu_ms(self):
        """Exact, where /proc counts ticks of 10 ms. This is the clock that clock_getcpuclockid returns."""
        return time.clock_gettime(~self.server.pid << 3 | 2) * 1000

    def cost(self, name, action, items):
        self.server.settle(1)
        before = self.cpu_ms()
        results = in_parallel(action, items)
        self.server.settle(1)
        self.figures[f"CPU time of {name}, ms"].append((self.cpu_ms() - before) / len(items))
        return results

    def measure(self, count):
        sessions = self.cost("a login", self.log_in, [self.unused.pop() for _ in range(count)])
        self.cost("a SELECT", lambda session: ask(session, "SELECT INBOX"), sessions)
        for name in "a first search and its index", "a later search":
            self.cost(name, lambda session: ask(session, f"SEARCH BODY {WORDS[0]}"), sessions)
        for session in sessions:
            session.socket.close()

        expected = self.server.delivered() + count
        self.cost("a delivery", self.deliver, [self.unused.pop() for _ in range(count)])
        until("all messages are delivered", lambda: self.server.delivered() == expected)

    def restart(self):
        self.figures["start, s"].append(self.server.restart())
        self.server.settle(1)
        self.figures["memory after the start, MiB"].append(self.server.memory_mib("Anonymous"))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--accounts", type=int, default=10_000, help="of the smaller server")
    parser.add_argument("--setting", action="append", default=[], metavar="KEY=VALUE", help="of both servers; may be repeated")
    options = parser.parse_args()

    with contextlib.ExitStack() as stack:
        sites = []
        for accounts in options.accounts, 10 * options.accounts:
            server = stack.enter_context(Angarium("Angarium", options.program, SETTINGS + options.setting).running())
            sites.append(Site(server, accounts))
            sites[-1].fill()
            print(f"{accounts} accounts are filled", file=sys.stderr)

        for site in sites * 3:
            site.restart()
        # Each round takes some accounts for reading, and as many for deliveries.
        for site in sites * ROUNDS:
            site.measure(options.accounts // FILLED_PART // (2 * ROUNDS))

    print("| accounts | " + " | ".join(number(site.accounts) for site in sites) + " | ratio |\n|---|--:|--:|--:|")
    for name in sites[0].figures:
        small, large = (statistics.median(site.figures[name]) for site in sites)
        print(f"| {name} | {number(small)} | {number(large)} | {large / small:.2f} |")


if __name__ == "__main__":
    main()
