"""The installations on which revocation.py runs. Clients use the node `front`, and administrators the node `back`."""

import contextlib
import json
import pathlib
import ssl
import tempfile
import threading

from lib.database import Postgres
from lib.database_node import Node
from lib.relay import Relay
from lib.web_client import FROM_THE_APP, send_request
from login_client import Refused
from revocation_peers import Peers
from server import believe_next_clock, free_port, moved_clock, until

# The domain of each tenant.
DOMAINS = {"default": "example.org", "suspended": "suspended.example", "strict": "strict.example", "synced": "synced.example"}

SETTINGS = [
    "auth.scram_iterations=4096",
    "auth.password_reset=true",
    "auth.failure_delay=0s",
    "auth.free_failures=1000",
    "smtp.command_timeout=1h",
    "smtp.data_block_timeout=1h",
    "pop3.idle_timeout=1h",
]


def request(node, method, path, headers=(), body=None):
    """Returns an answer that is a success."""
    text = json.dumps(body) if isinstance(body, dict) else body
    answer = send_request(node.addresses["web"], method, path, text, FROM_THE_APP | dict(headers))

    description = f"{method} {path}: {answer.status} {answer.body[:400]}"
    if answer.status in (401, 403):
        raise Refused(description)
    assert answer.status < 300, description
    return answer


def rest(node, method, path, headers=(), body=None):
    return request(node, method, "/api/v1" + path, headers, body).json()


class Site(contextlib.ExitStack):
    """A subclass starts the nodes. `link` is the relay by which changes reach `front`, if they have to travel."""

    link = None

    def __init__(self, program):
        super().__init__()
        self.program, self.nodes = program, []
        self.lock, self.done_once = threading.Lock(), set()

    def start(self):
        directory = pathlib.Path(tempfile.mkdtemp(dir=".")).resolve()
        self.peers = self.enter_context(Peers(directory, DOMAINS))
        self.start_nodes()

        self.operator = self.token()
        for tenant, domain in DOMAINS.items():
            if tenant != "default":
                self.administer("POST", "/tenants", {"tenant": tenant})
                self.administer("POST", "/domains", {"domain": domain, "tenant": tenant, "no_keys": True})
        self.assistant = self.token("--scope", "mail:write")
        return self

    def node(self, url, *settings):
        node = self.enter_context(Node(self.program, url, *SETTINGS, *self.peers.settings, *settings))
        self.nodes.append(node)
        return node

    def client_tls(self):
        return ssl.create_default_context(cafile=self.front.directory / "data/development-certificate.pem")

    def token(self, *options):
        return {"authorization": "Bearer " + self.back.shell("token", "add", "test", "--expires", "7d", *options)["token"]}

    def administer(self, method, path, body=None):
        return rest(self.back, method, path, self.operator, body)

    def administer_once(self, method, path, body):
        """For a change that the events of several people share."""
        with self.lock:
            if path not in self.done_once:
                self.done_once.add(path)
                self.administer(method, path, body)

    def synchronise(self, *tenants):
        with self.lock:
            for tenant in tenants:
                self.administer("POST", "/directory-syncs", {"name": tenant})

    def relayed_port(self):
        """Makes `link`. Returns the setting of the node that listens behind it."""
        port = free_port()
        self.link = Relay(("127.0.0.1", port))
        return f"cluster.bind=127.0.0.1:{port}"

    def wait_until_whole(self):
        """Waits until the nodes work together, and `back` can write without `front`."""

    def restart(self, later):
        """Kills all nodes, and starts them so much later."""
        self.log_before_restart = self.front.log()
        for node in self.nodes:
            node.kill()
            believe_next_clock(node.directory / "data")

        with moved_clock(FAKETIME=later):
            for node in self.nodes:
                node.spawn()
        for node in self.nodes:
            node.wait_until_ready()


class OneNode(Site):
    def start_nodes(self):
        self.front = self.back = self.node(None).start()


class Cluster(Site):
    """Three nodes with Raft. The other two reach `front` through the link."""

    def start_nodes(self):
        # A busy machine must not cause elections.
        patient = "cluster.election_timeout=3s"
        self.back, third, self.front = self.node(None, patient), self.node(None, patient), self.node(None, patient, self.relayed_port())
        for node in self.nodes:
            node.spawn()
        for node in self.nodes:
            node.wait_until_ready()

        address = f"127.0.0.1:{free_port()}"
        self.back.shell("cluster", "init", "--address", address, "--name", "back")
        self.back.wait_until_ready()
        token = self.back.shell("cluster", "token")["token"]
        third.shell("cluster", "join", address, token, "--address", f"127.0.0.1:{free_port()}", "--name", "third")
        self.front.shell("cluster", "join", address, token, "--address", self.link.name, "--name", "front")
        for node in third, self.front:
            node.wait_until_ready()
        self.wait_until_whole()

    def wait_until_whole(self):
        def is_whole():
            status = self.back.shell("cluster", "status")
            if status["leader"] == "front":
                self.back.shell("cluster", "handover", "back")
                return False
            seen_by_front = self.front.shell("cluster", "status")
            return status["tolerates"] == 1 and [node["state"] for node in seen_by_front["nodes"]] == ["ready"] * 3

        def applied(node, name):
            [row] = [it for it in node.shell("cluster", "status")["nodes"] if it["name"] == name]
            return row["applied"] or 0

        until("a whole cluster", is_whole)
        due = applied(self.back, "back")
        until("front has caught up", lambda: applied(self.front, "front") >= due)


class OnPostgres(Site):
    """One node. It reaches the database directly."""

    def start_nodes(self):
        self.front = self.back = self.node(self.enter_context(Postgres(syncs=False)).create("mail")).start()


class BehindRelay(Site):
    """One node that reaches PostgreSQL through the link."""

    def start_nodes(self):
        postgres = self.enter_context(Postgres(syncs=False))
        postgres.create("mail")
        self.link = Relay(postgres.address)
        self.front = self.back = self.node(f"postgresql://admin@{self.link.name}/mail").start()

    def wait_until_whole(self):
        until("the database", lambda: self.front.log().rfind("available again") >= self.front.log().rfind("clients get temporary errors"))


class SharedDatabase(Site):
    """Two nodes on one database. `back` owns it, and reaches `front` through the link."""

    def start_nodes(self):
        url = self.enter_context(Postgres(syncs=False, max_connections=200)).create("mail")
        self.back = self.node(url, "cluster.address=127.0.0.1:0").start()
        bind = self.relayed_port()
        self.front = self.node(url, bind, f"cluster.address={self.link.name}").start()
        self.wait_until_whole()

    def wait_until_whole(self):
        def is_whole(node):
            status = node.shell("shard", "list")
            return [it["state"] for it in status["nodes"]] == ["running"] * 2 and not status["problems"]

        until("two healthy nodes", lambda: all(map(is_whole, self.nodes)))
