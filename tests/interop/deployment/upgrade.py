#!/usr/bin/env python3
"""Upgrades a single node as the manual says, while `ledger` sends, reads and changes mail.

    tests/interop/deployment/upgrade.py PROGRAM PREVIOUS

`ledger` is looked for beside PROGRAM.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database_node import Node, has_older_store_format
from lib.ledger_flows import Flow
from lib.relay import Relay
from server import SEED, until

USERS = [f"u{number}@example.org" for number in range(4)]


def wait_for_mail(flow: Flow) -> None:
    wanted = flow.accepted + 200
    until("mail is accepted", lambda: flow.accepted >= wanted)


def start(node: Node, fronts: dict[str, Relay]) -> None:
    node.start()
    for name, front in fronts.items():
        front.target = node.addresses[name]


def the_backup_is_restored(program: str, backup: str, stack: contextlib.ExitStack) -> None:
    node = stack.enter_context(Node(program, None))
    subprocess.run(node.command("restore", backup), check=True, stdout=subprocess.DEVNULL)
    with node.start().imap(USERS[1]) as client:
        assert int(client.select()[1][0]) > 0
    assert node.shell("check", "store")["findings"] == []
    print("ok     the backup of the earlier version is restored")


def run(program: str, previous: str, stack: contextlib.ExitStack) -> None:
    node = stack.enter_context(Node(previous, None))
    for user in USERS:
        node.shell("account", "add", user)
    fronts = {"mx": Relay(), "imap": Relay()}
    start(node, fronts)

    flow = Flow(program, "incoming", USERS)
    flow.start(stack, f"--smtp={fronts['mx'].name}", f"--imap={fronts['imap'].name}", "--rate=40", "--pause=300ms", f"--seed={SEED}")
    wait_for_mail(flow)
    backup = os.path.abspath("backup")
    node.shell("backup", backup)

    node.program = program
    verdict = subprocess.run(node.command("check", "upgrade"), check=True, capture_output=True, text=True).stdout
    is_converted = has_older_store_format(previous)
    assert ("will convert the store" if is_converted else "has the format of this version") in verdict, verdict
    node.stop()
    start(node, fronts)
    wait_for_mail(flow)

    flow.stop()
    flow.check(fronts["imap"].name)
    assert node.shell("check", "store")["findings"] == [] and node.shell("crash", "list") == []

    node.stop()
    if is_converted:
        node.program = previous
        node.refuses("serve", "format")
        print("ok     the earlier version refuses the store")
    the_backup_is_restored(program, backup, stack)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("previous", type=os.path.abspath)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        run(options.program, options.previous, stack)


if __name__ == "__main__":
    main()
