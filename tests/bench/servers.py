"""Starts and measures servers, and runs the load generator. All servers have the accounts u0@bench.test to u19@bench.test."""

import contextlib
import functools
import os
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "interop"))
from server import PASSWORD, Server, until  # noqa: E402, F401

USERS = [f"u{number}@bench.test" for number in range(20)]
# The duration of one load, in seconds.
SECONDS = 1.5
# The size of the large stores is a multiple of this.
MESSAGES = int(os.environ.get("MESSAGES", 1_000_000))
PEER_PORT = 21000
SINK_PORT = PEER_PORT + 9
TLS = ssl.create_default_context()
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


@functools.cache
def generator():
    """Compiles the load generator into a directory, which exists as long as this process."""
    directory = tempfile.TemporaryDirectory()
    subprocess.run(["cc", "-O2", "-pthread", "-o", "load", HERE / "load.c", "-lssl", "-lcrypto"], cwd=directory.name, check=True)
    return directory


class Load:
    """A run of the load generator in the background. load.c explains its options."""

    def __init__(self, mode, port, options):
        words = [f"{generator().name}/load", mode, str(port), "-u", str(len(USERS)), *options.split()]
        self.process = subprocess.Popen(words, stdout=subprocess.PIPE, text=True)

    def result(self):
        output = self.process.communicate()[0]
        assert self.process.returncode == 0, self.process.args
        return {name: float(value) for name, value in re.findall(r"(\w+)=([\d.]+)", output)}


class Connection:
    """A client for any protocol of lines. It looks only at the end of the replies, so that it takes little time."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), 120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def until(self, pattern):
        """Reads until a line begins with the pattern."""
        end = b"\n"
        while not re.search(rb"\n" + pattern + rb".*\n", end):
            received = self.socket.recv(1 << 16)
            assert received, end
            end = end[-1000:] + received[-1000:]
        return end

    def send(self, line):
        self.socket.sendall(f"{line}\r\n".encode())

    def exchange(self, line, pattern):
        self.send(line)
        return self.until(pattern)

    def start_tls(self):
        self.socket = TLS.wrap_socket(self.socket)


def milliseconds(action, *arguments):
    started = time.perf_counter()
    action(*arguments)
    return (time.perf_counter() - started) * 1000


def percentile(values, percent):
    values = sorted(values)
    return values[len(values) * percent // 100]


def wait_for_port(port, address="127.0.0.1"):
    for _ in range(6000):
        with contextlib.suppress(ConnectionRefusedError):
            return socket.create_connection((address, port)).close()
        time.sleep(0.01)
    raise TimeoutError(f"nothing listens on port {port}")


def with_children(pid):
    """Yields the directories in /proc of the process and its children, each with the fields of `stat` after the name."""
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            fields = path.read_text().rsplit(")", 1)[1].split()
            if str(pid) in (path.parent.name, fields[1]):
                yield path.parent, fields


def cpu_ms_of(pid):
    """The CPU time of the process and its children so far."""
    ticks = sum(sum(map(int, fields[11:15])) for _, fields in with_children(pid))
    return ticks * 1000 / os.sysconf("SC_CLK_TCK")


class MeasuredServer:
    """Subclasses have `start`, which sets `pid` and `ports`, and `stop`."""

    password = PASSWORD
    # Options that the load generator always needs for this server.
    load_options = ""
    sink_address = "127.0.0.1"
    # What the server syncs, and by the name of a benchmark what else a reader of its table has to know.
    SYNCS = None
    NOTES = {}

    @contextlib.contextmanager
    def running(self):
        generator()
        with tempfile.TemporaryDirectory() as directory:
            self.directory = pathlib.Path(directory)
            self.directory.chmod(0o755)
            self.start()
            try:
                yield self
            finally:
                self.stop()
        # The next server must not pay for the writes of this one.
        os.sync()

    def processes(self):
        return with_children(self.pid)

    def cpu_ms(self):
        return cpu_ms_of(self.pid)

    def load(self, mode, listener, options):
        return Load(mode, self.ports[listener], f"{self.load_options} {options}")

    def settle(self, seconds=0.25):
        """Waits until the server has been idle for this long, and returns its CPU time."""
        while True:
            before = self.cpu_ms()
            time.sleep(seconds)
            if (now := self.cpu_ms()) - before <= 10:
                return now

    def send(self, options, listener="mx"):
        """Sends mail. The result includes the CPU time that a message has caused, also after it was accepted."""
        before = self.cpu_ms()
        result = self.load("smtp", listener, options).result()
        return {**result, "cpu_ms": (self.settle() - before) / result["ok"]}


class Angarium(MeasuredServer):
    SYNCS = "Angarium syncs each message and each change, flags included, before it answers."
    SETTINGS = ["log.level=warn", "server.max_connections=16384"]
    SETTINGS += [f"listeners.{name}.max_connections=16384" for name in ("mx", "imap", "pop3", "sieve", "web")]

    def __init__(self, name, program, settings):
        self.name, self.program, self.settings = name, program, settings
        # Thousands of sessions share few accounts. An older build has no such limit, and would refuse the setting.
        if b"max_connections_per_account" in pathlib.Path(program).read_bytes():
            self.settings = ["limits.max_connections_per_account=0", *settings]

    def start(self, accounts=USERS):
        # Mail for a domain with accounts is not relayed.
        if 'routes."bench.test".relay=true' in self.settings:
            accounts = []
        self.server = Server(self.program, self.directory, accounts, *self.SETTINGS, *self.settings)
        self.pid, self.ports = self.server.process.pid, self.server.ports

    def stop(self):
        self.server.end()

    def restart(self, kill=False, cold=False):
        """Returns the seconds that the start has taken. `cold` removes the data from the page cache."""
        if kill:
            self.server.process.kill()
        self.stop()
        if cold:
            os.sync()
            for path in filter(pathlib.Path.is_file, self.directory.rglob("*")):
                with path.open() as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return milliseconds(self.start, []) / 1000

    def command(self, *words):
        return self.server.shell(*words)

    def delivered(self):
        return self.command("tenant", "show", "default")["messages"]

    def memory_mib(self, kind="Pss"):
        return int(re.search(rf"{kind}: +(\d+)", pathlib.Path(f"/proc/{self.pid}/smaps_rollup").read_text())[1]) / 1024
