#!/usr/bin/env python3
"""Nodes that serve their databases together: shards, moves, moving in and out, wrong settings and outages.

Usage: shards.py PROGRAM [WORD...] runs the checks that have one of the words in their names.
"""

import base64
import contextlib
import gzip
import itertools
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import Postgres
from lib.database_node import ALICE, Alerts, Node, smtp_code
from lib.relay import Relay
from lib.scripted_server import HANG_UP, ScriptedServer, answers
from server import run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
STORED = pathlib.Path(__file__).resolve().parents[2] / "stored"
LARGE = base64.encodebytes(random.randbytes(1_500_000)).decode()
BOB = "bob@acme.example"
SHARED = "cluster.address=127.0.0.1:0"
PURGED = "deleted the records that a move has left"
NUMBERS = itertools.count()


class Site(contextlib.ExitStack):
    """The shards main and east. New tenants are placed on east."""

    def __init__(self, postgres, *settings, east=None):
        super().__init__()
        self.name = f"site{next(NUMBERS)}"
        self.main = postgres.create(f"{self.name}_main")
        self.east = east or postgres.create(f"{self.name}_east")
        self.settings = [SHARED, f"shards.east.postgres={self.east}", 'store.placement=["east"]', *settings]

    def node(self):
        return self.enter_context(Node(PROGRAM, self.main, *self.settings))

    def start(self, count):
        """Starts all at the same time, on empty databases. Then Alice is in main, and Bob in east."""
        nodes = [self.node().spawn() for _ in range(count)]
        for node in nodes:
            node.wait_until_ready()
        for node in nodes:
            wait_until_healthy(node, count)

        nodes[0].shell("account", "add", ALICE)
        add_bob(nodes[-1])
        return nodes


def add_bob(node):
    node.shell("tenant", "add", "acme")
    node.shell("domain", "add", "acme.example", "--tenant", "acme", "--no-keys")
    node.shell("account", "add", BOB)


def send_to_both(node, *message):
    for user in ALICE, BOB:
        node.send(*message, to=user)


def wait_until_healthy(node, count):
    def healthy():
        status = node.shell("shard", "list")
        is_whole = [it["state"] for it in status["nodes"]] == ["running"] * count
        return is_whole and not status["problems"] and all(it["state"] == "ready" for it in status["shards"]) and status

    return until(f"{count} healthy nodes", healthy)


def owned_by(node):
    return next(it["owns"] for it in node.shell("shard", "list")["nodes"] if it["is_this_node"])


def tenants(node, shard):
    return [it["tenant"] for it in node.shell("shard", "show", shard)]


def is_sound(node):
    return node.shell("check", "store")["findings"] == [] and node.shell("crash", "list") == []


def any_node_serves_any_user(postgres):
    with Site(postgres) as site:
        nodes = site.start(3)
        assert (tenants(nodes[0], "main"), tenants(nodes[0], "east")) == (["default"], ["acme"])
        shards = nodes[1].shell("shard", "list")["shards"]
        assert [(it["name"], it["tenants"], it["size"] > 0) for it in shards] == [("main", 1, True), ("east", 1, True)]

        for node in nodes:
            send_to_both(node, "both", LARGE)
        for user in ALICE, BOB:
            assert nodes[0].inbox(3, user) == nodes[1].inbox(3, user) == nodes[2].inbox(3, user)

        with nodes[0].imap(BOB) as waiting, nodes[1].imap(BOB) as changing:
            waiting.select()
            waiting.send(b"idle IDLE\r\n")
            assert waiting.readline().startswith(b"+")
            changing.select()
            changing.store("2", "+FLAGS", "\\Flagged")
            assert re.match(rb"\* 2 FETCH .*\\Flagged", waiting.readline())
            waiting.send(b"DONE\r\n")
            until("the end of IDLE", lambda: waiting.readline().startswith(b"idle OK"))
            assert changing.search(None, "SUBJECT", "both")[1] == [b"1 2 3"]

        nodes[0].refuses("domain add acme.example", "already a local domain")
        assert all(is_sound(node) for node in nodes)


def users_of_two_shards_write_to_each_other(postgres):
    with Site(postgres) as site:
        nodes = site.start(2)
        for node, (sender, recipient) in itertools.product(nodes, [(ALICE, BOB), (BOB, ALICE)]):
            with node.submission(sender) as client:
                client.sendmail(sender, recipient, f"From: <{sender}>\r\nTo: <{recipient}>\r\nSubject: hello\r\n\r\n{LARGE}")

        for user in ALICE, BOB:
            nodes[0].inbox(2, user)
        until("the queue is empty", lambda: not nodes[1].shell("queue", "list")["items"])
        assert is_sound(nodes[0])


def new_tenants_are_placed_in_turn(postgres):
    with Site(postgres, "store.placement=[]") as site:
        node = site.node().start()
        for number in range(12):
            node.shell("tenant", "add", f"t{number}")
        assert [it["tenants"] for it in node.shell("shard", "list")["shards"]] == [1 + 6, 6]


def nodes_come_and_go(postgres):
    with Site(postgres) as site:
        [first] = site.start(1)
        until("the node has both shards", lambda: owned_by(first) == ["main", "east"])
        second = site.node().start()
        until("the new node has a shard", lambda: owned_by(second) == ["east"])

        first.stop()
        until("it has both", lambda: owned_by(second) == ["main", "east"])
        wait_until_healthy(second, 1)
        second.send("alone", to=BOB)
        second.inbox(1, BOB)

        Node(PROGRAM, site.main, *site.settings).refuses("account list", "run the command there")
        second.stop()
        site.node().shell("account", "add", "carol@acme.example")
        assert site.node().start().shell("shard", "show", "east")[0]["accounts"] == 2


def a_tenant_moves_while_it_gets_mail(postgres):
    with Site(postgres) as site, ThreadPoolExecutor() as pool:
        nodes = site.start(2)
        nodes[0].send("large", LARGE, to=BOB)
        validity, [large] = nodes[0].inbox(1, BOB)
        reader = nodes[1].imap(BOB)
        reader.select()

        def send(node):
            sent = 0
            while not has_moved.wait(0.01):
                node.send("during", to=BOB)
                sent += 1
            return sent

        has_moved = threading.Event()
        senders = [pool.submit(send, node) for node in nodes]
        try:
            for node, shard in zip(itertools.cycle(nodes), ["main", "east", "main"]):
                assert node.shell("tenant", "move", "acme", shard)["records"] > 0
                assert "acme" in tenants(node, shard)
        finally:
            has_moved.set()

        found, messages = nodes[0].inbox(1 + sum(it.result() for it in senders), BOB)
        assert (found, messages[0]) == (validity, large)
        assert reader.fetch("1", "BODY.PEEK[]")[1][0][1] == large[1]
        nodes[0].refuses("tenant move acme main", "already")
        nodes[0].refuses("tenant move acme west", "no shard")

        chunks = "SELECT count(*) FROM angarium.blob"
        until("the old records are deleted", lambda: postgres.sql(chunks, f"{site.name}_east") == "0")
        assert is_sound(nodes[1])


def encrypted_mail_moves_in_and_out_with_its_uids(postgres):
    pathlib.Path("key").write_text("a master key that only tests ever use")
    key = f"encryption.master_key=file:{os.getcwd()}/key"
    with Node(PROGRAM, None, key) as old:
        old.shell("account", "add", ALICE)
        add_bob(old.start())
        old.shell("encryption", "enable")
        send_to_both(old, "confidential", LARGE)
        mail = [old.inbox(1, user) for user in (ALICE, BOB)]
        old.shell("backup", os.path.abspath("in"))

    with Site(postgres, key) as site:
        site.node().shell("restore", "in")
        first, second = site.node().start(), site.node().start()
        wait_until_healthy(first, 2)
        first.shell("tenant", "move", "acme", "east")
        assert [second.inbox(1, user) for user in (ALICE, BOB)] == mail

        send_to_both(second, "confidential")
        mail = [first.inbox(2, user) for user in (ALICE, BOB)]
        second.shell("backup", os.path.abspath("out"))
        subprocess.run(first.command("check", "upgrade"), check=True, capture_output=True)
        for url in site.main, site.east:
            assert b"confidential".hex() not in subprocess.check_output(["pg_dump", url], text=True)

    with Node(PROGRAM, None, key) as back:
        back.shell("restore", "out")
        back.start()
        assert [back.inbox(2, user) for user in (ALICE, BOB)] == mail and is_sound(back)


def a_database_of_one_node_is_shared_and_taken_back(postgres):
    url = postgres.create("first_schema")
    postgres.sql(gzip.decompress((STORED / "postgres-1.sql.gz").read_bytes()).decode(), "first_schema")
    with Node(PROGRAM, url, SHARED).start() as first, Node(PROGRAM, url, SHARED).start() as second:
        second.send("new")
        mail = first.inbox(3)
        assert is_sound(first)

    with Node(PROGRAM, url).start() as alone:
        assert alone.inbox(3) == mail and is_sound(alone)


def stored_shards_open(postgres):
    with Site(postgres) as site:
        for shard in "main", "east":
            postgres.sql(gzip.decompress((STORED / f"postgres-2-{shard}.sql.gz").read_bytes()).decode(), f"{site.name}_{shard}")

        node = site.node().start()
        assert (tenants(node, "main"), tenants(node, "east")) == (["default"], ["acme"])
        send_to_both(node, "new")
        for user in ALICE, BOB:
            assert node.inbox(2, user)[1][0][1].endswith(b"Subject: stored\r\n\r\ntext\r\n")
        assert is_sound(node)


def new_formats_are_written_only_when_all_nodes_can_read_them(postgres):
    with Site(postgres) as site:
        def ask(statement):
            return postgres.sql(statement, f"{site.name}_main")

        def decoded_chunks():
            node.send("attachment", LARGE[:7700])
            return int(ask("SELECT count(*) FROM angarium.blob WHERE length(value) > 5000 AND get_byte(value, 1) = 2"))

        site.node().shell("account", "add", ALICE)
        ask("INSERT INTO angarium.node VALUES (999, '127.0.0.1:1', 1, now(), '{\"stage\": \"Running\"}')")
        node = site.node().start()
        for _ in range(4):
            time.sleep(1)
            assert decoded_chunks() == 0
        assert ask("SELECT record_format FROM angarium.shard") == "4"
        node.refuses(f"mask add {ALICE}", "all nodes of the cluster are upgraded")
        node.refuses(f"vacation set {ALICE} Away --audience contacts", "all nodes of the cluster are upgraded")

        ask("DELETE FROM angarium.node WHERE number = 999")
        until("base64 is decoded", decoded_chunks)
        node.shell("mask", "add", ALICE)
        assert ask("SELECT record_format FROM angarium.shard") == "5"
        assert is_sound(node)

        # The earlier version returns after a long silence.
        ask("INSERT INTO angarium.node VALUES (999, '127.0.0.1:1', 1, now() + '1 minute', '{\"stage\": \"Running\"}')")
        until("the warning", lambda: "runs an earlier version" in str(node.shell("shard", "list")["problems"]))
        until("base64 stays as it is", lambda: decoded_chunks() == decoded_chunks())


def wrong_databases_are_refused(postgres):
    with Site(postgres) as site, Site(postgres) as other:
        for each in site, other:
            each.node().shell("account", "add", ALICE)

        for main, settings, why in [
            (site.main, [], "has further shards (east)"),
            (site.main, [SHARED], "shards.east.postgres is not set"),
            (site.east, [], "is the shard east of a store"),
            (site.east, [SHARED, f"shards.east.postgres={site.main}"], "is the shard east, not main"),
            (site.main, [SHARED, f"shards.east.postgres={other.east}"], "of another store"),
            (site.main, [SHARED, f"shards.east.postgres={postgres.create('empty')}"], "is not the shard east"),
            (site.main, [*site.settings, f"shards.west.postgres={other.main}"], "needs an empty database"),
        ]:
            Node(PROGRAM, main, *settings).refuses("serve", why)


def a_shard_is_added_by_restarting_one_node_after_the_other(postgres):
    with Site(postgres) as site:
        first, second = site.start(2)
        site.settings.append(f"shards.west.postgres={postgres.create('west')}")
        first.stop()
        first = site.node().start()
        until("the warning", lambda: "lacks the shard west" in str(first.shell("shard", "list")["problems"]))
        first.refuses("tenant move acme west", "restart that node")

        second.stop()
        second = site.node().start()
        wait_until_healthy(first, 2)
        first.shell("tenant", "move", "acme", "west")
        second.send("moved", to=BOB)
        first.inbox(1, BOB)


def the_outage_of_a_shard_stops_only_its_tenants(postgres):
    with Postgres(syncs=False) as east, Alerts() as alerts, Site(postgres, *alerts.settings, east=east.create("east")) as site:
        nodes = site.start(3)
        east.crash()
        for node in nodes:
            node.logs("clients get temporary errors")
            assert smtp_code(lambda node=node: node.send("during", to=BOB)) == 451
            node.send("during")
        nodes[0].inbox(3)
        until("the alert", lambda: b"shard east is unavailable" in alerts.received)
        assert [it["state"] for it in nodes[0].shell("shard", "list")["shards"]] == ["ready", "unavailable"]

        nodes.sort(key=lambda node: "main" in owned_by(node))
        nodes.pop().stop()
        nodes[0].send("with another leader")
        nodes[1].inbox(4)

        east.start()
        for node in nodes:
            wait_until_healthy(node, 2)
            node.send("after", to=BOB)
        nodes[1].inbox(2, BOB)
        assert all(is_sound(node) for node in nodes)


def the_outage_of_the_main_shard_gives_temporary_errors_and_an_alert(postgres):
    with Postgres(syncs=False) as main, Alerts() as alerts, Site(main, *alerts.settings, east=postgres.create("lone")) as site:
        nodes = site.start(2)
        main.crash()
        for node in nodes:
            until("sessions are refused", lambda node=node: smtp_code(node.smtp) == 421)
        until("the alert", lambda: b"unavailable" in alerts.received)

        main.start()
        for node in nodes:
            until("mail is accepted", lambda node=node: smtp_code(node.send, "after") == 250)
        nodes[0].inbox(2)
        assert all(is_sound(node) for node in nodes)


def a_failover_that_loses_mail_stops_all_nodes(postgres):
    with Postgres(syncs=False) as primary:
        primary.create("east")
        relay = Relay(primary.address)
        with Site(postgres, east=f"postgresql://admin@{relay.name}/east") as site:
            nodes = site.start(2)
            with Postgres(primary, syncs=False) as standby:
                standby.crash()
                nodes[0].send("lost", to=BOB)
                _, [(lost_uid, _)] = nodes[1].inbox(1, BOB)
                primary.crash()
                standby.start()
                standby.promote()
                relay.target = standby.address

                for node in nodes:
                    assert node.process.wait(180) != 0 and "has lost data" in node.log()
                node = site.node()
                node.refuses("serve", "has lost data")
                node.shell("check", "store", "--accept-truncation")
                node.start().send("next", to=BOB)
                assert b"UID 1 " in lost_uid and b"UID 1 " not in node.inbox(1, BOB)[1][0][0]


def a_pause_outlasts_its_leader_and_ends_for_all_tenants(postgres):
    provider = ScriptedServer(answers("MAIL", "421 4.7.0 [TSS04] Messages temporarily deferred" + HANG_UP))
    route = [f'routes."*".{setting}' for setting in ("host=127.0.0.1", f"port={provider.port}", "tls=none")]

    def send_until_paused(node, sender, domain, tenant):
        with node.submission(sender) as client:
            client.sendmail(sender, f"friend@{domain}", f"From: <{sender}>\r\n\r\ntext\r\n")
        until(f"{domain} is paused", lambda: domain in str(node.shell("queue", "domains", "--paused", "--tenant", tenant)))

    with Site(postgres, "queue.retry=1h", *route) as site:
        site.callback(provider.end)
        nodes = site.start(3)
        send_until_paused(nodes[0], ALICE, "one.example", "default")
        provider.rules.clear()
        send_until_paused(nodes[1], BOB, "two.example", "acme")

        [leader] = [node for node in nodes if "sending less to a site" in node.log()]
        leader.stop()
        nodes.remove(leader)
        send_until_paused(nodes[0], BOB, "three.example", "acme")
        assert provider.taken == []

        nodes[1].shell("queue", "retry", "--domain", "one.example", "--tenant", "default")
        until("all mail has left", lambda: len(provider.taken) == 3)


CHECKS = [
    any_node_serves_any_user,
    users_of_two_shards_write_to_each_other,
    new_tenants_are_placed_in_turn,
    nodes_come_and_go,
    a_pause_outlasts_its_leader_and_ends_for_all_tenants,
    a_tenant_moves_while_it_gets_mail,
    encrypted_mail_moves_in_and_out_with_its_uids,
    a_database_of_one_node_is_shared_and_taken_back,
    stored_shards_open,
    new_formats_are_written_only_when_all_nodes_can_read_them,
    wrong_databases_are_refused,
    a_shard_is_added_by_restarting_one_node_after_the_other,
    the_outage_of_a_shard_stops_only_its_tenants,
    the_outage_of_the_main_shard_gives_temporary_errors_and_an_alert,
    a_failover_that_loses_mail_stops_all_nodes,
]

if __name__ == "__main__":
    chosen = [check for check in CHECKS if not sys.argv[2:] or any(word in check.__name__ for word in sys.argv[2:])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False, max_connections=400) as server:
        sys.exit(run_checks(chosen, server))
