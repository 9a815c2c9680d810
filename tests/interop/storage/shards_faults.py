#!/usr/bin/env python3
"""Runs `ledger` through faults of three nodes, of two shards that each have a synchronous standby, and of SeaweedFS.

Mail comes from outside, passes between tenants of both shards, and leaves for another server.
$WEED is the program of SeaweedFS, and `ledger` is looked for beside the server's.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import bucket
from lib.database import Postgres
from lib.database_node import Node, smtp_code
from lib.ledger_flows import Flow, OutgoingFlow
from lib.relay import Relay
from server import SEED, own_loopback, until

SHARDS = ["main", "east"]
# Each shard keeps the tenant with its name. The third one moves.
TENANTS = [*SHARDS, "moving"]
TIMEOUT = 5
# The account of the other server that gets no mail.
NOBODY = "nobody@other.example"
LIMITS = "messages_per_account recipients_per_account sent_per_account".split()
# Every commit has this key.
COMMIT = b"sequence"
TLS_RECORD = b"\x17\x03\x03"
# A kill during DATA leaves chunks that were never accepted, for the leader's hourly round. These still have their upload mark,
# whose key is tenant, partition, "u" and blob.
CHUNKS = """SELECT count(*) FROM angarium.blob AS chunk WHERE length(value) > 500 AND NOT EXISTS (
    SELECT FROM angarium.blob AS mark WHERE mark.key = overlay(substring(chunk.key FOR 23) PLACING 'u'::bytea FROM 7))"""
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
        self.fronts = {"mx": Relay(), "submission": Relay(), "imap": Relay()}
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
    def __init__(self, program, previous, stack, seed):
        self.program, self.stack, self.flows, self.random = program, stack, [], random.Random(seed)
        self.times = collections.defaultdict(list)
        self.bucket = bucket.Site(program)
        stack.callback(self.bucket.weed.wait)
        stack.callback(self.bucket.weed.kill)
        self.shards = {name: Shard(stack) for name in SHARDS}
        self.bucket.create()
        self.to_bucket = Relay((bucket.HOST, bucket.PORT), host=bucket.HOST)

        self.other_server = stack.enter_context(Node(program, None, "server.hostname=other.example")).start()
        self.other_server.shell("account", "add", NOBODY)
        route = ["host=127.0.0.1", f"port={self.other_server.addresses['mx'][1]}", "tls=none"]

        settings = self.bucket.settings(url=f"https://{self.to_bucket.name}/mail/old", timeout=f"{TIMEOUT}s", delete_after="1h")
        settings += [f"store.postgres_timeout={TIMEOUT}s", "queue.retry=1s", *(f"limits.{name}=0" for name in LIMITS)]
        settings += [f'routes."other.example".{setting}' for setting in route]
        settings.append('store.placement=["main"]')
        self.nodes = [stack.enter_context(Member(previous or program, self.shards, settings)) for _ in range(3)]
        for node in self.nodes:
            node.start()
        self.wait_until_healthy()

        node = self.nodes[0]
        for tenant in TENANTS:
            node.shell("tenant", "add", tenant)
            node.shell("domain", "add", f"{tenant}.example", "--tenant", tenant, "--no-keys")
        for shard in SHARDS:
            node.shell("account", "add", f"probe@{shard}.example")
        node.shell("tenant", "move", "east", "east")

    def start_flow(self, name, tenants, options, kind=Flow):
        """The sender belongs to the first tenant. `other` is the other server."""
        users = [f"{name}{number}@{tenant}.example" for number, tenant in enumerate(tenants)]
        for user, tenant in zip(users, tenants, strict=True):
            (self.other_server if tenant == "other" else self.nodes[0]).shell("account", "add", user)

        words = [*options.split(), f"--seed={self.random.getrandbits(32)}"]
        for node in self.nodes:
            words.append(f"--smtp=starttls://{node.fronts['submission'].name}" if "--auth" in words else f"--smtp={node.fronts['mx'].name}")
            if kind is Flow:
                words.append(f"--imap={node.fronts['imap'].name}")

        flow = kind(self.program, name, users)
        flow.start(self.stack, *words)
        self.flows.append(flow)

    def wait_until_healthy(self, expected_problem=None):
        def is_healthy(node):
            assert node.process.poll() is None, f"a node has ended: {node.log()[-2000:]}"
            status = node.shell("shard", "list")
            states = [it["state"] for it in status["nodes"] + status["shards"]]
            problems = [it for it in status["problems"] if not expected_problem or expected_problem not in it]
            return not problems and states == ["running"] * len(self.nodes) + ["ready"] * len(SHARDS)

        until("all nodes are healthy", lambda: all(map(is_healthy, self.nodes)))

    def wait_for_mail(self):
        before = {flow: flow.accepted for flow in self.flows}
        until("ten messages are accepted", lambda: sum(flow.accepted - before[flow] for flow in self.flows) >= 10)
        until("each kind of mail is accepted", lambda: all(flow.accepted > before[flow] for flow in self.flows))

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


def upgrade(site):
    """One node after the other. Both versions run together until the last one, and each owns shards in turn."""
    for number, node in enumerate(site.nodes, 1):
        node.stop()
        node.program = site.program
        node.start()
        site.wait_until_healthy("runs an earlier version")
        for _ in range(3):
            site.wait_for_mail()
        print(f"ok     the upgrade of node {number}", flush=True)

    site.wait_until_healthy()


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


def frozen_follower(site, _):
    """The leader takes over the node's deliveries, and the node goes on with the same ones when it thaws."""
    node = site.owner("main")[1]
    node.process.send_signal(signal.SIGSTOP)
    time.sleep(site.random.uniform(2, TIMEOUT + 2))
    node.process.send_signal(signal.SIGCONT)


def start_without_a_shard(site, _):
    site.shards["east"].primary.crash()
    node = site.random.choice(site.nodes)
    node.kill()
    node.start()
    site.shards["east"].primary.start()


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
    time.sleep(TIMEOUT)
    site.bucket.weed.send_signal(signal.SIGCONT)


def broken_bucket(site, _):
    """Connections break while large messages are uploaded, before or after the bucket has stored them."""
    for _ in range(20):
        setattr(site.to_bucket, site.random.choice(["lose_request", "lose_reply"]), TLS_RECORD)
        time.sleep(0.1)
    site.to_bucket.lose_request = site.to_bucket.lose_reply = None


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


FAULTS = [killed_owner, frozen_owner, stopped_owner, frozen_follower, wiped_node, all_nodes_killed, start_without_a_shard]
FAULTS += [owner_cut_from_its_database, owner_cut_from_nodes, all_nodes_cut_from_each_other, lost_commit, lost_reply]
FAULTS += [crashed_database, absent_standby, failover, frozen_bucket, broken_bucket, move, interrupted_move]
# These never keep the leader from recording what another server has answered.
GENTLE_FAULTS = [stopped_owner, frozen_bucket, broken_bucket, move]


def start_flows(site, rate):
    submitted = f"--auth --rate={max(1, rate // 3)} --sessions=3 --pause=1s"
    site.start_flow("incoming", TENANTS * 2, f"--rate={rate} --pause=300ms")
    site.start_flow("large", ["main", *TENANTS], f"--rate=1 --sessions=3 --mean-size={rate * 100}k --pause=2s --delete=80")
    site.start_flow("eastward", ["main", "east", "east", "moving"], submitted)
    site.start_flow("westward", ["east", "main", "main", "moving"], submitted)
    site.start_flow("outgoing", ["moving", "other", "other"], submitted, OutgoingFlow)
    site.wait_for_mail()


def run_faults(site, options):
    """Returns the name, the start and the end of each fault that may interrupt the leader."""
    interruptions = []
    faults = [fault for fault in FAULTS if not options.only or fault.__name__ in options.only] * options.rounds
    site.random.shuffle(faults)
    deadline = time.monotonic() + 60 * options.minutes
    for number, fault in enumerate(faults, 1):
        started, shard = time.time(), site.random.choice(SHARDS)
        fault(site, shard)
        site.wait_until_healthy()
        if fault not in GENTLE_FAULTS:
            interruptions.append((fault.__name__, started, time.time()))
        site.wait_for_mail()
        crashes = [crash for node in site.nodes for crash in node.shell("crash", "list") if crash["error"] != CLIENT_GONE]
        assert not crashes, f"after {fault.__name__} ({shard}): {crashes}"
        assert site.bucket.weed.poll() is None, f"SeaweedFS has ended: {pathlib.Path('weed.log').read_text()[-3000:]}"
        print(f"ok     {number}: {fault.__name__} ({shard}), {time.time() - started:.1f} s", flush=True)
        if time.monotonic() > deadline and number < len(faults):
            print(f"SKIPPED: the last {len(faults) - number} faults, because the time is over")
            break
    return interruptions


def run(site, options):
    start_flows(site, options.rate)
    if options.previous:
        upgrade(site)
    interruptions = run_faults(site, options)
    for flow in site.flows:
        flow.stop()

    node = site.nodes[0]
    site.target()
    until("the queue is empty", lambda: not node.shell("queue", "list")["items"])
    until("all messages have left the databases", lambda: all(it.primary.sql(CHUNKS, "mail") == "0" for it in site.shards.values()))
    *local, outgoing = site.flows
    for flow in local:
        flow.check(node.fronts["imap"].name)
    outgoing.check_at(site.other_server, NOBODY, interruptions)
    assert node.shell("check", "store")["findings"] == []
    for name, seconds in site.times.items():
        print(f"{name} {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s ({len(seconds)} times)")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--previous", type=os.path.abspath, metavar="PROGRAM", help="begin with this version, and upgrade under load")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault happens")
    parser.add_argument("--only", nargs="+", choices=[fault.__name__ for fault in FAULTS], metavar="FAULT")
    parser.add_argument("--minutes", type=float, default=25, help="no fault begins after this time")
    parser.add_argument("--rate", type=int, default=6, help="messages per second from outside; the other loads follow it")
    parser.add_argument("--seed", type=int, default=SEED)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        run(Site(options.program, options.previous, stack, options.seed), options)


if __name__ == "__main__":
    main()
