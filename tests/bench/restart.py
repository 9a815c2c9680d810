#!/usr/bin/env python3
"""Restarts a server with open IMAP sessions over TLS, and measures when all are logged in again.

Each client has its own account and address, and the server has its default limits. Fails if a round takes more than 3 s from SIGTERM,
or a connection or log-in fails.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import resource
import select
import socket
import ssl
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "interop"))
from server import PASSWORD  # noqa: E402
from service_manager import Service  # noqa: E402

TARGET = 3
# Seconds after which a client tries again.
RETRY = 1
COLUMNS = "ready, s", "all logged in, s", "failures", "hashes", "resumed TLS sessions", "CPU of the servers, s", "of the clients, s", "load average"


class Client:
    """Its generators yield the socket on which they wait, or None for a pause. asyncio would need more CPU time than the server."""

    def __init__(self, service, number):
        self.service, self.user, self.address = service, f"u{number}@bench.test", f"127.1.{number // 100}.{number % 100 + 1}"
        self.tls = self.socket = None
        self.session, self.failures = None, 0

    def prepare(self):
        """Makes the next ClientHello. This is not measured: real clients do not take the server's processors for it."""
        self.input, self.output = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = self.service.tls.wrap_bio(self.input, self.output, server_hostname="localhost", session=self.session)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()

    def read(self):
        while True:
            if self.output.pending:
                self.socket.sendall(self.output.read())
            yield self.socket
            if not self.input.write(self.socket.recv(16384)):
                raise ConnectionResetError
            with contextlib.suppress(ssl.SSLWantReadError):
                return self.tls.read(4096)

    def log_in(self):
        """Waits for the end of the session, if there is one, and logs in at once."""
        if self.socket:
            yield self.socket
            self.socket.close()
        while True:
            self.socket = socket.socket()
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket.bind((self.address, 0))
            with contextlib.suppress(OSError):
                self.socket.connect(("127.0.0.1", self.service.ports["imaps"]))
                yield from self.read()
                self.tls.write(f"a LOGIN {self.user} {PASSWORD}\r\n".encode())
                if b"a OK" in (yield from self.read()):
                    return
            self.failures += 1
            self.socket.close()
            yield None
            self.prepare()


def log_in(clients):
    """Runs the clients until all are logged in."""
    ready, reading, pausing = [client.log_in() for client in clients], {}, collections.deque()
    deadline = time.monotonic() + 300
    with select.epoll() as poll:
        while True:
            for steps in ready:
                with contextlib.suppress(StopIteration):
                    if connection := next(steps):
                        reading[connection.fileno()] = steps
                        poll.register(connection, select.EPOLLIN)
                    else:
                        pausing.append((time.monotonic() + RETRY, steps))
            if not reading and not pausing:
                return
            assert time.monotonic() < deadline, "clients cannot log in"
            ready = []
            for descriptor, _ in poll.poll(0.1):
                poll.unregister(descriptor)
                ready.append(reading.pop(descriptor))
            while pausing and pausing[0][0] <= time.monotonic():
                ready.append(pausing.popleft()[1])


def server_cpu(service):
    """Seconds of the running server and of all children that have ended."""
    fields = pathlib.Path(f"/proc/{service.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK") + sum(os.times()[2:4])


def measure(service, clients):
    """Prints a row of the table. Returns whether it meets the target."""
    for client in clients:
        client.session, client.failures = client.tls.session, 0
        client.prepare()
    server, own, started = server_cpu(service), time.process_time(), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        restarted = pool.submit(lambda: service.restart() or time.monotonic())
        log_in(clients)
    ready, last = restarted.result() - started, time.monotonic() - started
    server, own = server_cpu(service) - server, time.process_time() - own
    hashes = service.shell("actor", "/authenticator")["state"]["hashes"]
    resumed, failures = sum(client.tls.session_reused for client in clients), sum(client.failures for client in clients)
    print(f"| {ready:.2f} | {last:.2f} | {failures} | {hashes} | {resumed} | {server:.2f} | {own:.2f} | {os.getloadavg()[0]:.1f} |", flush=True)
    return last <= TARGET and not failures


def run(service, options):
    # With its default groups, OpenSSL 3.0 took ten times as long for a ClientHello.
    service.tls.set_ecdh_curve("prime256v1")
    clients = [Client(service, number) for number in range(options.clients)]
    service.shell("domain", "add", "bench.test")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(service.add_account, (client.user for client in clients)))
    for client in clients:
        client.prepare()
        log_in([client])
    print(f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|")
    met = [measure(service, clients) for _ in range(options.rounds)]
    if options.compare:
        service.capacity = 0
        measure(service, clients)
    return all(met)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a build with --profile dist")
    parser.add_argument("--clients", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--compare", action="store_true", help="add a round without a descriptor store")
    parser.add_argument("--set", action="append", default=[], help="a further setting of the server")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as directory:
        service = Service(options.program, directory, "log.level=warn", *options.set)
        try:
            sys.exit(0 if run(service, options) else "the target is missed")
        finally:
            service.process.kill()


if __name__ == "__main__":
    main()
