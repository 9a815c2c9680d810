#!/usr/bin/env python3
"""Fills one tenant with a million accounts, and measures the start of a node: on fjall, and on one shard of PostgreSQL.

With --mail-minutes it then delivers mail to all accounts in turn. The target is a node that is ready within 10 s.
With --before, an earlier build fills the store and is started first, so that two builds are compared after one fill.
"""

import argparse
import collections
import os
import shutil
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from run import measure, table
from scale import HASH, IMPORTED_AT_ONCE, ask
from servers import PASSWORD, Angarium, Connection, Load, until
from sharding import SESSIONS, Sharded

# isort: split
from lib.database import Postgres

DOMAIN = "large.test"
PARALLEL_IMPORTS = 4
PERIODS = 5
GB = 10**9
# Filling ends when the disk has less room than this.
RESERVE = 5 * GB

Figures = Iterator[tuple[str, float]]


def addresses(block: int) -> str:
    """The accounts of one import, as the load generator names them."""
    return f"u%d.{block}@{DOMAIN}"


def stored_bytes(server: Angarium) -> int:
    """With bodies. Without the journal, the WAL and the shard's log, none of which grows with the data."""
    if isinstance(server, Sharded):
        return server.database_bytes() + int(server.postgres.sql("SELECT pg_total_relation_size('angarium.blob')", "main"))

    total = 0
    for directory, _, names in os.walk(server.server.data):
        for name in names:
            try:
                if not name.endswith(".jnl"):
                    total += os.stat(os.path.join(directory, name)).st_blocks * 512
            except FileNotFoundError:
                # A compaction has replaced the file.
                continue
    return total


def import_block(server: Angarium, block: int) -> None:
    rows = "".join(f"{addresses(block) % number},{HASH}\n" for number in range(IMPORTED_AT_ONCE))
    server.server.shell("account", "import", input="address,hash\n" + rows)


def fill_accounts(server: Angarium, blocks: int) -> Figures:
    server.command("domain", "add", DOMAIN, "--no-keys")
    started = time.monotonic()
    with ThreadPoolExecutor(PARALLEL_IMPORTS) as pool:
        list(pool.map(import_block, [server] * blocks, range(blocks)))

    accounts = server.command("tenant", "show", "default")["accounts"]
    assert accounts >= blocks * IMPORTED_AT_ONCE, accounts
    yield "accounts", accounts
    yield "imported, accounts/s", accounts / (time.monotonic() - started)

    server.stop()
    if isinstance(server, Sharded):
        server.postgres.sql("VACUUM ANALYZE", "main")
    yield "stored for an account, bytes", stored_bytes(server) / accounts


def start(server: Angarium, user: str) -> Figures:
    """Starts the stopped server. The user must have no mail yet."""
    database_cpu_ms = server.database_cpu_ms() if isinstance(server, Sharded) else None
    started = time.monotonic()
    server.start([])
    yield "from the start until ready, s", time.monotonic() - started

    session = Connection(server.ports["imap"])
    session.until(rb"\* OK")
    ask(session, f"LOGIN {user} {PASSWORD}")
    yield "until the first login, s", time.monotonic() - started

    Load("smtp", server.ports["mx"], f"-s 1 -n 1 -r {user}").result()
    until("the message is delivered", lambda: b"MESSAGES 1" in session.exchange("A1 STATUS INBOX (MESSAGES)", b"A1 "))
    yield "until the first delivery, s", time.monotonic() - started
    session.socket.close()

    while "directory" in server.command("status"):
        time.sleep(0.5)
    yield "until all accounts are loaded, s", time.monotonic() - started
    yield "memory then, MiB", server.memory_mib("Anonymous")
    yield "CPU time of the node until then, s", server.cpu_ms() / 1000
    if database_cpu_ms is not None:
        yield "CPU time of PostgreSQL until then, s", (server.database_cpu_ms() - database_cpu_ms) / 1000


def start_earlier_build(server: Angarium, user: str, next_program: str) -> Figures:
    """The earlier build comes first, because the next one may convert the store."""
    for name, figure in start(server, user):
        yield f"earlier build: {name}", figure
    server.stop()
    server.program = next_program


def deliver_block(server: Angarium, block: int, size: int) -> None:
    expected = server.delivered() + IMPORTED_AT_ONCE
    options = f"-s {SESSIONS} -n {IMPORTED_AT_ONCE} -u {IMPORTED_AT_ONCE} -l {size} -r {addresses(block)}"
    Load("smtp", server.ports["mx"], options).result()
    until("all mail is delivered", lambda: server.delivered() == expected)


def fill_mail(server: Angarium, blocks: int, options: argparse.Namespace) -> Figures:
    without_mail = stored_bytes(server)
    rounds = 0
    is_full = False

    for period in range(1, PERIODS + 1):
        started = time.monotonic()
        earlier_rounds = rounds
        while not is_full and time.monotonic() - started < options.mail_minutes * 60 / PERIODS:
            deliver_block(server, rounds % blocks, options.message_bytes)
            rounds += 1
            is_full = stored_bytes(server) > options.max_gb * GB or shutil.disk_usage(server.directory).free < RESERVE

        yield f"period {period}: deliveries/s", (rounds - earlier_rounds) * IMPORTED_AT_ONCE / (time.monotonic() - started)
        yield f"period {period}: messages at its end", rounds * IMPORTED_AT_ONCE
        if is_full:
            break

    yield "stored for a message with its body, bytes", (stored_bytes(server) - without_mail) / (rounds * IMPORTED_AT_ONCE)
    yield "stored in all, GB", stored_bytes(server) / GB
    yield "memory with mail, MiB", server.memory_mib("Anonymous")
    yield "from the start until ready with mail, s", server.restart()


def benchmark(server: Angarium, options: argparse.Namespace) -> Figures:
    blocks = max(1, options.accounts // IMPORTED_AT_ONCE)
    # The newest accounts are loaded last.
    newest = addresses(blocks - 1)

    parts = [fill_accounts(server, blocks)]
    if options.before:
        parts.append(start_earlier_build(server, newest % 1, options.program))
    parts.append(start(server, newest % 0))
    if options.mail_minutes:
        parts.append(fill_mail(server, blocks, options))

    for part in parts:
        for name, figure in part:
            print(f"{server.name}: {name}: {figure:,.1f}", file=sys.stderr)
            yield name, figure


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--accounts", type=int, default=1_000_000, help=f"a multiple of {IMPORTED_AT_ONCE}")
    parser.add_argument("--before", type=os.path.abspath, help="an earlier build to compare the start with")
    parser.add_argument("--only", choices=["fjall", "shard"])
    parser.add_argument("--mail-minutes", type=float, default=0, help="deliver mail for so long to each store")
    parser.add_argument("--max-gb", type=float, default=float("inf"), help="end the deliveries when the store has this size")
    parser.add_argument("--message-bytes", type=int, default=4096)
    options = parser.parse_args()

    figures: dict[str, dict[Angarium, list[float]]] = collections.defaultdict(lambda: collections.defaultdict(list))
    first_program = options.before or options.program
    servers = []
    if options.only != "shard":
        servers.append(Angarium("fjall", first_program, []))
        measure(lambda server: benchmark(server, options), servers, 1, figures)
    if options.only != "fjall":
        with Postgres(shared_buffers="1GB", max_wal_size="4GB") as postgres:
            servers.append(Sharded(first_program, postgres, 1))
            measure(lambda server: benchmark(server, options), servers[-1:], 1, figures)
    print("\n".join(table(figures, servers[0], servers[1:])))


if __name__ == "__main__":
    main()
