#!/usr/bin/env python3
"""Starts PostgreSQL for tests.

Usage: database.py COMMAND... runs a command with $TEST_POSTGRES, so that the tests in Rust keep their stores there.
$POSTGRES_PROGRAMS names the directory of another version than Debian's.
"""

import contextlib
import glob
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from server import own_loopback, until

# Debian has the programs of the server outside of PATH.
os.environ["PATH"] = ":".join([*sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True), os.environ["PATH"]])
OWNER = "postgres" if os.geteuid() == 0 else None
LAUNCHER = []
if "POSTGRES_PROGRAMS" in os.environ:
    os.environ["PATH"] = os.environ["POSTGRES_PROGRAMS"] + ":" + os.environ["PATH"]
    if OWNER:
        # PostgreSQL does not run as root, and the user postgres may be unable to reach that directory.
        OWNER = None
        LAUNCHER = ["unshare", "--map-user=nobody"]

PORT = 25432
ACCESS = """local all admin trust
host all,replication admin 127.0.0.0/8 trust
host all all 127.0.0.0/8 scram-sha-256
"""


class Postgres(contextlib.AbstractContextManager):
    """A server that trusts the role `admin`, and asks others for a password. It needs a fixed port, so it has its own address."""

    def __init__(self, standby_of=None, syncs=True, **settings):
        self.host = own_loopback()
        self.address = (self.host, PORT)
        self.url = f"postgresql://admin@{self.host}:{PORT}"
        self.environment = os.environ | ({} if syncs else {"LD_PRELOAD": "libeatmydata.so"})
        self.data = pathlib.Path(tempfile.mkdtemp())
        if OWNER:
            shutil.chown(self.data, OWNER)

        if standby_of:
            self.run("pg_basebackup", "--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--dbname", standby_of.url)
        else:
            self.run("initdb", "--username=admin", "--no-sync", "--no-locale")
        self.write("pg_hba.conf", ACCESS)
        settings.setdefault("unix_socket_directories", "")
        settings |= {"listen_addresses": self.host, "port": PORT, "wal_retrieve_retry_interval": 200}
        self.write("postgresql.conf", "".join(f"{key} = '{value}'\n" for key, value in settings.items()))
        self.start()

    def __exit__(self, *_):
        if (self.data / "postmaster.pid").exists():
            self.crash()
        shutil.rmtree(self.data, ignore_errors=True)

    def run(self, *words):
        command = [*LAUNCHER, *words, "-D", self.data]
        done = subprocess.run(command, user=OWNER, cwd="/", env=self.environment, capture_output=True, text=True)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"

    def write(self, name, text):
        (self.data / name).write_text(text)
        (self.data / name).chmod(0o600)
        if OWNER:
            shutil.chown(self.data / name, OWNER)

    def start(self):
        self.run("pg_ctl", "start", "--log", self.data / "log")

    def crash(self):
        self.run("pg_ctl", "stop", "--mode=immediate")

    def promote(self):
        self.run("pg_ctl", "promote")

    def sql(self, statements, database="postgres"):
        command = ["psql", "-XqAt", "--set=ON_ERROR_STOP=1", f"{self.url}/{database}"]
        return subprocess.run(command, input=statements, stdout=subprocess.PIPE, text=True, check=True, timeout=180).stdout.strip()

    def set(self, key, value):
        self.sql(f"ALTER SYSTEM SET {key} = '{value}'; SELECT pg_reload_conf()")
        until(f"{key} is {value}", lambda: self.sql(f"SHOW {key}") == value)

    def create(self, name):
        """Returns the URL of a new database."""
        self.sql(f"CREATE DATABASE {name}")
        return f"{self.url}/{name}"


def send_signal(process_ids, number):
    for process_id in process_ids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process_id, number)


def freeze(data):
    """Stops the server of this data directory, whose kernel still accepts connections. Returns its processes."""
    postmaster = int((data / "postmaster.pid").read_text().split()[0])
    send_signal([postmaster], signal.SIGSTOP)
    children = subprocess.run(["ps", "-o", "pid=", "--ppid", str(postmaster)], capture_output=True, text=True).stdout
    processes = [*map(int, children.split()), postmaster]
    send_signal(processes, signal.SIGSTOP)
    return processes


def main():
    # Tests in a network of their own can reach a Unix socket.
    with tempfile.TemporaryDirectory() as sockets:
        os.chmod(sockets, 0o1777)
        url = f"postgresql://admin@{urllib.parse.quote(sockets, safe='')}:{PORT}"
        with Postgres(syncs=False, max_connections=400, unix_socket_directories=sockets):
            return subprocess.run(sys.argv[1:], env=os.environ | {"TEST_POSTGRES": url}).returncode


if __name__ == "__main__":
    sys.exit(main())
