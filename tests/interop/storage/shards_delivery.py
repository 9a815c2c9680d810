#!/usr/bin/env python3
"""Which of the nodes that share databases delivers a message, and that it arrives once.

Usage: shards_delivery.py PROGRAM [WORD...] runs the checks that have one of the words in their names.
"""

import contextlib
import pathlib
import re
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import Postgres
from lib.database_node import ALICE, Alerts, Node
from lib.relay import Relay
from lib.scripted_server import ScriptedServer
from server import run_checks, until
from shards import BOB, LARGE, PROGRAM, Site, is_sound, owned_by

CAROL = "carol@example.org"
TENANTS = {ALICE: "default", BOB: "acme"}
NO_LIMITS = [f"limits.{name}=0" for name in ("messages_per_account", "recipients_per_account", "recipients_per_tenant")]


def state_of(node, actor):
    return node.shell("actor", actor)["state"] or {}


def wait_for_workers(nodes):
    for node in nodes:
        until("the nodes divide the work", lambda node=node: state_of(node, "/cluster/monitor").get("workers") == len(nodes))


def start(site, count):
    """The first node is the leader. Nothing changes owners afterwards, which would move the shares for a moment."""
    nodes = site.start(1)
    nodes += [site.node().start() for _ in range(count - 1)]
    until("the shards are spread", lambda: owned_by(nodes[0]) == ["main"])
    wait_for_workers(nodes)
    return nodes


def transmit(client, sender, recipient, rest="\ntext"):
    """Returns the id of the message."""
    assert client.mail(sender)[0] == 250 and client.rcpt(recipient)[0] == 250
    code, reply = client.data(f"From: <{sender}>\nTo: <{recipient}>\nSubject: hello\n{rest}\n")
    assert code == 250, reply
    return reply.decode().split()[-1]


def receive(node, user):
    with node.smtp() as client:
        client.ehlo()
        return transmit(client, "a@client.example", user)


def deliverers(nodes, message):
    """Waits for the delivery, and returns the nodes that have logged it."""
    line = re.compile(rf"(appended|filtered|delivered) .*{message}")
    return until("the delivery", lambda: [node for node in nodes if line.search(node.log())])


def queue_of(user):
    return f"/tenants/{TENANTS[user]}/queues/local/queue"


def suspend_queue(node, user):
    """The user gets one message, which starts the queue."""
    deliverers([node], receive(node, user))
    node.shell("actor", "suspend", queue_of(user))


def wait_for_empty_queue(node):
    until("the queue is empty", lambda: not node.shell("queue", "list")["items"])


def each_node_delivers_its_mail_and_the_leader_sends(postgres):
    sink = ScriptedServer(extensions=())
    route = [f'routes."far.example".{setting}' for setting in ("host=127.0.0.1", f"port={sink.port}", "tls=none")]
    with Site(postgres, *route) as site:
        nodes = start(site, 3)
        nodes[0].shell("tenant", "limit", "acme", "--deliveries", "8")
        for node in nodes:
            for user in ALICE, BOB:
                assert deliverers(nodes, receive(node, user)) == [node]
            with node.submission(ALICE) as client:
                assert deliverers(nodes, transmit(client, ALICE, "fay@far.example")) == [nodes[0]]
        assert [state_of(node, queue_of(BOB))["workers"] for node in nodes] == [3, 3, 2]

        nodes.pop(0).stop()
        for node in nodes:
            with node.submission(ALICE) as client:
                [sender] = deliverers(nodes, transmit(client, ALICE, "fay@far.example"))
            assert "main" in owned_by(sender)
        assert len(sink.taken) == 5 and all(is_sound(node) for node in nodes)


def commands_and_alerts_reach_the_node_that_delivers(postgres):
    with Alerts() as alerts, Site(postgres, *alerts.settings) as site:
        leader, other = nodes = start(site, 2)
        suspend_queue(other, ALICE)
        message = receive(other, ALICE)
        assert "is suspended on the node" in str(leader.shell("trail", message))
        advice = re.search(r"actor resume [^']+", str(leader.shell("queue", "why", message)))[0]

        leader.shell("queue", "hold", message)
        leader.shell(*advice.split())
        deliverers([other], receive(other, ALICE))
        leader.inbox(2)
        leader.shell("queue", "release", message)
        assert deliverers(nodes, message) == [other]

        script = pathlib.Path("failing.sieve").resolve()
        script.write_text('require "ihave"; error "on purpose";')
        other.shell("sieve", "put", ALICE, "main", str(script), "--activate")
        assert deliverers(nodes, receive(other, ALICE)) == [other]
        until("the alert", lambda: b"Sieve script has failed" in alerts.received)


def the_leader_takes_over_from_a_frozen_or_dead_node(postgres):
    with Site(postgres) as site:
        leader, _, other = nodes = start(site, 3)
        suspend_queue(other, BOB)
        message = receive(other, BOB)
        other.process.send_signal(signal.SIGSTOP)
        assert deliverers(nodes, message) == [leader]

        # The thawed node still has the message in its memory.
        other.process.send_signal(signal.SIGCONT)
        wait_for_workers(nodes)
        other.shell("actor", "resume", queue_of(BOB))
        suspend_queue(other, BOB)

        message = receive(other, BOB)
        other.kill()
        assert deliverers(nodes, message) == [leader]
        wait_for_empty_queue(leader)
        leader.inbox(4, BOB)
        assert is_sound(leader)


def a_new_leader_takes_over_from_the_dead_one(postgres):
    with Site(postgres) as site:
        leader, other = start(site, 2)
        suspend_queue(leader, ALICE)
        message = receive(leader, ALICE)
        leader.kill()
        assert deliverers([leader, other], message) == [other]
        other.inbox(2)


def a_wiped_node_finds_its_mail(postgres):
    with Site(postgres) as site:
        leader, other = start(site, 2)
        [address] = [it["address"] for it in other.shell("shard", "list")["nodes"] if it["is_this_node"]]
        for node in leader, other:
            suspend_queue(node, ALICE)
        message = receive(other, ALICE)
        other.kill()

        wiped = site.enter_context(Node(PROGRAM, site.main, *site.settings, f"cluster.address={address}")).start()
        assert deliverers([leader, other, wiped], message) == [wiped]
        wiped.inbox(3)


def the_leader_takes_over_from_a_node_that_is_cut_off_from_one_shard(postgres):
    with Site(postgres, "store.postgres_timeout=3s") as site:
        nodes = start(site, 2)
        relay = Relay(postgres.address)
        through_relay = f"shards.east.postgres=postgresql://admin@{relay.name}/{site.name}_east"
        other = site.enter_context(Node(PROGRAM, site.main, *site.settings, through_relay)).start()
        nodes.append(other)
        wait_for_workers(nodes)

        suspend_queue(other, BOB)
        message = receive(other, BOB)
        relay.is_passable.clear()
        assert deliverers(nodes, message) == [nodes[0]]

        relay.is_passable.set()
        wait_for_workers(nodes)
        assert deliverers(nodes, receive(other, ALICE)) == [other]


def of_two_colliding_numbers_one_delivers(postgres):
    with Site(postgres) as site:
        nodes = start(site, 2)
        postgres.sql("UPDATE angarium.shard SET last_node = last_node + 255", f"{site.name}_main")
        nodes.append(site.node().start())
        wait_for_workers(nodes)
        assert deliverers(nodes, receive(nodes[2], ALICE)) == [nodes[1]]

        nodes.pop(1).stop()
        until("the other one has the partition", lambda: deliverers(nodes, receive(nodes[1], ALICE)) == [nodes[1]])


def two_nodes_with_one_partition_deliver_once(postgres):
    count = 10
    with Site(postgres, *NO_LIMITS) as site:
        [leader] = site.start(1)
        leader.shell("account", "add", CAROL)
        leader.shell("vacation", "set", CAROL, "I am away.")
        leader.shell("mailing-list", "add", "all@example.org")
        leader.shell("mailing-list", "member", "add", "all@example.org", ALICE, BOB)

        # Without its monitor, the leader keeps the partition of the new node.
        leader.shell("actor", "suspend", "/cluster/monitor")
        other = site.node().start()
        until("the new node works", lambda: state_of(other, "/cluster/monitor").get("workers") == 2)
        leader.shell("account", "add", "probe@example.org")
        nodes = [leader, other]
        until("both nodes make the same attempt", lambda: deliverers(nodes, receive(other, "probe@example.org")) == nodes)

        with other.submission(ALICE) as client:
            for recipient in [BOB, CAROL, "all@example.org"] * count:
                transmit(client, ALICE, recipient)
            transmit(client, ALICE, BOB, f"\n{LARGE}")
        wait_for_empty_queue(other)

        # Alice has the posts and one vacation reply.
        for user, expected in (ALICE, count + 1), (BOB, 2 * count + 1), (CAROL, count):
            other.inbox(expected, user)
        leader.shell("actor", "resume", "/cluster/monitor")
        assert is_sound(leader) and is_sound(other)


def invitation(uid, day, room):
    lines = ["Content-Type: text/calendar; method=REQUEST", "", "BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "METHOD:REQUEST"]
    lines += ["BEGIN:VEVENT", f"UID:{uid}", "DTSTAMP:20250101T000000Z", f"DTSTART:209001{day:02}T100000Z", "DURATION:PT1H", "SUMMARY:x"]
    return "\n".join([*lines, f"ORGANIZER:mailto:{ALICE}", f"ATTENDEE;RSVP=TRUE:mailto:{room}", "END:VEVENT", "END:VCALENDAR"])


def invitations_on_all_nodes_book_a_room_once_a_day(postgres):
    room = "room@example.org"
    days = 8
    with Site(postgres, *NO_LIMITS) as site, ThreadPoolExecutor() as pool:
        nodes = start(site, 3)
        nodes[0].shell("account", "add", room)
        nodes[0].shell("resource", "set", room, "room")

        messages = []
        for number, node in enumerate(nodes):
            suspend_queue(node, ALICE)
            with node.submission(ALICE) as client:
                messages += [transmit(client, ALICE, room, invitation(f"{number}-{day}", day + 1, room)) for day in range(days)]
        list(pool.map(lambda node: node.shell("actor", "resume", queue_of(ALICE)), nodes))
        wait_for_empty_queue(nodes[0])

        trails = str([nodes[0].shell("trace", message) for message in messages])
        assert (trails.count("has accepted"), trails.count("has declined")) == (days, 2 * days), trails


def tenants_of_two_shards_write_to_each_other_under_load(postgres):
    count = 50

    def submit(node, sender, recipient):
        with node.submission(sender) as client:
            for _ in range(count):
                transmit(client, sender, recipient)

    with Site(postgres, *NO_LIMITS) as site, ThreadPoolExecutor(12) as pool:
        nodes = start(site, 3)
        sessions = [pool.submit(submit, node, *users) for node in nodes * 2 for users in [(ALICE, BOB), (BOB, ALICE)]]
        for session in sessions:
            session.result()

        # Listing a long queue again and again would take the processors from the deliveries.
        until("the deliveries", lambda: sum(node.log().count(" appended ") for node in nodes) >= 12 * count)
        wait_for_empty_queue(nodes[0])
        for user in ALICE, BOB:
            nodes[0].inbox(6 * count, user)
        assert all(is_sound(node) for node in nodes)


CHECKS = [
    each_node_delivers_its_mail_and_the_leader_sends,
    commands_and_alerts_reach_the_node_that_delivers,
    the_leader_takes_over_from_a_frozen_or_dead_node,
    a_new_leader_takes_over_from_the_dead_one,
    a_wiped_node_finds_its_mail,
    the_leader_takes_over_from_a_node_that_is_cut_off_from_one_shard,
    of_two_colliding_numbers_one_delivers,
    two_nodes_with_one_partition_deliver_once,
    invitations_on_all_nodes_book_a_room_once_a_day,
    tenants_of_two_shards_write_to_each_other_under_load,
]

if __name__ == "__main__":
    chosen = [check for check in CHECKS if not sys.argv[2:] or any(word in check.__name__ for word in sys.argv[2:])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False, max_connections=400) as server:
        sys.exit(run_checks(chosen, server))
