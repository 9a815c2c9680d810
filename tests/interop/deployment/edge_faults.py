#!/usr/bin/env python3
"""Runs `ledger` through faults of the links, of two edges and of the server at home. Mail comes in, is read, and goes out.

    tests/interop/deployment/edge_faults.py target/debug/angarium

Each fault happens once. With $EDGE_FAULTS there are so many, most of them short. `ledger` is looked for beside the server.
"""

import collections
import contextlib
import json
import os
import pathlib
import random
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from edge import behind
from home_line import Edge, HomeLine
from internet import GATEWAY, MACHINE, run
from lib.database_node import Node
from lib.ledger_flows import Flow, OutgoingFlow
from machine import PROGRAM, angarium, main
from server import until

OTHER, OTHER_ADDRESS = "other.example.org", "198.51.100.6"
NOBODY = f"nobody@{OTHER}"
SETTINGS = {f"LIMITS__{name}_PER_ACCOUNT": "0" for name in ("MESSAGES", "RECIPIENTS", "SENT")}
SETTINGS |= {"LIMITS__ALLOW": f'["{GATEWAY}"]', "QUEUE__RETRY": "1s", "AUTH__ARGON2_MEMORY": "64KiB", "LOG__LEVEL": "warn"}
# `ledger` looks like a spammer, and reads only the inbox.
SETTINGS |= {"INBOUND__SIGNALS": "false"}


def until_noticed(edge: Edge) -> None:
    edge.until("disconnected")


def a_moment() -> None:
    time.sleep(random.uniform(0.2, 2))


def the_edge_is_killed(world: HomeLine, edge: Edge) -> None:
    edge.stop(signal.SIGKILL)
    edge.start()


def the_edge_is_stopped(world: HomeLine, edge: Edge) -> None:
    edge.stop()
    a_moment()
    edge.start()


def both_edges_are_killed(world: HomeLine, _: Edge) -> None:
    for edge in world.edges:
        edge.stop(signal.SIGKILL)
    a_moment()
    for edge in world.edges:
        edge.start()


@contextlib.contextmanager
def frozen(server):
    server.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        server.process.send_signal(signal.SIGCONT)


def the_edge_stalls(world: HomeLine, edge: Edge) -> None:
    with frozen(edge):
        a_moment()


def the_edge_freezes(world: HomeLine, edge: Edge) -> None:
    with frozen(edge):
        until_noticed(edge)


def the_link_is_reset(world: HomeLine, edge: Edge) -> None:
    run(f"{world.router.prefix} nft add rule ip router outage ip daddr {edge.address} tcp dport 2481 reject with tcp reset")
    until_noticed(edge)
    run(f"{world.router.prefix} nft flush chain ip router outage")


def the_line_loses_packets(world: HomeLine, edge: Edge) -> None:
    with world.dropped(edge):
        a_moment()


def the_line_is_silent(world: HomeLine, edge: Edge) -> None:
    with world.dropped(edge):
        until_noticed(edge)


def home_gets_a_new_address(world: HomeLine, _: Edge) -> None:
    before = [edge.row()["since"] for edge in world.edges]
    # `since` has whole seconds.
    time.sleep(1)
    world.dial_in("192.0.2.11" if world.line == MACHINE else MACHINE)
    until("the links are new", lambda: all(edge.row()["since"] != since for edge, since in zip(world.edges, before, strict=True)))


def home_is_killed(world: HomeLine, _: Edge) -> None:
    world.home.stop(signal.SIGKILL)
    world.home.start()


def home_is_restarted(world: HomeLine, _: Edge) -> None:
    world.home.stop()
    world.home.start()


def home_stalls(world: HomeLine, _: Edge) -> None:
    with frozen(world.home):
        a_moment()


def the_actor_is_killed(world: HomeLine, edge: Edge) -> None:
    angarium(f"actor kill /edges/peers/{edge.address}")


SHORT = [the_edge_is_killed, the_edge_is_stopped, both_edges_are_killed, the_edge_stalls, the_link_is_reset, the_line_loses_packets]
SHORT += [home_is_killed, home_is_restarted, home_stalls, the_actor_is_killed]
LONG = [the_edge_freezes, the_line_is_silent, home_gets_a_new_address]
# No connection ends in them, so they are no excuse for a second copy.
GENTLE = [the_edge_stalls, the_line_loses_packets, home_stalls]


def start_flows(world: HomeLine, stack: contextlib.ExitStack, other: Node) -> tuple[Flow, OutgoingFlow]:
    incoming = Flow(PROGRAM, "incoming", [f"in{number}@example.org" for number in range(5)])
    outgoing = OutgoingFlow(PROGRAM, "outgoing", ["out@example.org", f"one@{OTHER}", f"two@{OTHER}"])
    for user in [*incoming.users, outgoing.users[0]]:
        angarium(f"account add {user}")
    for user in [*outgoing.users[1:], NOBODY]:
        other.shell("account", "add", user)

    def servers(form: str) -> str:
        return ",".join(form.format(edge.address) for edge in world.edges)

    with world.network.entered():
        readers = f"--imap={servers('tls://{}:993')}"
        incoming.start(stack, f"--smtp={servers('starttls://{}:25')}", readers, f"--sender=sender@{OTHER}", "--rate=10", "--mean-size=20k")
        outgoing.start(stack, f"--smtp={servers('tls://{}:465')}", "--auth", "--rate=5", "--sessions=4", "--mean-size=20k")
    return incoming, outgoing


def run_faults(world: HomeLine, flows: tuple[Flow, ...]) -> list[tuple[str, float, float]]:
    """Returns the name, the start and the end of each fault that may end a connection."""
    faults = SHORT + LONG
    further = int(os.environ.get("EDGE_FAULTS", "0")) - len(faults)
    faults += random.choices(SHORT * 3 + LONG, k=max(further, 0))
    random.shuffle(faults)

    interruptions = []
    for number, fault in enumerate(faults, 1):
        started = time.time()
        fault(world, random.choice(world.edges))
        for edge in world.edges:
            edge.until("connected")
        for flow in flows:
            wanted = flow.accepted + 3
            until(f"{flow.name} mail is accepted", lambda flow=flow, wanted=wanted: flow.accepted >= wanted)

        if fault not in GENTLE:
            interruptions.append((fault.__name__, started, time.time()))
        crashes = [line for line in angarium("crash list").splitlines()[1:] if "/edges/peers/" not in line or "kill" not in line]
        assert not crashes, f"after {fault.__name__}: {crashes}"
        print(f"ok     {number}: {fault.__name__}, {time.time() - started:.1f} s", flush=True)

    print(dict(collections.Counter(fault.__name__ for fault in faults)))
    return interruptions


def no_mail_is_lost(world: HomeLine) -> None:
    world.network.ip(f"address add {OTHER_ADDRESS} dev lo")
    listen = f'listeners.mx.bind=["127.0.0.1:0","{OTHER_ADDRESS}:25"]'
    own = [f"server.hostname={OTHER}", "acme.enabled=false", "inbound.authentication=false", "inbound.signals=false"]
    own.append('limits.allow=["203.0.113.0/24","127.0.0.1"]')

    with contextlib.ExitStack() as stack:
        with world.network.entered():
            other = stack.enter_context(Node(PROGRAM, None, listen, *own)).start()
        stack.enter_context(behind(world, *world.edges, **SETTINGS))
        world.update(f"add {OTHER}. A {OTHER_ADDRESS}", f"add {OTHER}. MX 10 {OTHER}.")

        incoming, outgoing = start_flows(world, stack, other)
        # On a fast line, hardly a fault would meet a message.
        with world.slow(6):
            interruptions = run_faults(world, (incoming, outgoing))
        incoming.stop()
        outgoing.stop()

        until("the queue is empty", lambda: not angarium("queue list").strip())
        bounces = json.loads(angarium(f"mail list {outgoing.users[0]} --json"))["items"]
        assert not bounces, bounces
        with world.network.entered():
            incoming.check(f"tls://{world.edges[0].address}:993")
            outgoing.check_at(other, NOBODY, interruptions)


if __name__ == "__main__":
    sys.exit(main([no_mail_is_lost], HomeLine))
