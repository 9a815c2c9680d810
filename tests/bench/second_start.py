#!/usr/bin/env python3
"""Measures the CPU time of the first start after an import of accounts, and of the first five minutes after the second start.

Each start ends with `check routine`, which finishes the background checks, so that no postponed work escapes the count. Fails if the second
start takes 1 s or more.
"""

import argparse
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "interop"))
from server import Server
from servers import cpu_ms_of

TARGET_SECONDS = 1
SETTINGS = [
    "log.level=warn",
    # Cheap hashes shorten the import. They do not speed up the check for placeholders, which uses the SCRAM verifiers.
    "auth.argon2_memory=64KiB",
    # With metrics, the server evaluates its alerts regularly, as it does in production.
    "http.bind=127.0.0.1:0",
]


def run(server, *words, input=""):
    """Runs a command without a time limit: the first check of the passwords takes minutes on a CPU without SHA instructions."""
    command = [server.program, *words, "--data", server.data]
    return subprocess.run(command, input=input, stdout=subprocess.PIPE, text=True, check=True).stdout


def import_accounts(server, count):
    rows = "".join(f"u{number}@bench.test,velvet anchor {number}\n" for number in range(count))
    run(server, "domain", "add", "bench.test")
    run(server, "account", "import", input="address,password\n" + rows)


def measure_start(server, title, seconds):
    """Restarts the server, leaves it alone for `seconds`, and prints a row. Returns the CPU time in seconds."""
    server.end()
    server.serve()
    ready = cpu_ms_of(server.process.pid) / 1000

    time.sleep(seconds)
    assert "Placeholders" not in run(server, "check", "routine")
    total = cpu_ms_of(server.process.pid) / 1000

    print(f"| {title} | {ready:.2f} | {total:.2f} |", flush=True)
    return total


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--accounts", type=int, default=2000)
    parser.add_argument("--seconds", type=int, default=300, help="how long the server runs after the second start")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory:
        server = Server(options.program, directory, [], *SETTINGS)
        try:
            import_accounts(server, options.accounts)
            print("| CPU time, s | until ready | with the background work |\n|---|--:|--:|")
            measure_start(server, "first start", 0)
            second = measure_start(server, f"second start, and {options.seconds} s after it", options.seconds)
        finally:
            server.end()
    sys.exit(0 if second < TARGET_SECONDS else "the target is missed")


if __name__ == "__main__":
    main()
