#!/usr/bin/env python3
"""The memory of idle connected accounts, and how soon their new mail is here: tests/bench/connected.py PROGRAM [SOURCES]

The provider is Dovecot with TLS and IDLE. It needs root. The exit code is 1 above 100 KiB for a source, or 2 s for a message.
"""

import contextlib
import imaplib
import os
import pathlib
import re
import socket
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))

from lib.providers import PROVIDER_PASSWORD, Provider
from server import PASSWORD, Server, until

SOURCES_PER_ACCOUNT = 10
MESSAGES = 50
IDLE_SECONDS = 20
# With a process for each connection, Dovecot would run out of inotify instances, and notice mail late.
SHARED_PROCESSES = "service imap {\n service_count = 0\n client_limit = 100\n}\n"


def account_of(number: int) -> str:
    return f"user{number // SOURCES_PER_ACCOUNT}@example.org"


def source_of(number: int) -> str:
    return f"old{number}@provider.test"


def letter(subject: str) -> bytes:
    return (f"From: a@provider.test\r\nSubject: {subject}\r\n\r\n" + "A line of text.\r\n" * 2000).encode()


def memory_kib(server: Server) -> int:
    return int(re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1])


def cpu_seconds(server: Server) -> float:
    fields = pathlib.Path(f"/proc/{server.process.pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def connections(provider: Provider) -> int:
    """How many are established to the provider's port."""
    return pathlib.Path("/proc/net/tcp").read_text().count(f":{provider.ports['imaps']:04X} 01 ")


def connect(server: Server, provider: Provider, sources: int) -> None:
    """Each source fetches one message, so that its buffers have been used."""
    for number in range(sources):
        source = source_of(number)
        provider.add_user(source)
        provider.deliver(source, letter(source))
        server.shell("fetch", "add", account_of(number), provider.host(), "--user", source, input=PROVIDER_PASSWORD + "\n")

    for account in {account_of(number) for number in range(sources)}:
        until(account, lambda account=account: all(row["state"] == "working" for row in server.shell("fetch", "list", account)))


def latency(server: Server, provider: Provider, number: int) -> float:
    """Seconds from the delivery at the provider until an IMAP client sees the message here."""
    with imaplib.IMAP4("127.0.0.1", server.ports["imap"]) as client:
        client.login(account_of(number), PASSWORD)
        before = client.select()[1]
        started = time.monotonic()
        provider.deliver(source_of(number), letter("new"))
        while client.select()[1] == before and time.monotonic() - started < 60:
            time.sleep(0.005)
        return time.monotonic() - started


def measure(server: Server, provider: Provider, sources: int) -> bool:
    time.sleep(IDLE_SECONDS)
    empty = memory_kib(server)
    connect(server, provider, sources)

    cpu = cpu_seconds(server)
    time.sleep(IDLE_SECONDS)
    assert connections(provider) == sources
    each = (memory_kib(server) - empty) / sources
    print(f"{sources} idle sources: {each:.0f} KiB each; {(cpu_seconds(server) - cpu) / IDLE_SECONDS:.1%} of a core in all")

    times = [latency(server, provider, number) for number in range(0, sources, max(1, sources // MESSAGES))]
    print(f"{len(times)} new messages: median {statistics.median(times):.2f} s, slowest {max(times):.2f} s")
    return each <= 100 and max(times) <= 2


def main() -> int:
    sources = int(sys.argv[2]) if sys.argv[2:] else 1000
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        provider = Provider(pathlib.Path(directory) / "provider", SHARED_PROCESSES)
        stack.callback(provider.end)
        dns = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        dns.bind(("127.0.0.1", 0))

        accounts = {account_of(number) for number in range(sources)}
        server = Server(sys.argv[1], directory, accounts, *provider.settings, f"outbound.dns=127.0.0.1:{dns.getsockname()[1]}")
        stack.callback(server.end)
        return 0 if measure(server, provider, sources) else 1


if __name__ == "__main__":
    sys.exit(main())
