#!/usr/bin/env python3
"""Compares the store in PostgreSQL to that on fjall, in alternating rounds, and measures a bucket that answers in 50 ms.

The database is behind a relay that delays each request by 0.5 ms or more. All of them share the cores of this machine.
"""

import argparse
import asyncio
import collections
import os
import re
import socket
import threading
import time

import imap
import smtp
from run import measure, table
from servers import PASSWORD, USERS, Angarium, milliseconds, until

# isort: split
from lib.database import Postgres
from lib.relay import Relay

MESSAGES = 10_000
OBJECTS = 3000


class OnPostgres(Angarium):
    def __init__(self, name, program, postgres, *settings):
        relay = Relay(postgres.address, delay=0.0005)
        super().__init__(name, program, [f"store.postgres=postgresql://admin@{relay.name}/mail", *settings])
        self.postgres = postgres

    def start(self, accounts=USERS):
        if accounts:
            self.postgres.sql("DROP DATABASE IF EXISTS mail (FORCE); CREATE DATABASE mail")
        super().start([])
        for account in accounts:
            self.server.shell("account", "add", account, input=PASSWORD + "\n")


def engine(server):
    yield "reply to the final dot, p99, ms", server.send(f"-s 50 -n {MESSAGES} -r {USERS[0]}")["p99_ms"]
    until("all mail is delivered", lambda: server.delivered() == MESSAGES)

    server.restart()
    session = imap.Session(server)
    server.settle()
    for name in "first", "next":
        yield f"the {name} SELECT of {MESSAGES:,}, ms", milliseconds(session.ask, "SELECT INBOX")
    yield f"FETCH of {MESSAGES:,} envelopes, ms", milliseconds(session.ask, "FETCH 1:* ENVELOPE")
    yield "FETCH of 1,000 messages, ms", milliseconds(session.ask, "FETCH 1:1000 BODY.PEEK[]")
    session.socket.close()
    yield from smtp.delivery(server)


async def serve_bucket(listener):
    objects = {}

    async def answer(reader, writer):
        while line := await reader.readline():
            method, path, _ = line.split()
            length = re.search(rb"content-length: (\d+)", await reader.readuntil(b"\r\n\r\n"))
            if method == b"PUT":
                objects[path] = await reader.readexactly(int(length[1]))
            await asyncio.sleep(0.05)
            body = objects.get(path, b"") if method == b"GET" else b""
            writer.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (200 if path in objects else 404, len(body), body))

    await (await asyncio.start_server(answer, sock=listener, backlog=1024)).serve_forever()


def offloading(server):
    server.send(f"-s 50 -n {OBJECTS} -r {USERS[0]}")
    until("all mail is delivered", lambda: server.delivered() == OBJECTS)
    time.sleep(1)

    listener = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=asyncio.run, args=[serve_bucket(listener)], daemon=True).start()
    os.environ["BUCKET_KEY"] = "unchecked"
    url = f"http://127.0.0.1:{listener.getsockname()[1]}/mail"
    usual = server.settings
    server.settings = [*usual, f"bucket.url={url}", "bucket.access_key=a", "bucket.secret_key=env:BUCKET_KEY", "store.tier_after=1s"]
    server.restart()
    server.settings = usual

    took = milliseconds(until, "all mail is moved", lambda: server.command("bucket", "status")["objects"] == OBJECTS)
    yield "moved to the bucket, objects/s", 1000 * OBJECTS / took
    session = imap.Session(server)
    session.ask("SELECT INBOX")
    yield "FETCH of 200 messages from the bucket, ms", milliseconds(session.ask, "FETCH 1:200 BODY.PEEK[]")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--before", type=os.path.abspath, metavar="PROGRAM", help="also measure this build, on fjall")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    others = [Angarium("fjall", options.program, [])]
    if options.before:
        others.append(Angarium("before", options.before, []))
    figures = collections.defaultdict(lambda: collections.defaultdict(list))
    with Postgres() as postgres:
        ours = OnPostgres("a shard", options.program, postgres, "cluster.address=127.0.0.1:0")
        others.insert(0, OnPostgres("PostgreSQL for one node", options.program, postgres))
        for benchmark in engine, offloading:
            measure(benchmark, [ours, *others], options.rounds, figures)
    print("\n".join(table(figures, ours, others)))


if __name__ == "__main__":
    main()
