#!/usr/bin/env python3
"""Writes functions.order, from which build.rs tells the linker what to put together. It runs a release build under Valgrind for twelve
minutes, and notes which functions run while the server idles, for the first mail, and at the start.

A list that is out of date costs only memory. Renew it when `tests/bench/run.py --only idle` shows more than 10 MiB."""

import argparse
import bisect
import collections
import imaplib
import itertools
import pathlib
import re
import smtplib
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "tests/interop"))
from server import PASSWORD, Server  # noqa: E402

USER = "user@example.test"
# Most timers of the server expire in this time.
IDLE_SECONDS = 670
# A pattern is cut off as early as it matches at most so many octets of other functions.
MAX_OTHER_OCTETS = 128


def send_and_read_mail(server):
    with smtplib.SMTP("localhost", server.ports["mx"], "client.example.test") as smtp:
        smtp.starttls(context=server.tls)
        smtp.sendmail("sender@example.net", USER, f"From: sender@example.net\r\nTo: {USER}\r\nSubject: Hello\r\n\r\n" + "Some words.\r\n" * 300)
    time.sleep(5)
    with imaplib.IMAP4_SSL("localhost", server.ports["imaps"], ssl_context=server.tls) as imap:
        imap.login(USER, PASSWORD)
        imap.select()
        assert imap.fetch("1", "(FLAGS ENVELOPE BODY[])")[0] == "OK"


def record(program, directory):
    """Returns the text of a profile for each phase. A function belongs to the first of them that has it."""
    Server(program, directory, [USER]).end()
    wrapper = directory / "wrapper"
    options = f"--demangle=no --compress-strings=no --callgrind-out-file={directory}/profile"
    wrapper.write_text(f'#!/bin/sh\nexec valgrind --quiet --tool=callgrind {options} "{program}" "$@"\n')
    wrapper.chmod(0o755)
    server = Server(wrapper, directory, [])
    try:
        for phase in lambda _: None, lambda _: time.sleep(IDLE_SECONDS), send_and_read_mail:
            phase(server)
            subprocess.run(["callgrind_control", "--dump", str(server.process.pid)], check=True, capture_output=True)
    finally:
        server.end()
    return {title: (directory / f"profile.{number}").read_text() for title, number in [("Idling", 2), ("The first mail", 3), ("Starting", 1)]}


def generalise(symbol):
    """Replaces what changes with each version of a crate or of Rust: the hashes of crates, and references to positions in the symbol."""
    return re.sub(r"(Cs)\w{8,11}?_(?=\d)|(B)[0-9a-zA-Z]{1,2}_", r"\1\2*_", symbol.split(".")[0])


def functions(program):
    """Maps each symbol to its size and all names of its function: the compiler merges functions that are the same."""
    names = collections.defaultdict(list)
    for line in subprocess.check_output(["nm", "--print-size", program], text=True).splitlines():
        if found := re.fullmatch(r"(\w+) (\w+) [tTW] (\S+)", line):
            names[found[1], int(found[2], 16)].append(found[3])
    return {name: (size, aliases) for (_, size), aliases in names.items() for name in aliases}


def patterns(wanted, others):
    """Short patterns for the wanted symbols. `others` has the sizes of those that should not match."""
    names = sorted(others)
    sums = [0, *itertools.accumulate(others[name] for name in names)]
    for symbol in wanted:
        ends = [name.end() for name in re.finditer(r"\d+[a-zA-Z_][a-z_]+(?=[A-Z\d])", symbol)]
        prefixes = [symbol[:end] for end in ends]
        matched = lambda prefix: sums[bisect.bisect(names, prefix + "~")] - sums[bisect.bisect_left(names, prefix)]  # noqa: E731
        yield next((prefix for prefix in prefixes if matched(prefix) <= MAX_OTHER_OCTETS), symbol) + "*"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=pathlib.Path, help="a release build")
    program = parser.parse_args().program.resolve()
    with tempfile.TemporaryDirectory() as directory:
        profiles = record(program, pathlib.Path(directory))
    known, others, groups = functions(program), collections.Counter(), []
    for name, (size, _) in known.items():
        others[generalise(name)] += size
    for title, profile in profiles.items():
        called = known.keys() & re.findall(r"(?m)^fn=([^'\n]+)", profile)
        wanted = {generalise(alias) for name in called for alias in known[name][1]} & others.keys()
        print(f"{title}: {len(wanted):,} functions, {sum(map(others.pop, wanted)) >> 10:,} KiB")
        groups.append("\n".join([f"# {title}. Written by order.py.", *sorted(set(patterns(wanted, others)))]))
    (HERE / "functions.order").write_text("\n\n".join(groups) + "\n")


if __name__ == "__main__":
    main()
