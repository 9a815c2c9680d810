#!/usr/bin/env python3
"""Runs `ledger` through faults of three nodes, of two shards that each have a synchronous standby, and of SeaweedFS.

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
import tempfile
import threading
import time

import bucket
from database import Postgres
from database_node import Node, smtp_code
from relay import Relay
from server import PASSWORD, SEED, own_loopback, until

SHARDS = ["main", "east"]
# Each shard keeps the tenant with its name. The third one moves.
TENANTS = [*SHARDS, "moving"]
USERS = [f"u{number}@{tenant}.example" for number in range(2) for tenant in TENANTS]
TIMEOUT = 5
# Every commit has this key.
COMMIT = b"sequence"
# How a session ends that still waits for a database or the bucket ten seconds after its client has given up.
CLIENT_GONE = "killed: still busy after its companion has ended"


class Shard:
    """A primary and its standby. `servers` keeps their places in the URLs."""

    def __init__(self, stack):
        self.stack = stack
        self.primary = stack.enter_context(Postgres(max_connections=250))
        self.standby = stack.enter_context(Postgres(self.primary, max_connections=250))
        self.servers = [self.primary, self.standby]
        for server in self.servers:
            server.set("synchronous_standby_names", "*")
        self.primary.create("mail")

    def fail_over(self):
        place = self.servers.index(self.primary)
        with self.primary:
            self.primary.crash()
        self.standby.promote()
        self.primary = self.standby
        self.servers[place] = self.standby = self.stack.enter_context(Postgres(self.primary, max_connections=250))


class Member(Node):
    """A node with relays to its databases, and from its clients and the other nodes."""

    def __init__(self, program, shards, settings):
        # It needs a fixed port, so it has its own address.
        bind = (own_loopback(), 22480)
        self.from_nodes = Relay(bind)
        self.fronts = {"mx": Relay(), "imap": Relay()}
        self.links = {name: [Relay(server.address) for server in shard.servers] for name, shard in shards.items()}

        urls = {name: f"postgresql://admin@{first.name},{second.name}/mail" for name, (first, second) in self.links.items()}
        own = [f"cluster.address={self.from_nodes.name}", f"cluster.bind={bind[0]}:{bind[1]}", f"shards.east.postgres={urls['east']}"]
        super().__init__(program, urls["main"], *settings, *own)

    def wait_until_ready(self):
        super().wait_until_ready()
        for name, front in self.fronts.items():
            front.target = self.addresses[name]
        return self


class Site:
    def __init__(self, program, stack, seed):
        self.stack, self.accepted, self.random = stack, 0, random.Random(seed)
        self.times = collections.defaultdict(list)
        self.bucket = bucket.Site(program)
        stack.callback(self.bucket.weed.wait)
        stack.callback(self.bucket.weed.kill)
        self.shards = {name: Shard(stack) for name in SHARDS}
        self.bucket.create()

        settings = [*self.bucket.settings(timeout="2s", delete_after="1h"), f"store.postgres_timeout={TIMEOUT}s", "queue.retry=1s"]
        self.nodes = [stack.enter_context(Member(program, self.shards, [*settings, 'store.placement=["main"]'])) for _ in range(3)]
        for node in self.nodes:
            node.start()
        self.wait_until_healthy()

        node = self.nodes[0]
        for tenant in TENANTS:
            node.shell("tenant", "add", tenant)
            node.shell("domain", "add", f"{tenant}.example", "--tenant", tenant, "--no-keys")
        for user in [*USERS, *(f"probe@{shard}.example" for shard in SHARDS)]:
            node.shell("account", "add", user)
        node.shell("tenant", "move", "east", "east")

    def follow(self, progress):
        for line in progress:
            self.accepted = json.loads(line)["accepted"]

    def wait_until_healthy(self):
        def is_healthy(node):
            assert node.process.poll() is None, f"a node has ended: {node.log()[-2000:]}"
            status = node.shell("shard", "list")
            states = [it["state"] for it in status["nodes"] + status["shards"]]
            return not status["problems"] and states == ["running"] * len(self.nodes) + ["ready"] * len(SHARDS)

        until("all nodes are healthy", lambda: all(map(is_healthy, self.nodes)))

    def wait_for_mail(self):
        wanted = self.accepted + 10
        until("mail is accepted", lambda: self.accepted >= wanted)

    def owner(self, shard):
        """Returns the node that owns a shard, and another one."""

        def find():
            rows = self.nodes[0].shell("shard", "list")["nodes"]
            addresses = [row["address"] for row in rows if shard in row["owns"]]
            return [node for node in self.nodes if node.from_nodes.name in addresses]

        [owner] = until(f"{shard} has an owner", find)
        return owner, self.random.choice([node for node in self.nodes if node is not owner])

    def take_over(self, shard, sent):
        """Signals the owner, and waits until another node has accepted mail for the shard."""
        owner, other = self.owner(shard)
        started = time.monotonic()
        owner.process.send_signal(sent)
        until("another node accepts mail", lambda: smtp_code(lambda: other.send("probe", to=f"probe@{shard}.example")) == 250)
        self.times[f"another node accepted mail after {sent.name}"].append(time.monotonic() - started)
        return owner

    def cut(self, relays):
        for relay in relays:
            relay.is_passable.clear()
        time.sleep(self.random.uniform(2, TIMEOUT + 2))
        for relay in relays:
            relay.is_passable.set()

    def link(self, node, shard):
        """The relay from a node to a primary."""
        return node.links[shard][self.shards[shard].servers.index(self.shards[shard].primary)]

    def target(self):
        """Waits until the moving tenant rests, and returns the shard in which it is not."""

        def find():
            rows = {shard: [it for it in self.nodes[0].shell("shard", "show", shard) if it["tenant"] == "moving"] for shard in SHARDS}
            is_resting = [it["moving_to"] for found in rows.values() for it in found] == [None]
            return is_resting and next(shard for shard in SHARDS if not rows[shard])

        return until("the tenant rests", find)


def killed_owner(site, shard):
    node = site.take_over(shard, signal.SIGKILL)
    node.process.wait()
    node.start()


def frozen_owner(site, shard):
    site.take_over(shard, signal.SIGSTOP).process.send_signal(signal.SIGCONT)


def stopped_owner(site, shard):
    node = site.take_over(shard, signal.SIGTERM)
    assert node.process.wait(180) == 0
    node.start()


def wiped_node(site, _):
    node = site.random.choice(site.nodes)
    node.kill()
    shutil.rmtree(node.directory / "data")
    node.start()


def all_nodes_killed(site, _):
    for node in site.nodes:
        node.kill()
    for node in site.nodes:
        node.spawn()
    for node in site.nodes:
        node.wait_until_ready()


def owner_cut_from_its_database(site, shard):
    site.cut([site.link(site.owner(shard)[0], shard)])


def owner_cut_from_nodes(site, shard):
    site.cut([site.owner(shard)[0].from_nodes])


def all_nodes_cut_from_each_other(site, _):
    site.cut([node.from_nodes for node in site.nodes])


def lost_commit(site, shard):
    lose(site, shard, "lose_request")


def lost_reply(site, shard):
    lose(site, shard, "lose_reply")


def lose(site, shard, what):
    """On the links of all nodes, because the shard may be changing hands."""
    links = [site.link(node, shard) for node in site.nodes]
    for link in links:
        setattr(link, what, COMMIT)
    until("a commit", lambda: any(getattr(link, what) is None for link in links))
    for link in links:
        setattr(link, what, None)


def crashed_database(site, shard):
    site.shards[shard].primary.crash()
    site.shards[shard].primary.start()


def absent_standby(site, shard):
    site.shards[shard].standby.crash()
    time.sleep(site.random.uniform(1, TIMEOUT + 2))
    site.shards[shard].standby.start()


def failover(site, shard):
    site.shards[shard].fail_over()
    for node in site.nodes:
        for link, server in zip(node.links[shard], site.shards[shard].servers, strict=True):
            link.target = server.address


def frozen_bucket(site, _):
    site.bucket.weed.send_signal(signal.SIGSTOP)
    site.wait_for_mail()
    time.sleep(2)
    site.bucket.weed.send_signal(signal.SIGCONT)


def move(site, _):
    moved = site.random.choice(site.nodes).shell("tenant", "move", "moving", site.target())
    site.times["a move held writes for"].append(moved["held"] / 1000)


def interrupted_move(site, _):
    node = site.random.choice(site.nodes)
    command = node.command("tenant", "move", "moving", site.target())
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        time.sleep(site.random.uniform(0.05, 0.6))
        victim = site.random.choice(site.nodes)
        victim.kill()
        victim.start()


FAULTS = [killed_owner, frozen_owner, stopped_owner, wiped_node, all_nodes_killed]
FAULTS += [owner_cut_from_its_database, owner_cut_from_nodes, all_nodes_cut_from_each_other, lost_commit, lost_reply]
FAULTS += [crashed_database, absent_standby, failover, frozen_bucket, move, interrupted_move]


def run(site, options):
    pathlib.Path("users").write_text("".join(f"{user} {PASSWORD}\n" for user in USERS))
    ledger = pathlib.Path(options.program).with_name("ledger")
    common = ["--book=book", "--users=users"]
    servers = [f"--{option}={node.fronts[name].name}" for node in site.nodes for option, name in [("smtp", "mx"), ("imap", "imap")]]
    load = f"--seed {options.seed} --rate {options.rate} --max-size 1M --readers 1 --pause 300ms --progress 50ms"
    sender = subprocess.Popen([ledger, "send", *common, *servers, *load.split()], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    site.stack.callback(sender.kill)
    threading.Thread(target=site.follow, args=[sender.stdout], daemon=True).start()

    site.wait_for_mail()
    faults = [fault for fault in FAULTS if not options.only or fault.__name__ in options.only] * options.rounds
    site.random.shuffle(faults)
    deadline = time.monotonic() + 60 * options.minutes
    for number, fault in enumerate(faults, 1):
        started, shard = time.monotonic(), site.random.choice(SHARDS)
        fault(site, shard)
        site.wait_until_healthy()
        site.wait_for_mail()
        crashes = [crash for node in site.nodes for crash in node.shell("crash", "list") if crash["error"] != CLIENT_GONE]
        assert not crashes, f"after {fault.__name__} ({shard}): {crashes}"
        assert site.bucket.weed.poll() is None, f"SeaweedFS has ended: {pathlib.Path('weed.log').read_text()[-3000:]}"
        print(f"ok     {number}: {fault.__name__} ({shard}), {time.monotonic() - started:.1f} s", flush=True)
        if time.monotonic() > deadline and number < len(faults):
            print(f"SKIPPED: the last {len(faults) - number} faults, because the time is over")
            break
    sender.terminate()
    assert sender.wait() == 0, "ledger send has failed"

    node = site.nodes[0]
    site.target()
    until("the queue is empty", lambda: not node.shell("queue", "list")["items"])
    chunks = "SELECT count(*) FROM angarium.blob WHERE length(value) > 500"
    until("all messages have left the databases", lambda: all(it.primary.sql(chunks, "mail") == "0" for it in site.shards.values()))
    subprocess.run([ledger, "check", *common, f"--imap={node.fronts['imap'].name}", "--late=5s", "--timeout=3m"], check=True)
    assert node.shell("check", "store")["findings"] == []
    for name, seconds in site.times.items():
        print(f"{name} {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s ({len(seconds)} times)")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault happens")
    parser.add_argument("--only", nargs="+", choices=[fault.__name__ for fault in FAULTS], metavar="FAULT")
    parser.add_argument("--minutes", type=float, default=25, help="no fault begins after this time")
    parser.add_argument("--rate", type=int, default=10, help="messages per second")
    parser.add_argument("--seed", type=int, default=SEED)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        run(Site(options.program, stack, options.seed), options)


if __name__ == "__main__":
    main()
