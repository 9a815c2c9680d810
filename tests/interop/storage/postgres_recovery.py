#!/usr/bin/env python3
"""Databases that are read-only, full or restored to an earlier time, under a node alone and under nodes that share them.

Usage: postgres_recovery.py PROGRAM [WORD...] runs the checks that have one of the words in their names.
"""

import contextlib
import os
import pathlib
import poplib
import re
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import Postgres
from lib.database_node import ALICE, Alerts, Node, smtp_code
from lib.relay import Relay
from server import PASSWORD, run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
SHARED = "cluster.address=127.0.0.1:0"
FULL = """CREATE FUNCTION public.no_space() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN RAISE disk_full USING MESSAGE = 'No space left on device'; END $$;
    CREATE TRIGGER no_space BEFORE INSERT OR UPDATE ON angarium.{} FOR EACH ROW EXECUTE FUNCTION public.no_space()"""


def deliver(node, subject):
    until("mail is accepted", lambda: smtp_code(node.send, subject, subject) == 250)


def end_sessions(postgres, name):
    postgres.sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}'")


def set_read_only(postgres, name, value):
    """Only new sessions get this setting, also when it is turned off."""
    postgres.sql(f"ALTER DATABASE {name} SET default_transaction_read_only = {value}")


def serves_only_reads(node, reason, count):
    node.logs(reason)
    until("a message is deferred", lambda: smtp_code(node.send, "refused") == 451)
    assert reason in str(node.shell("today"))

    node.inbox(count)
    with node.imap() as client:
        client.select()
        result, data = client.fetch("1", "BODY[]")
        assert result == "OK" and b"before" in data[0][1], data
        result, data = client.store("1", "+FLAGS", r"\Flagged")
        assert result == "NO" and b"[UNAVAILABLE]" in data[0], data

    with contextlib.closing(poplib.POP3(*node.addresses["pop3"], timeout=180)) as client:
        client.user(ALICE)
        client.pass_(PASSWORD)
        assert b"before" in client.retr(1)[1]


def survives_refusals(postgres, name, nodes, alerts, full_table):
    nodes[0].shell("account", "add", ALICE)
    for node in nodes:
        node.start()
    deliver(nodes[0], "before")
    nodes[0].inbox(1)

    set_read_only(postgres, name, "on")
    end_sessions(postgres, name)
    until("the alert", lambda: b"refuses changes" in alerts.received)
    if len(nodes) > 1:
        # For five seconds, nodes serve without a leader in any case.
        time.sleep(6)
    for node in nodes:
        serves_only_reads(node, "read-only transaction", 1)

    set_read_only(postgres, name, "off")
    deliver(nodes[-1], "writable")
    nodes[0].inbox(2)

    postgres.sql(FULL.format(full_table), name)
    end_sessions(postgres, name)
    for node in nodes:
        serves_only_reads(node, "No space left", 2)

    postgres.sql("SET client_min_messages = warning; DROP FUNCTION public.no_space CASCADE", name)
    deliver(nodes[-1], "room")
    for node in nodes:
        node.inbox(3)
        assert "refuses changes" not in str([it for it in node.shell("today")["problems"] if "--node" not in it["command"]])
        until("the next check of the other nodes", lambda node=node: "refuses changes" not in str(node.shell("today")))
        assert node.shell("crash", "list") == []


def a_node_alone_reads_while_changes_are_refused(postgres):
    with Alerts() as alerts, Node(PROGRAM, postgres.create("alone"), *alerts.settings) as node:
        survives_refusals(postgres, "alone", [node], alerts, "shard")


def shared_nodes_read_while_changes_are_refused(postgres):
    url = postgres.create("shared")
    with Alerts() as alerts, contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Node(PROGRAM, url, SHARED, *alerts.settings)) for _ in range(2)]
        survives_refusals(postgres, "shared", nodes, alerts, "log")


def a_lost_reply_is_settled_when_changes_are_taken_again(postgres):
    postgres.create("doubt")
    relay = Relay(postgres.address)
    with ThreadPoolExecutor() as pool, Node(PROGRAM, f"postgresql://admin@{relay.name}/doubt") as node:
        node.shell("account", "add", ALICE)
        deliver(node.start(), "before")
        node.inbox(1)

        set_read_only(postgres, "doubt", "on")
        relay.lose_reply = b"in-doubt"
        reply = pool.submit(smtp_code, node.send, "in-doubt")
        serves_only_reads(node, "read-only transaction", 1)

        set_read_only(postgres, "doubt", "off")
        assert reply.result() == 250
        node.inbox(2)


def a_start_waits_for_a_read_only_database(postgres):
    url = postgres.create("waiting")
    for settings in [], [SHARED]:
        set_read_only(postgres, "waiting", "on")
        with Node(PROGRAM, url, *settings).spawn() as node:
            node.logs("it is read-only")
            set_read_only(postgres, "waiting", "off")
            node.wait_until_ready()


def copy_database(postgres, source, target):
    postgres.sql(f"SET client_min_messages = warning; DROP DATABASE IF EXISTS {target}; CREATE DATABASE {target} TEMPLATE {source}")


def receive_second_message(node, subject):
    """Returns its UID, and leaves the node running."""
    node.start().inbox(1)
    deliver(node, subject)
    _, [_, (attributes, _)] = node.inbox(2)
    return int(re.search(rb"UID (\d+)", attributes)[1])


def accepts_each_loss_once(postgres, name, *settings):
    url = postgres.create(name)
    with Node(PROGRAM, url, *settings) as first, Node(PROGRAM, url, *settings) as second:
        first.shell("account", "add", ALICE)
        deliver(first.start(), "kept")
        first.inbox(1)
        first.stop()
        copy_database(postgres, name, "early")

        first_uid = receive_second_message(second, "vanished")
        second.shell("mailbox", "reindex", ALICE)
        index = until("the index", lambda: list(second.directory.glob("data/search/*/0")))
        second.stop()
        copy_database(postgres, "early", name)
        second.refuses("serve", "has lost data")

        first.shell("check", "store", "--accept-truncation")
        copy_database(postgres, name, "accepted")
        second_uid = receive_second_message(second, "later")
        assert not index[0].exists()
        with second.imap() as client:
            client.select()
            assert [client.search(None, "BODY", word)[1] for word in ("kept", "vanished", "later")] == [[b"1"], [b""], [b"2"]]
        second.stop()

        # The acceptance covers no later loss, whether that takes the acceptance with it or not.
        for backup in "accepted", "early":
            copy_database(postgres, backup, name)
            second.refuses("serve", "has lost data")
        first.refuses("serve", "has lost data")

        first.shell("check", "store", "--accept-truncation")
        assert first_uid < second_uid < receive_second_message(second, "last")
        assert second.shell("check", "store")["findings"] == []


def one_acceptance_of_a_restore_lets_the_spare_start(postgres):
    accepts_each_loss_once(postgres, "spare")


def one_acceptance_of_a_restore_lets_all_nodes_start(postgres):
    accepts_each_loss_once(postgres, "nodes", SHARED, f"shards.east.postgres={postgres.create('east')}", 'store.placement=["main"]')


def an_acceptance_in_another_database_covers_nothing(postgres):
    url = postgres.create("live")
    with Node(PROGRAM, url) as node:
        node.shell("account", "add", ALICE)
        node.start().stop()
        copy_database(postgres, "live", "drill")
        deliver(node.start(), "kept")
        node.stop()

        with Node(PROGRAM, postgres.create("unrelated")) as other:
            other.start().stop()
            other.shell("check", "store", "--accept-truncation")
            node.url = other.url
            node.refuses("serve", "is another one")

        with Node(PROGRAM, f"{postgres.url}/drill") as drill:
            drill.shell("check", "store", "--accept-truncation")
            an_hour_later = time.time() + 3600
            os.utime(node.directory / "data/mark", (an_hour_later, an_hour_later))
            node.url = drill.url
            node.refuses("serve", "has lost data")

        node.url = url
        node.start().inbox(1)


CHECKS = [
    a_node_alone_reads_while_changes_are_refused,
    shared_nodes_read_while_changes_are_refused,
    a_lost_reply_is_settled_when_changes_are_taken_again,
    a_start_waits_for_a_read_only_database,
    one_acceptance_of_a_restore_lets_the_spare_start,
    one_acceptance_of_a_restore_lets_all_nodes_start,
    an_acceptance_in_another_database_covers_nothing,
]

if __name__ == "__main__":
    chosen = [check for check in CHECKS if any(word in check.__name__ for word in sys.argv[2:] or [""])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False) as server:
        sys.exit(run_checks(chosen, server))
