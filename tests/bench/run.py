#!/usr/bin/env python3
"""Measures Angarium beside Postfix, Dovecot, rspamd, Stalwart and mox, and prints the tables of docs/performance.md.

A benchmark is a function that takes a server and yields pairs of a name and a figure. In each round it runs once on every server that it
is meant for, each freshly started, so that other work on the machine affects all alike.

It needs root, 25 GB in the directory for temporary files, and what docs/performance.md lists. MESSAGES=10000 and BENCH_COUNT=100 in the
environment make the large benchmarks small, to try the run.

Stalwart and mox take part if their programs are given, which other users must be able to run. The whole run is then in a network
namespace without a way out.
"""

import argparse
import collections
import os
import pathlib
import resource
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import traceback

import groupware
import imap
import inbound
import jmap
import large
import logins
import memory
import memory_limit
import push
import smtp
import syncs
import web
from peers import Dovecot, GivenProgram, Mox, Postfix, Stalwart, isolate
from servers import HERE, Angarium

# Columns: the function, the settings of Angarium, and the servers that it is compared with.
BENCHMARKS = [
    (smtp.intake, smtp.DISCARD, [Postfix("discard"), Stalwart("discard")]),
    (smtp.delivery, [], [Postfix("maildir"), Stalwart(), Mox()]),
    (smtp.attachments, [], [Postfix("maildir"), Stalwart(), Mox()]),
    (smtp.relay, smtp.RELAY, [Postfix("relay"), Stalwart("relay"), Mox()]),
    (smtp.signing, smtp.SMART_HOST, [Stalwart("signing"), Mox("signing")]),
    (smtp.busy, smtp.DISCARD, []),
    (imap.commands, [], [Dovecot("sdbox"), Dovecot("maildir"), Stalwart(), Mox()]),
    (imap.listing, [], [Dovecot("sdbox"), Stalwart(), Mox()]),
    (jmap.jmap, [], [Stalwart()]),
    (logins.logins, [], []),
    (logins.hashing, ["auth.remember=0s"], []),
    (inbound.checks, inbound.SETTINGS, [inbound.Rspamd()]),
    (web.rest, web.SETTINGS, []),
    (groupware.calendars, [], []),
]
# These run one round only: they vary little, or take minutes.
SINGLE = [
    (syncs.syncs, [], [Postfix("maildir"), Dovecot("sdbox"), Stalwart(), Mox()]),
    (memory.small, [], [Stalwart("argon2id"), Mox()]),
    (memory.idle, [], []),
    (memory.memory, web.SETTINGS, []),
    (memory_limit.limited, memory_limit.SETTINGS, []),
    (groupware.pings, groupware.CHEAP_PASSWORDS, []),
    (push.streams, push.SETTINGS, []),
    (jmap.webmail, [], []),
    (large.stored, [], []),
    (large.queued, large.SETTINGS, []),
    (large.start, [], []),
]
# These print their own reports. Those with cargo compile for many minutes first.
COMMANDS = {
    "day": 'python3 tests/bench/day "$ANGARIUM"',
    "restart": 'tests/bench/restart.py "$ANGARIUM" --rounds 5 --compare',
    "second_start": 'tests/bench/second_start.py "$ANGARIUM"',
    "first_search": 'tests/bench/first_search.py "$ANGARIUM"',
    "io_uring": 'tests/bench/io_uring.py "$ANGARIUM"',
    "scale": 'tests/bench/scale.py "$ANGARIUM"',
    "remote": 'tests/bench/remote_storage.py "$ANGARIUM"',
    "shards": 'tests/bench/sharding.py "$ANGARIUM"',
    "accounts": 'tests/bench/sharding.py "$ANGARIUM" --accounts 1000000',
    "tenants": 'python3 tests/bench/tenants.py "$ANGARIUM"',
    "import": 'tests/bench/mbox_import.py "$ANGARIUM"',
    "directory": 'tests/bench/directory.py "$ANGARIUM"',
    "adoption": 'tests/bench/adoption.py "$ANGARIUM"',
    "encryption": 'tests/bench/encryption_cost.py "$ANGARIUM"',
    "sizes": 'tests/bench/sizes.py "$ANGARIUM"',
    "console": "node tests/web/speed.mjs",
    "calendar": "node tests/web/calendar-speed.mjs",
    "cluster": 'cargo run --quiet -p chaos -- cluster-figures "$ANGARIUM"',
    "replication": "cargo bench --quiet -p peers && cargo bench --quiet -p peers -- alone",
    "supervision": "cargo bench --quiet -p supervision",
    "tree": "cargo bench --quiet -p tree --bench shell",
}


def measure(benchmark, servers, rounds, figures):
    """Adds the figures of all rounds, by their name and their server."""
    for server in servers * rounds:
        with server.running():
            for name, figure in benchmark(server):
                figures[name][server].append(figure)


def number(value):
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def table(figures, ours, others):
    """A cell has the median, and behind it our lowest and highest figure, or the ratio of ours to the other's."""
    yield "| | " + " | ".join(server.name for server in [ours, *others]) + " |\n|---|---|" + "---|" * len(others)
    for name, rounds in figures.items():
        medians = {server: statistics.median(values) for server, values in rounds.items()}
        cells = {server: number(median) for server, median in medians.items()}
        if len(rounds.get(ours, ())) > 1:
            cells[ours] += f" ({number(min(rounds[ours]))} to {number(max(rounds[ours]))})"
        for other in others:
            if ours in medians and medians.get(other):
                cells[other] += f" ({number(medians[ours] / medians[other])}×)"
        yield f"| {name} | " + " | ".join(cells.get(server, "") for server in [ours, *others]) + " |"


def notes(benchmark, servers):
    for server in servers:
        if server.SYNCS:
            yield server.SYNCS
        yield from server.NOTES.get(benchmark.__name__, [])


def available(peers, options):
    """Leaves out those whose program was not given."""
    for peer in peers:
        if isinstance(peer, GivenProgram):
            peer.program = getattr(options, peer.name.lower())
            if not peer.program:
                continue
        yield peer


def run_benchmark(row, options):
    """Returns its table, with the figures from before a failure, and whether it has succeeded."""
    benchmark, settings, peers = row
    ours = Angarium("Angarium", options.program, settings)
    others = [Angarium("before", options.before, settings)] if options.before else list(available(peers, options))
    figures, has_succeeded = collections.defaultdict(lambda: collections.defaultdict(list)), True
    try:
        measure(benchmark, [ours, *others], 1 if row in SINGLE else options.rounds, figures)
    except (Exception, SystemExit):
        traceback.print_exc()
        has_succeeded = False
    lines = list(table(figures, ours, others))
    if others and not options.before:
        lines += ["", *(f"- {note}" for note in dict.fromkeys(notes(benchmark, [ours, *others])))]
    return "\n".join(lines), has_succeeded


def day_options(options):
    """The loaded sites are kept beside the tables."""
    values = {"--stalwart": options.stalwart, "--stalwart-rules": options.stalwart_rules, "--mox": options.mox}
    if options.state:
        values["--state"] = options.state.resolve() / "day"
    return "".join(f" {name} {shlex.quote(str(value))}" for name, value in values.items() if value)


def run_command(command, options):
    if command == COMMANDS["day"]:
        command += day_options(options)
    environment = os.environ | {"ANGARIUM": options.program}
    done = subprocess.run(command, shell=True, cwd=HERE.parent.parent, env=environment, stdout=subprocess.PIPE, text=True)
    return f"```text\n$ {command}\n{done.stdout}```", done.returncode == 0


def main():
    rows = {row[0].__name__: row for row in BENCHMARKS + SINGLE} | COMMANDS
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="an optimised build")
    parser.add_argument("--only", nargs="+", choices=rows, default=rows, metavar="NAME", help=f"run only these: {' '.join(rows)}")
    parser.add_argument("--skip", nargs="+", choices=rows, default=[], metavar="NAME", help="leave these out")
    parser.add_argument("--before", type=os.path.abspath, metavar="PROGRAM", help="compare with this build instead of other servers")
    parser.add_argument("--stalwart", type=os.path.abspath, metavar="PROGRAM", help="also compare with this build of Stalwart")
    parser.add_argument("--stalwart-rules", type=os.path.abspath, metavar="FILE", help="its spam-filter-rules.json.gz, for the day")
    parser.add_argument("--mox", type=os.path.abspath, metavar="PROGRAM", help="also compare with this build of mox")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--state", type=pathlib.Path, metavar="DIRECTORY", help="keep temporary files and tables there, and continue an earlier run")
    options = parser.parse_args()
    if options.stalwart or options.mox:
        isolate()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if options.state:
        tempfile.tempdir = os.environ["TMPDIR"] = str(options.state.resolve() / "temporary")
        shutil.rmtree(tempfile.tempdir, ignore_errors=True)
        os.makedirs(tempfile.tempdir)
    failed = []
    for name in (name for name in options.only if name not in options.skip):
        print(f"\n## {name}\n", flush=True)
        saved = options.state and options.state / f"{name}.md"
        if saved and saved.exists():
            print(saved.read_text(), flush=True)
            continue
        report, has_succeeded = (run_command if name in COMMANDS else run_benchmark)(rows[name], options)
        print(report if has_succeeded else f"{report}\n\nFailed.", flush=True)
        if not has_succeeded:
            failed.append(name)
        elif saved:
            saved.with_suffix(".new").write_text(report)
            saved.with_suffix(".new").replace(saved)
    sys.exit(f"failed: {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
