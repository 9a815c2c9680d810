#!/usr/bin/env python3
"""What io_uring could save: the rate of commits with and without it (by fio), and the kernel's share of the CPU time of a message."""

import argparse
import collections
import json
import os
import pathlib
import statistics
import subprocess
import tempfile

from run import number
from servers import Server

# As the committer writes its journal: appends to a sparse file, and waits for each sync. 56 KiB is a group of 14 messages of 4 KiB.
JOB = "--name=journal --rw=write --bs=56k --size=1g --fallocate=truncate --fdatasync=1 --runtime=2 --output-format=json"
ENGINES = {
    "write and fdatasync": "--ioengine=sync",
    "io_uring": "--ioengine=io_uring",
    "io_uring with a polling thread": "--ioengine=io_uring --sqthread_poll=1",
}


def commits(directory, options):
    output = subprocess.check_output(["fio", f"--directory={directory}", *JOB.split(), *options.split()])
    return json.loads(output)["jobs"][0]["write"]["iops"]


def cpu_ms(pid):
    """In the program and in the kernel."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return [int(ticks) * 1000 / os.sysconf("SC_CLK_TCK") for ticks in fields[11:13]]


def message(directory, program):
    """Messages of 4 KiB from 50 sessions, which are discarded after they have been accepted durably."""
    server = Server(program, directory, ["u@bench.test"], "log.level=warn", 'routes."bench.test".kind=discard')
    try:
        before = cpu_ms(server.process.pid)
        load = f"bench smtp 127.0.0.1:{server.ports['mx']} --to u@bench.test --sessions 50 --for 3s --json"
        sent = json.loads(subprocess.check_output([program, *load.split()]))["messages"]
        return [(after - start) / sent for start, after in zip(before, cpu_ms(server.process.pid))]
    finally:
        server.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a build with --profile dist")
    parser.add_argument("--directory", help="on the disk that is measured; the default is that for temporary files")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    figures = collections.defaultdict(list)
    for _ in range(options.rounds):
        for name, engine in ENGINES.items():
            with tempfile.TemporaryDirectory(dir=options.directory) as directory:
                figures[f"56 KiB by {name}, per second"].append(commits(directory, engine))
        with tempfile.TemporaryDirectory(dir=options.directory) as directory:
            own, kernel = message(directory, options.program)
        figures["CPU time of a message, ms"].append(own + kernel)
        figures["of that in the kernel, %"].append(100 * kernel / (own + kernel))
        figures["load average"].append(os.getloadavg()[0])
    print("| | median (lowest to highest) |\n|---|---|")
    for name, values in figures.items():
        print(f"| {name} | {number(statistics.median(values))} ({number(min(values))} to {number(max(values))}) |")


if __name__ == "__main__":
    main()
