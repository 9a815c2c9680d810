#!/usr/bin/env python3
"""Counts the commits and the WAL that PostgreSQL takes to accept and deliver a message of 1 MB, with a bucket and without.

Messages are sent one at a time, so that none share a commit. $WEED is the program of SeaweedFS.
"""

import argparse
import base64
import contextlib
import pathlib
import random
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))

import bucket
from lib.database import Postgres
from lib.database_node import ALICE, Node
from server import until

MAX_COMMITS = 3
MAX_WAL_BYTES = 20_000


def counters(postgres: Postgres, database: str) -> tuple[int, int]:
    """The commits of the shard, and the bytes of WAL of the whole server."""
    commits, wal = postgres.sql("SELECT commits, pg_current_wal_insert_lsn() - '0/0' FROM angarium.shard", database).split("|")
    return int(commits), int(wal)


def deliver(node: Node, postgres: Postgres, database: str) -> tuple[int, int, float]:
    """Returns the commits, the bytes of WAL, and the seconds until the reply, for one message."""
    text = b"From: <a@client.example>\r\n\r\n" + base64.encodebytes(random.randbytes(731_000)).replace(b"\n", b"\r\n")
    commits_before, wal_before = counters(postgres, database)
    with node.smtp() as client:
        started = time.monotonic()
        client.sendmail("a@client.example", ALICE, text)
        seconds = time.monotonic() - started

    until("the message is delivered", lambda: not node.shell("queue", "list")["items"])
    commits, wal = counters(postgres, database)
    return commits - commits_before, wal - wal_before, seconds


def measure(program: str, postgres: Postgres, database: str, settings: list[str], count: int) -> bool:
    """Prints a row of the table, and returns whether it meets the targets."""
    with Node(program, postgres.create(database), *settings) as node:
        node.start().shell("account", "add", ALICE)
        deliver(node, postgres, database)
        commits, wal, seconds = zip(*(deliver(node, postgres, database) for _ in range(count)), strict=True)
        node.inbox(count + 1)
        assert "goes through the database" not in node.log(), "the bucket has failed"

    # The median leaves out the commits of the node's periodic work.
    usual_commits = statistics.median(commits)
    mean_wal = statistics.mean(wal)
    reply = 1000 * statistics.median(seconds)
    print(f"| {database.replace('_', ' ')} | {usual_commits:g} | {max(commits)} | {mean_wal / 1000:.1f} | {reply:.0f} |")
    return bool(usual_commits <= MAX_COMMITS and mean_wal <= MAX_WAL_BYTES)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=pathlib.Path)
    parser.add_argument("--messages", type=int, default=50)
    options = parser.parse_args()
    program = str(options.program.resolve())

    print("| | commits, median | at most | WAL, mean, kB | until the reply, median, ms |\n|---|--:|--:|--:|--:|")
    shared = ["cluster.address=127.0.0.1:0"]
    results = []
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres() as postgres, bucket.running(program) as weed:
        for database, mode in ("one_node", []), ("a_shard", shared):
            # One of the first uploads to a new SeaweedFS can take 20 s.
            settings = [*weed.settings(url=f"{bucket.BUCKET}/{database}", timeout="5m"), "store.tier_after=2m", *mode]
            results.append(measure(program, postgres, database, settings, options.messages))
        measure(program, postgres, "a_shard_without_a_bucket", shared, options.messages)

    print(f"target with a bucket, {MAX_COMMITS} commits and {MAX_WAL_BYTES // 1000} kB: {'met' if all(results) else 'MISSED'}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
