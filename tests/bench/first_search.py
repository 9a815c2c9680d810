#!/usr/bin/env python3
"""Imports an mbox into a new server, waits until the server is idle, and measures the first search, also after restarts.

Messages have 4 KiB. A word that occurs is in 3 % of them. Unless a row says so, the word does not occur, so that no search ends early.
"""

import argparse
import os
import pathlib
import statistics
import time
from collections.abc import Iterator

import imap
import jmap
from servers import USERS, Angarium, milliseconds

# The indexer begins a second after an import, and pauses between its steps.
IDLE_SECONDS = 3
RESTARTS = 3


def write_mbox(path: pathlib.Path, count: int) -> None:
    with path.open("w") as file:
        for number in range(count):
            text = imap.message(number).replace("\r\n", "\n")
            file.write(f"From sender@example.net Mon Jan  1 12:00:00 2024\n{text}\n")


def search_over_imap(server: Angarium, word: str = "absentword") -> float:
    session = imap.Session(server)
    session.ask("SELECT INBOX")
    return milliseconds(session.ask, f"SEARCH BODY {word}")


def find_over_imap(server: Angarium) -> float:
    return search_over_imap(server, max(imap.WORDS, key=len))


def search_over_jmap(server: Angarium) -> float:
    """A webmail shows the inbox before its user can search."""
    client = jmap.Client(server)
    client.first_list()
    return milliseconds(client.ids, {"text": "absentword"})


def measure(server: Angarium, count: int) -> Iterator[tuple[str, float]]:
    path = server.directory / "Inbox.mbox"
    write_mbox(path, count)
    assert server.command("import", USERS[0], path, "--into", "INBOX")["copied"] == count
    path.unlink()

    imported, before = time.monotonic(), server.cpu_ms()
    yield "CPU time after the import, s", (server.settle(IDLE_SECONDS) - before) / 1000
    yield "time until the server is idle, s", time.monotonic() - imported - IDLE_SECONDS
    yield "the first SEARCH BODY, ms", search_over_imap(server)

    server.settle(IDLE_SECONDS)
    yield "size of the index, MiB", sum(block.stat().st_size for block in server.server.data.glob("search/*/[0-9]*")) / (1 << 20)
    yield "the first JMAP search, ms", search_over_jmap(server)

    searches = {"SEARCH BODY": search_over_imap, "SEARCH BODY for a word that occurs": find_over_imap, "JMAP search": search_over_jmap}
    for is_cold, condition in (False, "a restart"), (True, "a restart with an empty page cache"):
        for name, search in searches.items():
            times = []
            for _ in range(RESTARTS):
                server.restart(cold=is_cold)
                server.settle()
                times.append(search(server))
            yield f"the first {name} after {condition}, ms", statistics.median(times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("messages", type=int, nargs="?", default=100_000)
    options = parser.parse_args()

    print(f"| {options.messages:,} messages | |\n|---|--:|")
    with Angarium("Angarium", options.program, []).running() as server:
        for name, figure in measure(server, options.messages):
            print(f"| {name} | {figure:,.1f} |", flush=True)


if __name__ == "__main__":
    main()
