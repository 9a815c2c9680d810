#!/usr/bin/env python3
"""Counts the instructions, allocations and syncs of single operations, and fails if they have risen since another build.

Counts show a rise of a few percent, which the noise of a timing hides. One client does one operation at a time, so nothing is shared
as it is under load. Instructions of the kernel and of the allocator are not counted, and Valgrind counts a copy with `rep movsb` as one
instruction for each byte. It needs Valgrind, and builds of the same profile and compiler.
"""

import argparse
import collections
import dataclasses
import itertools
import os
import random
import sys

import imap
import jmap
import smtp
from callgrind import CountedAngarium, Work
from servers import USERS, Load, until, wait_for_port

from server import free_port  # isort: skip (`servers` puts its directory on the path)

# By how many percent each count may rise.
TOLERANCES = {"instructions": 2, "allocations": 2, "syncs": 0}
# The operations that fill the caches, and are not counted.
WARM_UP = 3
# The operations that are counted, each on its own.
COUNTED = 15
OPERATIONS = WARM_UP + COUNTED
# The number of functions that are named for a count that has risen.
NAMED_FUNCTIONS = 25


class Operation:
    """`run` does the operation once. The other methods are not counted."""

    settings = []

    def prepare(self, server):
        self.server = server

    def verify(self):
        """Checks the effect of all runs, unless each run checks its own."""

    def close(self):
        """Ends the processes that the operation has started."""


class Delivery(Operation):
    """A connection to the port for other servers, with one message of 4 KiB that goes into an inbox."""

    recipient = USERS[0]

    def prepare(self, server):
        super().prepare(server)
        # One text for all, because the work of compression depends on the text.
        self.text = imap.literal(0).partition("\r\n")[2]
        self.numbers = itertools.count(1000)

    def run(self):
        text = self.text.replace("Message-ID: <0@", f"Message-ID: <{next(self.numbers)}@")
        session = smtp.Session(self.server.ports["mx"])
        for command in "MAIL FROM:<sender@peer.test>", f"RCPT TO:<{self.recipient}>", "DATA", f"{text}.":
            session.ask(command)

        # Otherwise the end of the session would share wake-ups with the delivery, or not, depending on the timing.
        self.server.wait_until_asleep()
        session.ask("QUIT")
        session.socket.close()

    def verify(self):
        assert self.server.delivered() == OPERATIONS, "not all messages are in the inbox"


class Relay(Delivery):
    """The same message goes to the next server, on a connection that stays open."""

    recipient = "u0@far.test"

    def __init__(self):
        port = free_port()
        self.settings = [*smtp.route("far.test", port), 'routes."far.test".relay=true']
        self.sink = Load("sink", port, f"-n {OPERATIONS} -D 3600")
        wait_for_port(port)

    def verify(self):
        until("all messages are at the next server", lambda: self.sink.process.poll() is not None, 10)
        assert self.sink.result()["ok"] == OPERATIONS

    def close(self):
        self.sink.process.kill()
        self.sink.process.wait()


class Fetch(Operation):
    """An IMAP client logs in with a password that is in the cache, lists the flags of 100 messages, reads one, and logs out."""

    def prepare(self, server):
        super().prepare(server)
        session = imap.Session(server)
        session.fill("INBOX", 99)
        self.newest = imap.literal(99)
        session.ask(f"APPEND INBOX {self.newest}")
        session.ask("LOGOUT")

    def run(self):
        session = imap.Session(self.server)
        session.ask("SELECT INBOX")

        flags = session.exchange("A1 FETCH 1:* (UID FLAGS)", b"A1 ")
        assert b"* 100 FETCH" in flags and b"A1 OK" in flags, flags
        text = session.exchange("A1 FETCH 100 (BODY.PEEK[])", b"A1 ")
        assert self.newest[-500:].encode() in text and b"A1 OK" in text, text

        session.ask("LOGOUT")
        session.socket.close()


class List(Operation):
    """A webmail asks over JMAP for its mailboxes and the newest 50 threads of 200 messages, on a new connection."""

    def prepare(self, server):
        jmap.fill(server, 200)
        self.client = jmap.Client(server)

    def run(self):
        # The server would close an idle connection after a time, so the request that opens the next one would differ from the others.
        self.client.connection.close()
        _, _, emails, threads = self.client.first_list()
        assert len(emails["list"]) == len(threads["list"]) == 50, (emails, threads)


KINDS = {"delivery": Delivery, "relay": Relay, "fetch": Fetch, "list": List}


def typical(samples):
    """The second lowest count of each function. Timers and races only add work, and on a slow machine they fall into most samples.

    Timers rarely sync, so syncs have their median.
    """
    counters = {}
    for field in dataclasses.fields(Work):
        counts = [getattr(work, field.name) for work in samples]
        rank = len(counts) // 2 if field.name == "syncs" else 1
        ranked = {name: sorted(count[name] for count in counts)[rank] for name in set().union(*counts)}
        counters[field.name] = +collections.Counter(ranked)
    return Work(**counters)


def measure(program, name, settings=()):
    # Each build gets the same messages.
    random.seed(1)
    operation = KINDS[name]()
    try:
        with CountedAngarium("Angarium", program, [*operation.settings, *settings]).running() as server:
            operation.prepare(server)
            for _ in range(WARM_UP - 1):
                operation.run()
                server.wait_until_idle()

            # Valgrind translates all code anew for counting, which makes the next operation slow.
            server.start_counting()
            server.work_of(operation.run)

            samples = [server.work_of(operation.run) for _ in range(COUNTED)]
            operation.verify()
    finally:
        operation.close()

    work = typical(samples)
    assert any(name.startswith("mi_") for name in work.allocations), "no call of mimalloc was seen: the program needs its symbols"
    assert work.syncs.total() or not isinstance(operation, Delivery), "no sync was seen, although mail was accepted"
    return work


def growth(before, after):
    """The functions whose count has risen most, each with its rise."""
    return (after - before).most_common(NAMED_FUNCTIONS)


def print_growth(before, after, count):
    field = "calls" if count == "allocations" else count
    for function, rise in growth(getattr(before, field), getattr(after, field)):
        print(f"    {rise:+10,.0f} {field}  {function[:200]}")


def compare(name, before, after):
    """Prints a row for each count, and returns the counts that have risen beyond their tolerance."""
    risen = []
    for count, tolerance in TOLERANCES.items():
        old, new = getattr(before, count).total(), getattr(after, count).total()
        change = f"{100 * (new / old - 1):+.1f} %" if old else ""
        print(f"| {name} | {count} | {old:,.0f} | {new:,.0f} | {change} |", flush=True)
        if new > old * (1 + tolerance / 100):
            risen.append(count)
    return risen


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="an optimised build with its symbols")
    parser.add_argument("before", type=os.path.abspath, help="the build to compare it with")
    parser.add_argument("--only", nargs="+", choices=KINDS, default=KINDS, metavar="NAME", help=f"only these: {' '.join(KINDS)}")
    parser.add_argument("--set", action="append", default=[], metavar="SETTING=VALUE", help="a setting for the first program alone")
    options = parser.parse_args()

    print("| operation | count | before | now | change |\n|---|---|--:|--:|--:|")
    failures = []
    for name in options.only:
        before = measure(options.before, name)
        after = measure(options.program, name, options.set)
        failures += [(name, count, before, after) for count in compare(name, before, after)]

    for name, count, before, after in failures:
        print(f"\nFAILED {name}: the {count} have risen by more than {TOLERANCES[count]} %")
        print_growth(before, after, count)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
