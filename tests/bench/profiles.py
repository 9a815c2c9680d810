#!/usr/bin/env python3
"""Records Angarium with perf under single loads, and prints how its CPU time divides, by the names of the functions.

Code that the compiler has inlined counts for its caller. It needs root and the Debian package linux-perf.
"""

import argparse
import collections
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time

import imap
import jmap
import smtp
from servers import Angarium

# The first part whose pattern is in the name of a function gets it.
PARTS = {
    "kernel": r"^\[k\]",
    "cryptography, checksums": r"argon2|blake|crc32|xxh|aws_lc|sha\d|bn_|mulx|sqr8x|rsaz|aes|gcm|25519|p256|p384|keccak|mlkem|rustls",
    "zstd, base64": r"ZSTD|HUF_|FSE_|HIST_|base64",
    "allocating, copying": r"\b_?mi_|alloc::raw_vec|memmove|memset|memcpy",
    "store": r"fjall|lsm_tree|crossbeam|memcmp|byteview|quick_cache|store::|postcard",
    "actors, Tokio": r"tokio|ractor|supervision|futures|parking_lot|clock_gettime|connection::",
    "protocols, filters, search": r"smtp|message::|imap|jmap|mailbox::|memchr|spam|queue::|dkim|sender_auth|search::|indexer",
    "others": r"",
}


def fill_inbox(server):
    """Leaves the account without a search index."""
    imap.Session(server).fill("INBOX", 10_000)
    server.settle(2)
    shutil.rmtree(server.server.data / "search", ignore_errors=True)


def search_once(server):
    session = imap.Session(server)
    session.ask("SELECT INBOX")
    session.ask("SEARCH BODY absentword")


def build_index(server):
    jmap.fill(server, 10_000)
    jmap.Client(server).ids({"text": "absentword"})


def search_words(server):
    client = jmap.Client(server)
    for word in [word for word in imap.WORDS if len(word) > 6][:1000]:
        client.ids({"text": word})


def run_imap(options):
    return lambda server: server.load("imap", "imap", f"-A u%d@bench.test:{server.password} {options}").result()


# Columns: the settings, what is done before the recording, and the load.
LOADS = {
    "intake": (smtp.DISCARD, None, lambda server: server.send("-s 50 -D 3")),
    "intake-64k": (smtp.DISCARD, None, lambda server: server.send("-s 50 -D 3 -l 65536")),
    "delivery": ([], None, lambda server: list(smtp.delivery(server))),
    "attachments": ([], None, lambda server: list(smtp.attachments(server))),
    "relay": (smtp.RELAY, None, lambda server: list(smtp.relay(server))),
    "signing": (smtp.SMART_HOST, None, lambda server: list(smtp.signing(server))),
    "store": ([], run_imap("-o append -s 20 -n 4000"), run_imap("-o store -s 1 -D 3")),
    "first-search": ([], fill_inbox, search_once),
    "later-search": ([], build_index, search_words),
}


def shares(recording):
    """Returns the percentage of each part."""
    report = subprocess.check_output(["perf", "report", "--quiet", "--stdio", "--fields=sample,sym", "-i", recording], text=True)
    samples = collections.Counter()
    for count, function in re.findall(r"(?m)^\s*(\d+)\s+(\[.\] .*)", report):
        part = next(part for part, pattern in PARTS.items() if re.search(pattern, function))
        samples[part] += int(count)
    return [100 * samples[part] / samples.total() for part in PARTS]


def profile(program, name):
    settings, prepare, load = LOADS[name]
    with Angarium("Angarium", program, settings).running() as server:
        if prepare:
            prepare(server)
            server.settle(2)

        recording = server.directory / "perf.data"
        perf = subprocess.Popen(["perf", "record", "--quiet", "-F", "4000", "-p", str(server.pid), "-o", recording])
        try:
            # It does not tell when it has attached to all threads.
            time.sleep(1)
            load(server)
        finally:
            perf.send_signal(signal.SIGINT)
            perf.wait()
        return shares(recording)


def print_row(name, percentages):
    print(f"| {name} | {' | '.join(f'{share:.0f}' for share in percentages)} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="an optimised build")
    parser.add_argument("--only", nargs="*", choices=LOADS, default=LOADS, metavar="NAME", help=f"only these: {' '.join(LOADS)}")
    parser.add_argument("--day", type=pathlib.Path, metavar="FILE", help="also divide what `day --profile FILE` has recorded")
    options = parser.parse_args()

    print(f"| % | {' | '.join(PARTS)} |\n|---|{'--:|' * len(PARTS)}")
    if options.day:
        print_row("day", shares(options.day))
    for name in options.only:
        print_row(name, profile(options.program, name))


main()
