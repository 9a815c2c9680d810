#!/usr/bin/env python3
"""Runs `ledger` while Patroni moves the primary among three servers, of which one is a synchronous standby.

A node alone and two nodes with `cluster.address` each have a database there. `ledger` is looked for beside the server's program,
and Patroni in $PYTHONPATH.
"""

import argparse
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import ACCESS, PORT, freeze, send_signal
from lib.database_node import Node
from server import PASSWORD, SEED, free_port, own_loopback, until

USERS = [f"u{number}@example.org" for number in range(4)]
API_PORT = 28008
# PostgreSQL does not run as root, and the user postgres may be unable to reach Patroni's files.
LAUNCHER = ["unshare", "--map-user=nobody"] if os.geteuid() == 0 else []
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# The shortest times that Patroni allows. In strict mode, no commit is confirmed without a standby.
CLUSTER = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "synchronous_mode": True, "synchronous_mode_strict": True}
PARAMETERS = {"wal_keep_size": "512MB", "max_connections": 250, "wal_retrieve_retry_interval": 200}
CLUSTER["postgresql"] = {"use_pg_rewind": True, "parameters": PARAMETERS}


def start_etcd(stack):
    address = f"127.0.0.1:{free_port()}"
    peer = f"http://127.0.0.1:{free_port()}"
    command = f"""etcd --listen-client-urls http://{address} --advertise-client-urls http://{address}
        --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"""
    process = stack.enter_context(subprocess.Popen(command.split(), stderr=subprocess.DEVNULL))
    stack.callback(process.kill)
    until("etcd", lambda: answers(f"http://{address}/health"))
    return address


def answers(url):
    try:
        HTTP.open(url, timeout=5).close()
    except OSError:
        return False
    return True


class Machine(contextlib.AbstractContextManager):
    """Patroni with its PostgreSQL. They need fixed ports, so they have their own address."""

    def __init__(self, name, etcd):
        host = own_loopback()
        self.name = name
        self.address = f"{host}:{PORT}"
        self.api = f"{host}:{API_PORT}"
        self.directory = pathlib.Path(tempfile.mkdtemp())
        self.data = self.directory / "data"

        settings = {
            "scope": "mail",
            "name": name,
            "etcd3": {"host": etcd},
            "restapi": {"listen": self.api, "connect_address": self.api},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": CLUSTER, "initdb": ["no-sync", "no-locale"]},
            "postgresql": {
                "listen": self.address,
                "connect_address": self.address,
                "data_dir": str(self.data),
                "pgpass": str(self.directory / "pgpass"),
                "pg_hba": ACCESS.splitlines(),
                "authentication": {"superuser": {"username": "admin"}, "replication": {"username": "admin"}},
                "parameters": {"unix_socket_directories": str(self.directory)},
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                "remove_data_directory_on_rewind_failure": True,
            },
        }
        (self.directory / "patroni.yml").write_text(json.dumps(settings))
        self.start()

    def __exit__(self, failure, *_):
        self.kill()
        if failure:
            lines = (self.directory / "log").read_text().splitlines()
            print("\n".join([line for line in lines if "no action" not in line][-30:]))
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(self):
        environment = {"HOME": self.directory, "LD_PRELOAD": "libeatmydata.so"}
        environment |= {name: os.environ[name] for name in ("PATH", "PYTHONPATH")}
        with open(self.directory / "log", "a") as log:
            command = [*LAUNCHER, sys.executable, "-m", "patroni", "patroni.yml"]
            self.process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=log, stderr=log)

    def freeze(self):
        """Returns the processes."""
        self.process.send_signal(signal.SIGSTOP)
        return [*(freeze(self.data) if (self.data / "postmaster.pid").exists() else []), self.process.pid]

    def kill(self):
        if self.process.poll() is None:
            send_signal(self.freeze(), signal.SIGKILL)
            self.process.wait()
            for lock in self.data / "postmaster.pid", self.directory / f".s.PGSQL.{PORT}.lock":
                lock.unlink(missing_ok=True)

    def has_role(self, role):
        return answers(f"http://{self.api}/{role}")


def wait_for_role(role, machines):
    return until(f"a server is {role}", lambda: [machine for machine in machines if machine.has_role(role)])[0]


class Mail:
    """Nodes on one database. `ledger` sends to the first, and reads from the last."""

    def __init__(self, name, nodes, stack, options):
        self.name = name
        self.nodes = [stack.enter_context(node) for node in nodes]
        self.accepted = 0
        for user in USERS:
            nodes[0].shell("account", "add", user)
        for node in nodes:
            node.start()

        self.ledger = pathlib.Path(options.program).with_name("ledger")
        self.common = f"--book {name}.book --users users --imap 127.0.0.1:{nodes[-1].addresses['imap'][1]}"
        send = f"""send {self.common} --smtp 127.0.0.1:{nodes[0].addresses["mx"][1]} --seed {options.seed} --rate 10 --max-size 300k
            --readers 1 --pause 300ms --progress 50ms --give-up 10m --timeout 3m"""
        self.sender = subprocess.Popen([self.ledger, *send.split()], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        stack.callback(self.sender.kill)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        for line in self.sender.stdout:
            self.accepted = json.loads(line)["accepted"]

    def has_accepted(self, count):
        assert all(node.process.poll() is None for node in self.nodes), f"{self.name}: a node has ended"
        assert self.sender.poll() is None, "ledger send has ended"
        return self.accepted >= count

    def check(self):
        assert self.sender.wait() == 0, "ledger send has failed"
        until("the queue is empty", lambda: not self.nodes[0].shell("queue", "list")["items"])
        subprocess.run([self.ledger, "check", *self.common.split(), "--late", "5s"], check=True)
        assert self.nodes[0].shell("check", "store")["findings"] == []
        for node in self.nodes:
            assert node.shell("crash", "list") == []


class Site:
    def __init__(self, stack, options):
        etcd = start_etcd(stack)
        self.machines = [stack.enter_context(Machine("db1", etcd))]
        wait_for_role("primary", self.machines)
        self.machines += [stack.enter_context(Machine(name, etcd)) for name in ("db2", "db3")]
        self.wait_until_whole()

        url = "postgresql://admin@" + ",".join(machine.address for machine in self.machines)
        subprocess.run(["psql", "-Xq", url + "/postgres", "-c", "CREATE DATABASE alone", "-c", "CREATE DATABASE shared"], check=True)
        pathlib.Path("users").write_text("".join(f"{user} {PASSWORD}\n" for user in USERS))

        settings = ["store.postgres_timeout=8s", "queue.retry=1s"]
        alone = [Node(options.program, url + "/alone", *settings)]
        shared = [Node(options.program, url + "/shared", *settings, f"cluster.address={own_loopback()}:22480") for _ in range(2)]
        self.stores = [Mail("alone", alone, stack, options), Mail("shared", shared, stack, options)]

    def wait_for_mail(self):
        wanted = {store: store.accepted + 20 for store in self.stores}
        until("mail is accepted", lambda: all(store.has_accepted(count) for store, count in wanted.items()))

    def wait_until_whole(self):
        until("two standbys", lambda: sum(machine.has_role("replica") for machine in self.machines) == 2)
        self.primary = wait_for_role("primary", self.machines)
        self.standby = wait_for_role("synchronous", self.machines)

    def wait_for_failover(self):
        wait_for_role("primary", [machine for machine in self.machines if machine != self.primary])
        promoted = time.monotonic()
        self.wait_for_mail()
        print(f"mail flows {time.monotonic() - promoted:.1f} s after the promotion")


def switchover(site):
    request = {"leader": site.primary.name, "candidate": site.standby.name}
    HTTP.open(f"http://{site.primary.api}/switchover", json.dumps(request).encode(), timeout=180).close()
    site.wait_for_failover()


def killed_primary(site):
    site.primary.kill()
    site.wait_for_failover()
    site.primary.start()


def frozen_primary(site):
    processes = site.primary.freeze()
    site.wait_for_failover()
    send_signal(processes, signal.SIGCONT)


FAULTS = {fault.__name__: fault for fault in [frozen_primary, switchover, killed_primary]}


def run(site, faults):
    site.wait_for_mail()
    for name in faults:
        started = time.monotonic()
        FAULTS[name](site)
        site.wait_until_whole()
        site.wait_for_mail()
        print(f"ok     {name} <{time.monotonic() - started:.1f}s>", flush=True)

    for store in site.stores:
        store.sender.terminate()
    for store in site.stores:
        store.check()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault happens")
    parser.add_argument("--seed", type=int, default=SEED)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        run(Site(stack, options), options.only * options.rounds)


if __name__ == "__main__":
    main()
