"""Measures what tenant B feels while tenant A does its worst within the default limits.

B fetches 200 messages a second, and receives 100. A delivery lasts from MAIL until IDLE reports the message.
Each round has all phases in a random order, so that drift hits all alike:

  quiet, control  A does nothing; their difference is the noise
  machine         a loop outside of the server has the lowest priority: what the kernel's scheduler costs
  reads           16 accounts of A search, sort and fetch without a pause, on 48 connections
  mail            A receives 20 messages a second, each with 500 parts and 50 recipients
  worst           both, and four accounts write metadata without a pause
  faults          A receives small messages while its actors are killed, then while it is full

Fails if a p99 of B more than doubles, B loses mail, or an actor outside of A restarts. There is no result if the
control differs from "quiet" by more than a quarter.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import os
import random
import smtplib
import subprocess
import sys
import tempfile
import time

from servers import PASSWORD, Connection, Server, percentile, until

LOADS = ["reads", "mail", "worst", "faults"]
PHASES = ["quiet", "control", "machine", *LOADS]
PHASE_SECONDS = 1.5
MAX_FACTOR = 2
MAX_NOISE = 1.25

USER_OF_B = "u@b.test"
USERS_OF_A = [f"u{number}@a.test" for number in range(50)]
READERS = USERS_OF_A[:16]
WRITERS = USERS_OF_A[16:20]


def noise(size):
    return base64.encodebytes(random.randbytes(size)).decode().replace("\n", "\r\n")


SMALL = "Subject: small\r\n\r\n" + noise(3000)
PARTS = "".join(f"--b\r\n\r\n{noise(400)}" for _ in range(500))
LARGE = f"Content-Type: multipart/mixed; boundary=b\r\n\r\n{PARTS}--b--\r\n"
MANY_FIELDS = "aaaa:\r\n" * 30_000 + "\r\n"

# Their replies are short, so that the client takes little of the processors.
EXPENSIVE = [
    "SEARCH" + " NOT HEADER aaaa x" * 8,
    "SORT (SUBJECT) UTF-8 TEXT absent",
    "FETCH 1:* BODY.PEEK[HEADER.FIELDS.NOT (aaaa)]",
]
METADATA = f'SETMETADATA INBOX (/private/comment "{random.randbytes(30_000).hex()}")'


class Imap(Connection):
    def __init__(self, ports, user):
        super().__init__(ports["imap"])
        self.ok(f'LOGIN {user} "{PASSWORD}"')

    def ok(self, command):
        reply = self.exchange(f"t {command}", b"t ")
        assert b"\nt OK" in reply, reply


def smtp(ports):
    client = smtplib.SMTP("127.0.0.1", ports["mx"], local_hostname="peer.test", timeout=60)
    client.ehlo()
    return client


def paced(action, rate, start):
    """The milliseconds of each call in a phase, including the wait for an earlier call that is late."""
    times = []
    due = start
    end = start + PHASE_SECONDS
    while due < end and (not times or time.monotonic() < end):
        began = due
        if (pause := due - time.monotonic()) > 0:
            time.sleep(pause)
            began = time.monotonic()
        action()
        times.append((time.monotonic() - began) * 1000)
        due += 1 / rate
    return times


def fetches_of_b(ports, start):
    imap = Imap(ports, USER_OF_B)
    imap.ok("EXAMINE Stored")
    return paced(lambda: imap.ok(f"FETCH {random.randint(1, 100)} BODY.PEEK[]"), 200, start)


def deliveries_of_b(ports, start):
    imap = Imap(ports, USER_OF_B)
    imap.ok("EXAMINE INBOX")
    imap.exchange("t IDLE", rb"\+")
    client = smtp(ports)

    def deliver():
        client.sendmail("s@peer.test", USER_OF_B, SMALL)
        imap.until(rb"\* \d+ EXISTS")

    return paced(deliver, 100, start)


def commands_of_a(ports, user, command, start):
    imap = Imap(ports, user)
    if user in READERS:
        imap.ok("EXAMINE Stored")
    time.sleep(max(0, start - time.monotonic()))

    count = 0
    while time.monotonic() < start + PHASE_SECONDS:
        imap.ok(command)
        count += 1
    return {"commands": count}


def mail_of_a(ports, recipients, text, start):
    counts = collections.Counter()
    data = text.encode()

    def send():
        with smtp(ports) as client:
            try:
                refused = client.sendmail("s@peer.test", recipients, data)
            except smtplib.SMTPRecipientsRefused as error:
                refused = error.recipients
            except smtplib.SMTPDataError:
                refused = recipients
        counts.update(recipients=len(recipients) - len(refused), refused=len(refused))

    paced(send, 20, start)
    return counts


def faults_of_a(server, start):
    kills = 0
    time.sleep(max(0, start + PHASE_SECONDS / 4 - time.monotonic()))
    for victim in ("local/deliveries/1", "scheduler", "local/queue"):
        # An idle actor may have stopped.
        with contextlib.suppress(AssertionError):
            server.shell("actor", "kill", f"/tenants/a/queues/{victim}")
            kills += 1
    server.shell("tenant", "limit", "a", "--size", "1B")
    return {"kills": kills}


def spin(start):
    seconds = start + PHASE_SECONDS - time.monotonic()
    subprocess.run(["timeout", f"{seconds:.2f}", "sh", "-c", "while :; do :; done"], check=False)
    return {}


def load_of_a(server, phase):
    """Functions with their arguments, except for the time of the start."""
    ports = server.ports
    reads = [(commands_of_a, ports, user, command) for user in READERS for command in EXPENSIVE]
    writes = [(commands_of_a, ports, user, METADATA) for user in WRITERS]
    mail = [(mail_of_a, ports, USERS_OF_A, LARGE)]
    faults = [(mail_of_a, ports, USERS_OF_A[:1], SMALL), (faults_of_a, server)]
    loads = {"machine": [(spin,)], "reads": reads, "mail": mail, "worst": reads + mail + writes, "faults": faults}
    return loads.get(phase, [])


def prepare(server):
    for name in "ab":
        server.shell("tenant", "add", name, "--tier", "professional")
        server.shell("domain", "add", f"{name}.test", "--tenant", name)
    for user in [USER_OF_B, *USERS_OF_A]:
        server.shell("account", "add", user, input=PASSWORD + "\n")

    stored = {user: [LARGE, MANY_FIELDS] * 2 for user in READERS} | {USER_OF_B: [SMALL] * 100}
    for user, texts in stored.items():
        imap = Imap(server.ports, user)
        imap.ok("CREATE Stored")
        for text in texts:
            imap.exchange(f"t APPEND Stored {{{len(text)}}}", rb"\+")
            assert b"t OK" in imap.exchange(text, b"t ")


def settle(server, phase):
    """Waits for the queue, so that the next phase does not pay for this one."""
    if phase == "faults":
        server.shell("tenant", "limit", "a", "--size", "tier")
        # Fails if nothing waits.
        with contextlib.suppress(AssertionError):
            server.shell("queue", "retry", "--tenant", "a")
    until("the queue is empty", lambda: not server.shell("queue", "list", "--limit", "1")["items"], 30)


def yield_to_others():
    """The clients of A stand for other machines, so they must not take the processors from B."""
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def measure(server, seconds):
    """Returns the times of B by action and phase, and what A has done in each phase."""
    actions = {"FETCH": fetches_of_b, "delivery": deliveries_of_b}
    times = {action: {phase: [] for phase in PHASES} for action in actions}
    work = {phase: collections.Counter() for phase in PHASES}
    deadline = time.monotonic() + seconds

    # B has processes of its own, so that it does not wait for the interpreter of A.
    b = concurrent.futures.ProcessPoolExecutor(2)
    a = concurrent.futures.ThreadPoolExecutor(64, initializer=yield_to_others)
    with b, a:
        while time.monotonic() < deadline:
            for phase in random.sample(PHASES, len(PHASES)):
                # Everybody logs in before it.
                start = time.monotonic() + 0.25
                of_b = {name: b.submit(action, server.ports, start) for name, action in actions.items()}
                of_a = [a.submit(*load, start) for load in load_of_a(server, phase)]

                for name, result in of_b.items():
                    times[name][phase] += result.result()
                for result in of_a:
                    work[phase].update(result.result())
                work[phase]["rounds"] += 1
                settle(server, phase)
    return times, work


def check(server, times, work):
    assert work["faults"]["kills"] and work["faults"]["refused"], "A did not crash, or was not full"
    assert not work["mail"]["refused"] + work["worst"]["refused"], "A has exceeded a limit"
    assert server.shell("tenant", "show", "b")["messages"] == 100 + sum(map(len, times["delivery"].values()))
    restarted = [row["path"] for row in server.shell("tree") if row["restarts"]]
    assert all(path.startswith("/tenants/a") for path in restarted), restarted


def report(times, work):
    """Prints the figures, and returns the failures."""
    failures = []
    for action, phases in times.items():
        factors = {phase: percentile(phases[phase], 99) / percentile(phases["quiet"], 99) for phase in PHASES}
        for phase, values in phases.items():
            print(
                f"{action:8} {phase:8} {len(values):6} times, p50 {percentile(values, 50):7.2f} ms,"
                f" p99 {percentile(values, 99):7.2f} ms, factor {factors[phase]:.2f}"
            )

        if not 1 / MAX_NOISE <= factors["control"] <= MAX_NOISE:
            failures.append(f"{action}: no result, because the control differs too much")
        elif slow := [phase for phase in LOADS if factors[phase] > MAX_FACTOR]:
            failures.append(f"{action}: the p99 more than doubles in {', '.join(slow)}")

    for phase, counts in work.items():
        print(f"A in {phase}:", ", ".join(f"{count} {name}" for name, count in counts.items()))
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="a release build")
    parser.add_argument("--seconds", type=int, default=240, help="after which no round begins (default: 240)")
    arguments = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory:
        cheap_logins = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "auth.scram_iterations=4096"]
        server = Server(arguments.program, directory, [], "log.level=error", *cheap_logins)
        try:
            prepare(server)
            times, work = measure(server, arguments.seconds)
            failures = report(times, work)
            check(server, times, work)
        finally:
            server.end()
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
