#!/usr/bin/env python3
"""Opens each store and each backup of tests/stored with a finished program, and reads its mail.

    tests/interop/deployment/stored_sets.py PROGRAM [WORD...]

The tests in tests/e2e/stored_data use all that is in those data sets, but they have the server compiled in. This script is for a
program that was built otherwise, such as for another processor. Words limit it to the checks that have one of them in their names.
It runs in a network of its own, because the data names hosts. Needs libfaketime.
"""

import contextlib
import dataclasses
import hashlib
import json
import os
import pathlib
import poplib
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers
from lib.database_node import Node
from server import PASSWORD, moved_clock, run_checks, until

STORED = pathlib.Path(__file__).resolve().parents[2] / "stored"

# The address on which the stored nodes of clusters listen.
CLUSTER_ADDRESS = "192.0.2.1"


@dataclasses.dataclass
class Expected:
    """What clients saw when a data set was written."""

    seconds: int
    # For each address, the SHA-256 of each message in its inbox, by UIDL.
    inboxes: dict[str, dict[str, str]]
    password: str = PASSWORD
    master_key: str | None = None
    hashes_line_ends: bool = True

    def digest(self, lines):
        text = b"".join(line + b"\r\n" for line in lines) if self.hashes_line_ends else b"\n".join(lines)
        return hashlib.sha256(text).hexdigest()


def read_inbox(node, address, expected):
    with contextlib.closing(poplib.POP3(*node.addresses["pop3"], timeout=180)) as client:
        client.user(address)
        client.pass_(expected.password)
        listed = [line.decode().split() for line in client.uidl()[1]]
        inbox = {uidl: expected.digest(client.top(number, 1_000_000)[1]) for number, uidl in listed}
        client.quit()
    return inbox


def assert_opens_whole(program, path, is_backup, expected):
    settings = []
    if expected.master_key:
        pathlib.Path("master-key").write_text(expected.master_key)
        settings.append(f"encryption.master_key=file:{os.path.abspath('master-key')}")

    # At the time of the data nothing has expired.
    with moved_clock(FAKETIME=f"{expected.seconds - int(time.time()):+d}"), Node(program, None, *settings) as node:
        if is_backup:
            subprocess.run(node.command("restore", path), check=True, stdout=subprocess.DEVNULL)
        else:
            shutil.copytree(path, node.directory / "data")
        node.start()

        # The node of a cluster must first be elected.
        until("the server takes commands", lambda: subprocess.run(node.command("tenant", "list"), capture_output=True).returncode == 0)
        for address, messages in expected.inboxes.items():
            # The server may have added mail since its start, such as an alert.
            assert messages.items() <= read_inbox(node, address, expected).items(), address
        assert node.shell("account", "list"), "the store has no accounts"
        node.stop()
        assert node.shell("check", "store")["findings"] == []


def named(name, check):
    check.__name__ = name
    return check


def check_of_archive(archive, part):
    def check(program):
        facts = json.loads(archive.with_name(archive.name.replace(".tar.gz", ".json")).read_text())
        expected = Expected(facts["seconds"], facts.get("inboxes", {}), master_key=facts.get("master_key"))
        with tempfile.TemporaryDirectory() as unpacked:
            subprocess.run(["tar", "--extract", "--file", archive, "--directory", unpacked], check=True)
            assert_opens_whole(program, f"{unpacked}/{part}", part == "backup", expected)

    return named(f"{archive.parent.name}/{archive.name}: {part}", check)


def checks_of_archives():
    # The first has no mail, and the mail of the second is in a bucket. The backup of the second has that mail too.
    left_out = {("edge.tar.gz", "data"), ("encrypted.tar.gz", "data")}

    for archive in sorted(STORED.glob("format-*/*.tar.gz")):
        with tarfile.open(archive) as content:
            parts = {pathlib.PurePath(name).parts[0] for name in content.getnames() if name != "."}
        for part in "data", "backup":
            if part in parts and (archive.name, part) not in left_out:
                yield check_of_archive(archive, part)


def check_of_format_2(part):
    def check(program):
        seen = json.loads((STORED / "format-2/seen.json").read_text())
        inboxes = {address: dict(messages) for address, messages in seen.items() if "@" in address}
        # A UIDL begins with the time at which its mailbox was made.
        seconds = int(min(inboxes["alice@example.org"]).partition(".")[0]) + 3600
        expected = Expected(seconds, inboxes, password="pw-long-enough", hashes_line_ends=False)
        with tempfile.TemporaryDirectory() as work:
            assert_opens_whole(program, shutil.copytree(STORED / "format-2" / part, f"{work}/{part}"), part == "backup", expected)

    return named(f"format-2: {part}", check)


def main():
    ldap_servers.enter_namespace()
    subprocess.run(["ip", "address", "add", CLUSTER_ADDRESS, "dev", "lo"], check=True)
    # Stored messages have lines of any length.
    poplib._MAXLINE = 1 << 24

    program, words = os.path.abspath(sys.argv[1]), sys.argv[2:]
    checks = [check_of_format_2("store"), check_of_format_2("backup"), *checks_of_archives()]
    chosen = [check for check in checks if not words or any(word in check.__name__ for word in words)]
    assert chosen, f"no check has one of {words} in its name"
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        return run_checks(chosen, program)


if __name__ == "__main__":
    sys.exit(main())
