"""Receiving and sending mail. Messages have 4 KiB unless a row says otherwise, and clients do not use PIPELINING."""

import time

from peers import Mox
from servers import SECONDS, SINK_PORT, USERS, Angarium, Connection, Load, milliseconds, percentile, wait_for_port


def route(domain, port):
    return [f'routes."{domain}".{setting}' for setting in ("host=127.0.0.1", f"port={port}", "tls=none")]


LIMITS = ["messages_per_account", "recipients_per_account", "recipients_per_tenant", "sent_per_account", "sent_per_tenant"]
UNLIMITED = [f"limits.{name}=0" for name in LIMITS]
DISCARD = ['routes."bench.test".kind=discard']
RELAY = [*route("bench.test", SINK_PORT), 'routes."bench.test".relay=true']
SMART_HOST = [*route("*", SINK_PORT), *UNLIMITED]


class Session(Connection):
    def __init__(self, port, tls=False):
        super().__init__(port)
        self.until(b"220 ")
        self.ask("EHLO bench.test")
        if tls:
            self.ask("STARTTLS")
            self.start_tls()
            self.ask("EHLO bench.test")

    def ask(self, command):
        """Returns the text of the last line of a positive reply."""
        reply = self.exchange(command, rb"\d\d\d ").splitlines()[-1]
        assert reply[:1] in b"23", reply
        return reply[4:].decode()


def intake(server):
    """Messages are discarded after they have been accepted durably."""
    server.send("-s 50 -n 300")
    for sessions in 1, 10, 50, 200:
        result = server.send(f"-s {sessions} -D {SECONDS}")
        yield f"sessions: {sessions}, messages/s", result["rate"]
        if sessions == 50:
            yield "sessions: 50, CPU time of a message, ms", result["cpu_ms"]
            yield "sessions: 50, reply to the final dot, p99, ms", result["p99_ms"]
    for name, options in ("STARTTLS", "-S"), ("STARTTLS for each message", "-S -k 1"), ("64 KiB", "-l 65536"):
        yield f"sessions: 50, {name}, messages/s", server.send(f"-s 50 -D {SECONDS} {options}")["rate"]


def delivery(server, seconds=2 * SECONDS, options="-s 50"):
    stored = server.delivered()
    before, started = server.settle(), time.monotonic()
    count = server.load("smtp", "mx", f"{options} -D {seconds}").result()["ok"]
    while server.delivered() < stored + count:
        assert time.monotonic() < started + seconds + 120, "mail was not delivered"
        time.sleep(0.05)
    yield "accepted and in the mailbox, messages/s", count / (time.monotonic() - started)
    yield "CPU time of a message, ms", (server.settle() - before) / count


def attachments(server):
    """Messages of 1 MB, each a compressed file in base64."""
    return delivery(server, options="-s 8 -l 1000000 -b")


def pass_on(server, listener, count, options=""):
    sink = Load("sink", SINK_PORT, f"-n {count} -D 600 -a {server.sink_address}")
    wait_for_port(SINK_PORT, server.sink_address)
    before, started = server.settle(), time.monotonic()
    server.load("smtp", listener, f"-s 50 -n {count} {options}").result()
    assert sink.result()["ok"] == count
    yield "accepted and at the next server, messages/s", count / (time.monotonic() - started)
    yield "CPU time of a message, ms", (server.settle() - before) / count


def relay(server):
    """Angarium and Postfix take about three seconds."""
    if isinstance(server, Mox):
        return submit(server)
    return pass_on(server, "mx", 20_000 if isinstance(server, Angarium) else 3000)


def submission(server, domain):
    """The options of the generator for mail from a user."""
    return f"-A {USERS[0]}:{server.password} -f {USERS[0]} -r u%d@{domain}"


def submit(server):
    server.load("imap", "imap", f"-o login -n 1 -A {USERS[0]}:{server.password}").result()
    if isinstance(server, Mox):
        return pass_on(server, "submission", 1000, f"-A {USERS[0]}:{server.password} -f {USERS[0]} -r u@far%d.example")
    return pass_on(server, "submission", 3000, submission(server, "far.example"))


def signing(server):
    """A user's mail goes through a smart host, and so is signed with RSA alone."""
    return submit(server)


def busy(server):
    quiet = server.send(f"-s 50 -D {SECONDS}")["rate"]
    idle = [Session(server.ports["mx"]) for _ in range(10_000)]
    yield "intake beside 10,000 idle connections, % of that without", 100 * server.send(f"-s 50 -D {SECONDS}")["rate"] / quiet
    load, times = Load("smtp", server.ports["mx"], f"-s 10 -D {SECONDS}"), []
    while load.process.poll() is None:
        session = idle[len(times) // 4 % len(idle)]
        times += [milliseconds(session.ask, line) for line in ("NOOP", "MAIL FROM:<a@peer.test>", f"RCPT TO:<{USERS[0]}>", "RSET")]
        time.sleep(0.001)
    yield "reply to NOOP, MAIL, RCPT and RSET while 10 sessions send, p99, ms", percentile(times, 99)
    yield "the rate of these 10 sessions, % of that of 50", 100 * load.result()["rate"] / quiet
