"""The private internet as it is for a server at home: behind a router with NAT that blocks port 25, and with two rented servers.

    this namespace ── router ── the internet ── rented servers
       10.0.0.2     192.0.2.10                  203.0.113.10, 203.0.113.140
"""

import contextlib
import json
import os
import pathlib
import signal
import subprocess

from internet import GATEWAY, MACHINE, Internet, Namespace, run
from machine import CONFIG, PROGRAM, angarium
from server import until

HOME, ROUTER = "10.0.0.2", "10.0.0.1"

RULES = """
table ip router {
    chain translate { type nat hook postrouting priority 100; oifname uplink masquerade; }
    chain provider { type filter hook forward priority 0; tcp dport 25 reject; iifname uplink ct state new drop; }
    chain outage { type filter hook forward priority 1; }
}
"""


class Process:
    """A server that is ended and started again."""

    def __init__(self, name: str, command: str) -> None:
        self.command, self.log, self.process = command.split(), pathlib.Path(f"{name}.log"), None

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def stop(self, how: int = signal.SIGTERM) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.send_signal(signal.SIGCONT)
            self.process.wait(120)
            self.process = None


class Home(Process):
    def __init__(self) -> None:
        super().__init__("home", f"{PROGRAM} serve --config {CONFIG}")

    def start(self) -> None:
        self.log.touch()
        before = self.starts()
        super().start()

        def is_ready() -> bool:
            assert self.process.poll() is None, self.log.read_text()[-2000:]
            return self.starts() > before

        until("home is ready", is_ready)

    def starts(self) -> int:
        return sum(line.startswith("ready ") for line in self.log.read_text().splitlines())


class Edge(Process):
    """A rented server."""

    def __init__(self, internet: Internet, address: str, gateway: str) -> None:
        self.address, self.network = address, Namespace(internet.stack)
        self.file = pathlib.Path(f"edge-{address}", "edge.json").absolute()
        super().__init__(address, f"{self.network.prefix} {PROGRAM} edge serve --file {self.file}")

        self.cable = f"to{address.split('.')[-1]}"
        internet.network.ip(f"link add {self.cable} type veth peer name uplink netns {self.network.pid}")
        internet.network.ip(f"address add {gateway}/25 dev {self.cable}", f"link set {self.cable} up")
        # The clients in the internet have the same address for all edges.
        internet.network.ip(f"route add {address} dev {self.cable} src {GATEWAY}")
        self.network.ip("link set lo up", "link set uplink up", f"address add {address}/25 dev uplink", f"route add default via {gateway}")

    def angarium(self, command: str, status: int = 0) -> str:
        with self.network.entered():
            return angarium(f"edge {command} --file {self.file}", status)

    def invite(self, options: str = "") -> str:
        return json.loads(angarium(f"edge add {self.address} {options} --json"))["token"]

    def join(self, token: str) -> None:
        assert "done: join mail.example.org" in self.angarium(f"join {token} --no-start")
        self.until("disconnected")
        self.start()
        self.until("connected")

    def row(self) -> dict:
        return next(row for row in json.loads(angarium("edge list --json")) if row["edge"] == self.address)

    def until(self, state: str) -> None:
        until(f"the edge {self.address} is {state}", lambda: self.row()["state"] == state)

    @contextlib.contextmanager
    def blocking(self, direction: str, port: int):
        """Its provider rejects the connections to a port, in the direction `input` or `output`."""
        rule = f"type filter hook {direction} priority 0; tcp dport {port} reject"
        run(f"{self.network.prefix} nft -f -", f"table ip provider {{\nchain firewall {{\n{rule}\n}}\n}}\n")
        try:
            yield
        finally:
            run(f"{self.network.prefix} nft delete table ip provider")

    def reset(self) -> None:
        self.stop()
        self.file.unlink(missing_ok=True)


class HomeLine(Internet):
    def connect(self) -> None:
        super().connect()
        self.router, self.line = Namespace(self.stack), MACHINE
        run("ip -batch -", f"link set uplink netns {self.router.pid}\nlink add lan type veth peer name lan netns {self.router.pid}\n")
        run("ip -batch -", f"link set lan up\naddress add {HOME}/24 dev lan\nroute add default via {ROUTER}\n")
        self.router.ip("link set lan up", f"address add {ROUTER}/24 dev lan", "link set uplink up")
        self.dial_in(MACHINE)
        run(f"{self.router.prefix} nft -f -", RULES)
        for forwarder in self.router, self.network:
            with forwarder.entered():
                pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")

        self.home = Home()
        self.edges = [Edge(self, "203.0.113.10", "203.0.113.1"), Edge(self, "203.0.113.140", "203.0.113.129")]

    def dial_in(self, address: str) -> None:
        """The router gets this address, and forgets its connections without telling anybody."""
        self.router.ip("address flush dev uplink", f"address add {address}/24 dev uplink", f"route replace default via {GATEWAY}")
        self.line = address

    @contextlib.contextmanager
    def slow(self, megabits: int):
        """The line carries so much in each direction."""
        for cable in "lan", "uplink":
            run(f"{self.router.prefix} tc qdisc add dev {cable} root tbf rate {megabits}mbit burst 32k latency 100ms")
        try:
            yield
        finally:
            for cable in "lan", "uplink":
                run(f"{self.router.prefix} tc qdisc delete dev {cable} root")

    @contextlib.contextmanager
    def dropped(self, edge: Edge):
        """The line loses all packets to and from an edge."""
        rules = "".join(f"add rule ip router outage ip {side} {edge.address} drop\n" for side in ("saddr", "daddr"))
        run(f"{self.router.prefix} nft -f -", rules)
        try:
            yield
        finally:
            run(f"{self.router.prefix} nft flush chain ip router outage")

    @contextlib.contextmanager
    def running(self, **settings: str):
        """Home runs with these further settings. At the end all servers are stopped, and the edges have forgotten it."""
        names = {f"ANGARIUM__{name}": value for name, value in settings.items()}
        before = {name: os.environ[name] for name in names if name in os.environ}
        os.environ.update(names)
        try:
            self.home.start()
            yield
        except Exception:
            for server in self.home, *self.edges:
                if server.log.exists():
                    print(f"{server.log}:\n{server.log.read_text()[-1500:]}")
            raise
        finally:
            self.home.stop()
            for edge in self.edges:
                edge.reset()
            for name in names:
                del os.environ[name]
            os.environ.update(before)
