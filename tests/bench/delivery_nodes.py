#!/usr/bin/env python3
"""Measures the CPU time of a node while one, two and three nodes take the same total load: the incoming mail of the real day.

A further node owns the only shard and takes no mail, because committing is not divided. All nodes and PostgreSQL share the cores of
this machine. What an idle node uses in the same time is subtracted. Every node also hears of every commit; a node without mail shows
what that costs.
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from servers import cpu_ms_of, until

# isort: split
from lib.database import Postgres
from lib.database_node import Node

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "day"))
from mail import DOMAIN, compose
from plan import Plan

NODES = 3
SESSIONS = 12
IDLE_SECONDS = 5
# The CPU time of one of n nodes should be at most this many times the n-th part of that of one node.
TARGET = 1.2


def cpu_ms(nodes):
    return [cpu_ms_of(node.process.pid) for node in nodes]


def start(stack, program, accounts):
    """The first node is the owner."""
    url = stack.enter_context(Postgres(max_connections=300, shared_buffers="1GB", max_wal_size="4GB")).create("main")
    nodes = []
    for _ in range(NODES + 1):
        nodes.append(stack.enter_context(Node(program, url, "cluster.address=127.0.0.1:0", "log.level=warn")).start())

    nodes[0].shell("domain", "add", DOMAIN, "--no-keys")
    for account in accounts:
        nodes[0].shell("account", "add", account)
    until("all nodes work", lambda: all(node.shell("actor", "/cluster/monitor")["state"]["workers"] == len(nodes) for node in nodes))

    # Otherwise each node would test all passwords for placeholders at some time during the measurement.
    for node in nodes:
        node.shell("check", "routine")
    return nodes


def deliver(owner, nodes, messages, rate):
    """Sends the messages to the nodes in turn, each over a new connection, and waits until they are delivered."""

    def stored():
        return owner.shell("shard", "show", "main")[0]["messages"]

    def send(number):
        letter, text = messages[number]
        time.sleep(max(0, started + number / rate - time.monotonic()))
        with nodes[number % len(nodes)].smtp() as client:
            client.sendmail(letter.sender, letter.recipients, text)

    expected = stored() + len(messages)
    started = time.monotonic()
    with ThreadPoolExecutor(SESSIONS) as pool:
        list(pool.map(send, range(len(messages))))
    until("all mail is delivered", lambda: stored() == expected)


def measure(nodes, action, *arguments):
    """Returns the CPU time of each node in ms, and the duration in seconds."""
    before = cpu_ms(nodes)
    started = time.monotonic()
    action(*arguments)
    return [end - begin for begin, end in zip(before, cpu_ms(nodes), strict=True)], time.monotonic() - started


def median_of(rounds):
    rates, per_message = zip(*rounds, strict=True)
    return statistics.median(rates), [statistics.median(of_node) for of_node in zip(*per_message, strict=True)]


def report(results):
    """For each number of nodes there is the rate, and each node's CPU time for a message of the whole load."""
    _, [_, alone, *without_mail] = results[0]
    hearing = statistics.mean(without_mail)
    print(f"Hearing of a message takes {hearing:.2f} ms on every node. The target is at most {TARGET} times 1/n.\n")

    print("| nodes | messages/s | each node, ms | times 1/n | without hearing, ms | times 1/n | the owner, ms |")
    print("|--:" * 7 + "|")
    for count, (rate, [owner, *others]) in enumerate(results, 1):
        each = statistics.mean(others[:count])
        figures = [each, count * each / alone, each - hearing, count * (each - hearing) / (alone - hearing), owner]
        print(f"| {count} | {rate:.0f} | " + " | ".join(f"{figure:.2f}" for figure in figures) + " |")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--messages", type=int, default=1200, help="for each number of nodes, in each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rate", type=int, default=100, help="messages a second in all")
    options = parser.parse_args()

    plan = Plan(seed=1, scale=0.01)
    messages = [(letter, compose(letter)) for letter in plan.letters("in", options.messages)]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        nodes = start(stack, options.program, plan.accounts)
        deliver(nodes[0], nodes[1:], messages[: len(messages) // 4], options.rate)
        idle, _ = measure(nodes, time.sleep, IDLE_SECONDS)

        rounds = {count: [] for count in range(1, NODES + 1)}
        for count in list(rounds) * options.rounds:
            used, seconds = measure(nodes, deliver, nodes[0], nodes[1 : count + 1], messages, options.rate)
            per_message = [(ms - rest * seconds / IDLE_SECONDS) / len(messages) for ms, rest in zip(used, idle, strict=True)]
            rounds[count].append((len(messages) / seconds, per_message))

    print(f"An idle node uses {statistics.mean(idle[1:]) / IDLE_SECONDS:.0f} ms a second.")
    report([median_of(of_count) for of_count in rounds.values()])


if __name__ == "__main__":
    main()
