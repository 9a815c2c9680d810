"""Limits and measures all processes of a site, in a control group of version 1 or 2."""

import collections
import contextlib
import os
import pathlib
import signal
import subprocess
import threading
import time

CGROUPS = pathlib.Path("/sys/fs/cgroup")
MIB = 1 << 20


def numbers(path):
    return {name.rstrip(":"): int(value) for name, value in map(str.split, path.read_text().splitlines())}


def files(directory):
    return (path for path in directory.rglob("*") if path.is_file())


def drop_page_cache(directory):
    os.sync()
    for path in files(directory):
        with contextlib.suppress(FileNotFoundError), path.open() as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def disk_usage(directories, *excluded):
    """In bytes of allocated blocks, without the files that match these patterns."""
    command = ["du", "-scB1", *(f"--exclude={pattern}" for pattern in excluded), *directories]
    lines = subprocess.run(command, check=True, capture_output=True, text=True).stdout.splitlines()
    return int(lines[-1].split()[0])


def written_to_device(directory):
    """In bytes, by the whole machine. It is 0 if the file system is not on one block device."""
    os.sync()
    device = directory.stat().st_dev
    statistics = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return int(statistics.read_text().split()[6]) * 512 if statistics.exists() else 0


class Group:
    """`limit` is in bytes and includes the page cache. With None there is no limit."""

    def __init__(self, limit):
        name = f"angarium-day-{os.getpid()}"
        self.is_unified = (CGROUPS / "cgroup.controllers").exists()
        if self.is_unified:
            # In version 2, only the root can have both processes and children with limits.
            self.memory = self.cpu = CGROUPS / name
        else:
            lines = [line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
            own = {controller: path.lstrip("/") for _, controllers, path in lines for controller in controllers.split(",")}
            self.memory = CGROUPS / "memory" / own["memory"] / name
            self.cpu = CGROUPS / "cpuacct" / own["cpuacct"] / name

        for directory in {self.memory, self.cpu}:
            directory.mkdir()
        if limit:
            (self.memory / ("memory.max" if self.is_unified else "memory.limit_in_bytes")).write_text(str(limit))
            (self.memory / ("memory.swap.max" if self.is_unified else "memory.swappiness")).write_text("0")

    def lift_limit(self):
        if self.is_unified:
            (self.memory / "memory.max").write_text("max")
        else:
            (self.memory / "memory.limit_in_bytes").write_text("-1")

    def command(self, *words):
        """A command line that runs the words in the group."""
        script = 'echo $$ > "$1" && echo $$ > "$2" && shift 2 && exec "$@"'
        return ["sh", "-c", script, "sh", self.memory / "cgroup.procs", self.cpu / "cgroup.procs", *words]

    def processes(self):
        return [int(pid) for pid in (self.cpu / "cgroup.procs").read_text().split()]

    def remove(self):
        deadline = time.monotonic() + 20
        while pids := self.processes():
            if time.monotonic() > deadline:
                for pid in pids:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            time.sleep(0.1)
        for directory in {self.memory, self.cpu}:
            directory.rmdir()

    def cpu_seconds(self):
        if self.is_unified:
            return numbers(self.cpu / "cpu.stat")["usage_usec"] / 1e6
        return int((self.cpu / "cpuacct.usage").read_text()) / 1e9

    def resident(self):
        """Anonymous and shared memory in bytes: what the kernel cannot drop, without its own tables and buffers."""
        memory = numbers(self.memory / "memory.stat")
        return memory["anon" if self.is_unified else "rss"] + memory["shmem"]

    def killed_for_memory(self):
        return numbers(self.memory / ("memory.events" if self.is_unified else "memory.oom_control"))["oom_kill"]

    def transfers(self):
        """The counters of a process include those of its children that have ended."""
        total = collections.Counter()
        for pid in self.processes():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                total.update(numbers(pathlib.Path(f"/proc/{pid}/io")))
        return total

    def settle(self, seconds=3):
        """Waits until the group has used less than 2 % of a core for this long."""
        while True:
            before = self.cpu_seconds()
            time.sleep(seconds)
            if self.cpu_seconds() - before < 0.02 * seconds:
                return


@contextlib.contextmanager
def measured(group, directory, figures):
    """Adds to `figures` what the group uses meanwhile."""
    samples = [group.resident()]
    done = threading.Event()

    def sample():
        while not done.wait(0.05):
            samples.append(group.resident())

    device = written_to_device(directory)
    transfers = group.transfers()
    cpu = group.cpu_seconds()
    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield
    finally:
        done.set()
        sampler.join()
        assert not group.killed_for_memory(), "the kernel has killed a process of the site: it needs more --memory"

    figures["CPU time without the start, s"] = group.cpu_seconds() - cpu
    figures["peak memory, MiB"] = max(samples) / MIB
    transfers = group.transfers() - transfers
    figures["written, MiB"] = (transfers["write_bytes"] - transfers["cancelled_write_bytes"]) / MIB
    figures["written to the device by the whole machine, MiB"] = (written_to_device(directory) - device) / MIB
    figures["read from disk, MiB"] = transfers["read_bytes"] / MIB


@contextlib.contextmanager
def profiled(pid, file):
    perf = subprocess.Popen(["perf", "record", "--quiet", "-F", "999", "-p", str(pid), "-o", file])
    try:
        yield
    finally:
        perf.send_signal(signal.SIGINT)
        perf.wait()
