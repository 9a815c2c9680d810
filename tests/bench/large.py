"""A server with 1,000,000 messages, in mailboxes or in its queue, beside an empty one. MESSAGES sets another number."""

import os
import statistics
import time

import imap
import smtp
from servers import SINK_PORT, USERS, Angarium, Load, milliseconds

MESSAGES = int(os.environ.get("MESSAGES", 1_000_000))
DOMAINS = 10_000
# Nothing listens on port 1.
SETTINGS = [*smtp.route("*", 1), *smtp.route("live.example", SINK_PORT), *smtp.UNLIMITED]


def compare(server, benchmark, prepare=lambda _: None):
    """Runs a benchmark in turn on this server and on one that was empty."""
    with Angarium("empty", server.program, server.settings).running() as empty:
        prepare(empty)
        rounds = [(dict(benchmark(server)), dict(benchmark(empty))) for _ in range(5)]
    for name in rounds[0][0]:
        full, fresh = (statistics.median(figures[name] for figures in column) for column in zip(*rounds))
        yield name, full
        yield f"{name}, as % of an empty server", 100 * full / fresh


def stored(server):
    yield "rate while one mailbox is filled, messages/s", server.send(f"-s 200 -P -n {MESSAGES} -r {USERS[0]}")["rate"]
    assert server.delivered() == MESSAGES
    yield "memory (PSS), MiB", server.memory_mib()
    yield "size on disk, GiB", sum(path.stat().st_blocks for path in server.directory.rglob("*")) / (1 << 21)
    yield from compare(server, smtp.delivery)
    Load("smtp", server.ports["mx"], "-s 50 -k 0 -D 1").result()
    yield "start after SIGKILL, s", server.restart(kill=True)
    yield "start after a clean stop, s", server.restart()
    server.settle()
    for name in "the first SELECT of that mailbox, ms", "the next SELECT, ms":
        yield name, milliseconds(imap.Session(server).ask, "SELECT INBOX")


def stop_signing(server):
    keys = server.command("domain", "key", "list", "bench.test")
    server.command("domain", "key", "retire", "bench.test", *(key["selector"] for key in keys))
    imap.Session(server)


def queued(server):
    """The messages are unsigned, for 10,000 domains behind a smart host that refuses connections."""
    yield "memory (PSS) when empty, MiB", server.memory_mib()
    stop_signing(server)
    # The server limits the messages of one connection.
    options = f"-s 100 -k 1000 -P -n {MESSAGES} {smtp.submission(server, 'example')} -u {DOMAINS} -r friend@d%d.example"
    yield "rate while the queue is filled, messages/s", Load("smtp", server.ports["submission"], options).result()["rate"]
    yield "memory at the end of that, MiB", server.memory_mib()
    time.sleep(15)
    yield "memory 15 s later, MiB", server.memory_mib()
    yield "start after SIGKILL, s", server.restart(kill=True)
    time.sleep(15)
    yield "memory 15 s after the start, MiB", server.memory_mib()
    imap.Session(server)
    yield from compare(server, lambda it: smtp.pass_on(it, "submission", 10_000, smtp.submission(it, "live.example")), stop_signing)
