"""Servers with millions of messages, in mailboxes or in the queue."""

import shutil
import statistics
import time

import imap
import smtp
from servers import MESSAGES, SINK_PORT, USERS, Angarium, Load, milliseconds, until

# The server returns free memory to the system this often: INTERVAL in src/allocator.rs.
RELEASE_SECONDS = 10
DOMAINS = 10_000
# Nothing listens on port 1.
SETTINGS = [*smtp.route("*", 1), *smtp.route("live.example", SINK_PORT), *smtp.UNLIMITED, "auth.remember=1h"]


def compare(server, benchmark, prepare=lambda _: None):
    """Runs a benchmark in turn on this server and on one that was empty."""
    with Angarium("empty", server.program, server.settings).running() as empty:
        prepare(empty)
        rounds = [(dict(benchmark(server)), dict(benchmark(empty))) for _ in range(5)]
    for name in rounds[0][0]:
        full, fresh = (statistics.median(figures[name] for figures in column) for column in zip(*rounds))
        yield name, full
        yield f"{name}, as % of an empty server", 100 * full / fresh


def disk_gib(server):
    return sum(path.stat().st_blocks for path in server.directory.rglob("*")) / (1 << 21)


def stored(server):
    yield "rate while one mailbox is filled, messages/s", server.send(f"-s 200 -P -n {MESSAGES} -r {USERS[0]}")["rate"]
    assert server.delivered() == MESSAGES
    yield "memory (PSS), MiB", server.memory_mib()
    yield "of that not from files, MiB", server.memory_mib("Pss_Anon")
    time.sleep(RELEASE_SECONDS + 1)
    yield "memory (PSS) when free pages have been returned, MiB", server.memory_mib()
    yield "size on disk, GiB", disk_gib(server)
    yield from compare(server, smtp.delivery)
    Load("smtp", server.ports["mx"], "-s 50 -D 1").result()
    yield "start after SIGKILL, s", server.restart(kill=True)
    yield "start after a clean stop, s", server.restart()
    server.settle()
    for name in "the first SELECT of that mailbox, ms", "the next SELECT, ms":
        yield name, milliseconds(imap.Session(server).ask, "SELECT INBOX")


def start(server):
    """5,000,000 messages in 20 mailboxes. A start ends with the line "ready"."""
    count = 5 * MESSAGES
    assert shutil.disk_usage(server.directory).free > 5000 * count, "each message needs 5 KB on the disk"
    yield "rate while the mailboxes are filled, messages/s", server.send(f"-s 200 -k 1000 -P -n {count}")["rate"]
    until("all messages are delivered", lambda: server.delivered() == count, 3600)
    yield "messages", count
    yield "memory (PSS), MiB", server.memory_mib()
    yield "size on disk, GiB", disk_gib(server)
    # The first start follows the stop of a server that was busy.
    yield "start after a clean stop, the slowest of three, s", max(server.restart() for _ in range(3))
    yield "the same with the data not in the page cache, s", server.restart(cold=True)
    yield "the reply to the first message after that, ms", server.send("-n 1")["p99_ms"]
    Load("smtp", server.ports["mx"], "-s 50 -D 1").result()
    yield "start after SIGKILL, s", server.restart(kill=True)


def stop_signing(server):
    keys = server.command("domain", "key", "list", "bench.test")
    server.command("domain", "key", "retire", "bench.test", *(key["selector"] for key in keys))
    imap.Session(server)


def queued(server):
    """The messages are unsigned, for 10,000 domains behind a smart host that refuses connections."""
    time.sleep(2)
    yield "memory (PSS) when empty, MiB", server.memory_mib()
    stop_signing(server)
    # The server limits the messages of one connection.
    options = f"-s 100 -k 1000 -P {smtp.submission(server, 'example')} -u {DOMAINS} -r friend@d%d.example"
    Load("smtp", server.ports["submission"], f"{options} -n {MESSAGES // 10}").result()
    yield "memory with a tenth of the messages, MiB", server.memory_mib()
    rest = Load("smtp", server.ports["submission"], f"{options} -n {MESSAGES - MESSAGES // 10}")
    yield "rate while the queue is filled, messages/s", rest.result()["rate"]
    yield "memory at the end of that, MiB", server.memory_mib()
    time.sleep(15)
    yield "memory 15 s later, MiB", server.memory_mib()
    yield "start after SIGKILL, s", server.restart(kill=True)
    time.sleep(15)
    yield "memory 15 s after the start, MiB", server.memory_mib()
    imap.Session(server)
    yield from compare(server, lambda it: smtp.pass_on(it, "submission", 10_000, smtp.submission(it, "live.example")), stop_signing)
