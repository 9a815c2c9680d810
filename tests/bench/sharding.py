#!/usr/bin/env python3
"""Measures a node with cluster.address: the cost of a message with 1, 2 and 4 shards, or with --accounts its start.

One PostgreSQL has all databases, and shares the cores of this machine.
"""

import argparse
import collections
import os
import time
from concurrent.futures import ThreadPoolExecutor

from run import measure, table
from scale import HASH, IMPORTED_AT_ONCE
from servers import Angarium, cpu_ms_of, until

# isort: split
from lib.database import Postgres

TENANTS = 4
MESSAGES = 8000
SESSIONS = 50


class Sharded(Angarium):
    def __init__(self, program, postgres, count):
        self.postgres, self.shards = postgres, ["main", *(f"shard{number}" for number in range(1, count))]
        settings = ["cluster.address=127.0.0.1:0", f"store.postgres={postgres.url}/main"]
        settings += [f"shards.{name}.postgres={postgres.url}/{name}" for name in self.shards[1:]]
        super().__init__(f"shards: {count}", program, settings)

    def start(self, accounts=True):
        if accounts:
            for name in self.shards:
                self.postgres.sql(f"SET client_min_messages = warning; DROP DATABASE IF EXISTS {name} (FORCE); CREATE DATABASE {name}")
        super().start([])

    def add_tenant(self, number):
        self.command("tenant", "add", f"t{number}")
        self.command("domain", "add", f"t{number}.test", "--tenant", f"t{number}", "--no-keys")

    def import_accounts(self, tenant, numbers):
        rows = "".join(f"u{number}@t{tenant}.test,{HASH}\n" for number in numbers)
        self.server.shell("account", "import", input="address,hash\n" + rows)

    def totals(self, column):
        return [sum(row[column] for row in self.command("shard", "show", name)) for name in self.shards]

    def database_cpu_ms(self):
        pid = (self.postgres.data / "postmaster.pid").read_text().split()[0]
        return cpu_ms_of(pid)

    def database_bytes(self):
        """Without the log, whose entries are kept for five minutes."""
        size = """SELECT sum(pg_total_relation_size(oid)) FROM pg_class
            WHERE relnamespace = 'angarium'::regnamespace AND relkind = 'r' AND relname NOT IN ('log', 'blob')"""
        return sum(int(self.postgres.sql(size, name)) for name in self.shards)


def cost(server):
    for tenant in range(TENANTS):
        server.add_tenant(tenant)
        server.import_accounts(tenant, [0])

    def deliver(count, sessions):
        stored = sum(server.totals("messages"))
        result = server.send(f"-s {sessions} -n {count} -u {TENANTS} -r u0@t%d.test")
        until("all mail is delivered", lambda: sum(server.totals("messages")) == stored + count)
        return result

    deliver(1000, SESSIONS)
    size = server.database_bytes()
    for name, sessions in ("in all", SESSIONS), ("for each shard", SESSIONS * len(server.shards)):
        before = server.database_cpu_ms()
        result = deliver(MESSAGES, sessions)
        database = (server.database_cpu_ms() - before) / MESSAGES
        yield f"{SESSIONS} sessions {name}: CPU time of a message in the node, ms", result["cpu_ms"]
        yield f"{SESSIONS} sessions {name}: in PostgreSQL, ms", database
        yield f"{SESSIONS} sessions {name}: in both, ms", result["cpu_ms"] + database

    messages = server.totals("messages")
    yield "the largest share of a shard in the messages, %", 100 * max(messages) / sum(messages)
    yield "records of a message before vacuum, without its body, bytes", (server.database_bytes() - size) / (2 * MESSAGES)


def start(server, accounts):
    """Each tenant has as many accounts as are imported at once."""

    def fill(tenant):
        server.add_tenant(tenant)
        server.import_accounts(tenant, range(IMPORTED_AT_ONCE))

    started = time.monotonic()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(fill, range(accounts // IMPORTED_AT_ONCE)))
    accounts = sum(server.totals("accounts"))
    yield "accounts", accounts
    yield "imported, accounts/s", accounts / (time.monotonic() - started)
    yield "records of an account, bytes", server.database_bytes() / accounts

    for name in server.shards:
        server.postgres.sql("VACUUM ANALYZE", name)
    server.stop()
    started = time.monotonic()
    server.start(accounts=False)
    yield "start, s", time.monotonic() - started
    server.send("-s 1 -n 1 -r u0@t0.test")
    with open(f"/proc/{server.pid}/status") as status:
        yield "the most memory since, MiB", next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) / 1024


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--accounts", type=int, help="measure the start with so many accounts in four shards")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    figures = collections.defaultdict(lambda: collections.defaultdict(list))
    with Postgres(max_connections=300, shared_buffers="1GB", max_wal_size="4GB") as postgres:
        if options.accounts:
            servers = [Sharded(options.program, postgres, 4)]
            measure(lambda server: start(server, options.accounts), servers, 1, figures)
        else:
            servers = [Sharded(options.program, postgres, count) for count in (1, 2, 4)]
            measure(cost, servers, options.rounds, figures)
    print("\n".join(table(figures, servers[0], servers[1:])))


if __name__ == "__main__":
    main()
