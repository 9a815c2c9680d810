#!/usr/bin/env python3
"""Runs `ledger` through faults of a node and its spare, of PostgreSQL with a synchronous standby, and of SeaweedFS.

$WEED is the program of SeaweedFS, and `ledger` is looked for beside the server's.
"""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import bucket
from lib.database import Postgres
from lib.database_node import Node, has_older_store_format
from lib.relay import Relay
from server import PASSWORD, SEED, until

USERS = [f"u{number}@example.org" for number in range(4)]
TIMEOUT = 5
# Every commit has this key.
COMMIT = b"sequence"


class Site:
    def __init__(self, program, stack):
        self.stack, self.accepted = stack, 0
        self.takeovers = collections.defaultdict(list)
        self.bucket = bucket.Site(program)
        stack.callback(self.bucket.weed.wait)
        stack.callback(self.bucket.weed.kill)

        self.primary = stack.enter_context(Postgres())
        self.standby = stack.enter_context(Postgres(self.primary))
        for server in self.primary, self.standby:
            server.set("synchronous_standby_names", "*")
        self.primary.create("mail")
        self.links = [Relay(self.primary.address), Relay(self.standby.address)]
        self.bucket.create()

        url = f"postgresql://admin@{self.links[0].name},{self.links[1].name}/mail"
        settings = [*self.bucket.settings(timeout="2s", delete_after="1h"), f"store.postgres_timeout={TIMEOUT}s", "queue.retry=1s"]
        self.node, self.spare = (stack.enter_context(Node(program, url, *settings)) for _ in range(2))
        for user in USERS:
            self.node.shell("account", "add", user)
        self.fronts = {"mx": Relay(), "imap": Relay()}
        self.serve(self.node.spawn())

    def serve(self, node):
        node.wait_until_ready()
        for name, front in self.fronts.items():
            front.target = node.addresses[name]

    def take_over(self, sent):
        self.spare.spawn().logs("waiting for the database")
        started = time.monotonic()
        self.node.process.send_signal(sent)
        self.serve(self.spare)
        self.takeovers[sent.name].append(time.monotonic() - started)
        self.node, self.spare = self.spare, self.node

    def follow(self, progress):
        for line in progress:
            self.accepted = json.loads(line)["accepted"]

    def wait_for_mail(self):
        wanted = self.accepted + 20
        until("mail is accepted", lambda: self.accepted >= wanted or self.node.process.poll() is not None)
        assert self.node.process.poll() is None, "the node has ended"


def upgrade(site, program):
    """The spare first, as the manual says. Afterwards a version with an older format must refuse the database."""
    site.spare.program = program
    site.take_over(signal.SIGTERM)
    assert site.spare.process.wait(180) == 0
    site.wait_for_mail()

    # It looks at the format only when it has the lock.
    if has_older_store_format(site.spare.program):
        site.node.stop()
        site.spare.refuses("serve", "run the version that wrote it")
        site.serve(site.node.spawn())
    site.spare.program = program
    print("ok     the upgrade", flush=True)


def killed_node(site):
    site.take_over(signal.SIGKILL)
    site.spare.process.wait()


def frozen_node(site):
    site.take_over(signal.SIGSTOP)
    site.spare.process.send_signal(signal.SIGCONT)
    assert site.spare.process.wait(180) != 0 and "has taken over" in site.spare.log()


def wiped_node(site):
    site.node.kill()
    shutil.rmtree(site.node.directory / "data")
    site.serve(site.node.spawn())


def partition(site):
    site.links[0].is_passable.clear()
    time.sleep(random.uniform(3, TIMEOUT + 2))
    site.links[0].is_passable.set()


def lost_commit(site):
    site.links[0].lose_request = COMMIT
    until("a commit", lambda: site.links[0].lose_request is None)


def lost_reply(site):
    site.links[0].lose_reply = COMMIT
    until("a commit", lambda: site.links[0].lose_reply is None)


def crashed_database(site):
    site.primary.crash()
    site.primary.start()


def absent_standby(site):
    site.standby.crash()
    time.sleep(random.uniform(1, TIMEOUT + 2))
    site.standby.start()


def failover(site):
    with site.primary:
        site.primary.crash()
    site.standby.promote()
    site.primary = site.standby
    site.standby = site.stack.enter_context(Postgres(site.primary))
    site.links.reverse()
    site.links[1].target = site.standby.address


def frozen_bucket(site):
    site.bucket.weed.send_signal(signal.SIGSTOP)
    site.wait_for_mail()
    time.sleep(2)
    site.bucket.weed.send_signal(signal.SIGCONT)


FAULTS = [killed_node, frozen_node, wiped_node, partition, lost_commit, lost_reply]
FAULTS += [crashed_database, absent_standby, failover, frozen_bucket]


def run(site, options):
    pathlib.Path("users").write_text("".join(f"{user} {PASSWORD}\n" for user in USERS))
    ledger = pathlib.Path(options.program).with_name("ledger")
    common = f"--book book --users users --imap {site.fronts['imap'].name}"
    send = f"""send {common} --smtp {site.fronts["mx"].name} --seed {options.seed} --rate {options.rate} --max-size 1M
        --readers 1 --pause 300ms --progress 50ms --give-up 10m"""
    sender = subprocess.Popen([ledger, *send.split()], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    site.stack.callback(sender.kill)
    threading.Thread(target=site.follow, args=[sender.stdout], daemon=True).start()

    site.wait_for_mail()
    if options.previous:
        upgrade(site, options.program)
    faults = FAULTS * options.rounds
    random.Random(options.seed).shuffle(faults)
    for fault in faults:
        fault(site)
        site.wait_for_mail()
        assert site.node.shell("crash", "list") == []
        print("ok    ", fault.__name__, flush=True)
    sender.terminate()
    assert sender.wait() == 0, "ledger send has failed"

    until("the queue is empty", lambda: not site.node.shell("queue", "list")["items"])
    chunks = "SELECT count(*) FROM angarium.blob WHERE length(value) > 500"
    until("all messages have left the database", lambda: site.primary.sql(chunks, "mail") == "0")
    subprocess.run([ledger, "check", *common.split(), "--late", "5s"], check=True)
    assert site.node.shell("check", "store")["findings"] == []
    for name, seconds in site.takeovers.items():
        print(f"the spare was ready {statistics.median(seconds):.1f} s after {name}, at most {max(seconds):.1f} s")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--previous", type=os.path.abspath, metavar="PROGRAM", help="begin with this version, and upgrade under load")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault happens")
    parser.add_argument("--rate", type=int, default=20, help="messages per second")
    parser.add_argument("--seed", type=int, default=SEED)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        run(Site(options.previous or options.program, stack), options)


if __name__ == "__main__":
    main()
