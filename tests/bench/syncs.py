"""Counts with strace how often a server syncs for one client that waits for each reply. A server below 1 can lose what it has confirmed."""

import re
import signal
import subprocess
import time

COUNT = 100
CALLS = "fsync,fdatasync,syncfs,sync,msync"


def syncs_for_each(server, mode, listener, options):
    """Includes those after the reply, until the server is idle."""
    server.settle()
    trace = server.directory / "trace"
    processes = [f"--attach={process.name}" for process, _ in server.processes()]
    strace = subprocess.Popen(["strace", "--quiet=all", "--follow-forks", f"--trace={CALLS}", f"--output={trace}", *processes])
    try:
        # It does not tell when it has attached to all threads.
        time.sleep(2)
        assert strace.poll() is None, "strace has failed"
        server.load(mode, listener, f"-n {COUNT} {options}").result()
        server.settle(1)
    finally:
        strace.send_signal(signal.SIGINT)
        strace.wait()
    return len(re.findall(r"(?m)^\d+ +\w*sync\w*\(", trace.read_text())) / COUNT


def syncs(server):
    if "imap" in server.ports:
        login = f"-A u0@bench.test:{server.password}"
        yield "syncs for an APPEND", syncs_for_each(server, "imap", "imap", f"-o append {login}")
        yield "syncs for a STORE", syncs_for_each(server, "imap", "imap", f"-o store {login}")
    if "mx" in server.ports:
        yield "syncs for a delivery", syncs_for_each(server, "smtp", "mx", "-u 1")
